//! The commit index of a group's leader, as any replica knows it.

use crate::group::RaftGroup;
use openraft::async_runtime::WatchReceiver;

impl RaftGroup {
    /// The commit index that the current leader reported last. Unlike [`committed`](crate::GroupStatus::committed), it
    /// can lie beyond the end of this replica's log.
    ///
    /// `None` until a leader has committed an entry of the current term. Before that, its commit index may not cover the
    /// commits of its predecessors.
    #[must_use]
    pub fn leader_commit(&self) -> Option<u64> {
        if !self.has_leader() {
            return None;
        }
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        metrics.cluster_committed.filter(|log| log.leader_id.term == metrics.current_term).map(|log| log.index)
    }
}
