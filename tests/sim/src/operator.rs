//! Moves votes of the control group between nodes, during faults: an operator begins to remove a node that votes, and lets
//! it stay once another node has its vote.

use crate::members::Members;
use crate::world::{World, controllers};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_state::{Command, node_of_lost_disk};
use phoenixmldb_types::NodeName;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Pause between two removals, in milliseconds.
const PAUSE_MS: (u64, u64) = (1_000, 8_000);

/// Longest wait until the control group agrees that the node is to go, in milliseconds. It may refuse that.
const BEGIN_MS: u64 = 2_000;

/// Longest wait for the vote to move, in milliseconds.
const MOVE_MS: u64 = 15_000;

/// Time between two looks, in milliseconds.
const POLL_MS: u64 = 100;

fn votes(world: &World, node: &NodeName) -> bool {
    world.map().nodes.iter().any(|known| known.name == *node && known.controller)
}

/// Moves votes until the members stop changing. Returns how many have moved.
pub(crate) async fn move_votes(world: Arc<World>, members: Arc<Members>) -> u64 {
    let (mut dice, mut moved) = (Dice::new(world.seed() ^ 0x70_7e), 0);
    loop {
        sleep(Duration::from_millis(dice.between(PAUSE_MS.0, PAUSE_MS.1))).await;
        if members.is_stopping() {
            return moved;
        }
        let _moving = world.moving.lock().await;
        let map = world.map();
        let voting: Vec<&NodeName> = map.nodes.iter().filter(|node| node.controller).map(|node| &node.name).collect();
        let node = voting[dice.between(0, voting.len() as u64 - 1) as usize];
        let is_lost_disk = node_of_lost_disk(node).is_some();
        // Who removes a voter that nobody can follow asks for two votes, and gets them.
        if !is_lost_disk && map.nodes.iter().all(|other| other.controller || world.is_lost(other.raft_id.0)) {
            continue;
        }
        world.history.note(&format!("{node} is to go"));
        let drain = Command::Drain { node: node.clone(), now_ms: 0 };
        let begun = controllers::propose_until(&world, &drain, |state| {
            state.nodes.get(node).is_some_and(|known| known.draining)
        });
        if timeout(Duration::from_millis(BEGIN_MS), begun).await.is_ok() {
            let gone = async {
                while votes(&world, node) {
                    sleep(Duration::from_millis(POLL_MS)).await;
                }
            };
            moved += u64::from(timeout(Duration::from_millis(MOVE_MS), gone).await.is_ok());
        }
        // The control leader refuses to let it stay.
        if is_lost_disk {
            continue;
        }
        // Also if nobody has answered: the command may have been carried out.
        let stay = Command::SetDraining { node: node.clone(), draining: false, now_ms: 0 };
        controllers::propose_until(&world, &stay, |state| state.nodes.get(node).is_none_or(|known| !known.draining))
            .await;
        world.history.note(&format!("{node} stays"));
    }
}
