//! Marks the containers of a restore until it has finished, which hides their documents and lets it be resumed.

use super::targets::Target;
use crate::Archive;
use crate::job::containers::new_timestamp;
use crate::job::{Cause, JobError, Observer, needs_upgrade};
use phoenixmldb_client::admin_v1::MarkRestoreRequest;
use phoenixmldb_client::{Client, Code};
use std::io::{Read, Seek};

fn request<R: Read + Seek>(archive: &Archive<R>, targets: &[&Target], finished: bool) -> MarkRestoreRequest {
    MarkRestoreRequest {
        containers: targets.iter().map(|target| target.name.to_string()).collect(),
        backup: archive.sha256().to_owned(),
        backup_time: archive.manifest().source.time.clone(),
        finished,
    }
}

/// Marks the targets. Returns false if the cluster cannot keep marks yet, in which case the restore proceeds without.
pub(super) async fn begin<R: Read + Seek>(
    observer: &dyn Observer,
    client: &Client,
    archive: &Archive<R>,
    targets: &[&Target],
) -> Result<bool, JobError> {
    if targets.is_empty() {
        return Ok(false);
    }
    let mark = request(archive, targets, false);
    let marked = match client.mark_atomic_restore(mark.clone(), 0).await {
        Err(error) if needs_upgrade(&error) => {
            observer
                .note("the cluster has not been upgraded completely, so documents become visible as they are restored");
            client.mark_restore(mark).await
        }
        marked => marked,
    };
    match marked {
        Ok(()) => Ok(true),
        Err(error) if needs_upgrade(&error) => {
            observer.note(&format!(
                "the restore cannot be recorded in the cluster: {error}; if it is interrupted, delete the incomplete \
                 container before you run it again"
            ));
            Ok(false)
        }
        Err(error) if error.code() == Some(Code::ContainerExists) => {
            let why = format!("{error}, and is not being restored from this backup; nothing was written");
            Err(JobError::new(Cause::Failed, why).next("run the command again to compare it with the backup"))
        }
        Err(error) => Err(error.into()),
    }
}

/// Removes all marks in one step, with which the containers appear.
pub(super) async fn end<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    targets: &[Target],
) -> Result<(), JobError> {
    let targets: Vec<&Target> = targets.iter().collect();
    let mark = request(archive, &targets, true);
    match client.mark_atomic_restore(mark.clone(), new_timestamp(client).await?).await {
        Err(error) if needs_upgrade(&error) => Ok(client.mark_restore(mark).await?),
        ended => Ok(ended?),
    }
}
