//! A serializable query conflicts with the changes that its conditions let through, and with no others.

use super::steps::{LIMIT, ask, coordinator, prepare, put, shard_of};
use crate::world::{CONTAINER, KEYED_CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Isolation, Purged};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_types::{Code, TxnHandle};
use std::sync::Arc;

const MATCHING: &str = "<u key='a' age='7'/>";
const OTHER: &str = "<u key='b' age='7'/>";

async fn store(here: &QueryCoordinator, content: &str) {
    here.put_document(put(CONTAINER, "user", content, true), LIMIT).await.unwrap();
}

/// Begins a transaction that runs a query, and writes another document.
async fn begin(here: &QueryCoordinator, query: &str) -> TxnHandle {
    let request = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
    let txn = here.begin(request, LIMIT).await.unwrap().handle;
    ask(here, txn, query).await.unwrap();
    here.put_in(txn, put(CONTAINER, "result", "<r/>", true), LIMIT).await.unwrap();
    txn
}

async fn conflicts(here: &QueryCoordinator, txn: TxnHandle) -> bool {
    here.commit(txn, LIMIT).await.map_err(|error| assert_eq!(error.code(), Code::TxnConflict, "{error}")).is_err()
}

pub(super) async fn only_a_matching_change_conflicts(world: Arc<World>) {
    let here = coordinator(&world, 1);
    for query in ["count(collection('sim')/u[@key = 'a'][@age > 5])", "collection('sim')/u[@key = 'a'][@age > 5]"] {
        for (before, after, expected) in [
            (OTHER, OTHER, false),
            (OTHER, "<u key='a' age='3'/>", false),
            (OTHER, MATCHING, true),
            (MATCHING, OTHER, true),
            // The query would now fail.
            (OTHER, "<u key='a' age='unknown'/>", true),
        ] {
            store(&here, before).await;
            let txn = begin(&here, query).await;
            store(&here, after).await;
            assert_eq!(conflicts(&here, txn).await, expected, "{query}: {before} became {after}");
        }
    }
}

pub(super) async fn only_a_matching_lock_conflicts(world: Arc<World>) {
    let here = coordinator(&world, 1);
    for (locked, expected) in [(OTHER, false), (MATCHING, true)] {
        store(&here, locked).await;
        let txn = begin(&here, "count(collection('sim')/u[@key = 'a'])").await;
        prepare(&world, "user", &[shard_of(&here, "user")]).await;
        assert_eq!(conflicts(&here, txn).await, expected, "{locked}");
    }
}

pub(super) async fn every_shard_key_of_a_query_is_validated(world: Arc<World>) {
    let here = coordinator(&world, 1);
    for key in 'a'..='h' {
        let txn = begin(&here, "count(collection('keyed')/d[@key = ('a', 'b', 'c', 'd', 'e', 'f')])").await;
        here.put_document(put(KEYED_CONTAINER, &key.to_string(), &format!("<d key='{key}'/>"), true), LIMIT)
            .await
            .unwrap();
        assert_eq!(conflicts(&here, txn).await, key <= 'f', "{key}");
    }
}

async fn delete_and_purge(here: &QueryCoordinator, name: &str) {
    here.delete_document(CONTAINER, name, None, false, None, LIMIT).await.unwrap();
    here.purge_history(CONTAINER, Purged::Name(name), LIMIT).await.unwrap();
}

pub(super) async fn a_purged_match_conflicts(world: Arc<World>) {
    let here = coordinator(&world, 1);
    for is_stored_again in [false, true] {
        store(&here, MATCHING).await;
        let txn = begin(&here, "exists(collection('sim')/u[@key = 'a'])").await;
        delete_and_purge(&here, "user").await;
        if is_stored_again {
            store(&here, OTHER).await;
        }
        assert!(conflicts(&here, txn).await, "stored again: {is_stored_again}");
    }
}

pub(super) async fn only_a_snapshot_that_loses_a_document_fails(world: Arc<World>) {
    const COUNT: &str = "count(collection('sim')/u)";
    let here = coordinator(&world, 1);
    let before = begin(&here, COUNT).await;
    store(&here, MATCHING).await;
    let mut during = Vec::new();
    for _ in 0..4 {
        during.push(begin(&here, COUNT).await);
    }
    delete_and_purge(&here, "user").await;
    let after = begin(&here, COUNT).await;
    for (txn, query, is_lost) in [
        (before, COUNT, false),
        (after, COUNT, false),
        (during[0], COUNT, true),
        (during[1], "doc-available('sim/user')", true),
        (during[2], "doc-available('sim/other')", false),
        (during[3], "count(collection('sim/folder/'))", false),
    ] {
        let code = ask(&here, txn, query).await.err().map(|error| error.code());
        assert_eq!(code, is_lost.then_some(Code::TxnAborted), "{query}");
    }
}
