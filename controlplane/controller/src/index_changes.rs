//! Changes the indexes of containers, and notes when all shards have completed them.

use crate::controller::Controller;
use crate::index_builds::{complete, outdated_data_node};
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command, Outcome, is_ageing_due};
use phoenixmldb_types::{CallId, Code, ContainerName, IndexChange, MapContainer, boxed};

impl Controller {
    /// Changes the indexes of a container. The second value is false if nothing was left to change. Errors: the change is
    /// refused, or a data node may have a release that would not write to new indexes.
    #[boxed]
    pub async fn change_indexes(
        &self,
        container: ContainerName,
        change: IndexChange,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), PublicError> {
        self.wait_for_heartbeats().await;
        let state = self.state().borrow().clone();
        let command = Command::ChangeIndexes { container, change, call_id, now_ms: self.now_ms() };
        if let Some(outdated) = outdated_data_node(&state, &self.heartbeats.lock(), command.generation()) {
            let message =
                format!("{outdated} runs an older version, or has not been seen since {} became leader", self.own);
            let help = format!(
                "upgrade {outdated} to the version of the other nodes; see: phoenixmldb-cluster members -o wide"
            );
            return Err(PublicError::new(Code::Refused, message).help(help));
        }
        match self.propose(&command).await? {
            Outcome::Container(container, changed) => Ok((container, changed)),
            other => Err(PublicError::new(Code::Internal, format!("changing indexes: {other:?}"))),
        }
    }

    /// Counts the idle time of automatic indexes, and drops those that are no longer needed. Handles one container per
    /// round, so that the other duties are not held up.
    pub(crate) async fn age_indexes(&self, state: &ClusterState, now_ms: u64) -> Result<(), PublicError> {
        if let Some(due) = state.containers.values().find(|container| is_ageing_due(container, now_ms)) {
            let container = due.name.clone();
            self.propose(&Command::ChangeIndexes { container, change: IndexChange::Age, call_id: None, now_ms })
                .await?;
        }
        Ok(())
    }

    /// Records which indexes all shards have completed.
    pub(crate) async fn complete_indexes(&self, state: &ClusterState, now_ms: u64) -> Result<(), PublicError> {
        let all = complete(state, &self.heartbeats.lock(), self.clock.monotonic());
        if !all.is_empty() {
            self.propose(&Command::CompleteIndexes { all, known_by_all: 0, now_ms }).await?;
        }
        Ok(())
    }
}
