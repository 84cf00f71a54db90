//! The data nodes that replicas can be placed on, sorted by name and grouped by zone.
//!
//! The other files refer to nodes and zones by their index in the [`Roster`]. A node whose zone is unknown is a zone of
//! its own: nothing is known that could take it down together with another node.

use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{MapNode, NodeName, RaftId};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A data node, with what placement needs to know.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlacementNode {
    pub name: NodeName,
    pub raft_id: RaftId,
    pub zone: String,
}

impl From<&MapNode> for PlacementNode {
    fn from(node: &MapNode) -> Self {
        Self { name: node.name.clone(), raft_id: node.raft_id, zone: node.zone.clone() }
    }
}

pub(crate) struct Roster<'a> {
    /// Sorted by name, each name once.
    pub(crate) nodes: Vec<&'a PlacementNode>,
    /// The zone of each node.
    pub(crate) zone_of: Vec<usize>,
    /// The nodes of each zone, sorted by name.
    pub(crate) zones: Vec<Vec<usize>>,
}

impl<'a> Roster<'a> {
    pub(crate) fn new(nodes: &'a [PlacementNode]) -> Self {
        let by_name: BTreeMap<_, _> = nodes.iter().map(|node| (&node.name, node)).collect();
        let nodes: Vec<&PlacementNode> = by_name.into_values().collect();
        let mut known: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut unknown: Vec<Vec<usize>> = Vec::new();
        for (index, node) in nodes.iter().enumerate() {
            if node.zone.is_empty() {
                unknown.push(vec![index]);
            } else {
                known.entry(&node.zone).or_default().push(index);
            }
        }
        let zones: Vec<Vec<usize>> = known.into_values().chain(unknown).collect();
        let mut zone_of = vec![0; nodes.len()];
        for (zone, members) in zones.iter().enumerate() {
            for member in members {
                zone_of[*member] = zone;
            }
        }
        Self { nodes, zone_of, zones }
    }

    /// How many of the nodes `held` are in the zone of this node.
    pub(crate) fn near(&self, node: usize, held: &[usize]) -> usize {
        held.iter().filter(|other| self.zone_of[**other] == self.zone_of[node]).count()
    }

    /// The best node for one more replica of a group that has replicas on the nodes `held`: one in the zone with the fewest
    /// replicas of this group, and among these the one with the fewest replicas of all groups (`load`). `None`: the group
    /// has a replica on every node.
    pub(crate) fn best(&self, held: &[usize], load: &[usize]) -> Option<usize> {
        let free = (0..self.nodes.len()).filter(|node| !held.contains(node));
        free.min_by_key(|node| (self.near(*node, held), load[*node], *node))
    }

    /// The best node for one more replica of the oracle, which has replicas on the nodes `held`. If possible the node
    /// shares a shard with all of them; then it is in a zone with few of them. `None`: no other node has a replica of a
    /// shard.
    pub(crate) fn best_for_oracle(&self, held: &[usize], shards: &[Vec<usize>]) -> Option<usize> {
        let with_all = |node: usize| {
            let is_with_all = |shard: &&Vec<usize>| shard.contains(&node) && held.iter().all(|one| shard.contains(one));
            shards.iter().filter(is_with_all).count()
        };
        let holds = |node: &usize| !held.contains(node) && shards.iter().any(|shard| shard.contains(node));
        let order = |node: &usize| {
            let together = with_all(*node);
            (together > 0, Reverse(self.near(*node, held)), together, Reverse(*node))
        };
        (0..self.nodes.len()).filter(holds).max_by_key(order)
    }

    /// The indexes of the nodes that have these replicas, without unknown nodes.
    pub(crate) fn indexes(&self, replicas: &[Replica]) -> Vec<usize> {
        replicas.iter().filter_map(|replica| self.nodes.iter().position(|node| node.name == replica.node)).collect()
    }

    pub(crate) fn replica(&self, node: usize) -> Replica {
        Replica { node: self.nodes[node].name.clone(), raft_id: self.nodes[node].raft_id }
    }
}
