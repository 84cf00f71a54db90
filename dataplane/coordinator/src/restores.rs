//! A restored container appears whole or not at all: neither while it is filled, nor in snapshots of that time.

use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_types::{Code, ContainerName, MapContainer, UnfinishedRestore};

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

/// Error: the read has a snapshot from before the container's restore finished.
pub(crate) fn check_snapshot(container: &MapContainer, read: Read) -> Result<(), CoordinatorError> {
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
