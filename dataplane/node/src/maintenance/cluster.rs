//! Work that spans all shards: repairs after a loss of data, and purging deleted containers whose retention has ended.
//!
//! It needs the data plane, so the control leader cannot do it. The leader of the timestamp oracle does, because there is only
//! one. Every step can be repeated by its successor.

use crate::limits::{DIRECTORY_REPAIR_PAGE_MS_MAX, SWEEPS_PER_PERIOD_MIN};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, ContainerId, ControlRequest, DeletedContainer, MapContainer};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a deleted container is retained, where every container has at least `history_ms` of history.
pub(crate) fn retention_ms(deleted: &DeletedContainer, history_ms: u64) -> u64 {
    deleted.container.retention.history_ms.max(history_ms)
}

/// How far the repair of one timeline has got.
#[derive(Default)]
struct Repair {
    timeline: u64,
    done: BTreeSet<ContainerId>,
    /// The container that is being repaired, and the token of its next page.
    position: Option<(ContainerId, String)>,
}

impl Repair {
    /// Repairs one page, or reports that none is left.
    async fn step(&mut self, coordinator: &Coordinator, map: &ClusterMap) -> Result<(), CoordinatorError> {
        let is_pending = |one: &&MapContainer| !self.done.contains(&one.id) && !planted::on(Bug::LossWithoutRepair);
        let Some(container) = map.containers.iter().filter(is_pending).min_by_key(|container| container.id) else {
            return coordinator.control().call(ControlRequest::RecordRepair(self.timeline)).await.map(drop);
        };
        let coordinator = coordinator.clone().meaning_container(Some(container.id));
        let limit = Duration::from_millis(DIRECTORY_REPAIR_PAGE_MS_MAX);
        let token = self.position.as_ref().filter(|(id, _)| *id == container.id).map_or("", |(_, token)| token);
        let next = coordinator.repair_directory(container.name.as_str(), &BTreeSet::new(), token, limit).await?.next;
        if next.is_empty() {
            coordinator.repair_bundle(container, Instant::now() + limit).await?;
            self.done.insert(container.id);
        }
        self.position = Some((container.id, next));
        Ok(())
    }
}

pub(crate) struct LossRepair {
    replicas: Arc<Replicas>,
    repair: Repair,
}

impl LossRepair {
    pub(crate) fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, repair: Repair::default() }
    }
}

#[phoenixmldb_types::boxed]
impl Job for LossRepair {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { replicas, repair } = self;
        let is_due = |map: &Arc<ClusterMap>| map.shards.awaits_repair() && replicas.leads_oracle();
        let Some(map) = replicas.map().filter(is_due) else { return Ok(Next::Later) };
        if repair.timeline != map.shards.timeline() {
            *repair = Repair { timeline: map.shards.timeline(), ..Repair::default() };
        }
        Box::pin(repair.step(replicas.coordinator()?, &map)).await.map_err(|error| error.for_log())?;
        Ok(Next::Now)
    }
}

pub(crate) struct DeletionPurge {
    replicas: Arc<Replicas>,
    due: Instant,
}

impl DeletionPurge {
    pub(crate) fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, due: Instant::now() }
    }
}

#[phoenixmldb_types::boxed]
impl Job for DeletionPurge {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { replicas, due } = self;
        let is_due = Instant::now() >= *due && replicas.leads_oracle();
        let Some(map) = replicas.map().filter(|map| is_due && !map.deleted.containers.is_empty()) else {
            return Ok(Next::Later);
        };
        *due = Instant::now() + Duration::from_millis(replicas.history_ms() / SWEEPS_PER_PERIOD_MIN);
        // Ages come from the oracle, so that a wrong clock purges nothing early.
        let ages = replicas.ages().await.ok_or("the timestamp oracle does not respond")?;
        let has_expired =
            |one: &&DeletedContainer| one.deleted_at <= ages.older_than(retention_ms(one, replicas.history_ms()));
        let expired: Vec<u64> = map.deleted.containers.iter().filter(has_expired).map(|one| one.map_version).collect();
        if !expired.is_empty() {
            replicas.coordinator()?.control().call(ControlRequest::Purge(expired)).await?;
        }
        Ok(Next::Later)
    }
}
