//! Turns what an operator asks for into fragments on the right shards.

use crate::explain::spread_read::SpreadRead;
use crate::fragments::pruning::{key_path, required_keys};
use crate::limits::HIDDEN_DOCUMENTS_MAX;
use crate::resolver::reader::ReadScope;
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::results::merge::ErrorMapper;
use phoenixmldb_coordinator::transactions::write_index::written_names;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::transport::{FragmentRequest, FragmentStream, Output, TransportError};
use phoenixmldb_types::HashRange;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerName, DocumentName, Feature, MapContainer, ShardId};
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
    /// The shard keys to which the client or the fragment's conditions restrict it.
    pub(crate) keys: Option<Vec<String>>,
    /// The global index that has named the shards.
    pub(crate) index: Option<String>,
    /// The hashes of all documents that could be in its result after a concurrent commit.
    pub(crate) ranges: Vec<HashRange>,
    /// It joins each shard's documents with those of the same shard in a co-located container.
    pub(crate) is_join_local: bool,
    /// The sorted names that the query's transaction has changed. The shards leave them out, and this node stands in for them.
    pub(crate) hidden: Arc<[DocumentName]>,
}

/// Whether a shard could not compile a fragment, as one of the previous release may not. The query has compiled.
pub(crate) fn is_static_error(error: &CoordinatorError) -> bool {
    matches!(error, CoordinatorError::Query { code, .. } if code.starts_with("XPST") || code.starts_with("XQST"))
}

impl ClusterReader {
    pub(crate) async fn target(&self, container: &str, request: &ShardRequest) -> Fetched<Target> {
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        self.coordinator.clear_departed(&container, self.scope.read, self.scope.deadline).await?;
        // The request is searched only during an upgrade.
        self.coordinator
            .require(Feature::AnyWord)
            .or_else(|error| if request.matches_any_word() { Err(error) } else { Ok(()) })?;
        let folder = self.folder_of(request.collection.as_deref())?;
        if !folder.is_empty() {
            Box::pin(self.require_folder(container.name.as_str(), &folder, request.collection.as_deref())).await?;
        }
        let conditions = request.fragment.as_ref().filter(|_| container.has_directories()).and_then(|fragment| {
            let plan = self.coordinator.fragment_plan(&fragment.text(Some(1))).ok()?;
            Some((plan.conditions(&request.variables, self.scope.current), plan.without_indexes))
        });
        let given_key = self.stored_key_in(&container);
        let derived =
            key_path(&container).zip(conditions.as_ref()).and_then(|(path, (all, _))| required_keys(&path, all));
        let keys = match (given_key, derived) {
            (Some(key), _) => Some(vec![key]),
            (None, Some(keys)) if Box::pin(self.has_scalar_keys(&container)).await? => Some(keys),
            (None, _) => None,
        };
        let partitioner = container.partitioner();
        let mut ranges = vec![partitioner.range()];
        let mut index = None;
        let shards = match (self.scope.only_shard, &keys) {
            (Some(shard), _) => {
                ranges = vec![self.coordinator.router().map()?.shards.range_of(shard).unwrap_or(HashRange::ALL)];
                vec![shard]
            }
            (None, Some(keys)) => {
                let most = if planted::on(Bug::ValidateFirstKey) { 1 } else { usize::MAX };
                ranges = keys.iter().take(most).map(|key| HashRange::only(partitioner.hash(key))).collect();
                self.shards_of_hashes(keys.iter().map(|key| partitioner.hash(key)))?
            }
            (None, None) => {
                let all = self.coordinator.router().shards_of(container.id)?;
                let conditions =
                    conditions.filter(|(_, without_indexes)| !without_indexes && !self.scope.allow_partial);
                let located = match &conditions {
                    Some((conditions, _)) => {
                        let ReadScope { read, deadline, .. } = self.scope;
                        self.coordinator.locate_values(&container, conditions, all.len(), read, deadline).await?
                    }
                    None => None,
                };
                match located {
                    Some(located) => {
                        index = Some(located.index);
                        let mut shards = self.shards_of_hashes(located.hashes)?;
                        // The documents of the transaction are evaluated beside those of some shard.
                        if shards.is_empty() && self.is_written(&container, "") {
                            shards.extend(located.asked.first());
                        }
                        self.statistics.lock().document_shards.extend(located.asked);
                        shards
                    }
                    None => all,
                }
            }
        };
        let request = self.restricted_request(&container, request);
        Ok(Target {
            request,
            container,
            folder,
            shards,
            keys,
            index,
            ranges,
            is_join_local: false,
            hidden: Arc::default(),
        })
    }

    /// Uses one map, because a parent beside its child would have documents read twice.
    fn shards_of_hashes(&self, hashes: impl IntoIterator<Item = u64>) -> Fetched<Vec<ShardId>> {
        let map = self.coordinator.router().map()?;
        let shards = hashes.into_iter().filter_map(|hash| map.shards.locate(hash)).map(|shard| shard.id);
        Ok(BTreeSet::from_iter(shards).into_iter().collect())
    }

    /// The target of a fragment that computes results. `None`: the shards cannot or should not compute them.
    pub(crate) async fn pushed_target(&self, container: &str, request: &ShardRequest) -> Fetched<Option<Target>> {
        let target = self.target(container, request).await?;
        let joined = request.fragment.as_ref().map_or(&[][..], |fragment| fragment.joined());
        if self.is_written(&target.container, &target.folder) {
            return if joined.is_empty() { Box::pin(self.beside_writes(target)).await } else { Ok(None) };
        }
        if joined.is_empty() {
            return Ok(Some(target));
        }
        let Some(is_join_local) = Box::pin(self.may_join_on_shards(&target, joined)).await else { return Ok(None) };
        for name in joined.iter().filter(|name| *name != target.container.name.as_str()) {
            let inner = self.find_container(&ContainerName::parse(name)?).await?;
            self.reads.lock().add_whole(&inner, "");
        }
        Ok(Some(Target { is_join_local, ..target }))
    }

    /// A target whose shards leave out what the transaction has written. `None` if they cannot.
    async fn beside_writes(&self, target: Target) -> Fetched<Option<Target>> {
        let written = written_names(&self.scope.writes, target.container.id, &target.folder);
        let hidden = Vec::from_iter(written.take(HIDDEN_DOCUMENTS_MAX + 1));
        let plan =
            target.request.fragment.as_ref().map(|fragment| self.coordinator.fragment_plan(&fragment.text(Some(1))));
        // A text index counts the words of all stored documents.
        let is_search = plan.is_some_and(|plan| !plan.is_ok_and(|plan| plan.text_search.is_none()));
        if is_search || hidden.len() > HIDDEN_DOCUMENTS_MAX || target.shards.is_empty() {
            return Ok(None);
        }
        // They are decoded now, on the thread of the engine.
        self.written_documents(&target).await?;
        let hidden = hidden.into_iter().cloned().collect();
        Ok(Some(Target { hidden, ..target }))
    }

    pub(crate) fn spread_read(&self, target: &Target) -> Option<SpreadRead> {
        let is_spread = target.keys.is_none() && target.index.is_none() && target.shards.len() > 1;
        is_spread.then(|| SpreadRead {
            container: target.container.id,
            request: target.request.clone(),
            current: self.scope.current,
        })
    }

    /// The message for a target, as for a fragment that yields items.
    pub(crate) fn fragment_request(&self, target: &Target, output: Output, limit: Option<u64>) -> FragmentRequest {
        let fragment = target.request.fragment.as_ref();
        let map = self.coordinator.router().map().ok();
        let visible_in = |name: &String| {
            let known = map.as_ref()?.container(&ContainerName::parse(name).ok()?)?;
            Some(self.coordinator.visibility(known))
        };
        let joined = fragment.into_iter().flat_map(|fragment| fragment.joined());
        FragmentRequest {
            container: target.container.id,
            visible: self.coordinator.visibility(&target.container),
            joined_visible: joined.map(|name| visible_in(name).unwrap_or_default()).collect(),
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
            is_join_local: target.is_join_local,
            variables: target.request.variables.clone(),
            // The one method that can write any item.
            style: Style { method: "adaptive".to_owned(), ..Style::default() },
            current: self.scope.current,
            output,
        }
    }

    /// Notes what a serializable transaction has to validate for a fragment.
    pub(crate) fn record_read(&self, target: &Target, request: &Arc<FragmentRequest>) {
        let is_validated = self.scope.transaction.as_ref().is_some_and(|transaction| transaction.validates_reads());
        // An estimate only chooses between plans.
        if !is_validated || request.output == Output::Estimate {
            return;
        }
        self.reads.lock().add_ranges(target.ranges.iter().copied());
        // A list of names also stands for the binary documents, which no fragment sees.
        let is_selective = |plan: Arc<FragmentPlan>| {
            !plan.selects_all && (plan.needs == Needs::Content || request.output != Output::Keys)
        };
        let is_selection = !request.joined.contains(&request.container_name)
            && self.coordinator.fragment_plan(&request.query).is_ok_and(is_selective);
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
        self.coordinator.check_coverage(&target.shards, request.read)?;
        self.record_read(target, &request);
        let mut started = self.coordinator.start_fragments(&target.shards, &request, self.scope.deadline).await;
        if let Some(shard) =
            target.shards.first().filter(|_| !target.hidden.is_empty() && request.output != Output::Estimate)
        {
            let written = Box::pin(self.written_documents(target)).await?;
            let trees = written.into_iter().map(|(name, root)| (name, root.tree)).collect();
            let limit = self.scope.deadline.saturating_duration_since(Instant::now());
            // The work counts as that of a shard, whose own summary follows and names the access path.
            started.insert(0, (*shard, Ok(self.coordinator.transport().fragment_over(trees, &request, limit))));
        }
        let mut statistics = self.statistics.lock();
        statistics.operator(target.request.operator).requests += 1;
        statistics.has_read_all_shards |= target.keys.is_none() && target.index.is_none();
        statistics.spread_read = statistics.spread_read.take().or_else(|| self.spread_read(target).map(Arc::new));
        statistics.has_used_global_index |= target.index.is_some();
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
            (TransportError::Query { code, message, offset, cause }, Some(fragment), Some(query)) => {
                engine_error(&query.planned.locate(fragment.error(&code, message, cause, offset)), &query.text)
            }
            (error, ..) => error.for_query(shard),
        })
    }
}
