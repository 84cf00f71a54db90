//! `recover-quorum`: restarts the control group after the permanent loss of its majority, and says what is left to do.

use super::data_loss::without_replica;
use crate::cluster::{POLL, snapshot};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, RecoverQuorumRequest, RecoverQuorumResponse};
use phoenixmldb_client::states::{NodeStatus, ShardStatus};
use phoenixmldb_types::NodeName;
use std::time::Duration;
use tokio::time::Instant;

/// Recover the cluster after a majority of its controllers is permanently lost
///
/// The control group continues from the most up-to-date surviving controller, and the timestamp oracle is restarted if it
/// has lost its majority too. All other nodes must be running. Without --accept-data-loss, nothing is changed.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster recover-quorum node1 node2
  phoenixmldb-cluster recover-quorum node1 node2 --accept-data-loss control")]
pub(crate) struct RecoverQuorum {
    /// Names of all nodes that are permanently lost
    #[arg(required = true)]
    nodes: Vec<NodeName>,
    /// Discard the changes to containers, users and settings that reached only these nodes
    #[arg(long, value_name = "GROUP", value_parser = ["control"])]
    accept_data_loss: Option<String>,
}

impl Command for RecoverQuorum {
    fn aim(&self) -> String {
        "recover the control group".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let lost: Vec<String> = self.nodes.iter().map(ToString::to_string).collect();
        let accept_data_loss = self.accept_data_loss.is_some();
        let result = client.recover_quorum(RecoverQuorumRequest { lost_nodes: lost.clone(), accept_data_loss }).await?;
        if !out.json() {
            out.line(&outcome(&result, &lost))?;
        }
        let cluster = until_down(&client, &lost, global.timeout).await?;
        let unavailable = cluster.shards.iter().filter(|shard| shard.state() == ShardStatus::Unavailable);
        let unavailable: Vec<u32> = unavailable.map(|shard| shard.id).collect();
        if out.json() {
            let value = serde_json::json!({
                "recovered": result.recovered, "controller": cluster.leader, "oracle": result.oracle,
                "renamedContainers": result.renamed_containers, "unavailableShards": unavailable,
            });
            out.value("QuorumRecovery", &value)?;
        } else {
            let emptied: Vec<String> = without_replica(&cluster).map(|shard| shard.to_string()).collect();
            if !emptied.is_empty() {
                out.line(&format!("shards without any replica: {}; they restart empty, unless you run restore-node --from BACKUP in place of the first command below", emptied.join(", ")))?;
            }
            out.line(&next_steps(&lost, &unavailable))?;
        }
        Ok(Exit::Ok)
    }
}

fn outcome(result: &RecoverQuorumResponse, lost: &[String]) -> String {
    let lost = lost.join(", ");
    if !result.recovered {
        return format!("the control group has already been recovered without {lost}");
    }
    let mut lines = vec![format!(
        "the control group continues on {}; changes to containers, users and settings that reached only {lost} are lost",
        result.controller
    )];
    if !result.oracle.is_empty() {
        lines.push(format!("the timestamp oracle continues on {}", result.oracle));
    }
    let renamed = |name| format!("the documents of a container whose definition was lost are now in {name}");
    lines.extend(result.renamed_containers.iter().map(renamed));
    lines.join("\n")
}

/// Waits until the new leader counts the lost nodes as down, because the next commands are rejected before that.
async fn until_down(client: &Client, lost: &[String], limit: Duration) -> Result<ClusterSnapshot, CliError> {
    let deadline = Instant::now() + limit;
    loop {
        let cluster = snapshot(client).await?;
        let mut awaited = cluster.nodes.iter().filter(|node| lost.contains(&node.name));
        if cluster.quorum && awaited.all(|node| node.state() == NodeStatus::Down) {
            return Ok(cluster);
        }
        if Instant::now() + POLL >= deadline {
            let why = "the control group is recovered, but has not reported the state of the shards yet";
            return Err(CliError::new(Exit::Timeout, why).next("repeat the command"));
        }
        tokio::time::sleep(POLL).await;
    }
}

fn next_steps(lost: &[String], unavailable: &[u32]) -> String {
    let shards: Vec<String> = unavailable.iter().map(ToString::to_string).collect();
    let mut lines = Vec::new();
    let mut flag = String::new();
    if !shards.is_empty() {
        lines.push(format!("shards without a quorum: {}", shards.join(", ")));
        flag = format!(" --accept-data-loss shard={}", shards.join(","));
    }
    lines.push(
        "next: give up the lost disks, and then start their nodes empty; remove-node drops a node instead".to_owned(),
    );
    for node in lost {
        lines.push(format!("  phoenixmldb-cluster rebuild-node {node} --no-wait{}", std::mem::take(&mut flag)));
    }
    lines.join("\n")
}
