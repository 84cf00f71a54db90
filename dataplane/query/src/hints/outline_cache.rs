//! Keeps the outlines that are expensive to make, and limits how many are made at once.

use crate::hints::outline::Outline;
use crate::limits::{
    CACHED_OUTLINE_DOCUMENTS_MIN, CACHED_OUTLINE_MS_MIN, OUTLINE_CACHE_BYTES, OUTLINE_LIFETIME_FACTOR,
    OUTLINE_LIFETIME_MS_MIN, OUTLINE_TYPICAL_BYTES, OUTLINES_AT_ONCE_MAX,
};
use phoenixmldb_memory::cache::{Cache, Sizing};
use phoenixmldb_types::ContainerId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub(super) container: ContainerId,
    pub(super) visible: phoenixmldb_types::Visibility,
    pub(super) prefix: String,
}

#[derive(Clone)]
pub(super) struct Entry {
    /// `None` if it has taken too long.
    pub(super) outline: Option<Arc<Outline>>,
    pub(super) cost: Duration,
    expires: Instant,
}

pub(crate) struct OutlineCache {
    entries: Cache<Key, Entry>,
    pub(super) permits: Arc<Semaphore>,
}

impl Default for OutlineCache {
    fn default() -> Self {
        Self {
            entries: Cache::with_sizing("queries", Sizing::ByLimit, OUTLINE_CACHE_BYTES, OUTLINE_TYPICAL_BYTES),
            permits: Arc::new(Semaphore::new(OUTLINES_AT_ONCE_MAX)),
        }
    }
}

impl OutlineCache {
    pub(super) fn get(&self, key: &Key) -> Option<Entry> {
        self.entries.get(key).filter(|entry| Instant::now() < entry.expires)
    }

    /// A cheap outline is not kept, so that whoever tries out a few documents gets hints about the latest ones.
    pub(super) fn put(&self, key: Key, outline: Option<Arc<Outline>>, cost: Duration) {
        let is_large = outline.as_ref().is_some_and(|outline| outline.documents >= CACHED_OUTLINE_DOCUMENTS_MIN);
        if !is_large && cost < Duration::from_millis(CACHED_OUTLINE_MS_MIN) {
            return self.entries.remove(&key);
        }
        let lifetime = (cost * OUTLINE_LIFETIME_FACTOR).max(Duration::from_millis(OUTLINE_LIFETIME_MS_MIN));
        let bytes = size_of::<(Key, Entry)>() + key.prefix.len() + outline.as_ref().map_or(0, |it| it.bytes());
        self.entries.insert(key, Entry { outline, cost, expires: Instant::now() + lifetime }, bytes);
    }
}
