//! Faults of either site and of the link between them, and splits of the primary's shards.

use super::Trouble;
use super::pair::Pair;
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The pause between two faults and the length of one, in milliseconds.
const PAUSE_MS: (u64, u64) = (200, 3_000);
const LENGTH_MS: (u64, u64) = (100, 2_000);

/// With this many shards the primary is split no further, because each makes the run slower.
const SHARDS_MAX: usize = 4;

/// Several times the delay of the link, so that a standby asks while the last step of a transaction is under way.
const SLOW_CALL_MS: u64 = 150;

pub(super) fn start(pair: &Arc<Pair>, seed: u64, trouble: Trouble, calm: &Arc<AtomicBool>) -> Vec<JoinHandle<()>> {
    if trouble == Trouble::SlowShards {
        pair.sites[0].nodes.iter().for_each(|node| node.shard_call_delay_ms.store(SLOW_CALL_MS, Ordering::Relaxed));
        return Vec::new();
    }
    Vec::from_iter((0..2).map(|site| tokio::spawn(disturb(pair.clone(), site, seed, calm.clone()))))
}

async fn disturb(pair: Arc<Pair>, site: usize, seed: u64, calm: Arc<AtomicBool>) {
    let (world, mut dice) = (&pair.sites[site], Dice::new(seed ^ (site as u64 + 1) << 32));
    loop {
        sleep(Duration::from_millis(dice.between(PAUSE_MS.0, PAUSE_MS.1))).await;
        if calm.load(Ordering::Relaxed) {
            return;
        }
        let (at, length) = (world.any_place(&mut dice), Duration::from_millis(dice.between(LENGTH_MS.0, LENGTH_MS.1)));
        let note =
            |what: &str| pair.history.note(&format!("site {site}, {}: {what} for {length:?}", world.nodes[at].name));
        let shards = world.map().shards.shards.clone();
        match dice.between(0, 9) {
            kind @ 0..=3 => {
                let places = if kind == 0 { world.places() } else { vec![at] };
                note(if kind == 0 { "all nodes are down" } else { "down" });
                futures::future::join_all(places.iter().map(|at| world.crash(*at))).await;
                sleep(length).await;
                futures::future::join_all(places.iter().map(|at| world.boot(*at))).await;
            }
            4 | 5 => {
                note("cut off");
                world.network.isolate(&[world.nodes[at].id]);
                sleep(length).await;
                world.network.heal();
            }
            6 => {
                note("the link is cut");
                pair.cuts.fetch_add(1, Ordering::Relaxed);
                sleep(length).await;
                pair.cuts.fetch_sub(1, Ordering::Relaxed);
            }
            _ if shards.len() >= SHARDS_MAX => continue,
            _ => {
                let shard = Some(shards[dice.between(0, shards.len() as u64 - 1) as usize].id.0);
                let answer =
                    world.operator.split_shard(&SplitShardRequest { shard, into: Some(2), ..Default::default() }).await;
                pair.history
                    .note(&format!("site {site}: split {shard:?}: {:?}", answer.err().map(|error| error.message)));
                continue;
            }
        }
        pair.faults.fetch_add(1, Ordering::Relaxed);
    }
}
