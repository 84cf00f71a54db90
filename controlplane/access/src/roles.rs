//! The roles that every cluster has, and what roles allow.

use crate::grant::Grant;
use crate::permission::{Permission, Permissions};
use crate::rights::Rights;
use phoenixmldb_types::Access;

/// The role of callers who do not sign in, as long as the cluster lets them in.
pub const ANONYMOUS: &str = "anonymous";

/// The role that may do everything.
pub const ADMIN: &str = "admin";

/// Names and permissions of the built-in roles. Only [`ANONYMOUS`] can be changed.
const BUILT_IN: &[(&str, Permissions)] = &[
    (ADMIN, Permissions::ALL),
    ("operator", Permissions::of(&[Permission::Operate, Permission::Monitor])),
    ("monitor", Permissions::of(&[Permission::Monitor])),
    ("writer", Permissions::of(&[Permission::Get, Permission::Query, Permission::Put, Permission::Delete])),
    ("reader", Permissions::of(&[Permission::Get, Permission::Query])),
    (ANONYMOUS, Permissions::ALL.without(Permissions::of(&[Permission::Admin, Permission::Replicate]))),
];

/// What a built-in role allows. `None`: there is no built-in role of this name.
#[must_use]
pub fn built_in(name: &str) -> Option<Grant> {
    BUILT_IN.iter().find(|(known, _)| *known == name).map(|(_, permissions)| Grant::everywhere(*permissions))
}

/// All built-in roles with what they allow.
pub fn all_built_in() -> impl Iterator<Item = (&'static str, Grant)> {
    BUILT_IN.iter().map(|(name, permissions)| (*name, Grant::everywhere(*permissions)))
}

/// Whether the role can be given other grants, or be deleted.
#[must_use]
pub fn is_fixed(name: &str) -> bool {
    name != ANONYMOUS && built_in(name).is_some()
}

/// Whether the role is built in, or has been created.
#[must_use]
pub fn exists(access: &Access, role: &str) -> bool {
    access.roles.contains_key(role) || built_in(role).is_some()
}

/// What a role allows; nothing if there is no such role.
#[must_use]
pub fn grants(access: &Access, role: &str) -> Vec<Grant> {
    match access.roles.get(role) {
        // The grants were checked when they were set.
        Some(texts) => texts.iter().filter_map(|text| Grant::parse(text).ok()).collect(),
        None => built_in(role).into_iter().collect(),
    }
}

/// What these roles allow together.
#[must_use]
pub fn rights<'a>(access: &Access, roles: impl IntoIterator<Item = &'a String>) -> Rights {
    Rights::of(roles.into_iter().flat_map(|role| grants(access, role)))
}
