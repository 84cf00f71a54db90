//! The cluster as commands show it: how they ask for it, and its nodes and shards as tables.

use crate::error::CliError;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, ShardView};
use phoenixmldb_client::states::ReplicaStatus;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::facts::lag_entries;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two looks at the cluster while a command waits for it to change.
pub(crate) const POLL: Duration = Duration::from_millis(100);

/// The cluster as a majority of its controllers has it, if one of the given nodes can reach a majority. Waits for a
/// starting node until the timeout.
pub(crate) async fn snapshot(client: &Client) -> Result<ClusterSnapshot, CliError> {
    let deadline = Instant::now() + client.options().request_timeout;
    loop {
        let view = client.get_confirmed_cluster().await;
        if !view.as_ref().is_err_and(|error| error.code() == Some(Code::Forming)) || Instant::now() + POLL >= deadline {
            return as_snapshot(view);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Like [`snapshot`], for commands that report a starting node instead of waiting for it.
pub(crate) async fn current_snapshot(client: &Client) -> Result<ClusterSnapshot, CliError> {
    as_snapshot(client.get_confirmed_cluster().await)
}

/// A node that is still forming refuses the call, and says in its refusal how far it is: that becomes a snapshot, too.
fn as_snapshot(view: Result<ClusterSnapshot, ClientError>) -> Result<ClusterSnapshot, CliError> {
    match view {
        Err(ClientError::Refused { error, .. }) if error.code == Code::Forming => Ok(ClusterSnapshot {
            cluster_id: error.get("cluster_id").unwrap_or_default().to_owned(),
            formation: error.message.clone(),
            leaderless_ms: error.get("waiting_ms").and_then(|ms| ms.parse().ok()).unwrap_or(0),
            ..ClusterSnapshot::default()
        }),
        other => Ok(other?),
    }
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
