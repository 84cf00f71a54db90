//! Brings deleted containers back, and purges them when their space is needed.

use crate::controller::Controller;
use crate::disk_space::is_disk_full;
use crate::heartbeats::Health;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command};
use phoenixmldb_types::{Code, ContainerId, ContainerName, NodeName};

impl Controller {
    pub(crate) async fn undelete(&self, container: ContainerId, name: ContainerName) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        let deleted = state.deleted.containers.iter().find(|deleted| deleted.container.id == container);
        // A node that has missed the deletion would serve the container under its former name, which may be another's by now.
        if let Some(deleted) = deleted.filter(|deleted| deleted.container.name != name) {
            let behind = self.wait_until_known(deleted.map_version).await;
            if let Some(node) = state.data_nodes().find(|node| behind.contains(&node.name)) {
                let message =
                    format!("{} has not confirmed the deletion, so the container cannot get another name", node.name);
                let help = format!("start or remove {}, or undelete the container under its own name", node.name);
                return Err(PublicError::new(Code::Refused, message).help(help));
            }
        }
        self.propose(&Command::UndeleteContainer { container, name, now_ms: self.now_ms() }).await.map(drop)
    }

    /// Deleting a container is how users free a full disk, so that has to keep working.
    pub(crate) async fn purge_for_space(&self, state: &ClusterState) -> Result<(), PublicError> {
        if state.deleted.containers.is_empty() || !self.lacks_space(state) {
            return Ok(());
        }
        let deletions = state.deleted.containers.iter().map(|deleted| deleted.map_version).collect();
        self.propose(&Command::PurgeContainers { deletions, lacks_space: true, now_ms: self.now_ms() }).await.map(drop)
    }

    pub(crate) fn lacks_space(&self, state: &ClusterState) -> bool {
        let heartbeats = self.heartbeats.lock();
        let now = self.clock.monotonic();
        // By the stricter of the two thresholds, so that space returns before writes stop.
        let is_short = |node: &NodeName| {
            heartbeats.get(node).is_some_and(|last| last.load.read_only || is_disk_full(&last.load, true))
        };
        state.data_nodes().any(|node| heartbeats.health(&node.name, now) != Health::Down && is_short(&node.name))
    }
}
