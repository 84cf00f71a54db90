//! The keys with which archives are encrypted and decrypted, and `backup keygen`.

use super::interruption::INTERRUPTED;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_backup::BackupError;
use phoenixmldb_backup::encryption::{Identities, Recipients, has_secret_key};
use phoenixmldb_backup::limits::KEY_FILE_BYTES_MAX;
use phoenixmldb_backup::storage::{Storage, create_key};
use serde_json::json;
use std::io::Read;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub(crate) struct IdentityFlags {
    /// File with the secret age key of encrypted backups; repeatable
    #[arg(long = "identity", value_name = "FILE")]
    files: Vec<PathBuf>,
}

fn invalid(flag: &str, error: &BackupError) -> CliError {
    CliError::usage(format!("{flag}: {error}")).next(error.help())
}

/// The text of a key file, which Windows tools may have saved as UTF-16.
fn read(flag: &str, file: &Path) -> Result<String, CliError> {
    if has_secret_key(&file.to_string_lossy()) {
        let why = format!("{flag}: a secret key must not be given on the command line");
        return Err(CliError::usage(why).next("pass the public key to --encrypt-to, and a file to --identity"));
    }
    let mut bytes = Vec::new();
    let read = fs_err::File::open(file).and_then(|file| file.take(KEY_FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    let unusable = |why: String| {
        CliError::usage(format!("{flag}: {why}"))
            .next("specify a key file; see: phoenixmldb-cluster help backup keygen")
    };
    if read.map_err(|error| unusable(error.to_string()))? as u64 > KEY_FILE_BYTES_MAX {
        return Err(unusable(format!("{} exceeds {KEY_FILE_BYTES_MAX} bytes", file.display())));
    }
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

impl IdentityFlags {
    pub(super) fn storage(&self, global: &Global) -> Result<Storage, CliError> {
        let mut identities = Identities::default();
        for file in &self.files {
            let text = read("--identity", file)?;
            identities.add(&text).map_err(|error| invalid(&format!("--identity {}", file.display()), &error))?;
        }
        Ok(Storage::new(identities, global.timeout, &INTERRUPTED))
    }
}

/// Each value is a public key, or a file of them.
pub(super) fn recipients(values: &[String]) -> Result<Recipients, CliError> {
    const FLAG: &str = "--encrypt-to";
    let mut recipients = Recipients::default();
    for value in values {
        let is_key = value.trim().to_ascii_lowercase().starts_with("age1") && !Path::new(value).exists();
        let text = if is_key { value.clone() } else { read(FLAG, Path::new(value))? };
        recipients.add(&text).map_err(|error| invalid(FLAG, &error))?;
    }
    Ok(recipients)
}

pub(super) fn generate(out: &Out, file: &Path) -> Result<Exit, CliError> {
    let public_key = create_key(file)?;
    if out.json() {
        out.value("BackupKey", &json!({ "file": file.display().to_string(), "publicKey": public_key }))?;
    } else {
        out.line(&public_key)?;
        out.note(&format!("keep a copy of {} off site: without it, the backups cannot be restored", file.display()));
    }
    Ok(Exit::Ok)
}
