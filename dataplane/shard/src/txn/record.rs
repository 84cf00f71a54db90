//! What a shard stores about a transaction: the transaction record, and the shard's own part.
//!
//! The **record** is on one shard only, the anchor. It is the place where the transaction is decided:
//!
//! ```text
//!            Decide: commit_ts >= min_commit_ts, and before the deadline
//!  PENDING ──────────────────────────────────────────────────────────────► COMMITTED
//!     │  Abort: by the coordinator, or by anybody after the deadline
//!     └──────────────────────────────────────────────────────────────────► ABORTED ◄── Abort, when there is no record yet
//! ```
//!
//! An anchor that commits last creates the record as committed, unless it was aborted before.
//!
//! The record changes by compare-and-set while the anchor applies its log, and a decided record never changes again. It
//! is forgotten when the *watermark* rises above the transaction's start. No record can be created below the watermark,
//! so a prepare that arrives late cannot bring an aborted transaction back to life.
//!
//! The **participant state** is on every shard that takes part. It says what the shard has promised or done, so that a
//! step that arrives late or twice gets the right answer.
//!
//! An **unfinished mark** stands beside them until the shard has nothing left to do for the transaction. See
//! [`unfinished`](crate::txn::unfinished).

use crate::change::SessionStamp;
use crate::encoding::{read_document, read_list, write_documents, write_shards};
use crate::meta::timestamp;
use crate::txn::status::TxnStatus;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag, TxnPart};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, TxnId};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxnRecord {
    pub status: TxnStatus,
    /// The shards that prepare.
    pub participants: Vec<ShardId>,
}

impl TxnRecord {
    fn encode(&self) -> Vec<u8> {
        let writer = Writer::new().u8(FORMAT);
        let writer = match self.status {
            TxnStatus::Pending { min_commit_ts, deadline } => writer.u8(1).u64(min_commit_ts.0).u64(deadline.0),
            TxnStatus::Committed { commit_ts } => writer.u8(2).u64(commit_ts.0),
            TxnStatus::Aborted | TxnStatus::Absent => writer.u8(3),
        };
        write_shards(writer, &self.participants).finish()
    }

    fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("transaction record", bytes);
        reader.version(FORMAT)?;
        let status = match reader.u8()? {
            1 => {
                let min_commit_ts = Timestamp(reader.u64()?);
                TxnStatus::Pending { min_commit_ts, deadline: Timestamp(reader.u64()?) }
            }
            2 => TxnStatus::Committed { commit_ts: Timestamp(reader.u64()?) },
            3 => TxnStatus::Aborted,
            state => return Err(KvError::damaged("transaction record", format!("unknown state {state}"))),
        };
        Ok(Self { status, participants: read_list(&mut reader, |reader| Ok(ShardId(reader.u32()?)))? })
    }
}

/// What a shard has promised or done for a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ParticipantState {
    /// The documents are locked.
    Prepared {
        /// From this timestamp on, anybody may abort the transaction.
        deadline: Timestamp,
        documents: Vec<(ContainerId, DocumentName)>,
        stamp: Option<SessionStamp>,
    },
    /// Nothing more will happen here. `None`: the transaction was aborted.
    Finished { commit_ts: Option<Timestamp> },
}

impl ParticipantState {
    fn encode(&self) -> Vec<u8> {
        let writer = Writer::new().u8(FORMAT);
        match self {
            Self::Prepared { deadline, documents, stamp } => {
                SessionStamp::write_last(*stamp, write_documents(writer.u8(1).u64(deadline.0), documents)).finish()
            }
            // Zero means "aborted": no transaction commits at zero.
            Self::Finished { commit_ts } => writer.u8(2).u64(commit_ts.map_or(0, |at| at.0)).finish(),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("participant", bytes);
        reader.version(FORMAT)?;
        Ok(match reader.u8()? {
            1 => Self::Prepared {
                deadline: Timestamp(reader.u64()?),
                documents: read_list(&mut reader, read_document)?,
                stamp: SessionStamp::read_last(&mut reader)?,
            },
            2 => {
                let at = reader.u64()?;
                Self::Finished { commit_ts: (at != 0).then_some(Timestamp(at)) }
            }
            state => return Err(KvError::damaged("participant", format!("unknown state {state}"))),
        })
    }

    pub(crate) fn load(snapshot: &dyn Snapshot, shard: ShardId, txn: TxnId) -> Result<Option<Self>, KvError> {
        let key = keyspace::transaction(shard, TxnPart::Participant, txn.start_ts);
        snapshot.get(Cf::Txn, &key)?.map(|value| Self::decode(&value)).transpose()
    }

    pub(crate) fn store(&self, overlay: &mut Overlay<'_>, shard: ShardId, txn: TxnId) {
        let key = keyspace::transaction(shard, TxnPart::Participant, txn.start_ts);
        overlay.put(Cf::Txn, key, self.encode());
    }

    pub(crate) fn is_finished(&self) -> bool {
        match self {
            Self::Finished { .. } => true,
            Self::Prepared { .. } => false,
        }
    }
}

/// A change that somebody wants to make to a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordChange {
    Commit(Timestamp),
    /// `now` is a timestamp of the oracle. After the deadline it entitles anybody to abort.
    Abort {
        now: Timestamp,
    },
    /// Commit only at or above this timestamp.
    Push(Timestamp),
}

/// The state of a record after a change, by the rules of the drawing above. A change that is not allowed leaves it as
/// it is.
#[must_use]
pub fn next_status(current: TxnStatus, change: RecordChange) -> TxnStatus {
    match (current, change) {
        (TxnStatus::Pending { deadline, .. }, RecordChange::Commit(commit_ts))
            if commit_ts < deadline && planted::on(Bug::IgnorePush) =>
        {
            TxnStatus::Committed { commit_ts }
        }
        (TxnStatus::Aborted, RecordChange::Commit(commit_ts)) if planted::on(Bug::CommitAfterAbort) => {
            TxnStatus::Committed { commit_ts }
        }
        (TxnStatus::Pending { min_commit_ts, deadline }, change) => match change {
            RecordChange::Commit(commit_ts) if commit_ts >= deadline => TxnStatus::Aborted,
            RecordChange::Commit(commit_ts) if commit_ts >= min_commit_ts => TxnStatus::Committed { commit_ts },
            RecordChange::Abort { now } if now >= deadline => TxnStatus::Aborted,
            RecordChange::Push(bound) => TxnStatus::Pending { min_commit_ts: min_commit_ts.max(bound), deadline },
            // A reader has pushed the record above `commit_ts`, or there is time left. The caller sees both in the
            // state.
            RecordChange::Commit(_) | RecordChange::Abort { .. } => current,
        },
        (TxnStatus::Absent, RecordChange::Abort { .. }) => TxnStatus::Aborted,
        (TxnStatus::Absent | TxnStatus::Committed { .. } | TxnStatus::Aborted, _) => current,
    }
}

/// The least timestamp at which a transaction can commit. Another node has sent the start, so it can be any number. After
/// the largest one comes 0, and not a panic: every replica has to get the same result, in every release.
pub(crate) fn first_commit_ts(txn: TxnId) -> Timestamp {
    Timestamp(txn.start_ts.0.wrapping_add(1))
}

pub(crate) fn load(snapshot: &dyn Snapshot, shard: ShardId, txn: TxnId) -> Result<Option<TxnRecord>, KvError> {
    let key = keyspace::transaction(shard, TxnPart::Record, txn.start_ts);
    snapshot.get(Cf::Txn, &key)?.map(|value| TxnRecord::decode(&value)).transpose()
}

/// Stores a record, and marks the transaction as unfinished.
pub(crate) fn store(overlay: &mut Overlay<'_>, shard: ShardId, txn: TxnId, record: &TxnRecord) {
    overlay.put(Cf::Txn, keyspace::transaction(shard, TxnPart::Record, txn.start_ts), record.encode());
    mark_unfinished(overlay, shard, txn);
}

pub(crate) fn mark_unfinished(overlay: &mut Overlay<'_>, shard: ShardId, txn: TxnId) {
    let anchor = Writer::new().u8(FORMAT).u32(txn.anchor.0).finish();
    overlay.put(Cf::Txn, keyspace::transaction(shard, TxnPart::Unfinished, txn.start_ts), anchor);
}

/// Removes the mark: this shard has resolved the transaction, and on the anchor, all participants have. What is left of
/// the transaction can be forgotten.
pub(crate) fn mark_finished(overlay: &mut Overlay<'_>, shard: ShardId, txn: TxnId) {
    overlay.delete(Cf::Txn, keyspace::transaction(shard, TxnPart::Unfinished, txn.start_ts));
}

/// The commit timestamp, if this shard is the anchor of a committed transaction and has published its own changes.
pub fn awaits_only_others(snapshot: &dyn Snapshot, shard: ShardId, txn: TxnId) -> Result<Option<Timestamp>, KvError> {
    let Some(TxnRecord { status: TxnStatus::Committed { commit_ts }, .. }) = load(snapshot, shard, txn)? else {
        return Ok(None);
    };
    Ok(ParticipantState::load(snapshot, shard, txn)?.filter(ParticipantState::is_finished).map(|_| commit_ts))
}

/// No transaction that began below this timestamp can create a record or prepare on this shard.
pub fn watermark(snapshot: &dyn Snapshot, shard: ShardId) -> Result<Timestamp, KvError> {
    timestamp(snapshot, shard, MetaTag::RecordWatermark)
}

/// What this shard knows of a transaction, and the participants if it knows them.
pub fn status(snapshot: &dyn Snapshot, shard: ShardId, txn: TxnId) -> Result<(TxnStatus, Vec<ShardId>), KvError> {
    if let Some(record) = load(snapshot, shard, txn)? {
        return Ok((record.status, record.participants));
    }
    Ok(match ParticipantState::load(snapshot, shard, txn)? {
        Some(ParticipantState::Prepared { deadline, .. }) => {
            (TxnStatus::Pending { min_commit_ts: first_commit_ts(txn), deadline }, Vec::new())
        }
        Some(ParticipantState::Finished { commit_ts: Some(commit_ts) }) => {
            (TxnStatus::Committed { commit_ts }, vec![shard])
        }
        Some(ParticipantState::Finished { commit_ts: None }) => (TxnStatus::Aborted, Vec::new()),
        None if txn.start_ts < watermark(snapshot, shard)? => (TxnStatus::Aborted, Vec::new()),
        None => (TxnStatus::Absent, Vec::new()),
    })
}

/// Changes the record of a transaction if the rules allow it, and returns the state afterwards. Nothing changes on a
/// shard that is not the anchor.
pub(crate) fn change(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    txn: TxnId,
    change: RecordChange,
) -> Result<TxnStatus, KvError> {
    let (before, participants) = status(overlay, shard, txn)?;
    // If the transaction has prepared here without a record, its anchor is another shard, whatever the caller says.
    let is_elsewhere = load(overlay, shard, txn)?.is_none() && ParticipantState::load(overlay, shard, txn)?.is_some();
    let after = if shard == txn.anchor && !is_elsewhere { next_status(before, change) } else { before };
    if after != before {
        // This depends on `next_status` alone, not on what other nodes have sent.
        let was_decided = matches!(before, TxnStatus::Committed { .. } | TxnStatus::Aborted);
        assert!(!was_decided || planted::on(Bug::CommitAfterAbort), "a decided record never changes");
        store(overlay, shard, txn, &TxnRecord { status: after, participants });
        if before == TxnStatus::Absent {
            // Nothing was prepared here, so there is nothing to resolve.
            mark_finished(overlay, shard, txn);
        }
    }
    Ok(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PENDING: TxnStatus = TxnStatus::Pending { min_commit_ts: Timestamp(10), deadline: Timestamp(50) };

    #[track_caller]
    fn check(current: TxnStatus, change: RecordChange, expected: TxnStatus) {
        assert_eq!(next_status(current, change), expected);
    }

    #[test]
    fn a_record_commits_in_time_and_above_its_readers() {
        let committed = TxnStatus::Committed { commit_ts: Timestamp(20) };
        check(PENDING, RecordChange::Commit(Timestamp(20)), committed);
        check(PENDING, RecordChange::Commit(Timestamp(9)), PENDING);
        check(PENDING, RecordChange::Commit(Timestamp(50)), TxnStatus::Aborted);
        check(TxnStatus::Absent, RecordChange::Commit(Timestamp(20)), TxnStatus::Absent);
        check(TxnStatus::Aborted, RecordChange::Commit(Timestamp(20)), TxnStatus::Aborted);
        check(committed, RecordChange::Commit(Timestamp(30)), committed);
    }

    #[test]
    fn an_abort_never_undoes_a_decision() {
        let committed = TxnStatus::Committed { commit_ts: Timestamp(20) };
        check(PENDING, RecordChange::Abort { now: Timestamp(49) }, PENDING);
        check(PENDING, RecordChange::Abort { now: Timestamp(50) }, TxnStatus::Aborted);
        check(TxnStatus::Absent, RecordChange::Abort { now: Timestamp(1) }, TxnStatus::Aborted);
        check(committed, RecordChange::Abort { now: Timestamp::MAX }, committed);
    }

    #[test]
    fn a_push_only_raises_the_least_commit_timestamp() {
        let pushed = TxnStatus::Pending { min_commit_ts: Timestamp(30), deadline: Timestamp(50) };
        check(PENDING, RecordChange::Push(Timestamp(30)), pushed);
        check(pushed, RecordChange::Push(Timestamp(20)), pushed);
        check(TxnStatus::Absent, RecordChange::Push(Timestamp(30)), TxnStatus::Absent);
        check(TxnStatus::Aborted, RecordChange::Push(Timestamp(30)), TxnStatus::Aborted);
    }
}
