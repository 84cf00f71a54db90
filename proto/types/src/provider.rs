//! OpenID Connect identity providers, as every node knows them.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The group that every user of a provider is in.
pub const EVERYBODY: &str = "*";

/// What an administrator has configured.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderSettings {
    /// The exact value of the `iss` claim.
    pub issuer: String,
    /// A value that the `aud` claim must have.
    pub audience: String,
    /// The public client of the console and the command line. Empty if only programs sign in.
    pub client_id: String,
    /// The claim with the groups: a name, or a JSON pointer.
    pub roles_claim: String,
    /// The claim that identifies a user for good.
    pub subject_claim: String,
    /// The claim with a name for display.
    pub name_claim: String,
    /// What the console and the command line ask for.
    pub scopes: Vec<String>,
    /// Further parameters of their authorization requests.
    pub login_parameters: BTreeMap<String, String>,
    /// Users present ID tokens instead of access tokens.
    pub id_tokens: bool,
    /// The CA certificates of its HTTPS server, in PEM format. Empty: those of the system.
    pub ca: String,
}

/// What a provider publishes about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs)] // named as in the discovery document; empty if the provider has none
pub struct Discovery {
    pub authorization_endpoint: String,
    pub token_endpoint: String,
    pub device_authorization_endpoint: String,
    /// Its public signing keys, as JSON Web Keys, by key ID. Several can lack an ID.
    pub keys: BTreeSet<(String, String)>,
}

/// A provider whose users may sign in.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs)]
pub struct Provider {
    pub settings: ProviderSettings,
    pub discovery: Discovery,
    /// The roles of each group.
    pub mappings: BTreeMap<String, BTreeSet<String>>,
}

/// The provider in the ID of a user, `PROVIDER:SUBJECT`. `None` for a local user, whose name has no colon.
#[must_use]
pub fn provider_of(user: &str) -> Option<&str> {
    user.split_once(':').map(|(provider, _)| provider)
}
