//! Checks and stores the documents of a backup that has volumes, with one task for each.

use super::check::{check_others, count_there};
use super::store::Done;
use super::targets::Target;
use crate::job::progress::{Progress, Stage};
use crate::job::{JobError, patient};
use crate::tasks::{Attempt, Context, Tasks, VolumeTask, Workers};
use crate::volume::{VolumeChain, is_encrypted};
use crate::{Archive, BackupError, Input};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The part of a restore that is in one volume.
#[derive(Serialize, Deserialize)]
struct Share {
    chain: VolumeChain,
    targets: Vec<VolumeTarget>,
    /// Store the histories instead of the documents.
    #[serde(default, rename = "isHistory")]
    is_history: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct VolumeTarget {
    /// The number of the container in the backup.
    saved_id: u64,
    target: Target,
}

impl Share {
    fn of(archive: &Archive<Input>, targets: &[Target], Attempt { volume, number }: Attempt) -> Self {
        let target = |target: &Target| {
            let mut target = target.clone();
            target.is_repeated = number > 1;
            VolumeTarget { saved_id: archive.manifest().containers[target.place].id, target }
        };
        Self {
            chain: archive.volumes()[volume].clone(),
            targets: targets.iter().map(target).collect(),
            is_history: false,
        }
    }

    /// The volume, and the targets with their places in its manifest.
    fn open(&self, context: Context<'_>) -> Result<(Archive<Input>, Vec<Target>), JobError> {
        let volume = context.storage.open_volumes(&self.chain)?;
        let place = |VolumeTarget { saved_id, target }: &VolumeTarget| {
            let lacking = || BackupError::damaged("a volume", format!("it lacks container {}", target.name));
            let mut target = target.clone();
            target.place =
                volume.manifest().containers.iter().position(|saved| saved.id == *saved_id).ok_or_else(lacking)?;
            Ok(target)
        };
        let targets = self.targets.iter().map(place).collect::<Result<_, BackupError>>()?;
        Ok((volume, targets))
    }

    fn paths(&self) -> Vec<&Path> {
        self.chain.iter().map(|volume| volume.path.as_path()).collect()
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct CheckVolume(Share);

impl VolumeTask for CheckVolume {
    const KIND: &'static str = "check";

    /// How many documents of each target the cluster has already.
    type Output = Vec<u64>;

    fn paths(&self) -> Vec<&Path> {
        self.0.paths()
    }

    fn needs_secret_keys(&self) -> bool {
        is_encrypted(&self.0.chain)
    }

    fn run<'a>(&'a self, context: Context<'a>) -> BoxFuture<'a, Result<Vec<u64>, JobError>> {
        Box::pin(async move {
            let client = patient(context.client).await?;
            let (volume, targets) = self.0.open(context)?;
            let mut progress = Progress::new(context.observer, Stage::Checked, 0);
            let mut there = Vec::new();
            for target in &targets {
                there.push(count_there(&client, &volume, target, &mut progress).await?);
            }
            progress.report();
            Ok(there)
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoreVolume(Share);

impl VolumeTask for StoreVolume {
    const KIND: &'static str = "store";

    /// The versions of a document have to arrive in order.
    const MAY_OVERLAP: bool = false;

    type Output = Done;

    fn paths(&self) -> Vec<&Path> {
        self.0.paths()
    }

    fn needs_secret_keys(&self) -> bool {
        is_encrypted(&self.0.chain)
    }

    fn run<'a>(&'a self, context: Context<'a>) -> BoxFuture<'a, Result<Done, JobError>> {
        Box::pin(async move {
            let client = patient(context.client).await?;
            let (volume, targets) = self.0.open(context)?;
            let mut progress = Progress::new(context.observer, Stage::Restored, 0);
            let mut done = Done::default();
            for target in &targets {
                match target.dates {
                    _ if self.0.is_history => done.store_history(&client, &volume, target, &mut progress).await?,
                    Some(dates) => done.store_dated(&client, &volume, target, dates, &mut progress).await?,
                    None => done.store(&client, &volume, target, |_, _| true, &mut progress).await?,
                }
            }
            progress.report();
            Ok(done)
        })
    }
}

fn tasks<F>(stage: Stage, archive: &Archive<Input>, targets: &[Target], task: F) -> Tasks<F> {
    let documents = targets.iter().map(|target| archive.manifest().containers[target.place].documents).sum();
    Tasks { stage, documents, volumes: (0..archive.volumes().len()).collect(), task }
}

/// Counts the documents of each target that are there already, with the errors of [`super::check::run`].
pub(super) async fn check(
    context: Context<'_>,
    workers: Workers,
    archive: &Archive<Input>,
    targets: &mut [Target],
) -> Result<(), JobError> {
    let task = |attempt| CheckVolume(Share::of(archive, targets, attempt));
    let counts = workers.run(context, tasks(Stage::Checked, archive, targets, task)).await?;
    for (position, target) in targets.iter_mut().enumerate() {
        target.there = counts.iter().filter_map(|there| there.get(position)).sum();
        check_others(context.client, archive.manifest(), target).await?;
    }
    Ok(())
}

/// Stores the documents in containers that exist.
pub(super) async fn store(
    context: Context<'_>,
    workers: Workers,
    archive: &Archive<Input>,
    targets: &[Target],
) -> Result<Vec<Done>, JobError> {
    let mut done = Vec::new();
    // All histories come first: after a change of its shard key, a document is in another volume than its history.
    let has_history = targets.iter().any(|target| target.dates.is_some_and(|dates| dates.history_oldest.is_some()));
    for is_history in has_history.then_some(true).into_iter().chain([false]) {
        let task = |attempt| StoreVolume(Share { is_history, ..Share::of(archive, targets, attempt) });
        done.extend(workers.run(context, tasks(Stage::Restored, archive, targets, task)).await?);
    }
    Ok(done)
}
