//! Where documents are placed: by their names, or by shard keys that can change.

use crate::operated::{nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, eventually, put, text};
use futures::future::join_all;
use phoenixmldb_coordinator::{
    BeginRequest, CoordinatorError, DocumentInfo, Isolation, ListRequest, PutRequest, ReadConsistency,
};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_types::shard_map::{HashRange, document_hash};
use phoenixmldb_types::{Code, ContainerName, DocumentName, Timestamp, TxnHandle};

/// Its shard key is `/d/@key`.
const KEYED: &str = "keyed";

/// The keys of all documents, in the order of their names.
const KEYS: &str = "collection('keyed')/d/@key/string()";

fn document(key: u32) -> String {
    format!("<d key=\"{key}\"/>")
}

async fn write(
    through: &QueryCoordinator,
    key: u32,
    if_version: Option<u64>,
) -> Result<DocumentInfo, CoordinatorError> {
    through.put_document(PutRequest { if_version, ..put(KEYED, "a.xml", &document(key), true) }, LIMIT).await
}

/// Creates `a.xml` with key 0, and changes the key until the document moves. Returns that key, and both versions.
async fn create_and_move(through: &QueryCoordinator) -> (u32, DocumentInfo, DocumentInfo) {
    let first = write(through, 0, None).await.unwrap();
    for key in 1..100 {
        let moved = write(through, key, None).await.unwrap();
        if moved.shard != first.shard {
            return (key, first, moved);
        }
    }
    panic!("all keys belong to one shard");
}

async fn listed_versions(through: &QueryCoordinator, prefix: &str) -> Vec<Timestamp> {
    let list = ListRequest { container: KEYED, prefix, consistency: ReadConsistency::Strong, ..ListRequest::default() };
    through.list_documents(list, LIMIT).await.unwrap().documents.iter().map(|info| info.stored.version).collect()
}

async fn found(through: &QueryCoordinator, text: &str) -> String {
    query(through, request(text, ReadConsistency::Strong)).await.unwrap().0
}

async fn begin(through: &QueryCoordinator) -> TxnHandle {
    let begin = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: false };
    through.begin(begin, LIMIT).await.unwrap().handle
}

#[test]
fn names_are_spread_evenly_over_sixteen_shards() {
    let (container, ranges) = (ContainerName::parse("orders").unwrap(), HashRange::even(16));
    let mut counts = [0_u32; 16];
    for number in 0..1_000 {
        let hash = document_hash(&container, &DocumentName::parse(&format!("o{number}.xml")).unwrap());
        counts[ranges.iter().position(|range| range.contains(hash)).unwrap()] += 1;
    }
    // Chi square with 15 degrees of freedom has the mean 15. The limit is three standard deviations of 5.5 above it.
    let mean = 1000.0 / 16.0;
    let chi_square: f64 = counts.iter().map(|count| (f64::from(*count) - mean).powi(2) / mean).sum();
    assert!(chi_square < 31.5, "{counts:?}: {chi_square}");
}

#[test]
fn a_changed_shard_key_moves_the_document() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        let (key, first, moved) = create_and_move(&here).await;
        assert_eq!(first.stored.created.ms(), moved.stored.created.ms(), "it is the same document");
        assert_eq!(text(&here, KEYED, "a.xml").await.unwrap(), Some(document(key)));
        let at = Some(first.stored.version.0);
        let before = here.get_document(KEYED, "a.xml", ReadConsistency::Strong, at, true, LIMIT).await.unwrap();
        assert_eq!(before.document.unwrap().1.unwrap().to_xml().unwrap(), document(0));
        assert_eq!(found(&here, "count(collection('keyed')/d)").await, "1");
        assert_eq!(listed_versions(&here, "").await, [moved.stored.version]);
    });
}

#[test]
fn conditions_hold_whether_the_shard_key_stays_or_changes() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        let (other, first, moved) = create_and_move(&here).await;
        let create = async |key: u32| here.put_document(put(KEYED, "a.xml", &document(key), false), LIMIT).await;
        for key in [0, other] {
            assert_eq!(create(key).await.unwrap_err().code(), Code::DocumentExists);
            let outdated = write(&here, key, Some(first.stored.version.0)).await;
            assert_eq!(outdated.unwrap_err().code(), Code::VersionConflict);
        }
        let back = write(&here, 0, Some(moved.stored.version.0)).await.unwrap();
        assert_eq!(write(&here, 0, Some(back.stored.version.0)).await.unwrap().shard, first.shard);
        let delete = |if_exists| here.delete_document(KEYED, "a.xml", None, if_exists, None, LIMIT);
        assert!(delete(false).await.unwrap().0);
        assert!(!delete(true).await.unwrap().0);
        assert_eq!(delete(false).await.unwrap_err().code(), Code::DocumentNotFound);
        assert_eq!(text(&here, KEYED, "a.xml").await.unwrap(), None);
        create(other).await.unwrap();
    });
}

#[test]
fn a_transaction_sees_its_own_move_and_others_see_it_after_the_commit() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        let (key, _, _) = create_and_move(&here).await;
        let txn = begin(&here).await;
        here.put_in(txn, put(KEYED, "a.xml", &document(0), true), LIMIT).await.unwrap();
        here.put_in(txn, put(KEYED, "b.xml", &document(7), true), LIMIT).await.unwrap();
        let (_, own) = here.get_in(txn, KEYED, "a.xml", LIMIT).await.unwrap().document.unwrap();
        assert_eq!(own.unwrap().to_xml().unwrap(), document(0));
        assert_eq!(found(&here, KEYS).await, key.to_string());
        here.commit(txn, LIMIT).await.unwrap();
        assert_eq!(found(&here, KEYS).await, "07");
        assert_eq!(found(&here, "count(collection('keyed')/d[@key = '0'])").await, "1");
    });
}

#[test]
fn the_first_of_two_transactions_that_move_a_document_wins() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        write(&here, 0, None).await.unwrap();
        let (first, second) = (begin(&here).await, begin(&here).await);
        here.put_in(first, put(KEYED, "a.xml", &document(3), true), LIMIT).await.unwrap();
        here.put_in(second, put(KEYED, "a.xml", &document(4), true), LIMIT).await.unwrap();
        here.commit(first, LIMIT).await.unwrap();
        assert_eq!(here.commit(second, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
        assert_eq!(found(&here, KEYS).await, "3");
    });
}

#[test]
fn racing_puts_of_a_new_name_under_different_keys_leave_the_newest() {
    operate(nodes(3), async |cluster| {
        let race = async |name: &str, key: u32| {
            let (through, content) = (cluster.through(&format!("node{}", key % 3 + 1)), document(key));
            let stored =
                eventually(|| async { through.put_document(put(KEYED, name, &content, true), LIMIT).await.ok() });
            stored.await.stored.version
        };
        for name in (0..10).map(|round| format!("new/{round}.xml")) {
            let newest = join_all((0..4).map(|key| race(&name, key))).await.into_iter().max().unwrap();
            let here = cluster.through("node1");
            let read = here.get_document(KEYED, &name, ReadConsistency::Strong, None, false, LIMIT).await.unwrap();
            assert_eq!(read.document.unwrap().0.stored.version, newest, "{name}");
            assert_eq!(listed_versions(&here, &name).await, [newest], "{name}");
        }
    });
}
