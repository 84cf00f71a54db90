//! Admins change who may do what. A change has ended when all nodes that answer go by it.

use crate::controller::Controller;
use crate::heartbeats::{Health, Heartbeats};
use crate::limits::{ACCESS_KNOWN_MS_MAX, HEARTBEAT_POLL_MS};
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{AccessChange, ClusterState, Command};
use phoenixmldb_types::{Code, NodeName, boxed};
use std::time::Duration;

/// The nodes that have not said yet that they know this version of the cluster map.
fn behind<'a>(state: &'a ClusterState, heartbeats: &Heartbeats, version: u64) -> Vec<&'a NodeName> {
    let knows = |name: &&NodeName| heartbeats.get(name).is_some_and(|last| last.map_version >= version);
    state.nodes.keys().filter(|name| !knows(name)).collect()
}

impl Controller {
    /// Changes users, roles or keys. Returns the version of the cluster map with the change, and the nodes that did not
    /// hear of it in time.
    ///
    /// Errors: the change is refused; or a node has a release that would let everybody in.
    #[boxed]
    pub async fn change_access(&self, change: AccessChange, by: String) -> Result<(u64, Vec<NodeName>), PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let command = Command::ChangeAccess { change, by, now_ms: self.clock.wall_ms() };
        let is_old = |name: &&NodeName| {
            let heartbeats = self.heartbeats.lock();
            heartbeats.get(name).is_some_and(|last| last.command_generation < command.generation())
        };
        if let Some(old) = self.state.borrow().nodes.keys().find(is_old) {
            let message = format!("{old} runs a version that does not enforce authentication");
            let help =
                format!("upgrade {old} to the version of the other nodes; see: phoenixmldb-cluster members -o wide");
            return Err(PublicError::new(Code::Refused, message).help(help));
        }
        self.propose(&command).await?;
        let version = self.state.borrow().version;
        Ok((version, self.wait_until_known(version).await))
    }

    /// Waits until the healthy nodes have this version of the cluster map. Returns the nodes that do not have it.
    pub(crate) async fn wait_until_known(&self, version: u64) -> Vec<NodeName> {
        let deadline = tokio::time::Instant::now() + Duration::from_millis(ACCESS_KNOWN_MS_MAX);
        loop {
            let state = self.state.borrow().clone();
            let (behind, is_awaited) = {
                let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
                let behind = behind(&state, &heartbeats, version);
                let is_awaited = behind.iter().any(|name| heartbeats.health(name, now) == Health::Healthy);
                (behind.into_iter().cloned().collect(), is_awaited)
            };
            if !is_awaited || tokio::time::Instant::now() >= deadline {
                return behind;
            }
            tokio::time::sleep(Duration::from_millis(HEARTBEAT_POLL_MS)).await;
        }
    }
}
