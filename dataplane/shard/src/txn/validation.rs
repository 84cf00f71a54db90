//! Conflicts: why a transaction cannot prepare, commit or resolve on a shard.
//!
//! Under snapshot isolation the first committer wins: a transaction cannot write a document that somebody else has
//! changed since the transaction began. A serializable transaction also cannot commit if somebody else has changed what
//! it has read ([`refresh`]).

use crate::actor;
use crate::change::{Change, SessionStamp};
use crate::containers::is_deleted;
use crate::meta::{configuration, timestamp};
use crate::outcome::Refusal;
use crate::safe_point;
use crate::schema_fence;
use crate::txn::basis::{Basis, conflict_with};
use crate::txn::command::{Intent, NameRange, ReadSet};
use crate::txn::lock;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::label_tallies;
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, Label, Labels, ShardId, Timestamp, TxnId};
use std::collections::BTreeSet;

/// What a transaction wants to change on a shard.
#[derive(Clone, Copy)]
pub(crate) struct Changes<'a> {
    pub(crate) txn: TxnId,
    pub(crate) epoch: Epoch,
    pub(crate) intents: &'a [Intent],
    /// Those of a chained commit, which replace the rule that the first committer wins.
    pub(crate) bases: &'a [Basis],
    pub(crate) stamp: Option<&'a SessionStamp>,
}

/// The first reason to refuse the changes, whether the transaction prepares or commits in one phase.
pub(crate) fn check_changes(
    overlay: &Overlay<'_>,
    shard: ShardId,
    changes: &Changes<'_>,
) -> Result<Option<Refusal>, KvError> {
    let Changes { txn, epoch, intents, bases, .. } = *changes;
    if let Some((known, _)) = configuration(overlay, shard)?
        && epoch < known
    {
        return Ok(Some(Refusal::Epoch(known)));
    }
    if !safe_point::is_readable(overlay, shard, txn.start_ts)? {
        return Ok(Some(Refusal::Expired));
    }
    for Intent { container, name, change, actor } in intents {
        if is_deleted(overlay, shard, *container)? {
            return Ok(Some(Refusal::ContainerDropped(*container)));
        }
        if schema_fence::rejects(overlay, shard, *container, [change])? {
            return Ok(Some(Refusal::SchemaChanged(*container)));
        }
        let document = keyspace::document(shard, *container, name);
        if let Some(lock) = lock::on(overlay, &document)? {
            return Ok(Some(Refusal::Locked { container: *container, name: name.clone(), holder: lock.txn }));
        }
        // Before the conflicts, whose refusals would reveal the version.
        if actor.labels != Labels::All {
            let label = match actor.labels.covers(&Label::NONE) {
                true => label_tallies::current(overlay, &document)?,
                false => {
                    mvcc::record_at(overlay, &document, Timestamp::MAX)?.and_then(Record::into_put).map(|it| it.label)
                }
            };
            if let Some(refusal) = actor::check((*container, name), change, actor, label.as_ref()) {
                return Ok(Some(refusal));
            }
        }
        let has_references = matches!(change, Change::Put(content) if content.references.is_some());
        if planted::on(Bug::PrepareOverNewer) || !(bases.is_empty() || has_references) {
            continue;
        }
        // First committer wins.
        let newest = mvcc::record_at(overlay, &document, Timestamp::MAX)?;
        if let Some(record) = newest.as_ref().filter(|record| bases.is_empty() && record.commit_ts() > txn.start_ts) {
            return Ok(Some(conflict_with(*container, name.clone(), record)));
        }
        if let Change::Put(content) = change
            && !mvcc::has_referred_blocks(overlay, &document, content, newest.and_then(Record::into_put).as_ref())?
        {
            return Ok(Some(Refusal::Expired));
        }
    }
    Ok(None)
}

/// The conflict with the first of some documents that has changed after `since`. Later entries cannot undo it.
pub fn newer_version(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    documents: &[(ContainerId, DocumentName)],
    since: Timestamp,
) -> Result<Option<Refusal>, KvError> {
    if timestamp(snapshot, shard, MetaTag::LastCommit)? <= since || planted::on(Bug::PrepareOverNewer) {
        return Ok(None);
    }
    for (container, name) in documents {
        let newest = mvcc::record_at(snapshot, &keyspace::document(shard, *container, name), Timestamp::MAX)?;
        if let Some(record) = newest.filter(|record| record.commit_ts() > since) {
            return Ok(Some(conflict_with(*container, name.clone(), &record)));
        }
    }
    Ok(None)
}

/// Why the changes cannot become visible at `commit_ts`: a document has a version at or above it, or would get two.
///
/// This cannot happen to a transaction whose start timestamp is from the oracle. But another node has sent the
/// timestamps, and a log entry that cannot be applied would stop every replica, again after each restart.
pub(crate) fn check_publish(
    overlay: &Overlay<'_>,
    shard: ShardId,
    changes: &Changes<'_>,
    commit_ts: Timestamp,
) -> Result<Option<Refusal>, KvError> {
    let Changes { txn, intents, .. } = *changes;
    if commit_ts > txn.start_ts && !has_duplicates(intents) {
        // `check_changes` has found no version above the start, or a chained commit none above its own timestamp.
        return Ok(None);
    }
    let mut published = BTreeSet::new();
    for Intent { container, name, change, .. } in intents {
        let document = keyspace::document(shard, *container, name);
        let newest = mvcc::record_at(overlay, &document, Timestamp::MAX)?;
        let is_above = newest.as_ref().is_some_and(|newest| newest.commit_ts() >= commit_ts);
        if is_above || published.contains(&document) {
            return Ok(Some(Refusal::WriteTooOld(name.clone())));
        }
        // Deleting a document that does not exist writes no version.
        if matches!(change, Change::Put(_)) || newest.and_then(Record::into_put).is_some() {
            published.insert(document);
        }
    }
    Ok(None)
}

/// True when two of the changes are of the same document.
pub(crate) fn has_duplicates(intents: &[Intent]) -> bool {
    let documents: BTreeSet<_> = intents.iter().map(|intent| (intent.container, &intent.name)).collect();
    documents.len() < intents.len()
}

/// Why a transaction's locks cannot be resolved as the caller asks: another transaction holds one of them, or there is
/// a version at or above `commit_ts`. As in [`check_publish`], the caller has sent something wrong then.
pub(crate) fn check_resolve(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    txn: TxnId,
    documents: &[(ContainerId, DocumentName)],
    commit_ts: Option<Timestamp>,
) -> Result<Option<Refusal>, KvError> {
    for (container, name) in documents {
        let document = keyspace::document(shard, *container, name);
        let Some(lock) = lock::on(snapshot, &document)? else { continue };
        if lock.txn != txn {
            return Ok(Some(Refusal::Locked { container: *container, name: name.clone(), holder: lock.txn }));
        }
        // Nobody can write a locked document, so its newest version is not above the start.
        let Some(commit_ts) = commit_ts.filter(|commit_ts| *commit_ts <= txn.start_ts) else { continue };
        let newest = mvcc::record_at(snapshot, &document, Timestamp::MAX)?;
        if newest.is_some_and(|newest| newest.commit_ts() >= commit_ts) {
            return Ok(Some(Refusal::WriteTooOld(name.clone())));
        }
    }
    Ok(None)
}

/// Checks that a transaction would still read the same at `commit_ts`. Returns what is in the way: a change since the
/// start, a deleted container, or a lock of another transaction.
///
/// The caller has waited for writes in flight below `commit_ts`. What prepares after that commits above it.
pub fn refresh(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    txn: TxnId,
    reads: &ReadSet,
    commit_ts: Timestamp,
) -> Result<Option<Refusal>, KvError> {
    if planted::on(Bug::CommitWithoutRefresh) {
        return Ok(None);
    }
    if reads.is_empty() {
        return Ok(None);
    }
    // Below the safe point, a deletion since the start may have been removed.
    if !safe_point::is_readable(snapshot, shard, txn.start_ts)? {
        return Ok(Some(Refusal::Expired));
    }
    // A deleted container has left no versions that could show a change.
    let ranges = reads.ranges();
    let containers = reads.documents.iter().map(|(container, _)| container);
    let containers = containers.chain(ranges.iter().map(|range| &range.container));
    for container in containers.collect::<BTreeSet<_>>() {
        if is_deleted(snapshot, shard, *container)? {
            return Ok(Some(Refusal::ContainerDropped(*container)));
        }
    }
    // If nothing has committed on this shard since the start, there are no versions to look at. This matters when
    // readers push the record: then the check is repeated, and the longer it takes, the more readers come in between.
    let is_unchanged = timestamp(snapshot, shard, MetaTag::LastCommit)? <= txn.start_ts;
    let is_newer = |version: Timestamp| version > txn.start_ts && version <= commit_ts;
    for (container, name) in &reads.documents {
        let document = keyspace::document(shard, *container, name);
        if let Some(lock) = lock::on(snapshot, &document)?.filter(|lock| lock.txn != txn) {
            return Ok(Some(Refusal::Locked { container: *container, name: name.clone(), holder: lock.txn }));
        }
        if is_unchanged {
            continue;
        }
        let newest = mvcc::record_at(snapshot, &document, commit_ts)?;
        if let Some(record) = newest.filter(|record| is_newer(record.commit_ts())) {
            return Ok(Some(conflict_with(*container, name.clone(), &record)));
        }
    }
    for NameRange { container, prefix } in &ranges {
        for (container, name, lock) in lock::in_container(snapshot, shard, *container, prefix)? {
            if lock.txn != txn {
                return Ok(Some(Refusal::Locked { container, name, holder: lock.txn }));
            }
        }
        if is_unchanged {
            continue;
        }
        for pair in snapshot.scan(Cf::Write, keyspace::name_range(shard, *container, prefix, None)) {
            let (key, value) = pair?;
            let (container, name, version) = keyspace::parse_version(&key)?;
            if is_newer(version) {
                return Ok(Some(conflict_with(container, name, &Record::decode(&value, version)?)));
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::codec::Writer;
    use phoenixmldb_store::keyspace::FORMAT;
    use phoenixmldb_store::{Batch, Kv, MemoryKv};

    #[test]
    fn refresh_reads_no_versions_if_nothing_was_committed_since() {
        let (kv, shard, container) = (MemoryKv::default(), ShardId(0), ContainerId(1));
        let check = |start_ts| {
            let txn = TxnId { anchor: ShardId(1), start_ts: Timestamp(start_ts) };
            let reads = ReadSet { containers: vec![container], ..ReadSet::default() };
            refresh(&*kv.snapshot(), shard, txn, &reads, Timestamp(50))
        };
        let mut batch = Batch::default();
        // Reading this version is an error.
        batch.put(Cf::Write, keyspace::container_range(shard, container).start, Vec::new());
        let last = Writer::new().u8(FORMAT).u64(20).finish();
        batch.put(Cf::Meta, keyspace::meta(shard, MetaTag::LastCommit), last);
        kv.write(batch).unwrap();
        assert_eq!(check(20), Ok(None));
        assert!(check(19).is_err());
    }

    #[test]
    fn only_changes_within_a_folder_conflict_with_its_reader() {
        let (kv, shard, container) = (MemoryKv::default(), ShardId(0), ContainerId(1));
        let mut batch = Batch::default();
        let document = keyspace::document(shard, container, &DocumentName::parse("2026/05/a.xml").unwrap());
        let deletion = Record::deletion(Timestamp(15), Timestamp(20), false);
        batch.put(Cf::Write, keyspace::version(&document, Timestamp(20)), deletion.encode());
        batch.put(Cf::Meta, keyspace::meta(shard, MetaTag::LastCommit), Writer::new().u8(FORMAT).u64(20).finish());
        kv.write(batch).unwrap();
        for (prefix, conflicts) in [("2026/", true), ("2026/05/", true), ("2026/06/", false), ("202/", false)] {
            let reads = ReadSet { folders: vec![NameRange { container, prefix: prefix.into() }], ..ReadSet::default() };
            assert_eq!(ReadSet::from_bytes(&reads.to_bytes()).unwrap(), reads);
            let txn = TxnId { anchor: shard, start_ts: Timestamp(10) };
            let refusal = refresh(&*kv.snapshot(), shard, txn, &reads, Timestamp(50)).unwrap();
            assert_eq!(refusal.is_some(), conflicts, "{prefix}");
        }
    }
}
