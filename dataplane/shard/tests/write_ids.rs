//! A write id stands for one write: a different write with the same id is refused, and of several transactions with the
//! same id at most one commits.

use phoenixmldb_shard::snapshot::{SnapshotCursor, write_chunk};
use phoenixmldb_shard::txn::{TxnCommand, TxnStatus};
use phoenixmldb_shard::{
    Change, Committed, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp, apply,
};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Batch, Kv, MemoryKv};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, SessionId, ShardId, Timestamp, TxnId};

const SHARD: ShardId = ShardId(1);
const REUSED: Outcome = Outcome::Refused(Refusal::Reused);
const ABORTED: Outcome = Outcome::Transaction(TxnStatus::Aborted);

fn stamp(fingerprint: Option<u64>) -> SessionStamp {
    SessionStamp { fingerprint, ..SessionStamp::new(SessionId(7), 1, 1) }
}

fn txn(start: u64) -> TxnId {
    TxnId { anchor: SHARD, start_ts: Timestamp(start) }
}

fn delete(at: u64, fingerprint: Option<u64>) -> ShardCommand {
    let name = DocumentName::parse("a").unwrap();
    ShardCommand::Write {
        epoch: Epoch(1),
        container: ContainerId(4),
        commit_ts: Timestamp(at),
        session: Some(stamp(fingerprint)),
        ops: vec![WriteOp { name, precondition: Precondition::Any, change: Change::Delete, actor: Default::default() }],
    }
}

/// The anchor of a transaction with a write id need not have any of its documents.
fn prepare(start: u64, stamp: Option<SessionStamp>) -> ShardCommand {
    ShardCommand::Transaction(TxnCommand::Prepare {
        txn: txn(start),
        epoch: Epoch(1),
        deadline: Timestamp(1_000),
        participants: vec![SHARD, ShardId(2)],
        intents: Vec::new(),
        stamp,
    })
}

fn commit_at(at: u64) -> Committed {
    Committed { commit_ts: Timestamp(at), documents: 3, shards: vec![ShardId(2)], result: b"result".to_vec() }
}

fn decide(start: u64, at: u64) -> ShardCommand {
    ShardCommand::Transaction(TxnCommand::DecideOnce { txn: txn(start), commit: commit_at(at), stamp: stamp(Some(1)) })
}

fn committed(at: u64) -> Outcome {
    Outcome::Transaction(TxnStatus::Committed { commit_ts: Timestamp(at) })
}

#[derive(Default)]
struct Shard(MemoryKv);

impl Shard {
    /// Encodes and decodes a command, as the log does, and applies it.
    fn apply(&self, command: &ShardCommand) -> Outcome {
        assert_eq!(ShardCommand::from_bytes(&command.to_bytes()).unwrap(), *command);
        let view = self.0.snapshot();
        let mut overlay = Overlay::new(&*view);
        let outcome = apply(&mut overlay, SHARD, command).unwrap();
        let batch = overlay.into_batch();
        drop(view);
        self.0.write(batch).unwrap();
        Outcome::from_bytes(&outcome.to_bytes()).unwrap()
    }

    fn recall(&self, fingerprint: u64) -> Outcome {
        self.apply(&ShardCommand::Recall(stamp(Some(fingerprint))))
    }

    fn restored_from_snapshot(&self) -> Self {
        let mut cursor = SnapshotCursor::new(SHARD);
        let mut batch = Batch::default();
        let view = self.0.snapshot();
        while let Some(chunk) = cursor.next_chunk(&*view).unwrap() {
            write_chunk(&mut batch, SHARD, &chunk).unwrap();
        }
        let replica = Self::default();
        replica.0.write(batch).unwrap();
        replica
    }
}

#[test]
fn a_different_write_with_a_used_id_is_refused() {
    let shard = Shard::default();
    let first = shard.apply(&delete(10, Some(1)));
    assert!(matches!(first, Outcome::Written { commit_ts: Timestamp(10), .. }));
    let name = DocumentName::parse("a").unwrap();
    let give_up = ShardCommand::GiveUp {
        container: ContainerId(4),
        name,
        at: Timestamp(20),
        session: stamp(Some(2)),
        outcome: Outcome::Done,
    };
    for other in [delete(20, Some(2)), prepare(20, Some(stamp(Some(2)))), give_up] {
        assert_eq!(shard.apply(&other), REUSED);
    }
    assert_eq!(shard.apply(&delete(30, Some(1))), first, "the first answer is still there");
}

#[test]
fn a_retry_across_an_upgrade_gets_the_first_answer() {
    for (first, retry) in [(None, Some(1)), (Some(1), None)] {
        let shard = Shard::default();
        let answer = shard.apply(&delete(10, first));
        assert_eq!(shard.apply(&delete(20, retry)), answer);
    }
}

#[test]
fn of_two_prepared_attempts_only_the_first_decision_commits() {
    let shard = Shard::default();
    for start in [10, 11] {
        assert_eq!(shard.apply(&prepare(start, None)), Outcome::Prepared);
    }
    assert_eq!(shard.recall(1), Outcome::Done);
    assert_eq!(shard.apply(&decide(11, 20)), committed(20));
    // No lock has been resolved yet, and another replica takes over.
    let shard = shard.restored_from_snapshot();
    assert_eq!(shard.apply(&decide(10, 21)), ABORTED);
    assert_eq!(shard.apply(&decide(11, 20)), committed(20), "the decision is repeated after a lost response");
    assert_eq!(shard.recall(1), Outcome::Committed(commit_at(20)));
    assert_eq!(shard.recall(2), REUSED);
}

#[test]
fn an_attempt_that_does_not_commit_leaves_the_id_unused() {
    let shard = Shard::default();
    assert_eq!(shard.apply(&decide(9, 20)), Outcome::Transaction(TxnStatus::Absent));
    for start in [10, 11, 12] {
        shard.apply(&prepare(start, None));
    }
    shard.apply(&ShardCommand::Transaction(TxnCommand::Abort { txn: txn(10), now: Timestamp::MAX }));
    assert_eq!(shard.apply(&decide(10, 20)), ABORTED);
    assert_eq!(shard.apply(&decide(11, 1_000)), ABORTED, "its deadline has passed");
    shard.apply(&ShardCommand::Transaction(TxnCommand::Push { txn: txn(12), min_commit_ts: Timestamp(30) }));
    assert!(matches!(shard.apply(&decide(12, 20)), Outcome::Transaction(TxnStatus::Pending { .. })));
    assert_eq!(shard.recall(1), Outcome::Done);
    assert_eq!(shard.apply(&decide(12, 30)), committed(30));
}
