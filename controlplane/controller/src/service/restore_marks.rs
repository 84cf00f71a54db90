//! The command that marks the containers of an unfinished restore.

use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::ControlMarkRestoreRequest;
use phoenixmldb_state::Command;
use phoenixmldb_types::{Code, ContainerName, Timestamp, UnfinishedRestore};

/// Longest checksum or time of a backup, in bytes: a SHA-256 checksum in hexadecimal. Every node holds both in its map.
const LABEL_BYTES_MAX: usize = 64;

pub(super) fn mark_command(request: ControlMarkRestoreRequest, now_ms: u64) -> Result<Command, PublicError> {
    let invalid = |message: String| PublicError::new(Code::InvalidArgument, message);
    let ControlMarkRestoreRequest { containers, backup, backup_time, finished, atomic, restored_timestamp, .. } =
        request;
    if backup.len().max(backup_time.len()) > LABEL_BYTES_MAX {
        return Err(invalid(format!("backup and backup_time must not exceed {LABEL_BYTES_MAX} bytes")));
    }
    let containers: Result<Vec<_>, _> = containers.iter().map(|name| ContainerName::parse(name)).collect();
    let containers = containers.map_err(|error| invalid(error.to_string()))?;
    let restore = UnfinishedRestore { backup, backup_time, is_atomic: atomic };
    let restored_at = atomic.then_some(Timestamp(restored_timestamp));
    Ok(if finished {
        Command::EndRestore { containers, restore, restored_at, now_ms }
    } else {
        Command::BeginRestore { containers, restore, now_ms }
    })
}
