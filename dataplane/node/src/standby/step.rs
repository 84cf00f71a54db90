//! What one step of the driver can do to the shards and to the cluster map.

use crate::limits::{STANDBY_FAN_OUT_MAX, STANDBY_STEP_MS_MAX};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_shard::standby::{Report, StandbyCommand};
use phoenixmldb_types::site_calls::SiteChange;
use phoenixmldb_types::{ClusterMap, ControlRequest, ShardId, Timestamp};
use std::time::Duration;

pub(super) type Result<T> = std::result::Result<T, CoordinatorError>;

/// One step of the driver, by one cluster map.
#[derive(Clone, Copy)]
pub(super) struct Step<'a> {
    pub(super) replicas: &'a Replicas,
    pub(super) coordinator: &'a Coordinator,
    pub(super) map: &'a ClusterMap,
}

impl Step<'_> {
    pub(super) async fn change(self, change: SiteChange) -> Result<()> {
        self.coordinator.control().call(ControlRequest::ChangeSite(self.map.site.era, change)).await.map(drop)
    }

    /// Sends a command to every shard, whether or not another one fails.
    pub(super) async fn tell_shards(self, command: StandbyCommand) -> Result<Vec<(ShardId, Report)>> {
        let limit = Duration::from_millis(STANDBY_STEP_MS_MAX);
        self.coordinator.ask_standby_shards(self.map.site.era, command, STANDBY_FAN_OUT_MAX, limit).await
    }

    pub(super) async fn timestamp(self) -> Result<Timestamp> {
        self.replicas.grant(1).await.map_err(|error| CoordinatorError::ClockUnavailable { reason: error.to_string() })
    }

    /// Makes the cluster a primary whose timestamps are above `newest`.
    pub(super) async fn take_over(self, newest: Timestamp) -> Result<()> {
        let raised = self.replicas.raise_oracle(newest).await;
        raised.map_err(|error| CoordinatorError::ClockUnavailable { reason: error.to_string() })?;
        self.change(SiteChange::Promoted(self.timestamp().await?)).await
    }
}
