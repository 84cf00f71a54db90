//! Verifies the table files of an open database, and gets rid of damaged ones.
//!
//! A table file holds keys of any number of shards, and RocksDB can remove a file of level 0 only by compacting it, which
//! fails if the file is damaged. So the only way to remove one is to drop its column family.

use crate::family::family_options;
use crate::{Db, RocksEngine, database};
use phoenixmldb_store::kv::{Batch, Caching, Cf, Kv, KvError};
use rocksdb::{Cache, ColumnFamilyDescriptor, ErrorKind, Options, ReadOptions};
use std::ops::Range;

/// The cache of a verification, in bytes: it holds only the index pages of the files that are being read.
const VERIFICATION_CACHE_BYTES: usize = 8 << 20;

/// Files that a verification keeps open besides those that it is reading, in files: the least that RocksDB accepts.
const VERIFICATION_FILES_OPEN_MAX: i32 = 20;

/// What a verification reads from a file at once, in bytes: direct reads get no readahead from the kernel.
const VERIFICATION_READAHEAD_BYTES: usize = 256 << 10;

/// Why table files could not be verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TableError {
    /// A checksum is wrong, or the disk cannot read a sector.
    Damaged(String),
    /// Says nothing about the files: for example, the process has no file descriptors left.
    Failed(String),
}

impl From<rocksdb::Error> for TableError {
    fn from(error: rocksdb::Error) -> Self {
        let is_damage = error.kind() == ErrorKind::Corruption || error.as_ref().contains("Input/output error");
        if is_damage { Self::Damaged(error.into_string()) } else { Self::Failed(error.into_string()) }
    }
}

/// Finds damage in the files of a database, and removes it.
pub trait Scrub {
    /// The first corruption that an operation has run into since the database was opened or erased.
    fn corruption(&self) -> Option<String>;

    /// Remembers corruption, unless there is an earlier finding.
    fn record_corruption(&self, reason: &str);

    /// Forgets a checksum error that a verification of all files did not confirm.
    fn dismiss_corruption(&self);

    /// Reads a family from the disk, beginning at the key `from`. `proceeds` gets the size of each entry, and ends the call
    /// by returning false. Returns the key to continue at, or `None` at the end of the family.
    ///
    /// Obsolete files are not deleted during the call, so it should be short.
    fn verify_tables(
        &self,
        cf: Cf,
        from: &[u8],
        proceeds: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Option<Vec<u8>>, TableError>;

    /// Whether these keys can be read. Unlike [`Scrub::verify_tables`], it skips what a deleted range covers, as all readers do.
    fn is_readable(&self, cf: Cf, keys: Range<Vec<u8>>) -> bool;

    /// Suspends or resumes the compactions of a family. A compaction that reads a damaged file fails all later writes.
    fn suspend_compactions(&self, cf: Cf, is_suspended: bool) -> Result<(), KvError>;

    fn has_suspended_compactions(&self) -> bool;

    /// Removes all keys and all table files, without reading any. Open snapshots keep their files until they are dropped.
    /// Nothing else may write meanwhile. After an error the database must not be used.
    fn erase(&self) -> Result<(), KvError>;
}

impl Scrub for RocksEngine {
    fn corruption(&self) -> Option<String> {
        self.corruption.lock().clone()
    }

    fn record_corruption(&self, reason: &str) {
        self.corruption.lock().get_or_insert_with(|| reason.to_owned());
    }

    fn dismiss_corruption(&self) {
        *self.corruption.lock() = None;
    }

    fn verify_tables(
        &self,
        cf: Cf,
        from: &[u8],
        proceeds: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Option<Vec<u8>>, TableError> {
        self.db.disable_file_deletions()?;
        let read = match self.read_tables(cf, from, true, proceeds) {
            // Some file systems do not support direct reads.
            Err(TableError::Failed(_)) => self.read_tables(cf, from, false, proceeds),
            read => read,
        };
        self.db.enable_file_deletions()?;
        read
    }

    fn is_readable(&self, cf: Cf, keys: Range<Vec<u8>>) -> bool {
        let view = self.snapshot();
        let mut entries = view.cursor(cf, keys.clone(), Caching::Bypass);
        entries.seek(&keys.start);
        while matches!(entries.entry(), Ok(Some(_))) {
            entries.advance();
        }
        entries.entry().is_ok()
    }

    fn suspend_compactions(&self, cf: Cf, is_suspended: bool) -> Result<(), KvError> {
        let option = [("disable_auto_compactions", if is_suspended { "true" } else { "false" })];
        let changed = self.db.set_options_cf(&self.family(cf), &option);
        let mut suspended = self.suspended.lock();
        suspended.retain(|other| *other != cf);
        suspended.extend(is_suspended.then_some(cf));
        // RocksDB applies the option before it records it in a file, which is the step that can fail.
        changed.map_err(database("configuring compactions"))
    }

    fn has_suspended_compactions(&self) -> bool {
        !self.suspended.lock().is_empty()
    }

    fn erase(&self) -> Result<(), KvError> {
        // Families are dropped one by one. Emptying all of them first, atomically, makes a crash in between harmless.
        let mut batch = Batch::default();
        for cf in Cf::ALL {
            // Keys begin with the number of a shard, and no shard has the largest one.
            batch.delete_range(cf, vec![0]..u32::MAX.to_be_bytes().to_vec());
        }
        self.write(batch)?;
        self.flush()?;
        // The files are deleted with the last handle, which must not happen while readers wait for the lock.
        let old_families = Cf::ALL.map(|cf| self.family(cf));
        {
            let _exclusive = self.replacement.write();
            self.erasures.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            for cf in Cf::ALL {
                self.db.drop_cf(cf.name()).map_err(database("dropping a column family"))?;
                let options = family_options(cf, &self.cache, self.write_buffer_bytes);
                self.db.create_cf(cf.name(), &options).map_err(database("creating a column family"))?;
            }
        }
        drop(old_families);
        self.suspended.lock().clear();
        *self.corruption.lock() = None;
        Ok(())
    }
}

impl RocksEngine {
    /// Reads through a second, read-only instance, because this one's block cache would hide damage on the disk. Direct
    /// reads do the same for the page cache.
    fn read_tables(
        &self,
        cf: Cf,
        from: &[u8],
        is_direct: bool,
        proceeds: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Option<Vec<u8>>, TableError> {
        let mut options = Options::default();
        options.set_max_open_files(VERIFICATION_FILES_OPEN_MAX);
        options.set_max_file_opening_threads(1);
        options.set_use_direct_reads(is_direct);
        let cache = Cache::new_lru_cache(VERIFICATION_CACHE_BYTES);
        let mut family = family_options(cf, &cache, self.write_buffer_bytes);
        let mut reading = ReadOptions::default();
        // Compactions also read overwritten and deleted entries, which an iterator would otherwise seek past.
        family.set_max_sequential_skip_in_iterations(u64::from(u32::MAX));
        #[allow(deprecated)] // RocksDB offers no other way to read what a range tombstone covers
        reading.set_ignore_range_deletions(true);
        reading.set_total_order_seek(true);
        reading.fill_cache(false);
        reading.set_readahead_size(VERIFICATION_READAHEAD_BYTES);
        let descriptor = ColumnFamilyDescriptor::new(cf.name(), family);
        let db = Db::open_cf_descriptors_read_only(&options, self.db.path(), [descriptor], false)?;
        let handle = db.cf_handle(cf.name()).expect("the family was opened with the database");
        let mut entries = db.raw_iterator_cf_opt(&handle, reading);
        entries.seek(from);
        while let Some(bytes) = entries.item().map(|(key, value)| key.len() + value.len()) {
            entries.next();
            if !proceeds(bytes) {
                break;
            }
        }
        entries.status()?;
        Ok(entries.key().map(<[u8]>::to_vec))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::{Path, PathBuf};

    const KEYS: u32 = 2_000;

    fn key(number: u32) -> Vec<u8> {
        u64::from(number).to_be_bytes().to_vec()
    }

    /// A database with one table file of many pages, and the path of that file.
    fn filled(folder: &Path) -> (RocksEngine, PathBuf) {
        let engine = RocksEngine::open(folder).unwrap();
        let mut batch = Batch::default();
        for number in 0..KEYS {
            let value = (0..50).flat_map(|word| (number * 50 + word).wrapping_mul(0x9E37_79B9).to_be_bytes());
            batch.put(Cf::Block, key(number), value.collect());
        }
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        let mut files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
        let table = files.find(|path| path.extension().is_some_and(|extension| extension == "sst")).unwrap();
        (engine, table)
    }

    fn flip_a_bit(table: &Path) {
        let mut bytes = std::fs::read(table).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(table, bytes).unwrap();
    }

    fn count(snapshot: &dyn phoenixmldb_store::Snapshot) -> usize {
        snapshot.scan(Cf::Block, key(0)..key(KEYS)).map(Result::unwrap).count()
    }

    fn is_damaged(engine: &RocksEngine) -> bool {
        match engine.verify_tables(Cf::Block, &[], &mut |_| true) {
            Ok(_) => false,
            Err(TableError::Damaged(_)) => true,
            Err(TableError::Failed(reason)) => panic!("{reason}"),
        }
    }

    #[test]
    fn a_verification_in_steps_reads_every_entry_once() {
        let folder = tempfile::tempdir().unwrap();
        let (engine, _) = filled(folder.path());
        let mut entries = 0_u32;
        let mut steps = 0;
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            let mut proceeds = |_| {
                entries += 1;
                !entries.is_multiple_of(900)
            };
            next = engine.verify_tables(Cf::Block, &from, &mut proceeds).unwrap();
            steps += 1;
        }
        assert_eq!((entries, steps), (KEYS, 3));
    }

    #[test]
    fn neither_the_block_cache_nor_a_deletion_hides_damage() {
        let folder = tempfile::tempdir().unwrap();
        let (engine, table) = filled(folder.path());
        assert_eq!(count(&*engine.snapshot()), KEYS as usize);
        assert!(!is_damaged(&engine));
        flip_a_bit(&table);
        assert_eq!(count(&*engine.snapshot()), KEYS as usize, "ordinary reads are served from the cache");
        assert!(is_damaged(&engine));

        engine.suspend_compactions(Cf::Block, true).unwrap();
        let mut deletion = Batch::default();
        deletion.delete_range(Cf::Block, key(0)..key(KEYS));
        engine.write(deletion).unwrap();
        engine.flush().unwrap();
        assert!(is_damaged(&engine));
    }

    #[test]
    fn rocksdb_describes_corruption_in_the_words_that_nodes_recognize() {
        let folder = tempfile::tempdir().unwrap();
        let (engine, table) = filled(folder.path());
        flip_a_bit(&table);
        let view = engine.snapshot();
        let reason = (0..KEYS).find_map(|number| view.get(Cf::Block, &key(number)).err()).unwrap().to_string();
        assert!(reason.contains(phoenixmldb_types::ROCKSDB_CORRUPTION) && reason.contains("checksum"), "{reason}");
    }

    #[test]
    fn erasing_removes_a_damaged_file_and_spares_open_snapshots() {
        let folder = tempfile::tempdir().unwrap();
        let (engine, table) = filled(folder.path());
        let before = engine.snapshot();
        assert_eq!(count(&*before), KEYS as usize);
        flip_a_bit(&table);
        engine.record_corruption("checksum mismatch");
        engine.suspend_compactions(Cf::Block, true).unwrap();
        engine.erase().unwrap();
        assert_eq!((count(&*before), count(&*engine.snapshot())), (KEYS as usize, 0));
        drop(before);
        assert!(!table.exists() && !is_damaged(&engine));
        assert!(engine.corruption().is_none() && !engine.has_suspended_compactions());

        let mut batch = Batch::default();
        batch.put(Cf::Block, key(1), vec![1]);
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        drop(engine);
        assert_eq!(count(&*RocksEngine::open(folder.path()).unwrap().snapshot()), 1);
    }
}
