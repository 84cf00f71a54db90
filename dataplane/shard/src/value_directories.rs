//! Adds the entries that the build of a [value directory](phoenixmldb_types::value_directory) has found, and removes a whole directory.
//!
//! A build adds only entries of which the shard has no trace. No write has claimed such a value since the build read its document, so
//! the entry needs no transaction. A transaction that has found the entry missing meets a newer version, and conflicts. If the
//! document has lost the value meanwhile, the entry dangles, which is harmless.

use crate::change::{Change, WriteOp};
use crate::meta::raise_last_commit;
use crate::outcome::{Outcome, Refusal, Written};
use crate::safe_point;
use phoenixmldb_store::keyspace;
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::mvcc::{self, Record, VersionInfo};
use phoenixmldb_store::{Cf, KvError, Snapshot, tally};
use phoenixmldb_types::value_directory::entry_prefix;
use phoenixmldb_types::{ContainerId, MapContainer, ShardId, Timestamp};
use std::collections::BTreeSet;
use std::ops::Range;

/// In the result, `existed` means that an entry was skipped.
pub(crate) fn enter(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    container: ContainerId,
    ops: &[WriteOp],
    read_ts: Timestamp,
    commit_ts: Timestamp,
) -> Result<Outcome, KvError> {
    // Above the safe point, garbage collection has removed no deletion that came after the read.
    if !container.holds_values() || !safe_point::is_readable(overlay, shard, read_ts)? {
        return Ok(Outcome::Refused(Refusal::Expired));
    }
    let locks = overlay.scan(Cf::Lock, keyspace::container_range(shard, container));
    let mut taken = locks.map(|pair| Ok(pair?.0.to_vec())).collect::<Result<BTreeSet<_>, KvError>>()?;
    let mut counted = tally::newest(overlay, shard, container)?;
    let mut changes = Vec::with_capacity(ops.len());
    let entries = Vec::from_iter(ops.iter().map(|op| keyspace::document(shard, container, &op.name)));
    let newest = mvcc::records_at(overlay, &entries, Timestamp::MAX)?;
    for ((op, entry), newest) in ops.iter().zip(entries).zip(newest) {
        let is_unwritten = newest.is_none() && !taken.contains(&entry);
        let existed = match &op.change {
            // An entry has no postings, columns or earlier version, so its record is all that has to be published.
            Change::Put(content) if is_unwritten && content.references.is_none() => {
                let staged = mvcc::stage(overlay, &entry, content, commit_ts)?;
                let info = VersionInfo { commit_ts, created_ts: commit_ts, ..staged };
                if let Some(counted) = &mut counted {
                    counted.replace(None, Some(&info));
                }
                overlay.put(Cf::Write, keyspace::version(&entry, commit_ts), Record::Put(info).encode());
                taken.insert(entry);
                false
            }
            Change::Put(_) | Change::Delete | Change::Expire => true,
        };
        changes.push(Written { existed, created_ts: commit_ts });
    }
    if let Some(counted) = counted {
        tally::put(overlay, shard, container, counted);
    }
    raise_last_commit(overlay, shard, commit_ts)?;
    Ok(Outcome::Written { commit_ts, changes })
}

/// Deletes ranges of keys, which needs no space.
pub(crate) fn remove(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    container: ContainerId,
    number: u64,
) -> Result<(), KvError> {
    let (values, prefix) = (container.value_directories(), entry_prefix(number));
    let keys = keyspace::name_range(shard, values, &prefix, None);
    if let Some(mut counted) = tally::newest(overlay, shard, values)? {
        let removed = mvcc::tally_with_prefix(overlay, shard, values, &prefix, Timestamp::MAX)?;
        for (all, removed) in [(&mut counted.all, removed.all), (&mut counted.parsed, removed.parsed)] {
            *all = (all.0.saturating_sub(removed.0), all.1.saturating_sub(removed.1));
        }
        tally::put(overlay, shard, values, counted);
    }
    for family in keyspace::BY_CONTAINER {
        if overlay.scan(family, keys.clone()).next().is_some() {
            overlay.delete_range(family, keys.clone());
        }
    }
    Ok(())
}

/// The directories with entries on the shard that the container once had, and no longer lists.
pub fn dropped(view: &dyn Snapshot, shard: ShardId, container: &MapContainer) -> Result<Vec<u64>, KvError> {
    let mut numbers = Vec::from_iter(
        prefixes(view, shard, container.id)?
            .iter()
            .filter_map(|prefix| u64::from_str_radix(prefix.trim_end_matches('/'), 16).ok()),
    );
    // A directory gets a new revision as its number, so a higher one belongs to definitions that are still to come.
    let is_listed = |number: &u64| container.index_changes.directories.iter().any(|known| known.number == *number);
    numbers.retain(|number| *number <= container.rules.schema_revision && !is_listed(number));
    Ok(numbers)
}

/// What the names of the entries of each directory on the shard begin with.
fn prefixes(view: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Vec<String>, KvError> {
    let values = container.value_directories();
    let mut rest = keyspace::container_range(shard, values);
    let mut prefixes = Vec::new();
    while let Some(pair) = view.scan(Cf::Write, rest.clone()).next() {
        let (_, name, _) = keyspace::parse_version(&pair?.0)?;
        let prefix = name.as_str().split_inclusive('/').next().unwrap_or_default();
        rest.start = keyspace::name_range(shard, values, prefix, None).end;
        prefixes.push(prefix.to_owned());
    }
    Ok(prefixes)
}

/// The keys before, between and after the directories that a container has on the shard. Those of removed ones are among them.
pub fn unused_ranges(
    view: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
) -> Result<Vec<Range<Vec<u8>>>, KvError> {
    let values = container.value_directories();
    let mut rest = keyspace::container_range(shard, values);
    let mut unused = Vec::new();
    for prefix in prefixes(view, shard, container)? {
        let used = keyspace::name_range(shard, values, &prefix, None);
        unused.push(std::mem::replace(&mut rest.start, used.end)..used.start);
    }
    unused.push(rest);
    Ok(unused)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Precondition, ShardCommand, apply};
    use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv, Placement};
    use phoenixmldb_types::{DocumentName, Epoch};

    const SHARD: ShardId = ShardId(1);
    const CONTAINER: ContainerId = ContainerId(4);

    fn write(
        overlay: &mut Overlay<'_>,
        at: u64,
        precondition: Precondition,
        names: &[&str],
        change: &Change,
    ) -> Outcome {
        let op = |name: &&str| WriteOp {
            name: DocumentName::parse(name).unwrap(),
            precondition,
            change: change.clone(),
            actor: Default::default(),
        };
        let (container, ops) = (CONTAINER.value_directories(), names.iter().map(op).collect());
        let command = ShardCommand::Write { epoch: Epoch(1), container, commit_ts: Timestamp(at), session: None, ops };
        apply(overlay, SHARD, &command).unwrap()
    }

    /// Returns which entries were skipped.
    fn build(overlay: &mut Overlay<'_>, at: u64, names: &[&str]) -> Result<Vec<bool>, Outcome> {
        let entry = EncodedDocument::directory_entry(Placement { hash: 7, created_ts: Timestamp::ZERO });
        let put = Change::Put(EncodedDocument { schema_revision: 3, ..entry });
        match write(overlay, at, Precondition::Unwritten(Timestamp(1)), names, &put) {
            Outcome::Written { changes, .. } => Ok(changes.iter().map(|change| change.existed).collect()),
            outcome => Err(outcome),
        }
    }

    #[test]
    fn a_build_adds_only_unwritten_entries_and_a_removal_leaves_none() {
        let kv = MemoryKv::default();
        let view = kv.snapshot();
        let overlay = &mut Overlay::new(&*view);
        let values = CONTAINER.value_directories();
        apply(overlay, SHARD, &ShardCommand::StartTallies).unwrap();
        assert_eq!(build(overlay, 2, &["a/1", "a/2", "a/1", "ab/1"]), Ok(vec![false, false, true, false]));
        write(overlay, 3, Precondition::Any, &["a/2"], &Change::Delete);
        assert_eq!(build(overlay, 4, &["a/1", "a/2", "a/3"]), Ok(vec![true, true, false]));
        assert_eq!(unused_ranges(overlay, SHARD, CONTAINER).unwrap().len(), 3);

        let fence = ShardCommand::FenceSchemas { container: CONTAINER, revision: 4, drain_below: Timestamp::ZERO };
        apply(overlay, SHARD, &fence).unwrap();
        apply(overlay, SHARD, &ShardCommand::RemoveDirectory { container: CONTAINER, number: 0xa }).unwrap();
        assert_eq!(build(overlay, 5, &["a/4"]), Err(Outcome::Refused(Refusal::SchemaChanged(values))));
        assert_eq!(overlay.scan(Cf::Write, keyspace::container_range(SHARD, values)).count(), 1);
        assert_eq!(tally::newest(overlay, SHARD, values).unwrap().unwrap().all.0, 1);
        assert_eq!(unused_ranges(overlay, SHARD, CONTAINER).unwrap().len(), 2);
    }
}
