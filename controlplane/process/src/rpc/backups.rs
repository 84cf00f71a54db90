//! Who may record a backup or mark a restore.

use crate::gate::denied;
use phoenixmldb_access::{Call, Caller, Permission, Permissions};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Code, Label};
use std::collections::BTreeSet;
use tonic::Request;

/// The call that the gate has admitted.
pub(super) fn admitted<T>(request: &Request<T>) -> Result<&Call, PublicError> {
    let missing = || PublicError::new(Code::Internal, "the request has not passed access control");
    request.extensions().get::<Call>().ok_or_else(missing)
}

/// Operators may record a backup, and so may whoever can take one of all these containers.
pub(super) fn check_may_record<'a>(
    caller: &Caller,
    mut containers: impl Iterator<Item = (&'a str, &'a BTreeSet<Label>)>,
) -> Result<(), PublicError> {
    let may_take = caller.rights.has(Permissions::of(&[Permission::Monitor]))
        && containers
            .all(|(name, labels)| caller.check_labels(name, labels, Permissions::of(&[Permission::Get])).is_ok());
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

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_access::{Grant, Rights};

    #[test]
    fn whoever_may_take_a_backup_may_record_it() {
        for (grants, may) in [
            (&["monitor", "get:*@*"][..], true),
            (&["monitor", "get", "get:salaries@board"], true),
            (&["monitor", "get"], false),
            (&["operate"], true),
            (&["monitor", "get:orders"], false),
            (&["get"], false),
        ] {
            let rights = Rights::of(grants.iter().map(|grant| Grant::parse(grant).unwrap()));
            let caller = Caller { user: Some("otto".to_owned()), token: None, rights };
            let labels = [BTreeSet::new(), [Label::parse("board").unwrap()].into()];
            assert_eq!(
                check_may_record(&caller, ["orders", "salaries"].into_iter().zip(&labels)).is_ok(),
                may,
                "{grants:?}"
            );
        }
    }
}
