//! Finds out when the replicas of a started node have caught up with their leaders, for `/ready?caught-up`.
//!
//! A replica has caught up once it has applied everything that its leader had committed at the previous check. The node
//! also waits for the replicas that the control leader is about to give it. The result is final: if it followed the lag,
//! a burst of writes could take all nodes out of a load balancer at once.

use crate::limits::CATCH_UP_LAG_MS;
use crate::readiness::{Milestone, Readiness};
use phoenixmldb_controller::link::{Incoming, votes};
use phoenixmldb_raft::Groups;
use phoenixmldb_state::node_of_lost_disk;
use phoenixmldb_types::{ClusterMap, GroupId, RaftId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// Why the replicas that `map` places on the node may not be all.
fn awaited(incoming: &Incoming, map: &ClusterMap, own: RaftId) -> Option<String> {
    match incoming {
        Incoming::Pending => Some("waiting for the control leader".to_owned()),
        Incoming::Expected(reason) => Some(reason.clone()),
        Incoming::Complete { map_version } => {
            (map.version < *map_version).then(|| "waiting for the cluster map".to_owned())
        }
        Incoming::Unknown => {
            let name = &map.nodes.iter().find(|node| node.raft_id == own)?.name;
            let is_rebuilt = map.nodes.iter().any(|node| node_of_lost_disk(&node.name) == Some(name.as_str()));
            is_rebuilt.then(|| format!("the operation rebuild-{name} has not finished"))
        }
    }
}

/// The state of one replica at one check.
#[derive(Clone, Copy, Default)]
struct Position {
    applied: u64,
    /// `None` if the replica is not open yet, or does not hear a leader.
    leader_commit: Option<u64>,
}

#[derive(Default)]
struct Progress {
    /// The leaders' commit indexes at the previous check.
    targets: BTreeMap<GroupId, u64>,
    caught_up: BTreeSet<GroupId>,
}

impl Progress {
    /// Records a check, and returns why the replica has not caught up.
    fn check(&mut self, group: GroupId, position: Position) -> Option<String> {
        if self.caught_up.contains(&group) {
            return None;
        }
        let previous = self.targets.remove(&group);
        let Some(commit) = position.leader_commit else { return Some(format!("{group} is waiting for its leader")) };
        if position.applied >= previous.unwrap_or(commit) {
            self.caught_up.insert(group);
            return None;
        }
        self.targets.insert(group, commit);
        let lag = commit.saturating_sub(position.applied);
        Some(format!("{group} is {lag} {} behind", if lag == 1 { "entry" } else { "entries" }))
    }
}

/// The groups whose quorum counts on this node.
fn voting_groups(map: &ClusterMap, own: RaftId) -> impl Iterator<Item = GroupId> {
    let placed = map.shards.groups().filter(move |(_, replicas)| replicas.iter().any(|replica| replica.raft_id == own));
    placed.map(|(group, _)| group).chain((votes(map, own) == Some(true)).then_some(GroupId::CONTROL))
}

/// Returns once the node has passed [`Milestone::CaughtUp`], or has stopped.
pub(crate) async fn follow(
    groups: Weak<Groups>,
    own: RaftId,
    mut maps: watch::Receiver<Option<Arc<ClusterMap>>>,
    incoming: watch::Receiver<Incoming>,
    readiness: Readiness,
) {
    // Until the node is ready, its saved map may lack replicas that it was assigned while it was down.
    let mut ready = readiness.follow();
    if ready.wait_for(|is_ready| *is_ready).await.is_err() || maps.wait_for(Option::is_some).await.is_err() {
        return;
    }
    let mut progress = Progress::default();
    loop {
        let (Some(groups), Some(map)) = (groups.upgrade(), maps.borrow().clone()) else { return };
        let position = move |id| {
            let group = groups.get(id)?;
            Some(Position { applied: group.applied(), leader_commit: group.leader_commit() })
        };
        let awaited = awaited(&incoming.borrow(), &map, own);
        let lagging = voting_groups(&map, own).filter_map(|id| progress.check(id, position(id).unwrap_or_default()));
        let behind: Vec<String> = awaited.into_iter().chain(lagging).collect();
        // Holding the groups would delay their shutdown.
        drop(position);
        if behind.is_empty() {
            tracing::info!("all replicas have caught up");
            readiness.set_reached(Milestone::CaughtUp);
            return;
        }
        readiness.set_pending(Milestone::CaughtUp, format!("catching up: {}", behind.join(", ")));
        tokio::time::sleep(Duration::from_millis(CATCH_UP_LAG_MS)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a replica counts as caught up after each pair of its applied index and its leader's commit index.
    fn outcomes<const N: usize>(checks: [(u64, Option<u64>); N]) -> [bool; N] {
        let mut progress = Progress::default();
        checks.map(|(applied, leader_commit)| {
            progress.check(GroupId::ORACLE, Position { applied, leader_commit }).is_none()
        })
    }

    #[test]
    fn a_replica_under_load_may_trail_by_one_check() {
        assert_eq!(
            outcomes([(10, Some(900)), (500, Some(1_000)), (950, Some(1_100)), (1_100, Some(1_200))]),
            [false, false, false, true]
        );
    }

    #[test]
    fn a_replica_without_a_leader_has_not_caught_up() {
        assert_eq!(outcomes([(10, Some(20)), (20, None), (20, Some(90)), (90, Some(90))]), [false, false, false, true]);
    }

    #[test]
    fn catching_up_is_final() {
        assert_eq!(outcomes([(7, Some(7)), (7, Some(900)), (7, None)]), [true; 3]);
    }
}
