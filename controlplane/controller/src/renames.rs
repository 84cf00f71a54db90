//! Renames containers, and releases their previous names once no data node can resolve them any more.

use crate::controller::Controller;
use crate::heartbeats::Heartbeats;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command, Outcome};
use phoenixmldb_types::{CallId, ContainerName};

/// The version of the cluster map that every data node has, if that frees a name.
fn releasing_version(state: &ClusterState, heartbeats: &Heartbeats) -> Option<u64> {
    let first = state.vacated_names.values().map(|vacated| vacated.map_version).min()?;
    let data_nodes = state.nodes.iter().filter(|(_, record)| record.node.data);
    let versions = data_nodes.map(|(name, _)| heartbeats.get(name).map_or(0, |last| last.map_version));
    Some(versions.fold(state.version, u64::min)).filter(|known| *known >= first)
}

impl Controller {
    /// Renames a container. Returns when the healthy nodes know the new name; if all are healthy, the previous name is
    /// free by then.
    pub(crate) async fn rename_container(
        &self,
        name: ContainerName,
        new_name: ContainerName,
        call_id: Option<CallId>,
    ) -> Result<Outcome, PublicError> {
        self.wait_for_heartbeats().await;
        let at = Some(self.change_timestamp().await);
        let command = Command::RenameContainer { name, new_name, at, call_id, now_ms: self.now_ms() };
        let outcome = self.propose_and_publish(&command).await?;
        let state = self.state().borrow().clone();
        // The rename has happened either way, and the leader's next round releases the name.
        drop(self.release_names(&state).await);
        Ok(outcome)
    }

    pub(crate) async fn release_names(&self, state: &ClusterState) -> Result<(), PublicError> {
        let releasing = releasing_version(state, &self.heartbeats.lock());
        if let Some(map_version) = releasing {
            self.propose(&Command::ReleaseNames { map_version }).await?;
        }
        Ok(())
    }
}
