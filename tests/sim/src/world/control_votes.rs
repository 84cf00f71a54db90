//! The control leader moves votes of its group away from nodes that are lost or being removed.
//!
//! The steps are chosen as in the control plane, by `phoenixmldb_placement`. Instead of heartbeats, the leader knows which processes
//! run.

use super::World;
use bytes::Bytes;
use phoenixmldb_placement::{ControlNode, Future, NextVoters, VoteChanges, change_votes, next_voters};
use phoenixmldb_raft::{GroupStatus, Peer, RaftGroup};
use phoenixmldb_state::{ClusterState, Command, NodeRecord};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{MapNode, NodeName, RaftId};
use std::time::Duration;
use tokio::time::timeout;

/// The nodes that are to get a vote, and those that are to lose theirs.
fn changes(world: &World, state: &ClusterState) -> VoteChanges {
    let node = |record: &NodeRecord| ControlNode {
        name: record.node.name.clone(),
        zone: record.node.zone.clone(),
        votes: record.node.controller,
        may_vote: true,
        is_ready: world.runs(record.node.raft_id),
        future: if record.draining { Future::Leaves } else { Future::Stays },
    };
    let awaited = state.awaited_voters().map(|name| ControlNode::awaited(name.clone(), false));
    let nodes: Vec<ControlNode> = state.nodes.values().map(node).chain(awaited).collect();
    if planted::on(Bug::VoteGoesFirst) {
        let going = nodes.iter().filter(|node| node.votes && node.future == Future::Leaves);
        let removed: Vec<NodeName> = going.map(|node| node.name.clone()).collect();
        if !removed.is_empty() {
            return VoteChanges { added: Vec::new(), removed };
        }
    }
    change_votes(&nodes)
}

/// Makes the next step towards the votes that the group is to have. Each call of it may take as long as `limit`.
pub(super) async fn change_controllers(world: &World, group: &RaftGroup, limit: Duration, state: &ClusterState) {
    let GroupStatus { voters, joint, .. } = group.status();
    if joint || !state.shards.is_formed() {
        return;
    }
    let propose = async |added: Vec<NodeName>, removed: Vec<NodeName>| {
        let command = Command::SetControllers { added, removed, reason: String::new(), now_ms: 0 };
        drop(timeout(limit, group.propose(Bytes::from(command.to_bytes()))).await);
    };
    let VoteChanges { added, removed } = changes(world, state);
    if !added.is_empty() {
        return propose(added, Vec::new()).await;
    }
    let nodes: Vec<&MapNode> = state.nodes.values().map(|record| &record.node).collect();
    let voters: Vec<RaftId> = voters.into_keys().map(RaftId).collect();
    let Some(NextVoters { voters, removed }) = next_voters(&nodes, &voters, removed, &|node| world.runs(node.raft_id))
    else {
        return;
    };
    let wanted: Vec<Peer> = voters.iter().map(|id| world.nodes[id.0 as usize - 1].peer()).collect();
    let changed = timeout(limit, group.change_members(&wanted)).await;
    if matches!(changed, Ok(Ok(true))) && !removed.is_empty() {
        propose(Vec::new(), removed).await;
    }
}
