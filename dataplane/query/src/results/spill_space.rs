//! Disk space for the temporary files of queries and HTTP responses.
//!
//! The files have no name, so the operating system reclaims them when a query ends or the process dies.

use crate::limits::{SPILL_FREE_BYTES_MAX, SPILL_FREE_BYTES_MIN, SPILL_FREE_PERCENT};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_runtime::memory_pool::{MemoryPool, MemoryReservation};
use phoenixmldb_xdm::budget::bytes_text;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

/// Where the queries of a node spill, and how much they have spilled.
pub struct SpillSpace {
    directory: PathBuf,
    bytes_max: u64,
    used: Arc<MemoryPool>,
}

/// A temporary file. Its methods block.
pub struct SpillFile {
    space: Arc<SpillSpace>,
    file: File,
    length: MemoryReservation,
}

fn io_error(error: &std::io::Error) -> CoordinatorError {
    CoordinatorError::QueryLimit { what: format!("the temporary file of the query is unusable: {error}") }
}

/// Whether a disk can take more bytes without coming close to the point at which the node stops accepting writes.
fn has_room(free_bytes: u64, total_bytes: u64, more_bytes: u64) -> bool {
    let kept = (total_bytes / 100 * SPILL_FREE_PERCENT).clamp(SPILL_FREE_BYTES_MIN, SPILL_FREE_BYTES_MAX);
    total_bytes == 0 || free_bytes.saturating_sub(more_bytes) >= kept
}

impl SpillSpace {
    pub(crate) fn new(directory: PathBuf, bytes_max: u64) -> Self {
        Self { directory, bytes_max, used: MemoryPool::new("sorts", bytes_max) }
    }

    pub fn create_file(self: &Arc<Self>) -> Result<SpillFile, CoordinatorError> {
        let file = tempfile::tempfile_in(&self.directory).map_err(|error| io_error(&error))?;
        Ok(SpillFile { space: self.clone(), file, length: self.used.reservation() })
    }
}

impl SpillFile {
    /// Appends bytes, and returns their offset. Errors: the node's limit is reached, or the disk is nearly full.
    pub fn append(&mut self, bytes: &[u8]) -> Result<u64, CoordinatorError> {
        let offset = self.length.bytes();
        let end = offset + bytes.len() as u64;
        if self.length.resize(end).is_err() {
            let max = bytes_text(self.space.bytes_max);
            let what = format!("sorting or grouping would exceed this node's limit of {max} of temporary files");
            let is_alone_too_large = end > self.space.bytes_max;
            return Err(match is_alone_too_large {
                true => CoordinatorError::QueryLimit { what },
                false => CoordinatorError::Overloaded { what },
            });
        }
        if let Ok(disk) = rustix::fs::fstatvfs(&self.file)
            && !has_room(disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize, bytes.len() as u64)
        {
            let what =
                "the data is too large to sort or group in memory, and this node's disk is nearly full".to_owned();
            return Err(CoordinatorError::QueryLimit { what });
        }
        self.overwrite(offset, bytes)?;
        Ok(offset)
    }

    /// Replaces bytes that were appended before.
    pub(crate) fn overwrite(&self, offset: u64, bytes: &[u8]) -> Result<(), CoordinatorError> {
        self.file.write_all_at(bytes, offset).map_err(|error| io_error(&error))
    }

    pub fn read(&self, offset: u64, bytes: &mut [u8]) -> Result<(), CoordinatorError> {
        self.file.read_exact_at(bytes, offset).map_err(|error| io_error(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_leave_room_on_the_disk() {
        for (free_mib, total_mib, more_mib, expected) in [
            (200, 1_000, 64, true),
            (190, 1_000, 64, false),
            (1_000, 20_000, 64, false),
            (5_000, 4_000_000, 64, true),
            (0, 0, 64, true),
        ] {
            assert_eq!(has_room(free_mib << 20, total_mib << 20, more_mib << 20), expected, "{free_mib}/{total_mib}");
        }
    }

    #[test]
    fn files_share_a_limit_and_leave_nothing_behind() {
        let directory = tempfile::tempdir().unwrap();
        let space = Arc::new(SpillSpace::new(directory.path().to_owned(), 100));
        let mut first = space.create_file().unwrap();
        let mut second = space.create_file().unwrap();
        first.append(&[1; 60]).unwrap();
        assert!(matches!(first.append(&[1; 60]), Err(CoordinatorError::QueryLimit { .. })));
        assert!(matches!(second.append(&[1; 60]), Err(CoordinatorError::Overloaded { .. })));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
        drop(first);
        assert_eq!(second.append(&[1; 60]).unwrap(), 0);
    }
}
