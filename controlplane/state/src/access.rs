//! Commands about users, roles and keys, and the rules that keep a cluster from shutting out everybody.

use crate::access_change::{AccessChange, AccessRefusal};
use crate::cluster::ClusterState;
use crate::limits::{KEYS_PER_USER_MAX, ROLES_MAX, USERS_MAX};
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::{providers, trusted_hosts};
use phoenixmldb_access::{Grant, Permission, Permissions, roles};
use phoenixmldb_types::access::{Access, User};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

fn refuse<T>(refusal: AccessRefusal) -> Result<T, Refusal> {
    Err(Refusal::Access(refusal))
}

fn check_roles(access: &Access, given: &BTreeSet<String>) -> Result<(), Refusal> {
    let is_known = |role: &&String| access.roles.contains_key(*role) || roles::built_in(role).is_some();
    match given.iter().find(|role| !is_known(role)) {
        Some(role) => refuse(AccessRefusal::RoleNotFound(role.clone())),
        None => Ok(()),
    }
}

/// Whether somebody who may change users can sign in.
fn has_admin(access: &Access) -> bool {
    let admin = Permissions::of(&[Permission::Admin]);
    access.users.iter().any(|(name, user)| {
        let can_sign_in = user.password.is_some() || access.keys.values().any(|key| key.user == *name);
        can_sign_in && roles::rights(access, &user.roles).has(admin)
    })
}

fn bounded(what: &str, count: usize, max: usize) -> Result<(), Refusal> {
    if count < max { Ok(()) } else { Err(Refusal::TooMany { what: what.to_owned(), max }) }
}

/// The users of a backup whose names belong to other users here.
#[must_use]
pub fn left_out<'a>(access: &Access, backup: &'a Access) -> Vec<&'a String> {
    let is_other = |(name, user): &(&String, &User)| access.users.get(*name).is_some_and(|known| known != *user);
    backup.users.iter().filter(is_other).map(|(name, _)| name).collect()
}

/// Adds what a backup has, by the rules that hold for each role, user and key.
fn import(access: &mut Access, backup: &Access, now_ms: u64) -> Result<String, Refusal> {
    for (name, grants) in &backup.roles {
        match access.roles.get(name) {
            Some(known) if known == grants => {}
            // What callers without a login may do here was decided here.
            Some(_) if name == roles::ANONYMOUS => {}
            Some(_) => return refuse(AccessRefusal::RoleDiffers(name.clone())),
            None => {
                carry_out(access, &AccessChange::SetRole { name: name.clone(), grants: grants.clone() }, now_ms)?;
            }
        }
    }
    let left_out: BTreeSet<&String> = left_out(access, backup).into_iter().collect();
    let before = access.users.len();
    for (name, user) in &backup.users {
        if !access.users.contains_key(name) {
            bounded("users", access.users.len(), USERS_MAX)?;
            check_roles(access, &user.roles)?;
            access.users.insert(name.clone(), user.clone());
        }
    }
    // One by one, each key would count all others.
    let mut keys: BTreeMap<String, usize> = BTreeMap::new();
    access.keys.values().for_each(|key| *keys.entry(key.user.clone()).or_default() += 1);
    for (id, key) in &backup.keys {
        if access.keys.contains_key(id) || left_out.contains(&key.user) {
            continue;
        }
        if !backup.users.contains_key(&key.user) {
            return refuse(AccessRefusal::UserNotFound(key.user.clone()));
        }
        let count = keys.entry(key.user.clone()).or_default();
        bounded("keys of this user", *count, KEYS_PER_USER_MAX)?;
        *count += 1;
        access.keys.insert(id.clone(), key.clone());
    }
    providers::import(access, backup)?;
    if let (Some(hosts), Some(saved)) = (&mut access.hosts, &backup.hosts) {
        trusted_hosts::allow(hosts, &saved.networks)?;
    }
    if !access.users.is_empty() {
        access.requires_login |= backup.requires_login;
        if access.transaction_key.0.is_empty() {
            access.transaction_key = backup.transaction_key.clone();
        }
    }
    Ok(format!("{} users of a backup added", access.users.len() - before))
}

/// Carries out a change, and returns the event that tells of it.
fn carry_out(access: &mut Access, change: &AccessChange, now_ms: u64) -> Result<String, Refusal> {
    let names = |roles: &BTreeSet<String>| roles.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    Ok(match change {
        AccessChange::AddUser { name, password, roles, transaction_key } => {
            bounded("users", access.users.len(), USERS_MAX)?;
            check_roles(access, roles)?;
            match access.users.get(name) {
                // The same attempt, sent again after a lost answer: the hash of a password is never the same twice.
                Some(known) if known.password == *password && known.roles == *roles => return Ok(String::new()),
                Some(_) => return refuse(AccessRefusal::UserExists(name.clone())),
                None => {}
            }
            if access.transaction_key.0.is_empty() {
                access.transaction_key = transaction_key.clone();
            }
            let user = User { password: password.clone(), roles: roles.clone(), since_ms: now_ms };
            access.users.insert(name.clone(), user);
            format!("user {name} added, with the roles: {}", names(roles))
        }
        AccessChange::SetUser { name, password, roles } => {
            roles.iter().try_for_each(|roles| check_roles(access, roles))?;
            let Some(user) = access.users.get_mut(name) else {
                return refuse(AccessRefusal::UserNotFound(name.clone()));
            };
            if password.is_some() {
                user.password.clone_from(password);
            }
            match roles {
                Some(roles) => {
                    user.roles.clone_from(roles);
                    format!("user {name} has the roles: {}", names(roles))
                }
                None => format!("user {name} has a new password"),
            }
        }
        AccessChange::RemoveUser { name } => {
            let is_last = access.users.remove(name).is_some() && access.users.is_empty();
            // Until the cluster has trusted hosts, the previous release applies the command too, and never refuses.
            if is_last
                && access.hosts.is_some()
                && !access.requires_login
                && access.roles.contains_key(roles::ANONYMOUS)
            {
                return refuse(AccessRefusal::AnonymousIsLimited);
            }
            access.keys.retain(|_, key| key.user != *name);
            if access.users.is_empty() && access.requires_login {
                return refuse(AccessRefusal::LastUser);
            }
            match access.users.is_empty() {
                true => format!("user {name} removed, the last one: trusted hosts may do everything"),
                false => format!("user {name} removed"),
            }
        }
        AccessChange::SetRole { name, grants } => {
            if roles::is_fixed(name) {
                return refuse(AccessRefusal::RoleIsFixed(name.clone()));
            }
            if !access.roles.contains_key(name) {
                bounded("roles", access.roles.len(), ROLES_MAX)?;
            }
            let parsed: Result<Vec<Grant>, _> = grants.iter().map(|grant| Grant::parse(grant)).collect();
            let parsed = match parsed {
                Ok(parsed) => parsed,
                Err(error) => return refuse(AccessRefusal::BadGrant(error.to_string())),
            };
            if name == roles::ANONYMOUS
                && parsed.iter().any(|grant| {
                    [Permission::Admin, Permission::Replicate].iter().any(|it| grant.permissions().has(*it))
                })
            {
                return refuse(AccessRefusal::AnonymousAdmin);
            }
            let shown: Vec<String> = parsed.iter().map(ToString::to_string).collect();
            access.roles.insert(name.clone(), shown.clone());
            format!("role {name} allows: {}", if shown.is_empty() { "nothing".to_owned() } else { shown.join(" ") })
        }
        AccessChange::RemoveRole { name } => {
            let users: Vec<String> = access
                .users
                .iter()
                .filter(|(_, user)| user.roles.contains(name))
                .map(|(user, _)| user.clone())
                .collect();
            if roles::is_fixed(name) {
                return refuse(AccessRefusal::RoleIsFixed(name.clone()));
            }
            // That of callers without a login is built in, and becomes what it was.
            if !users.is_empty() && name != roles::ANONYMOUS {
                return refuse(AccessRefusal::RoleInUse { role: name.clone(), users });
            }
            if name != roles::ANONYMOUS {
                providers::check_unmapped(access, name)?;
            }
            access.roles.remove(name);
            format!("role {name} removed")
        }
        AccessChange::AddKey { id, key } => {
            if !access.users.contains_key(&key.user) {
                return refuse(AccessRefusal::UserNotFound(key.user.clone()));
            }
            let others = access.keys.iter().filter(|(known, other)| *known != id && other.user == key.user).count();
            bounded("keys of this user", others, KEYS_PER_USER_MAX)?;
            access.keys.insert(id.clone(), key.clone());
            format!("key {id} made for user {}", key.user)
        }
        AccessChange::RemoveKey { id } => {
            let user = access.keys.remove(id).map(|key| key.user).unwrap_or_default();
            format!("key {id} of user {user} removed")
        }
        AccessChange::Import { access: backup } => import(access, backup, now_ms)?,
        AccessChange::Hosts(change) => trusted_hosts::change(&mut access.hosts, change)?,
        AccessChange::Provider { name, change } => providers::change(access, name, change)?,
        AccessChange::RequireLogin { required } => {
            if *required && access.users.is_empty() {
                return refuse(AccessRefusal::NoUser);
            }
            access.requires_login = *required;
            match required {
                true => "callers without a login are refused".to_owned(),
                false => "callers without a login have the role anonymous".to_owned(),
            }
        }
    })
}

/// Users, roles and keys after a change, and the event that tells of it.
pub fn changed(before: &Access, change: &AccessChange, now_ms: u64) -> Result<(Access, String), Refusal> {
    let mut access = before.clone();
    let text = carry_out(&mut access, change, now_ms)?;
    if let Some(hosts) = access.hosts.as_mut().filter(|_| !access.users.is_empty()) {
        hosts.is_adopting = false;
    }
    if access.is_open() && !access.providers.is_empty() {
        return refuse(AccessRefusal::ProviderNeedsAdmin);
    }
    if access != *before && !access.users.is_empty() && !has_admin(&access) {
        return refuse(AccessRefusal::NoAdmin);
    }
    Ok((access, text))
}

/// Carries out a change of users, roles or keys. `by` is who asked for it.
pub(crate) fn change(
    state: &mut ClusterState,
    change: &AccessChange,
    by: &str,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let (access, text) = changed(&state.access, change, now_ms)?;
    if access != *state.access {
        // Every member receives the password hashes.
        state.security.admits_named_nodes &= access.is_open();
        state.access = Arc::new(access);
        state.version += 1;
        state.record(now_ms, Level::Info, "access", &text, by);
    }
    Ok(Outcome::Done)
}
