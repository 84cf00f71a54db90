//! Caches something that describes all documents of a container in one shard at a timestamp.
//!
//! What was true at a timestamp stays true for it. A reader at a later timestamp brings the entry up to date by reading
//! the documents that have changed since.

use crate::limits::{CONTAINER_CACHE_PERCENT_MAX, CONTAINER_ENTRY_BYTES};
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_types::{ContainerId, Label, ShardId, Timestamp};
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Debug)]
pub(crate) struct CacheEntry<T> {
    /// The number of the replica's state, which changes when a snapshot replaces it.
    pub(crate) state: u64,
    pub(crate) at: Timestamp,
    pub(crate) value: Arc<T>,
}

impl<T> Clone for CacheEntry<T> {
    fn clone(&self) -> Self {
        Self { state: self.state, at: self.at, value: self.value.clone() }
    }
}

/// The memory that a value refers to, in bytes.
pub(crate) trait HeapSize {
    fn heap_bytes(&self) -> usize;
}

impl HeapSize for () {
    fn heap_bytes(&self) -> usize {
        0
    }
}

impl HeapSize for String {
    fn heap_bytes(&self) -> usize {
        self.len()
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Place {
    pub(crate) shard: ShardId,
    pub(crate) container: ContainerId,
    /// The labels of the documents that the entry leaves out.
    pub(crate) hidden: Option<Arc<[Label]>>,
}

impl From<(ShardId, ContainerId)> for Place {
    fn from((shard, container): (ShardId, ContainerId)) -> Self {
        Self { shard, container, hidden: None }
    }
}

/// `K` tells apart the entries of one container.
pub(crate) struct ContainerCache<K, T> {
    entries: Cache<(Place, K), CacheEntry<T>>,
    /// The memory of all entries that are being built.
    building_bytes: AtomicUsize,
}

/// The memory that one fragment has taken to build an entry. Dropping it gives the memory back.
pub(crate) struct Allowance<'a> {
    building_bytes: &'a AtomicUsize,
    building_bytes_max: usize,
    bytes: usize,
    bytes_max: usize,
}

impl Allowance<'_> {
    /// Whether the entry may grow to this size.
    pub(crate) fn covers(&mut self, bytes: usize) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        // Growing in steps spares the threads a shared write for each document.
        let more = (bytes + bytes / 8).min(self.bytes_max).saturating_sub(self.bytes);
        let grow = |all: usize| Some(all + more).filter(|all| *all <= self.building_bytes_max);
        if self.building_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, grow).is_ok() {
            self.bytes += more;
        }
        bytes <= self.bytes
    }
}

impl Drop for Allowance<'_> {
    fn drop(&mut self) {
        self.building_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl<K: Clone + Eq + Hash + HeapSize, T: HeapSize> ContainerCache<K, T> {
    pub(crate) fn new(name: &'static str, bytes_max: u64) -> Self
    where
        K: Send + Sync + 'static,
        T: Send + Sync + 'static,
    {
        Self { entries: Cache::new(name, bytes_max, CONTAINER_ENTRY_BYTES), building_bytes: AtomicUsize::new(0) }
    }

    /// What one of so many shards may take for its entry, so that the entries of all fit together. All builders of the node
    /// may take as much as the cache has.
    pub(crate) fn allowance(&self, shards: usize) -> Allowance<'_> {
        let building_bytes_max = usize::try_from(self.bytes_max()).unwrap_or(usize::MAX);
        let bytes_max = building_bytes_max / 100 * CONTAINER_CACHE_PERCENT_MAX / shards;
        Allowance { building_bytes: &self.building_bytes, building_bytes_max, bytes: 0, bytes_max }
    }

    pub(crate) fn bytes_max(&self) -> u64 {
        self.entries.bytes_max()
    }

    pub(crate) fn get(&self, place: impl Into<Place>, key: &K, state: u64) -> Option<CacheEntry<T>> {
        self.entries.get(&(place.into(), key.clone())).filter(|entry| entry.state == state)
    }

    /// Stores an entry unless a newer one is cached, which serves more readers.
    pub(crate) fn put(&self, place: impl Into<Place>, key: &K, entry: CacheEntry<T>) {
        let place = place.into();
        let label_bytes =
            place.hidden.iter().flat_map(|all| all.iter()).map(|it| size_of::<Label>() + it.as_str().len());
        let bytes = label_bytes.sum::<usize>() + key.heap_bytes() + size_of::<T>() + entry.value.heap_bytes();
        let key = (place, key.clone());
        if self.entries.peek(&key).is_none_or(|known| known.state != entry.state || known.at <= entry.at) {
            self.entries.insert(key, entry, bytes);
        }
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.entries.retain(|(place, _)| !is_deleted(place.container));
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.entries.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLACE: (ShardId, ContainerId) = (ShardId(1), ContainerId(1));

    fn entry(state: u64, at: u64) -> CacheEntry<()> {
        CacheEntry { state, at: Timestamp(at), value: Arc::new(()) }
    }

    #[test]
    fn only_entries_of_deleted_containers_are_evicted() {
        let cache = ContainerCache::new("test", 1 << 20);
        cache.put(PLACE, &(), entry(0, 5));
        let bytes = cache.bytes();
        cache.put((ShardId(1), ContainerId(2)), &(), entry(0, 5));
        cache.evict_containers(&|container| container == ContainerId(2));
        assert_eq!(cache.bytes(), bytes);
        assert!(cache.get(PLACE, &(), 0).is_some());
    }

    #[test]
    fn builders_share_the_memory_of_the_cache() {
        let cache: ContainerCache<(), ()> = ContainerCache::new("test", 1_000);
        assert!(!cache.allowance(4).covers(200) && cache.allowance(4).covers(150));
        let mut first = cache.allowance(1);
        assert!(first.covers(600));
        assert!(!cache.allowance(1).covers(600));
        drop(first);
        assert!(cache.allowance(1).covers(600));
    }

    #[test]
    fn an_older_entry_replaces_only_one_of_another_state() {
        let cache = ContainerCache::new("test", 1 << 20);
        let at = |state| cache.get(PLACE, &(), state).map(|entry| entry.at.0);
        cache.put(PLACE, &(), entry(0, 5));
        cache.put(PLACE, &(), entry(0, 4));
        assert_eq!((at(0), at(2)), (Some(5), None));
        cache.put(PLACE, &(), entry(2, 1));
        assert_eq!((at(0), at(2)), (None, Some(1)));
    }
}
