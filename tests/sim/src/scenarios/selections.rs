//! A serializable query conflicts with the changes that its conditions let through, and with no others.

use super::steps::{LIMIT, ask, coordinator, prepare, put, shard_of};
use crate::world::{CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Coordinator, Isolation};
use phoenixmldb_types::{Code, TxnHandle};
use std::sync::Arc;

const MATCHING: &str = "<u key='a' age='7'/>";
const OTHER: &str = "<u key='b' age='7'/>";

async fn store(here: &Coordinator, content: &str) {
    here.put_document(put(CONTAINER, "user", content, true), LIMIT).await.unwrap();
}

/// Begins a transaction that runs a query, and writes another document.
async fn begin(here: &Coordinator, query: &str) -> TxnHandle {
    let request = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
    let txn = here.begin(request, LIMIT).await.unwrap().handle;
    ask(here, txn, query).await.unwrap();
    here.put_in(txn, put(CONTAINER, "result", "<r/>", true), LIMIT).await.unwrap();
    txn
}

async fn conflicts(here: &Coordinator, txn: TxnHandle) -> bool {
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
