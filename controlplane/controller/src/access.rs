//! Admins change who may do what. A change has ended when all nodes that answer go by it.

use crate::controller::Controller;
use crate::heartbeats::{Health, Heartbeats};
use crate::limits::ACCESS_KNOWN_MS_MAX;
use crate::polling::poll_heartbeats;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{AccessChange, ClusterState, Command};
use phoenixmldb_types::{NodeName, boxed};

/// The nodes that have not said yet that they know this version of the cluster map.
fn behind<'a>(state: &'a ClusterState, heartbeats: &Heartbeats, version: u64) -> Vec<&'a NodeName> {
    let knows = |name: &&NodeName| heartbeats.get(name).is_some_and(|last| last.map_version >= version);
    state.nodes.keys().filter(|name| !knows(name)).collect()
}

impl Controller {
    /// Changes users, roles or keys. Returns the version of the cluster map with the change, and the nodes that did not
    /// hear of it in time.
    #[boxed]
    pub async fn change_access(&self, change: AccessChange, by: String) -> Result<(u64, Vec<NodeName>), PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let command = Command::ChangeAccess { change, by, now_ms: self.clock.wall_ms() };
        self.propose(&command).await?;
        let version = self.state.borrow().version;
        Ok((version, self.wait_until_known(version).await))
    }

    /// Waits until the healthy nodes have this version of the cluster map. Returns the nodes that do not have it.
    pub(crate) async fn wait_until_known(&self, version: u64) -> Vec<NodeName> {
        let observe = || -> (Vec<NodeName>, bool) {
            let state = self.state.borrow().clone();
            let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
            let behind = behind(&state, &heartbeats, version);
            let is_awaited = behind.iter().any(|name| heartbeats.health(name, now) == Health::Healthy);
            (behind.into_iter().cloned().collect(), is_awaited)
        };
        poll_heartbeats(ACCESS_KNOWN_MS_MAX, observe, |(_, is_awaited)| !is_awaited).await.0
    }
}
