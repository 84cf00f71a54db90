//! Commands that move replicas from one node to another.
//!
//! ```text
//!  BeginMoves: the map has both replicas ─► Raft: the new replica catches up and votes instead of the old one ─► EndMove: the old replica
//!       │                                                                                                         leaves the map
//!       └─► turned back, while the new replica has no vote: BeginMoves with the new replica as the one that leaves
//! ```
//!
//! The map says which replicas a group is to have, and the group itself agrees on who votes. So a group never has fewer
//! replicas than before the move, and any control leader can continue a move from these two.

use crate::cluster::{ClusterState, Move, Removal, subject};
use crate::command::Relocation;
use crate::migrations::Rules;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::placing::{added, check_replicas};
use crate::refusal::Refusal;
use phoenixmldb_types::shard_map::{Replica, Shard};
use phoenixmldb_types::{GroupId, NodeName};
use std::collections::BTreeSet;

/// Checks a plan against the state and turns it into a move. Error: the broken rule.
fn check(state: &ClusterState, plan: &Relocation, now_ms: u64) -> Result<Move, String> {
    let Relocation { group, from, replicas } = plan;
    let (name, copies) = (subject(*group), state.shards.replicas_of(*group));
    if state.is_splitting(*group) {
        return Err(format!("{name} is being split"));
    }
    if !copies.contains(from) {
        return Err(format!("{name} has no replica on {}", from.node));
    }
    let new = added(copies, replicas).ok_or_else(|| format!("{name} would lose a replica or have two on one node"))?;
    if replicas.last() != Some(from) || replicas.len() < 2 {
        return Err(format!("the outgoing replica of {name} on {} must be listed last", from.node));
    }
    let to = match (state.moves.get(group), new) {
        (Some(known), 0) if known.to.as_ref() == Some(from) => Some(known.from.clone()),
        (Some(_), _) => return Err(format!("a replica of {name} is already being moved")),
        (None, 1) => replicas.iter().find(|replica| !copies.contains(replica)).cloned(),
        // The group has more replicas than it needs, or an even number of votes.
        (None, 0) if *group == GroupId::ORACLE || copies.len() > state.settings.replication_factor as usize => None,
        (None, _) => return Err(format!("{name} would gain {new} replicas and lose one")),
    };
    Ok(Move { from: from.clone(), to, since_ms: now_ms })
}

/// Begins all these moves, or none.
pub(crate) fn begin(
    state: &mut ClusterState,
    plans: &[Relocation],
    reason: &str,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    check_replicas(state, plans.iter().flat_map(|plan| &plan.replicas)).map_err(Refusal::BadPlan)?;
    let groups: BTreeSet<GroupId> = plans.iter().map(|plan| plan.group).collect();
    if groups.len() < plans.len() {
        return Err(Refusal::BadPlan("a group can move only one replica at a time".to_owned()));
    }
    let moves: Result<Vec<Move>, String> = plans.iter().map(|plan| check(state, plan, now_ms)).collect();
    let moves = moves.map_err(Refusal::BadPlan)?;
    for (plan, one) in plans.iter().zip(moves) {
        state.shards.place(plan.group, plan.replicas.clone());
        state.moves.insert(plan.group, one);
    }
    if !plans.is_empty() {
        state.version += 1;
        let names: BTreeSet<&str> = plans.iter().map(|plan| plan.from.node.as_str()).collect();
        let names: Vec<&str> = names.into_iter().collect();
        let text = format!("{} copies leave {}: {reason}", plans.len(), names.join(", "));
        state.record(now_ms, Level::Info, "control", &text, "control");
    }
    Ok(Outcome::Done)
}

/// Takes the old replica out of the map. Does nothing if that has happened before, or if the move was turned back.
pub(crate) fn end(state: &mut ClusterState, group: GroupId, from: &Replica, now_ms: u64) -> Outcome {
    if state.moves.get(&group).is_none_or(|known| known.from != *from) {
        return Outcome::Done;
    }
    let Some(Move { to, .. }) = state.moves.remove(&group) else { return Outcome::Done };
    let left = state.shards.replicas_of(group).iter().filter(|replica| *replica != from).cloned().collect();
    state.shards.place(group, left);
    state.version += 1;
    let text = match to {
        Some(to) => format!("copy moved {}→{}", from.node, to.node),
        None => format!("copy on {} is gone", from.node),
    };
    state.record(now_ms, Level::Info, &subject(group), &text, "control");
    Outcome::Done
}

/// Begins to remove a node without a vote in the control group, if other nodes have room for its replicas; or cancels the
/// removal of any node, which keeps the replicas it still has.
pub(crate) fn set_draining(
    state: &mut ClusterState,
    node: &NodeName,
    draining: bool,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let begins = draining && state.nodes.get(node).is_some_and(|record| !record.draining);
    if begins && state.nodes.get(node).is_some_and(|record| record.node.controller) {
        return Err(Refusal::NodeVotes(node.to_string()));
    }
    begin_or_cancel_draining(state, node, draining, rules, now_ms)
}

/// As [`set_draining`], whether the node votes in the control group or not.
pub(crate) fn begin_or_cancel_draining(
    state: &mut ClusterState,
    node: &NodeName,
    draining: bool,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let Some(record) = state.nodes.get(node) else {
        let known = state.nodes.keys().map(ToString::to_string).collect();
        return Err(Refusal::NodeNotFound { name: node.to_string(), known });
    };
    if record.draining == draining {
        return Ok(Outcome::Done);
    }
    if draining {
        let others = state.staying().filter(|other| other.name != *node).count();
        let is_here = |shard: &&Shard| shard.replicas.iter().any(|replica| replica.node == *node);
        let copies =
            state.shards.shards.iter().filter(is_here).map(|shard| state.voters(GroupId::shard(shard.id)).count());
        if let Some(copies) = copies.max().filter(|copies| *copies > others) {
            return Err(Refusal::NowhereToGo { name: node.to_string(), copies, others });
        }
    }
    let replicas = state.replicas_on(node);
    let text = match draining {
        true => format!("is to go: {replicas} copies move to other nodes first"),
        false => "is to stay".to_owned(),
    };
    let is_recorded = draining && rules.records_removals();
    if let Some(record) = state.nodes.get_mut(node) {
        record.draining = draining;
        record.removal = is_recorded.then_some(Removal { since_ms: now_ms, replicas, is_lost_disk: false });
    }
    state.record(now_ms, Level::Info, node.as_str(), &text, "operator");
    Ok(Outcome::Done)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, apply};
    use phoenixmldb_types::{ClusterId, Epoch, MapNode, NodeName, RaftId, Settings, ShardId};

    const SHARD: GroupId = GroupId::shard(ShardId(1));

    fn replica(id: u64) -> Replica {
        Replica { node: NodeName::parse(&format!("node{id}")).unwrap(), raft_id: RaftId(id) }
    }

    /// Five data nodes; two shards and the clock with replicas on the first three.
    fn cluster() -> ClusterState {
        let mut state = ClusterState::default();
        let settings = Settings { shard_count: 2, ..Settings::default() };
        let cluster_id = ClusterId::parse("c").unwrap();
        let form = Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 };
        assert_eq!(apply(&mut state, &form), Outcome::Done);
        for id in 1..=5 {
            let node = MapNode {
                name: replica(id).node,
                raft_id: RaftId(id),
                client_address: format!("node{id}:5432"),
                peer_address: format!("node{id}:5433"),
                controller: false,
                data: true,
                zone: String::new(),
            };
            apply(&mut state, &Command::Register { node, version: String::new(), now_ms: 1 });
        }
        let three: Vec<Replica> = (1..=3).map(replica).collect();
        apply(&mut state, &Command::Place { shards: vec![three.clone(); 2], clock: three, now_ms: 1 });
        state
    }

    fn begin(state: &mut ClusterState, group: GroupId, from: u64, replicas: &[u64]) -> Outcome {
        let plan = Relocation { group, from: replica(from), replicas: replicas.iter().copied().map(replica).collect() };
        let outcome =
            apply(state, &Command::BeginMoves { moves: vec![plan], reason: "node3 is lost".into(), now_ms: 7 });
        state.check().unwrap();
        outcome
    }

    fn end(state: &mut ClusterState, group: GroupId, from: u64) {
        assert_eq!(apply(state, &Command::EndMove { group, from: replica(from), now_ms: 8 }), Outcome::Done);
        state.check().unwrap();
    }

    fn ids<'a>(replicas: impl IntoIterator<Item = &'a Replica>) -> Vec<u64> {
        replicas.into_iter().map(|replica| replica.raft_id.0).collect()
    }

    #[test]
    fn a_group_keeps_the_old_replica_until_the_move_ends() {
        let mut state = cluster();
        for group in [SHARD, GroupId::ORACLE] {
            let epoch = state.shards.epoch;
            assert_eq!(begin(&mut state, group, 3, &[1, 4, 2, 3]), Outcome::Done);
            assert_eq!(
                (ids(state.shards.replicas_of(group)), ids(state.voters(group))),
                (vec![1, 4, 2, 3], vec![1, 4, 2])
            );
            assert_eq!(state.events.back().unwrap().text, "1 copies leave node3: node3 is lost");
            end(&mut state, group, 2);
            assert_eq!(state.shards.replicas_of(group).len(), 4, "the copy on node2 does not move");
            end(&mut state, group, 3);
            assert_eq!((ids(state.shards.replicas_of(group)), state.shards.epoch), (vec![1, 4, 2], Epoch(epoch.0 + 2)));
            let before = state.clone();
            end(&mut state, group, 3);
            assert_eq!(state, before, "a move ends once");
        }
        assert_eq!(state.events.back().unwrap().text, "copy moved node3→node4");
        assert!(state.moves.is_empty());
    }

    #[test]
    fn a_move_can_be_turned_back() {
        let mut state = cluster();
        begin(&mut state, SHARD, 3, &[1, 2, 4, 3]);
        assert_eq!(begin(&mut state, SHARD, 4, &[1, 2, 3, 4]), Outcome::Done);
        assert_eq!(ids(state.voters(SHARD)), [1, 2, 3]);
        end(&mut state, SHARD, 3);
        assert_eq!(state.shards.replicas_of(SHARD).len(), 4, "a late end of the first move");
        end(&mut state, SHARD, 4);
        assert_eq!(ids(state.shards.replicas_of(SHARD)), [1, 2, 3]);
    }

    #[test]
    fn a_node_is_removed_only_if_others_can_take_its_replicas() {
        let mut state = cluster();
        let mut drain = |id: u64, draining: bool| {
            let outcome = apply(&mut state, &Command::SetDraining { node: replica(id).node, draining, now_ms: 9 });
            state.check().unwrap();
            (outcome, state.staying().count())
        };
        assert_eq!(drain(3, true), (Outcome::Done, 4));
        assert_eq!(drain(2, true), (Outcome::Done, 3));
        let refusal = Refusal::NowhereToGo { name: "node1".into(), copies: 3, others: 2 };
        assert_eq!(drain(1, true), (Outcome::Refused(refusal), 3));
        assert_eq!(drain(5, true), (Outcome::Done, 2), "node5 has no copies");
        assert_eq!(drain(3, false), (Outcome::Done, 3));
        let texts: Vec<&str> = state.events.iter().rev().take(2).map(|event| event.text.as_str()).collect();
        assert_eq!(texts, ["is to stay", "is to go: 0 copies move to other nodes first"]);
    }

    #[test]
    fn moves_that_would_lose_a_replica_are_refused() {
        let mut state = cluster();
        begin(&mut state, SHARD, 3, &[1, 2, 4, 3]);
        let before = state.clone();
        let other = GroupId::shard(ShardId(0));
        for (group, from, replicas, rule) in [
            (other, 4, &[1, 2, 3, 4][..], "shard 0 has no replica on node4"),
            (other, 3, &[1, 2, 4], "shard 0 would lose a replica or have two on one node"),
            (other, 3, &[1, 2, 4, 4, 3], "shard 0 would lose a replica or have two on one node"),
            (other, 3, &[1, 3, 2, 4], "the outgoing replica of shard 0 on node3 must be listed last"),
            (other, 3, &[1, 2, 3], "shard 0 would gain 0 replicas and lose one"),
            (other, 3, &[1, 2, 4, 5, 3], "shard 0 would gain 2 replicas and lose one"),
            (other, 3, &[1, 2, 9, 3], "node9 is not a data node with identity 0000000000000009"),
            (SHARD, 2, &[1, 4, 5, 3, 2], "a replica of shard 1 is already being moved"),
            (SHARD, 3, &[1, 2, 4, 3], "a replica of shard 1 is already being moved"),
        ] {
            let Outcome::Refused(refusal) = begin(&mut state, group, from, replicas) else { panic!("{rule}") };
            assert_eq!(refusal, Refusal::BadPlan(rule.to_owned()));
            assert_eq!(state, before);
        }
        assert_eq!(
            begin(&mut state, GroupId::ORACLE, 3, &[1, 2, 3]),
            Outcome::Done,
            "the timestamp oracle may have fewer copies"
        );
    }
}
