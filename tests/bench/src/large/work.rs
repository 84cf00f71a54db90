//! The directory that holds the data of both systems and the figures, and can outlive a run.

use super::report::System;
use anyhow::{Context, Result, ensure};
use std::fs::File;
use std::path::{Path, PathBuf};

/// Holds the number of documents, identifies a work directory, and is locked during a run.
const MARKER: &str = "documents";

pub(super) struct WorkDirectory {
    pub(super) path: PathBuf,
    _lock: File,
}

impl WorkDirectory {
    /// Accepts a new or empty directory, or one from an earlier run with the same number of documents.
    pub(super) fn open(path: &Path, documents: u32) -> Result<Self> {
        std::fs::create_dir_all(path).with_context(|| format!("creating {}", path.display()))?;
        let path = path.canonicalize()?;
        let name = path.display();
        let marker = path.join(MARKER);
        if !marker.exists() {
            // A load deletes data directories, which must not be somebody else's.
            ensure!(path.read_dir()?.next().is_none(), "{name} is neither empty nor a work directory");
            std::fs::write(&marker, documents.to_string())?;
        }
        let lock = File::open(&marker)?;
        lock.try_lock().with_context(|| format!("another run is using {name}"))?;
        let stored = std::fs::read_to_string(&marker)?;
        ensure!(stored == documents.to_string(), "{name} is for --large {stored}; choose another work directory");
        Ok(Self { path, _lock: lock })
    }

    fn loaded_marker(&self, system: System) -> PathBuf {
        self.path.join(format!("{}.loaded", system.name()))
    }

    /// Whether the last load of the system ran to completion.
    pub(super) fn is_loaded(&self, system: System) -> bool {
        self.loaded_marker(system).exists()
    }

    pub(super) fn set_loaded(&self, system: System, is_loaded: bool) -> Result<()> {
        if is_loaded {
            File::create(self.loaded_marker(system))?;
        } else if self.is_loaded(system) {
            std::fs::remove_file(self.loaded_marker(system))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_mismatched_or_foreign_directory_is_rejected() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("work");
        let error = |path: &Path, documents| WorkDirectory::open(path, documents).err().unwrap().to_string();
        let work = WorkDirectory::open(&path, 20_000).unwrap();
        assert!(error(&path, 20_000).contains("another run"));
        drop(work);
        assert!(error(&path, 30_000).contains("is for --large 20000"));
        assert!(error(parent.path(), 20_000).contains("neither empty nor"));
        WorkDirectory::open(&path, 20_000).unwrap();
    }
}
