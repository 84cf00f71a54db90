//! Answers the operators of a planned query from the shards.
//!
//! A request normally blocks the thread of the engine. Two kinds can take long and need no thread while they do, so the
//! engine hands them to the query's task instead: the result of the whole query, and the first aggregates. For an
//! aggregate, the evaluation is suspended and then replayed with the answer, which is cheap as long as it has done
//! little else. An attempt on the task's own thread cannot block, and so is suspended for remote pages and selections too.

use crate::explain::statistics::Work;
use crate::fragments::requests::{Target, is_static_error};
use crate::fragments::selection::{SelectedDocuments, Selection};
use crate::limits::{GROUP_PARTITIONS_MAX, REPLAYED_STEPS_MAX, REPLAYS_MAX};
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::results::group_spill::SpilledGroups;
use crate::results::merge::Partials;
use crate::results::page::DeliveredPage;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_protocol::transport::Output;
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, ShardId};
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::{Atomic, Limit, Node, Tree};
use phoenixmldb_xquery::Sources;
use phoenixmldb_xquery::fragment::error_with_code;
use phoenixmldb_xquery::shards::{
    DocumentAddress, DocumentStream, PartialResults, RankedTuple, Row, Shape, ShardRequest, Shards, TopNode,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What the engine has left to the query's task.
pub(crate) enum Handover {
    /// The evaluation has ended, and the items of this fragment are the result.
    Result { target: Target, sort_keys: usize },
    /// The evaluation has been suspended, and needs an answer of the shards.
    Question(Question),
}

pub(crate) struct Question {
    request: ShardRequest,
    target: Target,
    wanted: Wanted,
}

#[derive(Clone, PartialEq, Eq)]
enum Wanted {
    Partials(Shape),
    Tuples { sort_keys: usize, limit: u64 },
    Documents,
}

enum Answer {
    Partials(Fetched<PartialResults>),
    Tuples(Fetched<Vec<RankedTuple>>),
    /// `None` once an evaluation has begun to read them.
    Documents(Option<Box<Fetched<Selection>>>),
}

pub(crate) struct ClusterShards {
    pub(crate) reader: ClusterReader,
    pub(crate) handover: Mutex<Option<Handover>>,
    /// The answers for suspended evaluations.
    answers: Mutex<Vec<(ShardRequest, Wanted, Answer)>>,
    /// Their partitions are numbered consecutively.
    spilled: Mutex<Vec<SpilledGroups>>,
    pub(crate) may_deliver: AtomicBool,
    /// Whoever sets it has to write [`Self::page`] after the evaluation.
    pub(crate) may_deliver_page: AtomicBool,
    pub(crate) page: Mutex<Option<DeliveredPage>>,
}

fn is_same(one: &ShardRequest, other: &ShardRequest) -> bool {
    let values = |request: &ShardRequest| -> Vec<Vec<_>> {
        request.variables.iter().map(|(_, values)| values.iter().map(Atomic::identity).collect()).collect()
    };
    let place = |request: &ShardRequest| (request.operator, request.fragment.as_ref().map(Arc::as_ptr));
    place(one) == place(other) && one.collection == other.collection && values(one) == values(other)
}

impl ClusterShards {
    pub(crate) fn new(reader: ClusterReader) -> Self {
        Self {
            reader,
            handover: Mutex::default(),
            answers: Mutex::default(),
            spilled: Mutex::default(),
            may_deliver: AtomicBool::new(true),
            may_deliver_page: AtomicBool::new(false),
            page: Mutex::default(),
        }
    }

    pub(crate) fn has_answers(&self) -> bool {
        !self.answers.lock().is_empty()
    }

    /// Takes over what the shards have answered to another reader. Its selections have nodes of its own, and are left behind.
    pub(crate) fn take_answers_of(&self, other: &Self) {
        let mut answers = std::mem::take(&mut *other.answers.lock());
        answers.retain(|(_, wanted, _)| *wanted != Wanted::Documents);
        *self.answers.lock() = answers;
        *self.spilled.lock() = std::mem::take(&mut other.spilled.lock());
        self.may_deliver.store(other.may_deliver.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Gets the answer for the next replay.
    pub(crate) async fn answer(&self, Question { request, target, wanted }: Question) {
        let answer = match &wanted {
            Wanted::Partials(shape) => Answer::Partials(self.fetch_partial_results(&target, shape).await),
            Wanted::Tuples { sort_keys, limit } => {
                Answer::Tuples(Box::pin(self.reader.page_tuples(&target, *sort_keys, *limit)).await)
            }
            Wanted::Documents => Answer::Documents(Some(Box::pin(Selection::start(&self.reader, target)).await.into())),
        };
        self.answers.lock().push((request, wanted, answer));
    }

    /// The answer to an earlier question of this evaluation.
    fn answered(&self, request: &ShardRequest, wanted: &Wanted) -> Option<Answer> {
        let mut answers = self.answers.lock();
        let (.., answer) = answers.iter_mut().find(|(asked, known, _)| known == wanted && is_same(asked, request))?;
        Some(match answer {
            Answer::Partials(rows) => Answer::Partials(rows.clone()),
            Answer::Tuples(tuples) => Answer::Tuples(tuples.clone()),
            Answer::Documents(selection) => Answer::Documents(selection.take()),
        })
    }

    fn may_suspend(&self) -> bool {
        self.answers.lock().len() < REPLAYS_MAX && !self.reader.has_fetched.load(Ordering::Relaxed)
    }

    /// Whether this is an attempt that would end when it waits for another node.
    fn should_suspend_for(&self, target: &Target) -> bool {
        let router = self.reader.coordinator.router();
        let is_remote = |shard: &ShardId| router.leader(*shard).as_ref() != Some(router.own());
        inline::is_running() && self.may_suspend() && target.shards.iter().any(is_remote)
    }

    /// Returns the error that ends the evaluation.
    fn suspend(&self, request: &ShardRequest, target: Target, wanted: Wanted) -> Box<Error> {
        *self.handover.lock() = Some(Handover::Question(Question { request: request.clone(), target, wanted }));
        Limit::Cancelled.exceeded("the evaluation waits for the shards")
    }

    async fn fetch_partial_results(&self, target: &Target, shape: &Shape) -> Fetched<PartialResults> {
        Ok(match self.reader.partial_results(target, shape).await? {
            Partials::InMemory(rows) => PartialResults::Rows(rows),
            Partials::Spilled(groups) => {
                let mut spilled = self.spilled.lock();
                let first = spilled.len() * GROUP_PARTITIONS_MAX;
                spilled.push(*groups);
                PartialResults::Partitioned(first..first + GROUP_PARTITIONS_MAX)
            }
        })
    }

    fn wait<T>(&self, work: impl Future<Output = Fetched<T>>) -> Result<T> {
        self.reader.runtime.block_on(work).map_err(|error| self.reader.query_error(error))
    }

    fn container_of(&self, request: &ShardRequest) -> Result<MapContainer> {
        let name = self.reader.container_of(request.collection.as_deref())?;
        self.wait(async { self.reader.find_container(&ContainerName::parse(&name)?).await })
    }

    fn pushed_target(&self, request: &ShardRequest) -> Result<Option<Target>> {
        let container = self.reader.container_of(request.collection.as_deref())?;
        self.wait(self.reader.pushed_target(&container, request))
    }

    /// `None` if the coordinator should evaluate the operator itself, and find out whether the error is the query's.
    fn pushed<T>(&self, request: &ShardRequest, result: Fetched<T>) -> Result<Option<T>> {
        let is_join = request.fragment.as_ref().is_some_and(|fragment| !fragment.joined().is_empty());
        match result {
            Err(error @ CoordinatorError::Query { .. }) if is_join || is_static_error(&error) => Ok(None),
            Err(CoordinatorError::Query { code, message, place, module, cause }) => {
                Err(self.reader.placed_error(error_with_code(&code, message, cause), place, module))
            }
            result => result.map(Some).map_err(|error| self.reader.query_error(error)),
        }
    }

    /// A shard cannot send a QName as a value, and reports it like a sort key that has no order.
    fn pushed_rows(
        &self,
        request: &ShardRequest,
        shape: &Shape,
        rows: Fetched<PartialResults>,
    ) -> Result<Option<PartialResults>> {
        match rows {
            Err(CoordinatorError::Query { code, .. })
                if matches!(shape, Shape::Distinct | Shape::Values | Shape::Rows(_)) && code == "XPTY0004" =>
            {
                Ok(None)
            }
            rows => self.pushed(request, rows),
        }
    }
}

impl Shards for ClusterShards {
    fn select(&self, request: &ShardRequest) -> Result<Box<dyn DocumentStream + '_>> {
        let reader = &self.reader;
        let selection = match self.answered(request, &Wanted::Documents) {
            Some(Answer::Documents(Some(selection))) => selection.map_err(|error| reader.query_error(error))?,
            _ => {
                let container = reader.container_of(request.collection.as_deref())?;
                let target = self.wait(reader.target(&container, request))?;
                // The documents of a transaction are decoded on the thread of the engine.
                if self.should_suspend_for(&target) && !reader.is_written(&target.container, "") {
                    return Err(self.suspend(request, target, Wanted::Documents));
                }
                self.wait(Selection::start(reader, target))?
            }
        };
        reader.statistics.lock().work = Some(Work::QueryCoordinator);
        reader.has_fetched.store(true, Ordering::Relaxed);
        Ok(Box::new(SelectedDocuments { reader, selection }))
    }

    fn partial_results(&self, request: &ShardRequest, shape: &Shape, steps: u64) -> Result<Option<PartialResults>> {
        let wanted = Wanted::Partials(shape.clone());
        if let Some(Answer::Partials(rows)) = self.answered(request, &wanted) {
            // The query's only source has been read, so its items may leave. It is not replayed after that.
            if self.reader.scope.query.as_ref().is_some_and(|query| query.planned.sources() == Sources::One) {
                self.reader.has_fetched.store(true, Ordering::Relaxed);
            }
            return self.pushed_rows(request, shape, rows);
        }
        let Some(target) = self.pushed_target(request)? else { return Ok(None) };
        if steps <= REPLAYED_STEPS_MAX && self.may_suspend() {
            return Err(self.suspend(request, target, wanted));
        }
        self.pushed_rows(request, shape, self.reader.runtime.block_on(self.fetch_partial_results(&target, shape)))
    }

    fn partition(&self, partition: usize) -> Result<Vec<Row>> {
        let rows = self.spilled.lock()[partition / GROUP_PARTITIONS_MAX].load(partition % GROUP_PARTITIONS_MAX);
        rows.map_err(|error| self.reader.query_error(error))
    }

    fn first_tuples(&self, request: &ShardRequest, sort_keys: usize, limit: u64) -> Result<Option<Vec<RankedTuple>>> {
        let wanted = Wanted::Tuples { sort_keys, limit };
        if let Some(Answer::Tuples(tuples)) = self.answered(request, &wanted) {
            return self.pushed(request, tuples);
        }
        let Some(target) = self.pushed_target(request)? else { return Ok(None) };
        if self.should_suspend_for(&target) {
            return Err(self.suspend(request, target, wanted));
        }
        self.pushed(request, self.reader.runtime.block_on(self.reader.page_tuples(&target, sort_keys, limit)))
    }

    fn documents_of(&self, request: &ShardRequest, tuples: &[&RankedTuple]) -> Result<Vec<Node>> {
        let reader = &self.reader;
        let container = self.container_of(request)?;
        let documents = self.wait(reader.named_documents(Some(request.operator), &container, tuples))?;
        reader.has_fetched.store(true, Ordering::Relaxed);
        let mut roots = BTreeMap::new();
        for (shard, document) in documents {
            let name = document.stored.name.clone();
            let root = reader.root_of_selected(&container, shard, document);
            roots.extend(root.map_err(|error| reader.query_error(error))?.map(|root| (name, root)));
        }
        if reader.is_written(&container, "") {
            let names =
                BTreeSet::from_iter(tuples.iter().filter_map(|tuple| DocumentName::parse(&tuple.document).ok()));
            roots.extend(self.wait(reader.written_among(&container, names.into_iter().collect()))?);
        }
        Ok(roots.into_values().collect())
    }

    fn deliver(&self, request: &ShardRequest, sort_keys: usize) -> Result<bool> {
        let target = if self.may_deliver.load(Ordering::Relaxed) { self.pushed_target(request)? } else { None };
        Ok(target.map(|target| *self.handover.lock() = Some(Handover::Result { target, sort_keys })).is_some())
    }

    fn deliver_page(&self, request: &ShardRequest, tuples: &[&RankedTuple], node: TopNode) -> Result<bool> {
        let reader = &self.reader;
        // Trees of this node are written fastest by the engine.
        if !self.may_deliver_page.load(Ordering::Relaxed) || reader.has_only_trees(tuples.len()) {
            return Ok(false);
        }
        let container = self.container_of(request)?;
        if reader.is_written(&container, "") || reader.key_in(&container).is_some() {
            return Ok(false);
        }
        let mut documents = self.wait(reader.named_documents(Some(request.operator), &container, tuples))?;
        reader.has_fetched.store(true, Ordering::Relaxed);
        let places = BTreeMap::from_iter(tuples.iter().map(|tuple| tuple.document.as_str()).zip(0_usize..));
        documents.sort_by_cached_key(|(_, document)| places.get(document.stored.name.as_str()).copied());
        *self.page.lock() = Some(DeliveredPage { container, documents, node });
        Ok(true)
    }

    /// Asks one shard, if possible without a round trip.
    fn expected_matches(&self, request: &ShardRequest) -> u64 {
        let Ok(Some(mut target)) = self.pushed_target(request) else { return 0 };
        let shards = target.shards.len() as u64;
        let router = self.reader.coordinator.router();
        target.shards.sort_by_key(|shard| router.leader(*shard).as_ref() != Some(router.own()));
        target.shards.truncate(1);
        let estimate = self.reader.fragment_request(&target, Output::Estimate, None);
        let summary = self.reader.runtime.block_on(self.reader.each_part(&target, estimate, |_, _| Ok(())));
        let sampled: u64 = summary.map_or(0, |summary| summary.shards.iter().map(|(_, shard)| shard.items).sum());
        // Less one standard deviation, so that a single match among many shards does not look like many.
        (sampled - sampled.isqrt()) * shards
    }

    fn searches_index(&self, request: &ShardRequest) -> bool {
        let Some((container, fragment)) = self.container_of(request).ok().zip(request.fragment.as_ref()) else {
            return false;
        };
        let mut indexes = container.usable_indexes(true);
        indexes.retain(|index| index.definition.has_word_positions());
        // Neither a folder nor the documents of a transaction are searched in the index alone.
        let is_whole = self.reader.folder_of(request.collection.as_deref()).is_ok_and(|folder| folder.is_empty());
        if indexes.is_empty() || !is_whole || self.reader.is_written(&container, "") {
            return false;
        }
        let plan = self.reader.coordinator.fragment_plan(&fragment.text(None));
        let terms = plan.ok().and_then(|plan| plan.searched_terms(&request.variables, self.reader.scope.current));
        terms.is_some_and(|terms| !indexed_conditions(&indexes, &[terms]).is_empty())
    }

    fn size_bytes(&self, collection: &str) -> Option<u64> {
        self.reader.runtime.block_on(self.reader.container_bytes(collection))
    }

    fn held_bytes_max(&self) -> u64 {
        self.reader.held_bytes_max()
    }

    fn address_of(&self, tree: &Tree) -> Option<DocumentAddress> {
        self.reader.address_of(tree)
    }

    fn reload(&self, addresses: &[&DocumentAddress]) -> Result<Vec<Node>> {
        self.reader.reload(addresses).map_err(|error| self.reader.query_error(error))
    }
}
