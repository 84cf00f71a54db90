//! Transfers all leaderships away when a process stops, or its disk hangs, so that its groups need not wait for an election
//! timeout.
//!
//! ```text
//!  resign ─► no group starts an election here, or takes over leadership
//!         ─► for each group led here: ask the other voters ─► the one that accepts and has most of the log takes over
//! ```

use crate::group::RaftGroup;
use crate::groups::Groups;
use phoenixmldb_types::{GroupId, boxed};
use std::time::Duration;

/// Why a replica refuses to take over.
pub(crate) const RESIGNED: &str = "this node is stopping";

impl Groups {
    /// Gives up the leadership of every group for good, because this process is about to stop. Its replicas still
    /// follow and vote.
    ///
    /// Returns the groups that have other voters and are still led here, because no other voter can lead them or
    /// `limit` has passed.
    #[boxed]
    pub async fn resign(&self, limit: Duration) -> Vec<GroupId> {
        let groups = self.all();
        Self::resign_from(&groups, limit).await;
        let kept = |group: &&RaftGroup| group.leadership().is_some() && group.status().voters.len() > 1;
        groups.iter().filter(kept).map(RaftGroup::id).collect()
    }

    /// Gives up the leadership of these groups until they are opened again, and waits up to `limit` for successors.
    #[boxed]
    pub async fn resign_from(groups: &[RaftGroup], limit: Duration) {
        groups.iter().for_each(RaftGroup::set_resigned);
        Self::step_down_from(groups, limit).await;
    }

    /// Transfers the leadership of these groups to whichever voters accept it, and waits up to `limit` for that.
    #[boxed]
    pub async fn step_down_from(groups: &[RaftGroup], limit: Duration) {
        let given_up = futures::future::join_all(groups.iter().map(RaftGroup::step_down));
        drop(tokio::time::timeout(limit, given_up).await);
    }
}
