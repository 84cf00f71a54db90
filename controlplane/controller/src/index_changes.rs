//! Ages automatic indexes, and notes when all shards have completed an index.

use crate::controller::Controller;
use crate::index_builds::complete;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command, is_ageing_due};
use phoenixmldb_types::IndexChange;

impl Controller {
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
