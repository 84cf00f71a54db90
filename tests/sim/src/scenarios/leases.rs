//! Leaders that must not serve reads on their own.

use super::steps::{LIMIT, coordinator, eventually, propose, put, replica, store_on, timestamp};
use super::wait_for_preferred_leaders;
use crate::monitor::check_lease;
use crate::world::{CONTAINER, World};
use phoenixmldb_coordinator::Read;
use phoenixmldb_protocol::transport::{ContentWanted, ReadRequest};
use phoenixmldb_raft::limits::PROMISE_MS;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_shard::txn::TxnCommand;
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, TxnId};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const SHARD: ShardId = ShardId(0);

/// The leader is paused rather than partitioned, so that it does not notice the loss of its quorum.
pub(super) async fn a_deposed_leader_serves_no_read(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    let read_after_failover = async {
        let has_successor = || [2, 3].iter().any(|node| replica(&world, *node, SHARD).leadership().is_some());
        eventually(|| ready(has_successor().then_some(()))).await;
        let other = coordinator(&world, 2);
        eventually(|| async { other.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.ok() }).await;
        assert!(replica(&world, 1, SHARD).leadership().is_some(), "node 1 has not heard of its successor");
        let deposed = world.running(0).unwrap();
        let name = DocumentName::parse(&name).unwrap();
        let (visible, content) = (&phoenixmldb_types::Visibility::ALL, ContentWanted::Whole);
        let read = deposed
            .replicas
            .get(SHARD, ReadRequest { container: ContainerId(1), visible, name: &name, read: Read::Newest, content })
            .await;
        assert!(read.is_err(), "a deposed leader served a stale read");
    };
    tokio::select! {
        biased;
        () = world.network.pause(1, Duration::from_secs(3_600)) => unreachable!("the script ends during the pause"),
        () = read_after_failover => {}
    }
}

pub(super) async fn a_voter_that_is_voting_renews_no_lease(world: Arc<World>) {
    let leader = replica(&world, 1, SHARD);
    let candidate = replica(&world, 3, SHARD);
    let term = leader.status().term;
    // Node 2 misses an entry, so only node 3 can become a candidate.
    let txn = TxnId { anchor: SHARD, start_ts: timestamp(&world).await };
    world.network.cut(1, 2);
    propose(&world, SHARD, TxnCommand::Abort { txn, now: Timestamp::MAX }).await;
    world.network.isolate(&[1]);
    world.nodes[1].log.set_sync_ms((1_000, 1_000));
    eventually(|| ready((candidate.status().term > term).then_some(()))).await;
    sleep(Duration::from_millis(10)).await;

    // The heartbeats of node 1 reach node 2 again, whose vote for node 3 is waiting for the disk.
    world.network.reconnect(1);
    world.network.cut(1, 3);
    world.network.cut(3, 1);
    assert!(leader.leadership().is_some(), "node 1 has not heard of the election");
    for _ in 0..5 * PROMISE_MS {
        sleep(Duration::from_millis(1)).await;
        assert!(!leader.is_confirmed(), "the lease rests on a voter that is electing a successor");
    }
    assert!(candidate.leadership().is_none(), "the election is still running");
}

pub(super) async fn an_answer_without_a_promise_renews_no_lease(world: Arc<World>) {
    let leader = replica(&world, 1, SHARD);
    expire_promise(&world, 3).await;
    assert!(!leader.is_confirmed(), "the lease rests on node 2, which gives no promises");
    leader.read_barrier().await.expect("node 2 still confirms reads");
}

/// Checks a leader's lease every millisecond, because a wrong one can expire between two checks of the monitor.
async fn watch_lease(world: &World, node: usize, shard: ShardId) {
    let leader = replica(world, node, shard);
    for _ in 0..2 * PROMISE_MS {
        check_lease(world, node as u64, &leader).unwrap();
        sleep(Duration::from_millis(1)).await;
    }
}

/// Cuts off a follower until its promise has expired, so that the lease rests on the other one.
async fn expire_promise(world: &World, follower: usize) {
    world.network.isolate(&[follower as u64]);
    sleep(Duration::from_millis(2 * PROMISE_MS)).await;
}

pub(super) async fn a_restarted_voter_keeps_its_promise(world: Arc<World>) {
    expire_promise(&world, 3).await;
    world.network.isolate(&[1]);
    world.crash(1).await;
    world.boot(1).await;
    watch_lease(&world, 1, SHARD).await;
}

pub(super) async fn a_transfer_ends_the_lease(world: Arc<World>) {
    world.network.set_weather(Weather { delay_ms: (5, 5), ..Weather::default() });
    let leader = replica(&world, 1, SHARD);
    let term = leader.status().term;
    tokio::spawn(async move { leader.transfer_leader(2).await });
    while replica(&world, 2, SHARD).status().term == term {
        sleep(Duration::from_millis(1)).await;
    }
    // Node 1 does not hear of the election that it has asked for.
    world.network.isolate(&[1]);
    watch_lease(&world, 1, SHARD).await;
}

pub(super) async fn a_late_answer_renews_no_lease(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    world.nodes[1..3].iter().for_each(|node| node.log.set_sync_ms((PROMISE_MS, PROMISE_MS)));
    let here = coordinator(&world, 1);
    tokio::spawn(async move { here.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await });
    // The followers have the entry by now. They get no more heartbeats, and answer when their disks do.
    sleep(Duration::from_millis(20)).await;
    [2, 3].into_iter().for_each(|follower| world.network.cut(1, follower));
    watch_lease(&world, 1, SHARD).await;
}

/// The seed decides how fast each clock runs, so every leader relies on each of its followers in turn.
pub(super) async fn a_lease_ends_before_the_promise_of_a_faster_clock(world: Arc<World>) {
    for shard in 0..world.config.shards {
        let leader = shard as usize + 1;
        for follower in [leader + 1, leader + 2] {
            expire_promise(&world, follower).await;
            world.network.isolate(&[leader as u64]);
            watch_lease(&world, leader, ShardId(shard)).await;
            world.network.heal();
            wait_for_preferred_leaders(&world).await;
        }
    }
}
