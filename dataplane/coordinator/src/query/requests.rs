//! Turns what an operator asks for into fragments on the right shards.

use crate::limits::HIDDEN_DOCUMENTS_MAX;
use crate::query::pruning::{key_path, required_keys};
use crate::query::reader::{ClusterReader, Fetched};
use crate::query::results::ErrorMapper;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::limits::JOINED_BYTES_MAX;
use phoenixmldb_protocol::transport::{FragmentRequest, FragmentStream, Output, Read, TransportError};
use phoenixmldb_types::{ContainerName, DocumentName, Feature, MapContainer, ShardId};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xquery::distribute::documents_variable;
use phoenixmldb_xquery::distribute::{FragmentPlan, Needs};
use phoenixmldb_xquery::shards::ShardRequest;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// A request with the container and the shards that it reads.
pub(crate) struct Target {
    pub(crate) request: ShardRequest,
    pub(crate) container: MapContainer,
    /// The prefix of the names that it reads; empty for the whole container.
    pub(crate) folder: String,
    pub(crate) shards: Vec<ShardId>,
    /// The shard keys to which the fragment's conditions restrict it.
    pub(crate) keys: Option<Vec<String>>,
    /// The sorted names that the query's transaction has changed. The shards leave them out, and this node stands in for them.
    pub(crate) hidden: Arc<[DocumentName]>,
}

/// Whether a shard could not compile a fragment, as one of an earlier release may not. The query has compiled.
pub(crate) fn is_static_error(error: &CoordinatorError) -> bool {
    matches!(error, CoordinatorError::Query { code, .. } if code.starts_with("XPST") || code.starts_with("XQST"))
}

impl ClusterReader {
    pub(crate) async fn target(&self, container: &str, request: &ShardRequest) -> Fetched<Target> {
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        let folder = self.folder_of(request.collection.as_deref())?;
        if !folder.is_empty() {
            Box::pin(self.require_folder(container.name.as_str(), &folder, request.collection.as_deref())).await?;
        }
        let keys = key_path(&container).zip(request.fragment.as_ref()).and_then(|(path, fragment)| {
            let plan = self.coordinator.fragment_plan(&fragment.text(Some(1))).ok()?;
            required_keys(&path, &plan.conditions(&request.variables, self.scope.current))
        });
        let shards = match (self.restricted_shard(&container)?, &keys) {
            (Some(shard), _) => vec![shard],
            (None, Some(keys)) => {
                let shards = keys.iter().map(|key| self.coordinator.shard_of_key(&container, key));
                let shards = shards.collect::<Fetched<BTreeSet<_>>>()?;
                // A split between two lookups must not leave a parent beside its child, or documents would be read twice.
                let map = self.coordinator.router().map()?;
                let current: BTreeSet<_> = shards.into_iter().flat_map(|shard| map.shards.successors(shard)).collect();
                current.into_iter().collect()
            }
            (None, None) => self.coordinator.router().shards()?,
        };
        Ok(Target { request: request.clone(), container, folder, shards, keys, hidden: Arc::default() })
    }

    /// The target of a fragment that computes results. `None`: the shards cannot or should not compute them.
    pub(crate) async fn pushed_target(&self, container: &str, request: &ShardRequest) -> Fetched<Option<Target>> {
        let target = self.target(container, request).await?;
        let joined = request.fragment.as_ref().map_or(&[][..], |fragment| fragment.joined());
        if self.is_written(&target.container, &target.folder) {
            return if joined.is_empty() { Box::pin(self.beside_writes(target)).await } else { Ok(None) };
        }
        Ok((joined.is_empty() || self.may_broadcast(&target, joined).await.is_some()).then_some(target))
    }

    /// A target whose shards leave out what the transaction has written. `None` if they cannot.
    async fn beside_writes(&self, target: Target) -> Fetched<Option<Target>> {
        let written = self.scope.writes.keys().filter(|key| key.is_in(target.container.id, &target.folder));
        let hidden = BTreeSet::from_iter(written.take(HIDDEN_DOCUMENTS_MAX + 1).map(|key| key.name.clone()));
        let plan =
            target.request.fragment.as_ref().map(|fragment| self.coordinator.fragment_plan(&fragment.text(Some(1))));
        // A text index counts the words of all stored documents.
        let is_search = plan.is_some_and(|plan| !plan.is_ok_and(|plan| plan.text_search.is_none()));
        if is_search
            || hidden.len() > HIDDEN_DOCUMENTS_MAX
            || target.shards.is_empty()
            || !self.coordinator.router().map()?.supports(Feature::HiddenDocuments)
        {
            return Ok(None);
        }
        // They are decoded now, on the thread of the engine.
        self.written_documents(&target.container, &target.folder).await?;
        Ok(Some(Target { hidden: hidden.into_iter().collect(), ..target }))
    }

    /// Checks that the shards can join these containers, and that this moves less data than fetching the target.
    async fn may_broadcast(&self, target: &Target, joined: &[String]) -> Option<()> {
        if self.scope.shard_key.is_some()
            || self.scope.allow_partial
            || !matches!(self.scope.read, Read::At(_) | Read::Snapshot(_))
        {
            return None;
        }
        let bytes_max = self.joined_bytes_max();
        let mut bytes = 0;
        for name in joined {
            let container = self.find_container(&ContainerName::parse(name).ok()?).await.ok()?;
            if container.id == target.container.id {
                target.folder.is_empty().then_some(())?;
                target.request.self_join_paths.contains(&key_path(&container)?).then_some(())?;
                // A shard declines if it has an unusual spelling of a JSON number, so none may be left out for a number.
                (!target.keys.iter().flatten().any(|key| json_number::is_valid(key))).then_some(())?;
                // A shard itself declines only at the limit of the largest nodes.
                if bytes_max < JOINED_BYTES_MAX {
                    let shards = self.coordinator.router().shards().ok()?.len() as u64;
                    (self.container_bytes(name).await? <= bytes_max * shards).then_some(())?;
                }
                continue;
            }
            // The engine reports only the collections that it reads on this node.
            self.scope.namespaces.suit(name, &container.rules.namespaces).then_some(())?;
            (!self.is_written(&container, "")).then_some(())?;
            self.reads.lock().containers.insert(container.id);
            bytes += self.container_bytes(name).await?;
        }
        // The size of a folder is not known, and counting its container would make the query depend on that size.
        if !target.folder.is_empty() {
            return (bytes <= bytes_max).then_some(());
        }
        (bytes == 0 || bytes <= bytes_max.min(self.container_bytes(target.container.name.as_str()).await?))
            .then_some(())
    }

    /// The size of a container's documents, which is read once for each query.
    pub(crate) async fn container_bytes(&self, name: &str) -> Option<u64> {
        if let Some(known) = self.container_bytes.lock().get(name) {
            return *known;
        }
        let limit = self.scope.deadline.saturating_duration_since(Instant::now());
        // Only leaders count, and a stale read must not wait for one.
        let counted =
            if self.scope.read.is_stale() { None } else { self.coordinator.container(name, limit).await.ok() };
        let bytes = counted.map(|(_, (_, bytes))| bytes);
        self.container_bytes.lock().insert(name.to_owned(), bytes);
        bytes
    }

    /// The message for a target, as for a fragment that yields items.
    pub(crate) fn fragment_request(&self, target: &Target, output: Output, limit: Option<u64>) -> FragmentRequest {
        let fragment = target.request.fragment.as_ref();
        FragmentRequest {
            container: target.container.id,
            container_name: target.container.name.to_string(),
            folder: target.folder.clone(),
            hidden: target.hidden.clone(),
            read: self.scope.read,
            query: fragment
                .map_or_else(|| format!("${}", documents_variable()), |fragment| fragment.text(limit).into_owned()),
            aggregate: false,
            sort_keys: 0,
            names_in_tuples: false,
            limit_spans_shards: false,
            joined: fragment.map(|fragment| fragment.joined().to_vec()).unwrap_or_default(),
            variables: target.request.variables.clone(),
            // Only a shard of an earlier release writes items that nobody reads, and this method can write any.
            style: Style { method: "adaptive".to_owned(), ..Style::default() },
            current: self.scope.current,
            output,
        }
    }

    /// Notes what a serializable transaction has to validate for a fragment.
    pub(crate) fn record_read(&self, request: &Arc<FragmentRequest>) {
        let depends_on_content = |plan: Arc<FragmentPlan>| plan.needs == Needs::Content && !plan.selects_all;
        let is_selection = self.scope.transaction.as_ref().is_some_and(|transaction| transaction.is_serializable())
            && !request.joined.contains(&request.container_name)
            && self.coordinator.router().map().is_ok_and(|map| map.supports(Feature::SelectionValidation))
            && self.coordinator.fragment_plan(&request.query).is_ok_and(depends_on_content);
        if is_selection {
            let request = FragmentRequest { hidden: Arc::default(), ..FragmentRequest::clone(request) };
            self.reads.lock().add_selection(Arc::new(request));
        } else {
            self.reads.lock().add_collection(request.container, &request.folder);
        }
    }

    /// Starts a fragment on the shards of its target.
    pub(crate) async fn start(
        &self,
        target: &Target,
        request: FragmentRequest,
    ) -> Fetched<Vec<(ShardId, FragmentStream)>> {
        let request = Arc::new(request);
        self.record_read(&request);
        let mut started = self.coordinator.start_fragments(&target.shards, &request, self.scope.deadline).await;
        if let Some(shard) =
            target.shards.first().filter(|_| !target.hidden.is_empty() && request.output != Output::Estimate)
        {
            let written = Box::pin(self.written_documents(&target.container, &target.folder)).await?;
            let trees = written.iter().map(|(name, root)| (name.clone(), root.tree.clone())).collect();
            let limit = self.scope.deadline.saturating_duration_since(Instant::now());
            // The work counts as that of a shard, whose own summary follows and names the access path.
            started.insert(0, (*shard, Ok(self.coordinator.transport().fragment_over(trees, &request, limit))));
        }
        let mut statistics = self.statistics.lock();
        statistics.operator(target.request.operator).requests += 1;
        statistics.has_read_all_shards |= target.keys.is_none();
        let mut streams = Vec::with_capacity(started.len());
        let mut failure = None;
        for (shard, stream) in started {
            match stream {
                Ok(stream) => streams.push((shard, stream)),
                Err(error) if self.scope.allow_partial && error.lacks_quorum() => {
                    statistics.missing.insert(shard);
                    failure.get_or_insert(error);
                }
                Err(error) => return Err(error),
            }
        }
        statistics.collection_shards.extend(streams.iter().map(|(shard, _)| *shard));
        failure.filter(|_| streams.is_empty()).map_or(Ok(streams), Err)
    }

    /// Gives the errors that a fragment raises their place in the query.
    pub(crate) fn error_mapper(&self, request: &ShardRequest) -> ErrorMapper {
        let (fragment, query) = (request.fragment.clone(), self.scope.query.clone());
        Arc::new(move |shard, error| match (error, &fragment, &query) {
            (TransportError::Query { code, message, offset }, Some(fragment), Some(query)) => {
                engine_error(&query.planned.locate(fragment.error(&code, message, offset)), &query.text)
            }
            (error, ..) => error.for_query(shard),
        })
    }
}
