//! Documents of many blocks, against a model that keeps the text of every version.
//!
//! Their blocks arrive in uploads, and versions share them. Whatever is cancelled, rolled back, collected or sent to another replica,
//! every readable version keeps its text, and in the end no block is left that no version lists.

use phoenixmldb_shard::snapshot::{SnapshotCursor, write_chunk};
use phoenixmldb_shard::txn::{Intent, TxnCommand};
use phoenixmldb_shard::uploads::UploadCommand;
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, ShardCommand, WriteOp, apply, read};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::references::{BlockReferences, BlockSource};
use phoenixmldb_store::unchanged::reuse_blocks;
use phoenixmldb_store::{Batch, Cf, EncodedDocument, Kv, MemoryKv};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, ShardId, Timestamp, TxnId};
use phoenixmldb_xdm::ParseOptions;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const SHARD: ShardId = ShardId(2);
const CONTAINER: ContainerId = ContainerId(1);
const GONE: Outcome = Outcome::Refused(Refusal::Expired);

fn name() -> DocumentName {
    DocumentName::parse("d").unwrap()
}

/// About eight items fill a block.
fn encode(items: &[u8]) -> EncodedDocument {
    let item = |n: &u8| format!("<i n='{n}'><t>{}</t></i>", format!("{n:03} ").repeat(500));
    let text = format!("<r>{}</r>", items.iter().map(item).collect::<String>());
    EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap()
}

#[derive(Default)]
struct Shard {
    kv: MemoryKv,
    now: u64,
}

impl Shard {
    fn tick(&mut self) -> Timestamp {
        self.now += 1;
        Timestamp(self.now)
    }

    fn run(&self, command: &ShardCommand) -> Outcome {
        let (command, view) = (ShardCommand::from_bytes(&command.to_bytes()).unwrap(), self.kv.snapshot());
        let mut overlay = Overlay::new(&*view);
        let outcome = apply(&mut overlay, SHARD, &command).unwrap();
        self.kv.write(overlay.into_batch()).unwrap();
        outcome
    }

    fn add(&self, begun: Timestamp, first: usize, blocks: &[Vec<u8>]) -> Outcome {
        let (first, blocks) = (first as u32, blocks.to_vec());
        self.run(&ShardCommand::Upload(UploadCommand::Add { begun, container: CONTAINER, name: name(), first, blocks }))
    }

    /// Sends all blocks but the first, each entry twice. Returns the upload, and what a write of it carries.
    fn upload(&mut self, items: &[u8]) -> (Timestamp, EncodedDocument) {
        let (begun, mut content) = (self.tick(), encode(items));
        for (entry, blocks) in content.blocks[1..].chunks(2).enumerate() {
            assert_eq!([(); 2].map(|()| self.add(begun, entry * 2, blocks)), [Outcome::Done, Outcome::Done]);
        }
        let places = (0..content.blocks.len() as u32).map(|block| block.checked_sub(1)).collect();
        content.references = Some(BlockReferences { source: BlockSource::Upload(begun), places });
        (begun, content)
    }

    fn write(&mut self, change: Change) -> Outcome {
        let (commit_ts, ops) = (
            self.tick(),
            vec![WriteOp { name: name(), precondition: Precondition::Any, change, actor: Default::default() }],
        );
        self.run(&ShardCommand::Write { epoch: Epoch(1), container: CONTAINER, commit_ts, session: None, ops })
    }

    fn prepare(&mut self, change: Change) -> TxnId {
        let txn = TxnId { anchor: ShardId(1), start_ts: self.tick() };
        let (intents, participants) = (
            vec![Intent { container: CONTAINER, name: name(), change, actor: Default::default() }],
            vec![ShardId(1), SHARD],
        );
        let step = TxnCommand::Prepare {
            txn,
            epoch: Epoch(1),
            deadline: Timestamp(9_999),
            participants,
            intents,
            stamp: None,
        };
        assert_eq!(self.run(&ShardCommand::Transaction(step)), Outcome::Prepared);
        txn
    }

    fn resolve(&mut self, txn: TxnId, commits: bool) {
        let commit_ts = commits.then_some(self.tick());
        self.run(&ShardCommand::Transaction(TxnCommand::Resolve { txn, commit_ts, last: false }));
    }

    fn forget_uploads(&mut self) {
        let below = self.tick();
        self.run(&ShardCommand::Upload(UploadCommand::Forget { below }));
    }

    fn collect(&self, below: Timestamp) {
        self.run(&ShardCommand::AdvanceResolved { ts: below });
        self.run(&ShardCommand::CollectGarbage { below, documents: vec![(CONTAINER, name())] });
    }

    /// The replica that a snapshot of this one makes.
    fn copied(&self) -> Self {
        let (view, mut cursor, mut batch) = (self.kv.snapshot(), SnapshotCursor::new(SHARD), Batch::default());
        while let Some(chunk) = cursor.next_chunk(&*view).unwrap() {
            write_chunk(&mut batch, SHARD, &chunk).unwrap();
        }
        let copy = Self { kv: MemoryKv::default(), now: self.now };
        copy.kv.write(batch).unwrap();
        copy
    }

    fn at(&self, at: u64) -> Option<EncodedDocument> {
        let found = read::get(&*self.kv.snapshot(), SHARD, CONTAINER, &name(), Timestamp(at)).unwrap();
        found.map(|(info, content)| content.referring_to(info.commit_ts))
    }

    fn blocks(&self) -> usize {
        self.kv.dump().iter().filter(|(family, ..)| *family == Cf::Block).count()
    }
}

#[derive(Clone, Debug)]
enum Edit {
    Upload(Vec<u8>),
    /// Takes so many items out at a place, and puts others in.
    Update(usize, usize, Vec<u8>),
    Delete,
}

#[derive(Clone, Copy, Debug)]
enum Ending {
    Written,
    /// By a transaction, whose upload is cancelled and forgotten while it is prepared.
    Prepared {
        commits: bool,
    },
    Abandoned,
}

fn edit() -> impl Strategy<Value = Edit> {
    let items = |count| prop::collection::vec(0u8..20, count);
    prop_oneof![
        2 => items(12..60).prop_map(Edit::Upload),
        6 => (0usize..60, 0usize..12, items(0..12)).prop_map(|(at, taken, items)| Edit::Update(at, taken, items)),
        1 => Just(Edit::Delete),
    ]
}

fn ending() -> impl Strategy<Value = Ending> {
    let prepared = any::<bool>().prop_map(|commits| Ending::Prepared { commits });
    prop_oneof![3 => Just(Ending::Written), 3 => prepared, 1 => Just(Ending::Abandoned)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_readable_version_keeps_its_text_and_no_block_is_left(
        steps in prop::collection::vec((edit(), ending(), prop::option::weighted(0.3, 0u64..12), any::<bool>()), 1..12),
    ) {
        let (mut shard, mut safe_point) = (Shard::default(), 0);
        let mut model: BTreeMap<u64, Option<Vec<u8>>> = [(0, None)].into();
        for (edit, ending, collected, is_copied) in steps {
            let (mut upload, newest) = (None, model.values().next_back().unwrap().clone());
            let (items, content) = match (edit, shard.at(shard.now)) {
                (Edit::Upload(items), _) => {
                    let (begun, content) = shard.upload(&items);
                    upload = Some(begun);
                    (Some(items), Some(content))
                }
                (Edit::Update(at, taken, put), Some(old)) => {
                    let mut items = newest.unwrap();
                    let at = at % (items.len() + 1);
                    items.splice(at..items.len().min(at + taken), put);
                    let content = reuse_blocks(encode(&items), &old).unwrap();
                    (Some(items), Some(content))
                }
                (Edit::Update(..), None) => continue,
                (Edit::Delete, _) => (None, None),
            };
            let change = content.map_or(Change::Delete, Change::Put);
            let cancel = upload.map(|begun| ShardCommand::Upload(UploadCommand::Cancel { begun }));
            match ending {
                Ending::Written => {
                    let outcome = shard.write(change);
                    prop_assert!(!matches!(outcome, Outcome::Refused(_)), "{:?}", outcome);
                    model.insert(shard.now, items);
                    cancel.map(|late| shard.run(&late));
                }
                Ending::Prepared { commits } => {
                    let txn = shard.prepare(change);
                    cancel.map(|early| shard.run(&early));
                    shard.forget_uploads();
                    shard.resolve(txn, commits);
                    model.extend(commits.then_some((shard.now, items)));
                }
                Ending::Abandoned => {}
            }
            if let Some(back) = collected {
                safe_point = safe_point.max(shard.now.saturating_sub(back));
                shard.collect(Timestamp(safe_point));
            }
            if is_copied {
                shard = shard.copied();
            }
            for at in model.range(safe_point..).map(|(at, _)| *at).chain([safe_point]) {
                let expected = model.range(..=at).next_back().unwrap().1.as_deref().map(encode);
                let text = |content: Option<EncodedDocument>| content.map(|content| content.to_text().unwrap());
                prop_assert!(text(shard.at(at)) == text(expected), "the text at {} differs", at);
            }
        }
        shard.forget_uploads();
        shard.collect(Timestamp(shard.now));
        // A document that repeats itself may have one stored block in several places.
        let newest = read::info(&*shard.kv.snapshot(), SHARD, CONTAINER, &name(), Timestamp(shard.now)).unwrap();
        let needed: BTreeSet<_> = newest.into_iter().flat_map(|info| info.blocks).collect();
        prop_assert_eq!(shard.blocks(), needed.len());
    }
}

#[test]
fn a_write_is_refused_if_the_blocks_that_it_refers_to_are_gone() {
    let (mut shard, items): (_, Vec<u8>) = (Shard::default(), (0..40).collect());
    let (begun, cancelled) = shard.upload(&items);
    assert_eq!(shard.add(begun, 90, &cancelled.blocks[1..2]), GONE, "blocks before these are missing");
    shard.run(&ShardCommand::Upload(UploadCommand::Cancel { begun }));
    assert_eq!(shard.add(begun, 0, &cancelled.blocks[1..2]), GONE, "a late entry opens nothing");
    assert_eq!(shard.write(Change::Put(cancelled)), GONE);
    let (begun, forgotten) = shard.upload(&items);
    shard.forget_uploads();
    assert_eq!(shard.add(begun, 0, &forgotten.blocks[1..2]), GONE);
    assert_eq!((shard.write(Change::Put(forgotten)), shard.blocks()), (GONE, 0));

    let (_, taken) = shard.upload(&items);
    shard.write(Change::Put(taken.clone()));
    let of_old_version = shard.at(shard.now).unwrap();
    assert_eq!(shard.write(Change::Put(taken)), GONE, "a version has taken them");
    shard.write(Change::Put(encode(&items)));
    assert_eq!(shard.write(Change::Put(of_old_version)), GONE, "only the newest version shares its blocks");
}
