//! The commits that a replica has applied lately. What a query has learned of a container then stays useful: only the documents
//! that changed since have to be looked at again.

use crate::limits::STALE_DOCUMENTS_MAX;
use crate::limits::{EVICTED_CONTAINERS_MAX, RECENT_COMMITS_BYTES_MAX};
use parking_lot::Mutex;
use phoenixmldb_shard::safe_point;
use phoenixmldb_store::commit_order::Position;
use phoenixmldb_store::{Batch, Cf, KvError, Snapshot, Write, keyspace, mvcc};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

/// Memory that an entry takes besides its key, in bytes.
const ENTRY_BYTES: usize = size_of::<Commit>() + 2 * size_of::<usize>();

/// The commits of one replica since its state was opened or replaced.
#[derive(Debug)]
pub(crate) struct RecentCommits {
    commits: Mutex<Commits>,
    bytes_max: usize,
}

impl Default for RecentCommits {
    fn default() -> Self {
        Self::new(RECENT_COMMITS_BYTES_MAX)
    }
}

#[derive(Debug, Default)]
struct Commits {
    /// In the order in which they were applied, which is nearly that of their timestamps.
    versions: VecDeque<Commit>,
    bytes: usize,
    /// All commits above this timestamp are in the list. `None` until a reader has said what was committed last.
    complete_above: Option<Timestamp>,
    /// A commit that is not in the list is at or below this timestamp, or that of its container in `evicted`.
    /// `None` while the state is being replaced.
    started_above: Option<Timestamp>,
    /// Kept by container, so that a busy one does not force scans on the feeds of the others.
    evicted: BTreeMap<ContainerId, Timestamp>,
}

impl Commits {
    fn note_eviction(&mut self, commit: &Commit) {
        self.complete_above = self.complete_above.map(|above| above.max(commit.at));
        let Ok(container) = keyspace::parse_container(&commit.key) else { return };
        self.forget_until(container, commit.at);
    }

    fn forget_until(&mut self, container: ContainerId, at: Timestamp) {
        let newest = self.evicted.entry(container).or_default();
        *newest = at.max(*newest);
        if self.evicted.len() > EVICTED_CONTAINERS_MAX {
            let evicted = std::mem::take(&mut self.evicted);
            self.started_above = self.started_above.map(|above| evicted.into_values().fold(above, Timestamp::max));
        }
    }
}

#[derive(Debug)]
struct Commit {
    key: Vec<u8>,
    at: Timestamp,
    /// The largest timestamp of this and all earlier commits. A search from the end of the list can stop by it.
    latest: Timestamp,
}

impl RecentCommits {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { commits: Mutex::default(), bytes_max }
    }

    /// Notes what a batch commits. Call it before the batch is written: a reader may see the commit right after.
    pub(crate) fn record(&self, batch: &Batch) {
        let versions = batch.writes.iter().filter_map(|write| match write {
            Write::Put(Cf::Write, key, _) => Some(key),
            Write::Put(..) | Write::Delete(..) | Write::DeleteRange(..) => None,
        });
        let mut commits = self.commits.lock();
        for key in versions {
            commits.bytes += key.len() + ENTRY_BYTES;
            let at = keyspace::split_version(key).map_or(Timestamp::ZERO, |(_, at)| at);
            let latest = commits.versions.back().map_or(at, |before| before.latest.max(at));
            commits.versions.push_back(Commit { key: key.clone(), at, latest });
        }
        while commits.bytes > self.bytes_max {
            let Some(oldest) = commits.versions.pop_front() else { break };
            commits.bytes -= oldest.key.len() + ENTRY_BYTES;
            commits.note_eviction(&oldest);
        }
    }

    pub(crate) fn start(&self, last_commit: Timestamp) {
        self.commits.lock().started_above = Some(last_commit);
    }

    /// The first `count` versions with these keys, which are those of one container, after a position and up to `until`.
    /// `None` when the list does not go back so far.
    pub(crate) fn in_order(
        &self,
        keys: &Range<Vec<u8>>,
        after: &Position,
        until: Timestamp,
        count: usize,
    ) -> Result<Option<Vec<Position>>, KvError> {
        let (shard, container) = keyspace::place_of(&keys.start)?;
        let last_key =
            after.name.as_ref().map(|name| keyspace::version(&keyspace::document(shard, container, name), after.at));
        let from = after.complete_ts();
        let commits = self.commits.lock();
        let evicted = commits.evicted.get(&container).copied().unwrap_or_default();
        if commits.started_above.is_none_or(|above| above.max(evicted) > from) {
            return Ok(None);
        }
        let follows = |commit: &&Commit| {
            commit.at > after.at || commit.at == after.at && last_key.as_ref().is_some_and(|last| commit.key > *last)
        };
        let newer = commits.versions.iter().rev().take_while(|commit| commit.latest > from).filter(follows);
        let wanted = newer.filter(|commit| commit.at <= until && keys.contains(&commit.key));
        let mut found: Vec<_> = wanted.map(|commit| (commit.at, &commit.key)).collect();
        found.sort_unstable();
        // An index build can write a record again.
        found.dedup();
        found.into_iter().take(count).map(|(_, key)| Position::of_key(key)).collect::<Result<_, _>>().map(Some)
    }

    /// The keys of all versions above `after` and up to `until`, sorted. `None` when the list does not go back so far.
    pub(crate) fn keys_between(&self, after: Timestamp, until: Timestamp) -> Option<Vec<Vec<u8>>> {
        let commits = self.commits.lock();
        (commits.evicted.values().copied().fold(commits.started_above?, Timestamp::max) <= after).then_some(())?;
        let newer = commits.versions.iter().rev().take_while(|commit| commit.latest > after);
        let mut keys = Vec::from_iter(newer.filter(|it| after < it.at && it.at <= until).map(|it| it.key.clone()));
        drop(commits);
        keys.sort_unstable();
        keys.dedup();
        Some(keys)
    }

    /// Stops listing the versions of a container up to a timestamp for feeds, because some of them no longer exist.
    pub(crate) fn forget_until(&self, container: ContainerId, at: Timestamp) {
        self.commits.lock().forget_until(container, at);
    }

    /// The state was replaced.
    pub(crate) fn clear(&self) {
        *self.commits.lock() = Commits::default();
    }

    /// The documents of a container with a commit above `from` and not above `to`, and perhaps others. `last_commit` is the last
    /// one in a view that was taken before. `None` if they are unknown, so that anything cached at `from` is useless.
    pub(crate) fn between(
        &self,
        view: &dyn Snapshot,
        last_commit: Timestamp,
        place: (ShardId, ContainerId),
        (from, to): (Timestamp, Timestamp),
    ) -> Result<Option<BTreeSet<DocumentName>>, KvError> {
        match self.listed(last_commit, place, (from, to))? {
            Some(listed) => Ok(Some(listed)),
            // Garbage collection removes tombstones below the safe point, so a scan would miss deletions.
            None if !safe_point::is_readable(view, place.0, from)? && !planted::on(Bug::CacheOutlivesTombstones) => {
                Ok(None)
            }
            None => mvcc::changed(view, place.0, place.1, from, to, STALE_DOCUMENTS_MAX),
        }
    }

    /// As [`Self::between`], without reading keys; `None` when the list does not go back so far.
    pub(crate) fn listed(
        &self,
        last_commit: Timestamp,
        (shard, container): (ShardId, ContainerId),
        (from, to): (Timestamp, Timestamp),
    ) -> Result<Option<BTreeSet<DocumentName>>, KvError> {
        let mut commits = self.commits.lock();
        // What is not in the list was applied before the view was taken.
        let complete_above = *commits.complete_above.get_or_insert(last_commit);
        if last_commit <= from {
            return Ok(Some(BTreeSet::new()));
        }
        if complete_above > from {
            return Ok(None);
        }
        let prefix = keyspace::container(shard, container);
        let newer = commits.versions.iter().rev().take_while(|commit| commit.latest > from);
        let wanted = newer.filter(|commit| from < commit.at && commit.at <= to && commit.key.starts_with(&prefix));
        wanted.map(|commit| Ok(keyspace::parse_version(&commit.key)?.1)).collect::<Result<_, _>>().map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::{Kv, MemoryKv};

    const PLACE: (ShardId, ContainerId) = (ShardId(1), ContainerId(1));

    fn commit(kv: &MemoryKv, commits: &RecentCommits, container: ContainerId, name: &str, at: u64) {
        let document = keyspace::document(PLACE.0, container, &DocumentName::parse(name).unwrap());
        let mut batch = Batch::default();
        batch.put(Cf::Write, keyspace::version(&document, Timestamp(at)), Vec::new());
        commits.record(&batch);
        kv.write(batch).unwrap();
    }

    #[test]
    fn the_list_and_the_keys_tell_the_same() {
        let (kv, commits) = (MemoryKv::default(), RecentCommits::default());
        let between = |last, from, to| {
            let range = (Timestamp(from), Timestamp(to));
            let found = commits.between(&*kv.snapshot(), Timestamp(last), PLACE, range).unwrap().unwrap();
            assert_eq!(
                found,
                mvcc::changed(&*kv.snapshot(), PLACE.0, PLACE.1, range.0, range.1, usize::MAX).unwrap().unwrap()
            );
            found.iter().map(|name| name.as_str()).collect::<Vec<_>>().concat()
        };
        // A commit of before the list began.
        commit(&kv, &RecentCommits::default(), PLACE.1, "a", 10);
        commit(&kv, &commits, PLACE.1, "b", 20);
        assert_eq!((between(20, 5, 30), between(20, 10, 30)), ("ab".to_owned(), "b".to_owned()));
        for (container, name, at) in [(1, "d", 50), (1, "c", 40), (2, "x", 45), (1, "b", 60)] {
            commit(&kv, &commits, ContainerId(container), name, at);
        }
        assert_eq!(between(60, 20, 50), "cd");
        assert_eq!(between(60, 40, u64::MAX), "bd");
        assert_eq!(commits.commits.lock().complete_above, Some(Timestamp(20)));
        commits.clear();
        assert_eq!(between(60, 40, u64::MAX), "bd");
        assert_eq!(commits.commits.lock().complete_above, Some(Timestamp(60)));
    }

    #[test]
    fn old_commits_make_room() {
        let (kv, commits) = (MemoryKv::default(), RecentCommits::default());
        let count = 2 * RECENT_COMMITS_BYTES_MAX / ENTRY_BYTES;
        let names = |last: usize, from: usize| {
            let range = (Timestamp(from as u64), Timestamp::MAX);
            commits.between(&*kv.snapshot(), Timestamp(last as u64), PLACE, range).unwrap().unwrap().len()
        };
        commit(&kv, &commits, PLACE.1, "1", 1);
        assert_eq!(names(1, 0), 1);
        for number in 2..=count {
            commit(&kv, &commits, PLACE.1, &number.to_string(), number as u64);
        }
        assert!(commits.commits.lock().bytes <= RECENT_COMMITS_BYTES_MAX);
        let above = commits.commits.lock().complete_above.unwrap().0 as usize;
        assert!((1..count).contains(&above), "{above}");
        assert_eq!((names(count, count - 5), names(count, above - 1)), (5, count - above + 1));
    }
}
