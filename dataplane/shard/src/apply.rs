//! Applies one command of the log to the state of a shard. Every replica does this with the same result.
//!
//! The leader has checked the command before it proposed it, but against an older state, so everything is checked again
//! here. Nothing may depend on a clock, on randomness or on the order of a hash map.

use crate::actor;
use crate::change::{Change, Dates, Precondition, SessionStamp, WriteOp};
use crate::command::ShardCommand;
use crate::containers::{self, is_deleted};
use crate::indexes;
use crate::meta::{configuration, put_configuration, put_timestamp, raise_last_commit, timestamp};
use crate::outcome::{Outcome, Refusal, Written};
use crate::retention;
use crate::safe_point;
use crate::schema_fence;
use crate::session;
use crate::split::{self, SplitState};
use crate::standby::{self, Role};
use crate::txn::{lock, participant};
use crate::uploads;
use crate::value_directories;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::mvcc::{self, Record, VersionInfo};
use phoenixmldb_store::{Cf, EncodedDocument, KvError};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, Epoch, Labels, ShardId, Timestamp};
use std::collections::BTreeSet;

/// Applies a command to the state below `overlay`.
///
/// A write that breaks a rule is refused, and the refusal is an [`Outcome`]. An error means that the state is damaged:
/// the replica has to stop.
pub fn apply(overlay: &mut Overlay<'_>, shard: ShardId, command: &ShardCommand) -> Result<Outcome, KvError> {
    carry_out(overlay, shard, command, Role::load(overlay, shard)?)
}

/// As [`apply`], as if the shard had this role.
pub(crate) fn carry_out(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    command: &ShardCommand,
    role: Role,
) -> Result<Outcome, KvError> {
    if let Some(outcome) = SplitState::load(overlay, shard)?.and_then(|state| outcome_during_split(&state, command)) {
        return Ok(outcome);
    }
    if standby::refuses(role, command) {
        return Ok(Outcome::Refused(Refusal::Role));
    }
    match command {
        ShardCommand::Standby(era, step) => standby::apply(overlay, shard, *era, step),
        ShardCommand::Split(step) => split::apply(overlay, shard, step),
        ShardCommand::Write { epoch, container, commit_ts, session, ops } => {
            let write = Write { epoch: *epoch, container: *container, commit_ts: *commit_ts, ops };
            apply_write(overlay, shard, &write, session.as_ref())
        }
        ShardCommand::AdvanceResolved { ts } => {
            // A transaction that holds a lock may commit at any timestamp after its start.
            let ts = lock::lower_bound(overlay, shard)?.min(*ts);
            let known = timestamp(overlay, shard, MetaTag::Resolved)?;
            put_timestamp(overlay, shard, MetaTag::Resolved, known.max(ts));
            Ok(Outcome::Done)
        }
        ShardCommand::Configure { epoch, range } => {
            if configuration(overlay, shard)?.is_none_or(|(known, _)| known < *epoch) {
                put_configuration(overlay, shard, *epoch, *range);
                split::thaw(overlay, shard)?;
            }
            Ok(Outcome::Done)
        }
        ShardCommand::RetainContainers { below, live } => {
            containers::retain(overlay, shard, *below, live)?;
            Ok(Outcome::Done)
        }
        ShardCommand::SetContainers(list) => containers::set(overlay, shard, list).map(|()| Outcome::Done),
        ShardCommand::Purge(purge) => purge.apply(overlay, shard).map(|()| Outcome::Done),
        ShardCommand::Erasure(step) => step.apply(overlay, shard).map(|()| Outcome::Done),
        ShardCommand::Columns(step) => step.apply(overlay, shard).map(|()| Outcome::Done),
        ShardCommand::Transaction(step) => participant::apply(overlay, shard, step),
        ShardCommand::CollectGarbage { below, documents } => {
            safe_point::advance(overlay, shard, *below, documents)?;
            Ok(Outcome::Done)
        }
        ShardCommand::ForgetSessions { unused_since, sessions } => {
            session::forget(overlay, shard, *unused_since, sessions)?;
            Ok(Outcome::Done)
        }
        ShardCommand::DefineIndexes(list) => {
            indexes::define(overlay, shard, list)?;
            Ok(Outcome::Done)
        }
        ShardCommand::IndexDocuments(page) => {
            indexes::add(overlay, shard, page)?;
            Ok(Outcome::Done)
        }
        ShardCommand::UpdateSegments(update) => {
            indexes::update_segments(overlay, shard, update).map(|()| Outcome::Done)
        }
        ShardCommand::SetRetention(wanted) => retention::set(overlay, shard, *wanted).map(|()| Outcome::Done),
        ShardCommand::OpenHistory { container, floor } => {
            retention::open_history(overlay, shard, *container, *floor).map(|()| Outcome::Done)
        }
        ShardCommand::FenceSchemas { container, revision, drain_below } => {
            schema_fence::raise(overlay, shard, *container, *revision)?;
            let mut locks = lock::in_container(overlay, shard, *container, "")?.into_iter();
            Ok(match locks.find(|(.., lock)| lock.txn.start_ts < *drain_below) {
                Some((container, name, lock)) => {
                    Outcome::Refused(Refusal::Locked { container, name, holder: lock.txn })
                }
                None => Outcome::Done,
            })
        }
        ShardCommand::RemoveDirectory { container, number } => {
            value_directories::remove(overlay, shard, *container, *number).map(|()| Outcome::Done)
        }
        ShardCommand::StartTallies => mvcc::start_tallies(overlay, shard).map(|()| Outcome::Done),
        ShardCommand::Compare | ShardCommand::Reservation(_) => Ok(Outcome::Done),
        ShardCommand::Upload(step) => uploads::apply(overlay, shard, step),
        ShardCommand::Recall(stamp) => Ok(session::earlier_answer(overlay, shard, stamp)?.unwrap_or(Outcome::Done)),
        ShardCommand::Delegate(stamp, wanted) => session::delegate(overlay, shard, stamp, *wanted),
        ShardCommand::GiveUp { container, name, at, session, outcome } => {
            if let Some(answer) = session::earlier_answer(overlay, shard, session)? {
                return Ok(answer);
            }
            let document = keyspace::document(shard, *container, name);
            if let Some(holder) = participant::attempt_at(overlay, shard, &document, session)? {
                return Ok(Outcome::Refused(Refusal::Locked { container: *container, name: name.clone(), holder }));
            }
            let mut outcome = outcome.clone();
            if let Outcome::Refused(Refusal::GivenUp { at: Some(given_up), .. }) = &mut outcome {
                *given_up = *at;
            }
            session::store_answer(overlay, shard, session, *at, &outcome)?;
            Ok(outcome)
        }
    }
}

/// The outcome of a command that a split keeps from being carried out.
fn outcome_during_split(state: &SplitState, command: &ShardCommand) -> Option<Outcome> {
    match (state, command) {
        (_, ShardCommand::Split(_))
        | (SplitState::Closed(_), ShardCommand::UpdateSegments(_) | ShardCommand::Columns(_)) => None,
        (SplitState::Frozen { .. }, ShardCommand::CollectGarbage { .. }) if planted::on(Bug::CollectWhileCopying) => {
            None
        }
        // They would change versions that have been copied.
        (
            SplitState::Frozen { .. },
            ShardCommand::CollectGarbage { .. } | ShardCommand::IndexDocuments(_) | ShardCommand::Purge(_),
        ) => Some(Outcome::Done),
        (SplitState::Frozen { .. }, ShardCommand::RemoveDirectory { .. }) => Some(Outcome::Refused(Refusal::Expired)),
        (SplitState::Sealed { .. }, ShardCommand::Write { .. }) if planted::on(Bug::WriteAfterSeal) => None,
        _ => state.refusal().map(Outcome::Refused),
    }
}

/// The fields of [`ShardCommand::Write`] that decide what happens.
struct Write<'a> {
    epoch: Epoch,
    container: ContainerId,
    commit_ts: Timestamp,
    ops: &'a [WriteOp],
}

fn apply_write(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    write: &Write<'_>,
    stamp: Option<&SessionStamp>,
) -> Result<Outcome, KvError> {
    if let Some(stamp) = stamp
        && let Some(answer) = session::earlier_answer(overlay, shard, stamp)?
    {
        return Ok(answer);
    }
    if let Some(Precondition::Unwritten(read_ts)) = write.ops.first().map(|op| op.precondition) {
        return match check_container(overlay, shard, write)? {
            Some(refusal) => Ok(Outcome::Refused(refusal)),
            None => value_directories::enter(overlay, shard, write.container, write.ops, read_ts, write.commit_ts),
        };
    }
    let outcome = match check(overlay, shard, write)? {
        // The same write will be proposed again, so this is not yet its answer.
        Err(refusal) if refusal.is_temporary() => return Ok(Outcome::Refused(refusal)),
        Err(refusal) => Outcome::Refused(refusal),
        Ok(newest) => execute(overlay, shard, write, newest)?,
    };
    if let Some(stamp) = stamp {
        session::store_answer(overlay, shard, stamp, write.commit_ts, &outcome)?;
    }
    Ok(outcome)
}

/// The reason to refuse a write, whichever documents it changes.
fn check_container(overlay: &Overlay<'_>, shard: ShardId, write: &Write<'_>) -> Result<Option<Refusal>, KvError> {
    if let Some((epoch, _)) = configuration(overlay, shard)?
        && write.epoch < epoch
    {
        return Ok(Some(Refusal::Epoch(epoch)));
    }
    if is_deleted(overlay, shard, write.container)? {
        return Ok(Some(Refusal::ContainerDropped(write.container)));
    }
    let is_fenced = schema_fence::rejects(overlay, shard, write.container, write.ops.iter().map(|op| &op.change))?;
    Ok(is_fenced.then_some(Refusal::SchemaChanged(write.container)))
}

/// Checks every operation of a write. Returns the newest version of each document, or the first reason to refuse the
/// write.
fn check(
    overlay: &Overlay<'_>,
    shard: ShardId,
    write: &Write<'_>,
) -> Result<Result<Vec<Option<VersionInfo>>, Refusal>, KvError> {
    if let Some(refusal) = check_container(overlay, shard, write)? {
        return Ok(Err(refusal));
    }
    let mut versions = Vec::with_capacity(write.ops.len());
    for op in write.ops {
        let document = keyspace::document(shard, write.container, &op.name);
        if let Some(lock) = lock::on(overlay, &document)? {
            let (container, name, holder) = (write.container, op.name.clone(), lock.txn);
            return Ok(Err(Refusal::Locked { container, name, holder }));
        }
        let newest = mvcc::record_at(overlay, &document, Timestamp::MAX)?;
        if newest.as_ref().is_some_and(|record| record.commit_ts() >= write.commit_ts) {
            return Ok(Err(Refusal::WriteTooOld(op.name.clone())));
        }
        let newest = newest.and_then(Record::into_put);
        // Before the precondition, whose refusal would reveal the version.
        let label = newest.as_ref().map(|info| &info.label);
        if let Some(refusal) = actor::check((write.container, &op.name), &op.change, &op.actor, label)
            && !matches!(op.precondition, Precondition::Restored(_))
        {
            return Ok(Err(refusal));
        }
        // Only a transaction may change the shard of a document, because it changes the name directory at the same
        // time. Nobody reads a container during its restore.
        if let Change::Put(EncodedDocument { placement: Some(placement), .. }) = &op.change
            && newest.as_ref().and_then(|info| info.placed_by) != Some(placement.hash)
            && !matches!(op.precondition, Precondition::Restored(_))
        {
            return Ok(Err(Refusal::Moved(op.name.clone())));
        }
        if let Some(refusal) = check_precondition(op, newest.as_ref().map(|info| info.commit_ts)) {
            return Ok(Err(refusal));
        }
        if let Change::Put(content) = &op.change
            && !mvcc::has_referred_blocks(overlay, &document, content, newest.as_ref())?
        {
            return Ok(Err(Refusal::Expired));
        }
        versions.push(newest);
    }
    Ok(Ok(versions))
}

/// `present` is the document's newest version; `None` when the document does not exist.
fn check_precondition(op: &WriteOp, present: Option<Timestamp>) -> Option<Refusal> {
    let name = || op.name.clone();
    match (op.precondition, present) {
        (Precondition::Any, _) | (Precondition::Absent, None) | (Precondition::Present, Some(_)) => None,
        (Precondition::Restored(_), _) | (Precondition::Unwritten(_), None) => None,
        (Precondition::Absent | Precondition::Unwritten(_), Some(_)) => Some(Refusal::Exists(name())),
        (Precondition::Present, None) => Some(Refusal::NotFound(name())),
        (Precondition::Version(expected), Some(actual)) if expected == actual => None,
        (Precondition::Version(Timestamp::ZERO), None) => None,
        (Precondition::Version(_), actual) => Some(Refusal::Version(name(), actual.unwrap_or(Timestamp::ZERO))),
    }
}

/// Writes a version with the dates of a backup. In the result, `existed` means that it was skipped.
fn restore(overlay: &mut Overlay<'_>, document: &[u8], op: &WriteOp, dates: Dates) -> Result<Written, KvError> {
    let WriteOp { change, actor, .. } = op;
    let newest = mvcc::record_at(overlay, document, Timestamp::MAX)?;
    if newest.as_ref().is_some_and(|record| record.commit_ts() >= dates.version) {
        return Ok(Written { existed: true, created_ts: dates.created });
    }
    // The actor of a restored deletion has only the label that it had in the backup.
    let given = if let Labels::Only(labels) = &actor.labels { labels.first() } else { None };
    let label = given.or(newest.as_ref().map(Record::label)).cloned().unwrap_or_default();
    let tombstone = actor::tombstone(change, actor, label, Timestamp::ZERO, dates.version);
    match (change, newest.and_then(Record::into_put)) {
        (Change::Put(content), before) => {
            let staged = mvcc::stage(overlay, document, content, dates.version)?;
            let staged = VersionInfo { created_ts: dates.created, author: actor.author.clone(), ..staged };
            mvcc::publish(overlay, document, staged, before.as_ref(), dates.version)?;
        }
        (Change::Delete | Change::Expire, Some(before)) => mvcc::delete(overlay, document, &before, &tombstone)?,
        // This is all that a purge leaves of a history.
        (Change::Delete | Change::Expire, None) => {
            overlay.put(Cf::Write, keyspace::version(document, dates.version), tombstone.encode());
        }
    }
    Ok(Written { existed: false, created_ts: dates.created })
}

/// Writes the new versions. `newest` is the result of [`check`].
fn execute(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    write: &Write<'_>,
    newest: Vec<Option<VersionInfo>>,
) -> Result<Outcome, KvError> {
    let mut changes = Vec::with_capacity(write.ops.len());
    let mut written = BTreeSet::new();
    for (op, newest) in write.ops.iter().zip(newest) {
        let document = keyspace::document(shard, write.container, &op.name);
        if let Precondition::Restored(dates) = op.precondition {
            written.insert(&op.name);
            // A count that is cached for a timestamp would miss versions that arrive below it.
            mvcc::start_tallies(overlay, shard)?;
            changes.push(restore(overlay, &document, op, dates)?);
            continue;
        }
        let before = match written.insert(&op.name) {
            true => newest,
            // An earlier operation of the same write has changed this document.
            false => mvcc::record_at(overlay, &document, Timestamp::MAX)?.and_then(Record::into_put),
        };
        let created_ts = match &op.change {
            Change::Put(content) => {
                let author = op.actor.author.clone();
                mvcc::put_after(overlay, &document, content, before.as_ref(), author, write.commit_ts)?.created_ts
            }
            // Deleting a document that does not exist writes nothing.
            Change::Delete | Change::Expire => {
                if let Some(before) = &before {
                    let label = before.label.clone();
                    let tombstone = actor::tombstone(&op.change, &op.actor, label, Timestamp::ZERO, write.commit_ts);
                    mvcc::delete(overlay, &document, before, &tombstone)?;
                }
                before.as_ref().map_or(Timestamp::ZERO, |before| before.created_ts)
            }
        };
        changes.push(Written { existed: before.is_some(), created_ts });
    }
    raise_last_commit(overlay, shard, write.commit_ts)?;
    Ok(Outcome::Written { commit_ts: write.commit_ts, changes })
}
