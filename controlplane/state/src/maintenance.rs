//! Commands about maintenance: a node goes on following, and others lead, until an operator ends that.
//!
//! The first replica of a shard should lead it. So other replicas come first in the map as soon as maintenance begins, and data
//! nodes hand over by themselves. When it ends, balancing gives the node its share of leaderships again.

use crate::cluster::{ClusterState, subject};
use crate::command::Arrangement;
use crate::node_state::{Level, NodeState};
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::shard_map::{Replica, Shard};
use phoenixmldb_types::{GroupId, NodeName};
use std::collections::BTreeMap;

/// Begins or ends the maintenance of all these nodes, or of none. Nodes that are in that state already stay as they are.
pub(crate) fn set(state: &mut ClusterState, nodes: &[NodeName], begins: bool, now_ms: u64) -> Result<Outcome, Refusal> {
    if let Some(unknown) = nodes.iter().find(|name| !state.nodes.contains_key(*name)) {
        let known = state.nodes.keys().map(ToString::to_string).collect();
        return Err(Refusal::NodeNotFound { name: unknown.to_string(), known });
    }
    let mut new: Vec<&NodeName> = nodes.iter().filter(|name| state.is_in_maintenance(name) != begins).collect();
    new.sort();
    new.dedup();
    if new.is_empty() {
        return Ok(Outcome::Done);
    }
    if begins {
        check_leaders(state, &new)?;
    }
    for name in &new {
        let since_ms = begins.then_some(now_ms);
        state.nodes.entry((*name).clone()).and_modify(|record| record.maintenance_since_ms = since_ms);
    }
    let moved = if begins { choose_leaders(state) } else { 0 };
    state.version += 1;
    let text = match (begins, moved) {
        (true, 0) => "maintenance begins".to_owned(),
        (true, 1) => "maintenance begins: another node is to lead 1 shard".to_owned(),
        (true, moved) => format!("maintenance begins: others are to lead {moved} shards"),
        (false, _) => "maintenance ends".to_owned(),
    };
    for name in new {
        state.record(now_ms, Level::Info, name.as_str(), &text, "operator");
    }
    Ok(Outcome::Done)
}

/// Refuses when a group could only be led by nodes in maintenance.
fn check_leaders(state: &ClusterState, new: &[&NodeName]) -> Result<(), Refusal> {
    let may_lead = |name: &NodeName| !new.contains(&name) && !state.is_in_maintenance(name);
    let refuse = |group: String| {
        let nodes: Vec<&str> = new.iter().map(|name| name.as_str()).collect();
        Err(Refusal::NobodyElseLeads { nodes: nodes.join(", "), group })
    };
    for (group, _) in state.shards.groups() {
        let is_here = state.voters(group).any(|replica| new.contains(&&replica.node));
        if is_here && !state.voters(group).any(|replica| may_lead(&replica.node)) {
            return refuse(if group == GroupId::ORACLE { "the timestamp oracle".to_owned() } else { subject(group) });
        }
    }
    let mut voting = state.nodes.values().filter(|record| record.node.controller).map(|record| &record.node.name);
    if voting.clone().any(|name| new.contains(&name)) && !voting.any(may_lead) {
        return refuse("the control group".to_owned());
    }
    Ok(())
}

/// Puts another replica first wherever the first one is in maintenance. Returns the number of shards that change.
fn choose_leaders(state: &mut ClusterState) -> usize {
    let arranged = other_leaders(state, |_| true);
    for Arrangement { shard, replicas } in &arranged {
        let placed = state.shards.shards.iter_mut().find(|placed| placed.id == *shard);
        placed.into_iter().for_each(|placed| placed.replicas.clone_from(replicas));
    }
    arranged.len()
}

/// Other leaders for the shards whose first replica is in maintenance: on a node that may lead, is healthy if possible, and
/// should lead the fewest shards. A shard without such a node stays as it is.
#[must_use]
pub fn other_leaders(state: &ClusterState, may_lead: impl Fn(&NodeName) -> bool) -> Vec<Arrangement> {
    let mut led: BTreeMap<&NodeName, usize> = BTreeMap::new();
    for leader in state.shards.shards.iter().filter_map(|shard| shard.replicas.first()) {
        *led.entry(&leader.node).or_default() += 1;
    }
    let arranged = |shard: &Shard| {
        shard.replicas.first().filter(|first| state.is_in_maintenance(&first.node))?;
        let order = |replica: &&Replica| {
            let is_healthy = state.nodes.get(&replica.node).is_some_and(|record| record.state == NodeState::Healthy);
            (!is_healthy, led.get(&replica.node).copied().unwrap_or(0))
        };
        let others = state.voters(GroupId::shard(shard.id));
        let next = others
            .filter(|replica| !state.is_in_maintenance(&replica.node) && may_lead(&replica.node))
            .min_by_key(order)?;
        *led.entry(&next.node).or_default() += 1;
        let mut replicas = shard.replicas.clone();
        // Stable: the others keep their order, and a replica that moves away stays last.
        replicas.sort_by_key(|replica| replica != next);
        Some(Arrangement { shard: shard.id, replicas })
    };
    state.shards.shards.iter().filter_map(arranged).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, apply};
    use phoenixmldb_types::{ClusterId, MapNode, RaftId, Settings};

    fn name(n: u64) -> NodeName {
        NodeName::parse(&format!("node{n}")).unwrap()
    }

    /// Three nodes that vote, with all replicas of six shards. Each leads two.
    fn cluster() -> ClusterState {
        let mut state = ClusterState::default();
        let (cluster_id, settings) =
            (ClusterId::parse("c").unwrap(), Settings { shard_count: 6, ..Settings::default() });
        apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 });
        for n in 1..=3 {
            let node = MapNode {
                name: name(n),
                raft_id: RaftId(n),
                client_address: "a:1".into(),
                peer_address: "a:2".into(),
                controller: true,
                data: true,
                zone: String::new(),
            };
            apply(&mut state, &Command::Register { node, version: String::new(), now_ms: 1 });
            let (node, healthy) = (name(n), NodeState::Healthy);
            apply(&mut state, &Command::NodeStateChanged { node, state: healthy, reason: String::new(), now_ms: 1 });
        }
        let replica = |n: u64| Replica { node: name(n % 3 + 1), raft_id: RaftId(n % 3 + 1) };
        let shards = (0..6).map(|first| (first..first + 3).map(replica).collect()).collect();
        apply(&mut state, &Command::Place { shards, clock: (0..3).map(replica).collect(), now_ms: 1 });
        state
    }

    fn set(state: &mut ClusterState, nodes: &[u64], begins: bool) -> Outcome {
        let nodes = nodes.iter().copied().map(name).collect();
        let outcome = apply(state, &Command::SetMaintenance { nodes, begins, now_ms: 7 });
        state.check().unwrap();
        outcome
    }

    /// How many shards each node should lead.
    fn led(state: &ClusterState) -> [usize; 3] {
        [1, 2, 3].map(|n| state.shards.shards.iter().filter(|shard| shard.replicas[0].node == name(n)).count())
    }

    #[test]
    fn others_share_what_a_node_in_maintenance_led() {
        let mut state = cluster();
        let epoch = state.shards.epoch;
        assert_eq!(set(&mut state, &[2], true), Outcome::Done);
        assert_eq!((led(&state), state.shards.epoch), ([3, 0, 3], epoch), "no copy has moved");
        assert_eq!(state.events.back().unwrap().text, "maintenance begins: others are to lead 2 shards");
        let before = state.clone();
        assert_eq!((set(&mut state, &[2], true), &state), (Outcome::Done, &before), "it is in maintenance already");
        assert_eq!(set(&mut state, &[2], false), Outcome::Done);
        assert_eq!((led(&state), state.is_in_maintenance(&name(2))), ([3, 0, 3], false));
    }

    #[test]
    fn the_last_node_that_can_lead_stays_in_service() {
        let mut state = cluster();
        let refusal = |nodes: &str, group: &str| {
            Outcome::Refused(Refusal::NobodyElseLeads { nodes: nodes.into(), group: group.into() })
        };
        assert_eq!(set(&mut state, &[1, 2, 3], true), refusal("node1, node2, node3", "shard 0"));
        assert_eq!(set(&mut state, &[1, 3], true), Outcome::Done);
        assert_eq!(led(&state), [0, 6, 0]);
        assert_eq!(set(&mut state, &[2], true), refusal("node2", "shard 0"));
        let unknown = set(&mut state, &[9], true);
        assert!(matches!(unknown, Outcome::Refused(Refusal::NodeNotFound { .. })), "{unknown:?}");
    }

    #[test]
    fn a_replica_that_moves_away_does_not_lead() {
        let mut state = cluster();
        let replica = |n: u64| Replica { node: name(n), raft_id: RaftId(n) };
        let node =
            MapNode { name: name(4), raft_id: RaftId(4), controller: false, ..state.nodes[&name(1)].node.clone() };
        apply(&mut state, &Command::Register { node, version: String::new(), now_ms: 1 });
        let group = GroupId(16);
        let replicas = vec![replica(1), replica(4), replica(3), replica(2)];
        let moves = vec![crate::Relocation { group, from: replica(2), replicas }];
        apply(&mut state, &Command::BeginMoves { moves, reason: "any".into(), now_ms: 2 });
        assert_eq!(set(&mut state, &[1], true), Outcome::Done);
        let placed = state.shards.replicas_of(group);
        assert_eq!(
            (placed[0].clone(), placed[3].clone()),
            (replica(3), replica(2)),
            "node3 is healthy, node4 is not yet"
        );
    }
}
