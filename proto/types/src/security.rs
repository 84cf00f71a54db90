//! How closed a cluster is, and whose certificates its nodes trust. Every node has this with the cluster map.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The steps from an open cluster to a closed one. Each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SecurityLevel {
    /// Nothing is encrypted. A cluster leaves this level and the next one as it bootstraps.
    #[default]
    Open,
    /// Nodes encrypt what they send each other, and clients may.
    Tls,
    /// Only nodes with a certificate of the cluster are taken for nodes.
    Peers,
    /// Users have to sign in.
    Login,
    /// Clients have to encrypt.
    Clients,
}

impl SecurityLevel {
    /// All levels, the most open one first.
    pub const ALL: [Self; 5] = [Self::Open, Self::Tls, Self::Peers, Self::Login, Self::Clients];

    /// The word for it in commands, logs and events.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Tls => "tls",
            Self::Peers => "peers",
            Self::Login => "login",
            Self::Clients => "clients",
        }
    }
}

impl fmt::Display for SecurityLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for SecurityLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(text.trim()));
        known.ok_or_else(|| {
            format!("{text:?} is not a security level; expected one of {}", Self::ALL.map(Self::name).join(", "))
        })
    }
}

/// The security of a cluster, as its control group has agreed on it. There are no secrets in it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Security {
    /// How closed the cluster is.
    pub level: SecurityLevel,
    /// Certificates of the authorities that sign nodes, in PEM form, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_authorities: Vec<String>,
    /// Certificates of the authorities that sign users, in PEM form, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub user_authorities: Vec<String>,
    /// What another authority says of one that signs nodes, and the certificates from there towards a root, in PEM form.
    /// Nodes show them to clients, and trust nobody because of them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub chain: String,
    /// Although nodes need certificates, one whose host the operator has named gets its first without a join token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admits_named_nodes: bool,
}

impl Security {
    /// Whether no node can join without a token.
    #[must_use]
    pub fn needs_join_token(&self) -> bool {
        self.level >= SecurityLevel::Peers && !self.admits_named_nodes
    }

    /// Whether the cluster is as it was formed. Then maps and snapshots leave all of this out.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_ordered_and_named() {
        for pair in SecurityLevel::ALL.windows(2) {
            assert!(pair[0] < pair[1]);
        }
        for level in SecurityLevel::ALL {
            assert_eq!(level.name().to_uppercase().parse(), Ok(level));
            assert_eq!(serde_json::to_string(&level).unwrap(), format!("\"{level}\""));
        }
        assert!("closed".parse::<SecurityLevel>().unwrap_err().contains("open, tls, peers, login, clients"));
    }
}
