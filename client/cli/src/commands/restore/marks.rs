//! Marks the containers of a restore until it has finished, so that an interrupted one is visible and can be resumed.

use super::targets::Target;
use crate::error::{CliError, needs_upgrade};
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_backup::Archive;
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
    out: &Out,
    client: &Client,
    archive: &Archive<R>,
    targets: &[&Target],
) -> Result<bool, CliError> {
    if targets.is_empty() {
        return Ok(false);
    }
    match client.mark_restore(request(archive, targets, false)).await {
        Ok(()) => Ok(true),
        Err(error) if needs_upgrade(&error) => {
            out.note(&format!(
                "the restore cannot be recorded in the cluster: {error}; if it is interrupted, delete the incomplete \
                 container before you run it again"
            ));
            Ok(false)
        }
        Err(error) if error.code() == Some(Code::ContainerExists) => {
            let why = format!("{error}, and is not being restored from this backup; nothing was written");
            Err(CliError::new(Exit::Failed, why).next("run the command again to compare it with the backup"))
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn end<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    targets: &[Target],
) -> Result<(), CliError> {
    let targets: Vec<&Target> = targets.iter().collect();
    Ok(client.mark_restore(request(archive, &targets, true)).await?)
}
