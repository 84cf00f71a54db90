//! `--accept-data-loss shard=7`: shards whose majority is lost for good go on with what is left of them.

use crate::cluster::{POLL, snapshot};
use crate::error::CliError;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{AcceptDataLossRequest, ClusterSnapshot};
use phoenixmldb_client::states::NodeStatus;
use std::num::ParseIntError;
use std::str::FromStr;
use tokio::time::Instant;

/// A shard, as `shard=7` or `7`.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostShard(pub(super) u32);

impl FromStr for LostShard {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.trim().trim_start_matches("shard=").parse().map(Self)
    }
}

/// A value of `--accept-data-loss`.
#[derive(Clone, Copy, Debug)]
pub(super) enum LostGroup {
    Shard(LostShard),

    Clock,
}

impl FromStr for LostGroup {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.trim() {
            "clock" => Ok(Self::Clock),
            shard => shard.parse().map(Self::Shard).map_err(|_| "expected shards, such as shard=7,9, or clock"),
        }
    }
}

pub(super) fn request(groups: &[LostGroup]) -> AcceptDataLossRequest {
    let mut request = AcceptDataLossRequest::default();
    for group in groups {
        match group {
            LostGroup::Shard(shard) => request.shards.push(shard.0),
            LostGroup::Clock => request.oracle = true,
        }
    }
    request
}

/// Recovers groups from a loss of quorum, and reports the outcome of each. Returns the shards that restart empty.
pub(super) async fn accept(out: &Out, client: &Client, request: AcceptDataLossRequest) -> Result<Vec<u32>, CliError> {
    let mut emptied = Vec::new();
    if request.shards.is_empty() && !request.oracle {
        return Ok(emptied);
    }
    let accepted = client.accept_data_loss_with(request).await?;
    for left in accepted.shards {
        let (shard, node) = (left.shard, left.node);
        emptied.extend((!left.has_documents).then_some(shard));
        out.note(&match left.has_documents {
            true => format!("shard {shard} recovers from its replica on {node}; writes held only by others are lost"),
            false => format!("shard {shard} restarts empty on {node}: no replica survived"),
        });
    }
    if !accepted.oracle.is_empty() {
        out.note(&format!("the timestamp oracle restarts on {}", accepted.oracle));
    }
    Ok(emptied)
}

/// The shards that would restart empty.
pub(super) fn without_replica(cluster: &ClusterSnapshot) -> impl Iterator<Item = u32> {
    let is_down = |name: &str| cluster.nodes.iter().any(|node| node.name == name && node.state() == NodeStatus::Down);
    cluster
        .shards
        .iter()
        .filter(move |shard| shard.replicas.iter().all(|replica| is_down(&replica.node)))
        .map(|shard| shard.id)
}

/// Waits until documents with a shard key can be found by name again, unless other shards are still without a quorum.
pub(super) async fn wait_for_repair(out: &Out, client: &Client, groups: &[LostGroup]) {
    let is_repairing = |cluster: ClusterSnapshot| {
        let has = |kind: &str| cluster.problems.iter().any(|problem| problem.kind == kind);
        cluster.quorum && has("data-loss") && !has("quorum")
    };
    let deadline = Instant::now() + client.options().request_timeout;
    while !groups.is_empty() && snapshot(client).await.is_ok_and(is_repairing) {
        if Instant::now() >= deadline {
            return out.note("name directories are still being repaired; see: phoenixmldb-cluster status");
        }
        tokio::time::sleep(POLL).await;
    }
}
