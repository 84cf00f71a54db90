//! Whatever writes and index builds do, a posting has no cover but that of the newest version, and is not retired for a
//! reader who needs it.

use crate::index_state::{self, Addition, IndexState};
use crate::memory::{MemoryKv, change};
use crate::mvcc::{self, Record};
use crate::posting::{self, Posting, Postings};
use crate::{Cf, EncodedDocument, Kv, keyspace, posting_values, version_gc};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, ShardId, Timestamp};
use phoenixmldb_xdm::ParseOptions;
use proptest::prelude::*;
use std::collections::BTreeSet;

const SHARD: ShardId = ShardId(1);
const CONTAINER: ContainerId = ContainerId(2);

#[derive(Clone, Debug)]
enum Step {
    Put,
    Delete,
    /// A build adds or replaces the postings of the version that was committed so many steps ago.
    Add(u64),
    Replace(u64),
}

fn step() -> impl Strategy<Value = (Step, BTreeSet<u8>, bool)> {
    let kind = prop_oneof![
        3 => Just(Step::Put),
        1 => Just(Step::Delete),
        2 => (1u64..4).prop_map(Step::Add),
        2 => (1u64..4).prop_map(Step::Replace),
    ];
    (kind, prop::collection::btree_set(0u8..4, 0..3), prop::bool::weighted(0.8))
}

fn with_history() -> MemoryKv {
    let kv = MemoryKv::default();
    change(&kv, |overlay| overlay.put(Cf::Meta, keyspace::retention(SHARD, CONTAINER), vec![1]));
    kv
}

#[test]
fn a_history_adds_no_candidates_and_leaves_no_postings_behind() {
    let kv = with_history();
    let document = keyspace::document(SHARD, CONTAINER, &DocumentName::parse("a").unwrap());
    let posting = |value: u8| Posting::number(IndexKey(1), f64::from(value));
    for (at, value) in (10..).zip([1, 2, 3, 1, 4]) {
        let postings =
            Postings { entries: [posting(value)].into(), index_version: 0, cover: None, ..Postings::default() };
        let content = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
        let content = EncodedDocument { postings, ..content };
        change(&kv, |overlay| mvcc::put(overlay, &document, &content, Timestamp(at))).unwrap();
    }
    let candidates = |at: u64| -> Vec<u8> {
        let stored = |value: u8| kv.snapshot().get(Cf::Index, &posting(value).key(&document)).unwrap();
        (1..=4)
            .filter(|value| stored(*value).is_some_and(|it| !posting_values::is_retired(&it, Timestamp(at))))
            .collect()
    };
    assert_eq!(candidates(14), [4]);
    for (below, left) in [(12, &[1, 3, 4][..]), (13, &[1, 4]), (14, &[4])] {
        change(&kv, |overlay| version_gc::remove(overlay, &document, Timestamp(below), 10)).unwrap();
        assert_eq!(candidates(0), left);
    }
}

proptest! {
    #[test]
    fn only_postings_of_the_newest_version_have_a_cover(steps in prop::collection::vec(step(), 1..14), has_history: bool) {
        let kv = if has_history { with_history() } else { MemoryKv::default() };
        let document = keyspace::document(SHARD, CONTAINER, &DocumentName::parse("a").unwrap());
        let newest = || mvcc::record_at(&*kv.snapshot(), &document, Timestamp::MAX).unwrap().and_then(Record::into_put);
        let state = IndexState { version: 99, ..IndexState::default() };
        change(&kv, |overlay| index_state::put(overlay, SHARD, CONTAINER, &state));
        for (now, (step, values, has_cover)) in (10u64..).zip(steps) {
            let entries = values.iter().map(|value| Posting::number(IndexKey(1), f64::from(*value))).collect();
            let postings = Postings { entries, index_version: now, cover: has_cover.then(|| vec![7]), ..Postings::default() };
            let before = newest();
            change(&kv, |overlay| match (&step, &before) {
                (Step::Put, _) => {
                    let content = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
                    mvcc::put(overlay, &document, &EncodedDocument { postings, ..content }, Timestamp(now)).map(drop)
                }
                (Step::Delete, Some(before)) => mvcc::delete(overlay, &document, before, &mvcc::Record::Delete { writer: Timestamp::ZERO, commit_ts: Timestamp(now), is_expiry: false, label: Default::default(), author: None }),
                (Step::Delete, None) => Ok(()),
                (Step::Add(age), _) => {
                    let addition = Addition { document: document.clone(), commit_ts: Timestamp(now - age), postings: &postings };
                    index_state::add_postings(overlay, &[addition])
                }
                (Step::Replace(age), _) => index_state::replace_postings(overlay, &document, Timestamp(now - age), &postings),
            })
            .unwrap();

            let view = kv.snapshot();
            let stored = view.scan(Cf::Index, posting::all(&keyspace::container(SHARD, CONTAINER), IndexKey(1)));
            let covered: Vec<_> = stored.map(Result::unwrap).filter(|(_, value)| value.len() > 8).collect();
            for at in (10..=now).map(Timestamp) {
                let Some(info) = mvcc::record_at(&*view, &document, at).unwrap().and_then(Record::into_put) else { continue };
                for posting in mvcc::postings(&*view, &document, &info).unwrap().entries {
                    let value = view.get(Cf::Index, &posting.key(&document)).unwrap().unwrap();
                    prop_assert!(!posting_values::is_retired(&value, at));
                }
            }
            if matches!(step, Step::Put) {
                prop_assert_eq!(covered.len(), if has_cover { values.len() } else { 0 });
            }
            for (key, value) in covered {
                let info = newest().unwrap();
                let entries = mvcc::postings(&*view, &document, &info).unwrap().entries;
                prop_assert!(entries.iter().any(|posting| posting.key(&document) == key));
                prop_assert_eq!(value.to_vec(), [&info.commit_ts.0.to_be_bytes()[..], &[7]].concat());
            }
        }
    }
}
