//! The document database of a simulated node: in memory, on the same disk as the log.

use parking_lot::Mutex;
use phoenixmldb_engine::{Engine, Reclaim, Scrub, TableError};
use phoenixmldb_raft::testing::SimLog;
use phoenixmldb_store::resident::{ReadCounts, Resident};
use phoenixmldb_store::{Batch, Cf, Kv, KvError, MemoryKv, Snapshot};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct SimEngine {
    pub(super) memory: Arc<MemoryKv>,
    pub(super) resident: Resident,
    pub(super) disk: SimLog,
    /// Outlives the process, as a damaged file does.
    pub(super) has_damaged_file: Arc<AtomicBool>,
    pub(super) corruption: Mutex<Option<String>>,
}

impl Kv for SimEngine {
    fn snapshot(&self) -> Box<dyn Snapshot + '_> {
        self.resident.snapshot(|| self.memory.snapshot())
    }

    fn latest(&self) -> Box<dyn Snapshot + '_> {
        self.resident.latest(self)
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.write_now(&batch).map(drop)
    }

    fn write_now(&self, batch: &Batch) -> Result<bool, KvError> {
        self.resident.write(batch, || self.memory.write_now(batch))
    }

    fn flush(&self) -> Result<(), KvError> {
        if !self.disk.is_writable() {
            return Err(KvError::Database { what: "flushing", reason: "the disk has no room or no power".to_owned() });
        }
        self.memory.flush()
    }
}

/// Deleted keys are gone at once, so there is never anything to reclaim.
impl Reclaim for SimEngine {
    fn last_deletion(&self) -> u64 {
        0
    }

    fn last_write(&self) -> u64 {
        0
    }

    fn is_pinned_before(&self, _: u64) -> bool {
        false
    }

    fn stored_bytes(&self, _: Cf, _: &Range<Vec<u8>>) -> u64 {
        0
    }

    fn compaction_bytes(&self, _: Cf, _: u64) -> u64 {
        0
    }

    fn compact(&self, _: Cf, _: &Range<Vec<u8>>) -> Result<(), KvError> {
        Ok(())
    }
}

/// Damage lies where no reader looks, so that only a verification finds it.
impl Scrub for SimEngine {
    fn corruption(&self) -> Option<String> {
        self.corruption.lock().clone()
    }

    fn record_corruption(&self, reason: &str) {
        self.corruption.lock().get_or_insert_with(|| reason.to_owned());
    }

    fn dismiss_corruption(&self) {
        *self.corruption.lock() = None;
    }

    fn verify_tables(&self, cf: Cf, _: &[u8], _: &mut dyn FnMut(usize) -> bool) -> Result<Option<Vec<u8>>, TableError> {
        if cf == Cf::Block && self.has_damaged_file.load(Ordering::Relaxed) {
            return Err(TableError::Damaged("block checksum mismatch".to_owned()));
        }
        Ok(None)
    }

    fn is_readable(&self, _: Cf, _: Range<Vec<u8>>) -> bool {
        true
    }

    fn suspend_compactions(&self, _: Cf, _: bool) -> Result<(), KvError> {
        Ok(())
    }

    fn has_suspended_compactions(&self) -> bool {
        false
    }

    fn erase(&self) -> Result<(), KvError> {
        let mut batch = Batch::default();
        for cf in Cf::ALL {
            batch.delete_range(cf, vec![0]..u32::MAX.to_be_bytes().to_vec());
        }
        self.write(batch)?;
        self.flush()?;
        self.has_damaged_file.store(false, Ordering::Relaxed);
        self.dismiss_corruption();
        Ok(())
    }
}

impl Engine for SimEngine {
    fn bytes(&self) -> u64 {
        0
    }

    fn read_counts(&self) -> ReadCounts {
        self.resident.counts()
    }
}
