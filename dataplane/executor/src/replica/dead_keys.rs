//! Carries the [`DeadRanges`] that one reader has found to the timestamps of others.

use super::reader::{ShardReader, View};
use crate::cache::container::CacheEntry;
use crate::cache::dead_ranges::{DeadRangesKey, KeySpace};
use crate::error::{Result, failed};
use phoenixmldb_shard::meta;
use phoenixmldb_store::dead_ranges::DeadRanges;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_types::Timestamp;
use std::cell::RefCell;

/// The dead ranges at a reader's timestamp. Dropping it caches them.
pub(crate) struct DeadKeys<'a> {
    reader: &'a ShardReader,
    key: DeadRangesKey,
    was_cached: bool,
    pub(crate) ranges: RefCell<DeadRanges>,
}

impl ShardReader {
    pub(crate) fn dead_keys(&self, view: &View<'_>, space: KeySpace) -> DeadKeys<'_> {
        let key = DeadRangesKey { space, folder: self.folder().to_owned() };
        let cached = self.caches.dead_ranges.get(self.place(), &key, self.replica.guard.state(self.container));
        let cached = cached.filter(|entry| !entry.value.is_empty());
        // An unreadable document fails only the queries that need it.
        let ranges = cached.as_ref().and_then(|entry| corrected(self, view, space, entry).ok()).unwrap_or_default();
        DeadKeys { reader: self, key, was_cached: cached.is_some(), ranges: RefCell::new(ranges) }
    }
}

/// The ranges of an earlier or later reader, without the keys that the documents which changed in between have for this one.
fn corrected(
    reader: &ShardReader,
    view: &View<'_>,
    space: KeySpace,
    entry: &CacheEntry<DeadRanges>,
) -> Result<DeadRanges> {
    let (shard, container) = reader.place();
    let at = reader.replica.read_ts;
    let snapshot = &*view.snapshot;
    // The entry can be more recent than the view.
    let last_commit = meta::timestamp(&*reader.replica.kv.latest(), shard, MetaTag::LastCommit).map_err(failed)?;
    let changed =
        reader.replica.guard.commits().listed(last_commit, reader.place(), (entry.at.min(at), entry.at.max(at)));
    let Some(changed) = changed.map_err(failed)? else { return Ok(DeadRanges::default()) };
    reader.replica.guard.check()?;
    let mut ranges = DeadRanges::clone(&entry.value);
    for name in changed {
        let document = keyspace::document(shard, container, &name);
        if space == KeySpace::Versions {
            ranges.revive(&document);
        } else if let Some(info) = mvcc::record_at(snapshot, &document, at).map_err(failed)?.and_then(Record::into_put)
        {
            let postings = mvcc::postings(snapshot, &document, &info).map_err(failed)?;
            postings.entries.iter().for_each(|posting| ranges.revive(&posting.key(&document)));
        }
    }
    Ok(ranges)
}

impl Drop for DeadKeys<'_> {
    fn drop(&mut self) {
        let replica = &self.reader.replica;
        let ranges = self.ranges.get_mut();
        ranges.end_run();
        let is_settled = replica.read_ts != Timestamp::MAX && replica.guard.is_intact();
        if is_settled && (self.was_cached || !ranges.is_empty()) {
            let entry = CacheEntry {
                state: replica.guard.state(self.reader.container),
                at: replica.read_ts,
                value: ranges.clone().into(),
            };
            self.reader.caches.dead_ranges.put(self.reader.place(), &self.key, entry);
        }
    }
}
