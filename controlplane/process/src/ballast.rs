//! A file that sets disk space aside, so that a node can keep running and can start when something else fills its disk.
//!
//! Half of the space is released when the disk runs out, and the rest only when the node starts: opening the databases
//! writes a few files. The file is allocated and never written, so creating it is cheap.

use phoenixmldb_raft::host::DiskSpace;
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};

const FILE: &str = "reserved-space";

/// Disk size for each byte of ballast, in bytes: a small disk cannot spare much.
const DISK_PER_BALLAST_BYTES: u64 = 32;

/// Smallest ballast, in bytes: half of it must suffice to start a node.
const BALLAST_BYTES_MIN: u64 = 8 << 20;

/// Largest ballast, in bytes: a starting node writes much less, whatever the size of its data.
const BALLAST_BYTES_MAX: u64 = 32 << 20;

/// Free space below which a running node releases ballast, in bytes. Released earlier, the space would go to whatever is
/// filling the disk.
const RELEASE_BELOW_BYTES: u64 = 1 << 20;

/// Free space from which the ballast is allocated, in multiples of its size: the node needs the released space first.
const ALLOCATE_FROM_FACTOR: u64 = 3;

pub(crate) struct Ballast {
    path: PathBuf,
}

fn full_bytes(disk: DiskSpace) -> u64 {
    (disk.total_bytes / DISK_PER_BALLAST_BYTES).clamp(BALLAST_BYTES_MIN, BALLAST_BYTES_MAX)
}

impl Ballast {
    /// The ballast of the data directory `folder`.
    pub(crate) fn of(folder: &Path) -> Self {
        Self { path: folder.join(FILE) }
    }

    /// `None` if there is no file.
    fn held_bytes(&self) -> Option<u64> {
        self.path.metadata().ok().map(|about| about.len())
    }

    /// The space that has been released. It must not count as free, or the node would fill it with documents.
    pub(crate) fn released_bytes(&self, disk: DiskSpace) -> u64 {
        self.held_bytes().map_or(0, |held| full_bytes(disk).saturating_sub(held))
    }

    /// Releases all of the ballast if the disk may be too full to start.
    pub(crate) fn release_for_start(&self, disk: DiskSpace) -> io::Result<()> {
        if disk.free_bytes < full_bytes(disk) { self.shrink_to(0) } else { Ok(()) }
    }

    /// Releases or allocates ballast, as the free space of a running node requires.
    pub(crate) fn adjust(&self, disk: DiskSpace) -> io::Result<()> {
        let bytes = full_bytes(disk);
        if disk.free_bytes < RELEASE_BELOW_BYTES {
            return self.shrink_to(bytes / 2);
        }
        if disk.free_bytes < ALLOCATE_FROM_FACTOR * bytes || self.held_bytes() >= Some(bytes) {
            return Ok(());
        }
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(&self.path)?;
        if let Err(error) = fallocate(&file, FallocateFlags::empty(), 0, bytes) {
            // An empty file would count as released space.
            std::fs::remove_file(&self.path)?;
            return Err(error.into());
        }
        Ok(())
    }

    fn shrink_to(&self, bytes: u64) -> io::Result<()> {
        if self.held_bytes().is_none_or(|held| held <= bytes) {
            return Ok(());
        }
        let file = OpenOptions::new().write(true).open(&self.path)?;
        file.set_len(bytes)?;
        // A journaling file system reuses the blocks only after it has committed the change.
        file.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_ballast_is_saved_for_a_start() {
        let folder = tempfile::tempdir().unwrap();
        let ballast = Ballast::of(folder.path());
        let disk = |free_mib: u64| DiskSpace { total_bytes: 256 << 20, free_bytes: free_mib << 20 };
        let held_mib_after = |free_mib| {
            ballast.adjust(disk(free_mib)).unwrap();
            ballast.held_bytes().map(|bytes| bytes >> 20)
        };
        assert_eq!([10, 100, 2, 0, 0].map(held_mib_after), [None, Some(8), Some(8), Some(4), Some(4)]);
        assert_eq!(ballast.released_bytes(disk(4)), 4 << 20);
        ballast.release_for_start(disk(0)).unwrap();
        assert_eq!([4, 100].map(held_mib_after), [Some(0), Some(8)]);
        ballast.release_for_start(disk(100)).unwrap();
        assert_eq!(ballast.released_bytes(disk(100)), 0);
    }
}
