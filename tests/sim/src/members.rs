//! Changes which nodes hold the replicas of shards and of the oracle, during faults: replicas are added, removed and
//! moved.
//!
//! ```text
//!  map with the new replica ─► node opens it ─► learner ─► joint consensus ─► map without the old replica ─► node deletes it
//! ```
//!
//! This is for runs without a control plane. It changes groups faster, and in more ways, than the control leader would.
//! Every change has a new epoch, and nodes learn of it at different times. Half of the requests are given up before their answer, and the leaders that get them may die.

use crate::world::{MAP_DELAY_MS_MAX, World};
use parking_lot::Mutex;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_raft::{GroupStatus, Peer};
use phoenixmldb_types::GroupId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Longest pause between two changes, in milliseconds.
const PAUSE_MS_MAX: u64 = 4_000;

/// Longest wait for one attempt at a step, in milliseconds.
const STEP_MS: u64 = 3_000;

/// Longest wait of a caller that gives up early, in milliseconds. A change of members takes longer.
const IMPATIENT_MS: u64 = 60;

/// Time between two attempts at a step, in milliseconds.
const POLL_MS: u64 = 100;

/// Most replicas of a group.
const COPIES_MAX: usize = 5;

pub(crate) struct Members {
    world: Arc<World>,
    stop: Arc<AtomicBool>,
    patience: Mutex<Dice>,
}

impl Members {
    pub(crate) fn new(world: Arc<World>, stop: Arc<AtomicBool>) -> Self {
        let patience = Mutex::new(Dice::new(world.seed() ^ 0x9a_7e));
        Self { world, stop, patience }
    }

    /// Makes one change after the other until `stop` is set.
    pub(crate) async fn run(self) {
        let mut dice = Dice::new(self.world.seed() ^ 0x4d_0e);
        loop {
            sleep(Duration::from_millis(dice.between(200, PAUSE_MS_MAX))).await;
            let _moving = self.world.moving.lock().await;
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let groups: Vec<GroupId> = self.world.map().shards.groups().map(|(group, _)| group).collect();
            let group = groups[dice.between(0, groups.len() as u64 - 1) as usize];
            self.change(&mut dice, group).await;
        }
    }

    async fn change(&self, dice: &mut Dice, group: GroupId) {
        let held: Vec<u64> =
            self.world.map().shards.replicas_of(group).iter().map(|replica| replica.raft_id.0).collect();
        let free: Vec<u64> = self.world.nodes.iter().map(|node| node.id).filter(|id| !held.contains(id)).collect();
        if free.is_empty() && held.len() == 1 {
            return;
        }
        let mut draw = |from: &[u64]| from[dice.between(0, from.len() as u64 - 1) as usize];
        let (coming, going) = match (held.len(), free.len()) {
            (..=2, 1..) => (Some(draw(&free)), None),
            (3, 1..) => match draw(&[0, 1, 2]) {
                0 => (Some(draw(&free)), None),
                _ => (Some(draw(&free)), Some(draw(&held))),
            },
            (4..COPIES_MAX, 1..) => match draw(&[0, 1, 2]) {
                0 => (Some(draw(&free)), None),
                1 => (None, Some(draw(&held))),
                _ => (Some(draw(&free)), Some(draw(&held))),
            },
            _ => (None, Some(draw(&held))),
        };
        self.world.history.note(&format!("{group} on {held:?}: {coming:?} comes, {going:?} goes"));
        let mut delay = || dice.between(0, MAP_DELAY_MS_MAX);
        let voters: Vec<u64> = held.iter().copied().filter(|id| Some(*id) != going).chain(coming).collect();
        let replicas = |going: Option<u64>| {
            voters.iter().chain(&going).map(|id| self.world.nodes[*id as usize - 1].replica()).collect()
        };
        if coming.is_some() {
            self.world.move_replicas(group, replicas(going), &mut delay);
        }
        while !self.propose_voters(group, &voters).await {
            sleep(Duration::from_millis(POLL_MS)).await;
        }
        if going.is_some() {
            self.world.move_replicas(group, replicas(None), &mut delay);
        }
    }

    /// Asks the group's leader to change the voters. Returns whether the group has agreed.
    async fn propose_voters(&self, group: GroupId, voters: &[u64]) -> bool {
        let Some(running) = self.world.leading(group) else { return false };
        let map = self.world.map();
        let (epoch, placed) = (map.shards.epoch, map.shards.epoch_of(group));
        let knows = |id: &u64| {
            let known = self.world.nodes[*id as usize - 1].map.borrow().clone();
            known.is_some_and(|map| map.shards.epoch >= placed)
        };
        // The control leader also waits until the nodes of new replicas know the map, which their heartbeats tell.
        if !voters.iter().all(|id| knows(id) || self.world.has_vote(group, *id) == Some(true)) {
            return false;
        }
        let peers: Vec<Peer> = voters.iter().map(|id| self.world.nodes[*id as usize - 1].peer()).collect();
        let asked = running.replicas.change_members(group, &peers, epoch);
        let patience_ms = {
            let mut patience = self.patience.lock();
            if patience.chance(500) { patience.between(0, IMPATIENT_MS) } else { STEP_MS }
        };
        matches!(timeout(Duration::from_millis(patience_ms), asked).await, Ok(Ok(true)))
    }
}

/// Checks that every group has agreed on exactly the voters in the cluster map. Error: a group has not within `limit`.
pub(crate) async fn check_voters(world: &World, limit: Duration) -> Result<(), String> {
    let deadline = Instant::now() + limit;
    let map = world.map();
    for (group, replicas) in map.shards.groups() {
        let wanted: BTreeSet<u64> = replicas.iter().map(|replica| replica.raft_id.0).collect();
        loop {
            let status = world.leader_of(group).map(|leader| leader.status()).unwrap_or_default();
            if !status.joint && status.voters.keys().eq(&wanted) {
                break;
            }
            if Instant::now() > deadline {
                let GroupStatus { voters, joint, .. } = status;
                return Err(format!("{group} is to have {wanted:?}, and has {:?}, half way: {joint}", voters.keys()));
            }
            sleep(Duration::from_millis(POLL_MS)).await;
        }
    }
    Ok(())
}
