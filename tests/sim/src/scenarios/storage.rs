//! Garbage collection, purged logs and failed disks.

use super::steps::{LIMIT, ask, coordinator, eventually, put, replica, store_on};
use crate::invariants::collected;
use crate::world::{CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Isolation};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::Tuning;
use phoenixmldb_raft::limits::PURGE_BATCH_ENTRIES;
use phoenixmldb_types::{ContainerOptions, ShardId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

async fn query_result(coordinator: &QueryCoordinator, query: &str) -> String {
    eventually(|| async {
        let request = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: true };
        let txn = coordinator.begin(request, LIMIT).await.ok()?.handle;
        ask(coordinator, txn, query).await.ok()
    })
    .await
}

/// Each query uses another cache: a projection, the path summary, and the values of an element.
pub(super) async fn a_collected_document_leaves_cached_aggregates(world: Arc<World>) {
    let queries = [
        ("sum(collection('c')/o/t)", "101", "1"),
        ("count(collection('c')//t)", "2", "1"),
        ("collection('c')/o[t = 100]/t/string()", "100", ""),
    ];
    let here = coordinator(&world, 1);
    let options = ContainerOptions::default();
    eventually(|| async { here.create_container("c", &options, true, None, LIMIT).await.ok() }).await;
    for (name, content) in [("a.xml", "<o><t>1</t></o>"), ("b.xml", "<o><t>100</t></o>")] {
        eventually(|| async { here.put_document(put("c", name, content, true), LIMIT).await.ok() }).await;
    }
    for (query, before, _) in queries {
        assert_eq!(query_result(&here, query).await, before, "{query}");
    }
    here.delete_document("c", "b.xml", None, false, None, LIMIT).await.unwrap();
    collected::check(&world).await.unwrap();
    for (query, _, after) in queries {
        assert_eq!(query_result(&here, query).await, after, "{query}");
    }
}

/// [`World::crash`] reports a log that begins after the stored state ends.
pub(super) async fn a_replayed_log_is_kept_until_the_state_is_flushed(world: Arc<World>) {
    let shard = ShardId(0);
    let name = store_on(&world, shard).await;
    // Node 1 takes no snapshot until it restarts, so it has to replay more entries than one purge removes.
    let without_snapshots = Tuning { snapshot_threshold: 10_000, max_log_entries: 20_000, ..Tuning::default() };
    world.running(0).unwrap().groups.tune(without_snapshots);
    let here = coordinator(&world, 1);
    for _ in 0..2 * PURGE_BATCH_ENTRIES {
        here.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.unwrap();
    }
    sleep(Duration::from_millis(500)).await;
    world.crash(0).await;
    world.boot(0).await;
    sleep(Duration::from_secs(1)).await;
    assert!(replica(&world, 1, shard).status().purged > 0, "the log is purged after the restart");
    world.crash(0).await;
}

pub(super) async fn a_disk_that_hangs_in_an_unsynced_write_is_noticed(world: Arc<World>) {
    let name = store_on(&world, ShardId(0)).await;
    let disk = &world.nodes[0].log;
    disk.hang_in_unsynced_write();
    eventually(|| std::future::ready(disk.is_hanging().then_some(()))).await;
    // The followers commit this without the leader's disk.
    coordinator(&world, 5).put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.unwrap();
    sleep(Duration::from_millis(phoenixmldb_raft::limits::UNREADY_DISK_STALL_MS)).await;
    let leader = replica(&world, 2, ShardId(0)).leader().map(|leader| leader.raft_id);
    assert!(matches!(leader, Some(2 | 3)), "shard 0 is led by {leader:?}");
    assert_eq!(world.running(0).unwrap().groups.reason_not_to_serve(), Some("the disk is not responding"));
}

pub(super) async fn a_follower_that_cannot_append_stops(world: Arc<World>) {
    // Node 5 has no other replica, whose votes or snapshots could stop it for another reason.
    let name = store_on(&world, ShardId(2)).await;
    let here = coordinator(&world, 1);
    world.nodes[4].log.set_full(true);
    for _ in 0..10 {
        here.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.unwrap();
        sleep(Duration::from_millis(50)).await;
    }
    assert!(!world.is_up(4), "node 5 acknowledges entries that it could not write");
}
