//! `backup --to`: writes one archive to a file, an object or standard output.

use super::changes::collect;
use super::overwrite::Existing;
use super::passes::{Base, Inputs, Method, Snapshot, Taken, Written, write};
use super::{Backup, Options, unfinished, volumes};
use crate::job::containers::known;
use crate::job::{Cause, JobError};
use crate::limits::ABANDONED_AFTER_MS;
use crate::repository::Record;
use crate::storage::locations::{Destination, Storage, address};
use crate::storage::new_file::NewFile;
use crate::storage::origin::open_file;
use crate::storage::pipes::is_dash;
use crate::tasks::Workers;
use crate::volume::has_written;
use crate::{Archive, Input};
use phoenixmldb_client::Client;
use phoenixmldb_types::Timestamp;
use std::path::Path;

/// The backup at `to`, if the command would replace one.
fn existing<'a>(storage: &Storage, to: &'a Path, what: &Options) -> Result<Option<Existing<'a>>, JobError> {
    // Opening a pipe would block.
    if !what.overwrite || is_dash(to) || !storage.is_file(to)? {
        return Ok(None);
    }
    Existing::of(to, storage.input(to).map(|input| storage.archive(input)))
}

/// Error: the new backup must not replace the file. The file and the cluster are examined again, because another backup
/// or a restore may have started in the meantime.
async fn check_replacement(
    client: &Client,
    existing: Existing<'_>,
    what: &Options,
    written: &Written,
) -> Result<(), JobError> {
    existing.check_cluster(&written.cluster)?;
    // A complete backup is not discarded merely because the cluster has just become unreachable.
    if let Ok(cluster) = known(client, what.stale).await {
        existing.check_cluster(&cluster)?;
    }
    if what.containers.is_empty() { existing.check_contents(&written.manifest) } else { Ok(()) }
}

/// Opens `since` as the base of an incremental backup that will be written to `to`.
///
/// Errors: the base has only changes itself, or the new backup would replace it.
pub fn open_base(storage: &Storage, to: &Path, since: &Path) -> Result<Archive<Input>, JobError> {
    let base = open_file(storage, since)?;
    let target = address(to)?;
    if NewFile::would_destroy(to, since) || target.is_some() && target == address(since)? {
        let why = format!("this would destroy {}, the base that the incremental backup needs", since.display());
        let next = "choose another file name for --to, or omit --since to take a full backup";
        return Err(JobError::new(Cause::Failed, why).next(next));
    }
    base.complete().map_err(|error| JobError::from(error).next("pass a full backup to --since"))?;
    Ok(base)
}

/// Errors: the base is newer than the snapshot, or from another cluster.
async fn based_on(archive: Archive<Input>, snapshot: &Snapshot, what: &Options) -> Result<Base, JobError> {
    let record = Record::of(archive.manifest(), archive.sha256());
    if record.timestamp > snapshot.at {
        let why = format!("the --since backup is newer than the requested snapshot: {}", record.time);
        return Err(JobError::new(Cause::Failed, why).next("choose an earlier backup"));
    }
    let cluster = known(&snapshot.client, what.stale).await?;
    if record.incarnation != cluster.incarnation {
        let why = format!("the --since backup was not taken from cluster {}", cluster.cluster_id);
        return Err(JobError::new(Cause::Failed, why).next("omit --since"));
    }
    if record.volumes.is_empty() == (what.workers == Workers::Nodes) {
        let (how, next) = if record.volumes.is_empty() { ("without", "omit") } else { ("with", "add") };
        let why = format!("the --since backup was taken {how} --via-nodes");
        return Err(JobError::new(Cause::Failed, why).next(format!("{next} --via-nodes, or omit --since")));
    }
    let changes = match what.round {
        _ if what.workers == Workers::Nodes => None,
        // Only a comparison can move to a later snapshot.
        Some(_) => None,
        None => collect(&snapshot.client, &record, &what.containers, snapshot.at, &snapshot.activity).await?.ok(),
    };
    Ok(Base { record, method: changes.map_or_else(|| Method::Comparison(Box::new(archive)), Method::Feed) })
}

/// Lists the base in the cluster if it can, because reading its volumes takes as long as a full backup.
async fn write_volumes(
    backup: &Backup<'_>,
    snapshot: &Snapshot,
    to: &Path,
    destination: &mut Destination,
    inputs: Inputs<'_>,
) -> Result<Written, JobError> {
    let Inputs { what, base, .. } = &inputs;
    if let Some(Base { record, .. }) = base {
        let base = Some(Base { record: record.clone(), method: Method::Listings });
        let listed = Inputs { what, base, existing: existing(backup.storage, to, what)? };
        if let Ok(written) = volumes::write(backup.context(), snapshot, to, destination, listed).await? {
            return Ok(written);
        }
    }
    let written = volumes::write(backup.context(), snapshot, to, destination, inputs).await?;
    written.map_err(|_| JobError::new(Cause::Failed, "the --since backup cannot be compared").next("omit --since"))
}

pub(super) async fn run(backup: &Backup<'_>, to: &Path, base: Option<Archive<Input>>) -> Result<Taken, JobError> {
    let Backup { client, storage, options: what, observer } = *backup;
    let has_volumes = what.workers == Workers::Nodes;
    if has_volumes && is_dash(to) {
        return Err(
            JobError::invalid("the nodes cannot write to standard output").next("name a file, or omit --via-nodes")
        );
    }
    let mut destination = storage.create(to, what.overwrite)?;
    let replaced = existing(storage, to, what)?;
    let mut all_runs = Vec::new();
    if has_volumes {
        let published = replaced.as_ref().map(Existing::volumes).unwrap_or_default();
        volumes::check_folder(storage, to, &published)?;
        all_runs = volumes::runs_of(storage, to)?;
        all_runs.retain(|run| !has_written(&run.name, &published));
    }
    let mut runs = all_runs.clone();
    runs.retain(|run| run.plan.purpose.base.as_deref() == base.as_ref().map(Archive::sha256));
    // A plan may have outlived its backup, and resuming it would replace a later one.
    runs.retain(|run| {
        what.at.is_some() || Some(run.plan.purpose.timestamp) > replaced.as_ref().map(Existing::timestamp)
    });
    let snapshot = Box::pin(unfinished::snapshot(backup.context(), what, &runs)).await?;
    let is_alone = destination.is_locked();
    let is_abandoned = |run: &unfinished::Run| {
        Ok(is_alone || Timestamp(snapshot.at).ms_since(Timestamp(run.plan.purpose.timestamp)) > ABANDONED_AFTER_MS)
    };
    let is_published = |run: &unfinished::Run| {
        Ok(existing(storage, to, what)?.is_some_and(|existing| has_written(&run.name, &existing.volumes())))
    };
    Box::pin(unfinished::remove_abandoned(backup.context(), what, &snapshot, &all_runs, is_abandoned, is_published))
        .await?;
    let base = match base {
        Some(archive) => Some(Box::pin(based_on(archive, &snapshot, what)).await?),
        None => None,
    };
    let inputs = Inputs { what, base, existing: replaced };
    let written = if has_volumes {
        Box::pin(write_volumes(backup, &snapshot, to, &mut destination, inputs)).await?
    } else {
        Box::pin(write(observer, &snapshot, &mut destination, inputs)).await?
    };
    let replaced = existing(storage, to, what)?;
    let replaced_volumes = replaced.as_ref().map(Existing::volumes).unwrap_or_default();
    if let Some(replaced) = replaced {
        check_replacement(client, replaced, what, &written).await?;
    }
    destination.publish(observer, storage)?;
    if has_volumes || !replaced_volumes.is_empty() {
        volumes::tidy(backup.context(), to, &written.manifest.volumes, &replaced_volumes);
    }
    Ok(Taken { path: to.to_owned(), failure: written.failure(), written, expired: None })
}
