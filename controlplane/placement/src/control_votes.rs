//! Which nodes vote in the control group. One vote or an odd number of them: two voters bear no loss, and four bear no more
//! than three.

use crate::limits::{CONTROL_VOTES_DEFAULT, CONTROL_VOTES_MAX};
use phoenixmldb_types::{MapNode, NodeName, RaftId};

/// A node, as far as the control group is concerned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ControlNode {
    pub name: NodeName,
    pub zone: String,
    /// The node has a vote, or is to get one.
    pub votes: bool,
    /// The node has the controller role.
    pub may_vote: bool,
    /// The node has the controller role and answers.
    pub is_ready: bool,
    pub future: Future,
}

impl ControlNode {
    /// A controller that is not there yet.
    #[must_use]
    pub fn awaited(name: NodeName, votes: bool) -> Self {
        Self { name, zone: String::new(), votes, may_vote: true, is_ready: false, future: Future::Stays }
    }
}

/// What is to become of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Future {
    Stays,
    /// It has been silent for too long, but may come back.
    Lost,
    /// It is being removed.
    Leaves,
}

/// Changes of the votes. Never both at once: a vote that goes is replaced first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct VoteChanges {
    pub added: Vec<NodeName>,
    pub removed: Vec<NodeName>,
}

/// The next changes, towards three votes, or towards five where more than three stay.
#[must_use]
pub fn change_votes(nodes: &[ControlNode]) -> VoteChanges {
    let voting = nodes.iter().filter(|node| node.votes);
    let (staying, going): (Vec<&ControlNode>, Vec<&ControlNode>) =
        voting.partition(|node| node.future == Future::Stays);
    let mut free: Vec<&ControlNode> =
        nodes.iter().filter(|node| !node.votes && node.is_ready && node.future == Future::Stays).collect();
    free.sort_by_key(|node| &node.name);
    let most = if staying.len() > CONTROL_VOTES_DEFAULT { CONTROL_VOTES_MAX } else { CONTROL_VOTES_DEFAULT };
    let possible = most.min(staying.len() + free.len());
    let size = if possible.is_multiple_of(2) { possible.saturating_sub(1) } else { possible };
    let mut votes = staying.clone();
    while votes.len() < size {
        let near = |node: &ControlNode| votes.iter().filter(|other| other.zone == node.zone).count();
        // The first of equals: free nodes are sorted by name.
        let Some(best) = (0..free.len()).min_by_key(|at| near(free[*at])) else { break };
        votes.push(free.remove(best));
    }
    let added: Vec<NodeName> = votes.split_off(staying.len()).into_iter().map(|node| node.name.clone()).collect();
    if !added.is_empty() || staying.is_empty() {
        return VoteChanges { added, removed: Vec::new() };
    }
    // A leader that can commit while half of the voters seem lost is itself unreachable, and must not become the only voter.
    let lost = going.iter().filter(|node| node.future == Future::Lost).count();
    if staying.len() == 1 && lost * 2 > going.len() {
        return VoteChanges::default();
    }
    // Without another vote the group would bear no loss. So the vote waits for a node that could take it and does not answer now;
    // and a lost node, which may come back, keeps its own.
    let is_awaited = |node: &ControlNode| !node.votes && node.may_vote && node.future == Future::Stays;
    let has_successor = nodes.iter().any(is_awaited);
    let goes =
        |node: &&&ControlNode| !staying.len().is_multiple_of(2) || (node.future == Future::Leaves && !has_successor);
    VoteChanges { added, removed: going.iter().filter(goes).map(|node| node.name.clone()).collect() }
}

/// A change of the members of the control group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NextVoters {
    /// All voters that the group is to have.
    pub voters: Vec<RaftId>,
    /// Nodes that the group does without as soon as it has agreed on these voters.
    pub removed: Vec<NodeName>,
}

/// The next change for a group with these `voters`, so that those of the `nodes` vote who are to, without the `removed` ones. No
/// change costs the quorum. `None`: there is nothing to do now.
#[must_use]
pub fn next_voters(
    nodes: &[&MapNode],
    voters: &[RaftId],
    mut removed: Vec<NodeName>,
    is_healthy: &dyn Fn(&MapNode) -> bool,
) -> Option<NextVoters> {
    let known = |voter: &RaftId| nodes.iter().copied().find(|node| node.raft_id == *voter);
    let is_new = |node: &&MapNode| node.controller && !voters.contains(&node.raft_id) && !removed.contains(&node.name);
    let (new, silent): (Vec<&MapNode>, Vec<&MapNode>) =
        nodes.iter().copied().filter(is_new).partition(|node| is_healthy(node));
    let stays = |voter: &RaftId| known(voter).is_none_or(|node| !removed.contains(&node.name));
    let mut staying: Vec<RaftId> = voters.iter().copied().filter(stays).collect();
    let answering = staying.iter().filter(|voter| known(voter).is_some_and(is_healthy)).count() + new.len();
    if !silent.is_empty() || answering * 2 <= staying.len() + new.len() {
        (staying, removed) = (voters.to_vec(), Vec::new());
    }
    staying.extend(new.iter().map(|node| node.raft_id));
    (!new.is_empty() || !removed.is_empty()).then_some(NextVoters { voters: staying, removed })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One node for each word: `v` votes, `f` is free, `s` would be if it answered, `l` is lost and `r` is being removed, both with a
    /// vote; `-` has not the role. A zone may follow.
    fn change(nodes: &str) -> (String, String) {
        let node = |(at, word): (usize, &str)| ControlNode {
            name: NodeName::parse(&format!("n{}", at + 1)).unwrap(),
            zone: word[1..].to_owned(),
            votes: word.starts_with(['v', 'l', 'r']),
            may_vote: !word.starts_with('-'),
            is_ready: word.starts_with(['v', 'f']),
            future: match &word[..1] {
                "l" => Future::Lost,
                "r" => Future::Leaves,
                _ => Future::Stays,
            },
        };
        let nodes: Vec<ControlNode> = nodes.split(' ').enumerate().map(node).collect();
        let VoteChanges { added, removed } = change_votes(&nodes);
        let text = |names: &[NodeName]| names.iter().map(NodeName::as_str).collect::<Vec<_>>().join(" ");
        (text(&added), text(&removed))
    }

    #[test]
    fn a_leader_that_hears_no_other_voter_takes_no_votes_away() {
        for nodes in ["v l", "v l l", "v l l f", "v l l l l", "v r l l"] {
            assert_eq!(change(nodes), (String::new(), String::new()), "{nodes}");
        }
        assert_eq!(change("v r l").1, "n2 n3", "the node that is being removed makes up the quorum");
    }

    #[test]
    fn there_are_three_votes_as_soon_as_there_can_be() {
        for (nodes, added) in [
            ("v", ""),
            ("v f", ""),
            ("v f f", "n2 n3"),
            ("v f f f f", "n2 n3"),
            ("v v f", "n3"),
            ("v - -", ""),
            ("v v v f f", ""),
            ("v v v v f", "n5"),
            ("v v v v", ""),
        ] {
            assert_eq!(change(nodes), (added.to_owned(), String::new()), "{nodes}");
        }
    }

    #[test]
    fn votes_go_to_different_zones() {
        assert_eq!(change("va fa fa fb fc").0, "n4 n5");
        assert_eq!(change("va vb fa fb fc").0, "n5");
    }

    #[test]
    fn a_vote_that_goes_is_replaced_first() {
        for (nodes, added, removed) in [
            ("v v r f", "n4", ""),
            ("v v r v", "", "n3"),
            ("v v r", "", "n3"),
            ("v v r s", "", ""),
            ("v v v r s", "", "n4"),
            ("v v l f", "n4", ""),
            ("v v l v", "", "n3"),
            ("v v l v f f", "", "n3"),
            ("v v v v r f", "n6", ""),
            ("v v l", "", ""),
            ("v v v l l", "", "n4 n5"),
            ("v v v v l", "", ""),
            ("r f", "n2", ""),
            ("r v", "", "n1"),
            ("r", "", ""),
            ("r r", "", ""),
        ] {
            assert_eq!(change(nodes), (added.to_owned(), removed.to_owned()), "{nodes}");
        }
    }
}
