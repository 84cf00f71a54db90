//! Pins a snapshot on all data nodes.

use crate::coordinator::Coordinator;
use crate::limits::{FAN_OUT_MAX, PIN_ANSWER_MS_MAX};
use futures::StreamExt;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::calls::PinSnapshot;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{MapContainer, MapNode, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Error: the caller may read no container, and so is not taking a backup.
    pub fn check_may_back_up(&self) -> Result<(), CoordinatorError> {
        let may_read = |container: &MapContainer| {
            self.call().caller.check_container_right(container.name.as_str(), Permissions::of(&[Permission::Get]))
        };
        self.router().map()?.containers.iter().map(may_read).reduce(Result::or).transpose()?;
        Ok(())
    }

    /// Pins a snapshot on all data nodes that respond, or renews its pin.
    #[boxed]
    pub async fn pin_snapshot(&self, at: Timestamp, limit: Duration) -> Result<(), CoordinatorError> {
        if at == Timestamp::ZERO {
            return Err(CoordinatorError::Field {
                field: "timestamp",
                rule: "is required; pass that of the snapshot".to_owned(),
            });
        }
        let map = self.router().map()?;
        // A pin takes disk space, so it needs a caller who can back up something.
        self.check_may_back_up()?;
        self.snapshot_pins().renew(at, Instant::now());
        let others = map.nodes.iter().filter(|node| node.data && node.name != *self.router().own());
        let limit = limit.min(Duration::from_millis(PIN_ANSWER_MS_MAX));
        let tell = |node: MapNode| async move {
            if let Err(error) = self.transport().ask(&node, PinSnapshot(at), limit).await {
                tracing::debug!(node = %node.name, %error, "failed to pin a snapshot; the next renewal will retry");
            }
        };
        futures::stream::iter(Vec::from_iter(others.cloned())).for_each_concurrent(FAN_OUT_MAX, tell).await;
        Ok(())
    }
}
