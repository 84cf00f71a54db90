//! Caches something that describes all documents of a container in one shard at a timestamp.
//!
//! What was true at a timestamp stays true for it. A reader at a later timestamp brings the entry up to date by reading
//! the documents that have changed since.

use crate::limits::{CONTAINER_ENTRY_BYTES, FRAGMENTS_RUNNING_MAX};
use phoenixmldb_coordinator::cache::Cache;
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::hash::Hash;
use std::sync::Arc;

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

type Place = (ShardId, ContainerId);

/// `K` tells apart the entries of one container.
pub(crate) struct ContainerCache<K, T>(Cache<(Place, K), CacheEntry<T>>);

impl<K: Clone + Eq + Hash + HeapSize, T: HeapSize> ContainerCache<K, T> {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self(Cache::new(bytes_max, CONTAINER_ENTRY_BYTES))
    }

    /// The memory that one fragment may use to build an entry: an equal share for all that run at the same time.
    pub(crate) fn build_bytes_max(&self) -> usize {
        usize::try_from(self.0.bytes_max()).unwrap_or(usize::MAX) / FRAGMENTS_RUNNING_MAX
    }

    pub(crate) const fn bytes_max(&self) -> u64 {
        self.0.bytes_max()
    }

    pub(crate) fn get(&self, place: Place, key: &K, state: u64) -> Option<CacheEntry<T>> {
        self.0.get(&(place, key.clone())).filter(|entry| entry.state == state)
    }

    /// Stores an entry unless a newer one is cached, which serves more readers.
    pub(crate) fn put(&self, place: Place, key: &K, entry: CacheEntry<T>) {
        let bytes = key.heap_bytes() + size_of::<T>() + entry.value.heap_bytes();
        let key = (place, key.clone());
        if self.0.peek(&key).is_none_or(|known| known.state != entry.state || known.at <= entry.at) {
            self.0.insert(key, entry, bytes);
        }
    }

    pub(crate) fn remove(&self, place: Place, key: &K) {
        self.0.remove(&(place, key.clone()));
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.0.retain(|((_, container), _)| !is_deleted(*container));
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLACE: Place = (ShardId(1), ContainerId(1));

    fn entry(state: u64, at: u64) -> CacheEntry<()> {
        CacheEntry { state, at: Timestamp(at), value: Arc::new(()) }
    }

    #[test]
    fn only_entries_of_deleted_containers_are_evicted() {
        let cache = ContainerCache::new(1 << 20);
        cache.put(PLACE, &(), entry(0, 5));
        let bytes = cache.bytes();
        cache.put((ShardId(1), ContainerId(2)), &(), entry(0, 5));
        cache.evict_containers(&|container| container == ContainerId(2));
        assert_eq!(cache.bytes(), bytes);
        assert!(cache.get(PLACE, &(), 0).is_some());
    }

    #[test]
    fn an_older_entry_replaces_only_one_of_another_state() {
        let cache = ContainerCache::new(1 << 20);
        let at = |state| cache.get(PLACE, &(), state).map(|entry| entry.at.0);
        cache.put(PLACE, &(), entry(0, 5));
        cache.put(PLACE, &(), entry(0, 4));
        assert_eq!((at(0), at(2)), (Some(5), None));
        cache.put(PLACE, &(), entry(2, 1));
        assert_eq!((at(0), at(2)), (None, Some(1)));
    }
}
