//! Who may record a backup or mark a restore, and the command that marks it.

use crate::gate::denied;
use phoenixmldb_access::{Call, Caller, Permission, Permissions};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::ControlMarkRestoreRequest;
use phoenixmldb_state::Command;
use phoenixmldb_types::{Code, ContainerName, UnfinishedRestore};
use tonic::Request;

/// Longest checksum or time of a backup, in bytes: a SHA-256 checksum in hexadecimal. Every node holds both in its map.
const LABEL_BYTES_MAX: usize = 64;

/// The call that the gate has admitted.
pub(super) fn admitted<T>(request: &Request<T>) -> Result<&Call, PublicError> {
    let missing = || PublicError::new(Code::Internal, "the request has not passed access control");
    request.extensions().get::<Call>().ok_or_else(missing)
}

/// Operators may record a backup, and so may whoever can take one of all these containers.
pub(super) fn check_may_record<'a>(
    caller: &Caller,
    mut containers: impl Iterator<Item = &'a str>,
) -> Result<(), PublicError> {
    let may_take = caller.rights.has(Permissions::of(&[Permission::Monitor]))
        && containers.all(|container| caller.rights.on(container).has(Permission::Get));
    if may_take {
        return Ok(());
    }
    caller.check(Permissions::of(&[Permission::Operate])).map_err(|error| denied(&error))
}

pub(super) fn check_may_mark(call: &Call, containers: &[String]) -> Result<(), PublicError> {
    containers.iter().try_for_each(|container| {
        call.note(container);
        call.caller.check_container_right(container, call.needed).map_err(|error| denied(&error))
    })
}

pub(super) fn mark_command(request: ControlMarkRestoreRequest, now_ms: u64) -> Result<Command, PublicError> {
    let invalid = |message: String| PublicError::new(Code::InvalidArgument, message);
    let ControlMarkRestoreRequest { containers, backup, backup_time, finished, .. } = request;
    if backup.len().max(backup_time.len()) > LABEL_BYTES_MAX {
        return Err(invalid(format!("backup and backup_time must not exceed {LABEL_BYTES_MAX} bytes")));
    }
    let containers: Result<Vec<_>, _> = containers.iter().map(|name| ContainerName::parse(name)).collect();
    let containers = containers.map_err(|error| invalid(error.to_string()))?;
    let restore = UnfinishedRestore { backup, backup_time };
    Ok(if finished {
        Command::EndRestore { containers, restore, now_ms }
    } else {
        Command::BeginRestore { containers, restore, now_ms }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_access::{Grant, Rights};

    #[test]
    fn whoever_may_take_a_backup_may_record_it() {
        for (grants, may) in [
            (&["monitor", "get"][..], true),
            (&["monitor", "get:orders", "get:salaries"], true),
            (&["operate"], true),
            (&["monitor", "get:orders"], false),
            (&["get"], false),
        ] {
            let rights = Rights::of(grants.iter().map(|grant| Grant::parse(grant).unwrap()));
            let caller = Caller { user: Some("otto".to_owned()), rights };
            assert_eq!(check_may_record(&caller, ["orders", "salaries"].into_iter()).is_ok(), may, "{grants:?}");
        }
    }
}
