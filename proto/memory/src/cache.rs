//! The cache behind everything that queries reuse: compiled queries, decoded documents, projections and so on.
//!
//! It is bounded by bytes and resists scans: `quick_cache` admits a new entry to the protected part of the cache only
//! while there is room, or when the entry is requested again. It knows nothing about versions; its users check those.
//!
//! All caches of the process shrink together when it is short of memory.

use crate::account::Exemption;
use crate::holders::{self, Allowance, Holder};
use crate::limits::FULL_CODE_CACHES_FROM_BYTES;
use quick_cache::sync::DefaultLifecycle;
use quick_cache::{OptionsBuilder, Weighter};
use std::hash::{Hash, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub use quick_cache::Equivalent;

type Entries<K, V> = quick_cache::sync::Cache<K, Weighted<V>, ByBytes, RandomState>;

/// A cache that is registered with [`holders`].
pub struct Cache<K, V>(Arc<Shared<K, V>>);

struct Shared<K, V> {
    entries: Entries<K, V>,
    bytes_max: u64,
    sizing: Sizing,
}

/// How a cache follows the memory of the node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sizing {
    /// Its size has been derived from the limit, or is negligible.
    Given,
    /// It has its full size only on a large node.
    ByLimit,
    /// Its entries take seconds to make, so one that is in use always has to fit. A shortage evicts the idle ones.
    ByUse,
}

impl<K: Eq + Hash + Send + Sync, V: Clone + Send + Sync> Holder for Shared<K, V> {
    fn bytes(&self) -> u64 {
        self.entries.weight()
    }

    fn resize(&self, Allowance { percent, limit_bytes }: Allowance) {
        let percent = match self.sizing {
            Sizing::Given => percent,
            Sizing::ByLimit => percent * limit_bytes.min(FULL_CODE_CACHES_FROM_BYTES) / FULL_CODE_CACHES_FROM_BYTES,
            Sizing::ByUse if percent < 100 => {
                let was_used = |flag: &Arc<AtomicBool>| flag.swap(false, Ordering::Relaxed);
                return self.entries.retain(|_, entry| entry.is_used.as_ref().is_some_and(was_used));
            }
            Sizing::ByUse => return,
        };
        self.entries.set_capacity(self.bytes_max - self.bytes_max / 100 * (100 - percent.min(100)));
    }
}

#[derive(Clone)]
struct Weighted<V> {
    value: V,
    bytes: u64,
    /// With [`Sizing::ByUse`], whether it has been requested since the last shortage.
    is_used: Option<Arc<AtomicBool>>,
    /// The request that has made the value does not pay for it while it is cached.
    _exemption: Option<Arc<Exemption>>,
}

#[derive(Clone)]
struct ByBytes;

impl<K, V> Weighter<K, Weighted<V>> for ByBytes {
    fn weight(&self, _: &K, entry: &Weighted<V>) -> u64 {
        entry.bytes
    }
}

impl<K: Eq + Hash + Send + Sync + 'static, V: Clone + Send + Sync + 'static> Cache<K, V> {
    /// A cache of the given size. `name` is its label in the metrics. `typical_bytes` is the expected size of an entry,
    /// which decides how many evicted keys are remembered.
    #[must_use]
    pub fn new(name: &'static str, bytes_max: u64, typical_bytes: u64) -> Self {
        Self::with_sizing(name, Sizing::Given, bytes_max, typical_bytes)
    }

    /// As [`Self::new`], with another rule for its size.
    #[must_use]
    pub fn with_sizing(name: &'static str, sizing: Sizing, bytes_max: u64, typical_bytes: u64) -> Self {
        // With one partition an entry may be nearly as large as the cache, and eviction does not depend on the random
        // hash seed, which the simulation requires.
        let options = OptionsBuilder::new()
            .shards(1)
            .weight_capacity(bytes_max)
            // A new working set is admitted only if all of its keys are remembered until they are requested again.
            .ghost_allocation(1.0)
            .estimated_items_capacity(usize::try_from(bytes_max / typical_bytes).unwrap_or(usize::MAX).max(1))
            .build()
            .expect("both capacities are set");
        let entries = Entries::with_options(options, ByBytes, RandomState::new(), DefaultLifecycle::default());
        let shared = Arc::new(Shared { entries, bytes_max, sizing });
        holders::register(name, &shared);
        Self(shared)
    }
}

impl<V> Weighted<V> {
    fn used(self) -> V {
        self.is_used.inspect(|flag| flag.store(true, Ordering::Relaxed));
        self.value
    }
}

impl<K: Eq + Hash, V: Clone> Cache<K, V> {
    /// The value of a key, which counts as a use.
    pub fn get<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) -> Option<V> {
        self.0.entries.get(key).map(Weighted::used)
    }

    /// As [`Self::get`], without counting as a use.
    pub fn peek<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) -> Option<V> {
        self.0.entries.peek(key).map(|entry| entry.value)
    }

    fn weighted(&self, value: V, heap_bytes: usize) -> Weighted<V> {
        let bytes = (heap_bytes + size_of::<(K, Weighted<V>)>()) as u64;
        let is_used = (self.0.sizing == Sizing::ByUse).then(|| Arc::new(AtomicBool::new(true)));
        let _exemption = crate::scope::current().map(|account| Arc::new(account.exempt(bytes)));
        Weighted { value, bytes, is_used, _exemption }
    }

    /// Adds or replaces an entry. `heap_bytes` is the memory that the key and the value refer to.
    pub fn insert(&self, key: K, value: V, heap_bytes: usize) {
        self.0.entries.insert(key, self.weighted(value, heap_bytes));
    }

    /// The value of a key. If there is none, `make` returns it with its heap bytes, while other callers wait.
    pub fn get_or_insert_with<E>(&self, key: &K, make: impl FnOnce() -> Result<(V, usize), E>) -> Result<V, E>
    where
        K: Clone,
    {
        let make = || make().map(|(value, heap_bytes)| self.weighted(value, heap_bytes));
        self.0.entries.get_or_insert_with(key, make).map(Weighted::used)
    }

    /// Does nothing if the key is not cached.
    pub fn remove<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) {
        self.0.entries.remove(key);
    }

    /// Removes the entries with other keys.
    pub fn retain(&self, keeps: impl Fn(&K) -> bool) {
        self.0.entries.retain(|key, _| keeps(key));
    }

    /// Estimated memory of all entries.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.entries.weight()
    }

    /// The size that it has while memory is not short.
    #[must_use]
    pub fn bytes_max(&self) -> u64 {
        self.0.bytes_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY_BYTES: usize = 1_000;

    /// A cache with room for about a hundred entries.
    fn cache() -> Cache<usize, ()> {
        sized(Sizing::Given)
    }

    fn sized(sizing: Sizing) -> Cache<usize, ()> {
        let entry_bytes = (ENTRY_BYTES + size_of::<(usize, Weighted<()>)>()) as u64;
        Cache::with_sizing("test", sizing, 100 * entry_bytes, entry_bytes)
    }

    fn allowance(percent: u64) -> Allowance {
        Allowance { percent, limit_bytes: FULL_CODE_CACHES_FROM_BYTES }
    }

    /// Requests keys as a query does, and returns the number of hits.
    fn scan(cache: &Cache<usize, ()>, keys: std::ops::Range<usize>) -> usize {
        let is_hit = |key: &usize| {
            let is_hit = cache.get(key).is_some();
            if !is_hit {
                cache.insert(*key, (), ENTRY_BYTES);
            }
            assert!(cache.bytes() <= cache.bytes_max());
            is_hit
        };
        keys.filter(is_hit).count()
    }

    #[test]
    fn a_large_scan_does_not_evict_entries_in_use() {
        let cache = cache();
        scan(&cache, 0..80);
        scan(&cache, 0..80);
        assert_eq!(scan(&cache, 1_000..3_000), 0);
        assert_eq!(scan(&cache, 0..80), 80);
    }

    #[test]
    fn part_of_a_repeated_scan_that_exceeds_the_cache_stays() {
        let cache = cache();
        scan(&cache, 0..300);
        let hits: Vec<usize> = (0..5).map(|_| scan(&cache, 0..300)).collect();
        assert!(hits.iter().all(|hits| *hits >= 90), "{hits:?}");
    }

    #[test]
    fn a_new_working_set_replaces_one_that_is_no_longer_used() {
        let cache = cache();
        for _ in 0..10 {
            scan(&cache, 0..100);
        }
        for _ in 0..10 {
            scan(&cache, 500..590);
        }
        assert_eq!(scan(&cache, 500..590), 90);
    }

    #[test]
    fn a_cache_shrinks_and_grows_back() {
        let cache = cache();
        scan(&cache, 0..90);
        cache.0.resize(allowance(10));
        assert!((1..=cache.bytes_max() / 10).contains(&cache.bytes()), "{}", cache.bytes());
        cache.0.resize(allowance(100));
        scan(&cache, 0..90);
        assert_eq!(scan(&cache, 0..90), 90);
    }

    #[test]
    fn a_cache_of_code_is_smaller_on_a_small_node() {
        let cache = sized(Sizing::ByLimit);
        cache.0.resize(Allowance { percent: 100, limit_bytes: FULL_CODE_CACHES_FROM_BYTES / 4 });
        scan(&cache, 0..90);
        assert!((1..=cache.bytes_max() / 4).contains(&cache.bytes()), "{}", cache.bytes());
    }

    #[test]
    fn a_lasting_shortage_evicts_only_the_costly_entries_that_are_idle() {
        let cache = sized(Sizing::ByUse);
        scan(&cache, 0..90);
        cache.0.resize(allowance(10));
        assert_eq!(scan(&cache, 0..50), 50);
        cache.0.resize(allowance(10));
        assert_eq!(scan(&cache, 0..90), 50);
    }

    #[test]
    fn an_entry_larger_than_the_cache_is_not_stored() {
        let cache = cache();
        cache.insert(1, (), 200 * ENTRY_BYTES);
        assert_eq!((cache.get(&1), cache.bytes()), (None, 0));
    }
}
