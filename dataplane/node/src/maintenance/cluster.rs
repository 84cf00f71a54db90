//! Work that spans all shards: repairs after a loss of data, and purging deleted containers whose retention has ended.
//!
//! It needs the data plane, so the control leader cannot do it. The leader of the timestamp oracle does, because there is only
//! one. Every step can be repeated by its successor.

use crate::limits::{
    DIRECTORY_REPAIR_PAGE_MS_MAX, LOSS_REPAIR_PAUSE_MS_MAX, RESOLVED_INTERVAL_MS, SWEEPS_PER_PERIOD_MIN,
};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, ContainerId, ControlRequest, DeletedContainer, Feature, MapContainer};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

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
    pause_ms: u64,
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

    /// Continues until the repair is complete, fails, or falls to another node.
    async fn advance(&mut self, replicas: &Replicas, coordinator: &Coordinator) {
        let is_due = |map: &Arc<ClusterMap>| {
            map.shards.awaits_repair() && map.supports(Feature::Timelines) && replicas.leads_oracle()
        };
        while let Some(map) = replicas.map().filter(is_due) {
            if self.timeline != map.shards.timeline() {
                *self = Self { timeline: map.shards.timeline(), ..Self::default() };
            }
            if let Err(error) = Box::pin(self.step(coordinator, &map)).await {
                tracing::warn!("the repair after a loss of data has failed, and will be retried: {error}");
                sleep(Duration::from_millis(self.pause_ms)).await;
                self.pause_ms = (self.pause_ms + RESOLVED_INTERVAL_MS).min(LOSS_REPAIR_PAUSE_MS_MAX);
                return;
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Ages come from the oracle, so that a wrong clock purges nothing early.
async fn purge_expired(replicas: &Replicas, coordinator: &Coordinator, map: &ClusterMap) {
    let Some(ages) = replicas.ages().await else { return };
    let has_expired =
        |one: &&DeletedContainer| one.deleted_at <= ages.older_than(retention_ms(one, replicas.history_ms()));
    let expired: Vec<u64> = map.deleted.containers.iter().filter(has_expired).map(|one| one.map_version).collect();
    if !expired.is_empty()
        && let Err(error) = coordinator.control().call(ControlRequest::Purge(expired)).await
    {
        tracing::debug!(%error, "failed to purge deleted containers; will retry");
    }
}

/// Runs until the task is dropped.
pub(crate) async fn run(replicas: Arc<Replicas>) {
    let mut repair = Repair::default();
    let mut next_purge = Instant::now();
    loop {
        replicas.ticker().tick(RESOLVED_INTERVAL_MS).await;
        let Some(coordinator) = replicas.coordinator().ok().filter(|_| replicas.leads_oracle()) else { continue };
        repair.advance(&replicas, coordinator).await;
        if let Some(map) =
            replicas.map().filter(|map| !map.deleted.containers.is_empty() && Instant::now() >= next_purge)
        {
            next_purge = Instant::now() + Duration::from_millis(replicas.history_ms() / SWEEPS_PER_PERIOD_MIN);
            Box::pin(purge_expired(&replicas, coordinator, &map)).await;
        }
    }
}
