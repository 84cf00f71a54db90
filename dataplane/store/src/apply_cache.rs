//! Keeps in memory what a replica reads for nearly every log entry: the shard's metadata, its locks, and the sessions that
//! wrote last.
//!
//! The cache holds whole *regions*, each the keys of one family below a prefix. So it also knows which keys do not exist,
//! and can serve scans. It belongs to the only writer of a shard, which shows it every batch.

use crate::kv::{Batch, Cf, KvError, Scan, Snapshot, Write};
use crate::limits::{APPLY_CACHE_BYTES_MAX, APPLY_CACHE_REGION_BYTES_MAX};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// What an entry costs beyond its key and value, in bytes.
const ENTRY_BYTES: usize = 96;

/// Batches after which regions that were too large are measured again: locks come and go.
const REMEASURED_AFTER_BATCHES: u32 = 1_024;

type Region = BTreeMap<Vec<u8>, Bytes>;

#[derive(Default)]
pub struct ApplyCache(Mutex<Regions>);

#[derive(Default)]
struct Regions {
    /// By family and prefix. `None`: the region is too large to be cached.
    regions: [BTreeMap<Vec<u8>, Option<Region>>; Cf::ALL.len()],
    bytes: usize,
    batches: u32,
}

/// The prefix of the region that a key belongs to.
fn prefix(cf: Cf, key: &[u8]) -> Option<&[u8]> {
    match cf {
        // The shard.
        Cf::Meta | Cf::Lock => key.get(..4),
        // The shard and the session.
        Cf::Session => key.get(..20),
        Cf::Write | Cf::Block | Cf::Index | Cf::Txn => None,
    }
}

/// The keys that begin with `prefix`; `None` if no key follows them.
fn keys_below(prefix: &[u8]) -> Option<Range<Vec<u8>>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(prefix.to_vec()..end)
}

fn cost(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + ENTRY_BYTES
}

impl Regions {
    fn load(&mut self, base: &dyn Snapshot, cf: Cf, prefix: &[u8]) -> Result<Option<&Region>, KvError> {
        if !self.regions[cf as usize].contains_key(prefix) {
            let Some(keys) = keys_below(prefix) else { return Ok(None) };
            let mut region = Some(Region::new());
            let mut bytes = 0;
            for pair in base.scan(cf, keys) {
                let (key, value) = pair?;
                bytes += cost(&key, &value);
                let Some(entries) = region.as_mut().filter(|_| bytes <= APPLY_CACHE_REGION_BYTES_MAX) else {
                    (region, bytes) = (None, 0);
                    break;
                };
                entries.insert(key.to_vec(), value);
            }
            self.bytes += bytes + cost(prefix, &[]);
            self.regions[cf as usize].insert(prefix.to_vec(), region);
        }
        Ok(self.regions[cf as usize][prefix].as_ref())
    }

    /// Evicts about a quarter of the sessions, so that one client too many does not make all of them miss.
    fn evict_sessions(&mut self) {
        let mut position = self.batches;
        self.regions[Cf::Session as usize].retain(|prefix, region| {
            position += 1;
            let is_kept = !position.is_multiple_of(4);
            if !is_kept {
                let entries = region.iter().flatten().map(|(key, value)| cost(key, value));
                self.bytes -= cost(prefix, &[]) + entries.sum::<usize>();
            }
            is_kept
        });
    }

    fn change(&mut self, cf: Cf, key: &[u8], value: Option<&[u8]>) {
        let region = prefix(cf, key).and_then(|prefix| self.regions[cf as usize].get_mut(prefix));
        let Some(Some(region)) = region else { return };
        let replaced = match value {
            Some(value) => region.insert(key.to_vec(), Bytes::copy_from_slice(value)),
            None => region.remove(key),
        };
        self.bytes += value.map_or(0, |value| cost(key, value));
        self.bytes -= replaced.map_or(0, |value| cost(key, &value));
    }
}

impl ApplyCache {
    fn regions(&self) -> MutexGuard<'_, Regions> {
        // A panic while the log is applied stops the replica, and nobody reads its cache again.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A view that reads through the cache. `base` must show every batch that was recorded, and no other change.
    #[must_use]
    pub fn over<'a>(&'a self, base: &'a dyn Snapshot) -> CachedView<'a> {
        CachedView { cache: self, base }
    }

    /// Records a batch that is written to the database.
    pub fn record(&mut self, batch: &Batch) {
        let mut known = self.regions();
        let mut is_outdated = false;
        for write in &batch.writes {
            match write {
                Write::Put(cf, key, value) => known.change(*cf, key, Some(value)),
                Write::Delete(cf, key) => known.change(*cf, key, None),
                Write::DeleteRange(..) => is_outdated = true,
            }
        }
        known.batches += 1;
        if known.bytes > APPLY_CACHE_BYTES_MAX {
            known.evict_sessions();
        }
        if is_outdated || known.bytes > APPLY_CACHE_BYTES_MAX {
            *known = Regions::default();
        } else if known.batches >= REMEASURED_AFTER_BATCHES {
            known.batches = 0;
            known.regions.iter_mut().for_each(|regions| regions.retain(|_, region| region.is_some()));
        }
    }
}

pub struct CachedView<'a> {
    cache: &'a ApplyCache,
    base: &'a dyn Snapshot,
}

impl Snapshot for CachedView<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        if let Some(prefix) = prefix(cf, key)
            && let Some(region) = self.cache.regions().load(self.base, cf, prefix)?
        {
            return Ok(region.get(key).cloned());
        }
        self.base.get(cf, key)
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        let is_within = |prefix: &&[u8]| range.start < range.end && range.end.starts_with(prefix);
        let Some(prefix) = prefix(cf, &range.start).filter(is_within) else { return self.base.scan(cf, range) };
        match self.cache.regions().load(self.base, cf, prefix) {
            Ok(Some(region)) => {
                let pairs = region.range(range).map(|(key, value)| Ok((Bytes::copy_from_slice(key), value.clone())));
                Box::new(pairs.collect::<Vec<_>>().into_iter())
            }
            Ok(None) => self.base.scan(cf, range),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kv, MemoryKv};
    use proptest::prelude::*;

    fn family() -> impl Strategy<Value = Cf> {
        prop::sample::select(vec![Cf::Meta, Cf::Lock, Cf::Session, Cf::Write])
    }

    fn key() -> impl Strategy<Value = Vec<u8>> {
        (prop::sample::select(vec![0u8, 1, 255]), 0u8..3, 0u8..6)
            .prop_map(|(shard, session, last)| [vec![shard; 4], vec![session; 16], vec![last]].concat())
    }

    fn write() -> impl Strategy<Value = Write> {
        let length = prop::sample::select(vec![0, 8, 8, 8, APPLY_CACHE_REGION_BYTES_MAX]);
        prop_oneof![
            8 => (family(), key(), any::<u8>(), length).prop_map(|(cf, key, byte, n)| Write::Put(cf, key, vec![byte; n])),
            4 => (family(), key()).prop_map(|(cf, key)| Write::Delete(cf, key)),
            1 => (family(), key(), key()).prop_map(|(cf, a, b)| Write::DeleteRange(cf, a.clone().min(b.clone())..a.max(b))),
        ]
    }

    proptest! {
        #[test]
        fn a_cached_view_shows_what_the_database_has(
            steps in prop::collection::vec((prop::collection::vec(write(), 0..4), family(), key(), key()), 1..30),
        ) {
            let kv = MemoryKv::default();
            let mut cache = ApplyCache::default();
            for (writes, cf, a, b) in steps {
                let batch = Batch { writes };
                cache.record(&batch);
                kv.write(batch).unwrap();
                let base = kv.snapshot();
                let cached = cache.over(&*base);
                prop_assert_eq!(cached.get(cf, &a), base.get(cf, &a));
                let range = a.clone().min(b.clone())..a.max(b);
                prop_assert!(cached.scan(cf, range.clone()).eq(base.scan(cf, range)));
            }
        }
    }
}
