//! datadb: the RocksDB database that holds the documents of a node. It implements the traits of `phoenixmldb_store`.
//!
//! RocksDB's own write-ahead log is off, because the Raft log already has every change. Each batch stores the position
//! in the Raft log up to which it is applied. After a crash, the node applies the log again from the last stored
//! position.
//!
//! This works only if position and documents become durable together. So `flush` writes all column families atomically.
//!
//! The Raft log is in a database of its own, raftdb. If both shared one, RocksDB would keep old log files until the
//! documents are flushed.
#![allow(missing_docs)] // Only crates of this workspace import this one: a comment that repeats a name helps nobody.

mod cursor;
mod family;
mod reclaim;
mod scrub;

pub use reclaim::Reclaim;
pub use scrub::{Scrub, TableError};

use bytes::Bytes;
use cursor::RocksCursor;
use family::{WRITE_BUFFER_BYTES_DEFAULT, family_options};
use parking_lot::{Mutex, RwLock};
use phoenixmldb_store::keyspace;
use phoenixmldb_store::kv::{Batch, Caching, Cf, Cursor, Kv, KvError, Scan, Snapshot, Write};
use phoenixmldb_store::resident::{ReadCounts, Resident};
use phoenixmldb_types::limits::{INFO_LOG_BYTES_MAX, INFO_LOG_FILES_MAX};
use rocksdb::{
    BoundColumnFamily, Cache, ColumnFamilyDescriptor, DB, DBWithThreadMode, Direction, FlushOptions, IteratorMode,
    MultiThreaded, Options, ReadOptions, SnapshotWithThreadMode, WriteBatch, WriteOptions,
};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

type Db = DBWithThreadMode<MultiThreaded>;

/// The column families, in the order of [`Cf::ALL`].
type Families<'a> = [Arc<BoundColumnFamily<'a>>; Cf::ALL.len()];

/// Space that is preallocated for the manifest, in bytes: the default of 4 MiB may not be free on a full disk.
const MANIFEST_PREALLOCATED_BYTES: usize = 256 << 10;

/// Most that RocksDB writes to files in the background, in bytes per second. It begins with a twentieth of that, and takes 5% more
/// each second in which it was not enough. Without a limit, the Raft log on the same disk waits for each file: a sync that takes
/// less than a millisecond then takes 50.
const BACKGROUND_BYTES_PER_S_MAX: i64 = 2_000_000_000;

/// How often RocksDB gets a part of that, in microseconds.
const BACKGROUND_REFILL_US: i64 = 10_000;

/// One of so many times, compactions go before new files.
const BACKGROUND_FAIRNESS: i32 = 10;

/// Written to a file before the disk is asked to store it, in bytes. More would make the Raft log wait.
const BYTES_PER_SYNC: u64 = 1 << 20;

/// What a long scan reads from a file at once, in bytes: one system call instead of one for each page.
const SCAN_READAHEAD_BYTES: usize = 128 << 10;

/// Deleted keys that one move of a cursor without bounds passes before it fails, in keys: opening a cursor with bounds costs about as
/// much. A mass deletion leaves millions of them in a row.
const UNBOUNDED_SKIPPED_KEYS_MAX: u64 = 32;

/// The resources that the database may use. The defaults suit tools and tests.
#[derive(Clone, Copy, Debug)]
pub struct EngineLimits {
    /// RocksDB opens further files again when it needs them.
    pub files_open_max: usize,
    /// Size of the cache for decompressed blocks of all shards.
    pub block_cache_bytes: u64,
    /// Size at which RocksDB writes the changes of a column family from memory to a file.
    pub write_buffer_bytes: u64,
    /// Compactions and flushes that run at once.
    pub background_jobs: usize,
}

impl Default for EngineLimits {
    fn default() -> Self {
        Self {
            files_open_max: 256,
            block_cache_bytes: 256 << 20,
            write_buffer_bytes: WRITE_BUFFER_BYTES_DEFAULT,
            background_jobs: 2,
        }
    }
}

/// Dropping it flushes nothing: the Raft log has what is missing.
pub struct RocksEngine {
    db: Db,
    resident: Resident,
    write_buffer_bytes: u64,
    /// The sequence number after the last deletion of a range of documents; 0 if there was none in this process.
    last_deletion: AtomicU64,
    /// The first corruption that RocksDB has reported since the database was opened or erased.
    corruption: Mutex<Option<String>>,
    /// How often the database has been erased.
    erasures: AtomicU64,
    cache: Cache,
    /// Held exclusively while the column families are replaced.
    replacement: RwLock<()>,
    /// The families that are not compacted, because they may have a damaged file.
    suspended: Mutex<Vec<Cf>>,
}

/// `what` is the operation that failed, such as `writing`.
fn database(what: &'static str) -> impl Fn(rocksdb::Error) -> KvError {
    move |error| KvError::Database { what, reason: error.to_string() }
}

impl RocksEngine {
    /// Opens or creates the database. Error: it is in use or damaged; the error names the path.
    pub fn open(path: &Path) -> Result<Self, KvError> {
        Self::open_with(path, EngineLimits::default())
    }

    #[must_use]
    pub fn block_cache_bytes(&self) -> u64 {
        self.cache.get_usage() as u64
    }

    /// Evicts what exceeds the new size.
    pub fn resize_block_cache(&self, bytes: u64) {
        self.cache.clone().set_capacity(usize::try_from(bytes).unwrap_or(usize::MAX));
    }

    /// As [`RocksEngine::open`], with other limits.
    pub fn open_with(path: &Path, limits: EngineLimits) -> Result<Self, KvError> {
        Self::open_suspending(path, limits, &[])
    }

    /// As [`RocksEngine::open_with`], with the compactions of some families suspended from the start.
    pub fn open_suspending(path: &Path, limits: EngineLimits, suspended: &[Cf]) -> Result<Self, KvError> {
        let EngineLimits { files_open_max, block_cache_bytes, write_buffer_bytes, background_jobs } = limits;
        // The manifest quotes the first and last key of each file, and would keep those of deleted files, which may have been
        // purged. These options have it rewritten instead of extended.
        let mut options = Options::default()
            .get_options_from_string("max_manifest_file_size=1;max_manifest_space_amp_pct=0")
            .expect("RocksDB knows these options");
        options.set_max_open_files(i32::try_from(files_open_max).unwrap_or(i32::MAX));
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_atomic_flush(true);
        options.set_manifest_preallocation_size(MANIFEST_PREALLOCATED_BYTES);
        options.set_max_background_jobs(i32::try_from(background_jobs).unwrap_or(i32::MAX));
        options.set_max_log_file_size(INFO_LOG_BYTES_MAX);
        options.set_keep_log_file_num(INFO_LOG_FILES_MAX);
        options.set_bytes_per_sync(BYTES_PER_SYNC);
        options.set_auto_tuned_ratelimiter(BACKGROUND_BYTES_PER_S_MAX, BACKGROUND_REFILL_US, BACKGROUND_FAIRNESS);
        let cache = Cache::new_lru_cache(block_cache_bytes as usize);
        let descriptors = Cf::ALL.map(|cf| {
            let mut family = family_options(cf, &cache, write_buffer_bytes);
            family.set_disable_auto_compactions(suspended.contains(&cf));
            ColumnFamilyDescriptor::new(cf.name(), family)
        });
        let db = DB::open_cf_descriptors(&options, path, descriptors)
            .map_err(|error| KvError::Database { what: "opening", reason: format!("{}: {error}", path.display()) })?;
        Ok(Self {
            db,
            resident: Resident::default(),
            write_buffer_bytes,
            last_deletion: AtomicU64::new(0),
            corruption: Mutex::default(),
            erasures: AtomicU64::new(0),
            cache,
            replacement: RwLock::default(),
            suspended: Mutex::new(suspended.to_vec()),
        })
    }

    /// As [`database`], and remembers corruption: callers may recover from it, or pass it on as text.
    fn failed(&self, what: &'static str) -> impl Fn(rocksdb::Error) -> KvError {
        self.failed_since(self.erasures.load(Ordering::Relaxed), what)
    }

    /// For a snapshot that was taken after so many erasures. Damage in files that have been erased since is no finding.
    fn failed_since(&self, erasures: u64, what: &'static str) -> impl Fn(rocksdb::Error) -> KvError {
        move |error| {
            if error.kind() == rocksdb::ErrorKind::Corruption && erasures == self.erasures.load(Ordering::Relaxed) {
                self.record_corruption(error.as_ref());
            }
            database(what)(error)
        }
    }

    /// Returns false if the batch would have to wait, and may not.
    fn write_batch(&self, batch: &Batch, may_wait: bool) -> Result<bool, KvError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(!may_wait);
        let is_written = self.resident.write(batch, || {
            let _stable = self.replacement.read();
            match self.db.write_opt(self.encoded(batch), &options) {
                Ok(()) => Ok(true),
                Err(error) if !may_wait && error.kind() == rocksdb::ErrorKind::Incomplete => Ok(false),
                Err(error) => Err(self.failed("writing")(error)),
            }
        })?;
        if is_written && batch.writes.iter().any(|write| matches!(write, Write::DeleteRange(Cf::Write, _))) {
            self.last_deletion.fetch_max(self.db.latest_sequence_number(), Ordering::Release);
        }
        Ok(is_written)
    }

    /// The sum of a numeric property of RocksDB over some column families.
    fn property(&self, families: &[Cf], name: &str) -> u64 {
        families.iter().filter_map(|cf| self.db.property_int_value_cf(&self.family(*cf), name).ok().flatten()).sum()
    }

    fn family(&self, cf: Cf) -> Arc<BoundColumnFamily<'_>> {
        let _stable = self.replacement.read();
        self.handle(cf)
    }

    /// The caller holds `replacement`.
    fn handle(&self, cf: Cf) -> Arc<BoundColumnFamily<'_>> {
        self.db.cf_handle(cf.name()).expect("column families are opened with the database")
    }

    /// The caller holds `replacement` until the batch is written: a write to a dropped family fails all later ones.
    fn encoded(&self, batch: &Batch) -> WriteBatch {
        let families = Cf::ALL.map(|_| std::cell::OnceCell::new());
        let family = |cf: Cf| families[cf as usize].get_or_init(|| self.handle(cf));
        let mut writes = WriteBatch::default();
        for write in &batch.writes {
            match write {
                Write::Put(cf, key, value) => writes.put_cf(family(*cf), key, value),
                Write::Delete(cf, key) => writes.delete_cf(family(*cf), key),
                Write::DeleteRange(cf, range) => writes.delete_range_cf(family(*cf), &range.start, &range.end),
            }
        }
        writes
    }
}

/// A database as its node sees it: the keys, and the upkeep of its files. The simulation keeps one in memory.
pub trait Engine: Kv + Reclaim + Scrub {
    /// Size of the database's files, and of the changes in memory that are not yet in a file, in bytes.
    fn bytes(&self) -> u64;

    fn read_counts(&self) -> ReadCounts;
}

impl Engine for RocksEngine {
    fn bytes(&self) -> u64 {
        self.property(&Cf::ALL, "rocksdb.total-sst-files-size")
            + self.property(&Cf::ALL, "rocksdb.cur-size-all-mem-tables")
    }

    fn read_counts(&self) -> ReadCounts {
        self.resident.counts()
    }
}

impl Kv for RocksEngine {
    fn snapshot(&self) -> Box<dyn Snapshot + '_> {
        self.resident.snapshot(|| {
            let _stable = self.replacement.read();
            let families = Cf::ALL.map(|cf| self.handle(cf));
            let erasures = self.erasures.load(Ordering::Relaxed);
            Box::new(RocksSnapshot { engine: self, snapshot: self.db.snapshot(), families, erasures })
        })
    }

    fn latest(&self) -> Box<dyn Snapshot + '_> {
        self.resident.latest(self)
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.write_batch(&batch, true).map(drop)
    }

    fn write_now(&self, batch: &Batch) -> Result<bool, KvError> {
        self.write_batch(batch, false)
    }

    fn flush(&self) -> Result<(), KvError> {
        let families = Cf::ALL.map(|cf| self.family(cf));
        let families: Vec<_> = families.iter().collect();
        self.db.flush_cfs_opt(&families, &FlushOptions::default()).map_err(self.failed("flushing"))
    }
}

/// Any RocksDB database, opened without changing a file, so that examining a damaged one cannot make it worse.
pub struct ReadOnlyDb {
    db: Db,
    families: Vec<String>,
}

impl ReadOnlyDb {
    /// Error: the database does not exist, or its manifest is damaged.
    pub fn open(path: &Path) -> Result<Self, KvError> {
        let mut options = Options::default();
        options.set_max_open_files(i32::try_from(EngineLimits::default().files_open_max).unwrap_or(i32::MAX));
        // A power failure may tear the last write. Only the owner of the log can tell whether that was acknowledged.
        options.set_wal_recovery_mode(rocksdb::DBRecoveryMode::PointInTime);
        // Otherwise RocksDB tries to forget the logs that it tracks, which crashes if it is read-only.
        options.set_track_and_verify_wals_in_manifest(true);
        let families = Db::list_cf(&options, path).map_err(database("opening"))?;
        let db = Db::open_cf_for_read_only(&options, path, &families, false).map_err(database("opening"))?;
        Ok(Self { db, families })
    }

    fn family(&self, name: &str) -> Result<Arc<BoundColumnFamily<'_>>, KvError> {
        self.db.cf_handle(name).ok_or_else(|| KvError::damaged("database", format!("column family {name} is missing")))
    }

    /// Reads every column family to its end, which verifies the checksum of each block that holds data.
    pub fn verify_checksums(&self) -> Result<(), KvError> {
        for name in &self.families {
            let mut options = ReadOptions::default();
            options.fill_cache(false);
            let mut pairs = self.db.raw_iterator_cf_opt(&self.family(name)?, options);
            pairs.seek_to_first();
            while pairs.valid() {
                pairs.next();
            }
            pairs.status().map_err(database("scanning"))?;
        }
        Ok(())
    }
}

impl Snapshot for ReadOnlyDb {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        Ok(self.db.get_cf(&self.family(cf.name())?, key).map_err(database("reading"))?.map(Bytes::from))
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        let family = match self.family(cf.name()) {
            Ok(_) if range.start >= range.end => return Box::new(std::iter::empty()),
            Ok(family) => family,
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        let mut options = ReadOptions::default();
        options.set_iterate_range(range);
        Box::new(self.db.iterator_cf_opt(&family, options, IteratorMode::Start).map(|pair| {
            let (key, value) = pair.map_err(database("scanning"))?;
            Ok((Bytes::from(key), Bytes::from(value)))
        }))
    }
}

struct RocksSnapshot<'a> {
    engine: &'a RocksEngine,
    snapshot: SnapshotWithThreadMode<'a, Db>,
    /// They keep the snapshot readable, and its iterators valid, if the database is erased meanwhile.
    families: Families<'a>,
    erasures: u64,
}

impl Snapshot for RocksSnapshot<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let value = self
            .snapshot
            .get_cf(&self.families[cf as usize], key)
            .map_err(self.engine.failed_since(self.erasures, "reading"))?;
        Ok(value.map(Bytes::from))
    }

    fn get_uncached(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let value = self
            .snapshot
            .get_cf_opt(&self.families[cf as usize], key, options)
            .map_err(self.engine.failed_since(self.erasures, "reading"))?;
        Ok(value.map(Bytes::from))
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.pairs(cf, range, IteratorMode::Start)
    }

    fn cursor(&self, cf: Cf, range: Range<Vec<u8>>, caching: Caching) -> Box<dyn Cursor + '_> {
        let mut options = ReadOptions::default();
        options.set_iterate_range(range.start.clone().min(range.end.clone())..range.end);
        options.set_total_order_seek(true);
        options.fill_cache(caching == Caching::Keep);
        if caching == Caching::Bypass {
            options.set_readahead_size(SCAN_READAHEAD_BYTES);
        }
        let iterator = self.snapshot.raw_iterator_cf_opt(&self.families[cf as usize], options);
        Box::new(RocksCursor { engine: self.engine, erasures: self.erasures, iterator })
    }

    fn unbounded_cursor(&self, cf: Cf) -> Box<dyn Cursor + '_> {
        let mut options = ReadOptions::default();
        options.set_prefix_same_as_start(cf == Cf::Write);
        options.set_max_skippable_internal_keys(UNBOUNDED_SKIPPED_KEYS_MAX);
        let iterator = self.snapshot.raw_iterator_cf_opt(&self.families[cf as usize], options);
        Box::new(RocksCursor { engine: self.engine, erasures: self.erasures, iterator })
    }

    fn scan_backwards(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.pairs(cf, range, IteratorMode::End)
    }

    fn first_versions(&self, ranges: &[Range<Vec<u8>>]) -> Result<Vec<Option<(Bytes, Bytes)>>, KvError> {
        let mut options = ReadOptions::default();
        options.set_prefix_same_as_start(true);
        let mut iterator = self.snapshot.raw_iterator_cf_opt(&self.families[Cf::Write as usize], options);
        let mut all = Vec::with_capacity(ranges.len());
        for range in ranges {
            if !keyspace::is_of_one_document(range) {
                all.push(self.scan(Cf::Write, range.clone()).next().transpose()?);
                continue;
            }
            iterator.seek(&range.start);
            iterator.status().map_err(self.engine.failed_since(self.erasures, "scanning"))?;
            let first = iterator.item().filter(|(key, _)| **key < range.end[..]);
            all.push(first.map(|(key, value)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))));
        }
        Ok(all)
    }
}

impl RocksSnapshot<'_> {
    /// `from` is one of the two ends of the range.
    fn pairs(&self, cf: Cf, range: Range<Vec<u8>>, from: IteratorMode<'_>) -> Scan<'_> {
        if range.start >= range.end {
            return Box::new(std::iter::empty());
        }
        let mut options = ReadOptions::default();
        // The filters of the files know which documents they have versions of.
        let is_filtered =
            cf == Cf::Write && matches!(from, IteratorMode::Start) && keyspace::is_of_one_document(&range);
        options.set_total_order_seek(!is_filtered);
        options.set_prefix_same_as_start(is_filtered);
        let from = match is_filtered {
            true => IteratorMode::From(&range.start, Direction::Forward),
            false => from,
        };
        options.set_iterate_range(range.clone());
        let pairs = self.snapshot.iterator_cf_opt(&self.families[cf as usize], options, from);
        Box::new(pairs.map(move |pair| {
            let (key, value) = pair.map_err(self.engine.failed_since(self.erasures, "scanning"))?;
            Ok((Bytes::from(key), Bytes::from(value)))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(writes: impl IntoIterator<Item = (u8, u8)>) -> Batch {
        let mut batch = Batch::default();
        for (key, value) in writes {
            batch.put(Cf::Write, vec![key], vec![value]);
            batch.put(Cf::Meta, vec![key], vec![value]);
        }
        batch
    }

    #[test]
    fn a_cursor_without_bounds_gives_up_among_deleted_keys_and_can_seek_again() {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(&folder.path().join("datadb")).unwrap();
        let mut batch = Batch::default();
        (0..=200).for_each(|key| batch.put(Cf::Index, vec![key], vec![key]));
        (10..12).chain(20..200).for_each(|key| batch.delete(Cf::Index, vec![key]));
        engine.write(batch).unwrap();
        let snapshot = engine.snapshot();
        let mut cursor = snapshot.unbounded_cursor(Cf::Index);
        let found = [10, 20, 200, 5].map(|key| {
            cursor.seek(&[key]);
            cursor.key().ok().map(|key| key.unwrap()[0])
        });
        assert_eq!(found, [Some(12), None, Some(200), Some(5)]);
    }

    #[test]
    fn the_first_versions_of_many_documents_are_those_of_each() {
        use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(&folder.path().join("datadb")).unwrap();
        let document = |name: &str| keyspace::document(ShardId(1), ContainerId(1), &DocumentName::parse(name).unwrap());
        for (name, at) in [("a", 1), ("ab", 2), ("c", 9), ("a", 3), ("a", 7)] {
            engine.flush().unwrap();
            let mut batch = Batch::default();
            batch.put(Cf::Write, keyspace::version(&document(name), Timestamp(at.into())), vec![at]);
            engine.write(batch).unwrap();
        }
        let ranges = ["c", "a", "aa", "ab", "b", "a"].map(|name| keyspace::versions(&document(name), Timestamp(5)));
        let found = engine.snapshot().first_versions(&ranges).unwrap();
        let found = Vec::from_iter(found.into_iter().map(|first| first.map(|(_, value)| value[0])));
        assert_eq!(found, [None, Some(3), None, Some(2), None, Some(3)]);
    }

    fn keys(engine: &RocksEngine, range: Range<Vec<u8>>) -> Vec<u8> {
        engine.snapshot().scan(Cf::Write, range).map(|pair| pair.unwrap().0[0]).collect()
    }

    #[test]
    fn snapshots_do_not_see_later_batches() {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(&folder.path().join("datadb")).unwrap();
        let empty = engine.bytes();
        engine.write(batch((0..10).map(|key| (key, key)))).unwrap();
        let mut large = Batch::default();
        large.put(Cf::Block, vec![1], vec![0; 1 << 20]);
        engine.write(large).unwrap();
        assert!(engine.bytes() > empty + (1 << 20), "changes in memory count");
        let before = engine.snapshot();
        let mut change = Batch::default();
        change.delete_range(Cf::Write, vec![3]..vec![6]);
        change.put(Cf::Write, vec![4], vec![44]);
        change.delete(Cf::Write, vec![9]);
        engine.write(change).unwrap();
        assert_eq!(keys(&engine, vec![]..vec![255]), [0, 1, 2, 4, 6, 7, 8]);
        assert_eq!(keys(&engine, vec![2]..vec![7]), [2, 4, 6]);
        assert!(keys(&engine, vec![7]..vec![2]).is_empty());
        let view = engine.snapshot();
        let backwards: Vec<u8> =
            view.scan_backwards(Cf::Write, vec![2]..vec![7]).map(|pair| pair.unwrap().0[0]).collect();
        assert_eq!(backwards, [6, 4, 2]);
        assert_eq!(before.get(Cf::Write, &[4]).unwrap().as_deref(), Some(&[4][..]));
        assert_eq!(before.scan(Cf::Write, vec![]..vec![255]).count(), 10);
    }

    #[test]
    fn versions_are_found_across_files_by_document_and_by_range() {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(folder.path()).unwrap();
        let document = |name: &str| [&[0; 12], name.as_bytes(), &[0, 0]].concat();
        let version = |name: &str, at: u8| [document(name), vec![!at; 8]].concat();
        for (name, at) in [("b", 1), ("d", 2), ("b", 3), ("bb", 4)] {
            engine.flush().unwrap();
            let mut batch = Batch::default();
            batch.put(Cf::Write, version(name, at), vec![at]);
            engine.write(batch).unwrap();
        }
        let view = engine.snapshot();
        let found = |range| view.scan(Cf::Write, range).map(|pair| pair.unwrap().1[0]).collect::<Vec<u8>>();
        let of = |name: &str, at: u8| version(name, at)..[document(name), vec![u8::MAX; 9]].concat();
        assert!(keyspace::is_of_one_document(&of("b", 9)));
        assert_eq!([of("b", 9), of("b", 2), of("bb", 9), of("c", 9)].map(found), [&[3, 1][..], &[1], &[4], &[]]);
        assert_eq!(found(version("a", 9)..document("z")), [3, 1, 4, 2]);
        let mut cursor = view.cursor(Cf::Write, document("a")..document("z"), Caching::Keep);
        cursor.seek(&version("c", 9));
        assert_eq!(cursor.key().unwrap(), Some(&*version("d", 2)));
    }

    #[test]
    fn a_checksum_error_is_remembered() {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(folder.path()).unwrap();
        let mut written = Batch::default();
        written.put(Cf::Write, vec![1], vec![1; 100]);
        engine.write(written).unwrap();
        engine.flush().unwrap();
        let mut files = std::fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().path());
        let table = files.find(|path| path.extension().is_some_and(|extension| extension == "sst")).unwrap();
        let mut bytes = std::fs::read(&table).unwrap();
        bytes[5] ^= 1;
        std::fs::write(table, bytes).unwrap();
        assert_eq!(engine.corruption(), None);
        engine.snapshot().get(Cf::Write, &[1]).unwrap_err();
        assert!(engine.corruption().unwrap().contains("checksum"));
    }

    #[test]
    fn flushed_changes_of_all_families_survive_reopening() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("datadb");
        {
            let engine = RocksEngine::open(&path).unwrap();
            engine.write(batch([(1, 1), (2, 2)])).unwrap();
            engine.flush().unwrap();
        }
        let engine = RocksEngine::open(&path).unwrap();
        assert_eq!(keys(&engine, vec![]..vec![255]), [1, 2]);
        assert_eq!(engine.snapshot().get(Cf::Meta, &[2]).unwrap().as_deref(), Some(&[2][..]));
        let message = RocksEngine::open(&path).err().unwrap().to_string();
        assert!(message.contains("datadb"), "{message}");
    }
}
