//! Marks the containers of a restore until it has finished, which hides their documents and lets it be resumed.

use super::targets::Target;
use crate::Archive;
use crate::job::containers::new_timestamp;
use crate::job::{Cause, JobError, Observer, needs_upgrade};
use phoenixmldb_client::admin_v1::{MarkAtomicRestoreRequest, MarkRestoreRequest};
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

/// What a cluster does with the containers of a restore, which depends on its release.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Marks {
    None,
    Visible,
    Hiding,
}

/// Marks the targets. If the cluster cannot keep marks yet, the restore proceeds without.
pub(super) async fn begin<R: Read + Seek>(
    observer: &dyn Observer,
    client: &Client,
    archive: &Archive<R>,
    targets: &[&Target],
) -> Result<Marks, JobError> {
    if targets.is_empty() {
        return Ok(Marks::None);
    }
    let mark = request(archive, targets, false);
    let marked = match client.mark_atomic_restore(mark.clone(), 0).await {
        Err(error) if needs_upgrade(&error) => {
            observer
                .note("the cluster has not been upgraded completely, so documents become visible as they are restored");
            client.mark_restore(mark).await.map(|()| Marks::Visible)
        }
        marked => marked.map(|()| Marks::Hiding),
    };
    match marked {
        Ok(marks) => Ok(marks),
        Err(error) if needs_upgrade(&error) => {
            observer.note(&format!(
                "the restore cannot be recorded in the cluster: {error}; if it is interrupted, delete the incomplete \
                 container before you run it again"
            ));
            Ok(Marks::None)
        }
        Err(error) if error.code() == Some(Code::ContainerExists) => {
            let why = format!("{error}, and is not being restored from this backup; nothing was written");
            Err(JobError::new(Cause::Failed, why).next("run the command again to compare it with the backup"))
        }
        Err(error) => Err(error.into()),
    }
}

/// The request that removes all marks in one step, with which the containers appear.
pub(super) async fn ending<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    targets: &[Target],
) -> Result<MarkAtomicRestoreRequest, JobError> {
    let mark = request(archive, &Vec::from_iter(targets), true);
    Ok(MarkAtomicRestoreRequest { mark: Some(mark), restored_timestamp: new_timestamp(client).await? })
}

pub(super) async fn end(client: &Client, ending: MarkAtomicRestoreRequest) -> Result<(), JobError> {
    let mark = ending.mark.unwrap_or_default();
    match client.mark_atomic_restore(mark.clone(), ending.restored_timestamp).await {
        Err(error) if needs_upgrade(&error) => Ok(client.mark_restore(mark).await?),
        ended => Ok(ended?),
    }
}
