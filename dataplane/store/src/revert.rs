//! Removes the newest versions of a document, as if they had never been written. Only a change of a cluster's role does that.

use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::mvcc::{self, Record, VersionInfo};
use crate::posting::{self, Attachment, Posting};
use crate::version_gc::unneeded_postings;
use crate::{index_state, keyspace, posting_values};
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::BTreeSet;

/// What [`remove_above`] has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Reverted {
    pub versions: usize,
    /// A purge has erased what the removed deletion hid, so the earlier state of the document is unknown.
    pub was_purged: bool,
}

fn records<'a>(
    view: &'a dyn Snapshot,
    keys: std::ops::Range<Vec<u8>>,
) -> impl Iterator<Item = Result<Record, KvError>> + 'a {
    view.scan(Cf::Write, keys).map(|pair| {
        let (key, value) = pair?;
        Record::decode(&value, keyspace::split_version(&key)?.1)
    })
}

/// Removes at most `versions_max` of the versions above `to`, the newest first.
pub fn remove_above(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    to: Timestamp,
    versions_max: usize,
) -> Result<Reverted, KvError> {
    let above = keyspace::version(document, Timestamp::MAX)..keyspace::version(document, to);
    let removed = records(overlay, above).take(versions_max).collect::<Result<Vec<_>, _>>()?;
    let Some((newest, oldest)) = removed.first().zip(removed.last()) else { return Ok(Reverted::default()) };
    let earlier = oldest.commit_ts().prev();
    let uncovered = mvcc::record_at(overlay, document, earlier)?;
    let was_purged = uncovered.is_none() && matches!(oldest, Record::Delete { .. });
    // After a split, a version can share blocks across a deletion.
    let mut older_puts = records(overlay, keyspace::versions(document, earlier));
    let older = older_puts.find_map(|record| record.map(Record::into_put).transpose()).transpose()?;
    drop(older_puts);
    let shared = BTreeSet::from_iter(older.into_iter().flat_map(|info| info.blocks));

    let mut entries = BTreeSet::new();
    let puts = Vec::from_iter(removed.iter().cloned().filter_map(Record::into_put));
    for info in &puts {
        entries.extend(mvcc::postings(overlay, document, info)?.entries);
    }
    for info in &puts {
        Attachment::ALL.into_iter().try_for_each(|it| mvcc::detach(overlay, document, info.commit_ts, it))?;
        for (label, version) in info.blocks.iter().filter(|block| !shared.contains(block)) {
            overlay.delete(Cf::Block, keyspace::block(document, *version, *label));
        }
    }
    removed.iter().for_each(|record| overlay.delete(Cf::Write, keyspace::version(document, record.commit_ts())));
    for posting in unneeded_postings(overlay, document, entries.clone(), &[])? {
        overlay.delete(Cf::Index, posting.key(document));
    }
    posting_values::clear(overlay, document, entries.iter(), None)?;

    let uncovered = uncovered.and_then(Record::into_put);
    if let Some(info) = &uncovered {
        revive_postings(overlay, document, info)?;
    }
    mvcc::record_change(overlay, document, newest.clone().into_put().as_ref(), uncovered.as_ref())?;
    Ok(Reverted { versions: removed.len(), was_purged })
}

/// Makes the indexes find a version that is the newest again.
fn revive_postings(overlay: &mut Overlay<'_>, document: &[u8], info: &VersionInfo) -> Result<(), KvError> {
    let listed = mvcc::postings(overlay, document, info)?;
    if !planted::on(Bug::RevertLeavesPostingsRetired) {
        posting_values::clear(overlay, document, listed.entries.iter(), None)?;
    }
    // A build looks only at the newest version, so it may have passed this one by.
    let (shard, container) = keyspace::place_of(document)?;
    let indexes = index_state::get(overlay, shard, container)?.unwrap_or_default().indexes;
    let unknown = indexes.iter().filter(|index| index.journal.is_none() && listed.index_version < index.since);
    let missing =
        Vec::from_iter(unknown.map(|index| Posting::any(index.key)).filter(|it| !listed.entries.contains(it)));
    if !missing.is_empty() {
        missing.iter().for_each(|posting| overlay.put(Cf::Index, posting.key(document), Vec::new()));
        let mut added = mvcc::backfilled_postings(overlay, document, info.commit_ts)?.unwrap_or_default();
        added.entries.extend(missing);
        overlay.put(Cf::Index, Attachment::Backfill.key(document, info.commit_ts), posting::encode(&added));
    }
    Ok(())
}

/// Removes the blocks of a document that none of its versions lists: those of a version whose copy was given up.
pub fn remove_unlisted_blocks(overlay: &mut Overlay<'_>, document: &[u8]) -> Result<(), KvError> {
    let mut listed = BTreeSet::new();
    for record in records(overlay, keyspace::versions(document, Timestamp::MAX)) {
        let blocks = record?.into_put().into_iter().flat_map(|info| info.blocks);
        listed.extend(blocks.map(|(label, version)| keyspace::block(document, version, label)));
    }
    let all = keyspace::blocks(document, Timestamp::ZERO).start..keyspace::blocks(document, Timestamp::MAX).end;
    let keys = overlay.scan(Cf::Block, all).map(|pair| Ok(pair?.0.to_vec())).collect::<Result<Vec<_>, KvError>>()?;
    keys.into_iter().filter(|key| !listed.contains(key)).for_each(|key| overlay.delete(Cf::Block, key));
    Ok(())
}
