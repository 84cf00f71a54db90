//! The tasks of a backup that the nodes write: one writes a volume, and one reads it back before older backups are deleted.

use super::changes::Changes;
use super::pass::{End, PAGE_ENTRIES, Pass, parse};
use super::unfinished::Plan;
use crate::encryption::Recipients;
use crate::job::progress::{Progress, Stage};
use crate::job::{Cause, JobError, extended, patient};
use crate::repository::{Record, Totals};
use crate::storage::Storage;
use crate::tasks::outcome::Failure;
use crate::tasks::{Context, VolumeTask};
use crate::volume::{Volume, VolumeChain, folder_of, is_encrypted, parse_plan, run_of};
use crate::{Container, Earlier, Input, Measured, Since, Source, Version, Writer};
use futures::future::BoxFuture;
use phoenixmldb_access::{Caller, Permission, Permissions};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_types::{Digest, HashRange, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tokio::time::Instant;

/// Follows the name of a volume in that of its receipt.
pub(super) const RECEIPT: &str = ".json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WriteVolume {
    pub(super) plan: PathBuf,
    pub(super) path: PathBuf,
    pub(super) range: HashRange,
    pub(super) source: Source,
    pub(super) containers: Vec<Container>,
    pub(super) recipients: Vec<String>,
    /// The volume of the base.
    pub(super) since: Option<Since>,
    pub(super) known: Known,
    /// The snapshot of the base, and the containers whose histories it has.
    #[serde(default)]
    pub(super) base_timestamp: u64,
    #[serde(default)]
    pub(super) base_histories: Vec<u64>,
}

/// Where the versions are found that the base has.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Known {
    Nothing,
    /// In the cluster, at the timestamp of the base.
    Listed {
        timestamp: u64,
        containers: Vec<u64>,
    },
    Stored(VolumeChain),
}

/// What a finished volume holds. It is stored beside the volume until the backup is published.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Receipt {
    pub(super) volume: Volume,
    /// Without those that were deleted or renamed meanwhile.
    pub(super) containers: Vec<Totals>,
    /// Of what was listed at the timestamp of the base, by container.
    pub(super) base_digests: BTreeMap<u64, u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Wrote {
    Whole(Receipt),
    /// The base cannot be listed, for this reason.
    Unlisted(String),
}

/// The refusal of a task that no backup command sends.
pub(crate) fn foreign_task(why: &str) -> JobError {
    JobError::new(Cause::Refused, format!("the task is not part of a backup: {why}"))
        .next("take backups with: phoenixmldb-cluster backup --via-nodes")
}

/// Records what a container had at a timestamp.
async fn list(client: &Client, container: &Container, at: u64, earlier: &mut Earlier<Input>) -> Result<u64, JobError> {
    let client = client.for_container_id(container.id);
    drop(earlier.begin(container.id));
    let mut digest = Digest::default();
    let mut token = Some(String::new());
    while let Some(page_token) = token {
        let options = ListOptions {
            page_token,
            page_size: PAGE_ENTRIES,
            consistency: Consistency::Strong,
            at_timestamp: Some(at),
            ..ListOptions::default()
        };
        let page = client.list_documents_with(container.name.as_str(), options).await?;
        for info in page.documents {
            digest = digest.with(Digest::of(&info.name, info.version, info.content_hash));
            earlier.record(&Version { name: parse(&info.name)?, version: info.version })?;
        }
        token = Some(page.next_page_token).filter(|next| !next.is_empty());
    }
    earlier.end(container.id)?;
    Ok(digest.0)
}

impl WriteVolume {
    /// The volumes that it writes or reads.
    pub(crate) fn volumes(&self) -> Vec<&Path> {
        let base = if let Known::Stored(chain) = &self.known { chain.as_slice() } else { &[] };
        [self.path.as_path()].into_iter().chain(base.iter().map(|volume| volume.path.as_path())).collect()
    }

    /// Error: the file is not a volume of the run that the plan belongs to. No file is read for this.
    pub(crate) fn check_place(&self) -> Result<(), JobError> {
        let planned = self.plan.file_name().and_then(|name| parse_plan(name.to_str()?));
        let is_own = planned.is_some_and(|(archive, run)| {
            self.path.parent() == Some(&*folder_of(&self.plan.with_file_name(archive)))
                && self.path.file_name().and_then(|name| run_of(name.to_str()?)) == Some(run)
        });
        if is_own { Ok(()) } else { Err(foreign_task("its volume does not belong to its plan")) }
    }

    /// Blocks. Error: the plan does not call for this volume, or the caller could not take the backup that it describes.
    pub(crate) fn check_plan(
        &self,
        storage: &Storage,
        cluster: &ClusterSnapshot,
        caller: &Caller,
    ) -> Result<(), JobError> {
        let file = self.plan.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let folder = self.plan.parent().unwrap_or(&self.plan);
        let plan =
            storage.read_each(folder, &[file], |text| serde_json::from_slice::<Plan>(text).ok())?.pop().flatten();
        let is_planned = |Plan { purpose, ranges, containers }: &Plan| {
            purpose.incarnation == cluster.incarnation
                && purpose.timestamp == self.source.timestamp
                && purpose.recipients == self.recipients
                && ranges.contains(&self.range)
                && self.containers.iter().all(|container| containers.contains(&container.id))
        };
        let plan = plan.filter(is_planned).ok_or_else(|| foreign_task("its plan does not call for this volume"))?;
        let mut planned = cluster.containers.iter().filter(|container| plan.containers.contains(&container.id));
        planned
            .try_for_each(|container| {
                caller.check_container_right(&container.name, Permissions::of(&[Permission::Get]))
            })
            .map_err(|denied| JobError::new(Cause::Auth, denied.to_string()).next(denied.help()))
    }

    async fn write(&self, Context { client, storage, observer }: Context<'_>) -> Result<Wrote, JobError> {
        let client = patient(client).await?;
        let compared = if let Known::Stored(chain) = &self.known { Some(storage.open_volumes(chain)?) } else { None };
        let mut earlier = Earlier::new(compared, &storage.scratch_folder);
        let mut base_digests = BTreeMap::new();
        if let Known::Listed { timestamp, containers } = &self.known {
            for container in self.containers.iter().filter(|container| containers.contains(&container.id)) {
                match list(&client, container, *timestamp, &mut earlier).await.map_err(Failure::from) {
                    Ok(digest) => base_digests.insert(container.id, digest),
                    Err(failure) if failure.is_transient() => return Err(failure.into()),
                    Err(failure) => return Ok(Wrote::Unlisted(failure.why)),
                };
            }
        }
        let mut recipients = Recipients::default();
        self.recipients.iter().try_for_each(|key| recipients.add(key))?;
        let mut destination = storage.create(&self.path, false)?;
        let output = recipients.wrap(Measured::new(&mut destination))?;
        let at = self.source.timestamp;
        let mut writer = Writer::new(output, Timestamp(at).ms() / 1_000)
            .with_scratch_folder(&storage.scratch_folder)
            .for_range(self.range);
        let mut progress = Progress::new(observer, Stage::Read, 0);
        let mut pass = Pass {
            client,
            at,
            pin: None,
            activity: storage.activity(),
            chosen: Instant::now(),
            is_stale: false,
            // All volumes have to show the same snapshot.
            is_fixed: true,
            renew_after: None,
            is_mixed: false,
            changes: &Changes::new(),
            writer: &mut writer,
            earlier: &mut earlier,
            progress: &mut progress,
        };
        let mut containers = Vec::new();
        for container in &self.containers {
            if let End::Whole { documents, bytes, digest } = pass.add_layer(container).await? {
                let base = self.base_histories.contains(&container.id).then_some(self.base_timestamp);
                let history = match container.keeps_history() {
                    true => Box::pin(pass.add_history(container, base)).await?.ok(),
                    false => None,
                };
                containers.push(Container {
                    documents,
                    bytes,
                    digest,
                    layers: Vec::new(),
                    history,
                    ..container.clone()
                });
            }
        }
        progress.report();
        let (output, manifest) = writer.finish(self.source.clone(), self.since.clone(), containers)?;
        let stored = output.finish()?;
        let volume = Volume {
            file: self.path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            range: self.range,
            bytes: stored.bytes(),
            sha256: stored.sha256(),
            manifest_sha256: manifest.sha256(),
        };
        destination.publish(observer, storage)?;
        let receipt = Receipt { volume, containers: Record::of(&manifest, "").containers, base_digests };
        let text = serde_json::to_vec(&receipt).expect("a receipt has only text and numbers");
        storage.write(observer, &extended(&self.path, RECEIPT), &text)?;
        Ok(Wrote::Whole(receipt))
    }
}

impl VolumeTask for WriteVolume {
    const KIND: &'static str = "write";

    type Output = Wrote;

    fn paths(&self) -> Vec<&Path> {
        // With its directory, because the receipt and the unfinished file are named by extending the path.
        [self.plan.as_path()].into_iter().chain(self.path.parent()).chain(self.volumes()).collect()
    }

    fn needs_secret_keys(&self) -> bool {
        matches!(&self.known, Known::Stored(chain) if is_encrypted(chain))
    }

    fn range(&self) -> Option<HashRange> {
        Some(self.range)
    }

    fn ends_job(output: &Wrote) -> bool {
        matches!(output, Wrote::Unlisted(_))
    }

    fn run<'a>(&'a self, context: Context<'a>) -> BoxFuture<'a, Result<Wrote, JobError>> {
        Box::pin(self.write(context))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct HashVolume {
    pub(super) path: PathBuf,
    pub(super) sha256: String,
}

impl VolumeTask for HashVolume {
    const KIND: &'static str = "hash";

    /// What is wrong with the volume.
    type Output = Option<String>;

    fn paths(&self) -> Vec<&Path> {
        vec![&self.path]
    }

    fn ends_job(damage: &Option<String>) -> bool {
        damage.is_some()
    }

    fn run<'a>(&'a self, context: Context<'a>) -> BoxFuture<'a, Result<Option<String>, JobError>> {
        Box::pin(async move { context.storage.volume_damage(&self.path, &self.sha256) })
    }
}
