//! Figures of a snapshot: sums, and how uneven they are. Pure. An unknown figure is `None`, never zero.

use phoenixmldb_proto::admin::{ClusterSnapshot, NodeLoad, NodeView, ReplicaView, ShardView};
use phoenixmldb_proto::states::{NodeStatus, ReplicaStatus};
use phoenixmldb_types::intent::STANDALONE_NODE;

/// Whether the node was announced by `join` and has not started yet. Such a node is no fault.
pub(crate) fn announced(node: &NodeView) -> bool {
    node.raft_id.is_empty() && node.state() == NodeStatus::Joining
}

/// How urgent the state of a node is, from 0 (healthy) to 4 (down).
#[must_use]
pub fn urgency(node: &NodeView) -> u8 {
    match node.state() {
        NodeStatus::Healthy => 0,
        NodeStatus::Joining
        | NodeStatus::Draining
        | NodeStatus::Maintenance
        | NodeStatus::ReadOnly
        | NodeStatus::Removed => 1,
        NodeStatus::Lagging | NodeStatus::Suspect => 2,
        NodeStatus::Down => 4,
        _ => 3,
    }
}

/// The figures that a node has measured. `None`: the node is down, or has measured nothing yet, which shows in the
/// memory of its process.
#[must_use]
pub fn load(node: &NodeView) -> Option<&NodeLoad> {
    node.load.as_ref().filter(|load| load.memory_bytes > 0 && node.state() != NodeStatus::Down)
}

#[must_use]
pub fn requests_per_s(node: &NodeView) -> Option<f64> {
    load(node).map(|load| load.reads_per_s + load.writes_per_s + load.queries_per_s)
}

/// The 99th percentile of reads or of writes, whichever is slower, in milliseconds.
#[must_use]
pub fn p99_ms(node: &NodeView) -> Option<f64> {
    load(node).map(|load| load.read_p99_ms.max(load.write_p99_ms))
}

/// The largest lag among a node's replicas, in log entries. `None`: no lag was measured, and some is unknown.
#[must_use]
pub fn lag_entries(node: &NodeView) -> Option<u64> {
    (node.lag_entries > 0 || !node.lag_unknown).then_some(node.lag_entries)
}

/// The used part of a node's disk, from 0 to 1.
#[must_use]
pub fn disk(node: &NodeView) -> Option<f64> {
    load(node)
        .filter(|load| load.disk_total_bytes > 0)
        .map(|load| load.disk_used_bytes as f64 / load.disk_total_bytes as f64)
}

/// The sum of a figure over all nodes that have measured it.
#[must_use]
pub fn sum(cluster: &ClusterSnapshot, figure: impl Fn(&NodeLoad) -> f64) -> Option<f64> {
    cluster.nodes.iter().filter_map(load).map(figure).reduce(|a, b| a + b)
}

/// The highest figure of any node. For percentiles, which cannot be added.
#[must_use]
pub fn highest(cluster: &ClusterSnapshot, figure: impl Fn(&NodeLoad) -> f64) -> Option<f64> {
    cluster.nodes.iter().filter_map(load).map(figure).reduce(f64::max)
}

/// The number of replicas of a shard that answer and keep up.
#[must_use]
pub fn alive(shard: &ShardView) -> usize {
    let is_alive = |replica: &&ReplicaView| {
        matches!(replica.state(), ReplicaStatus::Healthy | ReplicaStatus::Lagging) && replica.behind_ms == 0
    };
    shard.replicas.iter().filter(is_alive).count()
}

/// Whether this is a database on one machine, which wants one replica and no more nodes. A cluster that has only one node
/// yet does want them.
#[must_use]
pub fn is_single(cluster: &ClusterSnapshot) -> bool {
    matches!(cluster.nodes.as_slice(), [node] if node.name == STANDALONE_NODE)
}

/// The number of replicas that each shard should have. 0: not known.
#[must_use]
pub fn replicas_wanted(cluster: &ClusterSnapshot) -> usize {
    let wanted = cluster.settings.as_ref().map_or(0, |settings| settings.replication_factor as usize);
    if is_single(cluster) { wanted.min(1) } else { wanted }
}

/// The data nodes that have to join before every shard can have all its replicas.
pub(crate) fn missing_data_nodes(cluster: &ClusterSnapshot) -> usize {
    let placed = cluster.shards.iter().map(|shard| shard.replicas.len()).min();
    placed.map_or(0, |placed| replicas_wanted(cluster).saturating_sub(placed))
}

/// The warnings of single nodes, which begin with their name.
pub(crate) fn ignored_settings(cluster: &ClusterSnapshot) -> impl Iterator<Item = &String> {
    let is_node = |name: &str| cluster.nodes.iter().any(|node| node.name == name);
    cluster.warnings.iter().filter(move |warning| warning.split_once(": ").is_some_and(|(name, _)| is_node(name)))
}

/// The figure that shades the shard map.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Heat {
    #[default]
    Requests,
    Size,
    Documents,
    /// Log entries by which the slowest replica is behind.
    Lag,
}

impl Heat {
    #[must_use]
    pub fn next(self) -> Self {
        match self {
            Self::Requests => Self::Size,
            Self::Size => Self::Documents,
            Self::Documents => Self::Lag,
            Self::Lag => Self::Requests,
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests/s",
            Self::Size => "size",
            Self::Documents => "documents",
            Self::Lag => "lag",
        }
    }

    /// The figure of a shard. `None`: it is not known, because the shard has no leader, or because no shard of the
    /// cluster has measured it yet.
    #[must_use]
    pub fn of(self, shard: &ShardView, cluster: &ClusterSnapshot) -> Option<f64> {
        if shard.leader.is_empty() {
            return None;
        }
        let value = self.raw(shard);
        let measured = self == Self::Lag || cluster.shards.iter().any(|other| self.raw(other) > 0.0);
        measured.then_some(value)
    }

    fn raw(self, shard: &ShardView) -> f64 {
        match self {
            Self::Requests => shard.requests_per_s,
            Self::Size => shard.bytes as f64,
            Self::Documents => shard.documents as f64,
            Self::Lag => shard.replicas.iter().map(|replica| replica.lag_entries).max().unwrap_or(0) as f64,
        }
    }
}

/// How far the largest count is above the mean: 0.5 is 50 %.
#[must_use]
pub fn skew(counts: &[f64]) -> f64 {
    let mean = counts.iter().sum::<f64>() / counts.len().max(1) as f64;
    let largest = counts.iter().copied().fold(0.0, f64::max);
    if mean > 0.0 { largest / mean - 1.0 } else { 0.0 }
}

pub fn data_nodes(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    cluster.nodes.iter().filter(|node| node.data)
}

fn is_in_service(node: &NodeView) -> bool {
    matches!(node.state(), NodeStatus::Healthy | NodeStatus::Lagging | NodeStatus::ReadOnly)
}

/// The data nodes among which leaders and replicas are compared.
pub fn nodes_in_service(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    data_nodes(cluster).filter(|node| is_in_service(node))
}

/// Whether an imbalance deserves a warning. While a data node is out of service, nothing is rebalanced.
#[must_use]
pub fn can_rebalance(cluster: &ClusterSnapshot) -> bool {
    data_nodes(cluster).all(|node| is_in_service(node) || announced(node))
}

/// The bytes of all replicas on a node, as the leaders of the shards count them. `None`: not known.
#[must_use]
pub fn bytes_on(node: &str, cluster: &ClusterSnapshot) -> Option<f64> {
    let held = cluster.shards.iter().filter(|shard| shard.replicas.iter().any(|replica| replica.node == node));
    held.map(|shard| Heat::Size.of(shard, cluster)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn an_unmeasured_figure_is_not_zero() {
        let mut cluster = fixture::healthy();
        let reads = |cluster: &ClusterSnapshot| sum(cluster, |load| load.reads_per_s);
        assert!(reads(&cluster).is_some_and(|reads| reads > 0.0));
        for node in &mut cluster.nodes {
            node.load = Some(NodeLoad::default());
        }
        assert_eq!(reads(&cluster), None);
        for shard in &mut cluster.shards {
            shard.documents = 0;
        }
        assert_eq!(Heat::Documents.of(&cluster.shards[0], &cluster), None);
        assert_eq!(Heat::Lag.of(&cluster.shards[0], &cluster), Some(0.0));
    }

    #[test]
    fn skew_compares_the_largest_with_the_mean() {
        assert!((skew(&[6.1, 5.8, 5.5, 8.3]) - 0.29).abs() < 0.005);
        assert_eq!(skew(&[4.0, 4.0]), 0.0);
        assert_eq!(skew(&[]), 0.0);
    }
}
