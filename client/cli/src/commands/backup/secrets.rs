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
    /// Include users, roles and API keys, which are encrypted with a passphrase in the backup; admins only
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

    /// The users of the cluster, encrypted. `None`: they are not wanted.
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
        let exported = client.export_access().await?;
        Ok(Some(Secrets::encrypt(&exported, &passphrase, uuid::Uuid::new_v4().into_bytes()).map_err(JobError::from)?))
    }

    /// The users of a backup, as the cluster takes them. `None`: they are not wanted. Errors: the backup has none, or the
    /// passphrase is wrong.
    pub(crate) fn open(&self, global: &Global, manifest: &Manifest) -> Result<Option<Vec<u8>>, CliError> {
        if !self.with_secrets {
            return Ok(None);
        }
        let Some(secrets) = &manifest.secrets else {
            let why = "the backup was taken without --with-secrets and contains no users";
            return Err(CliError::new(Exit::Failed, why).next("omit --with-secrets"));
        };
        let passphrase = match &self.passphrase_file {
            Some(file) => read(FLAG, file)?,
            None => global.ask_for(FLAG, "Backup passphrase: ")?,
        };
        Ok(Some(secrets.decrypt(&passphrase).map_err(JobError::from)?))
    }
}
