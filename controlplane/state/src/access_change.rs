//! What can be changed about users, roles and keys, and why a change is refused.

use phoenixmldb_types::access::{Access, Hidden, Key};
use phoenixmldb_types::provider::{Discovery, ProviderSettings};
use phoenixmldb_types::{Code, Network, TrustedHosts};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A change of who may do what. Names are in the form that [`phoenixmldb_access::names::name`] gives them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AccessChange {
    AddUser {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        password: Option<Hidden>,
        roles: BTreeSet<String>,
        /// Random. The first user's becomes that of the cluster.
        transaction_key: Hidden,
    },
    /// Changes a user; what is absent stays.
    SetUser {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        password: Option<Hidden>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        roles: Option<BTreeSet<String>>,
    },
    /// Removes a user with all keys. What is gone already stays gone: calls are repeated after a lost answer.
    RemoveUser {
        name: String,
    },
    /// Gives a role these grants, and no others. A new role is created.
    SetRole {
        name: String,
        grants: Vec<String>,
    },
    RemoveRole {
        name: String,
    },
    /// Adds a key, or replaces the one with this id.
    AddKey {
        id: String,
        key: Key,
    },
    RemoveKey {
        id: String,
    },
    /// From now on callers without a login are refused, or let in again with the role `anonymous`.
    RequireLogin {
        required: bool,
    },
    /// Adds the users, roles and keys of a backup. Replaces nothing: a user whose name another one has is left out, with all
    /// keys. Logins are required afterwards if they were in the backup.
    Import {
        access: Access,
    },
    /// Changes the trusted hosts.
    Hosts(HostChange),
    /// Changes an identity provider.
    Provider {
        name: String,
        change: ProviderChange,
    },
}

/// A change of one identity provider.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProviderChange {
    /// Adds it, or replaces all but its mappings.
    Set(Box<(ProviderSettings, Discovery)>),
    /// A node has fetched something new from it.
    Discover(Discovery),
    /// Replaces the roles of a group. Without any, the mapping is removed.
    Map {
        group: String,
        roles: BTreeSet<String>,
    },
    Remove,
}

/// A change of the hosts from which requests need no credentials.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HostChange {
    /// Creates the list, unless the cluster has one.
    Begin(TrustedHosts),
    Allow(BTreeSet<Network>),
    Disallow(BTreeSet<Network>),
    /// Precedes a write to a cluster that is adopting hosts.
    Adopt {
        /// The host that writes, unless it is trusted already.
        host: Option<IpAddr>,
        /// The write may store a document, which ends the adoption.
        is_last: bool,
    },
}

impl AccessChange {
    /// The user, the role or the key that is changed.
    #[must_use]
    pub fn about(&self) -> &str {
        match self {
            Self::AddUser { name, .. }
            | Self::SetUser { name, .. }
            | Self::RemoveUser { name }
            | Self::SetRole { name, .. }
            | Self::Provider { name, .. }
            | Self::RemoveRole { name } => name,
            Self::AddKey { id, .. } | Self::RemoveKey { id } => id,
            Self::RequireLogin { required: true } => "login",
            Self::RequireLogin { required: false } => "no login",
            Self::Import { .. } => "users of a backup",
            Self::Hosts(_) => "trusted hosts",
        }
    }
}

/// Why a change of users, roles or keys is refused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum AccessRefusal {
    #[error("user {0:?} already exists")]
    UserExists(String),
    #[error("user {0:?} does not exist")]
    UserNotFound(String),
    #[error("role {0:?} does not exist")]
    RoleNotFound(String),
    #[error("API key {0:?} does not exist")]
    KeyNotFound(String),
    #[error("role {0:?} is built in and cannot be changed")]
    RoleIsFixed(String),
    #[error("role {role:?} is assigned to {}", users.join(", "))]
    RoleInUse { role: String, users: Vec<String> },
    /// Users of the backup would get other rights than they had.
    #[error("role {0:?} has different permissions in this cluster and in the backup")]
    RoleDiffers(String),
    /// The grant, and what is wrong with it.
    #[error("{0}")]
    BadGrant(String),
    /// Callers without a login have the role `anonymous`, which may not be the one to let others in.
    #[error("the anonymous role cannot have the admin permission, or replicate")]
    AnonymousAdmin,
    /// Nobody could change users any more.
    #[error("this would leave no user who has the admin permission and can log in")]
    NoAdmin,
    #[error("the cluster has no users yet")]
    NoUser,
    #[error("this cluster requires authentication, and no user would be able to log in")]
    LastUser,
    /// A cluster without users checks no permissions.
    #[error("without users, the limits of the anonymous role would no longer apply")]
    AnonymousIsLimited,
    #[error("the cluster does not have a list of trusted hosts yet")]
    NoTrustedHosts,
    /// The adoption of hosts has ended.
    #[error("{0} is not a trusted host")]
    UntrustedHost(IpAddr),
    #[error("{host} would remain trusted as part of {network}")]
    HostIsCovered { host: Network, network: Network },
    #[error("a node must present a join token once the cluster has users")]
    NodesNeedTokens,
    #[error("identity provider {0:?} does not exist")]
    ProviderNotFound(String),
    #[error("the name {name:?} belongs to the issuer {issuer:?}, whose users would be confused with those of another")]
    ProviderNameTaken { name: String, issuer: String },
    #[error("identity provider {0:?} already has this issuer")]
    IssuerTaken(String),
    #[error("role {role:?} is mapped to group {group:?} of identity provider {provider:?}")]
    RoleIsMapped { role: String, provider: String, group: String },
    /// A cluster without local users checks no permissions, and nobody could repair a provider.
    #[error("a cluster with an identity provider needs a local administrator")]
    ProviderNeedsAdmin,
}

impl AccessRefusal {
    #[must_use]
    pub const fn code(&self) -> Code {
        match self {
            Self::UserNotFound(_)
            | Self::RoleNotFound(_)
            | Self::KeyNotFound(_)
            | Self::ProviderNotFound(_)
            | Self::BadGrant(_) => Code::InvalidArgument,
            Self::UserExists(_)
            | Self::RoleIsFixed(_)
            | Self::RoleInUse { .. }
            | Self::RoleDiffers(_)
            | Self::AnonymousAdmin
            | Self::NoAdmin
            | Self::NoUser
            | Self::LastUser
            | Self::AnonymousIsLimited
            | Self::NoTrustedHosts
            | Self::HostIsCovered { .. }
            | Self::ProviderNameTaken { .. }
            | Self::IssuerTaken(_)
            | Self::RoleIsMapped { .. }
            | Self::ProviderNeedsAdmin
            | Self::NodesNeedTokens => Code::Refused,
            Self::UntrustedHost(_) => Code::PermissionDenied,
        }
    }

    /// What to type next.
    #[must_use]
    pub fn help(&self) -> String {
        match self {
            Self::UserExists(name) => {
                format!("phoenixmldb-cluster user set {name} --role ROLE, or: phoenixmldb-cluster user reset {name}")
            }
            Self::UserNotFound(_) => "phoenixmldb-cluster user ls".to_owned(),
            Self::RoleNotFound(_) | Self::RoleIsFixed(_) => "phoenixmldb-cluster role ls".to_owned(),
            Self::KeyNotFound(_) => "phoenixmldb-cluster key ls".to_owned(),
            Self::RoleInUse { users, .. } => {
                let user = users.first().map(String::as_str).unwrap_or_default();
                format!("assign them other roles first: phoenixmldb-cluster user set {user} --role ROLE")
            }
            Self::RoleDiffers(role) => format!("phoenixmldb-cluster role rm {role}"),
            Self::BadGrant(_) => "phoenixmldb-cluster role set --help".to_owned(),
            Self::AnonymousAdmin => {
                "grant it to a user instead: phoenixmldb-cluster user add NAME --role admin".to_owned()
            }
            Self::ProviderNotFound(_) | Self::IssuerTaken(_) => "phoenixmldb-cluster oidc ls".to_owned(),
            Self::ProviderNameTaken { .. } => "choose another name for the provider".to_owned(),
            Self::RoleIsMapped { provider, group, .. } => {
                format!("phoenixmldb-cluster oidc map {} --none", phoenixmldb_types::shell::operands([provider, group]))
            }
            Self::NoAdmin | Self::NoUser | Self::ProviderNeedsAdmin => {
                "phoenixmldb-cluster user add NAME --role admin".to_owned()
            }
            Self::LastUser => "phoenixmldb-cluster secure login --undo".to_owned(),
            Self::AnonymousIsLimited => "to lift them, run: phoenixmldb-cluster role rm anonymous".to_owned(),
            Self::NoTrustedHosts => "retry shortly; check with: phoenixmldb-cluster status".to_owned(),
            Self::UntrustedHost(host) => format!("on a node, run: phoenixmldb-cluster allow {host}"),
            Self::HostIsCovered { network, .. } => {
                format!("run phoenixmldb-cluster allow --undo {network}, and then allow the hosts that should stay")
            }
            Self::NodesNeedTokens => "phoenixmldb-cluster token --for NODE".to_owned(),
        }
    }
}
