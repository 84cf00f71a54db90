//! Other nodes can send wrong timestamps, anchors and documents.
//!
//! Whatever gets into the log, every replica can apply it without a panic, and a refused step changes nothing. Before
//! that, the leader refuses steps that no healthy node sends.

use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, TxnStatus, proposal};
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp, apply, read};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, SessionId, ShardId, Timestamp, TxnId};
use phoenixmldb_xdm::ParseOptions;
use proptest::prelude::*;

const SHARD: ShardId = ShardId(2);
const CONTAINER: ContainerId = ContainerId(1);

fn name(number: u8) -> DocumentName {
    DocumentName::parse(&format!("d{number}")).unwrap()
}

fn content(number: u8) -> Change {
    let text = format!("<d>{number}</d>");
    Change::Put(EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap())
}

fn run(kv: &MemoryKv, command: &ShardCommand) -> Outcome {
    // Encoded and decoded, as in the log.
    let command = ShardCommand::from_bytes(&command.to_bytes()).unwrap();
    let view = kv.snapshot();
    let mut overlay = Overlay::new(&*view);
    let outcome = apply(&mut overlay, SHARD, &command).unwrap();
    let batch = overlay.into_batch();
    drop(view);
    kv.write(batch).unwrap();
    outcome
}

fn txn(start_ts: u64) -> TxnId {
    TxnId { anchor: ShardId(1), start_ts: Timestamp(start_ts) }
}

fn put(document: u8) -> Intent {
    Intent { container: CONTAINER, name: name(document), change: content(document), actor: Default::default() }
}

fn prepare(txn: TxnId, intents: Vec<Intent>) -> TxnCommand {
    let (epoch, deadline, participants) = (Epoch(1), Timestamp(1_000), vec![ShardId(1), SHARD]);
    TxnCommand::Prepare { txn, epoch, deadline, participants, intents, stamp: None }
}

fn commit_here(txn: TxnId, commit_ts: u64, intents: Vec<Intent>) -> TxnCommand {
    let (epoch, deadline, commit_ts) = (Epoch(1), Timestamp(u64::MAX), Timestamp(commit_ts));
    TxnCommand::CommitOnePhase { txn, epoch, commit_ts, deadline, intents, reads: ReadSet::default(), stamp: None }
}

fn resolve(txn: TxnId, commit_ts: u64) -> TxnCommand {
    TxnCommand::Resolve { txn, commit_ts: Some(Timestamp(commit_ts)), last: false }
}

fn write(commit_ts: u64, ops: Vec<WriteOp>) -> ShardCommand {
    ShardCommand::Write { epoch: Epoch(1), container: CONTAINER, commit_ts: Timestamp(commit_ts), session: None, ops }
}

/// A shard with a version of `d1` at 50, and a transaction that began at 60 and has prepared a change of `d1`.
fn prepared() -> MemoryKv {
    let kv = MemoryKv::default();
    run(
        &kv,
        &write(
            50,
            vec![WriteOp {
                name: name(1),
                precondition: Precondition::Any,
                change: content(0),
                actor: Default::default(),
            }],
        ),
    );
    assert_eq!(run(&kv, &ShardCommand::Transaction(prepare(txn(60), vec![put(1)]))), Outcome::Prepared);
    kv
}

fn objection(kv: &MemoryKv, step: &TxnCommand) -> Option<String> {
    proposal::objection(&*kv.snapshot(), SHARD, step).unwrap()
}

#[test]
fn a_wrong_commit_timestamp_stops_no_replica() {
    let kv = prepared();
    let before = kv.dump();
    for wrong in [1, 49, 50] {
        let step = resolve(txn(60), wrong);
        assert!(objection(&kv, &step).unwrap().contains("the commit timestamp"), "{wrong}");
        // An older release may have put the step into the log.
        let refused = run(&kv, &ShardCommand::Transaction(step));
        assert_eq!(refused, Outcome::Refused(Refusal::WriteTooOld(name(1))), "{wrong}");
        assert_eq!(kv.dump(), before, "it changes nothing");
    }
    for wrong in [60, 1_000, u64::MAX] {
        assert!(objection(&kv, &resolve(txn(60), wrong)).is_some(), "{wrong}");
    }
    let right = resolve(txn(60), 70);
    assert_eq!(objection(&kv, &right), None);
    let done = run(&kv, &ShardCommand::Transaction(right));
    assert_eq!(done, Outcome::Transaction(TxnStatus::Committed { commit_ts: Timestamp(70) }));
    let (info, _) = read::get(&*kv.snapshot(), SHARD, CONTAINER, &name(1), Timestamp::MAX).unwrap().unwrap();
    assert_eq!(info.commit_ts, Timestamp(70));
}

#[test]
fn a_wrong_anchor_does_not_resolve_a_lock() {
    let kv = prepared();
    let before = kv.dump();
    let stranger = TxnId { anchor: ShardId(7), ..txn(60) };
    for commit_ts in [None, Some(Timestamp(70))] {
        let step = TxnCommand::Resolve { txn: stranger, commit_ts, last: false };
        // After a split, a healthy node can send a rollback with another anchor than the lock has.
        assert_eq!(objection(&kv, &step).is_some(), commit_ts.is_some());
        let refused = run(&kv, &ShardCommand::Transaction(step));
        assert!(
            matches!(refused, Outcome::Refused(Refusal::Locked { holder, .. }) if holder == txn(60)),
            "{refused:?}"
        );
        assert_eq!(kv.dump(), before);
    }
}

#[test]
fn a_start_that_is_not_from_the_oracle_is_refused() {
    let kv = prepared();
    let before = kv.dump();
    // The start is after the commit.
    let late = commit_here(txn(80), 50, vec![put(2), put(3)]);
    assert!(objection(&kv, &late).unwrap().contains("began at"));
    run(
        &kv,
        &write(
            90,
            vec![WriteOp {
                name: name(4),
                precondition: Precondition::Any,
                change: content(4),
                actor: Default::default(),
            }],
        ),
    );
    let refused = run(&kv, &ShardCommand::Transaction(commit_here(txn(95), 90, vec![put(2), put(4)])));
    assert_eq!(refused, Outcome::Refused(Refusal::WriteTooOld(name(4))));
    // The start is the version that the transaction changes.
    assert!(objection(&kv, &prepare(txn(90), vec![put(4)])).unwrap().contains("has a version"));
    let twice = vec![put(2), put(2)];
    assert!(objection(&kv, &prepare(txn(91), twice.clone())).unwrap().contains("twice"));
    let refused = run(&kv, &ShardCommand::Transaction(commit_here(txn(91), 92, twice)));
    assert_eq!(refused, Outcome::Refused(Refusal::WriteTooOld(name(2))));
    assert!(objection(&kv, &prepare(txn(u64::MAX), vec![put(2)])).is_some());
    assert!(before.len() < kv.dump().len(), "the valid write was applied");
}

/// Only a few values, so that equal ones are frequent: small numbers and the largest ones.
fn timestamp() -> impl Strategy<Value = Timestamp> {
    prop_oneof![8 => 0u64..12, 1 => Just(u64::MAX - 1), 1 => Just(u64::MAX)].prop_map(Timestamp)
}

fn container() -> impl Strategy<Value = ContainerId> {
    prop_oneof![8 => Just(CONTAINER), 1 => Just(ContainerId(u64::MAX)), 1 => Just(CONTAINER.directory())]
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![2 => (0u8..9).prop_map(content), 1 => Just(Change::Delete)]
}

fn transaction() -> impl Strategy<Value = TxnId> {
    (1u32..4, timestamp()).prop_map(|(anchor, start_ts)| TxnId { anchor: ShardId(anchor), start_ts })
}

fn intents() -> impl Strategy<Value = Vec<Intent>> {
    let intent = (container(), 0u8..3, change());
    let intent = intent.prop_map(|(container, document, change)| Intent {
        container,
        name: name(document),
        change,
        actor: Default::default(),
    });
    prop::collection::vec(intent, 0..4)
}

fn stamp() -> impl Strategy<Value = Option<SessionStamp>> {
    let number = || prop_oneof![4 => 0u64..4, 1 => Just(u64::MAX)];
    let stamp = (number(), number());
    let stamp = stamp.prop_map(|(sequence, acknowledged_below)| {
        let session = SessionId(7);
        SessionStamp::new(session, sequence, acknowledged_below)
    });
    prop::option::of(stamp)
}

fn step() -> impl Strategy<Value = TxnCommand> {
    let (epoch, participants) = (Epoch(1), vec![ShardId(1), SHARD]);
    let here = (transaction(), timestamp(), timestamp(), intents(), stamp());
    prop_oneof![
        4 => (transaction(), timestamp(), intents(), stamp()).prop_map(move |(txn, deadline, intents, stamp)| {
            TxnCommand::Prepare { txn, epoch, deadline, participants: participants.clone(), intents, stamp }
        }),
        4 => here.prop_map(move |(txn, commit_ts, deadline, intents, stamp)| {
            TxnCommand::CommitOnePhase { txn, epoch, commit_ts, deadline, intents, reads: ReadSet::default(), stamp }
        }),
        4 => (transaction(), prop::option::of(timestamp()), any::<bool>())
            .prop_map(|(txn, commit_ts, last)| TxnCommand::Resolve { txn, commit_ts, last }),
        2 => (transaction(), timestamp()).prop_map(|(txn, commit_ts)| TxnCommand::Decide { txn, commit_ts }),
        2 => (transaction(), timestamp(), stamp()).prop_map(|(txn, commit_ts, stamp)| {
            let commit = phoenixmldb_shard::Committed { commit_ts, documents: 1, shards: vec![SHARD], result: Vec::new() };
            stamp.map_or(TxnCommand::Decide { txn, commit_ts }, |stamp| TxnCommand::DecideOnce { txn, commit, stamp })
        }),
        1 => (transaction(), timestamp()).prop_map(|(txn, now)| TxnCommand::Abort { txn, now }),
        1 => (transaction(), timestamp()).prop_map(|(txn, min_commit_ts)| TxnCommand::Push { txn, min_commit_ts }),
        2 => (transaction(), timestamp(), timestamp(), intents()).prop_map(move |(txn, commit_ts, deadline, intents)| {
            TxnCommand::CommitLast { bases: Vec::new(), receipt: None, txn, epoch, commit_ts, deadline, participants: vec![SHARD], intents }
        }),
        1 => timestamp().prop_map(|start| TxnCommand::Finish { starts: vec![start] }),
        1 => timestamp().prop_map(|below| TxnCommand::Forget { below }),
    ]
}

fn command() -> impl Strategy<Value = ShardCommand> {
    let ops = prop::collection::vec((0u8..3, change()), 0..3);
    let write = (container(), timestamp(), stamp(), ops).prop_map(|(container, commit_ts, session, ops)| {
        let op = |(document, change)| WriteOp {
            name: name(document),
            precondition: Precondition::Any,
            change,
            actor: Default::default(),
        };
        let ops = ops.into_iter().map(op).collect();
        ShardCommand::Write { epoch: Epoch(1), container, commit_ts, session, ops }
    });
    prop_oneof![
        8 => step().prop_map(ShardCommand::Transaction),
        3 => write,
        1 => timestamp().prop_map(|ts| ShardCommand::AdvanceResolved { ts }),
        1 => (0u64..3).prop_map(|below| ShardCommand::RetainContainers { below: ContainerId(below), live: [CONTAINER].into() }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn every_log_can_be_applied(commands in prop::collection::vec(command(), 1..14)) {
        let kv = MemoryKv::default();
        for command in &commands {
            if let ShardCommand::Transaction(step) = command {
                // It must not fail, whatever it says.
                drop(objection(&kv, step));
            }
            let before = kv.dump();
            let outcome = run(&kv, command);
            if matches!((command, outcome), (ShardCommand::Transaction(_), Outcome::Refused(_))) {
                prop_assert_eq!(kv.dump(), before, "a refused step changes nothing");
            }
        }
    }
}
