//! `restore-node`: rebuilds a node that has lost its disk from a backup, and from the other nodes for what has changed
//! since.
//!
//! ```text
//!  verify ─► [refill shards without a replica] ─► give up the disk ─► stage the backup on the node ─► rebuild
//! ```

use super::backup::origin::OriginFlags;
use super::data_loss::{LostGroup, LostShard, accept, request, wait_for_repair, without_replica};
use super::rebuild_node::wait_for_rebuild;
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use bytesize::ByteSize;
use phoenixmldb_backup::restore::Done;
use phoenixmldb_backup::restore_node::{
    POSTPONEMENT, Refill, check_survivors, hidden_container, is_running, replace_replicas, stage,
};
use phoenixmldb_backup::storage::shown;
use phoenixmldb_backup::{Archive, Input};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{AcceptDataLossRequest, ClusterSnapshot, RebuildNodeResponse};
use phoenixmldb_client::states::{NodeStatus, ShardStatus};
use phoenixmldb_client::v1::EndRestoreResponse;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::NodeName;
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
    /// Recover these shards (shard=7,9), or only the timestamp oracle (clock), from a permanent loss of quorum; one without a surviving replica is refilled
    /// from the backup
    #[arg(long, value_name = "SHARDS", value_delimiter = ',')]
    accept_data_loss: Vec<LostGroup>,
    /// Refill these shards after their loss was accepted; may bring back documents deleted since the backup
    #[arg(long, value_name = "SHARDS", value_delimiter = ',')]
    refill: Vec<LostShard>,
    /// With --refill, never replace a document, even if the backup has a newer version
    #[arg(long, requires = "refill")]
    keep_existing: bool,
}

impl Command for RestoreNode {
    fn aim(&self) -> String {
        format!("restore {} from {}", self.node, shown(&self.from))
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client, node) = (global.out()?, global.client()?, self.node.as_str());
        let lost = request(&self.accept_data_loss);
        let named: Vec<u32> = self.refill.iter().map(|shard| shard.0).chain(lost.shards.iter().copied()).collect();
        let earlier_loss = if named.is_empty() { None } else { earlier_loss(&snapshot(&client).await?, &named) };
        let storage = self.origin.storage(&global)?;
        let origin = self.origin.origin().until(&storage, &self.from, earlier_loss)?;
        let archive = storage.with_volumes(origin.open(&out, &storage, &self.from)?)?;
        let cluster = snapshot(&client).await?;
        let source = &archive.manifest().source;
        if source.incarnation != cluster.incarnation {
            let why = format!("{} is from another cluster, {}", self.from.display(), source.cluster_id);
            let next = format!("phoenixmldb-cluster rebuild-node {node} needs no backup");
            return Err(CliError::new(Exit::Failed, why).next(next));
        }
        if earlier_loss.is_some_and(|lost_at| source.timestamp > lost_at) {
            let why =
                format!("the backup of {} was taken after the loss, so it lacks the lost documents too", source.time);
            return Err(CliError::new(Exit::Refused, why).next("use an earlier backup; in a repository, omit --at"));
        }
        // Before anything changes: a node that is given up cannot be taken back.
        storage.read_whole(&archive)?;
        if !named.is_empty()
            && let Some(container) = hidden_container(&client, &cluster, &archive).await?
        {
            if !self.refill.is_empty() || without_replica(&cluster).any(|shard| named.contains(&shard)) {
                let why = format!("you have no permission to refill container {container}");
                return Err(CliError::new(Exit::Refused, why)
                    .next("repeat the command as a user with get, put and delete on all containers"));
            }
            out.note(&format!(
                "containers that you cannot read, such as {container}, are not compared with the backup"
            ));
        }
        let is_running = cluster
            .nodes
            .iter()
            .any(|known| known.name == node && !matches!(known.state(), NodeStatus::Down | NodeStatus::Joining));
        let is_confirmed = is_running && !self.accept_data_loss.is_empty();
        if is_confirmed {
            confirm_replacement(&global, node)?;
        }
        let rebuilt_nodes = Vec::from_iter((!is_running).then(|| node.to_owned()));
        let mut emptied = accept(&out, &client, AcceptDataLossRequest { rebuilt_nodes, ..lost }).await?;
        emptied.extend(self.refill.iter().map(|shard| shard.0));
        emptied.sort_unstable();
        emptied.dedup();
        let refilled = self.refill_shards(&out, &client, &cluster, &archive, &emptied).await?;

        let survivors: Vec<u32> = named.into_iter().filter(|shard| !emptied.contains(shard)).collect();
        wait_for_repair(&out, &client, &self.accept_data_loss).await;
        let lacking = check_survivors(&out, &client, &archive, &survivors).await.map_err(CliError::from);

        let Rebuilt { copies, seeded } = match is_running && !is_confirmed && !self.refill.is_empty() {
            // The node has been restored already.
            true => Rebuilt::default(),
            false => Box::pin(rebuild(&global, &client, node, &archive, is_confirmed)).await?,
        };
        seeded.problems.iter().for_each(|problem| out.note(&format!("replicated in full: {problem}")));

        let accounted = [&seeded.shards[..], &emptied].concat();
        let from_nodes = if copies == 0 { 0 } else { seeded.bytes_from_peers + bytes_on(&cluster, node, &accounted) };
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
        lacking.map(|()| if refilled.refused == 0 { Exit::Ok } else { Exit::Partial })
    }
}

fn confirm_replacement(global: &Global, node: &str) -> Result<(), CliError> {
    global.confirm("node", node, &format!("replaces the replicas of {node}, which is running with its disk"))
}

/// The timestamp at which the loss of these shards was accepted, if that has already happened.
fn earlier_loss(cluster: &ClusterSnapshot, shards: &[u32]) -> Option<u64> {
    let serving =
        cluster.shards.iter().filter(|shard| shards.contains(&shard.id) && shard.state() != ShardStatus::Unavailable);
    let losses = serving.filter_map(|shard| cluster.data_losses.iter().rfind(|loss| loss.shards.contains(&shard.id)));
    losses.map(|loss| loss.resumed_timestamp).min()
}

#[derive(Default)]
struct Rebuilt {
    copies: u32,
    seeded: EndRestoreResponse,
}

/// Gives up the node's disk and waits for its rebuild, or replaces its replicas if it is running with that disk.
async fn rebuild(
    global: &Global,
    client: &Client,
    node: &str,
    archive: &Archive<Input>,
    is_confirmed: bool,
) -> Result<Rebuilt, CliError> {
    let out = global.out()?;
    let postponed = client.postpone_rebuild(node, POSTPONEMENT).await;
    let replaced = client.rebuild_node(node).await;
    let staged = match (postponed, &replaced) {
        (Ok(()), Ok(_)) => stage(&out, client, node, archive, global.timeout).await.map(Some),
        (Ok(()), Err(_)) => Ok(None),
        (Err(error), _) => Err(error.into()),
    };
    drop(client.postpone_rebuild(node, Duration::ZERO).await);
    if replaced.as_ref().is_err_and(is_running) {
        if !is_confirmed {
            confirm_replacement(global, node)?;
        }
        let address = stage(&out, client, node, archive, global.timeout).await;
        drop(client.postpone_rebuild(node, Duration::ZERO).await);
        let address = address?;
        let copies = replace_replicas(client, node, &address, global.timeout).await;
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
        let refill = Refill { shards, is_repeated: !self.refill.is_empty(), keeps_existing: self.keep_existing };
        let done = refill.run(out, client, cluster, archive).await.map_err(CliError::from);
        let done = done.map_err(|error| match error.exit {
            Exit::Usage => error,
            Exit::Unhealthy => {
                error.next(format!("follow phoenixmldb-cluster status until all shards have a quorum; then {resume}"))
            }
            _ => error.next(resume),
        })?;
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
    shards.filter(|shard| shard.replicas.iter().any(|replica| replica.node == node)).map(|shard| shard.bytes).sum()
}
