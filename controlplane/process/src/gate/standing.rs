//! Decides what the host of a caller without credentials is to the cluster, and what the call means for an empty cluster.
//! Pure: `hosts.rs` acts on it.

use phoenixmldb_access::{Need, Permission};
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::AccessRefusal;
use phoenixmldb_types::{Access, Code, Connection};
use std::net::IpAddr;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Standing {
    /// It is not served without credentials.
    Stranger,
    /// It is on a private network, and is served while the cluster is empty.
    Guest(IpAddr),
    Trusted,
}

/// The standing of a caller. `is_member` tells the hosts of the members.
pub(super) fn standing(access: &Access, by: &Connection, is_member: impl Fn(IpAddr) -> bool) -> Standing {
    let (Some(origin), hosts) = (by.origin(), access.hosts.as_ref()) else { return Standing::Stranger };
    if origin.is_loopback() || hosts.is_some_and(|hosts| hosts.contains(origin)) || is_member(origin) {
        Standing::Trusted
    } else if by.is_near() && hosts.is_none_or(|hosts| hosts.is_adopting) {
        Standing::Guest(origin)
    } else {
        Standing::Stranger
    }
}

/// Whether any private host may make this request without credentials. These pages contain no names and no values.
pub(super) fn is_open_to_private_hosts(path: &str, by: &Connection) -> bool {
    matches!(path, "/metrics" | "/cluster/metrics" | "/ready") && by.is_near() && by.origin().is_some()
}

/// What a call can do to an empty cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    None,
    /// It would return documents if there were any.
    Reads,
    Changes,
    /// It can store the first document.
    Stores,
}

pub(super) fn effect(path: &str, needed: Need) -> Effect {
    let (Need::Cluster(needed) | Need::Container(needed)) = needed else { return Effect::None };
    let needs_any = |permissions: &[Permission]| permissions.iter().any(|permission| needed.has(*permission));
    // Clients send a query there once they know that it is updating.
    if needed.has(Permission::Put) || path.ends_with("/TransactionExecute") || path.ends_with("/FollowPrimary") {
        Effect::Stores
    } else if needs_any(&[
        Permission::Delete,
        Permission::Container,
        Permission::Operate,
        Permission::Admin,
        Permission::Replicate,
    ]) {
        Effect::Changes
    } else if needs_any(&[Permission::Get, Permission::Query]) {
        Effect::Reads
    } else {
        Effect::None
    }
}

/// The error for a stranger. If the cluster has users, its code makes clients and browsers ask for credentials.
pub(super) fn refusal(access: &Access, by: &Connection) -> PublicError {
    let proxy = by.remote.ip();
    let (message, help) = match by.origin() {
        Some(origin) => (AccessRefusal::UntrustedHost(origin).to_string(), AccessRefusal::UntrustedHost(origin).help()),
        None if by.has_unlisted_proxy => (
            format!("the request was forwarded by {proxy}, which is not a trusted proxy"),
            format!("start the nodes with --trusted-proxies {proxy}, so that they can check the client's address"),
        ),
        None => (
            format!("the proxy at {proxy} did not report the client's address"),
            "configure the proxy to send X-Forwarded-For".to_owned(),
        ),
    };
    if access.is_open() {
        return PublicError::new(Code::PermissionDenied, message).help(help);
    }
    PublicError::new(Code::Unauthenticated, format!("authentication is required, because {message}"))
        .help(format!("log in with phoenixmldb-cluster login NAME; or, as an administrator, {help}"))
}

#[cfg(test)]
#[path = "standing_test.rs"]
mod tests;
