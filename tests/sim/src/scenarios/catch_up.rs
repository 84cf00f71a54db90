//! Replicas that have lost their log, or have not applied it yet. Shard 0 is on the nodes 1 to 3.

use super::steps::{SHORT, coordinator, eventually, put, read, replica, store_on, write};
use crate::world::{CONTAINER, World};
use phoenixmldb_raft::testing::set_apply_delay;
use phoenixmldb_types::{GroupId, ShardId};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const SHARD: ShardId = ShardId(0);

/// Makes the backlog of a few writes last longer than any wait of the protocol.
const SLOW_ENTRY: Duration = Duration::from_secs(1);

pub(super) async fn a_replica_that_lost_its_log_does_not_overrule_an_intact_one(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    world.crash(1).await;
    write(&world, &name, "<b/>").await;
    world.crash(0).await;
    world.restart_without_log(2, None).await;
    world.boot(1).await;
    sleep(Duration::from_secs(5)).await;
    assert!(world.leader_of(GroupId::shard(SHARD)).is_none(), "a leader was elected without the last write");
    world.boot(0).await;
    assert_eq!(read(&world, &name).await.as_deref(), Some("<b/>"));
    eventually(|| ready((!replica(&world, 3, SHARD).is_abstaining()).then_some(()))).await;
    world.crash(0).await;
    assert_eq!(read(&world, &name).await.as_deref(), Some("<b/>"), "node 3 votes again");
}

pub(super) async fn a_replica_that_lost_its_vote_gives_a_deposed_leader_no_majority(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    world.network.isolate(&[1]);
    write(&world, &name, "<b/>").await;
    // Node 1 still believes that it leads, and now reaches node 3 alone, which has forgotten the election.
    world.crash(1).await;
    world.restart_without_log(2, None).await;
    world.network.heal();
    sleep(Duration::from_secs(5)).await;
    assert!(replica(&world, 1, SHARD).quorum_barrier().await.is_err(), "the deposed leader has a majority again");
    // Node 2 has the newest term, and needs the vote of node 1.
    world.boot(1).await;
    assert_eq!(read(&world, &name).await.as_deref(), Some("<b/>"));
}

pub(super) async fn a_replica_leads_only_what_it_has_applied(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    replica(&world, 1, SHARD).transfer_leader(2).await.unwrap();
    // Node 2 hands the shard back at once, but the second time only after some seconds.
    eventually(|| ready(replica(&world, 1, SHARD).leadership())).await;
    eventually(|| async { replica(&world, 1, SHARD).transfer_leader(2).await.ok() }).await;
    set_apply_delay(&replica(&world, 1, SHARD), SLOW_ENTRY);
    let outside = coordinator(&world, 5);
    for _ in 0..30 {
        outside.put_document(put(CONTAINER, &name, "<b/>", true), SHORT).await.unwrap();
    }
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        assert!(replica(&world, 1, SHARD).leadership().is_none(), "node 1 leads with entries to apply");
    }
    // Neither does it win the election after a failure.
    world.crash(1).await;
    eventually(|| ready(replica(&world, 3, SHARD).leadership())).await;
    set_apply_delay(&replica(&world, 1, SHARD), Duration::ZERO);
    eventually(|| ready(replica(&world, 1, SHARD).leadership())).await;
}

pub(super) async fn a_learner_votes_only_after_it_has_applied_the_log(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    for _ in 0..20 {
        write(&world, &name, "<b/>").await;
    }
    let group = GroupId::shard(SHARD);
    world.move_replicas(group, world.nodes[..4].iter().map(|node| node.replica()).collect(), &mut || 0);
    let learner = eventually(|| ready(world.running(3).unwrap().groups.get(group))).await;
    set_apply_delay(&learner, SLOW_ENTRY);
    let voters = [0, 1, 3].map(|at| world.nodes[at].peer());
    let leader = replica(&world, 1, SHARD);
    let until = Instant::now() + 15 * SLOW_ENTRY;
    while Instant::now() < until {
        assert!(!leader.change_members(&voters).await.unwrap(), "node 4 votes with entries to apply");
        sleep(Duration::from_millis(100)).await;
    }
    set_apply_delay(&learner, Duration::ZERO);
    eventually(|| async { leader.change_members(&voters).await.unwrap().then_some(()) }).await;
}
