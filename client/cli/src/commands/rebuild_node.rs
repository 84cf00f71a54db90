//! `rebuild-node`: gives up the lost disk of a node, and waits until its copies are made again.

use super::data_loss::{LostShard, accept};
use super::remove_node::follow;
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{NodeView, RebuildNodeResponse};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::NodeName;
use std::time::Duration;

/// Rebuild a node whose disk is lost or corrupt
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster rebuild-node node3
  phoenixmldb-cluster rebuild-node node3 --timeout 10m

Stop the node first if it is running, then start it with an empty data
directory. Its replicas are rebuilt from the other nodes.")]
pub(crate) struct RebuildNode {
    /// Node name; the rebuilt node keeps it
    node: NodeName,
    /// Recover these shards (shard=7,9) from a permanent loss of quorum, discarding writes held only by lost nodes
    #[arg(long, value_name = "SHARDS", value_delimiter = ',')]
    accept_data_loss: Vec<LostShard>,
    /// Do not wait for re-replication to finish
    #[arg(long)]
    no_wait: bool,
}

impl Command for RebuildNode {
    fn aim(&self) -> String {
        format!("rebuild {}", self.node)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client, node) = (global.out()?, global.client()?, self.node.as_str());
        accept(&out, &client, &self.accept_data_loss).await?;
        let Rebuilt { copies, former, is_back } =
            rebuild(&out, &client, node, (!self.no_wait).then_some(global.timeout)).await?;
        if out.json() {
            let value = serde_json::json!({
                "node": node, "copies": copies, "formerName": former, "done": !self.no_wait, "started": is_back,
            });
            out.value("NodeRebuild", &value)?;
            return Ok(Exit::Ok);
        }
        out.line(&match (self.no_wait, is_back) {
            (true, _) => format!(
                "rebuilding {} of {node}; start it with an empty data directory",
                plural(copies as usize, "replica")
            ),
            (false, true) => format!("{node} is rebuilt"),
            (false, false) => format!("the replicas of {node} were rebuilt on other nodes; it can rejoin"),
        })?;
        Ok(Exit::Ok)
    }
}

/// What has come of a node whose disk was given up.
pub(super) struct Rebuilt {
    pub(super) copies: u32,
    /// The name that stands for the lost disk until its copies are made again.
    pub(super) former: String,
    /// Whether a process with another disk has its name.
    pub(super) is_back: bool,
}

/// Gives up the disk of a node. With a limit, waits until its copies are made again.
pub(super) async fn rebuild(
    out: &Out,
    client: &Client,
    node: &str,
    limit: Option<Duration>,
) -> Result<Rebuilt, CliError> {
    let RebuildNodeResponse { copies, former } = client.rebuild_node(node).await?;
    let has_started = |nodes: &[NodeView]| nodes.iter().any(|known| known.name == node && known.state != "joining");
    if let Some(limit) = limit {
        if !has_started(&snapshot(client).await?.nodes) {
            out.note(&format!("start {node} with an empty data directory to receive its replicas"));
        }
        let next = format!(
            "the rebuild continues; start {node} with an empty data directory, then check: phoenixmldb-cluster status"
        );
        follow(out, client, &[&former], limit, &next).await?;
    }
    let is_back = has_started(&snapshot(client).await?.nodes);
    Ok(Rebuilt { copies, former, is_back })
}
