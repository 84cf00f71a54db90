//! How well a cluster is: in one word, and whether its shards are spread evenly. Pure functions of a snapshot.

use crate::facts::{announced, missing_data_nodes, replicas_wanted};
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView, ReplicaView, ShardView};
use phoenixmldb_proto::states::{BalanceStatus, NodeStatus, ReplicaRole, ReplicaStatus, ShardStatus};
use serde::Serialize;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    Healthy,
    /// A node or replica is missing, and all documents are served.
    Degraded,
    /// Replicas of a shard differ.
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
    } else if all(&|node| node.state() == NodeStatus::Healthy || announced(node))
        && cluster.shards.iter().all(|shard| shard.state() == ShardStatus::Ok)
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
    cluster.shards.iter().all(|shard| shard.state() != ShardStatus::Unavailable)
        && cluster.problems.iter().all(|problem| problem.level != "error")
}

#[must_use]
pub fn healthy(cluster: &ClusterSnapshot) -> bool {
    health(cluster) == Health::Healthy
}

fn data_nodes(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    cluster
        .nodes
        .iter()
        .filter(|node| node.data && node.state() != NodeStatus::Down && node.state() != NodeStatus::Joining)
}

/// Whether no move of a replica or of a leadership would make the data nodes more even, and none is under way. Only the
/// control leader knows that. In the view of another node, the numbers of two data nodes have to differ by one at most.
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

/// How far the fullest data node is above the mean, in percent. Of leaders, replicas and bytes the worst figure counts.
fn imbalance_percent(cluster: &ClusterSnapshot) -> u32 {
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
    let replicas = over(data_nodes(cluster).map(|node| node.shard_copies).collect());
    leaders.max(replicas).round() as u32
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

/// The state of all shards, as in the brackets of the last line. The worst fault counts.
pub(crate) fn shards_state(cluster: &ClusterSnapshot) -> String {
    let replicas = replicas_wanted(cluster);
    let unavailable = cluster.shards.iter().filter(|shard| shard.state() == ShardStatus::Unavailable).count();
    // A new replica counts when it votes. A replica that has fallen behind counts again when it has caught up.
    let is_alive = |replica: &&ReplicaView| {
        replica.role() != ReplicaRole::Learner
            && matches!(replica.state(), ReplicaStatus::Healthy | ReplicaStatus::Lagging)
            && replica.behind_ms == 0
    };
    let alive = |shard: &ShardView| shard.replicas.iter().filter(is_alive).count();
    let short = cluster.shards.iter().filter(|shard| alive(shard) < replicas).count();
    let inconsistent = cluster.shards.iter().filter(|shard| !shard.inconsistency.is_empty()).count();
    if inconsistent > 0 {
        let more = if unavailable > 0 { format!(", {unavailable} unavailable") } else { String::new() };
        return format!("{inconsistent} inconsistent{more}");
    }
    if unavailable > 0 {
        return format!("{unavailable} unavailable");
    }
    if short > 0 {
        let least = cluster.shards.iter().map(alive).min().unwrap_or(0);
        let needs = match missing_data_nodes(cluster) {
            0 => String::new(),
            1 => ", needs 1 more data node".to_owned(),
            more => format!(", needs {more} more data nodes"),
        };
        return format!("{short} under-replicated: {least} of {replicas} copies{needs}");
    }
    let (state, waits_for) = match &cluster.balance {
        Some(balance) => (balance.state(), balance.waits_for.as_str()),
        None => (BalanceStatus::Other, ""),
    };
    if !cluster.moves.is_empty() {
        return format!("rebalancing, {} moving", cluster.moves.len());
    }
    match (balanced(cluster), state) {
        (true, BalanceStatus::Paused) => "balanced, rebalancing paused".to_owned(),
        (true, _) => "balanced".to_owned(),
        (false, BalanceStatus::Running) => "rebalancing".to_owned(),
        (false, _) => {
            // The figure covers planned placement, so it is 0 while only the present leaders are uneven.
            let figure = match imbalance_percent(cluster) {
                0 => String::new(),
                percent => format!(" {percent}%"),
            };
            let separator = if waits_for.is_empty() { "" } else { ": " };
            format!("unbalanced{figure}{separator}{waits_for}")
        }
    }
}
