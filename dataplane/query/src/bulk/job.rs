//! A bulk update whose query is compiled, and has been found to be divisible into batches.

use crate::compile::compiled::with_line_ends;
use crate::coordinator::QueryCoordinator;
use crate::evaluate::{CancelOnDrop, dynamic_context};
use crate::fragments::pruning::requested_key;
use crate::namespaces::defaults::DefaultNamespaces;
use crate::request::QueryRequest;
use crate::resolver::reader::{ClusterReader, ReadScope};
use crate::resolver::uris::ClusterResolver;
use crate::updates::batch_scope::reads_own_container;
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_coordinator::fingerprint::Fingerprint;
use phoenixmldb_coordinator::limits::QUERY_BYTES_MAX;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::time::utc;
use phoenixmldb_protocol::transport::{Read, ReadConsistency};
use phoenixmldb_runtime::threads::yielding_budget;
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, Timestamp};
use phoenixmldb_xquery::bulk_query::{BulkQuery, Obstacle, OtherSource};
use phoenixmldb_xquery::{DynamicContext, Options};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// What a bulk update does. Every call for one update has the same request.
#[derive(Clone, Debug, Default)]
pub struct BulkRequest {
    /// Its text, variables, default container and shard key apply.
    pub query: QueryRequest,
    /// The variables as the client has sent them, in an encoding that does not depend on their order.
    pub encoded_variables: Vec<u8>,
    /// Only documents with later names are changed. Empty for all.
    pub start_after: String,
    /// Batches do not validate what they read in other containers.
    pub has_snapshot_isolation: bool,
}

/// A query with what it needs to run.
pub(super) struct CompiledUpdate {
    pub(super) request: QueryRequest,
    pub(super) query: Arc<BulkQuery>,
    namespaces: Arc<DefaultNamespaces>,
}

pub(super) struct Job {
    pub(super) update: CompiledUpdate,
    /// The container that the update changes.
    pub(super) container: MapContainer,
    pub(super) start_after: String,
    pub(super) has_snapshot_isolation: bool,
    /// Covers everything that determines what the update does.
    pub(super) fingerprint: u64,
}

fn obstacle_error(obstacle: Obstacle) -> CoordinatorError {
    let (reason, help) = match obstacle {
        Obstacle::NotUpdating => ("the query updates no documents", "run it as an ordinary query"),
        Obstacle::GeneratesIds => (
            "the query can call generate-id(), directly or through function-lookup() or load-xquery-module(), and its \
             results would be unique only within a batch",
            "call functions by name, and derive identifiers from document-uri()",
        ),
        Obstacle::SharesUuid => (
            "the query calls dbxml:uuid() outside its loop, so each batch would get a different value",
            "pass one value for all documents as a variable, or call dbxml:uuid() inside the loop",
        ),
        Obstacle::NotPerDocument => (
            "the query cannot run in batches: it must be a single loop over one collection, without positions, \
             counters, groups or aggregates that span documents",
            "write it as: for $x in collection('name')/path[condition] return UPDATE; compute values that depend on \
             several documents in a separate query, and pass them as variables",
        ),
    };
    CoordinatorError::BulkUpdate { reason: reason.to_owned(), help }
}

impl CompiledUpdate {
    /// Reads all shards at one timestamp.
    pub(super) fn scope(&self, at: Timestamp, deadline: Instant) -> ReadScope {
        ReadScope {
            default_container: self.request.default_container.clone(),
            namespaces: self.namespaces.clone(),
            current: utc(self.request.now_ms),
            shard_key: self.request.shard_key.clone(),
            ..ReadScope::new(Read::At(at), deadline)
        }
    }

    /// Runs a part of the query on a thread of the engine, which stops if the future is dropped.
    pub(super) async fn evaluate<T, F>(&self, resolver: &Arc<ClusterResolver>, part: F) -> Result<T, CoordinatorError>
    where
        T: Send + 'static,
        F: FnOnce(&BulkQuery, DynamicContext, &ClusterReader) -> phoenixmldb_xdm::error::Result<T> + Send + 'static,
    {
        let reader = resolver.reader();
        // Nothing here replays an evaluation or delivers its result, so the engine has to wait for the shards itself.
        reader.has_fetched.store(true, Ordering::Relaxed);
        resolver.shards.may_deliver.store(false, Ordering::Relaxed);
        let deadline = reader.scope.deadline;
        let budget = yielding_budget(u64::MAX, move || Instant::now() >= deadline);
        let mut context = dynamic_context(&self.request, resolver.clone());
        context.budget = budget.clone();
        let _cancel = CancelOnDrop(budget);
        let query = self.query.clone();
        let source = resolver.clone();
        let evaluated = run_engine(move || part(&query, context, source.reader())).await?;
        match reader.failure().or_else(|| reader.check_read_namespaces().err()) {
            Some(error) => Err(error),
            None => evaluated.map_err(|error| engine_error(&error, &self.request.text)),
        }
    }
}

impl QueryCoordinator {
    async fn compile_bulk_query(
        &self,
        request: &QueryRequest,
        defaults: &DefaultNamespaces,
        deadline: Instant,
    ) -> Result<BulkQuery, CoordinatorError> {
        let text = request.text.clone();
        if text.len() > QUERY_BYTES_MAX {
            return Err(CoordinatorError::TooLarge { what: "the query", bytes: text.len(), max: QUERY_BYTES_MAX });
        }
        let modules = self.modules(request, deadline);
        let options = Options { main_namespaces: defaults.bindings.clone(), ..Options::default() };
        let compile = move || {
            BulkQuery::compile(&text, &options, &modules).map_err(|error| modules.explain(engine_error(&error, &text)))
        };
        run_engine(compile).await?.map_err(|error| defaults.explain(error))?.map_err(obstacle_error)
    }

    /// Compiles a request, and finds its container as of the timestamp `at`.
    pub(super) async fn bulk_job(
        &self,
        request: BulkRequest,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Job, CoordinatorError> {
        let BulkRequest { query, encoded_variables, start_after, has_snapshot_isolation } = request;
        if !start_after.is_empty() {
            let invalid = |error| CoordinatorError::Field { field: "start_after", rule: format!("{error}") };
            DocumentName::parse(&start_after).map_err(invalid)?;
        }
        let request = with_line_ends(QueryRequest { consistency: ReadConsistency::Strong, ..query });
        let shard_key = requested_key(&request)?.unwrap_or_default();
        let defaults = self.default_namespaces(&request).await?;
        let query = Arc::new(self.compile_bulk_query(&request, &defaults, deadline).await?);
        let update = CompiledUpdate { request, query, namespaces: Arc::new(defaults) };
        let resolver = Arc::new(ClusterResolver::new(self.clone(), update.scope(at, deadline)));
        let name = update
            .evaluate(&resolver, |query, context, reader| reader.container_of(query.collection(&context)?.as_deref()))
            .await?;
        let reader = resolver.reader();
        let container = reader.find_container(&ContainerName::parse(&name)?).await?;
        // A batch notices such a read as well, but only once it happens, which may be after other batches have committed.
        for source in update.query.other_sources() {
            let read = match source {
                OtherSource::Collection(uri) => reader.container_of(uri.as_deref()).ok(),
                OtherSource::Document(uri) => reader.place(uri).await.ok().flatten().map(|(container, _)| container),
            };
            if read.as_ref() == Some(&name) {
                return Err(reads_own_container(&container.name));
            }
        }
        let mut fingerprint = Fingerprint::of("bulk update");
        fingerprint.field(&update.request.text).field(encoded_variables).field(&update.request.default_container);
        fingerprint.field(shard_key).field(&start_after);
        fingerprint.field(self.router().map()?.lineage()).number(Some(container.id.0));
        // With other namespaces, the remaining batches would run a different query.
        for (prefix, uri) in &update.namespaces.bindings {
            fingerprint.field(prefix.as_str()).field(uri.as_str());
        }
        Ok(Job { update, container, start_after, has_snapshot_isolation, fingerprint: fingerprint.finish() })
    }
}
