//! Copies a parent page by page while it is being written, and compares the children with it.

use phoenixmldb_shard::indexes::{IndexList, ListedIndex};
use phoenixmldb_shard::limits::SPLIT_CHUNK_BYTES;
use phoenixmldb_shard::split::{self, DirtyKeys, Fence, Import, Pass, SplitCommand};
use phoenixmldb_shard::{Change, Dates, Outcome, Precondition, ShardCommand, WriteOp, apply};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::posting::Posting;
use phoenixmldb_store::{Cf, EncodedDocument, Kv, MemoryKv, keyspace, tally};
use phoenixmldb_types::{
    ClusterId, ClusterMap, ContainerId, ContainerName, DocumentName, Epoch, HashRange, IndexKey, MapContainer,
    MediaType, Shard, ShardId, ShardMap, Split, Timestamp,
};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

const PARENT: ShardId = ShardId(0);
const CONTAINER: ContainerId = ContainerId(1);
const INDEXES: [IndexKey; 2] = [IndexKey(1), IndexKey(2)];

#[derive(Clone, Debug)]
enum Step {
    Put {
        name: u8,
        is_large: bool,
    },
    Delete {
        name: u8,
    },
    DropFirstIndex,
    /// Has no effect until the copy has begun.
    CopyPage,
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..6u8, prop::bool::weighted(0.2)).prop_map(|(name, is_large)| Step::Put { name, is_large }),
        2 => (0..6u8).prop_map(|name| Step::Delete { name }),
        1 => Just(Step::DropFirstIndex),
        8 => Just(Step::CopyPage),
    ]
}

struct Splitting {
    kv: MemoryKv,
    map: ClusterMap,
    split: Split,
    dirty: DirtyKeys,
    pass: Option<Pass>,
    /// Counts commits and pages.
    clock: u64,
}

impl Splitting {
    fn new(children: u32) -> Self {
        let parent = Shard { id: PARENT, range: HashRange::even(1)[0], replicas: Vec::new(), epoch: Epoch(0) };
        let mut shards = ShardMap { shards: vec![parent], ..ShardMap::default() };
        shards.begin_split(PARENT, children);
        let container = MapContainer {
            name: ContainerName::parse("c").unwrap(),
            id: CONTAINER,
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [].into(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        };
        let split = shards.splits[0].clone();
        let map = ClusterMap {
            cluster_id: ClusterId::parse("test").unwrap(),
            incarnation: String::new(),
            version: 1,
            shards,
            nodes: Vec::new(),
            containers: vec![container],
            next_container: 2,
            restores: Default::default(),
            deleted: Default::default(),
            removed: Default::default(),
            settings: Default::default(),
            security: Default::default(),
            site: Default::default(),
            access: Default::default(),
            generation: 0,
        };
        let mut this = Self { kv: MemoryKv::default(), map, split, dirty: DirtyKeys::default(), pass: None, clock: 0 };
        this.apply(PARENT, &ShardCommand::StartTallies);
        this
    }

    fn apply(&mut self, shard: ShardId, command: &ShardCommand) {
        let view = self.kv.snapshot();
        let mut overlay = Overlay::new(&*view);
        let outcome = apply(&mut overlay, shard, &ShardCommand::from_bytes(&command.to_bytes()).unwrap()).unwrap();
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        let batch = overlay.into_batch();
        if shard == PARENT {
            self.dirty.add(self.dirty.select(&batch));
        }
        self.kv.write(batch).unwrap();
    }

    fn write(&mut self, name: u8, change: Change) {
        self.clock += 1;
        let name = DocumentName::parse(&format!("{name}.bin")).unwrap();
        let ops = vec![WriteOp { name, precondition: Precondition::Any, change, actor: Default::default() }];
        let commit_ts = Timestamp(self.clock);
        self.apply(
            PARENT,
            &ShardCommand::Write { epoch: Epoch(1), container: CONTAINER, commit_ts, session: None, ops },
        );
    }

    fn run(&mut self, step: &Step) {
        match *step {
            Step::Put { name, is_large } => {
                let length = if is_large { 3 * SPLIT_CHUNK_BYTES } else { 10 };
                let mut document =
                    EncodedDocument::from_binary(&vec![self.clock as u8; length], MediaType::parse("a/b").unwrap());
                document.postings.entries = INDEXES.map(|index| Posting::number(index, (self.clock % 3) as f64)).into();
                document.postings.cover = Some(vec![self.clock as u8]);
                if phoenixmldb_store::index_state::get(&*self.kv.snapshot(), PARENT, CONTAINER).unwrap().is_some() {
                    document.postings.entries.retain(|posting| posting.index() != INDEXES[0]);
                }
                self.write(name, Change::Put(document));
            }
            Step::Delete { name } => self.write(name, Change::Delete),
            Step::DropFirstIndex => {
                let indexes = vec![ListedIndex { key: INDEXES[1], since: 0, of_metadata: false, is_segmented: false }];
                let list = IndexList { container: CONTAINER, version: 1, indexes, dropped: vec![INDEXES[0]] };
                self.apply(PARENT, &ShardCommand::DefineIndexes(list));
            }
            Step::CopyPage => self.copy_page(),
        }
    }

    fn begin_pass(&mut self) {
        self.pass = Some(self.dirty.take().map_or_else(|| Pass::scan(PARENT, Timestamp::ZERO), Pass::of_keys));
        let shared = split::shared_items(&*self.kv.snapshot(), PARENT).unwrap();
        self.import(vec![shared; self.split.children.len()]);
    }

    fn copy_page(&mut self) {
        match &mut self.pass {
            None => {}
            Some(pass) if pass.is_done() => self.begin_pass(),
            Some(pass) => {
                let page = pass.next_page(&*self.kv.snapshot(), &self.map, &self.split).unwrap();
                assert!(page.bytes.iter().all(|bytes| *bytes < 2 * SPLIT_CHUNK_BYTES), "{:?}", page.bytes);
                self.import(page.items);
            }
        }
    }

    fn finish_pass(&mut self) {
        while self.pass.as_ref().is_some_and(|pass| !pass.is_done()) {
            self.copy_page();
        }
    }

    fn import(&mut self, items: Vec<Vec<split::Item>>) {
        self.clock += 1;
        for (child, items) in self.split.children.clone().into_iter().zip(items) {
            let import = Import { fence: Fence { page: self.clock, ..Fence::default() }, is_urgent: false, items };
            self.apply(child.id, &ShardCommand::Split(SplitCommand::Import(import)));
        }
    }

    /// The hashes of all versions, blocks and index entries of these shards, and the number of their documents.
    fn content(&self, shards: &[ShardId]) -> (BTreeMap<(Cf, Vec<u8>), u64>, u64) {
        let view = self.kv.snapshot();
        let mut pairs = BTreeMap::new();
        for (shard, cf) in shards.iter().flat_map(|shard| keyspace::BY_CONTAINER.map(|cf| (*shard, cf))) {
            for (key, value) in view.scan(cf, keyspace::shard_range(shard)).map(Result::unwrap) {
                let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(&value);
                assert_eq!(pairs.insert((cf, key[size_of::<u32>()..].to_vec()), hash), None, "two children have it");
            }
        }
        (pairs, shards.iter().map(|shard| tally::newest(&*view, *shard, CONTAINER).unwrap().unwrap().all.0).sum())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn the_children_together_equal_their_parent_key_by_key(
        children in 2..5u32,
        before in prop::collection::vec(any_step(), 0..20),
        meanwhile in prop::collection::vec(any_step(), 0..40),
    ) {
        let mut splitting = Splitting::new(children);
        before.iter().for_each(|step| splitting.run(step));
        splitting.begin_pass();
        meanwhile.iter().for_each(|step| splitting.run(step));
        splitting.finish_pass();
        splitting.begin_pass();
        splitting.finish_pass();
        let children: Vec<ShardId> = splitting.split.children.iter().map(|child| child.id).collect();
        prop_assert_eq!(splitting.content(&children), splitting.content(&[PARENT]));
    }
}

#[test]
fn a_rescan_copies_restored_versions_although_they_are_old() {
    let mut splitting = Splitting::new(2);
    let restore = |splitting: &mut Splitting, version: u64, now: u64| {
        let content = EncodedDocument::from_binary(&[now as u8], MediaType::parse("a/b").unwrap());
        let precondition = Precondition::Restored(Dates { version: Timestamp(version), created: Timestamp(1) });
        let ops = vec![WriteOp {
            name: DocumentName::parse("a").unwrap(),
            precondition,
            change: Change::Put(content),
            actor: Default::default(),
        }];
        let commit_ts = Timestamp(now);
        splitting.apply(
            PARENT,
            &ShardCommand::Write { epoch: Epoch(1), container: CONTAINER, commit_ts, session: None, ops },
        );
    };
    restore(&mut splitting, 3, 101);
    restore(&mut splitting, 5, 102);
    let stored = splitting.content(&[PARENT]);
    restore(&mut splitting, 3, 103);
    restore(&mut splitting, 5, 104);
    assert_eq!(splitting.content(&[PARENT]), stored, "a repetition changes nothing");

    splitting.map.containers[0].restored_at = Some(Timestamp(105));
    splitting.begin_pass();
    splitting.pass = Some(Pass::scan(PARENT, Timestamp(100)));
    splitting.finish_pass();
    let view = splitting.kv.snapshot();
    let versions = |child: &Shard| view.scan(Cf::Write, keyspace::shard_range(child.id)).count();
    assert_eq!(splitting.split.children.iter().map(versions).sum::<usize>(), 2);
}
