//! Keeps in memory the few keys that nearly every request and log entry reads: a shard's metadata, its locks, the sessions that
//! wrote last, and the postings that every search of an index has to consider.
//!
//! Memory holds whole *regions*, each the keys of one family below a prefix. So it also knows which keys do not exist, and a scan
//! passes no deleted ones. An engine sends all its writes and snapshots through [`Resident`].
//!
//! A snapshot uses the regions of a shard only while that shard has not been written since the snapshot began. They then equal what
//! the database would answer, and no reader can tell the difference.

use crate::kv::{Batch, Caching, Cf, Cursor, Kv, KvError, Scan, Snapshot, Write};
use crate::limits::{RESIDENT_REGION_BYTES_MAX, RESIDENT_SHARD_BYTES_MAX};
use crate::{posting, segments};
use bytes::Bytes;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

/// What an entry costs beyond its key and value, in bytes.
const ENTRY_BYTES: usize = 96;

/// The beginning of every key.
type ShardPrefix = [u8; 4];

type Entries = BTreeMap<Bytes, Bytes>;

#[derive(Default)]
pub struct Resident {
    shards: RwLock<BTreeMap<ShardPrefix, Arc<SharedRegions>>>,
    /// Numbers the writes in the order in which they end.
    ended_writes: AtomicU64,
    snapshots: AtomicU64,
    point_reads: AtomicU64,
    iterators: AtomicU64,
}

/// What has reached the database since it was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReadCounts {
    pub snapshots: u64,
    pub point_reads: u64,
    pub iterators: u64,
}

enum Region {
    Loaded {
        entries: Entries,
        bytes: usize,
    },
    /// It is measured again after so many deletions, which have then paid for that.
    Oversized {
        deletions_left: usize,
    },
}

#[derive(Default)]
struct Regions {
    /// By family and prefix.
    families: [BTreeMap<Vec<u8>, Region>; Cf::ALL.len()],
    bytes: usize,
    running_writes: u32,
    last_write: u64,
}

struct SharedRegions(Mutex<Regions>);

impl SharedRegions {
    fn lock(&self) -> MutexGuard<'_, Regions> {
        // A panic while a batch is written stops the replica.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The least length of the prefixes in a family that has regions.
const fn prefix_bytes(cf: Cf) -> Option<usize> {
    match cf {
        // The shard.
        Cf::Meta | Cf::Lock => Some(4),
        // The shard and the session.
        Cf::Session => Some(20),
        // The shard, the container, the index and the kind of entry.
        Cf::Index => Some(17),
        Cf::Write | Cf::Block | Cf::Txn => None,
    }
}

/// The prefix of the region that a key belongs to.
fn prefix(cf: Cf, key: &[u8]) -> Option<&[u8]> {
    let prefix = key.get(..prefix_bytes(cf)?)?;
    let is_resident = match (cf, prefix) {
        // The keys of the columns have their kind one byte later.
        (Cf::Index, [.., 0, 0, 0, 0, segments::COLUMNS]) => {
            return key.get(..=prefix.len()).filter(|longer| longer.ends_with(&[segments::MANIFEST]));
        }
        (Cf::Index, [.., 0, 0, 0, 0, _]) => false,
        (Cf::Index, [.., kind]) => posting::is_exceptional_kind(*kind) || *kind == segments::MANIFEST,
        _ => true,
    };
    is_resident.then_some(prefix)
}

/// The keys that begin with `prefix`; `None` if no key follows them.
fn keys_below(prefix: &[u8]) -> Option<Range<Vec<u8>>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(prefix.to_vec()..end)
}

/// Whether all keys of a range that starts with the prefix begin with it.
fn is_within(range: &Range<Vec<u8>>, prefix: &[u8]) -> bool {
    // The range of a whole shard ends with the number of the next one.
    let number = |bytes: &[u8]| ShardPrefix::try_from(bytes).ok().map(u32::from_be_bytes);
    let next_shard = number(prefix).and_then(|shard| shard.checked_add(1));
    range.end.starts_with(prefix) || next_shard.is_some_and(|next| number(&range.end) == Some(next))
}

/// `None` if the write reaches beyond one shard.
fn shard_of(write: &Write) -> Option<ShardPrefix> {
    match write {
        Write::Put(_, key, _) | Write::Delete(_, key) => key.first_chunk().copied(),
        Write::DeleteRange(_, range) => range.start.first_chunk().filter(|shard| is_within(range, *shard)).copied(),
    }
}

const fn cost(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + ENTRY_BYTES
}

impl Region {
    fn load(base: &dyn Snapshot, cf: Cf, keys: Range<Vec<u8>>) -> Result<Self, KvError> {
        let mut region = Self::Loaded { entries: Entries::new(), bytes: 0 };
        for pair in base.scan(cf, keys) {
            let (key, value) = pair?;
            region.change(&key, Some(&value));
            if region.entries().is_none() {
                break;
            }
        }
        Ok(region)
    }

    const fn entries(&self) -> Option<&Entries> {
        if let Self::Loaded { entries, .. } = self { Some(entries) } else { None }
    }

    const fn bytes(&self) -> usize {
        ENTRY_BYTES + if let Self::Loaded { bytes, .. } = self { *bytes } else { 0 }
    }

    /// Returns false if the region has to be loaded again.
    fn change(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        match self {
            Self::Loaded { entries, bytes } => {
                let replaced = match value {
                    Some(value) => entries.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)),
                    None => entries.remove(key),
                };
                *bytes += value.map_or(0, |value| cost(key, value));
                *bytes -= replaced.map_or(0, |value| cost(key, &value));
                if *bytes > RESIDENT_REGION_BYTES_MAX {
                    *self = Self::Oversized { deletions_left: entries.len().div_ceil(2) };
                }
                true
            }
            Self::Oversized { deletions_left } => {
                *deletions_left -= usize::from(value.is_none());
                *deletions_left > 0
            }
        }
    }

    /// Returns false if the region has to be loaded again.
    fn remove_range(&mut self, range: &Range<Vec<u8>>) -> bool {
        let Self::Loaded { entries, bytes } = self else { return false };
        entries.retain(|key, value| {
            let is_removed = *range.start <= **key && **key < *range.end;
            *bytes -= if is_removed { cost(key, value) } else { 0 };
            !is_removed
        });
        true
    }
}

impl Regions {
    fn update(&mut self, cf: Cf, prefix: &[u8], update: impl FnOnce(&mut Region) -> bool) {
        let family = &mut self.families[cf as usize];
        let Some(region) = family.get_mut(prefix) else { return };
        self.bytes -= region.bytes();
        if update(region) {
            self.bytes += region.bytes();
        } else {
            family.remove(prefix);
        }
    }

    fn change(&mut self, cf: Cf, key: &[u8], value: Option<&[u8]>) {
        let is_missed = match cf {
            Cf::Lock => planted::on(Bug::ResidentMissesLocks),
            Cf::Meta => planted::on(Bug::ResidentMissesMetadata),
            Cf::Session => planted::on(Bug::ResidentMissesSessions),
            Cf::Index | Cf::Write | Cf::Block | Cf::Txn => false,
        };
        if let Some(prefix) = prefix(cf, key).filter(|_| !is_missed) {
            self.update(cf, prefix, |region| region.change(key, value));
        }
    }

    fn apply(&mut self, write: &Write) {
        match write {
            Write::Put(cf, key, value) => self.change(*cf, key, Some(value)),
            Write::Delete(cf, key) => self.change(*cf, key, None),
            Write::DeleteRange(cf, range) => {
                let Some(length) = prefix_bytes(*cf).filter(|_| !range.is_empty()) else { return };
                let first = range.start[..length.min(range.start.len())].to_vec();
                let overlapping = self.families[*cf as usize].range(first..range.end.clone());
                for prefix in Vec::from_iter(overlapping.map(|(prefix, _)| prefix.clone())) {
                    self.update(*cf, &prefix, |region| region.remove_range(range));
                }
            }
        }
    }

    /// Evicts every fourth session and set of postings at a time, so that one too many does not make all of them miss.
    fn shrink(&mut self) {
        let mut position = self.last_write;
        let evictable = [Cf::Session, Cf::Index].map(|cf| cf as usize);
        while self.bytes > RESIDENT_SHARD_BYTES_MAX && evictable.iter().any(|cf| !self.families[*cf].is_empty()) {
            for cf in evictable {
                self.families[cf].retain(|_, region| {
                    position += 1;
                    let is_kept = !position.is_multiple_of(4);
                    self.bytes -= if is_kept { 0 } else { region.bytes() };
                    is_kept
                });
            }
        }
    }

    /// Whether a snapshot that began after so many writes had ended shows the shard as the regions do.
    const fn equal_snapshot(&self, seen_writes: u64) -> bool {
        self.running_writes == 0 && self.last_write <= seen_writes
    }

    fn entries(&self, cf: Cf, prefix: &[u8]) -> Option<&Entries> {
        self.families[cf as usize].get(prefix)?.entries()
    }
}

impl Resident {
    fn regions(&self, shard: ShardPrefix) -> Arc<SharedRegions> {
        if let Some(known) = self.shards.read().unwrap_or_else(PoisonError::into_inner).get(&shard) {
            return known.clone();
        }
        let mut shards = self.shards.write().unwrap_or_else(PoisonError::into_inner);
        // A write across shards may have changed this one.
        let new = || Regions { last_write: self.ended_writes.load(Ordering::SeqCst), ..Regions::default() };
        shards.entry(shard).or_insert_with(|| Arc::new(SharedRegions(Mutex::new(new())))).clone()
    }

    fn regions_of(&self, prefix: &[u8]) -> Option<Arc<SharedRegions>> {
        prefix.first_chunk().map(|shard| self.regions(*shard))
    }

    /// Runs `write`, which gives the batch to the database and returns whether that has taken it.
    pub fn write(&self, batch: &Batch, write: impl FnOnce() -> Result<bool, KvError>) -> Result<bool, KvError> {
        let shard = batch.writes.first().and_then(shard_of);
        if let Some(shard) = shard.filter(|_| batch.writes.iter().all(|write| shard_of(write) == shard)) {
            return self.write_to([&self.regions(shard)].into_iter(), batch, write);
        }
        // The lock keeps further shards from appearing while the batch is written.
        let shards = self.shards.write().unwrap_or_else(PoisonError::into_inner);
        self.write_to(shards.values(), batch, write)
    }

    fn write_to<'a>(
        &self,
        shards: impl Iterator<Item = &'a Arc<SharedRegions>> + Clone,
        batch: &Batch,
        write: impl FnOnce() -> Result<bool, KvError>,
    ) -> Result<bool, KvError> {
        for shard in shards.clone() {
            let mut regions = shard.lock();
            regions.running_writes += 1;
            // `Latest` shows a lock from before it is written until after it is removed.
            let new_locks = batch.writes.iter().filter(|write| matches!(write, Write::Put(Cf::Lock, ..)));
            new_locks.for_each(|write| regions.apply(write));
        }
        let written = write();
        let number = self.ended_writes.fetch_add(1, Ordering::SeqCst) + 1;
        for shard in shards {
            let mut regions = shard.lock();
            regions.running_writes -= 1;
            regions.last_write = regions.last_write.max(number);
            // The order of overlapping writes is known only to the database.
            if written == Ok(true) && regions.running_writes == 0 {
                batch.writes.iter().for_each(|write| regions.apply(write));
                regions.shrink();
            } else {
                regions.families = Default::default();
                regions.bytes = 0;
            }
        }
        written
    }

    /// Implements [`Kv::snapshot`] with a snapshot of the database.
    pub fn snapshot<'a>(&'a self, take: impl FnOnce() -> Box<dyn Snapshot + 'a>) -> Box<dyn Snapshot + 'a> {
        let seen_writes = self.ended_writes.load(Ordering::SeqCst);
        self.snapshots.fetch_add(1, Ordering::Relaxed);
        Box::new(ResidentSnapshot { resident: self, base: take(), seen_writes })
    }

    /// Implements [`Kv::latest`] for the engine that owns this.
    pub fn latest<'a>(&'a self, kv: &'a dyn Kv) -> Box<dyn Snapshot + 'a> {
        Box::new(Latest { resident: self, kv })
    }

    #[must_use]
    pub fn counts(&self) -> ReadCounts {
        ReadCounts {
            snapshots: self.snapshots.load(Ordering::Relaxed),
            point_reads: self.point_reads.load(Ordering::Relaxed),
            iterators: self.iterators.load(Ordering::Relaxed),
        }
    }
}

fn scanned_prefix(cf: Cf, range: &Range<Vec<u8>>) -> Option<&[u8]> {
    prefix(cf, &range.start).filter(|prefix| !range.is_empty() && is_within(range, prefix))
}

fn pairs(entries: &Entries, range: &Range<Vec<u8>>) -> Scan<'static> {
    use std::ops::Bound::{Excluded, Included};
    let found = entries.range::<[u8], _>((Included(&range.start[..]), Excluded(&range.end[..])));
    Box::new(Vec::from_iter(found.map(|(key, value)| Ok((key.clone(), value.clone())))).into_iter())
}

struct ResidentSnapshot<'a> {
    resident: &'a Resident,
    base: Box<dyn Snapshot + 'a>,
    seen_writes: u64,
}

impl ResidentSnapshot<'_> {
    /// Reads a region, and loads it first if necessary. `None`: the database has to answer.
    fn read<T>(&self, cf: Cf, prefix: &[u8], read: impl FnOnce(&Entries) -> T) -> Option<T> {
        let shard = self.resident.regions_of(prefix)?;
        let current = || Some(shard.lock()).filter(|regions| regions.equal_snapshot(self.seen_writes));
        if let Some(region) = current()?.families[cf as usize].get(prefix) {
            return region.entries().map(read);
        }
        // Damage elsewhere in the region must not fail this read.
        let region = Region::load(self.counted(), cf, keys_below(prefix)?).ok()?;
        let found = region.entries().map(read);
        if let Some(mut regions) = current() {
            regions.bytes += region.bytes();
            let replaced = regions.families[cf as usize].insert(prefix.to_vec(), region);
            regions.bytes -= replaced.map_or(0, |region| region.bytes());
            regions.shrink();
        }
        found
    }

    /// The database, for one iterator.
    fn counted(&self) -> &dyn Snapshot {
        self.resident.iterators.fetch_add(1, Ordering::Relaxed);
        &*self.base
    }
}

impl Snapshot for ResidentSnapshot<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        if let Some(found) = prefix(cf, key).and_then(|prefix| self.read(cf, prefix, |all| all.get(key).cloned())) {
            return Ok(found);
        }
        self.resident.point_reads.fetch_add(1, Ordering::Relaxed);
        self.base.get(cf, key)
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        let found = scanned_prefix(cf, &range).and_then(|prefix| self.read(cf, prefix, |all| pairs(all, &range)));
        match found {
            Some(found) => found,
            None => self.counted().scan(cf, range),
        }
    }

    fn get_uncached(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.resident.point_reads.fetch_add(1, Ordering::Relaxed);
        self.base.get_uncached(cf, key)
    }

    fn cursor(&self, cf: Cf, range: Range<Vec<u8>>, caching: Caching) -> Box<dyn Cursor + '_> {
        self.counted().cursor(cf, range, caching)
    }

    fn unbounded_cursor(&self, cf: Cf) -> Box<dyn Cursor + '_> {
        self.counted().unbounded_cursor(cf)
    }

    fn scan_backwards(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.counted().scan_backwards(cf, range)
    }

    fn first_versions(&self, ranges: &[Range<Vec<u8>>]) -> Result<Vec<Option<(Bytes, Bytes)>>, KvError> {
        self.counted().first_versions(ranges)
    }
}

struct Latest<'a> {
    resident: &'a Resident,
    kv: &'a dyn Kv,
}

impl Latest<'_> {
    fn read<T>(&self, cf: Cf, prefix: &[u8], read: impl FnOnce(&Entries) -> T) -> Option<T> {
        let shard = self.resident.regions_of(prefix)?;
        let regions = shard.lock();
        // The database would be slow to scan for locks, because it steps over all that were released.
        regions.entries(cf, prefix).filter(|_| regions.running_writes == 0 || cf == Cf::Lock).map(read)
    }
}

impl Snapshot for Latest<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let found = prefix(cf, key).and_then(|prefix| self.read(cf, prefix, |all| all.get(key).cloned()));
        found.map_or_else(|| self.kv.snapshot().get(cf, key), Ok)
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        let found = scanned_prefix(cf, &range).and_then(|prefix| self.read(cf, prefix, |all| pairs(all, &range)));
        found.unwrap_or_else(|| Box::new(Vec::from_iter(self.kv.snapshot().scan(cf, range)).into_iter()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryKv, keyspace};
    use phoenixmldb_types::{ContainerId, ShardId};
    use proptest::prelude::*;

    #[derive(Default)]
    struct Engine {
        memory: MemoryKv,
        resident: Resident,
    }

    impl Kv for Engine {
        fn snapshot(&self) -> Box<dyn Snapshot + '_> {
            self.resident.snapshot(|| self.memory.snapshot())
        }

        fn latest(&self) -> Box<dyn Snapshot + '_> {
            self.resident.latest(self)
        }

        fn write(&self, batch: Batch) -> Result<(), KvError> {
            self.resident.write(&batch, || self.memory.write_now(&batch)).map(drop)
        }

        fn flush(&self) -> Result<(), KvError> {
            Ok(())
        }
    }

    fn family() -> impl Strategy<Value = Cf> {
        prop::sample::select(vec![Cf::Meta, Cf::Lock, Cf::Session, Cf::Index, Cf::Write])
    }

    /// Whole keys, and the beginnings that ranges have.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        let shard = prop::sample::select(vec![1, 1, 1, 2, 255, 256, u32::MAX]);
        let length = prop::sample::select(vec![21, 21, 21, 20, 18, 17, 4]);
        (shard, 0u8..4, 0u8..6, length).prop_map(|(shard, middle, last, length)| {
            let columns = [&[0; 12][..], &[segments::COLUMNS, segments::MANIFEST - last % 2, 0, 0]].concat();
            let middle = if middle < 3 { vec![middle; 16] } else { columns };
            [&shard.to_be_bytes()[..], &middle, &[last]].concat()[..length].to_vec()
        })
    }

    fn range() -> impl Strategy<Value = Range<Vec<u8>>> {
        (key(), key()).prop_map(|(one, other)| one.clone().min(other.clone())..one.max(other))
    }

    fn write() -> impl Strategy<Value = Write> {
        let length = prop::sample::select(vec![0, 8, 8, 8, RESIDENT_REGION_BYTES_MAX / 2, RESIDENT_REGION_BYTES_MAX]);
        prop_oneof![
            8 => (family(), key(), any::<u8>(), length).prop_map(|(cf, key, byte, n)| Write::Put(cf, key, vec![byte; n])),
            4 => (family(), key()).prop_map(|(cf, key)| Write::Delete(cf, key)),
            1 => (family(), range()).prop_map(|(cf, range)| Write::DeleteRange(cf, range)),
        ]
    }

    proptest! {
        #[test]
        fn old_and_new_snapshots_show_what_the_database_had(
            steps in prop::collection::vec((prop::collection::vec(write(), 0..4), any::<bool>(), family(), range()), 1..40),
        ) {
            let engine = Engine::default();
            let mut views = Vec::new();
            for (writes, is_taken, cf, range) in steps {
                let batch = Batch { writes };
                engine.resident.write(&batch, || {
                    let is_written = is_taken && engine.memory.write_now(&batch)?;
                    views.push((engine.snapshot(), engine.memory.snapshot()));
                    Ok(is_written)
                }).unwrap();
                views.push((engine.snapshot(), engine.memory.snapshot()));
                let latest = (engine.latest(), engine.memory.snapshot());
                for (view, expected) in views.iter().rev().chain([&latest]) {
                    prop_assert_eq!(view.get(cf, &range.start), expected.get(cf, &range.start));
                    prop_assert!(view.scan(cf, range.clone()).eq(expected.scan(cf, range.clone())));
                }
            }
        }
    }

    #[test]
    fn the_manifest_of_the_columns_is_read_from_the_database_once() {
        let (engine, keys) = (Engine::default(), segments::IndexKeys::of_columns(ShardId(1), ContainerId(1)));
        for _ in 0..3 {
            segments::manifest::Manifest::get(&*engine.snapshot(), &keys).unwrap();
        }
        let ReadCounts { point_reads, iterators, .. } = engine.resident.counts();
        assert_eq!(point_reads + iterators, 1);
    }

    fn locks(numbers: Range<u32>, are_held: bool) -> Batch {
        let key = |number: u32| [1u32.to_be_bytes(), number.to_be_bytes()].concat();
        let change = |number| match are_held {
            true => Write::Put(Cf::Lock, key(number), vec![0; 100]),
            false => Write::Delete(Cf::Lock, key(number)),
        };
        Batch { writes: numbers.map(change).collect() }
    }

    fn held(engine: &Engine) -> usize {
        engine.latest().scan(Cf::Lock, keyspace::shard_range(ShardId(1))).count()
    }

    #[test]
    fn locks_return_to_memory_after_a_large_transaction() {
        let engine = Engine::default();
        assert_eq!(held(&engine), 0);
        engine.write(locks(0..5_000, true)).unwrap();
        for released in (0..5_000).step_by(500) {
            assert_eq!(held(&engine), 5_000 - released as usize);
            engine.write(locks(released..released + 500, false)).unwrap();
        }
        assert_eq!(held(&engine), 0);
        let before = engine.resident.counts();
        engine.write(locks(0..3, true)).unwrap();
        assert_eq!(held(&engine), 3);
        assert_eq!(engine.resident.counts(), before);
    }

    #[test]
    fn a_lock_is_seen_while_it_is_written_and_while_it_is_removed() {
        let engine = Engine::default();
        assert_eq!(held(&engine), 0);
        for batch in [locks(0..1, true), locks(0..1, false)] {
            let write = || engine.memory.write_now(&batch).inspect(|_| assert_eq!(held(&engine), 1));
            engine.resident.write(&batch, write).unwrap();
        }
        assert_eq!(held(&engine), 0);
    }
}
