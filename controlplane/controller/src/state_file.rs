//! Where a controller keeps its state between restarts.

use fs_err as fs;
use phoenixmldb_raft::durable_file::write_durably;
use std::fmt;
use std::io::{ErrorKind, Result};
use std::path::{Path, PathBuf};

/// The name of the file in the data directory.
pub const STATE_FILE: &str = "control.state";

/// Displays as the name by which errors refer to it.
pub trait StateFile: fmt::Display + Send + Sync {
    /// `None` if there is no file.
    fn read(&self) -> Result<Option<Vec<u8>>>;

    /// Replaces the content atomically. It is durable when this returns.
    fn write(&self, bytes: &[u8]) -> Result<()>;

    /// Does nothing if there is no file.
    fn remove(&self) -> Result<()>;
}

pub struct DiskFile(PathBuf);

impl DiskFile {
    #[must_use]
    pub fn in_directory(data: &Path) -> Self {
        Self(data.join(STATE_FILE))
    }
}

impl fmt::Display for DiskFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

fn if_exists<T>(done: Result<T>) -> Result<Option<T>> {
    match done {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        done => done.map(Some),
    }
}

impl StateFile for DiskFile {
    fn read(&self) -> Result<Option<Vec<u8>>> {
        if_exists(fs::read(&self.0))
    }

    fn write(&self, bytes: &[u8]) -> Result<()> {
        write_durably(&self.0, bytes)
    }

    fn remove(&self) -> Result<()> {
        if_exists(fs::remove_file(&self.0)).map(drop)
    }
}
