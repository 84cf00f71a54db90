//! The bytes of commands and outcomes, compared with bytes that were written by hand from `dataplane/shard/FORMAT.md`.
//!
//! Logs and sessions of released versions hold these bytes, so a difference here means that a new release cannot read the
//! data of an old one.

use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_shard::containers::ContainerList;
use phoenixmldb_shard::indexes::{IndexList, IndexPage, IndexedDocument, ListedIndex};
use phoenixmldb_shard::purge::Purge;
use phoenixmldb_shard::retention::ContainerRetention;
use phoenixmldb_shard::split::{Fence, Import, Inheritance, Item, Progress, SplitCommand};
use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, TxnStatus};
use phoenixmldb_shard::uploads::UploadCommand;
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp, Written};
use phoenixmldb_store::Cf;
use phoenixmldb_store::mvcc::Record;
use phoenixmldb_store::posting::{Posting, Postings};
use phoenixmldb_store::references::{BlockReferences, BlockSource};
use phoenixmldb_store::transfer::CopiedVersion;
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::{
    ContainerId, DocumentName, Epoch, HashRange, IndexKey, Retention, SessionId, ShardId, Timestamp, TxnId,
};

const TXN: TxnId = TxnId { anchor: ShardId(3), start_ts: Timestamp(0x10) };
const STAMP: SessionStamp = SessionStamp::new(SessionId(0xAB), 5, 4);

/// The name `a`, with its length.
const NAME: &str = "01 61";
/// The document `a` in container 7.
const DOCUMENT: &str = "0000000000000007 01 61";
const TXN_BYTES: &str = "00000003 0000000000000010";
const STAMP_BYTES: &str = "000000000000000000000000000000AB 0000000000000005 0000000000000004";
/// The bytes of [`put`], with their length of 28: format, size, nodes, content hash, number of blocks, placement.
const ENTRY: &str = "1C 01 00 00 0000000000000009 00 0000000000000009 0000000000000000";

fn name() -> DocumentName {
    DocumentName::parse("a").unwrap()
}

fn put() -> Change {
    Change::Put(EncodedDocument::directory_entry(Placement { hash: 9, created_ts: Timestamp::ZERO }))
}

fn intents() -> Vec<Intent> {
    let intent = |change| Intent { container: ContainerId(7), name: name(), change, actor: Default::default() };
    vec![intent(put()), intent(Change::Delete)]
}

#[track_caller]
fn check(command: &ShardCommand, expected: &str) {
    let bytes = command.to_bytes();
    assert_eq!(hex::encode_upper(&bytes), expected.replace(' ', ""));
    assert_eq!(ShardCommand::from_bytes(&bytes).unwrap(), *command);
}

#[test]
fn commands_keep_their_bytes() {
    let op = |precondition, change| WriteOp { name: name(), precondition, change, actor: Default::default() };
    let ops = vec![
        op(Precondition::Any, put()),
        op(Precondition::Absent, Change::Delete),
        op(Precondition::Present, Change::Delete),
        op(Precondition::Version(Timestamp(6)), Change::Delete),
    ];
    let write = |session, ops| {
        let (epoch, container, commit_ts) = (Epoch(1), ContainerId(7), Timestamp(2));
        ShardCommand::Write { epoch, container, commit_ts, session, ops }
    };
    let head = "01 01 0000000000000001 0000000000000007 0000000000000002";
    check(&write(None, Vec::new()), &format!("{head} 00 00"));
    check(
        &write(Some(STAMP), ops),
        &format!(
            "{head} 01 {STAMP_BYTES} 04 {NAME} 00 01 {ENTRY} {NAME} 01 00 {NAME} 02 00 {NAME} 03 0000000000000006 00"
        ),
    );
    check(&ShardCommand::AdvanceResolved { ts: Timestamp(2) }, "01 02 0000000000000002");
    check(
        &ShardCommand::Configure { epoch: Epoch(1), range: HashRange { first: 2, last: 3 } },
        "01 03 0000000000000001 0000000000000002 0000000000000003",
    );
    check(
        &ShardCommand::RetainContainers { below: ContainerId(9), live: [ContainerId(7)].into() },
        "01 04 0000000000000009 01 0000000000000007",
    );
    check(
        &ShardCommand::CollectGarbage { below: Timestamp(2), documents: vec![(ContainerId(7), name())] },
        &format!("01 06 0000000000000002 01 {DOCUMENT}"),
    );
    check(
        &ShardCommand::ForgetSessions { unused_since: Timestamp(2), sessions: vec![SessionId(0xAB)] },
        "01 07 0000000000000002 01 000000000000000000000000000000AB",
    );
    let list = IndexList {
        container: ContainerId(7),
        version: 2,
        indexes: vec![
            ListedIndex { key: IndexKey(5), since: 0, of_metadata: false, is_segmented: false },
            ListedIndex { key: IndexKey(2), since: 2, of_metadata: true, is_segmented: false },
        ],
        dropped: vec![IndexKey(6)],
    };
    let indexes = "02 00000005 0000000000000000 00 00000002 0000000000000002 01 01 00000006";
    check(&ShardCommand::DefineIndexes(list), &format!("01 09 0000000000000007 0000000000000002 {indexes}"));
    let segmented = ListedIndex { key: IndexKey(2), since: 2, of_metadata: false, is_segmented: true };
    let list = IndexList { container: ContainerId(7), version: 2, indexes: vec![segmented], dropped: Vec::new() };
    check(
        &ShardCommand::DefineIndexes(list),
        "01 09 0000000000000007 0000000000000002 01 00000002 0000000000000002 02 00",
    );
    check(&ShardCommand::StartTallies, "01 0E");
    check(&ShardCommand::Compare, "01 11");
    check(&ShardCommand::Columns(ColumnCommand::Build(ContainerId(7))), "01 15 01 0000000000000007");
    check(&ShardCommand::Columns(ColumnCommand::Compact(ContainerId(7))), "01 15 02 0000000000000007");
    assert!(ShardCommand::is_compare(&ShardCommand::Compare.to_bytes()));
    assert!(!ShardCommand::is_compare(&ShardCommand::StartTallies.to_bytes()));
    let settings = Retention { revision: 2, history_ms: 3, expire_after_ms: 4 };
    let retention = ContainerRetention { container: ContainerId(1), settings, floor: Timestamp(5) };
    check(&ShardCommand::SetRetention(retention), "01 10 0000000000000001 02 03 04 0000000000000005");
    let open = ShardCommand::OpenHistory { container: ContainerId(1), floor: Timestamp(2) };
    check(&open, "01 19 0000000000000001 0000000000000002");
    let fence = ShardCommand::FenceSchemas { container: ContainerId(1), revision: 2, drain_below: Timestamp(3) };
    check(&fence, "01 12 0000000000000001 0000000000000002 0000000000000003");
    let page = |last| IndexPage {
        container: ContainerId(7),
        version: 2,
        documents: Vec::new(),
        additions: Vec::new(),
        looked_at: 3,
        last,
    };
    check(&ShardCommand::IndexDocuments(page(None)), "01 0A 0000000000000007 0000000000000002 03 00 00");
    let postings =
        Postings { entries: [Posting::any(IndexKey(2))].into(), index_version: 2, cover: None, ..Postings::default() };
    let documents = vec![IndexedDocument { name: name(), commit_ts: Timestamp(4), postings }];
    // A block with one entry and the index version.
    let document = format!("{NAME} 0000000000000004 14 {}", hex::encode_upper(documents[0].postings.to_bytes()));
    check(
        &ShardCommand::IndexDocuments(IndexPage { additions: documents.clone(), ..page(None) }),
        &format!("01 0A 0000000000000007 0000000000000002 03 00 00 01 {document}"),
    );
    check(
        &ShardCommand::IndexDocuments(IndexPage { documents, ..page(Some(name())) }),
        &format!("01 0A 0000000000000007 0000000000000002 03 {NAME} 01 {document}"),
    );
    let (container, name, at, outcome) = (ContainerId(7), name(), Timestamp(2), Outcome::Done);
    check(
        &ShardCommand::GiveUp { container, name, at, session: STAMP, outcome },
        &format!("01 08 {DOCUMENT} 0000000000000002 {STAMP_BYTES} 02 01 02"),
    );
}

#[test]
fn uploads_and_references_to_blocks_keep_their_bytes() {
    let (begun, at) = (Timestamp(2), "0000000000000002");
    let add = UploadCommand::Add { begun, container: ContainerId(7), name: name(), first: 4, blocks: vec![vec![0xB1]] };
    check(&ShardCommand::Upload(add), &format!("01 0B 01 {at} {DOCUMENT} 00000004 01 01 B1"));
    check(&ShardCommand::Upload(UploadCommand::Cancel { begun }), &format!("01 0B 02 {at}"));
    check(&ShardCommand::Upload(UploadCommand::Forget { below: begun }), &format!("01 0B 03 {at}"));
    for (source, kind) in [(BlockSource::Version(begun), "01"), (BlockSource::Upload(begun), "02")] {
        let references = Some(BlockReferences { source, places: vec![None, Some(5)] });
        let entry = EncodedDocument::directory_entry(Placement { hash: 9, created_ts: Timestamp::ZERO });
        let content = EncodedDocument { blocks: vec![vec![0xB1], Vec::new()], references, placement: None, ..entry };
        let expected = format!("04 {kind} {at} 02 00 06 01 00 00 0000000000000009 02 01 B1 00");
        assert_eq!(hex::encode_upper(content.to_bytes()), expected.replace(' ', ""));
        assert_eq!(EncodedDocument::from_bytes(&content.to_bytes()).unwrap(), content);
    }
}

#[test]
fn steps_of_transactions_keep_their_bytes() {
    let check = |step, expected: &str| check(&ShardCommand::Transaction(step), &format!("01 05 {expected}"));
    let changes = format!("02 {DOCUMENT} 01 {ENTRY} {DOCUMENT} 00");
    let prepare = |stamp| TxnCommand::Prepare {
        txn: TXN,
        epoch: Epoch(1),
        deadline: Timestamp(2),
        participants: vec![ShardId(3), ShardId(4)],
        intents: intents(),
        stamp,
    };
    let expected = format!("01 {TXN_BYTES} 0000000000000001 0000000000000002 02 00000003 00000004 {changes}");
    check(prepare(None), &expected);
    check(prepare(Some(STAMP)), &format!("{expected} {STAMP_BYTES}"));
    let commit = |stamp| TxnCommand::CommitOnePhase {
        txn: TXN,
        epoch: Epoch(1),
        commit_ts: Timestamp(2),
        deadline: Timestamp(3),
        intents: intents(),
        reads: ReadSet {
            documents: vec![(ContainerId(7), name())],
            containers: vec![ContainerId(8)],
            folders: Vec::new(),
        },
        stamp,
    };
    let expected = format!(
        "02 {TXN_BYTES} 0000000000000001 0000000000000002 0000000000000003 {changes} 01 {DOCUMENT} 01 0000000000000008"
    );
    check(commit(None), &expected);
    check(commit(Some(STAMP)), &format!("{expected} {STAMP_BYTES}"));
    let at = Timestamp(2);
    check(TxnCommand::Decide { txn: TXN, commit_ts: at }, &format!("03 {TXN_BYTES} 0000000000000002"));
    check(TxnCommand::Abort { txn: TXN, now: at }, &format!("04 {TXN_BYTES} 0000000000000002"));
    check(TxnCommand::Push { txn: TXN, min_commit_ts: at }, &format!("05 {TXN_BYTES} 0000000000000002"));
    let resolve = |commit_ts, last| TxnCommand::Resolve { txn: TXN, commit_ts, last };
    check(resolve(Some(at), true), &format!("06 {TXN_BYTES} 0000000000000002 01"));
    check(resolve(None, false), &format!("06 {TXN_BYTES} 0000000000000000 00"));
    check(TxnCommand::Forget { below: at }, "07 0000000000000002");
    let last = TxnCommand::CommitLast {
        bases: Vec::new(),
        receipt: None,
        txn: TXN,
        epoch: Epoch(1),
        commit_ts: at,
        deadline: Timestamp(3),
        participants: vec![ShardId(3), ShardId(4)],
        intents: intents(),
    };
    let times = "0000000000000001 0000000000000002 0000000000000003";
    check(last.clone(), &format!("09 {TXN_BYTES} {times} 02 00000003 00000004 {changes}"));
    let mut chained = last;
    if let TxnCommand::CommitLast { bases, .. } = &mut chained {
        use phoenixmldb_shard::txn::{Basis, Seen};
        let name = DocumentName::parse("a").unwrap();
        let basis = |seen| Basis { container: ContainerId(1), name: name.clone(), seen };
        bases.extend([Seen::Absent, Seen::Version(at), Seen::Proposal(at)].map(basis));
    }
    let (document, two) = ("0000000000000001 01 61", "0000000000000002");
    let bases = format!("03 {document} 00 {document} 01 {two} {document} 02 {two}");
    check(chained, &format!("0E {TXN_BYTES} {times} 02 00000003 00000004 {changes} {bases}"));
    check(TxnCommand::Finish { starts: vec![at] }, "0A 01 0000000000000002");
}

#[test]
fn outcomes_keep_their_bytes() {
    let at = Timestamp(2);
    let (container, holder) = (ContainerId(7), TXN);
    let refusals = [
        (Refusal::Exists(name()), format!("0A {NAME}")),
        (Refusal::NotFound(name()), format!("0B {NAME}")),
        (Refusal::Version(name(), at), format!("0C {NAME} 0000000000000002")),
        (Refusal::WriteTooOld(name()), format!("0D {NAME}")),
        (Refusal::Epoch(Epoch(1)), "0E 0000000000000001".to_owned()),
        (Refusal::ContainerDropped(container), "0F 0000000000000007".to_owned()),
        (Refusal::Forgotten, "10".to_owned()),
        (Refusal::Sealed(Epoch(1)), "19 0000000000000001".to_owned()),
        (Refusal::Closed, "1A".to_owned()),
        (Refusal::SchemaChanged(container), "1B 0000000000000007".to_owned()),
        (Refusal::Locked { container, name: name(), holder }, format!("11 {DOCUMENT} {TXN_BYTES}")),
        (
            Refusal::Conflict { container, name: name(), version: at, writer: Timestamp(3) },
            format!("12 {DOCUMENT} 0000000000000002 0000000000000003"),
        ),
        (Refusal::Ended, "13".to_owned()),
        (Refusal::Expired, "14".to_owned()),
        (Refusal::Moved(name()), format!("15 {NAME}")),
        (
            Refusal::GivenUp { winner: at, version: Timestamp(3), at: None },
            "16 0000000000000002 0000000000000003".to_owned(),
        ),
        (
            Refusal::GivenUp { winner: at, version: Timestamp(3), at: Some(Timestamp(4)) },
            "18 0000000000000002 0000000000000003 0000000000000004".to_owned(),
        ),
    ];
    let written = Written { existed: true, created_ts: Timestamp(1) };
    let others = [
        (Outcome::Written { commit_ts: at, changes: vec![written] }, "01 0000000000000002 01 01 0000000000000001"),
        (Outcome::Done, "02"),
        (Outcome::Prepared, "1E"),
        (Outcome::Transaction(TxnStatus::Absent), "1F"),
        (
            Outcome::Transaction(TxnStatus::Pending { min_commit_ts: at, deadline: Timestamp(3) }),
            "20 0000000000000002 0000000000000003",
        ),
        (Outcome::Transaction(TxnStatus::Committed { commit_ts: at }), "21 0000000000000002"),
        (Outcome::Transaction(TxnStatus::Aborted), "22"),
    ];
    let refusals = refusals.map(|(refusal, expected)| (Outcome::Refused(refusal), expected));
    for (outcome, expected) in refusals.into_iter().chain(others.map(|(outcome, hex)| (outcome, hex.to_owned()))) {
        let bytes = outcome.to_bytes();
        assert_eq!(hex::encode_upper(&bytes), format!("01{}", expected.replace(' ', "")), "{outcome:?}");
        assert_eq!(Outcome::from_bytes(&bytes).unwrap(), outcome);
    }
}

#[test]
fn fingerprints_and_idempotent_commits_keep_their_bytes() {
    let stamp = SessionStamp { fingerprint: Some(0xF1), ..STAMP };
    let fingerprint = "00000000000000F1";
    let (container, name, at, outcome) = (ContainerId(7), name(), Timestamp(2), Outcome::Done);
    check(
        &ShardCommand::GiveUp { container, name, at, session: stamp, outcome },
        &format!("01 08 {DOCUMENT} 0000000000000002 {STAMP_BYTES} 02 01 02 {fingerprint}"),
    );
    check(&ShardCommand::Recall(stamp), &format!("01 0C {STAMP_BYTES} {fingerprint}"));
    let commit =
        phoenixmldb_shard::Committed { commit_ts: at, documents: 3, shards: vec![ShardId(4)], result: Vec::new() };
    let commit_bytes = "0000000000000002 0000000000000003 01 00000004";
    assert_eq!(
        hex::encode_upper(Outcome::Committed(commit.clone()).to_bytes()),
        format!("01 03 {commit_bytes}").replace(' ', "")
    );
    check(
        &ShardCommand::Transaction(TxnCommand::DecideOnce { txn: TXN, commit: commit.clone(), stamp }),
        &format!("01 05 08 {TXN_BYTES} {commit_bytes} {STAMP_BYTES} {fingerprint}"),
    );
    let commit = phoenixmldb_shard::Committed { result: vec![7], ..commit };
    let outcome = Outcome::Committed(commit.clone());
    assert_eq!(hex::encode_upper(outcome.to_bytes()), format!("01 04 {commit_bytes} 01 07").replace(' ', ""));
    assert_eq!(Outcome::from_bytes(&outcome.to_bytes()).unwrap(), outcome);
    let decision = ShardCommand::Transaction(TxnCommand::DecideOnce { txn: TXN, commit, stamp });
    check(&decision, &format!("01 05 0C {TXN_BYTES} {commit_bytes} 01 07 {STAMP_BYTES} {fingerprint}"));
}

#[test]
fn delegated_write_ids_keep_their_bytes() {
    let at = Timestamp(2);
    let delegation = phoenixmldb_shard::Delegation { hash: 9, at };
    let delegation_bytes = "0000000000000009 0000000000000002";
    check(&ShardCommand::Delegate(STAMP, delegation), &format!("01 17 {delegation_bytes} {STAMP_BYTES}"));
    let outcome = Outcome::Refused(Refusal::Delegated(delegation));
    assert_eq!(hex::encode_upper(outcome.to_bytes()), format!("01 1C {delegation_bytes}").replace(' ', ""));
    assert_eq!(Outcome::from_bytes(&outcome.to_bytes()).unwrap(), outcome);
    let commit = phoenixmldb_shard::Committed { commit_ts: at, documents: 3, shards: vec![], result: vec![] };
    let last = TxnCommand::CommitLast {
        bases: Vec::new(),
        receipt: Some(Box::new(phoenixmldb_shard::txn::Receipt { stamp: STAMP, commit })),
        txn: TXN,
        epoch: Epoch(1),
        commit_ts: at,
        deadline: Timestamp(3),
        participants: vec![],
        intents: vec![],
    };
    let times = "0000000000000001 0000000000000002 0000000000000003";
    let receipt = format!("00 0000000000000002 0000000000000003 00 {STAMP_BYTES}");
    check(&ShardCommand::Transaction(last), &format!("01 05 0D {TXN_BYTES} {times} 00 00 {receipt}"));
}

#[test]
fn steps_of_a_split_keep_their_bytes() {
    const TWO: &str = "0000000000000002";
    let epoch = Epoch(2);
    let at = Timestamp(2);
    let step = |step, expected: &str| check(&ShardCommand::Split(step), &format!("01 0F {expected}"));
    step(SplitCommand::Freeze { epoch }, &format!("01 {TWO}"));
    let progress = Progress { copied: at, until: at, scanned_from: vec![9], text_bytes: 2 };
    step(SplitCommand::Record { epoch, progress }, &format!("02 {TWO} {TWO} {TWO} 01 09 {TWO}"));
    step(SplitCommand::Seal { epoch }, &format!("03 {TWO}"));
    step(SplitCommand::Abandon, "05");
    let deletion = Box::new(CopiedVersion::bare(Record::deletion(Timestamp::ZERO, at, false)));
    let inheritance = Inheritance { resolved: at, safe_point: at, last_commit: at, record_watermark: at };
    for (item, expected) in [
        (Item::Pair { cf: Cf::Block, key: vec![1], value: Some(vec![2]) }, "01 02 01 01 01 02".to_owned()),
        (Item::Pair { cf: Cf::Session, key: vec![1], value: None }, "02 05 01 01".to_owned()),
        (
            Item::Version { container: ContainerId(7), name: name(), version: deletion },
            format!("03 {DOCUMENT} {TWO} 02 0100 00 00"),
        ),
        (Item::Containers { below: ContainerId(2), live: [].into() }, format!("04 {TWO} 00")),
        (Item::Open { epoch, range: HashRange { first: 2, last: 2 }, inheritance }, format!("06 {}", TWO.repeat(7))),
    ] {
        let import = Import { fence: Fence { term: 2, attempt: at, page: 2 }, is_urgent: true, items: vec![item] };
        step(SplitCommand::Import(import), &format!("04 {TWO} {TWO} {TWO} 01 01 {expected}"));
    }
}

#[test]
fn deletions_and_purges_keep_their_bytes() {
    const TWO: &str = "0000000000000002";
    let container = ContainerId(2);
    let list = ContainerList {
        revision: 2,
        below: container,
        stored: [ContainerId(1)].into(),
        deleted: [ContainerId(1)].into(),
    };
    check(&ShardCommand::SetContainers(list), &format!("01 13 {TWO} {TWO} 01 01 01 01"));
    let names = vec![DocumentName::parse("a").unwrap()];
    let purge = Purge { container, until: Timestamp(2), names, prefix: Some("b".to_owned()) };
    check(&ShardCommand::Purge(purge), &format!("01 14 {TWO} {TWO} 01 0161 0162"));
}
