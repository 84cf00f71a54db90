//! Decides what a reader or writer does about the lock of another transaction.
//!
//! Each shard's leader also looks regularly for transactions whose coordinator is dead, and asks the same question
//! about them. So recovery after a crash is no protocol of its own.

use crate::txn::lock::Promise;
use crate::txn::status::TxnStatus;
use phoenixmldb_types::Timestamp;

/// Who has found the lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Requester {
    /// A reader at this timestamp.
    ReaderAt(Timestamp),
    /// A reader of the newest state that promises no order, such as a count for statistics.
    LatestReader,
    /// A strong get, which has no timestamp.
    Get,
    /// A writer of the same document, a serializable transaction that has read it, or recovery.
    Writer,
}

/// What the requester has to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LockAction {
    /// Read as if there were no lock. The transaction cannot change what this reader sees.
    Ignore,
    /// Push the record to this timestamp, then decide again by its new state.
    Push(Timestamp),
    /// The transaction may already have a commit timestamp below that of an acknowledged write. Take a timestamp, give the
    /// transaction time to finish, and decide again as a reader at that timestamp.
    AwaitDecision,
    /// The transaction has committed at this timestamp: turn its locks into versions, then read or write again.
    Commit(Timestamp),
    /// The transaction was aborted: remove its locks, with the staged versions.
    RollBack,
    /// Abort the record, then decide again by its new state.
    Abort,
    /// The transaction is alive, so the requester has to give up or try again later.
    Conflict,
}

/// `record` is the state of the transaction record, read after the lock was found. `now` is a timestamp of the clock
/// group.
#[must_use]
pub fn action_on_lock(promise: Promise, record: TxnStatus, requester: Requester, now: Timestamp) -> LockAction {
    match (record, requester) {
        // The transaction commits after its start, and so after the timestamp of this reader.
        (_, Requester::ReaderAt(at)) if promise.txn.start_ts >= at => LockAction::Ignore,
        (TxnStatus::Committed { commit_ts }, Requester::ReaderAt(at)) if commit_ts > at => LockAction::Ignore,
        (TxnStatus::Committed { commit_ts }, _) => LockAction::Commit(commit_ts),
        (TxnStatus::Aborted, _) => LockAction::RollBack,
        (TxnStatus::Pending { deadline, .. }, _) if now >= deadline => LockAction::Abort,
        (TxnStatus::Pending { min_commit_ts, .. }, Requester::ReaderAt(at)) if min_commit_ts <= at => {
            LockAction::Push(at.next())
        }
        // The transaction can commit only above this reader's timestamp, or after this reader has read the newest
        // state.
        (TxnStatus::Pending { .. }, Requester::ReaderAt(_) | Requester::LatestReader) => LockAction::Ignore,
        (TxnStatus::Pending { .. }, Requester::Get) => LockAction::AwaitDecision,
        (TxnStatus::Pending { .. }, Requester::Writer) => LockAction::Conflict,
        // The commit timestamp is taken after this reader has asked: the lookup waits for an anchor that is committing.
        (TxnStatus::Absent, _) if now >= promise.deadline => LockAction::Abort,
        (TxnStatus::Absent, Requester::ReaderAt(_) | Requester::LatestReader | Requester::Get) => LockAction::Ignore,
        (TxnStatus::Absent, Requester::Writer) => LockAction::Conflict,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{ShardId, TxnId};

    #[track_caller]
    fn check(record: TxnStatus, requester: Requester, now: u64, expected: LockAction) {
        let txn = TxnId { anchor: ShardId(1), start_ts: Timestamp(10) };
        let promise = Promise { txn, deadline: Timestamp(100) };
        assert_eq!(action_on_lock(promise, record, requester, Timestamp(now)), expected);
    }

    #[test]
    fn readers_never_wait() {
        let pending = TxnStatus::Pending { min_commit_ts: Timestamp(11), deadline: Timestamp(100) };
        let reader = Requester::ReaderAt(Timestamp(20));
        check(pending, reader, 30, LockAction::Push(Timestamp(21)));
        let pushed = TxnStatus::Pending { min_commit_ts: Timestamp(21), deadline: Timestamp(100) };
        check(pushed, reader, 30, LockAction::Ignore);
        check(pending, Requester::ReaderAt(Timestamp(10)), 30, LockAction::Ignore);
        check(pending, Requester::LatestReader, 30, LockAction::Ignore);
        check(TxnStatus::Absent, reader, 30, LockAction::Ignore);
        check(TxnStatus::Committed { commit_ts: Timestamp(21) }, reader, 30, LockAction::Ignore);
        check(TxnStatus::Committed { commit_ts: Timestamp(20) }, reader, 30, LockAction::Commit(Timestamp(20)));
        check(TxnStatus::Aborted, reader, 30, LockAction::RollBack);
    }

    #[test]
    fn a_get_waits_only_for_a_transaction_that_may_have_its_timestamp() {
        let pending = TxnStatus::Pending { min_commit_ts: Timestamp(11), deadline: Timestamp(100) };
        check(pending, Requester::Get, 0, LockAction::AwaitDecision);
        check(TxnStatus::Absent, Requester::Get, 0, LockAction::Ignore);
        check(TxnStatus::Committed { commit_ts: Timestamp(20) }, Requester::Get, 0, LockAction::Commit(Timestamp(20)));
    }

    #[test]
    fn a_writer_aborts_only_expired_transactions() {
        let pending = TxnStatus::Pending { min_commit_ts: Timestamp(11), deadline: Timestamp(100) };
        check(pending, Requester::Writer, 99, LockAction::Conflict);
        check(pending, Requester::Writer, 100, LockAction::Abort);
        check(TxnStatus::Absent, Requester::Writer, 99, LockAction::Conflict);
        check(TxnStatus::Absent, Requester::Writer, 100, LockAction::Abort);
        check(
            TxnStatus::Committed { commit_ts: Timestamp(50) },
            Requester::Writer,
            60,
            LockAction::Commit(Timestamp(50)),
        );
    }
}
