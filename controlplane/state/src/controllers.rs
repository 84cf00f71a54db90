//! Commands about the nodes that vote in the control group.
//!
//! The state says who is to vote, and the group agrees on who does. A node that gets a vote is written down first, so that it
//! opens its replica of the group. A node that loses its vote is written down last, because it then deletes its replica.

use crate::cluster::ClusterState;
use crate::migrations::Rules;
use crate::moving::begin_or_cancel_draining;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::NodeName;

/// Leaves out nodes that are gone by now: the control leader decides from a state that may be a little older.
pub(crate) fn set(
    state: &mut ClusterState,
    added: &[NodeName],
    removed: &[NodeName],
    reason: &str,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let votes_after = |name: &NodeName, votes: bool| (votes || added.contains(name)) && !removed.contains(name);
    let has_votes = state.nodes.values().any(|known| votes_after(&known.node.name, known.node.controller));
    if let Some(last) = removed.first().filter(|_| !has_votes) {
        return Err(Refusal::LastController(last.to_string()));
    }
    for (names, votes, text) in [(added, true, "gets a vote"), (removed, false, "has no vote any more")] {
        for name in names {
            let Some(known) = state.nodes.get_mut(name).filter(|known| known.node.controller != votes) else {
                continue;
            };
            known.node.controller = votes;
            state.version += 1;
            let text = format!("{text} in the control group: {reason}");
            state.record(now_ms, Level::Info, name.as_str(), &text, "control");
        }
    }
    Ok(Outcome::Done)
}

/// Begins to remove a node. Another controller has to stay.
pub(crate) fn drain(state: &mut ClusterState, node: &NodeName, rules: Rules, now_ms: u64) -> Result<Outcome, Refusal> {
    let votes = |name: &NodeName| state.nodes.get(name).is_some_and(|known| known.node.controller && !known.draining);
    if votes(node) && !state.nodes.keys().any(|name| name != node && votes(name)) {
        return Err(Refusal::LastController(node.to_string()));
    }
    begin_or_cancel_draining(state, node, true, rules, now_ms)
}
