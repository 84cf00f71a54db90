//! Marks the containers of a restore until it has finished, which hides their documents and lets it be resumed.

use super::targets::Target;
use crate::Archive;
use crate::job::containers::new_timestamp;
use crate::job::{Cause, JobError};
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

/// Marks the targets, of which there is at least one.
pub(super) async fn begin<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    targets: &[&Target],
) -> Result<(), JobError> {
    match client.mark_atomic_restore(request(archive, targets, false), 0).await {
        Err(error) if error.code() == Some(Code::ContainerExists) => {
            let why = format!("{error}, and is not being restored from this backup; nothing was written");
            Err(JobError::new(Cause::Failed, why).next("run the command again to compare it with the backup"))
        }
        marked => Ok(marked?),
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
