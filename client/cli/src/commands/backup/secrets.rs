//! The users, roles and keys that releases up to 0.6.0 put into a backup on request, encrypted with a passphrase.

use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::secrets::read;
use phoenixmldb_backup::Manifest;
use phoenixmldb_backup::job::JobError;
use std::path::{Path, PathBuf};

const FLAG: &str = "--passphrase-file";

#[derive(clap::Args)]
pub(crate) struct SecretFlags {
    /// Fail unless the backup has users
    #[arg(long, hide = true, conflicts_with = "data_only")]
    with_secrets: bool,
    /// File with the passphrase of a backup that release 0.6.0 or earlier took with --with-secrets, or - for standard input [default: prompt]
    #[arg(long, value_name = "FILE", conflicts_with = "data_only")]
    passphrase_file: Option<PathBuf>,
}

impl SecretFlags {
    pub(crate) fn passphrase_file(&self) -> Option<&Path> {
        self.passphrase_file.as_deref()
    }

    /// The encrypted users of a backup, if it has any. They say how its containers were protected, so no restore may ignore them.
    /// Error: the passphrase is missing or wrong.
    pub(crate) fn open(&self, global: &Global, manifest: &Manifest) -> Result<Option<Vec<u8>>, CliError> {
        let Some(secrets) = &manifest.secrets else {
            if self.with_secrets && manifest.configuration.as_ref().is_none_or(|saved| saved.access.users.is_empty()) {
                return Err(CliError::new(Exit::Failed, "the backup contains no users").next("omit --with-secrets"));
            }
            return Ok(None);
        };
        let passphrase = match &self.passphrase_file {
            Some(file) => read(FLAG, file)?,
            None => global.ask_for(FLAG, "Backup passphrase: ").map_err(|error| {
                error.next("the users in this backup are encrypted: add --passphrase-file FILE, or --data-only to do without them")
            })?,
        };
        Ok(Some(secrets.decrypt(&passphrase).map_err(JobError::from)?))
    }
}
