//! The first plan: replicas of all shards, when the cluster forms.

use crate::roster::{PlacementNode, Roster};
use crate::{balance, leaders, ring};
use phoenixmldb_types::shard_map::Replica;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PlacementError {
    #[error("no data node has registered")]
    NoNodes,
}

/// Places `shards` shards with up to `replicas` replicas each. The first replica of each shard is its preferred leader.
///
/// With fewer nodes than replicas, every node gets a replica. The rules, the most important first:
/// 1. The replicas of a shard are on different nodes, and spread evenly over the zones: no zone has two replicas more than another one
///    that has a free node. So a shard in three zones keeps its majority when one zone is lost.
/// 2. No node has more than its share of all replicas, rounded up, unless rule 1 needs that.
/// 3. The numbers of preferred leaders differ by at most one between nodes, as far as the replicas allow.
///
/// The order of `nodes` does not matter. Error: there are no nodes yet; try again when one has registered.
pub fn place(shards: u32, copies: u32, nodes: &[PlacementNode]) -> Result<Vec<Vec<Replica>>, PlacementError> {
    let roster = Roster::new(nodes);
    if roster.nodes.is_empty() {
        return Err(PlacementError::NoNodes);
    }
    let copies = (copies as usize).clamp(1, roster.nodes.len());
    let placed = balance::choose(&roster, &ring::preferences(shards, &roster), copies);
    let leaders = leaders::spread(&placed, roster.nodes.len());
    let replicas = |(copies, leader): (&Vec<usize>, usize)| {
        let others = copies.iter().copied().filter(|node| *node != leader);
        std::iter::once(leader).chain(others).map(|node| roster.replica(node)).collect()
    };
    Ok(placed.iter().zip(leaders).map(replicas).collect())
}
