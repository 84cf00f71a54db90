//! How well a cluster is: in one word, and whether its shards are spread evenly. Pure functions of a snapshot.

use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView};
use serde::Serialize;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    Healthy,
    /// A node or copy is missing, and all documents are served.
    Degraded,
    /// Copies of a shard differ.
    Inconsistent,
    /// A shard has no majority, or no majority of the controllers can be reached.
    Unavailable,
    /// The cluster does not exist yet.
    Forming,
}

#[must_use]
pub fn health(cluster: &ClusterSnapshot) -> Health {
    let all = |good: &dyn Fn(&NodeView) -> bool| cluster.nodes.iter().all(good);
    let has = |level: &str| cluster.problems.iter().any(|problem| problem.level == level);
    if !cluster.formed {
        Health::Forming
    } else if !cluster.quorum || !serves_documents(cluster) {
        Health::Unavailable
    } else if cluster.shards.iter().any(|shard| !shard.inconsistency.is_empty()) {
        Health::Inconsistent
    } else if all(&|node| node.state == "healthy" || announced(node))
        && cluster.shards.iter().all(|shard| shard.state == "ok")
        && !has("warn")
    {
        Health::Healthy
    } else {
        Health::Degraded
    }
}

/// The health as the dashboard's header shows it. It distinguishes the loss of the control group, during which
/// documents are still served.
#[must_use]
pub fn headline(cluster: &ClusterSnapshot) -> &'static str {
    match health(cluster) {
        Health::Healthy => "healthy",
        Health::Degraded => "! DEGRADED",
        Health::Inconsistent => "! INCONSISTENT",
        Health::Unavailable if serves_documents(cluster) => "! NO CONTROL LEADER",
        Health::Unavailable => "! UNAVAILABLE",
        Health::Forming => "~ FORMING",
    }
}

fn serves_documents(cluster: &ClusterSnapshot) -> bool {
    cluster.shards.iter().all(|shard| shard.state != "unavailable")
        && cluster.problems.iter().all(|problem| problem.level != "error")
}

#[must_use]
pub fn healthy(cluster: &ClusterSnapshot) -> bool {
    health(cluster) == Health::Healthy
}

fn data_nodes(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    cluster.nodes.iter().filter(|node| node.data && node.state != "down" && node.state != "joining")
}

/// Whether no move of a copy or of a leadership would make the data nodes more even, and none is under way. Nodes of
/// release 0.1.0 do not say so: there, the numbers of two data nodes differ by one at most.
#[must_use]
pub fn balanced(cluster: &ClusterSnapshot) -> bool {
    if let Some(balance) = &cluster.balance {
        return balance.balanced;
    }
    let even = |counts: Vec<u32>| {
        let (low, high) = (counts.iter().min().copied(), counts.iter().max().copied());
        high.unwrap_or(0) - low.unwrap_or(0) <= 1
    };
    even(data_nodes(cluster).map(|node| node.shard_leaders).collect())
        && even(data_nodes(cluster).map(|node| node.shard_copies).collect())
}

/// How far the fullest data node is above the mean, in percent. Of leaders, copies and bytes the worst figure counts.
pub(crate) fn imbalance_percent(cluster: &ClusterSnapshot) -> u32 {
    if let Some(balance) = &cluster.balance {
        return balance
            .copies_percent
            .max(balance.leaders_percent)
            .max(balance.bytes_percent)
            .max(balance.requests_percent)
            .round() as u32;
    }
    let over = |counts: Vec<u32>| {
        let (sum, most) = (counts.iter().sum::<u32>(), counts.iter().max().copied().unwrap_or(0));
        let mean = f64::from(sum) / counts.len().max(1) as f64;
        if sum == 0 { 0.0 } else { (f64::from(most) / mean - 1.0) * 100.0 }
    };
    let leaders = over(data_nodes(cluster).map(|node| node.shard_leaders).collect());
    let copies = over(data_nodes(cluster).map(|node| node.shard_copies).collect());
    leaders.max(copies).round() as u32
}

/// Whether the node was announced by `join` and has not started yet. Such a node is no fault.
pub(crate) fn announced(node: &NodeView) -> bool {
    node.raft_id.is_empty() && node.state == "joining"
}

/// Longest time without a control leader that counts as an election, in milliseconds: four election timeouts, and at
/// least 3 s.
fn election_ms_max(cluster: &ClusterSnapshot) -> u64 {
    let timeout_ms = cluster.settings.as_ref().map_or(0, |settings| u64::from(settings.election_timeout_max_ms));
    (timeout_ms * 4).max(3_000)
}

/// Whether the answering node has seen no control leader for longer than an election takes.
pub(crate) fn is_cut_off(cluster: &ClusterSnapshot) -> bool {
    cluster.formed && !cluster.quorum && cluster.leaderless_ms > election_ms_max(cluster)
}
