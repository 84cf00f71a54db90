//! Applies the log entries of a split. Every one of them may be repeated, and may arrive late.

use super::command::{Import, Item, SplitCommand};
use super::state::{Progress, SplitState};
use crate::containers::{self, is_dropped};
use crate::meta::{configuration, put_configuration, put_timestamp, raise_last_commit, timestamp};
use crate::outcome::{Outcome, Refusal};
use crate::txn::{lock, unfinished};
use phoenixmldb_store::codec::Writer;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot, mvcc, transfer};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp};

/// Whether the shard has no lock and no unfinished transaction. Children inherit only finished ones.
pub fn is_drained(snapshot: &dyn Snapshot, shard: ShardId) -> Result<bool, KvError> {
    Ok(planted::on(Bug::SealOverLocks)
        || lock::of_shard(snapshot, shard, 1)?.is_empty() && unfinished::list(snapshot, shard, 1)?.is_empty())
}

/// Cancels the split of a parent that has been configured with a newer epoch.
pub(crate) fn thaw(overlay: &mut Overlay<'_>, shard: ShardId) -> Result<(), KvError> {
    let is_frozen = matches!(SplitState::load(overlay, shard)?, Some(SplitState::Frozen { .. }));
    if is_frozen && !planted::on(Bug::CancelWithoutFence) {
        SplitState::clear(overlay, shard);
    }
    Ok(())
}

pub(crate) fn apply(overlay: &mut Overlay<'_>, shard: ShardId, command: &SplitCommand) -> Result<Outcome, KvError> {
    match (command, SplitState::load(overlay, shard)?) {
        (SplitCommand::Import(import), state) => return apply_import(overlay, shard, import, state.as_ref()),
        (&SplitCommand::Freeze { epoch }, None) => {
            if configuration(overlay, shard)?.is_some_and(|(known, _)| known == epoch) {
                SplitState::Frozen { epoch, progress: Progress::default() }.store(overlay, shard);
            }
        }
        (SplitCommand::Record { epoch, progress }, Some(mut state)) => {
            if let SplitState::Frozen { epoch: begun, progress: known }
            | SplitState::Sealed { epoch: begun, progress: known } = &mut state
                && begun == epoch
            {
                known.clone_from(progress);
                state.store(overlay, shard);
            }
        }
        (&SplitCommand::Seal { epoch }, Some(SplitState::Frozen { epoch: begun, progress })) => {
            if begun == epoch && is_drained(overlay, shard)? {
                SplitState::Sealed { epoch, progress }.store(overlay, shard);
            }
        }
        (SplitCommand::Abandon, _) => SplitState::clear(overlay, shard),
        (SplitCommand::Freeze { .. } | SplitCommand::Record { .. } | SplitCommand::Seal { .. }, _) => {}
    }
    Ok(Outcome::Done)
}

fn apply_import(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    import: &Import,
    state: Option<&SplitState>,
) -> Result<Outcome, KvError> {
    match state {
        Some(SplitState::Closed(last)) if import.fence == *last => return Ok(Outcome::Done),
        Some(SplitState::Closed(last)) if import.fence < *last && !planted::on(Bug::ImportFromOldTerm) => {
            return Ok(Outcome::Refused(Refusal::Ended));
        }
        Some(SplitState::Closed(_)) => SplitState::Closed(import.fence).store(overlay, shard),
        None if configuration(overlay, shard)?.is_none() => {
            mvcc::start_tallies(overlay, shard)?;
            SplitState::Closed(import.fence).store(overlay, shard);
        }
        None if planted::on(Bug::ImportAfterOpen) => {}
        // The child is open, and may have newer sessions than the import.
        None | Some(SplitState::Frozen { .. } | SplitState::Sealed { .. }) => return Ok(Outcome::Done),
    }
    for item in &import.items {
        apply_item(overlay, shard, item)?;
    }
    Ok(Outcome::Done)
}

fn apply_item(overlay: &mut Overlay<'_>, shard: ShardId, item: &Item) -> Result<(), KvError> {
    match item {
        Item::Pair { cf, key, value } => {
            let key = Writer::with_capacity(key.len() + size_of::<u32>()).u32(shard.0).raw(key).finish();
            if *cf == Cf::Block && is_dropped(overlay, shard, keyspace::parse_container(&key)?)? {
                return Ok(());
            }
            match value {
                Some(value) => overlay.put(*cf, key, value.clone()),
                None => overlay.delete(*cf, key),
            }
        }
        Item::Version { container, .. } | Item::Indexes { container, .. }
            if is_dropped(overlay, shard, *container)? => {}
        Item::Version { container, name, version } => {
            version.import(overlay, &keyspace::document(shard, *container, name))?;
            raise_last_commit(overlay, shard, version.record.commit_ts())?;
        }
        Item::Containers { below, live } => containers::retain(overlay, shard, *below, live)?,
        Item::ContainerList(list) => containers::set(overlay, shard, list)?,
        Item::Indexes { container, state } => {
            let is_empty = timestamp(overlay, shard, MetaTag::LastCommit)? == Timestamp::ZERO;
            transfer::import_indexes(overlay, shard, *container, state.clone(), is_empty)?;
        }
        Item::Open { epoch, range, inheritance } => {
            put_configuration(overlay, shard, *epoch, *range);
            put_timestamp(overlay, shard, MetaTag::Resolved, inheritance.resolved);
            put_timestamp(overlay, shard, MetaTag::SafePoint, inheritance.safe_point);
            put_timestamp(overlay, shard, MetaTag::RecordWatermark, inheritance.record_watermark);
            raise_last_commit(overlay, shard, inheritance.last_commit)?;
            SplitState::clear(overlay, shard);
        }
    }
    Ok(())
}
