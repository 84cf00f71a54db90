//! A shard stores no put that was validated against earlier schemas.

use phoenixmldb_shard::txn::{Intent, TxnCommand};
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp, apply};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, SessionId, ShardId, Timestamp, TxnId};

const SHARD: ShardId = ShardId(0);
const CONTAINER: ContainerId = ContainerId(1);
const REJECTED: Outcome = Outcome::Refused(Refusal::SchemaChanged(CONTAINER));

fn run(overlay: &mut Overlay<'_>, command: &ShardCommand) -> Outcome {
    apply(overlay, SHARD, &ShardCommand::from_bytes(&command.to_bytes()).unwrap()).unwrap()
}

fn fence(revision: u64, drain_below: u64) -> ShardCommand {
    ShardCommand::FenceSchemas { container: CONTAINER, revision, drain_below: Timestamp(drain_below) }
}

fn put(schema_revision: u64) -> Change {
    Change::Put(EncodedDocument { schema_revision, ..EncodedDocument::from_xml(b"<a/>", &Default::default()).unwrap() })
}

fn write(sequence: u64, change: Change) -> ShardCommand {
    ShardCommand::Write {
        epoch: Epoch(1),
        container: CONTAINER,
        commit_ts: Timestamp(sequence),
        session: Some(SessionStamp::new(SessionId(1), sequence, 0)),
        ops: vec![WriteOp {
            name: DocumentName::parse("a").unwrap(),
            precondition: Precondition::Any,
            change,
            actor: Default::default(),
        }],
    }
}

fn prepare(start: u64, change: Change) -> ShardCommand {
    ShardCommand::Transaction(TxnCommand::Prepare {
        txn: TxnId { anchor: SHARD, start_ts: Timestamp(start) },
        epoch: Epoch(1),
        deadline: Timestamp(100),
        participants: vec![SHARD],
        intents: vec![Intent {
            container: CONTAINER,
            name: DocumentName::parse(&start.to_string()).unwrap(),
            change,
            actor: Default::default(),
        }],
        stamp: None,
    })
}

#[test]
fn the_fence_never_falls_and_a_rejected_write_can_be_repeated() {
    let kv = MemoryKv::default();
    let view = kv.snapshot();
    let shard = &mut Overlay::new(&*view);
    run(shard, &fence(5, 0));
    run(shard, &fence(3, 0));
    assert_eq!([0, 4].map(|revision| run(shard, &write(1, put(revision)))), [REJECTED; 2]);
    for accepted in [write(1, put(5)), write(2, put(6)), write(3, Change::Delete)] {
        assert!(matches!(run(shard, &accepted), Outcome::Written { .. }));
    }
}

#[test]
fn the_fence_reports_transactions_that_prepared_before_it() {
    let kv = MemoryKv::default();
    let view = kv.snapshot();
    let shard = &mut Overlay::new(&*view);
    assert_eq!(run(shard, &prepare(10, put(0))), Outcome::Prepared);
    assert_eq!(run(shard, &fence(5, 0)), Outcome::Done);
    assert!(matches!(run(shard, &fence(5, 11)), Outcome::Refused(Refusal::Locked { .. })));
    assert_eq!(run(shard, &prepare(9, put(0))), REJECTED);
    assert_eq!(run(shard, &prepare(12, put(5))), Outcome::Prepared);
}
