//! A restored container appears whole or not at all: neither while it is filled, nor in snapshots of that time.

use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_types::{Code, ContainerName, MapContainer, Timestamp, UnfinishedRestore};

pub(crate) fn unfinished(name: &ContainerName, restore: &UnfinishedRestore) -> CoordinatorError {
    CoordinatorError::Control {
        code: Code::ContainerNotFound,
        message: format!(
            "container {name} is not available until its restore from the backup of {} has finished",
            restore.backup_time
        ),
        help: "wait for the restore; if it is not running, repeat its command or delete the container".to_owned(),
    }
}

/// Whether a time precedes a container that has history. If it was restored, it then shows the history from the backup.
pub(crate) fn is_inherited_history(container: &MapContainer, at: Timestamp) -> bool {
    container.retention.history_ms > 0 && at.ms() < container.created_ms
}

/// Error: a feed from this position would miss restored documents, because they have earlier timestamps.
pub(crate) fn check_feed(container: &MapContainer, since: Timestamp) -> Result<(), CoordinatorError> {
    match container.restored_at.filter(|restored_at| since < *restored_at) {
        Some(restored_at) if !is_inherited_history(container, since) => Err(CoordinatorError::Cursor {
            code: Code::TimestampTooOld,
            reason: format!(
                "container {} was restored at timestamp {}, which has added documents without events",
                container.name, restored_at.0
            ),
        }),
        Some(_) | None => Ok(()),
    }
}

/// Error: the read has a snapshot from before the container's restore finished.
pub fn check_snapshot(container: &MapContainer, read: Read) -> Result<(), CoordinatorError> {
    let Some(at) = read.timestamp() else { return Ok(()) };
    let Some(restored_at) = container.restored_at.filter(|restored_at| at < *restored_at) else { return Ok(()) };
    Err(CoordinatorError::Control {
        code: Code::ContainerNotFound,
        message: format!(
            "container {} was restored at timestamp {}, after the snapshot of this request",
            container.name, restored_at.0
        ),
        help: "read at a later time, or begin a new transaction".to_owned(),
    })
}
