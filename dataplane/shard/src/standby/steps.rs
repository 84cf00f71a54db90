//! Applies the log entries of replication between clusters.

use super::command::StandbyCommand;
use super::page::{Cursor, Floors, Item, Page, Pass, PassKind};
use super::role::{Duty, Progress, Role};
use crate::command::ShardCommand;
use crate::containers::{self, is_dropped};
use crate::erasure::{Erasure, ErasureCommand};
use crate::limits::{COLLECTED_VERSIONS_MAX, STANDBY_PAGE_KEYS_MAX};
use crate::meta::{put_timestamp, raise_last_commit, timestamp};
use crate::outcome::{Outcome, Refusal};
use crate::retention::{self, ContainerRetention};
use crate::safe_point;
use crate::split::SplitState;
use crate::txn::TxnCommand;
use crate::uploads::UploadCommand;
use phoenixmldb_store::codec::Writer;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{Cf, KvError, Snapshot, index_state, revert};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::site::Origin;
use phoenixmldb_types::{Retention, ShardId, Timestamp};

/// Whether a shard in this role turns a command away. Every new command has to be listed here.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn refuses(role: Role, command: &ShardCommand) -> bool {
    match command {
        _ if role.duty == Duty::Open => false,
        ShardCommand::Write { .. }
        | ShardCommand::Transaction(
            TxnCommand::Prepare { .. } | TxnCommand::CommitOnePhase { .. } | TxnCommand::CommitLast { .. },
        )
        | ShardCommand::GiveUp { .. }
        | ShardCommand::Recall(_)
        | ShardCommand::Delegate(..)
        | ShardCommand::Upload(UploadCommand::Add { .. })
        | ShardCommand::AdvanceResolved { .. }
        | ShardCommand::Purge(_)
        | ShardCommand::Erasure(ErasureCommand::Request { .. })
        | ShardCommand::OpenHistory { .. }
        | ShardCommand::RemoveDirectory { .. } => true,
        ShardCommand::Transaction(TxnCommand::Forget { .. }) => false,
        ShardCommand::Transaction(_)
        | ShardCommand::RetainContainers { .. }
        | ShardCommand::SetContainers(_)
        | ShardCommand::SetRetention(_)
        | ShardCommand::FenceSchemas { .. }
        | ShardCommand::DefineIndexes(_)
        | ShardCommand::CollectGarbage { .. } => role.is_copy(),
        ShardCommand::IndexDocuments(_) | ShardCommand::UpdateSegments(_) | ShardCommand::Columns(_) => {
            role.duty == Duty::Reverting
        }
        ShardCommand::Configure { .. }
        | ShardCommand::ForgetSessions { .. }
        | ShardCommand::Upload(_)
        | ShardCommand::StartTallies
        | ShardCommand::Split(_)
        | ShardCommand::Compare
        | ShardCommand::Erasure(_)
        | ShardCommand::Reservation(_)
        | ShardCommand::Standby(..) => false,
    }
}

pub(crate) fn apply(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    era: u64,
    command: &StandbyCommand,
) -> Result<Outcome, KvError> {
    let role = Role::load(overlay, shard)?;
    let has_duty = |duty| role == Role { era, duty };
    match command {
        StandbyCommand::Open if role.era < era => Role { era, duty: Duty::Open }.store(overlay, shard),
        StandbyCommand::Fence if role.era < era => Role { era, duty: Duty::Fenced }.store(overlay, shard),
        StandbyCommand::Follow(origin) if role.era < era && SplitState::load(overlay, shard)?.is_none() => {
            follow(overlay, shard, era, origin)?;
        }
        StandbyCommand::Revert if has_duty(Duty::Reverting) => revert(overlay, shard, era)?,
        StandbyCommand::Import(import) if has_duty(Duty::Following) => {
            return add(overlay, shard, &import.0, &import.1);
        }
        StandbyCommand::Mirrored(until, floors) if has_duty(Duty::Following) => {
            mirrored(overlay, shard, *until, floors)?
        }
        StandbyCommand::Maintain(command) if has_duty(Duty::Following) => {
            return crate::apply::carry_out(overlay, shard, command, Role::default());
        }
        StandbyCommand::Import(_) | StandbyCommand::Mirrored(..) | StandbyCommand::Maintain(_) => {
            return Ok(Outcome::Refused(Refusal::Role));
        }
        _ => {}
    }
    Ok(Outcome::Done)
}

fn key(shard: ShardId, without_shard: &[u8]) -> Vec<u8> {
    Writer::new().u32(shard.0).raw(without_shard).finish()
}

fn drop_partial(overlay: &mut Overlay<'_>, shard: ShardId, cursor: &Cursor) -> Result<(), KvError> {
    let Some((partial, _)) = &cursor.partial else { return Ok(()) };
    revert::remove_unlisted_blocks(overlay, keyspace::without_timestamp(&key(shard, partial)))
}

fn follow(overlay: &mut Overlay<'_>, shard: ShardId, era: u64, origin: &Origin) -> Result<(), KvError> {
    let Origin { at, may_discard, keeps_outcomes, .. } = *origin;
    let earlier = Progress::load(overlay, shard)?;
    earlier.pass.iter().try_for_each(|pass| drop_partial(overlay, shard, &pass.cursor))?;
    let mut progress = Progress { may_discard, ..Progress::default() };
    for (&container, &version) in &origin.kept {
        if may_discard && retention::floor(overlay, shard, container)? > at {
            continue;
        }
        progress.copied.insert(container);
        // The writers that knew later indexes are removed with their versions.
        match index_state::get(overlay, shard, container)? {
            Some(_) if version == 0 => overlay.delete(Cf::Meta, keyspace::indexes(shard, container)),
            Some(state) => {
                let written_at = state.written_at.min(version);
                index_state::put(overlay, shard, container, &index_state::IndexState { written_at, ..state });
            }
            None => {}
        }
    }
    containers::keep_only(overlay, shard, &progress.copied)?;
    // The revisions of the two clusters may have diverged.
    retention::all(overlay, shard)?.into_iter().for_each(|known| retention::put(overlay, shard, unrevised(known)));
    if keeps_outcomes {
        (progress.sessions_until, progress.mirrored) = (at, at);
    } else {
        [Cf::Session, Cf::Txn, Cf::Lock]
            .into_iter()
            .for_each(|cf| overlay.delete_range(cf, keyspace::shard_range(shard)));
    }
    put_timestamp(overlay, shard, MetaTag::Resolved, at);
    put_timestamp(overlay, shard, MetaTag::SafePoint, safe_point::get(overlay, shard)?.min(at));
    progress.store(overlay, shard);
    let has_later = timestamp(overlay, shard, MetaTag::LastCommit)? > at && !planted::on(Bug::RevertKeepsVersions);
    Role { era, duty: if has_later { Duty::Reverting } else { Duty::Following } }.store(overlay, shard);
    Ok(())
}

/// The same settings, which those of any cluster map replace.
const fn unrevised(known: ContainerRetention) -> ContainerRetention {
    ContainerRetention { settings: Retention { revision: 0, ..known.settings }, ..known }
}

fn revert(overlay: &mut Overlay<'_>, shard: ShardId, era: u64) -> Result<(), KvError> {
    let (mut progress, to) = (Progress::load(overlay, shard)?, timestamp(overlay, shard, MetaTag::Resolved)?);
    let (mut documents, mut next) = (Vec::<Vec<u8>>::new(), None);
    let keys = key(shard, &progress.revert_from)..keyspace::shard_range(shard).end;
    for (read, pair) in overlay.scan(Cf::Write, keys).enumerate() {
        let (key, _) = pair?;
        let (document, at) = keyspace::split_version(&key)?;
        let is_listed = documents.last().is_some_and(|last| last == document);
        if !is_listed && (read >= STANDBY_PAGE_KEYS_MAX || documents.len() >= COLLECTED_VERSIONS_MAX) {
            // The versions that are to go come first in their document, so the rest of this one can be passed over.
            next = Some(if at > to { document.to_vec() } else { key.to_vec() });
            break;
        }
        documents.extend((at > to && !is_listed).then(|| document.to_vec()));
    }
    let mut left = COLLECTED_VERSIONS_MAX;
    for document in documents {
        let reverted = revert::remove_above(overlay, &document, to, left)?;
        if reverted.was_purged
            && progress.may_discard
            && progress.copied.remove(&keyspace::parse_container(&document)?.base())
        {
            containers::keep_only(overlay, shard, &progress.copied)?;
        }
        left -= reverted.versions;
        if left == 0 {
            next = Some(document);
            break;
        }
    }
    match next {
        Some(next) => progress.revert_from = next[size_of::<u32>()..].to_vec(),
        None => Role { era, duty: Duty::Following }.store(overlay, shard),
    }
    progress.store(overlay, shard);
    Ok(())
}

fn add(overlay: &mut Overlay<'_>, shard: ShardId, pass: &Pass, page: &Page) -> Result<Outcome, KvError> {
    let (mut progress, position) = (Progress::load(overlay, shard)?, timestamp(overlay, shard, MetaTag::Resolved)?);
    let may_begin = pass.cursor == Cursor::default()
        && match pass.kind {
            PassKind::Changes => pass.after == position && pass.containers.is_subset(&progress.copied),
            PassKind::Whole | PassKind::Sessions => pass.until == position,
        };
    if !progress.pass.as_ref().map_or(may_begin, |begun| begun == pass) {
        return Ok(Outcome::Refused(Refusal::Ended));
    }
    if page.drops_partial {
        drop_partial(overlay, shard, &pass.cursor)?;
    }
    if let Some(floors) = &page.floors {
        // They come before the versions, so that garbage collection leaves the history of a new container alone.
        for history in floors.histories.iter().filter(|history| pass.containers.contains(&history.container)) {
            retention::put(overlay, shard, unrevised(*history));
        }
        raise_floors(overlay, shard, floors, position)?;
    }
    let mut newest = Timestamp::ZERO;
    for item in &page.items {
        newest = newest.max(add_item(overlay, shard, item)?);
    }
    raise_last_commit(overlay, shard, newest)?;
    progress.exact_from = progress.exact_from.max(page.exact_from);
    progress.purges = page.purges.clone().unwrap_or(progress.purges);
    progress.pass = page.next.clone().map(|cursor| Pass { cursor, ..pass.clone() });
    match pass.kind {
        _ if progress.pass.is_some() => {}
        PassKind::Changes => {
            progress.copied.clone_from(&pass.containers);
            put_timestamp(overlay, shard, MetaTag::Resolved, pass.until);
        }
        PassKind::Whole => progress.copied.extend(&pass.containers),
        PassKind::Sessions => progress.sessions_until = pass.until,
    }
    progress.store(overlay, shard);
    Ok(Outcome::Done)
}

/// Returns the timestamp of a version, and zero for any other item.
fn add_item(overlay: &mut Overlay<'_>, shard: ShardId, item: &Item) -> Result<Timestamp, KvError> {
    match item {
        Item::Block { container, .. } | Item::Version { container, .. } if is_dropped(overlay, shard, *container)? => {}
        Item::Block { container, name, label, version, bytes } => {
            let document = keyspace::document(shard, *container, name);
            overlay.put(Cf::Block, keyspace::block(&document, *version, *label), bytes.clone());
        }
        Item::Version { container, name, version, if_present } => {
            let document = keyspace::document(shard, *container, name);
            if !if_present || matches!(mvcc::record_at(overlay, &document, Timestamp::MAX)?, Some(Record::Put(_))) {
                version.import_from_cluster(overlay, &document)?;
                return Ok(version.record.commit_ts());
            }
        }
        Item::Session { .. } if planted::on(Bug::SwitchoverWithoutSessions) => {}
        Item::Session { session, sequence, value } => {
            overlay.put(Cf::Session, keyspace::session(shard, *session, *sequence), value.clone());
        }
    }
    Ok(Timestamp::ZERO)
}

fn raise_floors(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    floors: &Floors,
    position: Timestamp,
) -> Result<(), KvError> {
    for history in &floors.histories {
        if let Some(known) = retention::get(overlay, shard, history.container)? {
            retention::put(overlay, shard, ContainerRetention { floor: known.floor.max(history.floor), ..known });
        }
    }
    let raised = safe_point::get(overlay, shard)?.max(floors.safe_point.min(position));
    put_timestamp(overlay, shard, MetaTag::SafePoint, raised);
    Ok(())
}

fn mirrored(overlay: &mut Overlay<'_>, shard: ShardId, until: Timestamp, floors: &Floors) -> Result<(), KvError> {
    let mut progress = Progress::load(overlay, shard)?;
    if until > progress.mirrored {
        // The versions that the primary had collected were removed like purged ones.
        raise_floors(overlay, shard, floors, timestamp(overlay, shard, MetaTag::Resolved)?)?;
        Erasure::repeat(overlay, shard, &progress.purges.extent_after(progress.mirrored), until)?;
        progress.mirrored = until;
        progress.store(overlay, shard);
    }
    Ok(())
}
