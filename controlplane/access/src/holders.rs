//! Who may undelete a container. Grants refer to names, so whoever is granted a name later must not reach the data of its
//! earlier holders.

use crate::caller::Caller;
use crate::permission::Permission::{Container, Delete, Get, Put, Query};
use crate::permission::Permissions;
use phoenixmldb_types::{Access, DeletedContainer, MapContainer};
use std::collections::BTreeSet;

const NEEDED: Permissions = Permissions::of(&[Get, Put, Delete, Query, Container]);

/// Whether the caller holds the container under any name.
fn holds_all(caller: &Caller, container: &MapContainer) -> bool {
    // No container has the empty name, so only the grants on all containers fit it.
    caller.rights.labels("", NEEDED).first_missing(&*container.labels).is_none()
}

/// The value of [`DeletedContainer::holders`] for a container that is deleted now.
#[must_use]
pub fn of(access: &Access, container: &MapContainer) -> BTreeSet<String> {
    let callers = access.users.keys().cloned().map(Some).chain([None]).map(|user| Caller::of(access, user));
    let holds = |caller: &Caller| caller.check_all_labels(container, NEEDED).is_ok() && !holds_all(caller, container);
    callers.filter(holds).map(|caller| caller.user.unwrap_or_default()).collect()
}

/// Whether the caller held the container when it was deleted, or holds all containers.
#[must_use]
pub fn may_undelete(access: &Access, caller: &Caller, deleted: &DeletedContainer) -> bool {
    let name = caller.user.as_deref().unwrap_or_default();
    // The name of a user can be reused too.
    let is_same_user = access.users.get(name).is_none_or(|user| user.since_ms <= deleted.deleted_ms);
    holds_all(caller, &deleted.container) || deleted.holders.contains(name) && is_same_user
}
