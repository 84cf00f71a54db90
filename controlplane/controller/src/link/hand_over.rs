//! A node in maintenance hands over what it leads, and whatever it comes to lead later. The control leader says which nodes
//! that are, in its answers to heartbeats.
//!
//! ```text
//!  maintenance begins ─► the map prefers other leaders ─► each group led here: the preferred replica takes over, or any other
//!                                                                     └─► nobody can: the group keeps its leader for now
//! ```

use crate::limits::HAND_OVER_INTERVAL_MS;
use phoenixmldb_raft::{GroupError, GroupStatus, Groups, RaftGroup};
use phoenixmldb_types::{ClusterMap, RaftId};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;

/// Disks of nodes in maintenance.
pub(crate) type Maintained = Arc<BTreeSet<u64>>;

/// Who could lead a group instead of the node `own`: first the replica that should lead it, then those with most of the log.
fn successors(status: &GroupStatus, own: u64, preferred: Option<u64>, maintained: &BTreeSet<u64>) -> Vec<u64> {
    let others = status.voters.keys().copied().filter(|id| *id != own && !maintained.contains(id));
    let mut others: Vec<u64> = others.collect();
    others.sort_by_key(|id| (Some(*id) != preferred, Reverse(status.matched.get(id).copied().unwrap_or(0)), *id));
    others
}

/// Lets one of these voters take over. A refusal has delayed no write, so that the next one is asked. Those that
/// have had a fault recently come last.
async fn hand_over(group: &RaftGroup, successors: &[u64]) {
    let attempts = [false, true].map(|is_last_resort| successors.iter().map(move |id| (*id, is_last_resort)));
    for (successor, is_last_resort) in Vec::from_iter(attempts.into_iter().flatten()) {
        let transferred = match is_last_resort {
            true => group.surrender_leader(successor).await,
            false => group.transfer_leader(successor).await,
        };
        match transferred {
            Ok(()) => return,
            Err(GroupError::Refused { reason }) => {
                tracing::debug!(group = %group.id(), reason, "another replica declined the leadership transfer");
            }
            Err(error) => {
                tracing::debug!(group = %group.id(), %error, "leadership of the group was not transferred");
                return;
            }
        }
    }
}

/// Hands groups over as long as the disk `own` is in maintenance. Never returns.
pub(crate) async fn hand_over_in_maintenance(
    groups: &Groups,
    own: RaftId,
    mut maintained: watch::Receiver<Maintained>,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
) {
    loop {
        // The link owns the sender, and outlives this future.
        let Ok(maintained) = maintained.wait_for(|all| all.contains(&own.0)).await.map(|all| all.clone()) else {
            return;
        };
        let map = map.borrow().clone();
        let preferred = |group: &RaftGroup| {
            let shard = map.as_ref()?.shards.shard(group.id().as_shard()?)?;
            Some(shard.replicas.first()?.raft_id)
        };
        // Another node would hand a shard back to this one while the map still says so.
        let led =
            groups.all().into_iter().filter(|group| group.leadership().is_some() && preferred(group) != Some(own));
        let handed = led.map(|group| {
            let preferred = preferred(&group).map(|id| id.0);
            let successors = successors(&group.status(), own.0, preferred, &maintained);
            async move { hand_over(&group, &successors).await }
        });
        futures::future::join_all(handed).await;
        groups.ticker().tick(HAND_OVER_INTERVAL_MS).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_raft::Peer;

    #[test]
    fn the_preferred_replica_is_asked_first_and_nodes_in_maintenance_never() {
        let voters = (1..=5).map(|id| (id, Peer { raft_id: id, ..Peer::default() })).collect();
        let matched = [(1, 90), (2, 80), (3, 90), (4, 70), (5, 90)].into();
        let status = GroupStatus { voters, matched, ..GroupStatus::default() };
        let maintained = BTreeSet::from([1, 5]);
        assert_eq!(successors(&status, 1, Some(4), &maintained), [4, 3, 2]);
        assert_eq!(successors(&status, 1, None, &maintained), [3, 2, 4]);
        assert_eq!(successors(&status, 1, Some(5), &BTreeSet::from([1, 2, 3, 4, 5])), [0_u64; 0]);
    }
}
