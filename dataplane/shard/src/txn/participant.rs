//! What each step of a transaction does on one shard. Every step may be repeated, and may arrive late.
//!
//! By preparing, a shard promises to commit if the transaction record does. It remembers what it has promised and done,
//! so that a late or repeated prepare gets the right answer: the same promise again, or a refusal if the transaction
//! has ended here.

use crate::actor;
use crate::change::{Change, SessionStamp};
use crate::limits::LARGE_STEP_DOCUMENTS_MIN;
use crate::meta::raise_last_commit;
use crate::outcome::{Committed, Outcome, Refusal, Written};
use crate::session;
use crate::txn::basis::{self, Basis, Seen};
use crate::txn::command::{Intent, ReadSet, TxnCommand};
use crate::txn::lock::{self, Lock};
use crate::txn::record::{self, ParticipantState, RecordChange, TxnRecord};
use crate::txn::status::TxnStatus;
use crate::txn::unfinished;
use crate::txn::validation::{Changes, check_changes, check_publish, check_resolve, refresh};
use phoenixmldb_store::keyspace;
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::label_tallies;
use phoenixmldb_store::mvcc::{self, Record, VersionInfo};
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::{Actor, ShardId, Timestamp, TxnId};

/// Applies one step of a transaction.
pub(crate) fn apply(overlay: &mut Overlay<'_>, shard: ShardId, command: &TxnCommand) -> Result<Outcome, KvError> {
    match command {
        TxnCommand::Prepare { txn, epoch, deadline, participants, intents, stamp } => {
            let changes = Changes { txn: *txn, epoch: *epoch, intents, bases: &[], stamp: stamp.as_ref() };
            prepare(overlay, shard, &changes, *deadline, participants)
        }
        TxnCommand::CommitOnePhase { txn, epoch, commit_ts, deadline, intents, reads, stamp } => {
            if commit_ts >= deadline {
                return Ok(Outcome::Refused(Refusal::Expired));
            }
            let changes = Changes { txn: *txn, epoch: *epoch, intents, bases: &[], stamp: stamp.as_ref() };
            commit_one_phase(overlay, shard, &changes, *commit_ts, reads)
        }
        TxnCommand::CommitLast { txn, epoch, commit_ts, deadline, participants, intents, bases, receipt } => {
            if commit_ts >= deadline || shard != txn.anchor {
                return Ok(Outcome::Refused(Refusal::Expired));
            }
            let is_new = record::status(overlay, shard, *txn)?.0 == TxnStatus::Absent;
            if is_new && earlier_answer(overlay, shard, receipt.as_ref().map(|receipt| &receipt.stamp))?.is_some() {
                return Ok(Outcome::Refused(Refusal::Ended));
            }
            let changes = Changes { txn: *txn, epoch: *epoch, intents, bases, stamp: None };
            let outcome = commit_one_phase(overlay, shard, &changes, *commit_ts, &ReadSet::default())?;
            if is_new && let Outcome::Transaction(status) = outcome {
                if let Some(receipt) = receipt {
                    let answer = Outcome::Committed(Committed { commit_ts: *commit_ts, ..receipt.commit.clone() });
                    session::store_answer(overlay, shard, &receipt.stamp, *commit_ts, &answer)?;
                }
                // Only the locks on other shards need a record.
                if participants.len() > 1 || receipt.is_none() && bases.is_empty() {
                    record::store(overlay, shard, *txn, &TxnRecord { status, participants: participants.clone() });
                }
            }
            Ok(outcome)
        }
        TxnCommand::Finish { starts } => {
            for start_ts in starts {
                let txn = TxnId { anchor: shard, start_ts: *start_ts };
                if record::awaits_only_others(overlay, shard, txn)?.is_some() {
                    record::mark_finished(overlay, shard, txn);
                }
            }
            Ok(Outcome::Done)
        }
        TxnCommand::Decide { txn, commit_ts } => {
            let status = record::change(overlay, shard, *txn, RecordChange::Commit(*commit_ts))?;
            Ok(Outcome::Transaction(status))
        }
        TxnCommand::DecideOnce { txn, commit, stamp } => {
            decide_once(overlay, shard, *txn, commit, stamp).map(Outcome::Transaction)
        }
        TxnCommand::Abort { txn, now } => abort(overlay, shard, *txn, *now),
        TxnCommand::Push { txn, min_commit_ts } => {
            let status = record::change(overlay, shard, *txn, RecordChange::Push(*min_commit_ts))?;
            Ok(Outcome::Transaction(status))
        }
        TxnCommand::Resolve { txn, commit_ts, last } => {
            let status = match resolve(overlay, shard, *txn, *commit_ts)? {
                Ok(status) => status,
                Err(refusal) => return Ok(Outcome::Refused(refusal)),
            };
            let is_decided = matches!(status, TxnStatus::Committed { .. } | TxnStatus::Aborted);
            // Before the last participant has resolved, whoever meets a lock elsewhere still needs the record.
            if *last && is_decided && shard == txn.anchor {
                record::mark_finished(overlay, shard, *txn);
            }
            Ok(Outcome::Transaction(status))
        }
        TxnCommand::Forget { below } => {
            unfinished::forget(overlay, shard, *below)?;
            Ok(Outcome::Done)
        }
    }
}

/// Whether a step works on many documents. The size of its entry does not tell: a deletion takes a few bytes, and
/// `Resolve` names none of the documents that it publishes.
pub fn is_large(snapshot: &dyn Snapshot, shard: ShardId, step: &TxnCommand) -> Result<bool, KvError> {
    let documents = match step {
        TxnCommand::Prepare { intents, .. }
        | TxnCommand::CommitOnePhase { intents, .. }
        | TxnCommand::CommitLast { intents, .. } => intents.len(),
        TxnCommand::Resolve { txn, .. } => match ParticipantState::load(snapshot, shard, *txn)? {
            Some(ParticipantState::Prepared { documents, .. }) => documents.len(),
            Some(ParticipantState::Finished { .. }) | None => 0,
        },
        TxnCommand::Finish { .. }
        | TxnCommand::Decide { .. }
        | TxnCommand::DecideOnce { .. }
        | TxnCommand::Abort { .. }
        | TxnCommand::Push { .. }
        | TxnCommand::Forget { .. } => 0,
    };
    Ok(documents >= LARGE_STEP_DOCUMENTS_MIN)
}

/// Whether a transaction has ended on this shard, and so has no locks there.
pub fn has_finished(snapshot: &dyn Snapshot, shard: ShardId, txn: TxnId) -> Result<bool, KvError> {
    Ok(matches!(ParticipantState::load(snapshot, shard, txn)?, Some(ParticipantState::Finished { .. })))
}

/// The answer to an earlier attempt at the same write. Transactions of users have no stamp, and so no such answer.
fn earlier_answer(
    overlay: &Overlay<'_>,
    shard: ShardId,
    stamp: Option<&SessionStamp>,
) -> Result<Option<Outcome>, KvError> {
    stamp.map_or(Ok(None), |stamp| session::earlier_answer(overlay, shard, stamp))
}

/// The transaction that has locked the document as an attempt at this write. Whether it commits decides the write's
/// answer.
pub(crate) fn attempt_at(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    document: &[u8],
    write: &SessionStamp,
) -> Result<Option<TxnId>, KvError> {
    let Some(Lock { txn, .. }) = lock::on(snapshot, document)? else { return Ok(None) };
    let Some(ParticipantState::Prepared { stamp: Some(stamp), .. }) = ParticipantState::load(snapshot, shard, txn)?
    else {
        return Ok(None);
    };
    Ok(((stamp.session, stamp.sequence) == (write.session, write.sequence)).then_some(txn))
}

fn prepare(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    changes: &Changes<'_>,
    deadline: Timestamp,
    participants: &[ShardId],
) -> Result<Outcome, KvError> {
    let Changes { txn, intents, stamp, .. } = *changes;
    match record::status(overlay, shard, txn)?.0 {
        TxnStatus::Absent => {}
        // A repetition, because the answer to the first one was lost or another shard was split.
        TxnStatus::Pending { .. } => return follow_anchor(overlay, shard, txn).map(|()| Outcome::Prepared),
        TxnStatus::Committed { .. } | TxnStatus::Aborted => return Ok(Outcome::Refused(Refusal::Ended)),
    }
    if let Some(answer) = earlier_answer(overlay, shard, stamp)? {
        return Ok(answer);
    }
    if let Some(refusal) = check_changes(overlay, shard, changes)? {
        return Ok(Outcome::Refused(refusal));
    }
    let mut documents = Vec::with_capacity(intents.len());
    for Intent { container, name, change, actor } in intents {
        let document = keyspace::document(shard, *container, name);
        let staged = stage(overlay, &document, change, actor, txn.start_ts)?;
        overlay.put(Cf::Lock, document, Lock { txn, deadline, staged }.encode());
        documents.push((*container, name.clone()));
    }
    ParticipantState::Prepared { deadline, documents, stamp: stamp.copied() }.store(overlay, shard, txn);
    if shard == txn.anchor {
        let status = TxnStatus::Pending { min_commit_ts: record::first_commit_ts(txn), deadline };
        record::store(overlay, shard, txn, &TxnRecord { status, participants: participants.to_vec() });
    } else {
        record::mark_unfinished(overlay, shard, txn);
    }
    Ok(Outcome::Prepared)
}

/// Points the locks of a transaction to its new anchor, if the former one was split before it had a record. Children have
/// higher numbers than their parent, so a late prepare cannot point them back.
fn follow_anchor(overlay: &mut Overlay<'_>, shard: ShardId, txn: TxnId) -> Result<(), KvError> {
    let Some(ParticipantState::Prepared { documents, .. }) = ParticipantState::load(overlay, shard, txn)? else {
        return Ok(());
    };
    if shard == txn.anchor || record::load(overlay, shard, txn)?.is_some() {
        return Ok(());
    }
    for (container, name) in documents {
        let document = keyspace::document(shard, container, &name);
        let is_outdated = |lock: &Lock| lock.txn.start_ts == txn.start_ts && lock.txn.anchor < txn.anchor;
        if let Some(lock) = lock::on(overlay, &document)?.filter(is_outdated) {
            overlay.put(Cf::Lock, document, Lock { txn, ..lock }.encode());
            record::mark_unfinished(overlay, shard, txn);
        }
    }
    Ok(())
}

/// Writes the blocks of a change that nobody sees yet, and returns the version record to publish later.
fn stage(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    change: &Change,
    actor: &Actor,
    writer: Timestamp,
) -> Result<Record, KvError> {
    let before = label_tallies::current(overlay, document)?;
    let Change::Put(content) = change else {
        return Ok(actor::tombstone(change, actor, before.unwrap_or_default(), writer, Timestamp::ZERO));
    };
    let (label, author) = (content.label_after(before.as_ref()), actor.author.clone());
    Ok(Record::Put(VersionInfo { label, author, ..mvcc::stage(overlay, document, content, writer)? }))
}

/// Makes one staged change visible. The caller has checked that the document has no version at or above `commit_ts`.
fn publish(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    document: &[u8],
    staged: Record,
    commit_ts: Timestamp,
) -> Result<Written, KvError> {
    let newest = mvcc::record_at(overlay, document, Timestamp::MAX)?;
    let is_below = newest.as_ref().is_none_or(|newest| newest.commit_ts() < commit_ts);
    assert!(is_below, "check_publish and check_resolve refuse a commit timestamp that is not above the newest version");
    let before = newest.and_then(Record::into_put);
    let written = match (staged, before) {
        (Record::Put(info), before) => {
            let existed = before.is_some() || info.created_ts != Timestamp::ZERO;
            let published = mvcc::publish(overlay, document, info, before.as_ref(), commit_ts)?;
            Written { existed, created_ts: published.created_ts }
        }
        // Deleting a document that does not exist writes nothing.
        (Record::Delete { .. }, None) => Written { existed: false, created_ts: Timestamp::ZERO },
        (Record::Delete { writer, is_expiry, label, author, .. }, Some(before)) => {
            mvcc::delete(overlay, document, &before, &Record::Delete { writer, commit_ts, is_expiry, label, author })?;
            Written { existed: true, created_ts: before.created_ts }
        }
    };
    raise_last_commit(overlay, shard, commit_ts)?;
    Ok(written)
}

/// Stores the answer of a write outside of transactions, for a repetition of it: the outcome of the first change, which
/// is that of the user's document. There is none if the document has been removed with its container.
fn store_answer(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    stamp: Option<&SessionStamp>,
    commit_ts: Timestamp,
    written: Vec<Written>,
) -> Result<(), KvError> {
    let (Some(stamp), Some(first)) = (stamp, written.into_iter().next()) else { return Ok(()) };
    session::store_answer(overlay, shard, stamp, commit_ts, &Outcome::Written { commit_ts, changes: vec![first] })
}

fn commit_one_phase(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    changes: &Changes<'_>,
    commit_ts: Timestamp,
    reads: &ReadSet,
) -> Result<Outcome, KvError> {
    let Changes { txn, intents, bases, stamp, .. } = *changes;
    match record::status(overlay, shard, txn)?.0 {
        TxnStatus::Absent => {}
        committed @ TxnStatus::Committed { .. } => return Ok(Outcome::Transaction(committed)),
        TxnStatus::Aborted | TxnStatus::Pending { .. } => return Ok(Outcome::Refused(Refusal::Ended)),
    }
    if let Some(answer) = earlier_answer(overlay, shard, stamp)? {
        return Ok(answer);
    }
    if let Some(refusal) = basis::check_all(overlay, shard, bases, commit_ts)? {
        return Ok(Outcome::Refused(refusal));
    }
    if let Some(refusal) = check_changes(overlay, shard, changes)? {
        return Ok(Outcome::Refused(refusal));
    }
    if let Some(refusal) = refresh(overlay, shard, txn, reads, commit_ts)? {
        return Ok(Outcome::Refused(refusal));
    }
    if let Some(refusal) = check_publish(overlay, shard, changes, commit_ts)? {
        return Ok(Outcome::Refused(refusal));
    }
    let is_after_start = |basis: &Basis| match basis.seen {
        Seen::Absent => false,
        Seen::Version(version) => version > txn.start_ts,
        Seen::Proposal(_) => true,
    };
    // The blocks of a version are stored under a later timestamp than those of the version before.
    let writer = if bases.iter().any(is_after_start) { commit_ts } else { txn.start_ts };
    let mut written = Vec::with_capacity(intents.len());
    for Intent { container, name, change, actor } in intents {
        let document = keyspace::document(shard, *container, name);
        let staged = stage(overlay, &document, change, actor, writer)?;
        written.push(publish(overlay, shard, &document, staged, commit_ts)?);
    }
    store_answer(overlay, shard, stamp, commit_ts, written)?;
    ParticipantState::Finished { commit_ts: Some(commit_ts) }.store(overlay, shard, txn);
    Ok(Outcome::Transaction(TxnStatus::Committed { commit_ts }))
}

fn decide_once(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    txn: TxnId,
    commit: &Committed,
    stamp: &SessionStamp,
) -> Result<TxnStatus, KvError> {
    let (before, _) = record::status(overlay, shard, txn)?;
    if !matches!(before, TxnStatus::Pending { .. }) {
        return Ok(before);
    }
    if session::earlier_answer(overlay, shard, stamp)?.is_some() {
        return record::change(overlay, shard, txn, RecordChange::Abort { now: Timestamp::MAX });
    }
    let after = record::change(overlay, shard, txn, RecordChange::Commit(commit.commit_ts))?;
    if matches!(after, TxnStatus::Committed { .. }) {
        session::store_answer(overlay, shard, stamp, commit.commit_ts, &Outcome::Committed(commit.clone()))?;
    }
    Ok(after)
}

fn abort(overlay: &mut Overlay<'_>, shard: ShardId, txn: TxnId, now: Timestamp) -> Result<Outcome, KvError> {
    if shard == txn.anchor {
        let status = record::change(overlay, shard, txn, RecordChange::Abort { now })?;
        return Ok(Outcome::Transaction(status));
    }
    let (status, _) = record::status(overlay, shard, txn)?;
    if status != TxnStatus::Absent {
        return Ok(Outcome::Transaction(status));
    }
    ParticipantState::Finished { commit_ts: None }.store(overlay, shard, txn);
    Ok(Outcome::Transaction(TxnStatus::Aborted))
}

/// Resolves the transaction's locks on this shard: turns them into versions, or removes them.
///
/// The caller may be wrong or late. If the record on this shard, or what was done here before, says something else,
/// nothing changes and the result is the true state. A request that cannot be carried out is refused; the locks stay
/// until somebody sends the right one.
fn resolve(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    txn: TxnId,
    commit_ts: Option<Timestamp>,
) -> Result<Result<TxnStatus, Refusal>, KvError> {
    let requested = commit_ts.map_or(TxnStatus::Aborted, |commit_ts| TxnStatus::Committed { commit_ts });
    let record = record::load(overlay, shard, txn)?;
    if let Some(record) = &record
        && record.status != requested
    {
        return Ok(Ok(record.status));
    }
    match ParticipantState::load(overlay, shard, txn)? {
        Some(ParticipantState::Finished { commit_ts }) => {
            let done = commit_ts.map_or(TxnStatus::Aborted, |commit_ts| TxnStatus::Committed { commit_ts });
            return Ok(Ok(done));
        }
        Some(ParticipantState::Prepared { documents, stamp, .. }) => {
            if let Some(refusal) = check_resolve(overlay, shard, txn, &documents, commit_ts)? {
                return Ok(Err(refusal));
            }
            let mut written = Vec::with_capacity(documents.len());
            for (container, name) in documents {
                let document = keyspace::document(shard, container, &name);
                // The lock is missing if the container was deleted.
                let Some(lock) = lock::on(overlay, &document)? else { continue };
                overlay.delete(Cf::Lock, document.clone());
                match (commit_ts, lock.staged) {
                    (Some(commit_ts), staged) => {
                        written.push(publish(overlay, shard, &document, staged, commit_ts)?);
                    }
                    (None, Record::Put(info)) => mvcc::discard(overlay, &document, &info),
                    (None, Record::Delete { .. }) => {}
                }
            }
            if let Some(commit_ts) = commit_ts {
                store_answer(overlay, shard, stamp.as_ref(), commit_ts, written)?;
            }
            // The anchor stays unfinished until all participants have resolved.
            if shard != txn.anchor {
                record::mark_finished(overlay, shard, txn);
            }
        }
        // The transaction has not prepared here, so there is nothing to publish.
        None if commit_ts.is_some() => return Ok(Ok(record::status(overlay, shard, txn)?.0)),
        // Below the watermark, nothing can prepare anyway, so nothing has to be remembered.
        None if txn.start_ts < record::watermark(overlay, shard)? => return Ok(Ok(requested)),
        // From now on, a late prepare is refused.
        None => {}
    }
    ParticipantState::Finished { commit_ts }.store(overlay, shard, txn);
    Ok(Ok(requested))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::{Kv, MemoryKv};
    use phoenixmldb_types::{ContainerId, DocumentName};

    #[test]
    fn resolving_many_locks_is_a_large_step() {
        let shard = ShardId(0);
        let txn = TxnId { anchor: shard, start_ts: Timestamp(5) };
        let resolve = TxnCommand::Resolve { txn, commit_ts: Some(Timestamp(6)), last: false };
        let kv = MemoryKv::default();
        let view = kv.snapshot();
        let mut overlay = Overlay::new(&*view);
        assert!(!is_large(&overlay, shard, &resolve).unwrap(), "nothing is locked");
        for (locks, expected) in [(LARGE_STEP_DOCUMENTS_MIN - 1, false), (LARGE_STEP_DOCUMENTS_MIN, true)] {
            let document = |number: usize| (ContainerId(1), DocumentName::parse(&number.to_string()).unwrap());
            let documents = (0..locks).map(document).collect();
            let prepared = ParticipantState::Prepared { deadline: Timestamp(9), documents, stamp: None };
            prepared.store(&mut overlay, shard, txn);
            assert_eq!(is_large(&overlay, shard, &resolve).unwrap(), expected, "{locks}");
        }
    }
}
