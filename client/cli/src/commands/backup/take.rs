//! Takes a backup: chooses the moment and the containers, and writes the archive.
//!
//! ```text
//! a timestamp ─► the containers, as a majority of the controllers has them ─► of each container what has changed
//!      ▲                                                                                  │ several timestamps
//!      └──────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Nothing is stopped or locked. Every document is read at one timestamp, so the backup has each transaction as a whole
//! or not at all. The cluster keeps old versions for 20 minutes by default. When that is too short, a new timestamp is
//! chosen and the pass continues. Further passes read only what has changed, until one needs a single timestamp.

use super::containers::{described, known};
use super::interruption::unless_interrupted;
use super::new_file::NewFile;
use super::overwrite::{Existing, unfinished_restores};
use super::pass::{End, Pass, new_timestamp};
use super::pipes::{Counted, check_one_input, is_dash, standard_output};
use super::progress::Progress;
use super::{What, open, refused};
use crate::commands::import::patient;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, complain, document};
use crate::time_of_day::check_clocks;
use phoenixmldb_backup::limits::LAYERS_MAX;
use phoenixmldb_backup::manifest::{Node, Shard};
use phoenixmldb_backup::{Archive, Container, Earlier, Manifest, Secrets, Since, Source, Writer};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, ContainerView, LastBackup, NodeView, ShardView};
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::ContainerInfo;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{ContainerName, Timestamp};
use serde_json::json;
use std::io::Write;
use std::path::{Path, PathBuf};
use tokio::time::Instant;

/// Where the archive goes.
enum Destination {
    File(NewFile),
    StandardOutput(fs_err::File),
}

impl Destination {
    fn open(to: &Path, may_replace: bool) -> Result<Self, CliError> {
        if is_dash(to) {
            return standard_output().map(Self::StandardOutput);
        }
        NewFile::create(to, may_replace).map(Self::File)
    }

    fn file(&self) -> &fs_err::File {
        match self {
            Self::File(new) => new.file(),
            Self::StandardOutput(file) => file,
        }
    }

    /// Where temporary files go. The system's directory may be in memory, so that of the backup is preferred.
    fn scratch_folder(&self) -> PathBuf {
        match self {
            Self::File(new) => new.folder().to_owned(),
            Self::StandardOutput(_) => std::env::temp_dir(),
        }
    }
}

/// What an archive is made of, apart from the cluster's documents.
struct Inputs<'a> {
    what: &'a What,
    base: Option<Archive<fs_err::File>>,
    secrets: Option<Secrets>,
    scratch_folder: PathBuf,
    /// The backup that this one is to replace.
    existing: Option<Existing<'a>>,
}

struct Written {
    manifest: Manifest,
    /// The cluster as it was when the last pass began.
    cluster: ClusterSnapshot,
}

/// The backup at `to`, if the command would replace one.
fn existing<'a>(to: &'a Path, what: &What) -> Result<Option<Existing<'a>>, CliError> {
    if what.overwrite && !is_dash(to) { Existing::read(to) } else { Ok(None) }
}

/// Error: the new backup must not replace the file. The file and the cluster are examined again, because another backup
/// or a restore may have started in the meantime.
async fn check_replacement(client: &Client, to: &Path, what: &What, written: &Written) -> Result<(), CliError> {
    let Some(existing) = existing(to, what)? else { return Ok(()) };
    existing.check_cluster(&written.cluster)?;
    // A complete backup is not discarded merely because the cluster has just become unreachable.
    if let Ok(cluster) = known(client, what.stale).await {
        existing.check_cluster(&cluster)?;
    }
    if what.containers.is_empty() { existing.check_contents(&written.manifest) } else { Ok(()) }
}

pub(super) async fn run(global: &Global, to: &Path, what: What) -> Result<Exit, CliError> {
    let (out, client, begun) = (global.out()?, global.client()?, Instant::now());
    check_one_input(&[what.since.as_deref(), what.secrets.passphrase_file()])?;
    let base = what.since.as_deref().map(open).transpose()?;
    if let Some(since) = what.since.as_deref().filter(|since| NewFile::would_destroy(to, since)) {
        let why = format!("this would destroy {}, the base that the incremental backup needs", since.display());
        let next = "choose another file name for --to, or omit --since to take a full backup";
        return Err(CliError::new(Exit::Failed, why).next(next));
    }
    let secrets = what.secrets.take(global, &client).await?;
    let destination = Destination::open(to, what.overwrite)?;
    let existing = existing(to, &what)?;
    let inputs = Inputs { what: &what, base, secrets, scratch_folder: destination.scratch_folder(), existing };
    let mut output = Counted { out: destination.file(), bytes: 0 };
    let written = unless_interrupted(Box::pin(write(&out, &client, &mut output, inputs))).await;
    let written = written.map_err(|error| match error.exit {
        Exit::Interrupted if is_dash(to) => {
            error.next("the output is incomplete; discard it and run the command again")
        }
        Exit::Interrupted => error.next("the partial backup was removed; run the command again"),
        Exit::Unhealthy | Exit::Timeout if !what.stale => {
            error.next("phoenixmldb-cluster status; if the other nodes are permanently lost, add --stale")
        }
        _ => error,
    })?;
    let file_bytes = output.bytes;
    if let Destination::File(new) = destination {
        check_replacement(&client, to, &what, &written).await?;
        new.publish(what.overwrite)?;
    }
    let Written { manifest, cluster } = written;
    if let Some(containers) = unfinished_restores(&cluster) {
        complain(&format!(
            "warning: the restore of {containers} is unfinished, so this backup may lack documents; keep the earlier \
             backups\n"
        ));
    } else if what.containers.is_empty() && !what.stale {
        let backup = LastBackup {
            at_ms: Timestamp(manifest.source.timestamp).ms(),
            documents: manifest.documents(),
            bytes: manifest.bytes(),
        };
        // The backup is whole, whatever the cluster says. An older release does not know the call.
        if let Err(error) = client.record_backup(backup).await {
            out.note(&format!("the backup could not be recorded in the cluster: {error}"));
        }
    }
    let (containers, documents, bytes) = (manifest.containers.len(), manifest.documents(), manifest.bytes());
    if out.json() {
        let Source { timestamp, time, .. } = manifest.source;
        let value = json!({ "file": to.display().to_string(), "timestamp": timestamp.to_string(), "time": time, "containers": containers, "documents": documents, "bytes": bytes, "fileBytes": file_bytes });
        if is_dash(to) {
            complain(&format!("{}\n", document("Backup", &value)?));
        } else {
            out.value("Backup", &value)?;
        }
    } else {
        let [size, file_size] = [bytes, file_bytes].map(bytesize::ByteSize);
        let ms = begun.elapsed().as_millis();
        let (documents, containers) = (plural(documents as usize, "document"), plural(containers, "container"));
        let timestamp = manifest.source.timestamp;
        let summary = format!(
            "{documents} in {containers} backed up, {size} in {ms} ms; file size {file_size}; timestamp {timestamp}"
        );
        if is_dash(to) {
            out.note(&summary);
        } else {
            out.line(&summary)?;
        }
    }
    Ok(Exit::Ok)
}

async fn write(out: &Out, client: &Client, output: impl Write, inputs: Inputs<'_>) -> Result<Written, CliError> {
    let Inputs { what, base, secrets, scratch_folder, existing } = inputs;
    let client = &patient(client).await?;
    check_clocks(client, what.at).await?;
    // Without it, a backup that takes long may go on at a later moment.
    let fixed = if what.stale { Some(last_common(client).await?) } else { what.at };
    let mut at = match fixed {
        Some(at) => at,
        None => new_timestamp(client).await?,
    };
    let since = base.as_ref().map(|base| check_base(base, at)).transpose()?;
    let base_cluster = base.as_ref().map(|base| base.manifest().source.incarnation.clone());
    let mut writer = Writer::new(output, Timestamp(at).ms() / 1_000).with_scratch_folder(&scratch_folder);
    if let Some(secrets) = secrets {
        writer.keep(secrets);
    }
    let mut earlier = Earlier::new(base, &scratch_folder);
    let mut progress = Progress::new(out, "read", 0);
    for _ in 0..LAYERS_MAX {
        // After the timestamp: a container with a document from before it is listed.
        let cluster = known(client, what.stale).await?;
        if base_cluster.as_ref().is_some_and(|base| *base != cluster.incarnation) {
            let why = format!("the --since backup was not taken from cluster {}", cluster.cluster_id);
            return Err(CliError::new(Exit::Failed, why).next("omit --since"));
        }
        if let Some(existing) = &existing {
            existing.check_cluster(&cluster)?;
        }
        let mut pass = Pass {
            client,
            at,
            chosen: Instant::now(),
            is_stale: what.stale,
            is_fixed: fixed.is_some(),
            renew_after: what.round,
            is_mixed: false,
            writer: &mut writer,
            earlier: &mut earlier,
            progress: &mut progress,
        };
        let mut containers = Vec::new();
        for info in chosen(client, &cluster, &what.containers).await? {
            // Only a moment that was asked for can be that early.
            let is_later = fixed.is_some_and(|at| info.created_ms > Timestamp(at).ms());
            let mut container = settings(info)?;
            match pass.copy(&container).await? {
                End::Whole { documents: 0, .. } if is_later => {}
                End::Whole { documents, bytes } => {
                    (container.documents, container.bytes) = (documents, bytes);
                    containers.push(container);
                }
                End::Deleted => {
                    out.note(&format!("container {} was deleted during the backup and is skipped", container.name))
                }
            }
        }
        if fixed.is_some() && containers.is_empty() {
            let why = format!("no container existed at {}", time(at));
            return Err(CliError::new(Exit::Failed, why).next("choose a later time, or omit --at"));
        }
        if !pass.is_mixed {
            let (_, manifest) = writer.finish(source(&cluster, at), since, containers).map_err(refused)?;
            return Ok(Written { manifest, cluster });
        }
        at = new_timestamp(client).await?;
        out.note("the snapshot is no longer retained; reading what has changed since the backup began");
    }
    let why = format!("incomplete after {LAYERS_MAX} passes: documents change faster than they can be read");
    Err(CliError::new(Exit::Failed, why).next("retry under a lower write load, or back up one container at a time"))
}

/// The last moment that all shards can still show, with or without a quorum.
async fn last_common(client: &Client) -> Result<u64, CliError> {
    let Some(first) = client.list_containers(false).await?.into_iter().next() else {
        return Err(CliError::new(Exit::Failed, "the cluster has no containers".to_owned()));
    };
    let options = ListOptions { page_size: 1, ..ListOptions::default() };
    let read = client.list_documents_with(&first.name, options).await?.read;
    Ok(read.map_or(0, |read| read.read_timestamp))
}

/// What the new backup says of its base. Errors: the base has only changes itself, or is newer.
fn check_base(base: &Archive<fs_err::File>, at: u64) -> Result<Since, CliError> {
    base.complete().map_err(|error| refused(error).next("pass a full backup to --since"))?;
    let source = &base.manifest().source;
    if source.timestamp > at {
        let why = format!("the --since backup is newer than the requested snapshot: {}", source.time);
        return Err(CliError::new(Exit::Failed, why).next("choose an earlier backup"));
    }
    Ok(Since { time: source.time.clone(), sha256: base.sha256().to_owned() })
}

fn source(cluster: &ClusterSnapshot, timestamp: u64) -> Source {
    let node = |node: &NodeView| Node { name: node.name.clone(), release: node.version.clone() };
    let shard = |shard: &ShardView| Shard { id: shard.id, position: shard.commit_index, epoch: shard.epoch };
    Source {
        release: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: cluster.cluster_id.clone(),
        incarnation: cluster.incarnation.clone(),
        timestamp,
        time: time(timestamp),
        nodes: cluster.nodes.iter().map(node).collect(),
        shards: cluster.shards.iter().map(shard).collect(),
    }
}

/// The time of a timestamp, in UTC.
fn time(timestamp: u64) -> String {
    let ms = i64::try_from(Timestamp(timestamp).ms()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| format!("{ms} ms"), |time| time.to_string())
}

/// The containers to back up, sorted by name. Error: one that was asked for does not exist.
async fn chosen(
    client: &Client,
    cluster: &ClusterSnapshot,
    wanted: &[ContainerName],
) -> Result<Vec<ContainerInfo>, CliError> {
    let exists = |name: &&ContainerName| cluster.containers.iter().any(|known| known.name == name.as_str());
    if let Some(name) = wanted.iter().find(|name| !exists(name)) {
        let why = format!("container {name} does not exist");
        return Err(CliError::new(Exit::Failed, why).next("phoenixmldb-cluster container ls"));
    }
    let is_wanted = |known: &&ContainerView| wanted.is_empty() || wanted.iter().any(|name| name.as_str() == known.name);
    let chosen: Vec<&ContainerView> = cluster.containers.iter().filter(is_wanted).collect();
    let mut found = described(client, &chosen).await?;
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}

/// What a new container needs to be like this one.
fn settings(container: ContainerInfo) -> Result<Container, CliError> {
    let options = container.options.unwrap_or_default();
    let settings = container.settings.unwrap_or_default();
    Ok(Container {
        name: ContainerName::parse(&container.name).map_err(|error| CliError::new(Exit::Failed, error.to_string()))?,
        id: container.id,
        strip_whitespace: options.preserve_whitespace == Some(false),
        shard_key_path: Some(options.shard_key_path).filter(|path| !path.is_empty()),
        indexes: options.indexes,
        history_ms: settings.history_ms,
        expire_after_ms: settings.expire_after_ms,
        documents: 0,
        bytes: 0,
        layers: Vec::new(),
    })
}
