//! What an acknowledgment, a vote and a timestamp promise, and replicas that catch up. Shard 0 is on the nodes 1 to 3.

use super::steps::{LIMIT, SHORT, coordinator, eventually, put, read, replica, store_on, timestamp, write};
use crate::invariants::replicas;
use crate::world::{CONTAINER, World};
use futures::future::join_all;
use phoenixmldb_coordinator::PutRequest;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_types::{GroupId, SessionId, ShardId};
use std::future::ready;
use std::sync::Arc;

const SHARD: ShardId = ShardId(0);

async fn cut_power_everywhere(world: &Arc<World>) {
    join_all((0..world.nodes.len()).map(|at| world.crash(at))).await;
    join_all((0..world.nodes.len()).map(|at| world.boot(at))).await;
}

/// Waits until a node that has just booted has opened its replica, and the replica's status meets a condition.
async fn status_when(world: &World, node: usize, condition: impl Fn(&GroupStatus) -> bool) -> GroupStatus {
    let status = || Some(world.running(node - 1)?.groups.get(GroupId::shard(SHARD))?.status());
    eventually(|| ready(status().filter(&condition))).await
}

/// A random part of the unsynced writes survives a power cut, so there are several.
pub(super) async fn an_acknowledged_write_survives_a_power_cut(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    world.nodes.iter().for_each(|node| node.log.set_sync_ms((30, 30)));
    for round in 0..8 {
        let content = format!("<a>{round}</a>");
        write(&world, &name, &content).await;
        cut_power_everywhere(&world).await;
        assert_eq!(read(&world, &name).await, Some(content));
    }
}

pub(super) async fn a_write_waits_for_a_quorum(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    world.nodes[1..3].iter().for_each(|node| node.log.set_sync_ms((1_000, 1_000)));
    let written = coordinator(&world, 1).put_document(put(CONTAINER, &name, "<b/>", true), SHORT).await;
    assert!(written.is_err(), "a write was acknowledged that only the leader has stored");
}

pub(super) async fn a_vote_survives_a_restart(world: Arc<World>) {
    store_on(&world, SHARD).await;
    let term = replica(&world, 2, SHARD).status().term;
    world.network.isolate(&[2]);
    world.crash(1).await;
    world.boot(1).await;
    assert_eq!(status_when(&world, 2, |status| status.last_index > 0).await.term, term);
}

pub(super) async fn timestamps_increase_although_clocks_go_back(world: Arc<World>) {
    let before = timestamp(&world).await;
    world.nodes.iter().for_each(|node| node.clock.jump(-3_600_000));
    cut_power_everywhere(&world).await;
    assert!(timestamp(&world).await > before);
}

/// Stops node 3, and writes without it. The first write leaves a session behind.
async fn write_without_node3(world: &World, writes: u64) {
    let name = store_on(world, SHARD).await;
    world.crash(2).await;
    let here = coordinator(world, 1);
    for number in 0..writes {
        let stamp = (number == 0).then_some(SessionStamp::new(SessionId(7), 1, 1));
        here.put_document(PutRequest { stamp, ..put(CONTAINER, &name, "<b/>", true) }, LIMIT).await.unwrap();
    }
}

/// The other replicas have applied the entries one at a time.
pub(super) async fn a_replica_that_applies_a_backlog_equals_the_others(world: Arc<World>) {
    write_without_node3(&world, 10).await;
    world.boot(2).await;
    replicas::check(&world).await.unwrap();
}

pub(super) async fn a_replica_that_installs_a_snapshot_equals_the_others(world: Arc<World>) {
    let kept = world.config.max_log_entries;
    write_without_node3(&world, 4 * kept).await;
    eventually(|| ready((replica(&world, 1, SHARD).status().purged > kept).then_some(()))).await;
    world.boot(2).await;
    // The replica cannot be read while it installs the snapshot.
    let committed = replica(&world, 1, SHARD).status().committed;
    status_when(&world, 3, |status| status.applied >= committed).await;
    replicas::check(&world).await.unwrap();
}

pub(super) async fn a_replica_with_an_older_disk_equals_the_others(world: Arc<World>) {
    store_on(&world, SHARD).await;
    let older = world.nodes[2].copy_disks();
    store_on(&world, SHARD).await;
    assert!(world.restore_older_disks(2, &older).await);
    replicas::check(&world).await.unwrap();
}

pub(super) async fn a_repeated_write_is_applied_once(world: Arc<World>) {
    let name = store_on(&world, ShardId(0)).await;
    let through = coordinator(&world, 1);
    let stamp = Some(SessionStamp::new(SessionId(7), 1, 1));
    let send = || through.put_document(PutRequest { stamp, ..put(CONTAINER, &name, "<first/>", true) }, LIMIT);
    send().await.unwrap();
    write(&world, &name, "<second/>").await;
    send().await.unwrap();
    assert_eq!(read(&world, &name).await.as_deref(), Some("<second/>"));
}
