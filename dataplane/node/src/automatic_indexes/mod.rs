//! Asks the control plane for indexes that this node's queries would benefit from, and tells it which are still in use.
//!
//! ```text
//!  queries ─► advisor: counts conditions ─► sample: selectivity and size ─► control plane ─► the usual index build
//! ```
//!
//! Counts live in memory, because a few uses restore them. The control plane stores the indexes and their idle time.

mod advisor;
mod sample;

use crate::limits::{AUTOMATIC_INDEX_USES_MIN, INDEX_REPORT_MS_MAX, WELL_INDEXED_DOCUMENTS_MAX};
use crate::replicas::Replicas;
use advisor::{Advisor, Candidate, definition_for, is_worthwhile};
use parking_lot::Mutex;
use phoenixmldb_coordinator::ControlPlane;
use phoenixmldb_executor::{Access, AccessObserver};
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_runtime::blocking::spawn_scan;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_store::{KvError, Snapshot};
use phoenixmldb_types::{
    ClusterMap, ContainerChange, ContainerId, IndexChange, IndexDefinition, IndexKey, MapContainer,
};
use sample::Sample;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A condition that no index answers, and the index that would.
struct Proposal {
    candidate: Candidate,
    definition: IndexDefinition,
}

pub(crate) struct AutomaticIndexes {
    started: Instant,
    advisor: Mutex<Advisor>,
    /// Indexes that queries have needed since the last report.
    used: Mutex<BTreeMap<ContainerId, BTreeSet<IndexKey>>>,
}

impl AccessObserver for AutomaticIndexes {
    fn observe(&self, access: &Access<'_>) {
        if !access.indexes.is_empty() {
            self.used.lock().entry(access.container).or_default().extend(access.indexes);
            if access.candidates.is_some_and(|candidates| candidates <= WELL_INDEXED_DOCUMENTS_MAX) {
                return;
            }
        }
        let now_ms = self.now_ms();
        let mut advisor = self.advisor.lock();
        for condition in access.conditions {
            advisor.record(access.shard, access.container, condition, now_ms);
        }
    }
}

/// The indexes that answer the condition of a candidate.
fn answering(container: &MapContainer, candidate: &Candidate) -> Vec<IndexKey> {
    indexed_conditions(&container.all_indexes(), &candidate.examples).iter().map(|(index, _)| index.key).collect()
}

/// The proposed indexes that are worth building. Blocks.
fn worthwhile(
    view: &dyn Snapshot,
    container: &MapContainer,
    proposals: &[Proposal],
    shards: u64,
) -> Result<Vec<IndexDefinition>, KvError> {
    let Some(first) = proposals.first() else { return Ok(Vec::new()) };
    let sample = Sample::draw(view, first.candidate.shard, container)?;
    let mut wanted = Vec::new();
    for Proposal { candidate, definition } in proposals {
        if !wanted.contains(definition)
            && is_worthwhile(candidate.uses, &sample.best_case(shards))
            && is_worthwhile(
                candidate.uses,
                &sample.estimate(view, container, definition, &candidate.examples, shards)?,
            )
        {
            wanted.push(definition.clone());
        }
    }
    Ok(wanted)
}

impl AutomaticIndexes {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { started: Instant::now(), advisor: Mutex::default(), used: Mutex::default() })
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The conditions that need a sample, by container. Settles the other due ones.
    fn proposals(&self, map: &ClusterMap) -> BTreeMap<ContainerId, Vec<Proposal>> {
        let mut proposals: BTreeMap<ContainerId, Vec<Proposal>> = BTreeMap::new();
        let due = self.advisor.lock().due(self.now_ms());
        for candidate in due {
            let container = map.containers.iter().find(|container| container.id == candidate.container);
            match container.and_then(|container| self.missing_index(container, &candidate)) {
                Some(definition) => {
                    proposals.entry(candidate.container).or_default().push(Proposal { candidate, definition })
                }
                None => self.advisor.lock().settle(&candidate),
            }
        }
        proposals
    }

    /// The index that a repeated condition lacks. An existing one counts as used even if a cache answered in its place,
    /// because it would answer after a restart.
    fn missing_index(&self, container: &MapContainer, candidate: &Candidate) -> Option<IndexDefinition> {
        let answering = answering(container, candidate);
        if !answering.is_empty() {
            self.used.lock().entry(container.id).or_default().extend(answering);
            return None;
        }
        // Columns serve the values of nodes. Automatic indexes that exist for them stay while they are used.
        let definition = definition_for(candidate.examples.first().filter(|example| !example.is_of_node_values())?)?;
        (candidate.uses >= AUTOMATIC_INDEX_USES_MIN && container.admits_automatic_index(&definition))
            .then_some(definition)
    }

    /// Samples the container, and returns the indexes to ask for.
    async fn review(
        &self,
        replicas: &Replicas,
        map: &ClusterMap,
        container: &MapContainer,
        proposals: Vec<Proposal>,
    ) -> Vec<IndexDefinition> {
        if proposals.is_empty() || container.index_changes.is_building() || replicas.is_disk_full() {
            return Vec::new();
        }
        let started_ms = self.now_ms();
        let candidates: Vec<Candidate> = proposals.iter().map(|proposal| proposal.candidate.clone()).collect();
        let kv = replicas.kv().clone();
        let sampled = container.clone();
        // How many shards of the size of the sampled one the container would fill.
        let range = proposals.first().and_then(|first| map.shards.range_of(first.candidate.shard));
        let shards =
            range.map_or(1, |range| u64::try_from(((1 << 64) + range.width() / 2) / range.width()).unwrap_or(1));
        let work = move || worthwhile(&*kv.snapshot(), &sampled, &proposals, shards).map_err(|error| error.to_string());
        let found = spawn_scan(work).await;
        let wanted = found.unwrap_or_else(|panic| Err(panic.to_string())).unwrap_or_else(|error| {
            tracing::debug!(container = %container.name, %error, "sampling for automatic indexes failed");
            Vec::new()
        });
        let now_ms = self.now_ms();
        let mut advisor = self.advisor.lock();
        for candidate in &candidates {
            advisor.pause(candidate, now_ms - started_ms, now_ms);
            // Wanted ones stay due until the map has their index, in case the request is lost or meets a build.
            if !definition_for(&candidate.examples[0]).is_some_and(|definition| wanted.contains(&definition)) {
                advisor.settle(candidate);
            }
        }
        wanted
    }

    async fn report(
        &self,
        control: &dyn ControlPlane,
        container: &MapContainer,
        wanted: Vec<IndexDefinition>,
        used: Vec<IndexKey>,
    ) {
        let change = IndexChange::observe(wanted, used.clone());
        let limit = Duration::from_millis(INDEX_REPORT_MS_MAX);
        let call = control.change_container(&container.name, ContainerChange::Indexes(change), None);
        let reported = tokio::time::timeout(limit, call).await;
        if !matches!(reported, Ok(Ok(_))) {
            tracing::debug!(container = %container.name, "reporting automatic indexes failed; will retry");
            self.used.lock().entry(container.id).or_default().extend(used);
        }
    }
}

pub(crate) struct IndexReview {
    pub(crate) indexes: Arc<AutomaticIndexes>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) control: Arc<dyn ControlPlane>,
}

#[phoenixmldb_types::boxed]
impl Job for IndexReview {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { indexes, replicas, control } = &*self;
        let Some(map) = replicas.map().filter(|_| replicas.executor().auto_index()) else { return Ok(Next::Later) };
        let mut proposals = indexes.proposals(&map);
        let mut used = std::mem::take(&mut *indexes.used.lock());
        for container in &map.containers {
            let proposals = proposals.remove(&container.id).unwrap_or_default();
            let used = used.remove(&container.id).unwrap_or_default();
            let idle = container.index_changes.added.iter().filter(|index| index.idle_hours > Some(0));
            let used: Vec<IndexKey> = idle.map(|index| index.key).filter(|key| used.contains(key)).collect();
            let wanted = indexes.review(replicas, &map, container, proposals).await;
            if !wanted.is_empty() || !used.is_empty() {
                indexes.report(&**control, container, wanted, used).await;
            }
        }
        Ok(Next::Later)
    }
}
