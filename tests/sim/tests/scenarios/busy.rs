//! Nodes that send heartbeats, but take seconds to serve a call, are not taken for dead.

use crate::{LIMIT, coordinator, eventually, prepare, put, shard_of, with_cluster};
use phoenixmldb_coordinator::ReadConsistency;
use phoenixmldb_sim::world::{CONTAINER, World};
use phoenixmldb_types::{Code, ShardId};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

const PATIENCE: Duration = Duration::from_secs(30);

fn slow_down(world: &World, delay_ms: u64) {
    world.nodes.iter().for_each(|node| node.shard_call_delay_ms.store(delay_ms, Ordering::Relaxed));
}

/// Stores a document, and lets leaders and resolved timestamps settle.
async fn stored_on(world: &World, shard: ShardId) -> String {
    let through = coordinator(world, 1);
    let name = (0..).map(|number| format!("{number}.xml")).find(|name| shard_of(&through, name) == shard).unwrap();
    eventually(|| async { through.put_document(put(CONTAINER, &name, "<a/>", true), LIMIT).await.ok() }).await;
    sleep(Duration::from_secs(5)).await;
    name
}

#[test]
fn a_read_waits_for_busy_replicas_until_its_own_deadline() {
    with_cluster(|world| async move {
        let name = stored_on(&world, ShardId(0)).await;
        slow_down(&world, 2_500);
        let through = coordinator(&world, 5);
        for consistency in [ReadConsistency::Stale, ReadConsistency::Strong] {
            let read = |limit| through.get_document(CONTAINER, &name, consistency, None, false, limit);
            assert!(read(PATIENCE).await.unwrap().document.is_some());
            assert_eq!(read(Duration::from_secs(2)).await.unwrap_err().code(), Code::DeadlineExceeded);
        }
    });
}

#[test]
fn a_reader_waits_for_the_record_of_a_transaction_on_a_busy_node() {
    with_cluster(|world| async move {
        let name = stored_on(&world, ShardId(1)).await;
        prepare(&world, &name, &[ShardId(0), ShardId(1)]).await;
        world.nodes[0].shard_call_delay_ms.store(2_500, Ordering::Relaxed);
        let through = coordinator(&world, 2);
        let now = through.now(LIMIT).await.unwrap();
        let read = through.get_document(CONTAINER, &name, ReadConsistency::Strong, Some(now.0), false, PATIENCE).await;
        assert!(read.unwrap().document.is_some());
    });
}
