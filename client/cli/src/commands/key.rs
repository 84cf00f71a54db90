//! `key`: programs sign in with a key instead of a password.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::save;
use crate::global::Global;
use crate::table::{day, table};
use std::path::PathBuf;
use std::time::Duration;

/// Manage API keys and client certificates
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster key create importer
  phoenixmldb-cluster key ls")]
pub(crate) enum Key {
    /// Create an API key for a user and print it; the key is shown only once
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster key create importer
  phoenixmldb-cluster key create importer --days 90")]
    Create {
        // Not `user`, which is the flag of every command.
        /// User that the key authenticates
        #[arg(value_name = "USER")]
        owner: String,
        /// Validity period, in days or with a unit such as 12h [default: until revoked]
        #[arg(long, value_name = "DAYS", value_parser = crate::values::days)]
        days: Option<Duration>,
    },
    /// Create a client certificate for a user, as an alternative to an API key
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster key certificate importer --to importer.pem
  phoenixmldb-cluster key certificate importer --to importer.pem --json

The file contains the certificate and its private key. The certificate is valid
for one year and requires TLS:
  phoenixmldb-cluster whoami --tls-ca ca.crt --tls-cert importer.pem --tls-key importer.pem")]
    Certificate {
        /// User that the certificate authenticates
        #[arg(value_name = "USER")]
        owner: String,
        /// File to write
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Revoke an API key
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster key rm 5f0c9a7b21d4
  phoenixmldb-cluster key rm 5f0c9a7b21d4 --json")]
    Rm {
        /// Key ID, as shown by `key ls`: the part of the key between the two underscores
        id: String,
    },
    /// List API keys, without their secrets
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster key ls
  phoenixmldb-cluster key ls --json")]
    Ls,
}

impl Command for Key {
    fn aim(&self) -> String {
        match self {
            Self::Create { owner, .. } => format!("create an API key for {owner}"),
            Self::Certificate { owner, .. } => format!("create a certificate for {owner}"),
            Self::Rm { id } => format!("revoke API key {id}"),
            Self::Ls => "list API keys".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let missing = match self {
            Self::Create { owner, days: valid } => {
                let made = client.create_key(&owner, valid).await?;
                if out.json() {
                    out.value("Key", &serde_json::json!({ "id": made.id, "key": made.key }))?;
                } else {
                    out.line(&made.key)?;
                }
                made.missing_nodes
            }
            Self::Certificate { owner, to } => {
                let made = client.create_certificate(&owner).await?;
                save(&to, made.as_bytes(), true)?;
                if out.json() {
                    out.value("Certificate", &serde_json::json!({ "user": owner, "file": to }))?;
                }
                return Ok(Exit::Ok);
            }
            Self::Rm { id } => client.remove_key(&id).await?,
            Self::Ls => {
                let keys = client.list_keys().await?;
                if out.json() {
                    out.value("KeyList", &keys)?;
                    return Ok(Exit::Ok);
                }
                let mut rows = vec![["KEY", "USER", "CREATED", "EXPIRES"].map(str::to_owned).to_vec()];
                rows.extend(keys.into_iter().map(|key| {
                    let ends = key.ends_ms.map_or_else(|| Some("never".to_owned()), day).unwrap_or_default();
                    vec![key.id, key.user, day(key.since_ms).unwrap_or_default(), ends]
                }));
                out.text(&table(&rows))?;
                return Ok(Exit::Ok);
            }
        };
        Ok(out.missing(&missing))
    }
}
