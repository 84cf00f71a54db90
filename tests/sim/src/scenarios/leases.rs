//! Leaders that must not serve reads on their own.

use super::steps::{LIMIT, coordinator, eventually, propose, put, replica, store_on, timestamp};
use crate::world::{CONTAINER, World};
use phoenixmldb_coordinator::Read;
use phoenixmldb_protocol::transport::ContentWanted;
use phoenixmldb_raft::limits::PROMISE_MS;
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
        let read = deposed.replicas.get(SHARD, ContainerId(1), &name, Read::Newest, ContentWanted::Whole).await;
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
    world.network.isolate(&[3]);
    sleep(Duration::from_millis(2 * PROMISE_MS)).await;
    assert!(!leader.is_confirmed(), "the lease rests on node 2, which gives no promises");
    leader.read_barrier().await.expect("node 2 still confirms reads");
}
