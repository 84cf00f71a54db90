//! Garbage collection: removes versions that nobody can read any more.
//!
//! Nobody reads below the safe point. Readers at the safe point see the newest version that is not above it, so this
//! version stays and all older ones are garbage. If it is a deletion, it is garbage too: no record says the same as a
//! deletion.
//!
//! ```text
//!  versions of a document, newest first:   v9   v7  │ safe point │  v5      v4   v2
//!                                          stay     │            │  stays   garbage
//! ```
//!
//! With a version go the blocks and index entries that no remaining version uses. The leader finds the documents that
//! have garbage ([`find`]). Every replica then decides from its own state what to remove ([`remove`]), so that replicas
//! stay equal.

use crate::kv::{Cf, KvError, Overlay, Scan, Snapshot};
use crate::mvcc::{self, Record, VersionInfo};
use crate::posting::{Attachment, Posting};
use crate::{keyspace, posting_values};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Number of versions of one document that a search reads one by one before it skips the others with a new scan, which
/// costs about as much as reading these.
const VERSIONS_BEFORE_SKIP: usize = 32;

/// One page of a search for garbage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Documents with versions to remove, in key order.
    pub documents: Vec<(ContainerId, DocumentName)>,
    /// Where the next page begins; `None` at the end of the shard.
    pub next: Option<Vec<u8>>,
}

/// Searches a shard from the key `from` on for documents with versions that the safe point `below` allows to remove.
///
/// A page ends after `documents_max` documents, or after the document at which `records_max` versions have been read.
/// Of a document with many versions most are skipped unread.
pub fn find(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    below: Timestamp,
    from: Option<Vec<u8>>,
    limits: (usize, usize),
) -> Result<Found, KvError> {
    find_below_floors(snapshot, shard, below, &BTreeMap::new(), from, limits)
}

/// As [`find`], where the containers in `floors` and their directories are readable from an earlier timestamp on.
pub fn find_below_floors(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    safe_point: Timestamp,
    floors: &BTreeMap<ContainerId, Timestamp>,
    from: Option<Vec<u8>>,
    (documents_max, records_max): (usize, usize),
) -> Result<Found, KvError> {
    let mut range = keyspace::shard_range(shard);
    if let Some(from) = from {
        range.start = from;
    }
    let mut documents: Vec<(ContainerId, DocumentName)> = Vec::new();
    // The document whose versions are being read, the number of those above the safe point, and the number of the
    // others.
    let mut current: Option<((ContainerId, DocumentName), usize, usize)> = None;
    let (mut versions, mut read) = (snapshot.scan(Cf::Write, range.clone()), 0);
    while let Some(pair) = versions.next() {
        let (key, value) = pair?;
        let (container, name, commit_ts) = keyspace::parse_version(&key)?;
        let document = (container, name);
        if current.as_ref().is_none_or(|(known, ..)| *known != document) {
            if read >= records_max || documents.len() == documents_max {
                return Ok(Found { documents, next: Some(key.to_vec()) });
            }
            current = Some((document, 0, 0));
        }
        read += 1;
        let Some(((container, name), newer, older)) = current.as_mut() else { continue };
        let floor = floors
            .get(&container.base())
            .filter(|_| !(container.is_directory() && planted::on(Bug::FloorWithoutDirectory)));
        let below = floor.copied().unwrap_or(safe_point);
        if commit_ts > below {
            *newer += 1;
            if *newer == VERSIONS_BEFORE_SKIP {
                let document = keyspace::document(shard, *container, name);
                versions = snapshot.scan(Cf::Write, keyspace::version(&document, below)..range.end.clone());
            }
            continue;
        }
        *older += 1;
        if *older == 1 && matches!(Record::decode(&value, commit_ts)?, Record::Put(_)) {
            continue;
        }
        if documents.last().is_none_or(|last| (last.0, &last.1) != (*container, &*name)) {
            documents.push((*container, name.clone()));
            // A removal may compare index entries with those of all retained versions, so a long history ends the page.
            if floor.is_some() && *newer >= VERSIONS_BEFORE_SKIP {
                let all = keyspace::versions(keyspace::without_timestamp(&key), Timestamp::MAX);
                read += snapshot.scan(Cf::Write, all).take(records_max).count();
            }
        }
        if *older == VERSIONS_BEFORE_SKIP {
            let document = keyspace::document(shard, *container, name);
            versions = snapshot.scan(Cf::Write, keyspace::versions(&document, below).end..range.end.clone());
        }
    }
    Ok(Found { documents, next: None })
}

/// Removes versions of a document that the safe point `below` allows to remove, at most `versions_max` of them (1 or
/// more). Returns how many it removed.
pub fn remove(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    below: Timestamp,
    versions_max: usize,
) -> Result<usize, KvError> {
    // Newest first, as they are stored.
    let seen = overlay.scan(Cf::Write, keyspace::versions(document, below)).take(versions_max + 2).map(|pair| {
        let (key, value) = pair?;
        Record::decode(&value, keyspace::parse_version(&key)?.2)
    });
    let seen = seen.collect::<Result<Vec<Record>, KvError>>()?;
    // The version that readers at the safe point see stays. If it is a deletion, it hides the older versions, so it may
    // be removed only together with the last of them.
    let first = match seen.first() {
        Some(Record::Delete { .. }) if seen.len() <= versions_max => 0,
        Some(Record::Delete { .. } | Record::Put(_)) | None => 1,
    };
    let last = seen.len().min(first + versions_max);
    let Some(garbage) = seen.get(first..last).filter(|garbage| !garbage.is_empty()) else { return Ok(0) };
    let puts =
        |records: &[Record]| -> Vec<VersionInfo> { records.iter().cloned().filter_map(Record::into_put).collect() };
    let removed = puts(garbage);
    let mut entries = BTreeSet::new();
    for info in &removed {
        entries.extend(mvcc::postings(overlay, document, info)?.entries);
    }
    let unretired = remove_retired_postings(overlay, document, entries, below)?;
    for posting in unneeded_postings(overlay, document, unretired, &removed)? {
        overlay.delete(Cf::Index, posting.key(document));
    }
    for (info, attachment) in removed.iter().flat_map(|info| Attachment::ALL.map(|attachment| (info, attachment))) {
        mvcc::detach(overlay, document, info.commit_ts, attachment)?;
    }
    for record in garbage {
        overlay.delete(Cf::Write, keyspace::version(document, record.commit_ts()));
    }
    let shared = match removed.last() {
        Some(oldest) => blocks_of_neighbours(overlay, document, &seen[0], oldest.commit_ts)?,
        None => BTreeSet::new(),
    };
    for (label, version) in removed.into_iter().flat_map(|info| info.blocks).filter(|block| !shared.contains(block)) {
        overlay.delete(Cf::Block, keyspace::block(document, version, label));
    }
    Ok(garbage.len())
}

/// Removes up to `versions_max` of the versions of a document that is deleted at `until`, whatever its retention. The tombstone
/// stays, so that feeds still report the deletion. Returns how many it removed.
pub fn purge(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    until: Timestamp,
    versions_max: usize,
) -> Result<usize, KvError> {
    let Some(tombstone) = tombstone_with_history(overlay, document, until)? else { return Ok(0) };
    let removed = remove(overlay, document, tombstone.commit_ts(), versions_max)?;
    overlay.put(Cf::Write, keyspace::version(document, tombstone.commit_ts()), tombstone.encode());
    Ok(removed)
}

/// The deletion that readers at `until` see, if earlier versions are still stored.
pub fn tombstone_with_history(
    view: &dyn Snapshot,
    document: &[u8],
    until: Timestamp,
) -> Result<Option<Record>, KvError> {
    let Some(tombstone @ Record::Delete { .. }) = mvcc::record_at(view, document, until)? else { return Ok(None) };
    Ok(mvcc::record_at(view, document, tombstone.commit_ts().prev())?.map(|_| tombstone))
}

/// Whether a purge may have erased the version that a reader at `at` would see: the oldest record is a later tombstone.
pub fn is_erased(view: &dyn Snapshot, document: &[u8], at: Timestamp) -> Result<bool, KvError> {
    Ok(matches!(oldest_record(view, document)?, Some(Record::Delete { commit_ts, .. }) if commit_ts > at))
}

/// As [`is_erased`], for any document with keys in this range. Reads all their records.
pub fn is_any_erased(view: &dyn Snapshot, keys: Range<Vec<u8>>, at: Timestamp) -> Result<bool, KvError> {
    // Backwards, the oldest record of each document comes first.
    let mut previous = Vec::new();
    for pair in view.scan_backwards(Cf::Write, keys) {
        let (key, value) = pair?;
        let (document, commit_ts) = keyspace::split_version(&key)?;
        if document != previous.as_slice() {
            if commit_ts > at && matches!(Record::decode(&value, commit_ts)?, Record::Delete { .. }) {
                return Ok(true);
            }
            previous = document.to_vec();
        }
    }
    Ok(false)
}

/// The timestamps at which readers see a version that [`purge`] would remove.
pub fn purged_lifetime(
    view: &dyn Snapshot,
    document: &[u8],
    until: Timestamp,
) -> Result<Option<Range<Timestamp>>, KvError> {
    let Some(tombstone) = tombstone_with_history(view, document, until)? else { return Ok(None) };
    Ok(oldest_record(view, document)?.map(|oldest| oldest.commit_ts()..tombstone.commit_ts()))
}

fn oldest_record(view: &dyn Snapshot, document: &[u8]) -> Result<Option<Record>, KvError> {
    let oldest = view.scan_backwards(Cf::Write, keyspace::versions(document, Timestamp::MAX)).next().transpose()?;
    oldest.map(|(key, value)| Record::decode(&value, keyspace::split_version(&key)?.1)).transpose()
}

/// Removes the entries that were retired by `below`, and returns those that have not been retired at all. Deciding by the
/// entry alone spares a search through every version of a long history.
fn remove_retired_postings(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    entries: BTreeSet<Posting>,
    below: Timestamp,
) -> Result<BTreeSet<Posting>, KvError> {
    let mut unretired = BTreeSet::new();
    for posting in entries {
        let key = posting.key(document);
        let Some(value) = overlay.get(Cf::Index, &key)? else { continue };
        if posting_values::is_retired(&value, below) {
            overlay.delete(Cf::Index, key);
        } else if !posting_values::is_retired(&value, Timestamp::MAX) {
            unretired.insert(posting);
        }
    }
    Ok(unretired)
}

/// The blocks of the nearest remaining puts on either side of the removed versions. `visible` is what readers at the safe
/// point see. A version takes over blocks only from the put before it, but after a split there can be a tombstone between
/// the two: the document has been in another child meanwhile.
fn blocks_of_neighbours(
    snapshot: &dyn Snapshot,
    document: &[u8],
    visible: &Record,
    oldest_removed: Timestamp,
) -> Result<BTreeSet<(u32, Timestamp)>, KvError> {
    let first_put = |records: Scan<'_>| -> Result<Option<VersionInfo>, KvError> {
        for pair in records {
            let (key, value) = pair?;
            if let Record::Put(info) = Record::decode(&value, keyspace::split_version(&key)?.1)? {
                return Ok(Some(info));
            }
        }
        Ok(None)
    };
    let newer = match visible {
        Record::Put(info) => Some(info.clone()),
        Record::Delete { .. } if planted::on(Bug::CollectAcrossTombstone) => None,
        Record::Delete { commit_ts, .. } => {
            let above = keyspace::version(document, Timestamp::MAX)..keyspace::version(document, *commit_ts);
            first_put(snapshot.scan_backwards(Cf::Write, above))?
        }
    };
    let older = first_put(snapshot.scan(Cf::Write, keyspace::versions(document, oldest_removed)))?;
    Ok(newer.into_iter().chain(older).flat_map(|info| info.blocks).collect())
}

/// Of these index entries, those that no version needs, apart from the removed ones.
pub(crate) fn unneeded_postings(
    snapshot: &dyn Snapshot,
    document: &[u8],
    mut unneeded: BTreeSet<Posting>,
    removed: &[VersionInfo],
) -> Result<BTreeSet<Posting>, KvError> {
    if planted::on(Bug::UnpostShared) {
        return Ok(unneeded);
    }
    let mut versions = snapshot.scan(Cf::Write, keyspace::versions(document, Timestamp::MAX));
    while !unneeded.is_empty()
        && let Some(pair) = versions.next()
    {
        let (key, value) = pair?;
        let commit_ts = keyspace::parse_version(&key)?.2;
        if removed.binary_search_by(|info| commit_ts.cmp(&info.commit_ts)).is_err()
            && let Some(info) = Record::decode(&value, commit_ts)?.into_put()
        {
            for posting in mvcc::postings(snapshot, document, &info)?.entries {
                unneeded.remove(&posting);
            }
        }
    }
    Ok(unneeded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::EncodedDocument;
    use crate::kv::Kv;
    use crate::memory::{MemoryKv, change};
    use crate::posting::Postings;
    use crate::posting::ranges;
    use phoenixmldb_types::IndexKey;
    use phoenixmldb_xdm::{ParseOptions, ValueRange};
    use proptest::prelude::*;

    const SHARD: ShardId = ShardId(2);
    const CONTAINER: ContainerId = ContainerId(7);
    const NAMES: [&str; 4] = ["a", "a/b", "b", "z"];

    fn name(index: usize) -> DocumentName {
        DocumentName::parse(NAMES[index]).unwrap()
    }

    fn key(index: usize) -> Vec<u8> {
        keyspace::document(SHARD, CONTAINER, &name(index))
    }

    fn write(kv: &MemoryKv, index: usize, alive: bool, at: u64) {
        change(kv, |overlay| {
            if alive {
                let text = format!("<v{at}/>");
                let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
                mvcc::put(overlay, &key(index), &document, Timestamp(at)).unwrap();
            } else {
                mvcc::put_deletion(overlay, &key(index), Timestamp(at));
            }
        });
    }

    fn read(kv: &MemoryKv, index: usize, at: u64) -> Option<String> {
        let snapshot = kv.snapshot();
        let info = mvcc::record_at(&*snapshot, &key(index), Timestamp(at)).unwrap()?.into_put()?;
        Some(mvcc::load(&*snapshot, &key(index), &info).unwrap().to_xml().unwrap())
    }

    fn pairs(kv: &MemoryKv, cf: Cf) -> usize {
        kv.snapshot().scan(cf, keyspace::shard_range(SHARD)).count()
    }

    /// Searches and removes until nothing is found. Returns the number of removed versions.
    fn collect(kv: &MemoryKv, below: u64, page: (usize, usize), versions_max: usize) -> usize {
        let (mut gone, mut from) = (0, None);
        loop {
            let found = find(&*kv.snapshot(), SHARD, Timestamp(below), from, page).unwrap();
            for (container, name) in &found.documents {
                let document = keyspace::document(SHARD, *container, name);
                loop {
                    let went =
                        change(kv, |overlay| remove(overlay, &document, Timestamp(below), versions_max)).unwrap();
                    gone += went;
                    if went < versions_max {
                        break;
                    }
                }
            }
            from = found.next;
            if from.is_none() {
                return gone;
            }
        }
    }

    #[test]
    fn the_version_at_the_safe_point_stays_unless_it_is_a_deletion() {
        let kv = MemoryKv::default();
        for at in [10, 20, 30] {
            write(&kv, 0, true, at);
        }
        write(&kv, 1, true, 11);
        write(&kv, 1, false, 21);
        write(&kv, 2, true, 12);
        write(&kv, 2, false, 40);
        assert_eq!(collect(&kv, 25, (10, 10), 10), 3);
        assert_eq!([25, 29, 30].map(|at| read(&kv, 0, at)), ["<v20/>", "<v20/>", "<v30/>"].map(|xml| Some(xml.into())));
        assert_eq!(read(&kv, 1, 25), None);
        assert_eq!([25, 40].map(|at| read(&kv, 2, at)), [Some("<v12/>".into()), None]);
        assert_eq!((pairs(&kv, Cf::Write), pairs(&kv, Cf::Block)), (4, 3));
        assert_eq!(collect(&kv, 25, (10, 10), 10), 0);
    }

    #[test]
    fn a_block_that_a_later_version_shares_stays() {
        let kv = MemoryKv::default();
        write(&kv, 0, true, 10);
        change(&kv, |overlay| {
            let first = mvcc::record_at(overlay, &key(0), Timestamp(10)).unwrap().and_then(Record::into_put).unwrap();
            mvcc::publish(overlay, &key(0), first.clone(), Some(&first), Timestamp(20)).unwrap();
        });
        assert_eq!(collect(&kv, 30, (10, 10), 10), 1);
        assert_eq!(read(&kv, 0, 30), Some("<v10/>".into()));
    }

    #[test]
    fn index_entries_are_removed_with_the_last_version_that_needs_them() {
        let kv = MemoryKv::default();
        let index = IndexKey(5);
        for (at, number) in [(10, 1.0), (20, 2.0), (30, 1.0), (40, 3.0)] {
            let document = EncodedDocument::from_xml(b"<v/>", &ParseOptions::default()).unwrap();
            let postings = Postings { entries: [Posting::number(index, number)].into(), ..Postings::default() };
            let document = EncodedDocument { postings, ..document };
            change(&kv, |overlay| mvcc::put(overlay, &key(0), &document, Timestamp(at)).unwrap());
        }
        let found = |number| {
            let wanted = ValueRange::Numbers(number, number);
            let ranges = ranges(&wanted, &keyspace::container(SHARD, CONTAINER), index);
            ranges.into_iter().map(|range| kv.snapshot().scan(Cf::Index, range).count()).sum::<usize>()
        };
        assert_eq!([1.0, 2.0, 3.0].map(found), [1, 1, 1]);
        assert_eq!(collect(&kv, 30, (10, 10), 10), 2);
        assert_eq!([1.0, 2.0, 3.0].map(found), [1, 0, 1], "one that stays has the first value too");
        change(&kv, |overlay| mvcc::put_deletion(overlay, &key(0), Timestamp(50)));
        assert_eq!(collect(&kv, 60, (10, 10), 10), 3);
        assert_eq!(pairs(&kv, Cf::Index) + pairs(&kv, Cf::Block), 0);
    }

    proptest! {
        #[test]
        fn readers_at_or_above_the_safe_point_see_no_difference(
            writes in prop::collection::vec((0usize..4, any::<bool>()), 1..60),
            below in 0u64..70,
            page in (1usize..4, 1usize..9),
            versions_max in 1usize..5,
        ) {
            let kv = MemoryKv::default();
            for (at, (index, alive)) in (1u64..).zip(&writes) {
                write(&kv, *index, *alive, at);
            }
            let all = |kv: &MemoryKv| -> Vec<_> {
                (below..=70).flat_map(|at| (0..4).map(move |index| (index, at))).map(|(i, at)| read(kv, i, at)).collect()
            };
            let (before, records) = (all(&kv), pairs(&kv, Cf::Write));
            let gone = collect(&kv, below, page, versions_max);
            prop_assert_eq!(all(&kv), before);
            prop_assert_eq!(pairs(&kv, Cf::Write), records - gone);
            let mut needed = 0;
            for index in 0..4 {
                let mine = (1u64..).zip(&writes).filter(|(_, (of, _))| *of == index).map(|(at, (_, alive))| (at, *alive));
                let (old, new): (Vec<_>, Vec<_>) = mine.partition(|(at, _)| *at <= below);
                needed += new.len() + usize::from(old.last().is_some_and(|(_, alive)| *alive));
            }
            prop_assert_eq!(pairs(&kv, Cf::Write), needed);
        }
    }
}
