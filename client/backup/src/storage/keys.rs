//! Creates the key files of encrypted backups.

use super::new_file::NewFile;
use crate::encryption::KeyPair;
use crate::job::{Cause, JobError};
use std::io::Write;
use std::path::Path;

/// Writes a new secret key to a file that only its owner can read, and returns the public key.
pub fn create_key(file: &Path) -> Result<String, JobError> {
    if file.symlink_metadata().is_ok() || super::pipes::is_dash(file) {
        let why = format!("{} is not a new file, and a key never replaces one", file.display());
        return Err(JobError::new(Cause::Failed, why).next("choose another file name"));
    }
    let KeyPair { public_key, identity_file } = KeyPair::generate();
    let new = NewFile::create(file, false)?;
    new.file().write_all(identity_file.as_bytes()).map_err(|error| JobError::io(&error))?;
    new.publish(false)?;
    Ok(public_key)
}
