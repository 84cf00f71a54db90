//! Decides who votes in the control group. Pure: `control_votes.rs` lets the group agree on it.
//!
//! `phoenixmldb_placement` chooses the nodes and the steps to them. Here is what the heartbeats say of each node.

use crate::heartbeats::{Health, Heartbeats};
use crate::migrations::event_text::{self, EventKind};
use phoenixmldb_placement::{ControlNode, Future, NextVoters, VoteChanges, change_votes, next_voters};
use phoenixmldb_raft::Peer;
use phoenixmldb_state::{ClusterState, NodeRecord};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{MapNode, NodeName, RaftId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What the control leader does next about the votes.
#[derive(PartialEq, Debug, Default)]
pub(crate) struct VoteSteps {
    /// Nodes that are to get a vote. The others wait until these have opened their replicas.
    pub(crate) added: Vec<NodeName>,
    /// All voters that the group is to have; empty if it has them.
    pub(crate) voters: Vec<Peer>,
    /// Nodes that the group does without as soon as it has agreed on these voters.
    pub(crate) removed: Vec<NodeName>,
    /// Why the nodes are added or removed, for the event.
    pub(crate) reason: String,
}

fn future(state: &ClusterState, record: &NodeRecord, heartbeats: &Heartbeats, now: Duration) -> Future {
    if record.draining {
        Future::Leaves
    } else if record.maintenance_since_ms.is_none() && heartbeats.is_lost(&record.node.name, &state.settings, now) {
        Future::Lost
    } else {
        Future::Stays
    }
}

/// The nodes of the cluster. Among them are first voters that have not registered yet, so that nobody takes their votes, and
/// nodes that will come with another disk, because they can take the votes of the lost ones.
pub(crate) fn control_nodes(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    voters: &BTreeMap<u64, Peer>,
    now: Duration,
) -> Vec<ControlNode> {
    let known = state.nodes.values().map(|record| ControlNode {
        name: record.node.name.clone(),
        zone: record.node.zone.clone(),
        votes: record.node.controller,
        // Only a heartbeat says so. Until the first one is overdue, a departing vote waits for it.
        may_vote: heartbeats.health(&record.node.name, now) == Health::Joining
            || heartbeats.get(&record.node.name).is_some_and(|last| last.can_vote),
        is_ready: record.maintenance_since_ms.is_none()
            && heartbeats.health(&record.node.name, now) == Health::Healthy
            && heartbeats.get(&record.node.name).is_some_and(|last| last.can_vote),
        future: future(state, record, heartbeats, now),
    });
    let is_unknown = |id: &RaftId| state.by_raft_id(*id).is_none() && !state.removed.contains_key(id);
    let late = voters.values().filter(|peer| is_unknown(&RaftId(peer.raft_id)));
    let late = late.filter_map(|peer| NodeName::parse(&peer.name).ok()).map(|name| ControlNode::awaited(name, true));
    let awaited = state.awaited_voters().map(|name| ControlNode::awaited(name.clone(), false));
    known.chain(late).chain(awaited).collect()
}

/// The newest voter that the control leader has added without removing another, if the number of voters is even because of
/// it: the voter that it was to replace has come back, or its removal was canceled.
///
/// The leader only ever aims at an odd number. An even one is the operator's if a node has since joined as a voter, or if
/// every addition was followed by a removal.
fn surplus_voter<'a>(state: &ClusterState, nodes: &'a [ControlNode]) -> Option<&'a ControlNode> {
    let voters = || nodes.iter().filter(|node| node.votes);
    let count = voters().count();
    // Two voters are better than one if the third is only missing.
    if count <= 2 || !count.is_multiple_of(2) || voters().any(|node| node.future != Future::Stays) {
        return None;
    }
    let voter = |name: &str| voters().find(|node| node.name.as_str() == name);
    let mut unmatched_removals = 0;
    let mut changed_later = BTreeSet::new();
    for event in state.events.iter().rev() {
        let subject = event.subject.as_str();
        match event_text::kind(&event.text) {
            EventKind::VoterRemoved => unmatched_removals += 1,
            EventKind::VoterAdded if unmatched_removals > 0 => unmatched_removals -= 1,
            EventKind::VoterAdded => return voter(subject).or_else(|| changed_later.into_iter().find_map(voter)),
            EventKind::Joined if voter(subject).is_some() && !changed_later.contains(subject) => return None,
            EventKind::Joined
            | EventKind::RemovalStarted { .. }
            | EventKind::DiskReplaced { .. }
            | EventKind::ReplicaMoved
            | EventKind::RebalancingStarted
            | EventKind::RebalancingPaused
            | EventKind::ReplicationFactorChanged
            | EventKind::Other => continue,
        }
        changed_later.insert(subject);
    }
    None
}

/// The nodes that gain or lose a vote next, and why.
fn changes(state: &ClusterState, nodes: &[ControlNode]) -> (VoteChanges, String) {
    // Before shards are placed, the first nodes may still be on their way.
    if !state.shards.is_formed() {
        return Default::default();
    }
    if let Some(surplus) = surplus_voter(state, nodes) {
        // A voter that is silent may yet be lost, and one in maintenance may be stopped at any time.
        let are_others_ready = nodes.iter().all(|node| !node.votes || node.is_ready || node.name == surplus.name);
        let removed = Vec::from_iter(are_others_ready.then(|| surplus.name.clone()));
        return (VoteChanges { added: Vec::new(), removed }, "the voter that it was to replace stays".to_owned());
    }
    let changes = change_votes(nodes);
    let reason = match nodes.iter().find(|node| node.votes && node.future != Future::Stays) {
        _ if changes.added.is_empty() => "the node is lost or is being removed".to_owned(),
        Some(going) => format!("it replaces {}", going.name),
        None => "three voters tolerate one failure".to_owned(),
    };
    (changes, reason)
}

/// The next steps for a group that has these voters.
pub(crate) fn vote_steps(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    voters: &BTreeMap<u64, Peer>,
    now: Duration,
) -> VoteSteps {
    let (VoteChanges { mut added, mut removed }, reason) =
        changes(state, &control_nodes(state, heartbeats, voters, now));
    if planted::on(Bug::VoteGoesFirst) {
        let leaving = state.nodes.values().filter(|record| record.draining && record.node.controller);
        removed.extend(leaving.map(|record| record.node.name.clone()));
        added.retain(|_| removed.is_empty());
    }
    let nodes: Vec<&MapNode> = state.nodes.values().map(|record| &record.node).collect();
    let ids: Vec<RaftId> = voters.keys().copied().map(RaftId).collect();
    // A removal that commits late can overtake the group, and its node has deleted its replica by now.
    let is_stray = |node: &&&MapNode| !node.controller && ids.contains(&node.raft_id);
    removed.extend(nodes.iter().filter(is_stray).map(|node| node.name.clone()));
    let is_healthy = |node: &MapNode| heartbeats.health(&node.name, now) == Health::Healthy;
    let Some(NextVoters { voters: next, removed }) = next_voters(&nodes, &ids, removed, &is_healthy) else {
        let reason = if added.is_empty() { String::new() } else { reason };
        return VoteSteps { added, reason, ..VoteSteps::default() };
    };
    let newcomer = |node: &MapNode| Peer {
        raft_id: node.raft_id.0,
        name: node.name.to_string(),
        address: node.peer_address.clone(),
    };
    let peer = |id: RaftId| voters.get(&id.0).cloned().or_else(|| state.by_raft_id(id).map(newcomer));
    VoteSteps { added, voters: next.into_iter().filter_map(peer).collect(), removed, reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, cluster, control, join, name};
    use phoenixmldb_state::{Command, apply};

    const NOW: Duration = Duration::from_secs(1);

    /// All of these nodes have just sent a heartbeat, and can vote.
    fn heard(nodes: &[u64]) -> Heartbeats {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        for n in nodes {
            Beat::default().send(*n, NOW, &mut heartbeats);
            let last = heartbeats.get(&name(*n)).unwrap().clone();
            heartbeats.record(name(*n), crate::heartbeats::Heartbeat { can_vote: true, ..last });
        }
        heartbeats
    }

    fn ids(steps: &VoteSteps) -> Vec<u64> {
        steps.voters.iter().map(|peer| peer.raft_id).collect()
    }

    #[test]
    fn the_vote_of_a_removed_node_goes_to_a_free_one() {
        let (mut state, mut voters) = (cluster(), control().voters);
        join(&mut state, 4, false);
        let heartbeats = heard(&[1, 2, 3, 4]);
        assert_eq!(vote_steps(&state, &heartbeats, &voters, NOW), VoteSteps::default(), "three votes are enough");
        apply(&mut state, &Command::Drain { node: name(3), now_ms: 5 });
        let first = vote_steps(&state, &heartbeats, &voters, NOW);
        assert_eq!((first.added.clone(), ids(&first)), (vec![name(4)], vec![]));
        let (added, reason) = (first.added, String::new());
        apply(&mut state, &Command::SetControllers { added, removed: vec![], reason, now_ms: 6 });
        let second = vote_steps(&state, &heartbeats, &voters, NOW);
        assert_eq!((ids(&second), &second.removed), (vec![1, 2, 4], &vec![name(3)]));
        let unaware = vote_steps(&state, &heard(&[1, 2, 3]), &voters, NOW);
        assert_eq!(unaware, VoteSteps::default(), "who is to vote in its place does not answer yet");
        voters.remove(&3);
        voters.insert(4, Peer { raft_id: 4, ..Peer::default() });
        let third = vote_steps(&state, &heartbeats, &voters, NOW);
        assert_eq!((ids(&third), third.removed), (vec![1, 2, 4], vec![name(3)]), "until the state says so");
    }

    #[test]
    fn no_vote_goes_that_the_quorum_needs() {
        let (mut state, voters) = (cluster(), control().voters);
        // It takes over the replicas of shards, and cannot vote.
        join(&mut state, 4, false);
        apply(&mut state, &Command::Drain { node: name(3), now_ms: 5 });
        let steps = |voting: &[u64]| {
            let mut heartbeats = heard(voting);
            Beat::default().send(4, NOW, &mut heartbeats);
            vote_steps(&state, &heartbeats, &voters, NOW)
        };
        assert_eq!(steps(&[1, 2, 3]).removed, [name(3)]);
        assert_eq!(steps(&[1, 3]), VoteSteps::default(), "node2 does not answer");
        let unheard = vote_steps(&state, &heard(&[1, 2, 3]), &voters, NOW);
        assert_eq!(unheard, VoteSteps::default(), "node4 may yet turn out to be a controller");
    }

    #[test]
    fn the_vote_of_a_lost_disk_waits_for_the_node_with_another_one() {
        let (mut state, voters) = (cluster(), control().voters);
        apply(&mut state, &Command::ReplaceDisk { node: name(3), former: name(9), now_ms: 5 });
        assert_eq!(vote_steps(&state, &heard(&[1, 2]), &voters, NOW).removed, [name(9)], "a name that says nothing");
        let (mut state, former) = (cluster(), NodeName::parse("node3-old").unwrap());
        apply(&mut state, &Command::ReplaceDisk { node: name(3), former: former.clone(), now_ms: 5 });
        assert_eq!(vote_steps(&state, &heard(&[1, 2]), &voters, NOW), VoteSteps::default());
        apply(&mut state, &Command::Forget { node: name(3), now_ms: 6 });
        assert_eq!(vote_steps(&state, &heard(&[1, 2]), &voters, NOW).removed, [former], "it will not come");
    }

    #[test]
    fn only_an_even_number_that_the_leader_has_caused_is_undone() {
        // `+` and `-` are changes by the control leader, and `j` is a node that joins as a voter.
        let removed_after = |history: &str| {
            let mut state = cluster();
            for step in history.split(' ') {
                let n = step[1..].parse().unwrap();
                if !state.nodes.contains_key(&name(n)) {
                    join(&mut state, n, step.starts_with('j'));
                }
                let named = |sign: char| Vec::from_iter(step.starts_with(sign).then(|| name(n)));
                let reason = String::new();
                apply(
                    &mut state,
                    &Command::SetControllers { added: named('+'), removed: named('-'), reason, now_ms: 5 },
                );
            }
            let nodes = control_nodes(&state, &heard(&[1, 2, 3, 4, 5, 6]), &BTreeMap::new(), NOW);
            surplus_voter(&state, &nodes).map(|node| node.name.clone())
        };
        assert_eq!(removed_after("+4"), Some(name(4)));
        assert_eq!(removed_after("+4 +5 -1"), Some(name(4)), "one of two replaced voters stays");
        assert_eq!(removed_after("+4 +5 -4"), Some(name(5)));
        assert_eq!(removed_after("j4"), None);
        assert_eq!(removed_after("+4 -1 j5"), None);
        assert_eq!(removed_after("j4 +5 -1"), None, "the operator has removed one of five");
    }

    #[test]
    fn a_voter_that_the_state_has_dropped_leaves_the_group() {
        let mut state = cluster();
        join(&mut state, 4, false);
        let mut voters = control().voters;
        voters.insert(4, Peer { raft_id: 4, ..Peer::default() });
        assert_eq!(ids(&vote_steps(&state, &heard(&[1, 2, 3, 4]), &voters, NOW)), [1, 2, 3]);
    }

    #[test]
    fn first_voters_that_have_not_registered_keep_their_votes() {
        let (mut state, mut voters) = (cluster(), control().voters);
        voters.remove(&3);
        voters.insert(9, Peer { raft_id: 9, name: "late".into(), ..Peer::default() });
        let reason = String::new();
        apply(&mut state, &Command::SetControllers { added: vec![], removed: vec![name(3)], reason, now_ms: 5 });
        assert_eq!(vote_steps(&state, &heard(&[1, 2, 3]), &voters, NOW), VoteSteps::default());
    }
}
