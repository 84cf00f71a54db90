//! Frees the disk space and cache memory of deleted containers, and the disk space of dropped indexes and of replicas that
//! have moved away.
//!
//! The deleted key ranges are derived from the state of each shard, so a restart does not lose track of them.

use crate::limits::{CACHE_SWEEP_MS, RECLAIM_RETRY_MS, RECLAIMED_BYTES_MIN};
use crate::replicas::Replicas;
use phoenixmldb_engine::Engine;
use phoenixmldb_raft::blocking;
use phoenixmldb_raft::host::DiskSpace;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_shard::{containers, value_directories};
use phoenixmldb_store::codec::Reader;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Cf, KvError};
use phoenixmldb_types::{ClusterMap, ContainerId, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Deleted keys that still take space in files.
struct Garbage {
    cf: Cf,
    keys: Range<Vec<u8>>,
    bytes: u64,
}

/// The runs of deleted containers in a shard.
pub(crate) fn deleted_containers(engine: &dyn Engine, shard: ShardId) -> Result<Vec<Range<ContainerId>>, KvError> {
    let (below, live) = containers::served(&*engine.snapshot(), shard)?;
    let starts = std::iter::once(ContainerId(0)).chain(live.iter().map(|id| ContainerId(id.0 + 1)));
    let ends = live.iter().copied().chain([below]);
    Ok(starts.zip(ends).map(|(start, end)| start..end).filter(|run| !run.is_empty()).collect())
}

/// The keys of these containers and of their directories.
pub(crate) fn key_ranges(shard: ShardId, runs: &[Range<ContainerId>]) -> Vec<Range<Vec<u8>>> {
    let keys = |start, end| keyspace::container(shard, start)..keyspace::container(shard, end);
    let kinds = [std::convert::identity, ContainerId::directory, ContainerId::value_directories];
    runs.iter().flat_map(|run| kinds.map(|kind| keys(kind(run.start), kind(run.end)))).collect()
}

fn garbage_in(engine: &dyn Engine, ranges: &[Range<Vec<u8>>]) -> Vec<Garbage> {
    ranges.iter().flat_map(|keys| keyspace::BY_CONTAINER.map(|cf| garbage_of(engine, cf, keys))).flatten().collect()
}

fn garbage_of(engine: &dyn Engine, cf: Cf, keys: &Range<Vec<u8>>) -> Option<Garbage> {
    let bytes = engine.stored_bytes(cf, keys);
    (bytes >= RECLAIMED_BYTES_MIN).then(|| Garbage { cf, keys: keys.clone(), bytes })
}

/// The postings that lie before, between and after those of the local indexes that a container still has on the shard.
fn dropped_postings(engine: &dyn Engine, shard: ShardId, container: ContainerId) -> Result<Vec<Garbage>, KvError> {
    let (prefix, mut rest) = (keyspace::container(shard, container), keyspace::container_range(shard, container));
    if garbage_of(engine, Cf::Index, &rest).is_none() {
        return Ok(Vec::new());
    }
    let (view, mut found) = (engine.snapshot(), Vec::new());
    while let Some(pair) = view.scan(Cf::Index, rest.clone()).next() {
        let (key, _) = pair?;
        let index = Reader::new("posting", &key[prefix.len()..]).u32()?;
        let first_key = |index: u32| [&prefix[..], &index.to_be_bytes()].concat();
        let used = first_key(index)..index.checked_add(1).map_or_else(|| rest.end.clone(), first_key);
        found.extend(garbage_of(engine, Cf::Index, &(std::mem::replace(&mut rest.start, used.end)..used.start)));
    }
    found.extend(garbage_of(engine, Cf::Index, &rest));
    Ok(found)
}

/// Frees disk space in the background.
pub(crate) struct DiskReclaimer {
    replicas: Arc<Replicas>,
    engine: Arc<dyn Engine>,
    /// A directory on the disk of the database.
    folder: PathBuf,
    /// The deleted containers of each shard at the last search.
    deleted: BTreeMap<ShardId, Vec<Range<ContainerId>>>,
    /// The last deletion whose space has been freed.
    settled_deletion: Option<u64>,
}

impl DiskReclaimer {
    pub(crate) fn new(replicas: Arc<Replicas>, engine: Arc<dyn Engine>, folder: PathBuf) -> Self {
        Self { replicas, engine, folder, deleted: BTreeMap::new(), settled_deletion: None }
    }

    /// Compacts the garbage for which the disk has enough free space. Returns whether all garbage is gone.
    async fn reclaim(&mut self, map: &ClusterMap) -> Result<bool, KvError> {
        let garbage = blocking(|| self.find_garbage(map))?;
        let mut remaining_bytes: BTreeMap<Cf, u64> = BTreeMap::new();
        for one in &garbage {
            *remaining_bytes.entry(one.cf).or_default() += one.bytes;
        }
        let stored_bytes = |one: &Garbage| self.engine.stored_bytes(one.cf, &one.keys);
        for one in &garbage {
            // Compacting one range usually removes parts of the others.
            let is_pending = stored_bytes(one) >= RECLAIMED_BYTES_MIN;
            let needed_bytes = self.engine.compaction_bytes(one.cf, remaining_bytes[&one.cf]);
            if is_pending && DiskSpace::of(&self.folder).is_none_or(|disk| disk.free_bytes > needed_bytes) {
                blocking(|| self.engine.compact(one.cf, &one.keys))?;
                let same_family = garbage.iter().filter(|other| other.cf == one.cf);
                remaining_bytes.insert(one.cf, blocking(|| same_family.map(stored_bytes).sum()));
                // A node that is shutting down cancels this task here.
                tokio::task::yield_now().await;
            }
        }
        Ok(garbage.iter().all(|one| stored_bytes(one) < RECLAIMED_BYTES_MIN))
    }

    fn dropped_indexes(&self, map: &ClusterMap, shard: ShardId) -> Result<Vec<Garbage>, KvError> {
        let view = self.engine.snapshot();
        let mut ranges = Vec::new();
        // Each step of a directory raises the revision.
        for container in map.stored_containers().filter(|container| container.rules.schema_revision > 0) {
            let all = keyspace::container_range(shard, container.id.value_directories());
            if !garbage_in(&*self.engine, &[all]).is_empty() {
                ranges.extend(value_directories::unused_ranges(&*view, shard, container.id)?);
            }
        }
        let mut garbage = garbage_in(&*self.engine, &ranges);
        for container in map.stored_containers().filter(|container| !container.index_changes.is_none()) {
            garbage.extend(dropped_postings(&*self.engine, shard, container.id)?);
        }
        Ok(garbage)
    }

    /// Lists the garbage of all shards, and releases the logs of those that have lost a container.
    fn find_garbage(&mut self, map: &ClusterMap) -> Result<Vec<Garbage>, KvError> {
        let mut all = Vec::new();
        let is_first_search = self.deleted.is_empty();
        for shard in (0..map.shards.numbers_used()).map(ShardId) {
            let runs = deleted_containers(&*self.engine, shard)?;
            let mut garbage = garbage_in(&*self.engine, &key_ranges(shard, &runs));
            garbage.extend(self.dropped_indexes(map, shard)?);
            let has_new_deletion = !is_first_search && self.deleted.get(&shard) != Some(&runs);
            self.deleted.insert(shard, runs);
            if let Ok(group) = self.replicas.group(shard) {
                if has_new_deletion || !garbage.is_empty() {
                    group.release_log();
                }
            } else if self.engine.snapshot().get(Cf::Meta, &keyspace::meta(shard, MetaTag::Position))?.is_none() {
                garbage = garbage_in(&*self.engine, &[keyspace::shard_range(shard)]);
            }
            all.extend(garbage);
        }
        Ok(all)
    }
}

#[phoenixmldb_types::boxed]
impl Job for DiskReclaimer {
    async fn step(&mut self) -> Result<Next, Failure> {
        // A compaction that reads a corrupt file fails all later writes, which stops the node.
        if self.engine.corruption().is_some() || self.engine.has_suspended_compactions() {
            return Ok(Next::Later);
        }
        let deletion = Some(self.engine.last_deletion());
        let is_due = deletion != self.settled_deletion && !self.engine.is_deletion_pinned();
        let Some(map) = self.replicas.map().filter(|_| is_due) else { return Ok(Next::Later) };
        if !self.reclaim(&map).await? {
            tracing::debug!("deleted data still takes disk space; will retry");
            return Ok(Next::After(Duration::from_millis(RECLAIM_RETRY_MS)));
        }
        self.settled_deletion = deletion;
        Ok(Next::Later)
    }
}

/// Evicts deleted containers from the caches. It continues for a while, because running queries may still add entries.
pub(crate) struct CacheSweep {
    replicas: Arc<Replicas>,
    deleted_count: u64,
    until: Instant,
}

impl CacheSweep {
    pub(crate) fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, deleted_count: 0, until: Instant::now() }
    }
}

#[phoenixmldb_types::boxed]
impl Job for CacheSweep {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Some(map) = self.replicas.map() else { return Ok(Next::Later) };
        let below = ContainerId(map.next_container);
        let live: BTreeSet<ContainerId> = map.containers.iter().map(|container| container.id).collect();
        // Container numbers are never reused, so this count changes only with a deletion or an undelete.
        let deleted_count = below.0.saturating_sub(live.len() as u64);
        if std::mem::replace(&mut self.deleted_count, deleted_count) != deleted_count {
            self.until = Instant::now() + Duration::from_millis(CACHE_SWEEP_MS);
        }
        if Instant::now() < self.until {
            let is_deleted = |id: ContainerId| id.base() < below && !live.contains(&id.base());
            blocking(|| self.replicas.executor().caches().evict_containers(&is_deleted));
        }
        Ok(Next::Later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_engine::{Reclaim, RocksEngine};
    use phoenixmldb_shard::{ShardCommand, apply};
    use phoenixmldb_store::Batch;
    use phoenixmldb_store::Kv;
    use phoenixmldb_store::kv::Overlay;
    use phoenixmldb_types::{DocumentName, Timestamp};
    use xxhash_rust::xxh3::xxh3_64;

    const SHARD: ShardId = ShardId(3);

    /// Stores a megabyte that does not compress.
    fn fill(engine: &RocksEngine, container: ContainerId) {
        let mut batch = Batch::default();
        let document = keyspace::document(SHARD, container, &DocumentName::parse("a.xml").unwrap());
        batch.put(Cf::Write, keyspace::version(&document, Timestamp(1)), vec![0]);
        for label in 0..64 {
            let noise = (0..2_048_u64).flat_map(|number| xxh3_64(&number.to_be_bytes()).to_be_bytes());
            batch.put(Cf::Block, keyspace::block(&document, Timestamp(1), label), noise.collect());
        }
        engine.write(batch).unwrap();
    }

    #[test]
    fn the_postings_of_a_dropped_index_are_found_between_other_keys() {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(&folder.path().join("datadb")).unwrap();
        let prefix = keyspace::container(SHARD, ContainerId(1));
        let key = |index: u32, kind: u8| [&prefix[..], &index.to_be_bytes(), &[kind]].concat();
        let mut batch = Batch::default();
        for (index, kind) in [0, 1, 2, u32::MAX].into_iter().flat_map(|index| [0, 1, u8::MAX].map(|kind| (index, kind)))
        {
            // Sizes are estimated by blocks, so the values must be smaller than a block.
            for number in 0..RECLAIMED_BYTES_MIN / 256 {
                let noise = (0..32).flat_map(|part: u64| xxh3_64(&(number * 32 + part).to_be_bytes()).to_be_bytes());
                batch.put(Cf::Index, [key(index, kind), number.to_be_bytes().to_vec()].concat(), noise.collect());
            }
        }
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        let found = || dropped_postings(&engine, SHARD, ContainerId(1)).unwrap().len();
        assert_eq!(found(), 0);
        let mut batch = Batch::default();
        batch.delete_range(Cf::Index, key(1, 0)..key(2, 0));
        engine.write(batch).unwrap();
        assert_eq!(found(), 1);
    }

    #[test]
    fn the_space_of_a_deleted_container_is_found_and_reclaimed() {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(&folder.path().join("datadb")).unwrap();
        (1..=3).for_each(|number| fill(&engine, ContainerId(number)));
        engine.flush().unwrap();
        let before = engine.snapshot();
        let mut overlay = Overlay::new(&*before);
        let live = [ContainerId(1), ContainerId(3)].into();
        apply(&mut overlay, SHARD, &ShardCommand::RetainContainers { below: ContainerId(4), live }).unwrap();
        engine.write(overlay.into_batch()).unwrap();
        assert!(engine.is_deletion_pinned());
        drop(before);
        assert!(!engine.is_deletion_pinned());

        let ranges = key_ranges(SHARD, &deleted_containers(&engine, SHARD).unwrap());
        let garbage = garbage_in(&engine, &ranges);
        assert_eq!(garbage.len(), 1);
        engine.compact(garbage[0].cf, &garbage[0].keys).unwrap();
        assert!(garbage_in(&engine, &ranges).is_empty());
        assert_eq!(engine.snapshot().scan(Cf::Block, keyspace::shard_range(SHARD)).count(), 128);
    }
}
