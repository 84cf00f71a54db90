//! Snapshots with so many reads that a follower serves them.

use super::steps::{LIMIT, coordinator, decide, prepare, put, shard_of, store_on};
use crate::world::{CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Isolation};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_types::{ShardId, TxnHandle};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const SHARD: ShardId = ShardId(0);

/// A node that follows [`SHARD`].
const FOLLOWER: usize = 2;

/// Begins a transaction, and reads a document in it until the coordinator's own replica answers.
async fn read_until_local(here: &QueryCoordinator, name: &str, expected: &str) -> TxnHandle {
    let request = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: true };
    let txn = here.begin(request, LIMIT).await.unwrap().handle;
    for _ in 0..1_000 {
        let answer = here.get_in(txn, CONTAINER, name, LIMIT).await.unwrap();
        assert_eq!(answer.document.unwrap().1.unwrap().to_xml().unwrap(), expected, "from {}", answer.served.node);
        assert!(!answer.served.stale);
        if answer.served.node == here.router().own().as_str() {
            return txn;
        }
        sleep(Duration::from_millis(2)).await;
    }
    panic!("the follower never answers");
}

pub(super) async fn a_follower_serves_acknowledged_writes(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    let here = coordinator(&world, FOLLOWER);
    world.nodes[world.place_of(here.router().own().as_str()).unwrap()].log.set_sync_ms((200, 200));
    for text in ["<b/>", "<c/>", "<d/>"] {
        here.put_document(put(CONTAINER, &name, text, true), LIMIT).await.unwrap();
        read_until_local(&here, &name, text).await;
    }
}

pub(super) async fn a_follower_leaves_locked_documents_to_the_leader(world: Arc<World>) {
    let deleted = store_on(&world, SHARD).await;
    let here = coordinator(&world, FOLLOWER);
    let other = (0..).map(|n| format!("other-{n}")).find(|name| shard_of(&here, name) == SHARD).unwrap();
    here.put_document(put(CONTAINER, &other, "<b/>", true), LIMIT).await.unwrap();
    decide(&world, prepare(&world, &deleted, &[SHARD]).await).await;
    let txn = read_until_local(&here, &other, "<b/>").await;
    assert!(
        here.get_in(txn, CONTAINER, &deleted, LIMIT).await.unwrap().document.is_none(),
        "the deletion is committed"
    );
}
