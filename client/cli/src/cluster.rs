//! The cluster as commands show it: how they ask for it, and its nodes and shards as tables.

use crate::error::CliError;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_backup::job;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, ShardView};
use phoenixmldb_client::states::ReplicaStatus;
use phoenixmldb_status::facts::lag_entries;

pub(crate) use phoenixmldb_backup::job::POLL;

/// [`job::snapshot`], with the error of a command.
pub(crate) async fn snapshot(client: &Client) -> Result<ClusterSnapshot, CliError> {
    Ok(job::snapshot(client).await?)
}

/// [`job::current_snapshot`], with the error of a command.
pub(crate) async fn current_snapshot(client: &Client) -> Result<ClusterSnapshot, CliError> {
    Ok(job::current_snapshot(client).await?)
}

pub(crate) fn node_table(out: &Out, cluster: &ClusterSnapshot) -> String {
    let mut head = vec!["NODE", "STATE", "ROLE", "LEADS", "REPLICAS", "LAG", "ZONE", "CLIENT", "PEER"];
    if out.wide() {
        head.extend(["IDENTITY", "VERSION", "UPTIME"]);
    }
    let mut rows = vec![head.into_iter().map(str::to_owned).collect::<Vec<_>>()];
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    for node in &cluster.nodes {
        let reason = if node.reason.is_empty() { String::new() } else { format!(" ({})", node.reason) };
        let mut row = vec![
            node.name.clone(),
            format!("{}{reason}", node.state),
            node.control_role.clone(),
            node.shard_leaders.to_string(),
            node.shard_copies.to_string(),
            lag_entries(node).map_or_else(|| "-".to_owned(), |entries| entries.to_string()),
            or_dash(&node.zone),
            or_dash(&node.client_address),
            or_dash(&node.peer_address),
        ];
        if out.wide() {
            row.extend([or_dash(&node.raft_id), or_dash(&node.version), format!("{}s", node.uptime_s)]);
        }
        rows.push(row);
    }
    table(&rows)
}

pub(crate) fn shard_table<'a>(out: &Out, shards: impl IntoIterator<Item = &'a ShardView>) -> String {
    let mut head = vec!["SHARD", "STATE", "LEADER", "TERM", "COMMIT", "LAG", "REPLICAS", "RANGE"];
    if out.wide() {
        head.extend(["EPOCH", "DOCUMENTS", "BYTES"]);
    }
    let mut rows = vec![head.into_iter().map(str::to_owned).collect::<Vec<_>>()];
    for shard in shards {
        let leader = if shard.leader.is_empty() { "-" } else { &shard.leader };
        let copies: Vec<String> =
            shard
                .replicas
                .iter()
                .map(|r| {
                    if r.state() == ReplicaStatus::Healthy {
                        r.node.clone()
                    } else {
                        format!("{}({})", r.node, r.state)
                    }
                })
                .collect();
        let mut row = vec![
            shard.id.to_string(),
            shard.state.clone(),
            leader.to_owned(),
            shard.term.to_string(),
            shard.commit_index.to_string(),
            match shard.replicas.iter().map(|replica| replica.lag_entries).max().unwrap_or(0) {
                0 if shard.replicas.iter().any(|replica| replica.lag_unknown) => "-".to_owned(),
                entries => entries.to_string(),
            },
            copies.join(","),
            shard.range.clone(),
        ];
        if out.wide() {
            row.extend([shard.epoch.to_string(), shard.documents.to_string(), shard.bytes.to_string()]);
        }
        rows.push(row);
    }
    table(&rows)
}
