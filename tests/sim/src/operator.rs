//! An operator who keeps the control plane busy during faults, with the calls behind the commands of the CLI. The control
//! leader decides what moves.
//!
//! The operator rebuilds every lost disk, and brings a removed node back with an empty one.

use crate::world::World;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{RebalanceRequest, TransferLeadershipRequest};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::{NodeName, RaftId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// Pause between two commands, in milliseconds.
const PAUSE_MS: (u64, u64) = (200, 3_000);

/// Time after which a removal is canceled or a maintenance ends, in milliseconds. About half of the removals finish.
const PATIENCE_MS: (u64, u64) = (100, 8_000);

/// Time for which the control plane must have nothing to do at the end, in milliseconds: several of its rounds.
const SETTLED_MS: u64 = 2_500;

/// Time between two looks, in milliseconds.
const POLL_MS: u64 = 250;

pub(crate) struct Operator {
    world: Arc<World>,
    stop: Arc<AtomicBool>,
    dice: Dice,
}

impl Operator {
    pub(crate) fn new(world: Arc<World>, stop: Arc<AtomicBool>) -> Self {
        Self { dice: Dice::new(world.seed() ^ 0x70_7e), world, stop }
    }

    /// Gives commands until `stop` is set, and then waits until `splitter` has ended and the control plane has nothing
    /// left to do.
    pub(crate) async fn run(mut self, splitter: JoinHandle<()>) {
        while !self.stop.load(Ordering::Relaxed) {
            self.wait(PAUSE_MS).await;
            let at = self.world.any_place(&mut self.dice);
            let name = self.world.nodes[at].name.clone();
            match self.dice.between(0, 7) {
                0..=3 => self.remove(at).await,
                4 => self.maintain(&name).await,
                5 => self.command("rebalance", self.world.operator.rebalance(&RebalanceRequest::default())).await,
                kind => {
                    let to = name.to_string();
                    let request = TransferLeadershipRequest {
                        to,
                        all_shards: kind == 6,
                        pin_ms: Some(2_000),
                        shards: Vec::new(),
                    };
                    self.command(&format!("transfer to {name}"), self.world.operator.transfer(request)).await;
                }
            }
        }
        let mut busy_at = Instant::now();
        while busy_at.elapsed() < Duration::from_millis(SETTLED_MS) {
            self.look_after_disks().await;
            if !splitter.is_finished() || !self.world.is_settled() || !self.world.has_all_nodes() {
                busy_at = Instant::now();
            }
        }
    }

    /// Commands wait while a disk is being rolled back.
    async fn command<T>(&self, what: &str, call: impl Future<Output = Result<T, PublicError>>) {
        self.is_accepted(what, call).await;
    }

    async fn is_accepted<T>(&self, what: &str, call: impl Future<Output = Result<T, PublicError>>) -> bool {
        drop(self.world.moving.lock().await);
        let answer = call.await;
        let outcome = answer.as_ref().map_or_else(|error| &*error.message, |_| "accepted");
        self.world.history.note(&format!("operator: {what}: {outcome}"));
        answer.is_ok()
    }

    async fn wait(&mut self, (least_ms, most_ms): (u64, u64)) {
        let until = Instant::now() + Duration::from_millis(self.dice.between(least_ms, most_ms));
        while Instant::now() < until && !self.stop.load(Ordering::Relaxed) {
            self.look_after_disks().await;
        }
    }

    /// Takes one look, after a pause.
    async fn look_after_disks(&self) {
        sleep(Duration::from_millis(POLL_MS)).await;
        let map = self.world.map();
        for at in self.world.places() {
            if map.removed.contains(&RaftId(self.world.nodes[at].id)) {
                self.world.history.note(&format!("{} is removed, and joins again", self.world.nodes[at].name));
                self.world.empty_disk(at).await;
            }
        }
        for node in self.world.lost().filter(|node| self.world.is_member(node)) {
            let name = node.name.as_str();
            let is_down = |state: Arc<phoenixmldb_state::ClusterState>| {
                state.nodes.get(&node.name).is_some_and(|known| known.state == phoenixmldb_state::NodeState::Down)
            };
            if self.world.control_state().is_some_and(is_down) {
                self.command(&format!("rebuild {name}"), self.world.operator.replace_disk(name)).await;
            }
        }
    }

    async fn remove(&mut self, at: usize) {
        let world = self.world.clone();
        if !world.has_spare_disk(at) || !world.has_all_nodes() {
            return;
        }
        let node = &world.nodes[at];
        let name = node.name.as_str();
        if self.is_accepted(&format!("remove {name}"), world.operator.remove(name, false)).await {
            self.wait(PATIENCE_MS).await;
        }
        // Also after an error, because the command may have been carried out.
        while world.is_member(node)
            && !self.is_accepted(&format!("keep {name}"), world.operator.remove(name, true)).await
        {
            self.look_after_disks().await;
        }
    }

    async fn maintain(&mut self, name: &NodeName) {
        let world = self.world.clone();
        let nodes = [name.to_string()];
        if self.is_accepted(&format!("drain {name}"), world.operator.set_maintenance(&nodes, true)).await {
            self.wait(PATIENCE_MS).await;
        }
        let is_known = || world.map().node(name).is_some();
        while is_known()
            && !self.is_accepted(&format!("resume {name}"), world.operator.set_maintenance(&nodes, false)).await
        {
            self.look_after_disks().await;
        }
    }
}
