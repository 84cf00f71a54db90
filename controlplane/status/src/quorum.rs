//! Which nodes a cluster can do without. Pure functions of a snapshot.

use crate::facts::announced;
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView, ReplicaView};
use phoenixmldb_proto::states::{ControlRole, ReplicaRole, ReplicaStatus};

/// A replica that votes. New replicas only follow at first.
#[must_use]
pub fn votes(replica: &&ReplicaView) -> bool {
    replica.role() != ReplicaRole::Learner
}

/// Whether a replica can be part of its group's majority.
fn counts(replica: &&ReplicaView) -> bool {
    votes(replica) && !matches!(replica.state(), ReplicaStatus::Down | ReplicaStatus::Unknown) && replica.behind_ms == 0
}

/// The nodes that are members.
pub fn members(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    cluster.nodes.iter().filter(|node| !announced(node))
}

/// The group that has no majority without these nodes, in words. `None`: every group has one.
#[must_use]
pub fn lost_without(cluster: &ClusterSnapshot, nodes: &[String]) -> Option<String> {
    let is_lost = |voters: usize, left: usize| voters > 0 && left * 2 <= voters;
    let without = nodes.join(", ");
    let shard = cluster.shards.iter().find(|shard| {
        let left = shard.replicas.iter().filter(counts).filter(|replica| !nodes.contains(&replica.node)).count();
        is_lost(shard.replicas.iter().filter(votes).count(), left)
    });
    if let Some(shard) = shard {
        return Some(format!("shard {} has no quorum without {without}", shard.id));
    }
    let left = cluster.clock_nodes.iter().filter(|node| !nodes.contains(node)).count();
    is_lost(cluster.clock_nodes.len(), left).then(|| format!("the timestamp oracle has no quorum without {without}"))
}

/// The nodes that vote in the control group.
pub fn controllers(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    members(cluster).filter(|node| matches!(node.control_role(), ControlRole::Leader | ControlRole::Follower))
}

/// As [`lost_without`], for the control group.
#[must_use]
pub fn uncontrolled_without(cluster: &ClusterSnapshot, nodes: &[String]) -> Option<String> {
    let all = controllers(cluster).count();
    let left = controllers(cluster).filter(|node| !nodes.contains(&node.name)).count();
    (left * 2 <= all).then(|| format!("the controllers have no quorum without {}", nodes.join(", ")))
}
