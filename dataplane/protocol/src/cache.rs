//! The cache behind everything that queries reuse: compiled queries, decoded documents, projections and so on.
//!
//! It is bounded by bytes and resists scans: `quick_cache` admits a new entry to the protected part of the cache only
//! while there is room, or when the entry is requested again. It knows nothing about versions; its users check those.
//!
//! All caches of the process shrink together when it is short of memory.

use parking_lot::Mutex;
use phoenixmldb_memory::Exemption;
use quick_cache::sync::DefaultLifecycle;
use quick_cache::{OptionsBuilder, Weighter};
use std::hash::{Hash, RandomState};
use std::sync::{Arc, Weak};

pub use quick_cache::Equivalent;

type Entries<K, V> = quick_cache::sync::Cache<K, Weighted<V>, ByBytes, RandomState>;

pub struct Cache<K, V> {
    entries: Arc<Entries<K, V>>,
    bytes_max: u64,
}

trait Resize: Send + Sync {
    fn resize(&self, bytes_max: u64);
}

impl<K: Eq + Hash + Send + Sync, V: Clone + Send + Sync> Resize for Entries<K, V> {
    fn resize(&self, bytes_max: u64) {
        self.set_capacity(bytes_max);
    }
}

struct Registration {
    entries: Weak<dyn Resize>,
    bytes_max: u64,
}

impl Registration {
    fn resize(&self, percent: u64) {
        self.entries
            .upgrade()
            .inspect(|entries| entries.resize(self.bytes_max - self.bytes_max / 100 * (100 - percent)));
    }
}

static CACHES: Mutex<Vec<Registration>> = Mutex::new(Vec::new());

/// Limits every cache to a part of its size, and evicts what exceeds it.
pub fn resize_caches(percent: u64) {
    CACHES.lock().iter().for_each(|cache| cache.resize(percent.min(100)));
}

#[derive(Clone)]
struct Weighted<V> {
    value: V,
    bytes: u64,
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
    /// `typical_bytes` is the expected size of an entry, which decides how many evicted keys are remembered.
    #[must_use]
    pub fn new(bytes_max: u64, typical_bytes: u64) -> Self {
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
        let entries =
            Arc::new(Entries::with_options(options, ByBytes, RandomState::new(), DefaultLifecycle::default()));
        let mut caches = CACHES.lock();
        caches.retain(|cache| cache.entries.strong_count() > 0);
        caches.push(Registration { entries: Arc::<Entries<K, V>>::downgrade(&entries), bytes_max });
        Self { entries, bytes_max }
    }
}

impl<K: Eq + Hash, V: Clone> Cache<K, V> {
    pub fn get<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) -> Option<V> {
        self.entries.get(key).map(|entry| entry.value)
    }

    /// As [`Self::get`], without counting as a use.
    pub fn peek<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) -> Option<V> {
        self.entries.peek(key).map(|entry| entry.value)
    }

    /// Adds or replaces an entry. `heap_bytes` is the memory that the key and the value refer to.
    pub fn insert(&self, key: K, value: V, heap_bytes: usize) {
        let bytes = (heap_bytes + size_of::<(K, Weighted<V>)>()) as u64;
        let _exemption = phoenixmldb_memory::current().map(|account| Arc::new(account.exempt(bytes)));
        self.entries.insert(key, Weighted { value, bytes, _exemption });
    }

    pub fn remove<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) {
        self.entries.remove(key);
    }

    pub fn retain(&self, keeps: impl Fn(&K) -> bool) {
        self.entries.retain(|key, _| keeps(key));
    }

    /// Estimated memory of all entries.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.entries.weight()
    }

    #[must_use]
    pub const fn bytes_max(&self) -> u64 {
        self.bytes_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY_BYTES: usize = 1_000;

    /// A cache with room for about a hundred entries.
    fn cache() -> Cache<usize, ()> {
        Cache::new(100 * (ENTRY_BYTES as u64 + 24), ENTRY_BYTES as u64)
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
        let registration =
            Registration { entries: Arc::<Entries<_, _>>::downgrade(&cache.entries), bytes_max: cache.bytes_max };
        scan(&cache, 0..90);
        registration.resize(10);
        assert!((1..=cache.bytes_max() / 10).contains(&cache.bytes()), "{}", cache.bytes());
        registration.resize(100);
        scan(&cache, 0..90);
        assert_eq!(scan(&cache, 0..90), 90);
    }

    #[test]
    fn an_entry_larger_than_the_cache_is_not_stored() {
        let cache = cache();
        cache.insert(1, (), 200 * ENTRY_BYTES);
        assert_eq!((cache.get(&1), cache.bytes()), (None, 0));
    }
}
