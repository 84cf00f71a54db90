//! Tells the control plane that an operator has accepted the loss of this node's write-ahead log.
//!
//! The affected shards stay closed until a new timeline has begun. Otherwise a feed or a backup could continue across the loss,
//! and a crash would erase the only evidence of it.

use super::Replicas;
use crate::limits::RESOLVED_INTERVAL_MS;
use phoenixmldb_types::{ClusterMap, ControlRequest, ShardId};
use std::sync::Arc;

impl Replicas {
    /// Call it before any replica is opened.
    pub(super) fn hold_lost_logs(&self, map: &ClusterMap) {
        let lost = self.placed_groups(map).into_iter().filter(|group| self.groups.has_accepted_loss(*group));
        *self.unreported_losses.lock() = lost.filter_map(|group| group.as_shard()).collect();
    }

    pub(super) async fn report_lost_logs(self: Arc<Self>) {
        let shards = self.unreported_losses.lock().clone();
        let resolved = |shard: &ShardId| self.newest_resolved(*shard).unwrap_or_default();
        let Some(intact_until) = shards.iter().map(resolved).min() else { return };
        tracing::warn!(
            "the shards of this node open once the control leader has recorded the loss of the write-ahead log"
        );
        let request = ControlRequest::RecordLogLoss { shards, intact_until };
        while let Ok(coordinator) = self.coordinator() {
            match coordinator.control().call(request.clone()).await {
                Ok(_) => return self.unreported_losses.lock().clear(),
                Err(error) => tracing::debug!(%error, "failed to record the loss of the write-ahead log; will retry"),
            }
            self.ticker().tick(RESOLVED_INTERVAL_MS).await;
        }
    }
}
