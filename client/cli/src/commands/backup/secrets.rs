//! `--with-secrets`: users, roles and keys go into a backup, and come back from it, encrypted with a passphrase.

use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::secrets::read;
use phoenixmldb_access::password::PASSWORD_BYTES_MIN;
use phoenixmldb_backup::job::JobError;
use phoenixmldb_backup::{Manifest, Secrets};
use phoenixmldb_client::Client;
use phoenixmldb_status::format::plural;
use std::path::{Path, PathBuf};

const FLAG: &str = "--passphrase-file";

#[derive(clap::Args)]
pub(crate) struct SecretFlags {
    /// Use a passphrase for the users, password hashes, roles and API keys in the backup; admins only
    #[arg(long)]
    with_secrets: bool,
    /// File containing the passphrase, or - for standard input [default: prompt]
    #[arg(long, value_name = "FILE", requires = "with_secrets")]
    passphrase_file: Option<PathBuf>,
}

impl SecretFlags {
    pub(crate) fn passphrase_file(&self) -> Option<&Path> {
        self.passphrase_file.as_deref()
    }

    /// The users of the cluster, encrypted. `None`: no passphrase is to protect them.
    pub(super) async fn take(&self, global: &Global, client: &Client) -> Result<Option<Secrets>, CliError> {
        if !self.with_secrets {
            return Ok(None);
        }
        let passphrase = global.new_secret("passphrase", FLAG, self.passphrase_file.as_deref())?;
        if passphrase.len() < PASSWORD_BYTES_MIN {
            let why =
                format!("the passphrase has {}; the minimum is {PASSWORD_BYTES_MIN}", plural(passphrase.len(), "byte"));
            return Err(CliError::usage(why).next("use three or four unrelated words"));
        }
        // Only an administrator may list users. For anybody else, the export would succeed without the password hashes.
        client.list_users().await?;
        let exported = client.export_access().await?;
        Ok(Some(Secrets::encrypt(&exported, &passphrase, uuid::Uuid::new_v4().into_bytes()).map_err(JobError::from)?))
    }

    /// The encrypted users of a backup, if the restore needs them. One container needs only the protection, which backups of earlier
    /// releases do not record elsewhere. Error: the passphrase is missing or wrong.
    pub(crate) fn open(
        &self,
        global: &Global,
        manifest: &Manifest,
        is_whole: bool,
    ) -> Result<Option<Vec<u8>>, CliError> {
        let Some(secrets) = &manifest.secrets else {
            if self.with_secrets && manifest.configuration.as_ref().is_none_or(|saved| saved.access.users.is_empty()) {
                return Err(CliError::new(Exit::Failed, "the backup contains no users").next("omit --with-secrets"));
            }
            return Ok(None);
        };
        if !is_whole && manifest.configuration.is_some() {
            return Ok(None);
        }
        let passphrase = match &self.passphrase_file {
            Some(file) => read(FLAG, file)?,
            None => global.ask_for(FLAG, "Backup passphrase: ").map_err(|error| {
                error.next(
                    "the users in this backup are encrypted: add --with-secrets --passphrase-file FILE, or --data-only to do without them",
                )
            })?,
        };
        Ok(Some(secrets.decrypt(&passphrase).map_err(JobError::from)?))
    }
}
