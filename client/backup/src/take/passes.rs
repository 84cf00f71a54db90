//! Takes a backup: chooses the moment, and writes the archive.
//!
//! ```text
//! a timestamp ─► the containers, as a majority of the controllers has them ─► of each container what has changed
//!      ▲                                                                                  │ several timestamps
//!      └──────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Nothing is stopped or locked. Every document is read at one timestamp, so the backup has each transaction as a whole
//! or not at all. The snapshot is pinned. If its versions are removed all the same, a new timestamp is
//! chosen and the pass continues. Further passes read only what has changed, until one needs a single timestamp.

use super::changes::Changes;
use super::containers::Containers;
use super::overwrite::Existing;
use super::pass::Pass;
use super::pin::Pin;
use super::{Options, configuration};
use crate::job::containers::{known, new_timestamp};
use crate::job::progress::{Progress, Stage};
use crate::job::time_of_day::{real_time_ms, time};
use crate::job::{Activity, Cause, JobError, Observer, POLL, check_clocks, patient};
use crate::limits::LAYERS_MAX;
use crate::manifest::{Node, Shard};
use crate::repository::Record;
use crate::storage::locations::Destination;
use crate::tasks::Context;
use crate::{Archive, Earlier, Input, Manifest, Measured, Source, Writer};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView, ShardView};
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_types::Timestamp;
use std::path::PathBuf;
use tokio::time::Instant;

/// The moment that a backup begins with.
pub(super) struct Snapshot {
    /// Retries until the timeout.
    pub(super) client: Client,
    pub(super) at: u64,
    /// Set by `--at` and `--stale`. Otherwise, a long backup may move to a later snapshot.
    is_fixed: bool,
    pub(super) activity: Activity,
    _pin: Pin,
}

/// After a loss of data, a name may have several documents until the cluster has repaired its directories.
async fn until_repaired(client: &Client) -> Result<(), JobError> {
    let deadline = tokio::time::Instant::now() + client.options().request_timeout;
    while client.get_cluster().await.is_ok_and(|seen| seen.data_losses.iter().any(|loss| !loss.repaired)) {
        if tokio::time::Instant::now() >= deadline {
            let why = "name directories are still being repaired after a loss of data";
            return Err(JobError::new(Cause::Unhealthy, why).next("phoenixmldb-cluster status --wait healthy"));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

impl Snapshot {
    fn pinned(client: Client, at: u64, is_fixed: bool, activity: &Activity) -> Self {
        Self { _pin: Pin::hold(&client, at, activity), client, at, is_fixed, activity: activity.clone() }
    }

    /// The snapshot of a backup that has begun earlier.
    pub(super) async fn resumed(context: Context<'_>, what: &Options, at: u64) -> Result<Self, JobError> {
        Ok(Self::pinned(patient(context.client).await?, at, what.at.is_some(), context.storage.activity()))
    }

    pub(super) async fn choose(context: Context<'_>, what: &Options) -> Result<Self, JobError> {
        let client = patient(context.client).await?;
        check_clocks(&client, what.at).await?;
        let fixed = if what.stale { Some(last_common(&client).await?) } else { what.at };
        let at = match fixed {
            Some(at) => at,
            None => {
                until_repaired(&client).await?;
                new_timestamp(&client).await?
            }
        };
        Ok(Self::pinned(client, at, fixed.is_some(), context.storage.activity()))
    }
}

/// The backup that an incremental one builds on.
pub(super) struct Base {
    pub(super) record: Record,
    pub(super) method: Method,
}

impl Base {
    /// The containers whose history the base has. A comparison does not notice if the cluster has lost versions, so it trusts none.
    pub(super) fn histories(&self) -> Vec<u64> {
        let is_verified = !matches!(self.method, Method::Comparison(_));
        let saved = self.record.containers.iter().filter(|totals| is_verified && totals.history_oldest.is_some());
        saved.map(|totals| totals.id).collect()
    }
}

/// How the changes since the base are found.
pub(super) enum Method {
    Feed(Changes),
    /// By listing all documents, and comparing their versions with those in the base.
    Comparison(Box<Archive<Input>>),
    /// For volumes: by listing the documents at both timestamps.
    Listings,
}

/// What an archive is made of, apart from the cluster's documents.
pub(super) struct Inputs<'a> {
    pub(super) what: &'a Options,
    pub(super) base: Option<Base>,
    /// The backup that this one is to replace.
    pub(super) existing: Option<Existing<'a>>,
}

/// An archive that has been written completely.
pub struct Written {
    /// The snapshot and the containers in the archive.
    pub manifest: Manifest,
    /// The cluster as it was when the last pass began.
    pub(super) cluster: ClusterSnapshot,
    /// The size after compression and encryption, without the volumes.
    pub file_bytes: u64,
    pub(super) file_sha256: String,
    /// What could not be saved, each with the reason.
    pub(super) missing: Vec<String>,
}

impl Written {
    /// The error for an archive that has the documents, but lacks something else.
    pub(super) fn failure(&self) -> Option<JobError> {
        let why = format!("the documents were saved, but {}", self.missing.join("; "));
        let next = "keep this backup and the earlier ones; remove the cause, and take another";
        (!self.missing.is_empty()).then(|| JobError::partial(why).next(next))
    }
}

/// A backup that has been published.
pub struct Taken {
    /// The file or object that holds the archive.
    pub path: PathBuf,
    /// Its contents and its size.
    pub written: Written,
    /// How many backups retention has deleted; `None` outside a repository.
    pub expired: Option<usize>,
    /// What went wrong afterwards.
    pub failure: Option<JobError>,
}

pub(super) async fn write(
    observer: &dyn Observer,
    snapshot: &Snapshot,
    destination: &mut Destination,
    inputs: Inputs<'_>,
) -> Result<Written, JobError> {
    let Inputs { what, base, existing } = inputs;
    let recipients = &what.recipients;
    let Snapshot { ref client, mut at, is_fixed, ref activity, .. } = *snapshot;
    // Temporary files are not encrypted, so they stay off a volume that is not trusted with plain text.
    let scratch_folder = if recipients.keys().is_empty() { destination.scratch_folder() } else { std::env::temp_dir() };
    let output = recipients.wrap(Measured::new(destination))?;
    let mut writer = Writer::new(output, Timestamp(at).ms() / 1_000).with_scratch_folder(&scratch_folder);
    let histories = base.as_ref().map(Base::histories).unwrap_or_default();
    let base_at = base.as_ref().map(|base| base.record.timestamp);
    let since = base.as_ref().map(|base| base.record.as_base());
    let (changes, compared) = match base.map(|base| base.method) {
        Some(Method::Feed(changes)) => (changes, None),
        Some(Method::Comparison(archive)) => (Changes::new(), Some(*archive)),
        Some(Method::Listings) => unreachable!("only volumes are written from two listings"),
        None => (Changes::new(), None),
    };
    let mut earlier = Earlier::new(compared, &scratch_folder);
    let mut progress = Progress::new(observer, Stage::Read, 0);
    for _ in 0..LAYERS_MAX {
        // After the timestamp: a container with a document from before it is listed.
        let cluster = known(client, what.stale).await?;
        if let Some(existing) = &existing {
            existing.check_cluster(&cluster)?;
        }
        let mut pass = Pass {
            client: client.clone(),
            at,
            pin: (at != snapshot.at).then(|| Pin::hold(client, at, activity)),
            activity,
            chosen: Instant::now(),
            is_stale: what.stale,
            is_fixed: is_fixed || !changes.is_empty(),
            renew_after: what.round,
            is_mixed: false,
            changes: &changes,
            writer: &mut writer,
            earlier: &mut earlier,
            progress: &mut progress,
        };
        let mut containers = Containers::new(observer, client, what, at);
        for wanted in containers.wanted(&cluster).await? {
            let end = pass.copy(&wanted.container).await?;
            containers.add(wanted, end).await;
        }
        let (mut containers, mut missing) = containers.finish()?;
        if !pass.is_mixed {
            for container in containers.iter_mut().filter(|container| container.keeps_history()) {
                let base = base_at.filter(|_| histories.contains(&container.id));
                match Box::pin(pass.add_history(container, base)).await? {
                    Ok(history) => container.history = Some(history),
                    Err(why) => missing.push(why),
                }
            }
            let configuration = Box::pin(configuration::saved(observer, client, what, &mut missing)).await?;
            let writer = writer.with_configuration(Some(configuration)).with_secrets(what.sealed_secrets.clone());
            let (output, manifest) = writer.finish(source(&cluster, at), since, containers)?;
            let stored = output.finish()?;
            return Ok(Written {
                manifest,
                cluster,
                file_bytes: stored.bytes(),
                file_sha256: stored.sha256(),
                missing,
            });
        }
        at = new_timestamp(client).await?;
        observer.note("the snapshot is no longer retained; reading what has changed since the backup began");
    }
    let why = format!("incomplete after {LAYERS_MAX} passes: documents change faster than they can be read");
    Err(JobError::new(Cause::Failed, why).next("retry under a lower write load, or back up one container at a time"))
}

/// The last moment that all shards can still show, with or without a quorum.
async fn last_common(client: &Client) -> Result<u64, JobError> {
    let Some(first) = client.list_containers(false).await?.into_iter().next() else {
        return Err(JobError::new(Cause::Failed, "the cluster has no containers".to_owned()));
    };
    let options = ListOptions { page_size: 1, ..ListOptions::default() };
    let read = client.list_documents_with(&first.name, options).await?.read;
    Ok(read.map_or(0, |read| read.read_timestamp))
}

pub(super) fn source(cluster: &ClusterSnapshot, timestamp: u64) -> Source {
    let node = |node: &NodeView| Node { name: node.name.clone(), release: node.version.clone() };
    let shard = |shard: &ShardView| Shard { id: shard.id, position: shard.commit_index, epoch: shard.epoch };
    Source {
        release: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: cluster.cluster_id.clone(),
        incarnation: cluster.incarnation.clone(),
        timestamp,
        time: time(Timestamp::from_ms(real_time_ms(timestamp)).0),
        nodes: cluster.nodes.iter().map(node).collect(),
        shards: cluster.shards.iter().map(shard).collect(),
    }
}
