//! Documents with shard keys. Only a transaction changes the shard of a document, because the name directory changes
//! with it. A user's write that needs such a transaction can be repeated like any other write.

use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, TxnStatus};
use phoenixmldb_shard::{
    Change, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp, Written, apply, read,
};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, EncodedDocument, Kv, MemoryKv, Placement, mvcc};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, SessionId, ShardId, Timestamp, TxnId};
use phoenixmldb_xdm::ParseOptions;
use std::collections::BTreeSet;

const SHARD: ShardId = ShardId(1);
const CONTAINER: ContainerId = ContainerId(4);
const DEADLINE: Timestamp = Timestamp(1_000);

fn name() -> DocumentName {
    DocumentName::parse("o1.xml").unwrap()
}

fn placement(hash: u64) -> Placement {
    Placement { hash, created_ts: Timestamp::ZERO }
}

fn document(xml: &str, hash: u64) -> EncodedDocument {
    let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
    EncodedDocument { placement: Some(placement(hash)), ..document }
}

fn stamp(sequence: u64) -> SessionStamp {
    SessionStamp::new(SessionId(7), sequence, 1)
}

fn intent(container: ContainerId, change: Change) -> Intent {
    Intent { container, name: name(), change, actor: Default::default() }
}

/// The changes that create a document: the document itself and its directory entry.
fn insert(xml: &str, hash: u64) -> Vec<Intent> {
    vec![
        intent(CONTAINER, Change::Put(document(xml, hash))),
        intent(CONTAINER.directory(), Change::Put(EncodedDocument::directory_entry(placement(hash)))),
    ]
}

#[derive(Default)]
struct Shard(MemoryKv);

impl Shard {
    /// Encodes and decodes a command, as the log does, and applies it.
    fn apply(&self, command: &ShardCommand) -> Outcome {
        let command = ShardCommand::from_bytes(&command.to_bytes()).unwrap();
        let view = self.0.snapshot();
        let mut overlay = Overlay::new(&*view);
        let outcome = apply(&mut overlay, SHARD, &command).unwrap();
        let batch = overlay.into_batch();
        drop(view);
        self.0.write(batch).unwrap();
        Outcome::from_bytes(&outcome.to_bytes()).unwrap()
    }

    fn write(&self, at: u64, sequence: u64, ops: Vec<WriteOp>) -> Outcome {
        let (epoch, container, commit_ts) = (Epoch(1), CONTAINER, Timestamp(at));
        self.apply(&ShardCommand::Write { epoch, container, commit_ts, session: Some(stamp(sequence)), ops })
    }

    fn put(&self, at: u64, sequence: u64, xml: &str, hash: u64) -> Outcome {
        let change = Change::Put(document(xml, hash));
        self.write(
            at,
            sequence,
            vec![WriteOp { name: name(), precondition: Precondition::Any, change, actor: Default::default() }],
        )
    }

    fn commit(&self, start: u64, at: u64, sequence: Option<u64>, intents: Vec<Intent>) -> Outcome {
        let step = TxnCommand::CommitOnePhase {
            txn: txn(start),
            epoch: Epoch(1),
            commit_ts: Timestamp(at),
            deadline: DEADLINE,
            intents,
            reads: ReadSet::default(),
            stamp: sequence.map(stamp),
        };
        self.apply(&ShardCommand::Transaction(step))
    }

    fn prepare(&self, start: u64, sequence: u64, intents: Vec<Intent>) -> Outcome {
        let step = TxnCommand::Prepare {
            txn: txn(start),
            epoch: Epoch(1),
            deadline: DEADLINE,
            participants: vec![SHARD, ShardId(2)],
            intents,
            stamp: Some(stamp(sequence)),
        };
        self.apply(&ShardCommand::Transaction(step))
    }

    /// Gives up a write, as a coordinator does when its time has run out.
    fn give_up(&self, at: u64, sequence: u64) -> Outcome {
        let (container, name, at, outcome) = (CONTAINER, name(), Timestamp(at), given_up());
        self.apply(&ShardCommand::GiveUp { container, name, at, session: stamp(sequence), outcome })
    }

    fn decide(&self, start: u64, at: u64) -> Outcome {
        let commit_ts = Timestamp(at);
        self.apply(&ShardCommand::Transaction(TxnCommand::Decide { txn: txn(start), commit_ts }))
    }

    fn resolve(&self, start: u64, commit_ts: Option<u64>) -> Outcome {
        let commit_ts = commit_ts.map(Timestamp);
        self.apply(&ShardCommand::Transaction(TxnCommand::Resolve { txn: txn(start), commit_ts, last: true }))
    }

    fn seen(&self, container: ContainerId, at: u64) -> Option<(String, Option<Placement>)> {
        let found = read::get(&*self.0.snapshot(), SHARD, container, &name(), Timestamp(at)).unwrap();
        found.map(|(_, content)| (content.to_xml().unwrap(), content.placement))
    }
}

fn txn(start: u64) -> TxnId {
    TxnId { anchor: SHARD, start_ts: Timestamp(start) }
}

fn written(at: u64, existed: bool, created: u64) -> Outcome {
    let changes = vec![Written { existed, created_ts: Timestamp(created) }];
    Outcome::Written { commit_ts: Timestamp(at), changes }
}

#[test]
fn a_plain_write_cannot_change_the_shard_key() {
    let shard = Shard::default();
    let moved = Outcome::Refused(Refusal::Moved(name()));
    assert_eq!(shard.put(10, 1, "<a/>", 5), moved, "there is none");
    assert!(matches!(shard.commit(11, 12, None, insert("<a/>", 5)), Outcome::Transaction(_)));
    assert_eq!(shard.put(20, 1, "<b/>", 5), written(20, true, 12), "a refusal to place it is not its answer");
    assert_eq!(shard.put(30, 2, "<c/>", 6), moved, "another key");
    let deletion = vec![intent(CONTAINER, Change::Delete), intent(CONTAINER.directory(), Change::Delete)];
    assert!(matches!(shard.commit(40, 41, None, deletion), Outcome::Transaction(_)));
    assert_eq!(shard.put(50, 2, "<c/>", 5), moved, "it is gone");
    assert_eq!(
        shard.put(51, 1, "<b/>", 5),
        written(20, true, 12),
        "a repetition has its first answer, wherever it is now"
    );
}

#[test]
fn a_changed_key_changes_the_directory_entry() {
    let shard = Shard::default();
    shard.commit(11, 12, None, insert("<a/>", 5));
    shard.commit(20, 21, None, insert("<b/>", 6));
    let at = |hash| Some(Placement { hash, created_ts: Timestamp(12) });
    assert_eq!(shard.seen(CONTAINER, 20), Some(("<a/>".to_owned(), at(5))));
    assert_eq!(shard.seen(CONTAINER.directory(), 20), Some((String::new(), at(5))));
    assert_eq!(shard.seen(CONTAINER, 21), Some(("<b/>".to_owned(), at(6))));
    assert_eq!(shard.seen(CONTAINER.directory(), 21), Some((String::new(), at(6))));
    assert_eq!(
        mvcc::count(&*shard.0.snapshot(), SHARD, CONTAINER, Timestamp::MAX).unwrap().0,
        1,
        "entries do not count"
    );
}

#[test]
fn a_changed_directory_entry_is_a_conflict() {
    let shard = Shard::default();
    shard.commit(11, 12, None, insert("<a/>", 5));
    let late = shard.commit(10, 30, None, insert("<b/>", 6));
    assert!(matches!(late, Outcome::Refused(Refusal::Conflict { container: CONTAINER, .. })), "{late:?}");
    let entry_first: Vec<_> = insert("<b/>", 6).into_iter().rev().collect();
    let late = shard.commit(9, 31, None, entry_first);
    let directory = CONTAINER.directory();
    assert!(
        matches!(late, Outcome::Refused(Refusal::Conflict { container, .. }) if container == directory),
        "{late:?}"
    );
}

#[test]
fn a_repeated_write_gets_the_answer_of_its_committed_attempt() {
    let shard = Shard::default();
    assert_eq!(shard.prepare(10, 1, insert("<a/>", 5)), Outcome::Prepared);
    assert_eq!(shard.prepare(10, 1, insert("<a/>", 5)), Outcome::Prepared, "the same attempt again");
    let locked = shard.prepare(20, 1, insert("<a/>", 5));
    assert!(matches!(locked, Outcome::Refused(Refusal::Locked { .. })), "{locked:?}");
    assert!(matches!(shard.decide(10, 30), Outcome::Transaction(TxnStatus::Committed { .. })));
    shard.resolve(10, Some(30));
    let first = written(30, false, 30);
    assert_eq!(shard.prepare(20, 1, insert("<a/>", 5)), first, "another attempt gets the first answer");
    assert_eq!(shard.commit(21, 40, Some(1), insert("<a/>", 5)), first);
    assert_eq!(shard.put(41, 1, "<a/>", 5), first);

    let late = insert("<b/>", 6);
    assert_eq!(shard.prepare(50, 2, late.clone()), Outcome::Prepared);
    shard.apply(&ShardCommand::Transaction(TxnCommand::Abort { txn: txn(50), now: Timestamp::MAX }));
    shard.resolve(50, None);
    assert!(matches!(shard.commit(60, 61, Some(2), late), Outcome::Transaction(_)), "it had no answer");
    assert_eq!(shard.put(70, 2, "<b/>", 6), written(61, true, 30));
}

fn given_up() -> Outcome {
    Outcome::Refused(Refusal::GivenUp { winner: Timestamp(3), version: Timestamp::ZERO, at: None })
}

#[test]
fn a_late_copy_of_a_given_up_write_is_not_applied() {
    let shard = Shard::default();
    assert_eq!(shard.give_up(10, 1), given_up());
    assert_eq!(shard.prepare(11, 1, insert("<a/>", 5)), given_up());
    assert_eq!(shard.commit(12, 13, Some(1), insert("<a/>", 5)), given_up());
    assert_eq!(shard.put(14, 1, "<a/>", 5), given_up());
    assert_eq!(shard.seen(CONTAINER, 100), None);
}

#[test]
fn a_write_is_not_given_up_while_an_attempt_may_commit() {
    let shard = Shard::default();
    shard.prepare(10, 1, insert("<a/>", 5));
    let (container, name, holder) = (CONTAINER, name(), txn(10));
    assert_eq!(shard.give_up(11, 1), Outcome::Refused(Refusal::Locked { container, name, holder }));
    assert_eq!(shard.give_up(12, 2), given_up(), "another write of the same document");
    shard.decide(10, 30);
    shard.resolve(10, Some(30));
    assert_eq!(shard.give_up(31, 1), written(30, false, 30), "it has happened");

    shard.prepare(40, 3, insert("<b/>", 6));
    shard.apply(&ShardCommand::Transaction(TxnCommand::Abort { txn: txn(40), now: Timestamp::MAX }));
    shard.resolve(40, None);
    assert_eq!(shard.give_up(50, 3), given_up());
}

#[test]
fn a_conflict_names_the_transaction_that_deleted() {
    let shard = Shard::default();
    shard.commit(11, 12, None, insert("<a/>", 5));
    shard.commit(20, 25, None, vec![intent(CONTAINER, Change::Delete), intent(CONTAINER.directory(), Change::Delete)]);
    let (container, name, version, writer) = (CONTAINER, name(), Timestamp(25), Timestamp(20));
    let lost = shard.commit(15, 30, None, insert("<b/>", 5));
    assert_eq!(lost, Outcome::Refused(Refusal::Conflict { container, name, version, writer }));
}

#[test]
fn a_moved_document_keeps_its_age() {
    let shard = Shard::default();
    let mut intents = insert("<a/>", 5);
    if let Change::Put(document) = &mut intents[0].change {
        document.placement = Some(Placement { hash: 5, created_ts: Timestamp(3) });
    }
    shard.commit(10, 11, Some(1), intents);
    assert_eq!(shard.seen(CONTAINER, 11).unwrap().1, Some(Placement { hash: 5, created_ts: Timestamp(3) }));
    assert_eq!(shard.put(20, 1, "<a/>", 5), written(11, true, 3));
}

#[test]
fn the_directory_is_deleted_with_its_container() {
    let shard = Shard::default();
    shard.commit(11, 12, None, insert("<a/>", 5));
    shard.apply(&ShardCommand::RetainContainers { below: ContainerId(CONTAINER.0 + 1), live: BTreeSet::new() });
    assert!(mvcc::containers(&*shard.0.snapshot(), SHARD, Cf::Write).unwrap().is_empty());
    for intents in [insert("<a/>", 5), vec![intent(CONTAINER.directory(), Change::Delete)]] {
        let refused = shard.commit(20, 21, None, intents);
        assert!(matches!(refused, Outcome::Refused(Refusal::ContainerDropped(_))), "{refused:?}");
    }
}
