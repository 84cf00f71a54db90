//! An operator who splits shards during faults, and cancels some of the splits.

use crate::world::World;
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::sleep;

/// Pause between two commands, in milliseconds. Most are refused, because nodes are down or being removed.
const PAUSE_MS: (u64, u64) = (100, 1_500);

/// Time after which a split is canceled, in milliseconds: some cancellations race with the seal.
const PATIENCE_MS: (u64, u64) = (100, 2_000);

/// How many splits are canceled, per mille.
const CANCELED_PER_MILLE: u64 = 300;

/// From this many added shards on no split is requested, in shards: each one makes the run slower.
const ADDED_SHARDS_MAX: usize = 3;

/// Gives commands until `stop` is set.
pub(crate) async fn run(world: Arc<World>, stop: Arc<AtomicBool>) {
    let mut dice = Dice::new(world.seed() ^ 0x5_91_17);
    loop {
        sleep(Duration::from_millis(dice.between(PAUSE_MS.0, PAUSE_MS.1))).await;
        let shards = world.map().shards.shards.clone();
        if stop.load(Ordering::Relaxed) || shards.len() >= world.config.shards as usize + ADDED_SHARDS_MAX {
            return;
        }
        let shard = shards[dice.between(0, shards.len() as u64 - 1) as usize].id;
        let into = if dice.chance(250) { 3 } else { 2 };
        // Only a cluster with room for two disjoint sets of replicas splits shards in parallel.
        let request = if world.config.nodes as usize >= 2 * world.config.copies {
            SplitShardRequest { total: Some(2 * world.config.shards), ..SplitShardRequest::default() }
        } else {
            SplitShardRequest { shard: Some(shard.0), into: Some(into), ..SplitShardRequest::default() }
        };
        if ask(&world, request).await && dice.chance(CANCELED_PER_MILLE) {
            sleep(Duration::from_millis(dice.between(PATIENCE_MS.0, PATIENCE_MS.1))).await;
            ask(&world, SplitShardRequest { cancel: true, ..SplitShardRequest::default() }).await;
        }
    }
}

/// Waits while a disk is being rolled back. Returns whether the request was accepted.
async fn ask(world: &World, request: SplitShardRequest) -> bool {
    drop(world.moving.lock().await);
    let answer = world.operator.split_shard(&request).await;
    let outcome = answer.as_ref().map_or_else(|error| &*error.message, |_| "accepted");
    world.history.note(&format!("operator: {request:?}: {outcome}"));
    answer.is_ok()
}
