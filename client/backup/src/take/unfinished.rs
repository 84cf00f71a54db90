//! Backups that the nodes have not finished. Each has a plan beside the place of its archive, from which it can be resumed.

use super::Options;
use super::passes::Snapshot;
use crate::job::JobError;
use crate::job::time_of_day::time;
use crate::storage::locations::{Storage, address};
use crate::tasks::Context;
use crate::volume::{PLAN, parse_plan, run_of};
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::HashRange;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// What has to be equal for the volumes of an earlier run to be of use.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Purpose {
    pub(super) incarnation: String,
    pub(super) timestamp: u64,
    pub(super) selection: Vec<String>,
    pub(super) recipients: Vec<String>,
    /// SHA-256 of the manifest of the base.
    pub(super) base: Option<String>,
    pub(super) lists_base: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) purpose: Purpose,
    pub(super) ranges: Vec<HashRange>,
    pub(super) containers: Vec<u64>,
}

/// One attempt to write the volumes of an archive. Its name begins the names of all its files.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) archive: PathBuf,
    pub(super) name: String,
    pub(super) plan: Plan,
}

/// The directory or prefix of a file, as every machine that shares it can name it.
pub(super) fn parent(path: &Path) -> Result<PathBuf, JobError> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if address(path)?.is_some() {
        Ok(parent.to_owned())
    } else {
        fs_err::canonicalize(parent).map_err(|error| JobError::io(&error))
    }
}

pub(super) fn absolute(path: &Path) -> Result<PathBuf, JobError> {
    Ok(parent(path)?.join(path.file_name().unwrap_or_default()))
}

/// The runs in a directory whose archives have these names, the newest first.
pub(super) fn find(storage: &Storage, folder: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<Run>, JobError> {
    let files = storage.list(&folder.join(""))?.unwrap_or_default().into_iter().map(|file| file.name);
    let files = Vec::from_iter(files.filter(|file| parse_plan(file).is_some_and(|(archive, _)| is_wanted(archive))));
    let plans = storage.read_each(folder, &files, |text| serde_json::from_slice::<Plan>(text).ok())?;
    let run = |(file, plan): (&String, Option<Plan>)| {
        let (archive, name) = parse_plan(file)?;
        Some(Run { archive: folder.join(archive), name: name.to_owned(), plan: plan? })
    };
    let mut runs = Vec::from_iter(files.iter().zip(plans).filter_map(run));
    runs.sort_by_key(|run| std::cmp::Reverse(run.plan.purpose.timestamp));
    Ok(runs)
}

impl Run {
    fn plan_file(&self) -> String {
        format!("{}.{}{PLAN}", self.archive.file_name().unwrap_or_default().display(), self.name)
    }

    pub(super) fn plan_path(&self) -> PathBuf {
        self.archive.with_file_name(self.plan_file())
    }

    pub(super) fn remove_plan(&self, storage: &Storage) -> Result<(), JobError> {
        storage.remove(&parent(&self.archive)?, &[self.plan_file()])
    }

    pub(super) fn discard(&self, storage: &Storage) -> Result<(), JobError> {
        storage.remove_volumes(&self.archive, |file| run_of(file) == Some(&self.name))?;
        self.remove_plan(storage)
    }

    /// Whether the cluster no longer has its snapshot. A backup that makes progress pins that, so the run cannot finish.
    pub(super) async fn has_expired(&self, client: &Client) -> Result<bool, JobError> {
        for container in client.list_containers(false).await? {
            let options = ListOptions {
                page_size: 1,
                consistency: Consistency::Strong,
                at_timestamp: Some(self.plan.purpose.timestamp),
                ..ListOptions::default()
            };
            if self.plan.containers.contains(&container.id)
                && let Err(error) = client.list_documents_with(&container.name, options).await
                && error.code() == Some(Code::TimestampTooOld)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Removes the runs that no command can finish, so that their volumes do not take the space that this backup needs.
/// `is_abandoned` tells that of a run whose snapshot is still retained.
pub(super) async fn remove_abandoned(
    context: Context<'_>,
    what: &Options,
    snapshot: &Snapshot,
    runs: &[Run],
    is_abandoned: impl Fn(&Run) -> Result<bool, JobError>,
    is_published: impl Fn(&Run) -> Result<bool, JobError>,
) -> Result<(), JobError> {
    for run in runs.iter().filter(|run| !what.resume || run.plan.purpose.timestamp != snapshot.at) {
        // In this order, because the run may be published at any time.
        let is_over = is_abandoned(run)? || run.has_expired(context.client).await?;
        if is_over
            && !is_published(run)?
            && let Err(error) = run.discard(context.storage)
        {
            context.observer.warn(&format!("warning: the files of abandoned backups were not removed: {}", error.why));
            break;
        }
    }
    Ok(())
}

/// The snapshot of the newest of these runs that can be continued, or else a new one.
pub(super) async fn snapshot(context: Context<'_>, what: &Options, runs: &[Run]) -> Result<Snapshot, JobError> {
    if !what.resume {
        return Snapshot::choose(context, what).await;
    }
    let incarnation = context.client.get_topology().await?.incarnation;
    for run in runs {
        let purpose = &run.plan.purpose;
        let is_same = purpose.incarnation == incarnation
            && purpose.selection == what.selection()
            && purpose.recipients == what.recipients.keys()
            && what.at.is_none_or(|at| at == purpose.timestamp);
        if is_same && !run.has_expired(context.client).await? {
            context.observer.note(&format!("resuming the backup of {}", time(purpose.timestamp)));
            return Snapshot::resumed(context, what, purpose.timestamp).await;
        }
    }
    context.observer.note(match runs {
        [] => "there is no unfinished backup to resume; taking a new one",
        _ => "the unfinished backup has expired, or has other containers or keys; taking a new one",
    });
    Snapshot::choose(context, what).await
}
