//! Keeps the table of this node current.
//!
//! The code is listed only after its revision has changed. If one shard has all code, every request asks for the revision, and
//! concurrent requests share the answer.
//!
//! Otherwise, or while that shard is unavailable, a request uses a table of up to [`TABLE_AGE_MS_MAX`], and the coordinator
//! verifies the versions of the code that it runs. A request that such a table cannot serve waits for a new one. That leaves new
//! routes that take requests from existing ones, and whoever adds those waits until all older tables have expired.

use super::source::{self, SourceId, Sources, list_all};
use super::table::Table;
use crate::limits::{CODE_BYTES_MAX, CODE_DOCUMENTS_MAX, SOURCE_READS_MAX, TABLE_AGE_MS_MAX, TABLE_WAIT_MS_MAX};
use crate::memory::too_large;
use crate::services::Services;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use phoenixmldb_memory::Shortage;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{ListDocumentsRequest, ListDocumentsResponse};
use phoenixmldb_types::xquery_module::{ENDPOINTS_CONTAINER, MODULES_CONTAINER, is_system_container};
use phoenixmldb_types::{Access, ClusterMap, Code};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) const TABLE_AGE_MAX: Duration = Duration::from_millis(TABLE_AGE_MS_MAX);
const TABLE_WAIT_MAX: Duration = Duration::from_millis(TABLE_WAIT_MS_MAX);
const CODE_CONTAINERS: [&str; 2] = [MODULES_CONTAINER, ENDPOINTS_CONTAINER];

#[derive(Clone)]
pub(crate) struct Snapshot {
    pub(crate) table: Arc<Table>,
    /// The table has every change that was complete at this instant.
    pub(crate) as_of: Instant,
    /// The table is current for as long as the code has this revision.
    revision: Option<u64>,
}

#[derive(Clone, Default)]
struct State {
    snapshot: Option<Snapshot>,
    /// When the running load began.
    loading_since: Option<Instant>,
    /// When the last load began, if it failed.
    failure: Option<(Instant, Problem)>,
}

pub(crate) struct Catalog {
    /// They have all permissions, because callers may run code that they cannot read.
    pub(crate) services: Services,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    state: Mutex<State>,
    turn: tokio::sync::Mutex<()>,
}

/// Runs the compiler on a thread that may block. Its memory counts for the current request, and a shortage stops it.
pub(crate) async fn compiling<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    let account = phoenixmldb_memory::current();
    let charged = move || match account {
        Some(account) => account.enter(work),
        None => work(),
    };
    #[allow(clippy::disallowed_methods, reason = "the HTTP API does not depend on the runtime of the data role")]
    let done = tokio::task::spawn_blocking(charged).await.map_err(internal)?;
    // The result would report the shortage as a fault of the code.
    match phoenixmldb_memory::cancellation() {
        None => Ok(done),
        Some(shortage @ Shortage::TooLarge { .. }) => {
            Err(Problem::new(Code::TooLarge, format!("compiling the code failed: {shortage}"))
                .help("split the module, or give the node more memory"))
        }
        Some(shortage @ Shortage::Crowded { .. }) => {
            Err(Problem::new(Code::Overloaded, format!("compiling the code failed: {shortage}")).help("retry shortly"))
        }
    }
}

fn internal(error: tokio::task::JoinError) -> Problem {
    Problem::new(Code::Internal, format!("compiling the stored code failed: {error}"))
        .help("please report this bug and include the node's log")
}

impl Catalog {
    pub(crate) fn new(services: Services, map: watch::Receiver<Option<Arc<ClusterMap>>>) -> Self {
        Self { services, map, state: Mutex::default(), turn: tokio::sync::Mutex::default() }
    }

    pub(crate) fn access(&self) -> Arc<Access> {
        self.map.borrow().as_ref().map(|map| map.access.clone()).unwrap_or_default()
    }

    /// A table for a request that verifies what it runs. While shards are unavailable it can be older, so that only the
    /// endpoints that depend on those shards fail.
    pub(crate) async fn recent(self: &Arc<Self>) -> Result<Snapshot, Problem> {
        let state = self.state.lock().clone();
        let Some(known) = state.snapshot else { return self.since(Instant::now()).await };
        let is_cheap_to_verify = known.revision.is_some() && state.failure.is_none() && self.is_on_one_shard();
        let age_max = if is_cheap_to_verify { Duration::ZERO } else { TABLE_AGE_MAX };
        if known.as_of.elapsed() < age_max {
            return Ok(known);
        }
        let began = state.loading_since.unwrap_or_else(Instant::now);
        if began.elapsed() >= TABLE_WAIT_MAX {
            return Ok(known);
        }
        let oldest = Instant::now().checked_sub(age_max).unwrap_or(began);
        let loaded = tokio::time::timeout_at(began + TABLE_WAIT_MAX, self.since(oldest)).await;
        Ok(loaded.ok().and_then(Result::ok).unwrap_or(known))
    }

    /// False if a container is missing, because only the control plane can say that it still is.
    fn is_on_one_shard(&self) -> bool {
        let map = self.map.borrow();
        let Some(map) = map.as_ref() else { return false };
        let containers = Vec::from_iter(map.containers.iter().filter(|known| is_system_container(known.name.as_str())));
        let shards = containers.iter().flat_map(|container| map.shards.overlapping(container.partitioner().range()));
        containers.len() == CODE_CONTAINERS.len() && BTreeSet::from_iter(shards.map(|shard| shard.id)).len() == 1
    }

    fn is_absent(&self, container: &str) -> bool {
        (self.map.borrow().as_ref())
            .is_some_and(|map| map.containers.iter().all(|known| known.name.as_str() != container))
    }

    pub(crate) async fn current(self: &Arc<Self>) -> Result<Arc<Table>, Problem> {
        Ok(self.since(Instant::now()).await?.table)
    }

    /// A table that has every change that was complete at `instant`. Concurrent callers share a load, which continues
    /// if they leave.
    pub(crate) async fn since(self: &Arc<Self>, instant: Instant) -> Result<Snapshot, Problem> {
        let this = self.clone();
        tokio::spawn(async move { this.load_unless_done(instant).await }).await.map_err(internal)?
    }

    async fn load_unless_done(&self, instant: Instant) -> Result<Snapshot, Problem> {
        let _turn = self.turn.lock().await;
        let began = Instant::now();
        let known = {
            let mut state = self.state.lock();
            match (&state.snapshot, &state.failure) {
                (Some(known), _) if known.as_of >= instant => return Ok(known.clone()),
                (_, Some((failed, problem))) if *failed >= instant => return Err(problem.clone()),
                _ => state.loading_since = Some(began),
            }
            state.snapshot.clone()
        };
        let loaded = Box::pin(self.load(known, began)).await;
        let mut state = self.state.lock();
        state.loading_since = None;
        state.failure = loaded.as_ref().err().map(|problem| (began, problem.clone()));
        if let Ok(snapshot) = &loaded {
            state.snapshot = Some(snapshot.clone());
        }
        loaded
    }

    async fn list(&self, container: &str, at_timestamp: Option<u64>) -> Result<ListDocumentsResponse, Problem> {
        let request = ListDocumentsRequest { container: container.to_owned(), at_timestamp, ..Default::default() };
        let listing = list_all(&self.services, request, CODE_DOCUMENTS_MAX);
        if !self.is_absent(container) {
            return listing.await;
        }
        // Only the control plane can say that it has just been created, and endpoints must work without that.
        let listed = tokio::time::timeout(TABLE_WAIT_MAX / 4, listing).await;
        Ok(listed.ok().and_then(Result::ok).unwrap_or_default())
    }

    /// `None`: it is not available, so the code has to be listed.
    async fn revision(&self) -> Option<u64> {
        for container in CODE_CONTAINERS {
            if self.is_absent(container) && self.list(container, None).await.ok()?.read.is_some() {
                return None;
            }
        }
        self.services.revision(&CODE_CONTAINERS, TABLE_WAIT_MAX / 2).await
    }

    async fn load(&self, known: Option<Snapshot>, as_of: Instant) -> Result<Snapshot, Problem> {
        // Before the listing, so that a change in between causes another one.
        let revision = self.revision().await;
        match known {
            Some(known) if revision.is_some() && known.revision == revision => Ok(Snapshot { as_of, ..known }),
            known => Box::pin(self.load_listed(known, as_of, revision)).await,
        }
    }

    async fn load_listed(
        &self,
        known: Option<Snapshot>,
        as_of: Instant,
        revision: Option<u64>,
    ) -> Result<Snapshot, Problem> {
        // Modules first: without the record of their application, their functions would be served with other settings.
        let timestamp_of = |listing: &ListDocumentsResponse| listing.read.as_ref().map(|read| read.read_timestamp);
        let modules = self.list(MODULES_CONTAINER, None).await?;
        let endpoints = self.list(ENDPOINTS_CONTAINER, timestamp_of(&modules)).await?;
        let at = timestamp_of(&modules).or(timestamp_of(&endpoints));
        // A container that is being restored lists nothing, and appears without a write.
        let is_exact =
            |container: &str, listing: &ListDocumentsResponse| listing.read.is_some() || self.is_absent(container);
        let revision =
            revision.filter(|_| is_exact(MODULES_CONTAINER, &modules) && is_exact(ENDPOINTS_CONTAINER, &endpoints));
        let previous = known.map(|known| known.table).unwrap_or_default();
        let mut sources = Sources::new();
        let mut changed = Vec::new();
        let mut bytes = 0;
        for (container, listing) in [(MODULES_CONTAINER, modules), (ENDPOINTS_CONTAINER, endpoints)] {
            for info in listing.documents {
                let Some(id) = SourceId::of_document(container, &info.name) else { continue };
                bytes += info.bytes;
                match previous.sources.get(&id).filter(|source| source.version == info.version) {
                    Some(source) => drop(sources.insert(id, source.clone())),
                    None => changed.push(id),
                }
            }
        }
        if bytes > CODE_BYTES_MAX as u64 {
            return Err(too_large("the stored code", CODE_BYTES_MAX).help("delete the modules that are no longer used"));
        }
        if changed.is_empty() && sources.len() == previous.sources.len() {
            return Ok(Snapshot { table: previous, as_of, revision });
        }
        let reads = futures::stream::iter(changed).map(|id| async move {
            let source = source::read(&self.services, &id, at).await?;
            Ok::<_, Problem>(source.map(|source| (id, Arc::new(source))))
        });
        let read: Vec<_> = reads.buffer_unordered(SOURCE_READS_MAX).try_collect().await?;
        sources.extend(read.into_iter().flatten());
        let table = compiling(move || Table::build(sources, &previous)).await?;
        Ok(Snapshot { table: Arc::new(table), as_of, revision })
    }
}
