//! Users, roles and keys of a cluster, as every node knows them: plain data. What they allow is decided in
//! `controlplane/access`.
//!
//! They are part of the [cluster map](crate::cluster_map), so every node can check a login while no controller runs.

use crate::provider::Provider;
use crate::trusted_hosts::TrustedHosts;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A hash of a password or of a key, or another value that no log may show.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct User {
    /// Hash of the password, with its method: `$argon2id$…`, or `$2b$…` from a file of the original product. `None`: the
    /// user signs in with keys only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Hidden>,
    /// Names of the user's roles.
    #[serde(default)]
    pub roles: BTreeSet<String>,
    /// When the user was added, in milliseconds since 1970.
    #[serde(default)]
    pub since_ms: u64,
}

/// A key, with which a program signs in as a user.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Key {
    /// Name of the user.
    pub user: String,
    /// SHA-256 of the key's secret part, in hexadecimal digits.
    pub hash: Hidden,
    /// When the key was made, in milliseconds since 1970.
    pub since_ms: u64,
    /// When the key ends, in milliseconds since 1970. `None`: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_ms: Option<u64>,
}

/// Who may use the cluster, and for what. Without users, every trusted host may do everything.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// Users by name, in small letters.
    pub users: BTreeMap<String, User>,
    /// Grants of the roles that are not built in, as `role set` takes them.
    pub roles: BTreeMap<String, Vec<String>>,
    /// Keys by the part of them that is no secret.
    pub keys: BTreeMap<String, Key>,
    /// Callers without a login are refused. Otherwise they have the role `anonymous`.
    pub requires_login: bool,
    /// With it, ids of transactions prove who has begun them. Made with the first user.
    pub transaction_key: Hidden,
    /// Where requests without credentials may come from. `None` until the cluster supports
    /// [`Feature::SecureDefaults`](crate::Feature::SecureDefaults).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts: Option<TrustedHosts>,
    /// Identity providers by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub providers: BTreeMap<String, Provider>,
    /// The issuers of removed providers by name. Versions and stored results still name their users, so no other issuer gets the name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub former_issuers: BTreeMap<String, String>,
}

impl Access {
    /// Whether there is no user yet, so that permissions are not checked.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.users.is_empty()
    }

    /// Whether nothing was ever set. Then maps and snapshots look as they did before there were users.
    #[must_use]
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_not_shown() {
        let user = User { password: Some(Hidden("$argon2id$secret".to_owned())), ..User::default() };
        assert!(!format!("{user:?}").contains("secret"));
    }
}
