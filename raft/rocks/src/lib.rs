//! raftdb: the RocksDB database that holds the logs and votes of all Raft groups of a node.
//!
//! All groups share one writer thread, which does *group commit*: it gathers the operations that are waiting and writes
//! them with a single fsync.
//!
//! ```text
//!  group 16 ─┐
//!  group 17 ─┼─► one queue ─► one thread: one batch, one fsync ─► callbacks of all operations
//!  group 18 ─┘
//! ```
//!
//! | column family | key | value |
//! |---|---|---|
//! | `log` | group (u32, big endian), index (u64, big endian) | encoded entry |
//! | `meta` | group, tag (1 byte) | see `Tag` |
//!
//! A failed write is final: every later operation fails too, because after a failed fsync nobody knows what is on the
//! disk. `loss.rs` detects writes that were synced and have disappeared since, and `wal_damage.rs` tells them from an
//! interrupted write. `wal_watch.rs` repairs a write-ahead log that is deleted while it is open.
//!
//! Documents are in a database of their own, datadb. If both shared one, RocksDB would keep old log files until the
//! documents are flushed.
#![allow(missing_docs)] // Only crates of this workspace import this one: a comment that repeats a name helps nobody.

mod loss;
mod reclaim;
mod sync_mark;
mod wal_damage;
mod wal_watch;

pub use loss::{is_lost, report_lost};

use bytes::Bytes;
use phoenixmldb_raft::disk_calls::{self, timed};
use phoenixmldb_raft::drill_faults::write_delay;
use phoenixmldb_raft::host::{DiskSpace, memory_share, write_buffer_bytes};
use phoenixmldb_raft::log_engine::{Done, LogHead, Submission};
use phoenixmldb_raft::meter::Histogram;
use phoenixmldb_raft::{LogEngine, LogMetrics, LogOp, raise_priority};
use phoenixmldb_types::GroupId;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::limits::{INFO_LOG_BYTES_MAX, INFO_LOG_FILES_MAX};
use reclaim::{PurgedRanges, Reclaimer};
use rocksdb::{
    BlockBasedOptions, BoundColumnFamily, Cache, ColumnFamilyDescriptor, DB, DBWithThreadMode, Direction, IteratorMode,
    MultiThreaded, Options, Range, ReadOptions, WriteBatch, WriteOptions,
};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use sync_mark::SyncMark;
use wal_damage::WalDamage;
use wal_watch::WalWatch;

type Db = DBWithThreadMode<MultiThreaded>;

/// Version of the keys and values of raftdb.
const FORMAT: u8 = 1;

/// Most operations in one batch, in operations: bounds the memory of the batch, and how long its first caller waits.
const BATCH_OPS_MAX: usize = 4096;

/// Size at which a batch ends, in bytes; for the same reasons.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// Largest write-ahead log of RocksDB, in write buffers. RocksDB keeps this log until both column families are written
/// to files. Votes change seldom, so without a bound the log would grow to gigabytes, and every start would read all of
/// it.
const WAL_WRITE_BUFFERS_MAX: u64 = 4;

/// Free space below which the database opens without flushing or preallocating, in write buffers: recovery flushes the
/// write-ahead log and preallocates the next one.
const OPENING_WRITE_BUFFERS_MIN: u64 = WAL_WRITE_BUFFERS_MAX + 2;

/// Largest block cache, in bytes: most entries are read from the tails in memory.
const BLOCK_CACHE_BYTES_MAX: u64 = 32 << 20;

/// Memory for each byte of the block cache, in bytes: a small node needs its memory for documents.
const MEMORY_PER_BLOCK_CACHE_BYTES: u64 = 128;

/// Space that is preallocated for the manifest, in bytes: the default of 4 MiB may not be free on a full disk.
const MANIFEST_PREALLOCATED_BYTES: usize = 256 << 10;

/// Most that RocksDB writes to files in the background, in bytes per second; at first a twentieth of that. The log itself is
/// written at once, and waits for everything else that is on its way to the disk.
const BACKGROUND_BYTES_PER_S_MAX: i64 = 2_000_000_000;

/// Written to such a file before the disk is asked to store it, in bytes.
const BYTES_PER_SYNC: u64 = 1 << 20;

/// Most files that stay open, if the caller does not say how many, in files: many systems allow a process 1,024 open
/// files, and this leaves enough for connections.
const FILES_OPEN_DEFAULT: usize = 128;

const LOG: &str = "log";
const META: &str = "meta";

/// The group under which values of the whole database are stored.
const DATABASE: GroupId = GroupId(u32::MAX);

/// What the column family `meta` holds for each group.
#[derive(Clone, Copy)]
#[repr(u8)]
enum Tag {
    /// Version of the database. Stored under [`DATABASE`], as are `Synced`, `Lost` and `Accepted`.
    Format = 0,
    Vote = 1,
    /// Position up to which the log is committed.
    Committed = 2,
    /// Position up to which the log was removed, because a snapshot has it.
    Purged = 3,
    /// Position to which the log has to catch up, see [`LogOp`].
    CatchUpTo = 4,
    /// Number of the last synced write.
    Synced = 5,
    /// Number of the latest loss.
    Lost = 6,
    /// Number of the latest loss that an operator has accepted.
    Accepted = 7,
    /// Number of the latest loss from which the group has recovered; under [`DATABASE`], from which any group has.
    Recovered = 8,
    /// Under [`DATABASE`]: the number of a loss that did not affect the groups from `FirstExempt` on.
    Exempted = 9,
    FirstExempt = 10,
}

enum Message {
    Ops(Vec<Submission>),
    Stop,
}

/// Dropping it writes the operations that are queued, and closes the database.
pub struct RocksLog {
    db: Arc<Db>,
    path: PathBuf,
    counters: Arc<Counters>,
    queue: Mutex<Sender<Message>>,
    writer: Option<JoinHandle<()>>,
    reclaimer: Reclaimer,
    #[cfg_attr(not(test), expect(dead_code, reason = "dropping it ends its thread"))]
    watch: WalWatch,
}

#[derive(Default)]
struct Counters {
    /// How long each synced write took.
    sync: Histogram,
    ops: AtomicU64,
    bytes: AtomicU64,
    queued: AtomicU64,
    rewrites: AtomicU64,
}

fn log_key(group: GroupId, index: u64) -> [u8; 12] {
    let mut key = [0; 12];
    key[..4].copy_from_slice(&group.0.to_be_bytes());
    key[4..].copy_from_slice(&index.to_be_bytes());
    key
}

fn meta_key(group: GroupId, tag: Tag) -> [u8; 5] {
    let mut key = [0; 5];
    key[..4].copy_from_slice(&group.0.to_be_bytes());
    key[4] = tag as u8;
    key
}

fn io_error(error: rocksdb::Error) -> io::Error {
    io::Error::other(error)
}

fn family<'a>(db: &'a Db, name: &str) -> Arc<BoundColumnFamily<'a>> {
    db.cf_handle(name).expect("column families are opened with the database")
}

/// A number in the column family `meta`; 0 if it is not there.
fn number(db: &Db, group: GroupId, tag: Tag) -> io::Result<u64> {
    let Some(bytes) = db.get_cf(&family(db, META), meta_key(group, tag)).map_err(io_error)? else { return Ok(0) };
    bytes.try_into().map(u64::from_be_bytes).map_err(|_| io::Error::other("a counter of raftdb must be 8 bytes long"))
}

fn open_read_only(path: &Path, mode: rocksdb::DBRecoveryMode) -> Result<Db, rocksdb::Error> {
    let mut options = Options::default();
    options.set_wal_recovery_mode(mode);
    options.set_max_open_files(FILES_OPEN_DEFAULT as i32);
    // Otherwise RocksDB tries to forget the logs that it tracks, which crashes if it is read-only.
    options.set_track_and_verify_wals_in_manifest(true);
    Db::open_cf_for_read_only(&options, path, [LOG, META], false)
}

impl RocksLog {
    /// Opens or creates the database. Error: it is in use, damaged, or of another format; the error names the path.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::open_with(path, FILES_OPEN_DEFAULT)
    }

    /// As [`RocksLog::open`], with at most `files_open_max` open files. RocksDB opens others again when it needs them.
    pub fn open_with(path: &Path, files_open_max: usize) -> io::Result<Self> {
        let disk = DiskSpace::of(path);
        // All writes go to one column family, which therefore gets a buffer of twice the usual size.
        let buffer_bytes = 2 * write_buffer_bytes(disk);
        let mut options = Options::default();
        if disk.is_some_and(|disk| disk.free_bytes < OPENING_WRITE_BUFFERS_MIN * buffer_bytes) {
            // A preallocation that fails can still take all the remaining space.
            let frugal = "avoid_flush_during_recovery=true;allow_fallocate=false";
            options = options.get_options_from_string(frugal).map_err(io_error)?;
        }
        options.set_manifest_preallocation_size(MANIFEST_PREALLOCATED_BYTES);
        options.set_max_open_files(i32::try_from(files_open_max).unwrap_or(i32::MAX));
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_max_background_jobs(2);
        options.set_max_total_wal_size(WAL_WRITE_BUFFERS_MAX * buffer_bytes);
        options.set_max_log_file_size(INFO_LOG_BYTES_MAX);
        options.set_keep_log_file_num(INFO_LOG_FILES_MAX);
        options.set_bytes_per_sync(BYTES_PER_SYNC);
        options.set_auto_tuned_ratelimiter(BACKGROUND_BYTES_PER_S_MAX, 10_000, 10);
        options.set_wal_recovery_mode(rocksdb::DBRecoveryMode::TolerateCorruptedTailRecords);
        let mut family_options = Options::default();
        let mut table = BlockBasedOptions::default();
        let cache_bytes = memory_share(MEMORY_PER_BLOCK_CACHE_BYTES, BLOCK_CACHE_BYTES_MAX);
        table.set_block_cache(&Cache::new_lru_cache(cache_bytes as usize));
        family_options.set_block_based_table_factory(&table);
        family_options.set_write_buffer_size(buffer_bytes as usize);
        family_options.set_target_file_size_base(buffer_bytes);
        family_options.set_max_bytes_for_level_base(4 * buffer_bytes);
        family_options.set_max_write_buffer_number(4);
        // Most entries are purged before they fill a level when compressed, so compactions rewrite few of them.
        family_options.set_compression_type(rocksdb::DBCompressionType::Lz4);
        let open = |options: &Options| {
            let descriptors = [LOG, META].map(|name| ColumnFamilyDescriptor::new(name, family_options.clone()));
            DB::open_cf_descriptors(options, path, descriptors)
        };
        let named = |error: rocksdb::Error| io::Error::other(format!("{}: {error}", path.display()));
        if loss::has_no_wal(path) {
            // Opening creates a new write-ahead log, so the evidence has to be durable before.
            report_lost(path)?;
            // Without tracking, RocksDB forgets which logs it expects.
            drop(open(&options).map_err(named)?);
        }
        options.set_track_and_verify_wals_in_manifest(true);
        let mut opened = open(&options);
        if opened.as_ref().is_err_and(|error| error.kind() == rocksdb::ErrorKind::Corruption)
            && let Some(damage) = wal_damage::assess(path)?
        {
            if damage == WalDamage::Acknowledged {
                // Opening discards the evidence.
                report_lost(path)?;
            }
            tracing::warn!("{}: discarding the unreadable end of the write-ahead log", path.display());
            options.set_wal_recovery_mode(rocksdb::DBRecoveryMode::PointInTime);
            opened = open(&options);
        }
        let db = Arc::new(opened.map_err(named)?);
        let format_key = meta_key(DATABASE, Tag::Format);
        match db.get_cf(&family(&db, META), format_key).map_err(io_error)? {
            None => {
                let mut synced = WriteOptions::default();
                synced.set_sync(true);
                db.put_cf_opt(&family(&db, META), format_key, [FORMAT], &synced).map_err(io_error)?;
            }
            Some(format) if format == [FORMAT] => {}
            Some(format) => {
                let text = format!(
                    "{}: found format {format:?}, expected {FORMAT}; use the version that wrote it",
                    path.display()
                );
                return Err(io::Error::other(text));
            }
        }
        let synced = loss::detect(&db, path)?;
        let mark = match SyncMark::start(path, synced) {
            Ok(mark) => Some(mark),
            // A node with a full disk has to start, so that space can be freed.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                tracing::warn!(%error, "a shortened write-ahead log cannot be detected until the next restart");
                None
            }
            Err(error) => return Err(error),
        };
        let lost = number(&db, DATABASE, Tag::Lost)?;
        let (sender, receiver) = channel();
        let counters = Arc::new(Counters::default());
        let purged = Arc::new(PurgedRanges::default());
        let reclaimer = Reclaimer::start(db.clone(), purged.clone(), buffer_bytes)?;
        let watch = WalWatch::start(db.clone(), counters.clone())?;
        let writer = Writer { db: db.clone(), counters: counters.clone(), purged, mark, synced, lost, failed: None };
        let writer = std::thread::Builder::new().name("raft-wal".to_owned()).spawn(move || {
            raise_priority();
            writer.run(&receiver);
        })?;
        Ok(Self {
            db,
            path: path.to_owned(),
            counters,
            queue: Mutex::new(sender),
            writer: Some(writer),
            reclaimer,
            watch,
        })
    }

    /// Lets the replicas that have not recovered from a lost write-ahead log continue with what is left, from their next
    /// opening on. Returns whether there was a loss to accept.
    pub fn accept_loss(&self) -> io::Result<bool> {
        loss::accept(&self.db)
    }
}

impl Drop for RocksLog {
    fn drop(&mut self) {
        let queue = self.queue.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        // Sending fails only if the writer has already stopped.
        drop(queue.send(Message::Stop));
        drop(queue);
        if let Some(writer) = self.writer.take() {
            drop(writer.join());
        }
    }
}

struct Writer {
    db: Arc<Db>,
    counters: Arc<Counters>,
    purged: Arc<PurgedRanges>,
    mark: Option<SyncMark>,
    /// Number of the last synced write.
    synced: u64,
    /// Number of the latest loss.
    lost: u64,
    /// Why a write has failed. From then on, every operation fails with this text.
    failed: Option<String>,
}

impl Writer {
    fn run(mut self, queue: &Receiver<Message>) {
        let mut waiting = Vec::new().into_iter();
        let mut stopping = false;
        while !stopping {
            let mut batch = WriteBatch::default();
            let mut callbacks = Vec::new();
            let mut sync = false;
            let mut purges = Vec::new();
            while callbacks.len() < BATCH_OPS_MAX && batch.size_in_bytes() < BATCH_BYTES_MAX && !stopping {
                let Some(Submission { group, op, done }) = waiting.next() else {
                    let message = match callbacks.is_empty() {
                        true => Some(queue.recv().unwrap_or(Message::Stop)),
                        false => queue.try_recv().ok(),
                    };
                    match message {
                        Some(Message::Ops(all)) => waiting = all.into_iter(),
                        Some(Message::Stop) => stopping = true,
                        None => break,
                    }
                    continue;
                };
                sync |= op.must_sync();
                match &op {
                    LogOp::Purge(index, _) => purges.push((group, index + 1)),
                    LogOp::Discard(_) => purges.push((group, u64::MAX)),
                    _ => {}
                }
                self.add(&mut batch, group, op);
                callbacks.push(done);
            }
            let ops = callbacks.len() as u64;
            self.write(batch, sync);
            purges.into_iter().for_each(|(group, end)| self.purged.record(group, end));
            self.counters.ops.fetch_add(ops, Ordering::Relaxed);
            self.counters.queued.fetch_sub(ops, Ordering::Relaxed);
            for done in callbacks {
                done(match &self.failed {
                    None => Ok(()),
                    Some(reason) => Err(io::Error::other(reason.clone())),
                });
            }
        }
    }

    fn add(&self, batch: &mut WriteBatch, group: GroupId, op: LogOp) {
        let (log, meta) = (family(&self.db, LOG), family(&self.db, META));
        match op {
            LogOp::Append(entries) => {
                for (index, entry) in entries {
                    batch.put_cf(&log, log_key(group, index), entry);
                }
            }
            LogOp::Vote(vote) => batch.put_cf(&meta, meta_key(group, Tag::Vote), vote),
            LogOp::Committed(position) => batch.put_cf(&meta, meta_key(group, Tag::Committed), position),
            LogOp::TruncateFrom(index) => batch.delete_range_cf(&log, log_key(group, index), log_key(group, u64::MAX)),
            LogOp::Purge(index, marker) => {
                batch.delete_range_cf(&log, log_key(group, 0), log_key(group, index + 1));
                batch.put_cf(&meta, meta_key(group, Tag::Purged), marker);
            }
            LogOp::Discard(end) => {
                batch.delete_range_cf(&log, log_key(group, 0), log_key(group, u64::MAX));
                for tag in [Tag::Committed, Tag::Purged] {
                    batch.delete_cf(&meta, meta_key(group, tag));
                }
                batch.put_cf(&meta, meta_key(group, Tag::CatchUpTo), end);
            }
            LogOp::CatchUpTo(end) => batch.put_cf(&meta, meta_key(group, Tag::CatchUpTo), end),
            LogOp::ExemptFromLoss => {
                batch.put_cf(&meta, meta_key(DATABASE, Tag::Exempted), self.lost.to_be_bytes());
                batch.put_cf(&meta, meta_key(DATABASE, Tag::FirstExempt), u64::from(group.0).to_be_bytes());
            }
            LogOp::Recovered(end) => {
                batch.delete_cf(&meta, meta_key(group, Tag::Committed));
                if let Some(end) = end {
                    batch.put_cf(&meta, meta_key(group, Tag::CatchUpTo), end);
                }
                for owner in [group, DATABASE] {
                    batch.put_cf(&meta, meta_key(owner, Tag::Recovered), self.lost.to_be_bytes());
                }
            }
        }
    }

    fn write(&mut self, mut batch: WriteBatch, sync: bool) {
        if self.failed.is_some() || batch.is_empty() {
            return;
        }
        let mut options = WriteOptions::default();
        options.set_sync(sync);
        let started = SystemClock.monotonic();
        self.counters.bytes.fetch_add(batch.size_in_bytes() as u64, Ordering::Relaxed);
        if sync {
            self.synced += 1;
            batch.put_cf(&family(&self.db, META), meta_key(DATABASE, Tag::Synced), self.synced.to_be_bytes());
            // Not zero only during a recovery drill.
            std::thread::sleep(write_delay());
        }
        let result = self.db.write_opt(batch, &options);
        if sync {
            if let Some(mark) = self.mark.as_ref().filter(|_| result.is_ok()) {
                mark.advance(self.synced);
            }
            self.counters.sync.record(SystemClock.monotonic().saturating_sub(started));
        }
        if let Err(error) = result {
            tracing::error!(%error, "failed to write the Raft log; stopping all groups in this process");
            self.failed = Some(format!("failed to write the Raft log: {error}"));
        }
    }
}

impl LogEngine for RocksLog {
    fn head(&self, group: GroupId) -> io::Result<LogHead> {
        let get = |tag| {
            let value = self.db.get_cf(&family(&self.db, META), meta_key(group, tag)).map_err(io_error)?;
            Ok::<_, io::Error>(value.map(Bytes::from))
        };
        let newest = log_key(group, u64::MAX);
        let mut entries = self.db.iterator_cf(&family(&self.db, LOG), IteratorMode::From(&newest, Direction::Reverse));
        let last = match entries.next().transpose().map_err(io_error)? {
            Some((key, entry)) if key[..4] == group.0.to_be_bytes() => Some((index_of(&key)?, Bytes::from(entry))),
            _ => None,
        };
        Ok(LogHead {
            vote: get(Tag::Vote)?,
            committed: get(Tag::Committed)?,
            purged: get(Tag::Purged)?,
            last,
            catch_up_to: get(Tag::CatchUpTo)?,
            loss: loss::of_group(&self.db, group)?,
        })
    }

    fn read(&self, group: GroupId, from: u64, to: u64) -> io::Result<Vec<(u64, Bytes)>> {
        self.read_limited(group, from, to, usize::MAX)
    }

    fn read_limited(&self, group: GroupId, from: u64, to: u64, bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let first = log_key(group, from);
        let (mut read, mut total) = (Vec::new(), 0);
        timed(|| {
            for item in self.db.iterator_cf(&family(&self.db, LOG), IteratorMode::From(&first, Direction::Forward)) {
                let (key, entry) = item.map_err(io_error)?;
                let index = index_of(&key)?;
                if key[..4] != group.0.to_be_bytes() || index >= to || total >= bytes {
                    break;
                }
                total += entry.len();
                read.push((index, Bytes::from(entry)));
            }
            Ok(read)
        })
    }

    fn estimate_bytes(&self, group: GroupId, from: u64, to: u64) -> u64 {
        let log = family(&self.db, LOG);
        let keys = log_key(group, from)..log_key(group, to);
        let in_files: u64 = self.db.get_approximate_sizes_cf(&log, &[Range::new(&keys.start, &keys.end)]).iter().sum();
        // This is their compressed size, which is enough to bound the disk space of the log.
        if in_files > 0 {
            return in_files;
        }
        // The entries are in a write buffer or within one block, so reading them is cheap.
        let mut options = ReadOptions::default();
        options.set_iterate_range(keys.start.to_vec()..keys.end.to_vec());
        let entries = self.db.iterator_cf_opt(&log, options, IteratorMode::Start);
        entries.map_while(Result::ok).map(|(_, entry)| entry.len() as u64).sum()
    }

    fn erase_purged(&self) -> io::Result<()> {
        self.reclaimer.erase_purged()
    }

    fn reclaim(&self, live_bytes: u64) {
        self.reclaimer.request(live_bytes);
    }

    fn submit(&self, group: GroupId, op: LogOp, done: Done) {
        self.submit_all(vec![Submission { group, op, done }]);
    }

    fn submit_all(&self, all: Vec<Submission>) {
        let queue = self.queue.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        self.counters.queued.fetch_add(all.len() as u64, Ordering::Relaxed);
        if let Err(refused) = queue.send(Message::Ops(all))
            && let Message::Ops(all) = refused.0
        {
            self.counters.queued.fetch_sub(all.len() as u64, Ordering::Relaxed);
            all.into_iter().for_each(|one| (one.done)(Err(io::Error::other("the Raft log is closed"))));
        }
    }

    /// The folder that contains raftdb. It is on the same disk, and RocksDB does not use it.
    fn spool_folder(&self) -> Option<PathBuf> {
        self.path.parent().map(Path::to_owned)
    }

    fn blocked_for(&self) -> Duration {
        disk_calls::oldest_age()
    }

    fn metrics(&self) -> LogMetrics {
        LogMetrics {
            sync: self.counters.sync.read(),
            ops_total: self.counters.ops.load(Ordering::Relaxed),
            bytes_total: self.counters.bytes.load(Ordering::Relaxed),
            queued: self.counters.queued.load(Ordering::Relaxed),
            rewrites_total: self.counters.rewrites.load(Ordering::Relaxed),
        }
    }
}

fn index_of(key: &[u8]) -> io::Result<u64> {
    let bytes = key.get(4..12).and_then(|bytes| bytes.try_into().ok());
    bytes.map(u64::from_be_bytes).ok_or_else(|| io::Error::other("a log key must be 12 bytes long"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_raft::log_engine::LogLoss;

    pub(crate) fn submit(log: &RocksLog, group: u32, op: LogOp) -> io::Result<()> {
        let (sender, receiver) = channel();
        log.submit(GroupId(group), op, Box::new(move |result| drop(sender.send(result))));
        receiver.recv().unwrap()
    }

    pub(crate) fn entries(from: u64, to: u64) -> LogOp {
        LogOp::Append((from..to).map(|index| (index, Bytes::from(index.to_string()))).collect())
    }

    #[test]
    fn confirmed_operations_survive_reopening() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        {
            let log = RocksLog::open(&path).unwrap();
            submit(&log, 16, entries(1, 11)).unwrap();
            submit(&log, 17, entries(1, 4)).unwrap();
            submit(&log, 16, LogOp::Vote("vote".into())).unwrap();
            submit(&log, 16, LogOp::TruncateFrom(9)).unwrap();
            submit(&log, 16, LogOp::Purge(3, "three".into())).unwrap();
        }
        let log = RocksLog::open(&path).unwrap();
        let head = log.head(GroupId(16)).unwrap();
        assert_eq!(head.last, Some((8, "8".into())));
        assert_eq!((head.vote, head.purged), (Some("vote".into()), Some("three".into())));
        let read: Vec<u64> = log.read(GroupId(16), 0, 100).unwrap().into_iter().map(|(index, _)| index).collect();
        assert_eq!(read, [4, 5, 6, 7, 8]);
        assert_eq!(log.head(GroupId(17)).unwrap().last, Some((3, "3".into())));
        submit(&log, 16, LogOp::Discard("eight".into())).unwrap();
        let left = log.head(GroupId(16)).unwrap();
        assert_eq!((left.last, left.committed, left.purged), (None, None, None));
        assert_eq!((left.vote, left.catch_up_to), (Some("vote".into()), Some("eight".into())), "the vote stays");
        assert_eq!(log.head(GroupId(17)).unwrap().last, Some((3, "3".into())));
        submit(&log, 17, LogOp::CatchUpTo("nine".into())).unwrap();
        let kept = log.head(GroupId(17)).unwrap();
        assert_eq!((kept.last, kept.catch_up_to), (Some((3, "3".into())), Some("nine".into())));
    }

    pub(crate) fn wals(path: &Path) -> Vec<PathBuf> {
        let files = std::fs::read_dir(path).unwrap().map(|file| file.unwrap().path());
        let mut wals: Vec<PathBuf> = files.filter(|file| file.extension().is_some_and(|end| end == "log")).collect();
        wals.sort();
        wals
    }

    /// Copies a closed database, without its mark, and returns the path of the copy.
    pub(crate) fn copy(original: &Path, folder: &Path) -> PathBuf {
        let path = folder.join("raftdb");
        std::fs::create_dir(&path).unwrap();
        for file in std::fs::read_dir(original).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), path.join(file.file_name())).unwrap();
        }
        path
    }

    fn resize(file: &Path, bytes: impl Fn(u64) -> u64) {
        let file = std::fs::OpenOptions::new().write(true).open(file).unwrap();
        file.set_len(bytes(file.metadata().unwrap().len())).unwrap();
    }

    /// A closed database with a hundred synced writes in its write-ahead log.
    fn written(folder: &tempfile::TempDir) -> PathBuf {
        let path = folder.path().join("raftdb");
        let log = RocksLog::open(&path).unwrap();
        (0..100).for_each(|index| submit(&log, 16, entries(index, index + 1)).unwrap());
        path
    }

    #[test]
    fn every_loss_of_a_synced_write_is_detected() {
        type Damage = fn(&Path);
        let damages: [(&str, Damage); 6] = [
            ("deleted", |path| std::fs::remove_file(&wals(path)[0]).unwrap()),
            ("emptied", |path| resize(&wals(path)[0], |_| 0)),
            ("halved", |path| resize(&wals(path)[0], |bytes| bytes / 2)),
            ("one byte short", |path| resize(&wals(path)[0], |bytes| bytes - 1)),
            ("deleted with its database", |path| std::fs::remove_dir_all(path).unwrap()),
            ("deleted without a mark", |path| {
                std::fs::remove_file(&wals(path)[0]).unwrap();
                std::fs::remove_file(path.with_extension("mark")).unwrap();
            }),
        ];
        for (name, damage) in damages {
            let folder = tempfile::tempdir().unwrap();
            let path = written(&folder);
            assert!(!is_lost(&path).unwrap());
            damage(&path);
            assert!(!path.exists() || is_lost(&path).unwrap(), "{name}");
            for _restart in 0..2 {
                let log = RocksLog::open(&path).unwrap();
                let losses = [16, 17].map(|group| log.head(GroupId(group)).unwrap().loss);
                assert_eq!(losses, [Some(LogLoss::Unresolved); 2], "{name}");
            }
        }
    }

    #[test]
    fn a_loss_ends_for_each_group_and_acceptance_covers_one_loss() {
        let folder = tempfile::tempdir().unwrap();
        let path = written(&folder);
        let losses = |log: &RocksLog| [16, 17].map(|group| log.head(GroupId(group)).unwrap().loss);
        assert!(!RocksLog::open(&path).unwrap().accept_loss().unwrap(), "nothing is lost");
        report_lost(&path).unwrap();
        let log = RocksLog::open(&path).unwrap();
        submit(&log, 16, LogOp::Recovered(Some("end".into()))).unwrap();
        assert_eq!(losses(&log), [None, Some(LogLoss::Unresolved)]);
        assert_eq!(log.head(GroupId(16)).unwrap().catch_up_to, Some("end".into()));
        assert!(log.accept_loss().unwrap());
        drop(log);
        assert_eq!(losses(&RocksLog::open(&path).unwrap()), [None, Some(LogLoss::Accepted)]);
        report_lost(&path).unwrap();
        assert_eq!(losses(&RocksLog::open(&path).unwrap()), [Some(LogLoss::Unresolved); 2]);
    }

    #[test]
    fn later_groups_are_exempt_from_a_loss_but_not_from_the_next() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        let are_lost = || {
            let log = RocksLog::open(&path).unwrap();
            [17, 18, 19].map(|group| log.head(GroupId(group)).unwrap().loss.is_some())
        };
        assert_eq!(are_lost(), [false; 3]);
        report_lost(&path).unwrap();
        submit(&RocksLog::open(&path).unwrap(), 18, LogOp::ExemptFromLoss).unwrap();
        assert_eq!(are_lost(), [true, false, false]);
        assert!(is_lost(&path).unwrap());
        report_lost(&path).unwrap();
        assert_eq!(are_lost(), [true; 3]);
    }

    #[test]
    fn a_hole_between_write_ahead_logs_prevents_opening() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        let log = RocksLog::open(&path).unwrap();
        submit(&log, 16, entries(0, 10)).unwrap();
        log.db.flush_cf(&family(&log.db, LOG)).unwrap();
        submit(&log, 16, entries(10, 20)).unwrap();
        drop(log);
        let [older, _] = &wals(&path)[..] else { panic!("the votes keep the older log alive") };
        assert!(!is_lost(&path).unwrap());
        std::fs::remove_file(older).unwrap();
        assert!(is_lost(&path).is_err());
        assert!(RocksLog::open(&path).is_err());
        wals(&path).iter().for_each(|wal| std::fs::remove_file(wal).unwrap());
        assert_eq!(RocksLog::open(&path).unwrap().head(GroupId(16)).unwrap().loss, Some(LogLoss::Unresolved));
    }

    #[test]
    fn a_missing_or_corrupt_mark_is_not_a_loss() {
        for mark in [&b""[..], &[0xff; 16], &[7; 40]] {
            let folder = tempfile::tempdir().unwrap();
            let path = written(&folder);
            std::fs::write(path.with_extension("mark"), mark).unwrap();
            assert_eq!(RocksLog::open(&path).unwrap().head(GroupId(16)).unwrap().loss, None);
        }
    }

    #[test]
    fn a_limited_read_ends_with_the_entry_that_reaches_the_limit() {
        let folder = tempfile::tempdir().unwrap();
        let log = RocksLog::open(&folder.path().join("raftdb")).unwrap();
        submit(&log, 16, LogOp::Append((1..=9).map(|index| (index, Bytes::from(vec![0; 100]))).collect())).unwrap();
        let read = |bytes| log.read_limited(GroupId(16), 2, 9, bytes).unwrap().len();
        assert_eq!([read(0), read(1), read(100), read(101), read(usize::MAX)], [0, 1, 1, 2, 7]);
    }

    #[test]
    fn purged_entries_return_their_disk_space() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        let states = std::iter::successors(Some(1_u64), |state| Some(state.wrapping_mul(0x5851_f42d_4c95_7f2d)));
        let incompressible: Bytes = states.map(|state| (state >> 56) as u8).take(1 << 20).collect();
        let large = |index| LogOp::Append(vec![(index, incompressible.clone())]);
        let log = RocksLog::open(&path).unwrap();
        (1..=12).for_each(|index| submit(&log, 16, large(index)).unwrap());
        assert_eq!(log.estimate_bytes(GroupId(16), 1, 13) >> 20, 12, "entries in the write buffer");
        drop(log);
        let log = RocksLog::open(&path).unwrap();
        assert!((11..=13).contains(&(log.estimate_bytes(GroupId(16), 1, 13) >> 20)), "entries in files");
        (13..=24).for_each(|index| submit(&log, 16, large(index)).unwrap());
        submit(&log, 16, LogOp::Purge(23, "marker".into())).unwrap();
        log.reclaim(1 << 20);
        // Closing waits for the request.
        drop(log);
        assert!(reclaim::stored_bytes(&path) < 2 << 20, "{}", reclaim::stored_bytes(&path));
        assert_eq!(RocksLog::open(&path).unwrap().read(GroupId(16), 0, 100).unwrap().len(), 1);
    }

    #[test]
    fn appends_that_are_submitted_together_share_one_sync() {
        let folder = tempfile::tempdir().unwrap();
        let log = RocksLog::open(&folder.path().join("raftdb")).unwrap();
        let (sender, results) = channel();
        let append = |group| {
            let sender = sender.clone();
            Submission {
                group: GroupId(group),
                op: entries(1, 3),
                done: Box::new(move |result| sender.send(result).unwrap()),
            }
        };
        log.submit_all((16..116).map(append).collect());
        results.iter().take(100).for_each(Result::unwrap);
        assert_eq!((log.metrics().ops_total, log.metrics().sync.count()), (100, 1));
    }

    #[test]
    fn synced_writes_are_counted_and_timed() {
        let folder = tempfile::tempdir().unwrap();
        let log = RocksLog::open(&folder.path().join("raftdb")).unwrap();
        submit(&log, 16, entries(1, 11)).unwrap();
        submit(&log, 16, LogOp::Committed("here".into())).unwrap();
        let metrics = log.metrics();
        assert_eq!((metrics.ops_total, metrics.sync.count(), metrics.queued), (2, 1, 0));
        assert!(metrics.bytes_total > 10 && metrics.sync.sum_us > 0);
        assert_eq!(log.spool_folder().unwrap(), folder.path());
    }

    #[tokio::test(start_paused = true)]
    async fn the_storage_suite_of_openraft_passes() {
        let folder = tempfile::tempdir().unwrap();
        let log = RocksLog::open(&folder.path().join("raftdb")).unwrap();
        phoenixmldb_raft::testing::run_storage_suite(Arc::new(log)).await.unwrap();
    }

    #[test]
    fn a_database_in_use_is_refused_with_its_path() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        let _log = RocksLog::open(&path).unwrap();
        let message = RocksLog::open(&path).err().unwrap().to_string();
        assert!(message.contains("raftdb"), "{message}");
    }
}
