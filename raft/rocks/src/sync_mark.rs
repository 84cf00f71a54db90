//! The sync mark: a file beside raftdb with the number of the last synced write.
//!
//! RocksDB cannot tell a write-ahead log that was cut short from one whose last write was interrupted. So every synced
//! write stores its number in the database, and then here. If the database has a lower number at the next start, it has
//! lost writes that were acknowledged.
//!
//! The mark is written before a write is acknowledged, but synced only in the background, because a second sync would
//! double the latency of writes. It is therefore exact after a crash of the process, and up to [`SYNC_INTERVAL`] old after
//! a power failure.

use phoenixmldb_raft::disk_calls::timed;
use phoenixmldb_raft::durable_file::sync_parent;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

/// Shortest time between two syncs of the mark: rare enough not to delay the syncs of the log.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

fn path_beside(database: &Path) -> PathBuf {
    database.with_extension("mark")
}

fn named(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The number and its complement, so that garbage is not taken for a number.
fn encode(number: u64) -> [u8; 16] {
    (u128::from(number) << 64 | u128::from(!number)).to_be_bytes()
}

/// The number in the mark of a database; 0 if there is no valid mark.
pub(crate) fn read(database: &Path) -> io::Result<u64> {
    let path = path_beside(database);
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(named(&path, &error)),
    };
    let number = bytes.first_chunk().map(|number| u64::from_be_bytes(*number));
    Ok(number.filter(|number| bytes == encode(*number)).unwrap_or(0))
}

/// Sets the mark of a database durably.
pub(crate) fn store(database: &Path, number: u64) -> io::Result<File> {
    let path = path_beside(database);
    let store = || {
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(&path)?;
        file.write_all_at(&encode(number), 0)?;
        file.set_len(size_of::<u128>() as u64)?;
        file.sync_all()?;
        sync_parent(&path).map(|()| file)
    };
    store().map_err(|error| named(&path, &error))
}

/// The mark of an open database.
pub(crate) struct SyncMark {
    file: File,
    changed: SyncSender<()>,
}

impl SyncMark {
    /// Sets the mark, and starts the thread that syncs later changes. The thread ends with the mark.
    pub(crate) fn start(database: &Path, number: u64) -> io::Result<Self> {
        let file = store(database, number)?;
        let synced = file.try_clone()?;
        let (changed, changes) = sync_channel(1);
        std::thread::Builder::new().name("raft-mark".to_owned()).spawn(move || {
            for () in changes {
                // An older mark detects less, but is never wrong. A failing disk is reported by the log itself.
                drop(timed(|| synced.sync_data()));
                std::thread::sleep(SYNC_INTERVAL);
            }
        })?;
        Ok(Self { file, changed })
    }

    /// Call it once the write with this number is durable.
    pub(crate) fn advance(&self, number: u64) {
        if self.file.write_all_at(&encode(number), 0).is_ok() {
            // If a sync is already waiting, it covers this change.
            self.changed.try_send(()).ok();
        }
    }
}
