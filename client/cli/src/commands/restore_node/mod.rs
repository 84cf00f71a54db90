//! `restore-node`: rebuilds a node that has lost its disk from a backup, and from the other nodes for what has changed
//! since.
//!
//! ```text
//!  verify ─► [refill shards without a replica] ─► give up the disk ─► stage the backup on the node ─► rebuild
//! ```

mod in_place;
mod refill;
mod stage;

use super::backup::origin::{OriginFlags, read_whole};
use super::backup::storage::shown;
use super::data_loss::{LostShard, accept};
use super::rebuild_node::wait_for_rebuild;
use super::restore::store::Done;
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use bytesize::ByteSize;
use phoenixmldb_backup::{Archive, Input};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, RebuildNodeResponse};
use phoenixmldb_client::v1::EndRestoreResponse;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::NodeName;
use refill::Refill;
use stage::{POSTPONEMENT, stage};
use std::path::PathBuf;
use std::time::Duration;

/// Restore a node that lost its disk from a backup and the other nodes
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster restore-node node3 --from backup.tar
  phoenixmldb-cluster restore-node node3 --from backup.tar --accept-data-loss shard=7,9

Start the node with an empty data directory. If it is running with its data,
the command asks for confirmation and replaces its replicas one at a time.
Documents that have not changed come from the backup, and the other nodes send
the rest. If a majority of the controllers is lost, run recover-quorum first.")]
pub(crate) struct RestoreNode {
    /// Node name; the restored node keeps it
    node: NodeName,
    /// Backup of this cluster: a file, an S3 object or a repository
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    #[command(flatten)]
    origin: OriginFlags,
    /// Recover these shards (shard=7,9) from a permanent loss of quorum; one without a surviving replica is refilled
    /// from the backup
    #[arg(long, value_name = "SHARDS", value_delimiter = ',')]
    accept_data_loss: Vec<LostShard>,
    /// Resume refilling these shards, which have already restarted empty; may bring back documents deleted since the
    /// backup
    #[arg(long, value_name = "SHARDS", value_delimiter = ',')]
    refill: Vec<LostShard>,
}

impl Command for RestoreNode {
    fn aim(&self) -> String {
        format!("restore {} from {}", self.node, shown(&self.from))
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client, node) = (global.out()?, global.client()?, self.node.as_str());
        let archive = self.origin.open(&global, &self.from)?;
        let cluster = snapshot(&client).await?;
        let source = &archive.manifest().source;
        if source.incarnation != cluster.incarnation {
            let why = format!("{} is from another cluster, {}", self.from.display(), source.cluster_id);
            let next = format!("phoenixmldb-cluster rebuild-node {node} needs no backup");
            return Err(CliError::new(Exit::Failed, why).next(next));
        }
        // Before anything changes: a node that is given up cannot be taken back.
        read_whole(&archive)?;
        let mut emptied = accept(&out, &client, &self.accept_data_loss).await?;
        emptied.extend(self.refill.iter().map(|shard| shard.0));
        emptied.sort_unstable();
        emptied.dedup();
        let refilled = self.refill_shards(&out, &client, &cluster, &archive, &emptied).await?;

        let Rebuilt { copies, seeded } = Box::pin(rebuild(&global, &client, node, &archive)).await?;
        seeded.problems.iter().for_each(|problem| out.note(&format!("replicated in full: {problem}")));

        let accounted = [&seeded.shards[..], &emptied].concat();
        let from_nodes = seeded.bytes_from_peers + bytes_on(&cluster, node, &accounted);
        let from_backup = seeded.bytes_from_backup + refilled.bytes;
        if out.json() {
            let value = serde_json::json!({
                "node": node, "copies": copies, "bytesFromNodes": from_nodes, "bytesFromBackup": from_backup,
                "started": true, "seededShards": seeded.shards, "refilledShards": emptied,
                "refilledDocuments": refilled.documents, "backupTime": source.time,
            });
            out.value("NodeRestore", &value)?;
        } else {
            out.line(&format!(
                "{node} is restored: {} ({} from {}, {} from the other nodes)",
                plural(copies as usize, "replica"),
                ByteSize(from_backup),
                self.from.display(),
                ByteSize(from_nodes),
            ))?;
        }
        Ok(if refilled.refused == 0 { Exit::Ok } else { Exit::Partial })
    }
}

struct Rebuilt {
    copies: u32,
    seeded: EndRestoreResponse,
}

/// Gives up the node's disk and waits for its rebuild, or replaces its replicas if it is running with that disk.
async fn rebuild(global: &Global, client: &Client, node: &str, archive: &Archive<Input>) -> Result<Rebuilt, CliError> {
    let out = global.out()?;
    let postponed = client.postpone_rebuild(node, POSTPONEMENT).await;
    let replaced = client.rebuild_node(node).await;
    let staged = match (postponed, &replaced) {
        (Ok(()), Ok(_)) => stage(&out, client, node, archive, global.timeout).await.map(Some),
        (Ok(()), Err(_)) => Ok(None),
        (Err(error), _) => Err(error.into()),
    };
    drop(client.postpone_rebuild(node, Duration::ZERO).await);
    if replaced.as_ref().is_err_and(in_place::is_running) {
        global.confirm("node", node, &format!("replaces the replicas of {node}, which is running with its disk"))?;
        let address = stage(&out, client, node, archive, global.timeout).await;
        drop(client.postpone_rebuild(node, Duration::ZERO).await);
        let address = address?;
        let copies = in_place::replace_replicas(client, node, &address, global.timeout).await;
        let seeded = client.end_restore(&address).await;
        return Ok(Rebuilt { copies: copies?, seeded: seeded? });
    }
    let RebuildNodeResponse { copies, former } = replaced?;
    let address = staged.unwrap_or_else(|error| {
        out.note(&format!("the backup cannot be used, so the other nodes send everything: {}", error.why));
        None
    });
    wait_for_rebuild(&out, client, node, &former, global.timeout).await?;
    let seeded = match &address {
        Some(address) => client.end_restore(address).await?,
        None => EndRestoreResponse::default(),
    };
    Ok(Rebuilt { copies, seeded })
}

impl RestoreNode {
    async fn refill_shards(
        &self,
        out: &Out,
        client: &Client,
        cluster: &ClusterSnapshot,
        archive: &Archive<Input>,
        shards: &[u32],
    ) -> Result<Done, CliError> {
        if shards.is_empty() {
            return Ok(Done::default());
        }
        let list = shards.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let resume = format!("repeat the command with --refill {list} in place of --accept-data-loss");
        out.note(&format!("refilling from the backup; if this is interrupted, {resume}"));
        let refill = Refill { shards, is_repeated: !self.refill.is_empty() };
        let done = refill.run(out, client, cluster, archive).await;
        let done = done.map_err(|error| if error.exit == Exit::Usage { error } else { error.next(resume) })?;
        done.named.iter().for_each(|(what, why)| out.note(&format!("rejected: {what}: {why}")));
        let subject =
            if shards.len() == 1 { format!("shard {list} reflects") } else { format!("shards {list} reflect") };
        let summary = format!(
            "{subject} the backup of {}: {} restored; later writes are lost",
            archive.manifest().source.time,
            plural(done.documents as usize, "document"),
        );
        if out.json() {
            out.note(&summary);
        } else {
            out.line(&summary)?;
        }
        Ok(done)
    }
}

/// The size of all documents in the shards of which the node has a replica, apart from those in `except`.
fn bytes_on(cluster: &ClusterSnapshot, node: &str, except: &[u32]) -> u64 {
    let shards = cluster.shards.iter().filter(|shard| !except.contains(&shard.id));
    shards.filter(|shard| shard.replicas.iter().any(|copy| copy.node == node)).map(|shard| shard.bytes).sum()
}
