//! Returns the space of purged entries to the file system.
//!
//! A purge only writes a range tombstone. RocksDB removes the entries in a later flush or compaction, which never comes
//! on a node that receives no more writes.

use crate::{Db, LOG, META, family, log_key};
use phoenixmldb_raft::host::DiskSpace;
use phoenixmldb_types::GroupId;
use rocksdb::{BottommostLevelCompaction, CompactOptions, FlushOptions};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// Least wasted space that is reclaimed, in bytes: less is not worth a flush.
const WASTED_BYTES_MIN: u64 = 2 << 20;

/// Live entries for each byte of wasted space that is tolerated, in bytes: reclaiming rewrites some live entries.
const LIVE_PER_WASTED_BYTES: u64 = 4;

/// Most that one step of a compaction writes, in write buffers: all of level 0 and the level below it.
const COMPACTION_WRITE_BUFFERS_MAX: u64 = 8;

/// The write buffer during a flush on a nearly full disk, in bytes. A flush starts a new write-ahead log, for which
/// RocksDB preallocates the size of the buffer.
const TIGHT_BUFFER_BYTES: u64 = 1 << 20;

/// For each group, the index below which entries were removed since space was last reclaimed.
#[derive(Default)]
pub(crate) struct PurgedRanges(Mutex<BTreeMap<GroupId, u64>>);

impl PurgedRanges {
    pub(crate) fn record(&self, group: GroupId, end: u64) {
        self.lock().insert(group, end);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The thread that reclaims space. Dropping it waits for the requests that were accepted.
pub(crate) struct Reclaimer {
    db: Arc<Db>,
    buffer_bytes: u64,
    requests: Option<SyncSender<u64>>,
    thread: Option<JoinHandle<()>>,
}

impl Reclaimer {
    pub(crate) fn start(db: Arc<Db>, purged: Arc<PurgedRanges>, buffer_bytes: u64) -> io::Result<Self> {
        let (requests, received) = sync_channel(1);
        let own = db.clone();
        let thread = std::thread::Builder::new().name("raft-reclaim".to_owned()).spawn(move || {
            for live_bytes in received {
                if let Err(error) = reclaim(&db, &purged, live_bytes, buffer_bytes) {
                    tracing::warn!(%error, "failed to reclaim the disk space of purged Raft log entries");
                }
            }
        })?;
        Ok(Self { db: own, buffer_bytes, requests: Some(requests), thread: Some(thread) })
    }

    pub(crate) fn erase_purged(&self) -> io::Result<()> {
        let db = &*self.db;
        let rewritten_bytes = stored_bytes(db.path()).min(COMPACTION_WRITE_BUFFERS_MAX * self.buffer_bytes);
        if DiskSpace::of(db.path()).is_some_and(|disk| disk.free_bytes < rewritten_bytes + 2 * self.buffer_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        // The write-ahead log is deleted only once all families are flushed.
        let log = family(db, LOG);
        db.flush_cfs_opt(&[&log, &family(db, META)], &FlushOptions::default()).map_err(io::Error::other)?;
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        db.compact_range_cf_opt(&log, None::<&[u8]>, None::<&[u8]>, &options);
        Ok(())
    }

    pub(crate) fn request(&self, live_bytes: u64) {
        if let Some(requests) = &self.requests {
            // If a request is already waiting, it covers this one.
            requests.try_send(live_bytes).ok();
        }
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

/// The size of the table files and write-ahead logs of the database at `path`.
pub(crate) fn stored_bytes(path: &Path) -> u64 {
    let files = std::fs::read_dir(path).into_iter().flatten().flatten();
    let stored = files.filter(|file| file.path().extension().is_some_and(|kind| kind == "sst" || kind == "log"));
    stored.filter_map(|file| file.metadata().ok()).map(|about| about.len()).sum()
}

fn reclaim(db: &Db, purged: &PurgedRanges, live_bytes: u64, buffer_bytes: u64) -> Result<(), rocksdb::Error> {
    if purged.lock().is_empty() {
        return Ok(());
    }
    let wasted_bytes = stored_bytes(db.path()).saturating_sub(live_bytes);
    let free_bytes = DiskSpace::of(db.path()).map_or(u64::MAX, |disk| disk.free_bytes);
    // Running out of space in a flush would stop the log, and with it the node.
    let needed_bytes = live_bytes.min(COMPACTION_WRITE_BUFFERS_MAX * buffer_bytes) + 2 * TIGHT_BUFFER_BYTES;
    if wasted_bytes < WASTED_BYTES_MIN.max(live_bytes / LIVE_PER_WASTED_BYTES) || free_bytes < needed_bytes {
        return Ok(());
    }
    let ranges = std::mem::take(&mut *purged.lock());
    let is_tight = free_bytes < needed_bytes + 2 * buffer_bytes;
    if is_tight {
        set_buffer_bytes(db, TIGHT_BUFFER_BYTES)?;
    }
    let log = family(db, LOG);
    let flushed = db.flush_cfs_opt(&[&log, &family(db, META)], &FlushOptions::default());
    if flushed.is_ok() {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        for (group, end) in ranges {
            db.compact_range_cf_opt(&log, Some(log_key(group, 0)), Some(log_key(group, end)), &options);
        }
    }
    if is_tight {
        set_buffer_bytes(db, buffer_bytes)?;
    }
    flushed
}

fn set_buffer_bytes(db: &Db, bytes: u64) -> Result<(), rocksdb::Error> {
    let bytes = bytes.to_string();
    let set = |name| db.set_options_cf(&family(db, name), &[("write_buffer_size", bytes.as_str())]);
    [LOG, META].into_iter().try_for_each(set)
}
