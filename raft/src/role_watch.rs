//! Waits for a replica's vote, role, leader or members to change.
//!
//! openraft's server metrics also change with every append that a follower receives. Taking that for a change of role would end
//! the repetition of heartbeats for all groups of the node, and let their leases lapse.

use crate::type_config::C;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;

pub(crate) struct RoleWatch {
    metrics: WatchReceiverOf<C, RaftServerMetrics<C>>,
    seen: RaftServerMetrics<C>,
}

fn has_same_role(old: &RaftServerMetrics<C>, new: &RaftServerMetrics<C>) -> bool {
    (old.vote, old.state, old.current_leader) == (new.vote, new.state, new.current_leader)
        && old.membership_config == new.membership_config
        && old.committed_membership_config == new.committed_membership_config
}

impl RoleWatch {
    pub(crate) fn new(metrics: WatchReceiverOf<C, RaftServerMetrics<C>>) -> Self {
        let seen = metrics.borrow_watched().clone();
        Self { metrics, seen }
    }

    /// Waits for a change since the last call, or since the watch began. Returns false once the group has ended. Cancel safe.
    pub(crate) async fn changed(&mut self) -> bool {
        while self.metrics.changed().await.is_ok() {
            let now = self.metrics.borrow_watched();
            if !has_same_role(&self.seen, &now) {
                self.seen = now.clone();
                return true;
            }
        }
        false
    }
}
