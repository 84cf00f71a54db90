//! Changes of the voters of a group.

use super::steps::{eventually, replica};
use crate::world::World;
use phoenixmldb_raft::position_index;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Cf, Kv};
use phoenixmldb_types::ShardId;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Removing two of three voters takes joint consensus, whereas removing one takes a single step.
const ONLY_FIRST: [u64; 1] = [1];

pub(super) async fn a_change_of_voters_outlasts_its_caller(world: Arc<World>) {
    world.nodes.iter().for_each(|node| node.log.set_sync_ms((50, 50)));
    let leader = replica(&world, 1, ShardId(0));
    timeout(Duration::from_millis(20), leader.change_voters(ONLY_FIRST.into())).await.expect_err("the caller gives up");
    eventually(|| ready(Some(leader.status()).filter(|status| !status.joint && status.voters.len() == 1))).await;
}

pub(super) async fn new_voters_outlast_the_log(world: Arc<World>) {
    let leader = replica(&world, 1, ShardId(0));
    let before = leader.status().last_index;
    leader.change_voters(ONLY_FIRST.into()).await.unwrap();
    let position = keyspace::meta(ShardId(0), MetaTag::Position);
    let flushed = world.nodes[0].datadb.lock().after_crash().snapshot().get(Cf::Meta, &position).unwrap();
    assert!(flushed.is_some_and(|flushed| position_index(&flushed).unwrap() >= before + 2), "both steps are flushed");
}

/// The monitor checks the voters. Slow disks make each step last until it looks.
pub(super) async fn a_node_leaves_only_after_its_successors_vote(world: Arc<World>) {
    world.nodes.iter().for_each(|node| node.log.set_sync_ms((60, 60)));
    eventually(|| async { world.operator.remove("node2", false).await.ok() }).await;
    eventually(|| ready((!world.is_member(&world.nodes[1])).then_some(()))).await;
}
