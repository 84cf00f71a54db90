//! Returns the space of deleted key ranges to the file system.
//!
//! Deleting a range only writes a tombstone. RocksDB removes the data in a later compaction, which never comes on a node
//! that receives no more writes.

use crate::RocksEngine;
use crate::family::level_0_files;
use phoenixmldb_store::kv::{Cf, Kv, KvError};
use rocksdb::{BottommostLevelCompaction, CompactOptions};
use std::ops::Range;
use std::sync::atomic::Ordering;

/// What one step of a compaction is expected to write besides level 0, in write buffers: part of the level below.
const COMPACTION_WRITE_BUFFERS_MAX: u64 = 2;

/// Finds and frees the space that deleted keys still take.
pub trait Reclaim {
    /// A number that grows whenever a range of documents is deleted.
    fn last_deletion(&self) -> u64;

    /// Whether a snapshot from before the last deletion is open. Compactions retain what such a snapshot can read.
    fn is_deletion_pinned(&self) -> bool {
        self.is_pinned_before(self.last_deletion())
    }

    /// A number that grows with every write.
    fn last_write(&self) -> u64;

    /// Whether a snapshot from before this write is open.
    fn is_pinned_before(&self, write: u64) -> bool;

    /// The approximate space that a range takes in files, including deleted data.
    fn stored_bytes(&self, cf: Cf, keys: &Range<Vec<u8>>) -> u64;

    /// The free space that [`Reclaim::compact`] needs in a column family of which `deleted_bytes` are deleted.
    fn compaction_bytes(&self, cf: Cf, deleted_bytes: u64) -> u64;

    /// Rewrites the files of a range without its deleted data, and blocks until that is done. Readers see no change.
    fn compact(&self, cf: Cf, keys: &Range<Vec<u8>>) -> Result<(), KvError>;
}

impl Reclaim for RocksEngine {
    fn last_deletion(&self) -> u64 {
        self.last_deletion.load(Ordering::Acquire)
    }

    fn last_write(&self) -> u64 {
        self.db.latest_sequence_number()
    }

    fn is_pinned_before(&self, write: u64) -> bool {
        let oldest = self.db.property_int_value("rocksdb.oldest-snapshot-sequence").ok().flatten();
        // RocksDB reports 0 if there is no snapshot.
        oldest.is_some_and(|oldest| (1..write).contains(&oldest))
    }

    fn stored_bytes(&self, cf: Cf, keys: &Range<Vec<u8>>) -> u64 {
        self.db.get_approximate_sizes_cf(&self.family(cf), &[rocksdb::Range::new(&keys.start, &keys.end)]).iter().sum()
    }

    fn compaction_bytes(&self, cf: Cf, deleted_bytes: u64) -> u64 {
        let live_bytes = self.property(&[cf], "rocksdb.live-sst-files-size").saturating_sub(deleted_bytes);
        let flushed_bytes = self.property(&Cf::ALL, "rocksdb.cur-size-all-mem-tables");
        let buffers = u64::from(level_0_files(cf, self.write_buffer_bytes)) + COMPACTION_WRITE_BUFFERS_MAX;
        flushed_bytes + live_bytes.min(buffers * self.write_buffer_bytes)
    }

    fn compact(&self, cf: Cf, keys: &Range<Vec<u8>>) -> Result<(), KvError> {
        self.flush()?;
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        // An earlier compaction may have carried both the tombstone and the data to the last level.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db.compact_range_cf_opt(&self.family(cf), Some(&keys.start), Some(&keys.end), &options);
        Ok(())
    }
}
