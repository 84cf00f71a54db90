//! Counts the documents of a container at a timestamp, from the tally that the shard stores or from an earlier count.
//!
//! Either is corrected by the few commits between its timestamp and the reader's. Earlier counts serve readers far in the past,
//! and shards whose tallies are not counted yet. A count at a timestamp never changes: a reader waits
//! until nothing can commit at or below its timestamp any more.

use super::container::{CacheEntry, ContainerCache, HeapSize};
use crate::limits::{COUNT_CACHE_BYTES, COUNT_CORRECTED_MAX};
use crate::replica::recent_commits::RecentCommits;
use crate::replica::state::InstallGuard;
use crate::scale::scaled;
use phoenixmldb_shard::{meta, read, safe_point};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::mask::Mask;
use phoenixmldb_store::tally::{self, Tally};
use phoenixmldb_store::visible::VisibleVersions;
use phoenixmldb_store::{KvError, Snapshot, label_tallies, mvcc};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::sync::Arc;

/// Number of documents, and bytes of their texts.
pub(crate) type DocumentsAndBytes = (u64, u64);

impl HeapSize for Tally {
    fn heap_bytes(&self) -> usize {
        0
    }
}

/// The last count of each container, by shard.
pub struct Counts(ContainerCache<(), Tally>);

impl Default for Counts {
    fn default() -> Self {
        Self(ContainerCache::new("counts", COUNT_CACHE_BYTES))
    }
}

impl Counts {
    /// Counts the documents that a reader at `at` sees. The view has to be ready for reads at that timestamp, and taken
    /// after the guard.
    pub fn count(
        &self,
        view: &dyn Snapshot,
        guard: &InstallGuard,
        place: (ShardId, ContainerId),
        at: Timestamp,
    ) -> Result<DocumentsAndBytes, KvError> {
        Ok(self.tally(view, guard, place, at)?.all)
    }

    /// Counts the newest versions in a view whose commits are complete up to `resolved`. Only the count at that timestamp can be
    /// cached, so it is brought up to date first, and then corrected by the few later commits.
    pub fn count_newest(
        &self,
        view: &dyn Snapshot,
        guard: &InstallGuard,
        place: (ShardId, ContainerId),
        resolved: Timestamp,
    ) -> Result<DocumentsAndBytes, KvError> {
        let is_outdated = self.0.get(place, &(), guard.state(place.1)).is_none_or(|entry| entry.at < resolved);
        if is_outdated && !tally::are_kept(view, place.0)? {
            self.tally(view, guard, place, resolved)?;
        }
        self.count(view, guard, place, Timestamp::MAX)
    }

    /// The last count, whenever it was made.
    pub(crate) fn latest(&self, guard: &InstallGuard, place: (ShardId, ContainerId)) -> Option<Tally> {
        self.0.get(place, &(), guard.state(place.1)).map(|entry| *entry.value)
    }

    /// As [`Self::count`], with separate figures for the documents that are not binary.
    pub(crate) fn tally(
        &self,
        view: &dyn Snapshot,
        guard: &InstallGuard,
        place: (ShardId, ContainerId),
        at: Timestamp,
    ) -> Result<Tally, KvError> {
        let last_commit = meta::timestamp(view, place.0, MetaTag::LastCommit)?;
        if let Some(newest) = tally::newest(view, place.0, place.1)?
            && let Some(counted) =
                corrected(view, guard.commits(), last_commit, place, (newest, Timestamp::MAX), at, None)?
        {
            return Ok(counted);
        }
        // Other writes can still commit below the end of time.
        let is_settled = at != Timestamp::MAX;
        let corrected = match self.0.get(place, &(), guard.state(place.1)).filter(|entry| entry.at <= at) {
            Some(entry) if last_commit <= entry.at => return Ok(*entry.value),
            Some(entry) => corrected(view, guard.commits(), last_commit, place, (*entry.value, entry.at), at, None)?,
            None => None,
        };
        let counted = corrected.map_or_else(|| mvcc::tally(view, place.0, place.1, at), Ok)?;
        // A restore adds versions below this timestamp to a container that is empty.
        if is_settled && counted != Tally::default() {
            self.0.put(place, &(), CacheEntry { state: guard.state(place.1), at, value: Arc::new(counted) });
        }
        Ok(counted)
    }
}

/// Counts the documents with a prefix that a mask admits. Nothing is cached, because the shard has a tally for each label.
pub(crate) fn masked(
    view: &dyn Snapshot,
    guard: &InstallGuard,
    place: (ShardId, ContainerId),
    prefix: &str,
    at: Timestamp,
    mask: &Mask,
) -> Result<Tally, KvError> {
    let last_commit = meta::timestamp(view, place.0, MetaTag::LastCommit)?;
    if prefix.is_empty()
        && let Some(newest) = label_tallies::newest(view, place, mask.labels())?
        && let Some(counted) =
            corrected(view, guard.commits(), last_commit, place, (newest, Timestamp::MAX), at, Some(mask))?
    {
        return Ok(counted);
    }
    VisibleVersions::new(view, keyspace::name_range(place.0, place.1, prefix, None), at, Caching::Keep)
        .masked(mask)
        .tally()
}

/// Corrects the count of another timestamp by the commits in between. `None`: they are too many, or the versions of then are gone.
fn corrected(
    view: &dyn Snapshot,
    commits: &RecentCommits,
    last_commit: Timestamp,
    (shard, container): (ShardId, ContainerId),
    (mut tally, counted_at): (Tally, Timestamp),
    at: Timestamp,
    mask: Option<&Mask>,
) -> Result<Option<Tally>, KvError> {
    let changed = commits.listed(last_commit, (shard, container), (counted_at.min(at), counted_at.max(at)))?;
    let Some(changed) = changed.filter(|changed| changed.len() <= scaled(COUNT_CORRECTED_MAX)) else { return Ok(None) };
    if safe_point::get(view, shard)? > counted_at {
        return Ok(None);
    }
    for name in changed {
        let version = |at| match mask {
            Some(mask) => read::masked_info(view, (shard, container), &name, at, mask),
            None => read::info(view, shard, container, &name, at),
        };
        tally.replace(version(counted_at)?.as_ref(), version(at)?.as_ref());
    }
    Ok(Some(tally))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture_test::{PLACE, write};
    use crate::replica::state::{RunningInstall, StateChanges};
    use phoenixmldb_shard::Change;
    use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv};
    use phoenixmldb_xdm::ParseOptions;

    #[test]
    fn a_cached_count_holds_until_the_next_commit() {
        let kv = MemoryKv::default();
        let changes = Arc::new(StateChanges::default());
        let counts = Counts::default();
        let write = |name: &str, change, at| write(&kv, &changes, name, change, at);
        let put = || Change::Put(EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap());
        let count = |at| {
            let view = kv.snapshot();
            let counted = counts.count(&*view, &changes.guard(), PLACE, at).unwrap();
            assert_eq!(counted, mvcc::count(&*view, PLACE.0, PLACE.1, at).unwrap(), "{at:?}");
            counted.0
        };
        let kept = || counts.0.get(PLACE, &(), changes.guard().state(PLACE.1)).map(|kept| kept.at.0);
        write("a", put(), 10);
        write("b", put(), 20);
        assert_eq!((count(Timestamp(30)), kept()), (2, Some(30)));
        assert_eq!((count(Timestamp(40)), kept()), (2, Some(30)), "nothing is counted again");
        assert_eq!((count(Timestamp::MAX), kept()), (2, Some(30)));
        assert_eq!((count(Timestamp(15)), kept()), (1, Some(30)), "an older reader sees less");
        // Commits do not arrive in the order of their timestamps.
        write("c", put(), 60);
        assert_eq!((count(Timestamp(45)), kept()), (2, Some(45)));
        write("a", Change::Delete, 50);
        assert_eq!((count(Timestamp(55)), kept()), (1, Some(55)));
        assert_eq!((count(Timestamp::MAX), kept()), (2, Some(55)));
        assert_eq!((count(Timestamp(70)), kept()), (2, Some(70)));
        drop(RunningInstall::begin(&changes));
        assert_eq!((count(Timestamp(65)), kept()), (2, Some(65)), "the state was replaced");
    }
}
