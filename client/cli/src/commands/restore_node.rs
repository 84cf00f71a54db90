//! `restore-node`: makes the copies of a node again whose disk is lost. The other nodes have every later change too, so the
//! copies come from them, and the backup is checked for the case that it is needed after all.

use super::backup::inspect::open_whole;
use super::rebuild_node::{Rebuilt, rebuild};
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::NodeName;
use std::path::{Path, PathBuf};

/// Verify a backup, then rebuild a node that lost its disk
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster restore-node node3 --from backup.tar
  phoenixmldb-cluster restore-node node3 --from backup.tar --timeout 10m

Stop the node first if it is running, then start it with an empty data
directory. Its replicas are rebuilt from the other nodes, which have every
change since the backup. If a majority of nodes is lost, restore the backup
into a new cluster instead; see phoenixmldb-cluster restore --help.")]
pub(crate) struct RestoreNode {
    /// Node name; the restored node keeps it
    node: NodeName,
    /// Backup of this cluster
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Full backup that an incremental backup is based on
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
}

impl Command for RestoreNode {
    fn aim(&self) -> String {
        format!("restore {} from {}", self.node, self.from.display())
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client, node) = (global.out()?, global.client()?, self.node.as_str());
        // Before anything changes: a node that is given up cannot be taken back.
        let archive = open_whole(&self.from, self.base.as_deref())?;
        let cluster = snapshot(&client).await?;
        let source = &archive.manifest().source;
        if source.incarnation != cluster.incarnation {
            let why = format!("{} is from another cluster, {}", self.from.display(), source.cluster_id);
            let next = format!("phoenixmldb-cluster rebuild-node {node} needs no backup");
            return Err(CliError::new(Exit::Failed, why).next(next));
        }
        let bytes = bytes_on(&cluster, node);
        let Rebuilt { copies, is_back, .. } = rebuild(&out, &client, node, Some(global.timeout)).await?;
        if out.json() {
            let value = serde_json::json!({
                "node": node, "copies": copies, "bytesFromNodes": bytes, "bytesFromBackup": 0, "started": is_back,
            });
            out.value("NodeRestore", &value)?;
            return Ok(Exit::Ok);
        }
        let place = if is_back { "is restored" } else { "can rejoin; its replicas are on other nodes" };
        out.line(&format!("{node} {place}: {}", origin(copies, bytes, &self.from, &source.time)))?;
        Ok(Exit::Ok)
    }
}

/// The size of all documents in the shards of which the node has a copy.
fn bytes_on(cluster: &ClusterSnapshot, node: &str) -> u64 {
    let is_here = |copies: &[phoenixmldb_client::admin_v1::ReplicaView]| copies.iter().any(|copy| copy.node == node);
    cluster.shards.iter().filter(|shard| is_here(&shard.replicas)).map(|shard| shard.bytes).sum()
}

fn origin(copies: u32, bytes: u64, file: &Path, time: &str) -> String {
    let (copies, size) = (plural(copies as usize, "replica"), bytesize::ByteSize(bytes));
    format!("{copies} ({size}) came from the other nodes, and nothing from {}, which ends at {time}", file.display())
}
