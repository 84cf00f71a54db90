//! Whether a node has yet to receive replicas, for its `/ready?caught-up`. Pure.
//!
//! Replicas are assigned in waves, so the cluster map alone cannot tell a node that it has all of them. Replicas that
//! cannot move at present are not waited for, except in a rebuild: until that ends, quorums still count the lost disk.

use crate::balancing::Balancer;
use crate::heartbeats::{Health, has_vote};
use crate::problems::subject;
use crate::replicas::Planner;
use crate::votes::vote_steps;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::node_of_lost_disk;
use phoenixmldb_types::NodeName;

/// What the node is waiting for. `None`: it has all replicas that it will get.
pub(crate) fn incoming(balancer: &Balancer<'_>, control: &GroupStatus, node: &NodeName) -> Option<String> {
    let Balancer { state, heartbeats, now, now_ms, .. } = *balancer;
    let Some(record) = state.nodes.get(node) else { return Some("the node has not registered yet".to_owned()) };
    let mut leaving = state.nodes.values().filter(|other| other.draining);
    if leaving.any(|other| node_of_lost_disk(&other.node.name) == Some(node.as_str())) {
        return Some(format!("the operation rebuild-{node} has not finished"));
    }
    if record.draining || !state.shards.is_formed() {
        return None;
    }
    let is_unheard = |name: &NodeName| heartbeats.health(name, now) == Health::Joining;
    if state.nodes.keys().any(is_unheard) {
        return Some("the control leader has not heard from all nodes yet".to_owned());
    }
    let planner = Planner { state, heartbeats, now };
    let placed = planner.placed();
    let learning = placed.iter().find(|one| {
        let own = state.voters(one.group).find(|replica| replica.node == *node);
        own.zip(one.report).is_some_and(|(own, leader)| !has_vote(leader, own.raft_id))
    });
    if let Some(one) = learning {
        return Some(format!("the new replica of {} is not a voter yet", subject(one.group)));
    }
    let is_to_vote = record.node.controller || vote_steps(state, heartbeats, &control.voters, now).added.contains(node);
    if is_to_vote && !control.agreed_voters.contains(&record.node.raft_id.0) {
        return Some("the node is not a voter in the control group yet".to_owned());
    }
    let gets_more = planner.will_place_on(&placed, node, now_ms) || balancer.will_move_to(node);
    gets_more.then(|| "more replicas are being moved to this node".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failed_moves::FailedMoves;
    use crate::fixture::{Beat, WALL_MS, cluster, control, join, name};
    use crate::heartbeats::Heartbeats;
    use phoenixmldb_state::{Balancing, ClusterState, Command, apply};
    use phoenixmldb_types::{MapNode, RaftId};
    use std::time::Duration;

    /// What a node waits for while the nodes `running` send heartbeats.
    fn awaited(state: &ClusterState, running: &[u64], node: u64) -> Option<String> {
        let now = Duration::from_secs(20);
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        running.iter().for_each(|n| Beat::default().send(*n, now, &mut heartbeats));
        let failed = FailedMoves::default();
        let balancer = Balancer { state, heartbeats: &heartbeats, failed: &failed, now, now_ms: WALL_MS };
        incoming(&balancer, &control(), &name(node))
    }

    #[test]
    fn a_rebuilt_node_waits_before_it_is_assigned_a_replica() {
        let mut state = cluster();
        assert_eq!(awaited(&state, &[1, 2, 3], 3), None);
        let node = MapNode { raft_id: RaftId(33), controller: false, ..state.nodes[&name(3)].node.clone() };
        let former = NodeName::parse("node3-old").unwrap();
        apply(&mut state, &Command::ReplaceDisk { node: name(3), former, now_ms: WALL_MS });
        apply(&mut state, &Command::Register { node, version: String::new(), now_ms: WALL_MS });
        assert_eq!(awaited(&state, &[1, 2, 3], 3).unwrap(), "the operation rebuild-node3 has not finished");
        assert_eq!(awaited(&state, &[1, 2, 3], 2), None);
    }

    #[test]
    fn a_new_node_waits_only_for_replicas_that_can_move() {
        let mut state = cluster();
        join(&mut state, 4, false);
        assert!(awaited(&state, &[1, 2, 3, 4], 4).is_some(), "rebalancing is about to begin");
        assert_eq!(awaited(&state, &[1, 2, 3, 4], 2), None);
        assert_eq!(awaited(&state, &[1, 2, 4], 4), None, "nothing is rebalanced while node3 is down");
        state.balancing = Balancing::Paused;
        assert_eq!(awaited(&state, &[1, 2, 3, 4], 4), None);

        let mut grown = state.clone();
        grown.settings.replication_factor = 4;
        assert!(awaited(&grown, &[1, 2, 3, 4], 4).is_some(), "every shard lacks a replica");
        apply(&mut state, &Command::Drain { node: name(3), now_ms: WALL_MS });
        assert!(awaited(&state, &[1, 2, 3, 4], 4).is_some(), "it takes over from node3");
    }
}
