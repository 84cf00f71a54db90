//! Lets disks hang for a while, in synced and in unsynced writes, beside the other faults of a run.

use crate::world::World;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Time between two stalls, in milliseconds: a run has several.
const PAUSE_MS: (u64, u64) = (1_000, 10_000);

/// Length of a stall, in milliseconds: some go unnoticed, some move leaders, and some make a node count as down.
const STALL_MS: (u64, u64) = (200, 5_000);

/// Stalls that hit all nodes at once, as on shared storage, in a thousand.
const SHARED_PER_MILLE: u64 = 200;

/// Never returns. Call [`end_stalls`] after dropping it.
pub(crate) async fn stall_disks(world: Arc<World>) {
    let mut dice = Dice::new(world.seed() ^ 0x57_a11);
    loop {
        sleep(Duration::from_millis(dice.between(PAUSE_MS.0, PAUSE_MS.1))).await;
        let stall_ms = dice.between(STALL_MS.0, STALL_MS.1);
        let places = if dice.chance(SHARED_PER_MILLE) { world.places() } else { vec![world.any_place(&mut dice)] };
        for node in places.into_iter().map(|at| &world.nodes[at]) {
            if dice.chance(500) {
                world.history.note(&format!("the disk of {} hangs in an unsynced write for {stall_ms} ms", node.name));
                node.log.hang_in_unsynced_write();
            } else {
                world.history.note(&format!("the disk of {} hangs for {stall_ms} ms", node.name));
                node.log.set_hanging(true);
            }
        }
        sleep(Duration::from_millis(stall_ms)).await;
        end_stalls(&world);
    }
}

pub(crate) fn end_stalls(world: &World) {
    for node in &world.nodes {
        node.log.set_hanging(false);
    }
}
