//! Clusters over a simulated network and simulated disks, on a runtime with paused time.

#![allow(clippy::unwrap_used)]

use super::{Kept, Toy};
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_raft::testing::{SimImage, SimLog, SimNetwork};
use phoenixmldb_raft::{GroupError, Groups, GroupsConfig, Peer, RaftGroup, StateFault, Tuning};
use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

pub const GROUP: GroupId = GroupId(16);

#[derive(Clone, Copy)]
pub struct Shape {
    pub nodes: u64,
    pub snapshot_threshold: u64,
    pub max_log_entries: u64,
    pub purge_margin_entries: u64,
    pub log_bytes_max: u64,
    pub sync_ms: (u64, u64),
    /// Without leases, every read barrier asks a quorum, so a leader that is cut off fails it at once.
    pub allows_leases: bool,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            nodes: 3,
            snapshot_threshold: 10_000,
            max_log_entries: 100_000,
            purge_margin_entries: phoenixmldb_raft::limits::PURGE_MARGIN_ENTRIES,
            log_bytes_max: phoenixmldb_raft::limits::LOG_BYTES_MAX,
            sync_ms: (0, 1),
            allows_leases: false,
        }
    }
}

struct Running {
    groups: Arc<Groups>,
    group: RaftGroup,
    /// Set before a crash, so that the errors of its victim do not count as faults.
    dying: Arc<AtomicBool>,
}

pub struct SimNode {
    pub id: u64,
    pub toy: Toy,
    log: SimLog,
    running: Option<Running>,
}

impl SimNode {
    pub fn cut_power(&self) {
        self.log.crash();
    }
}

/// A replica of a node's disk.
pub struct Image {
    log: SimImage,
    state: Kept,
}

/// A cluster with one group. Nodes are named by their place in `nodes`, and their Raft identities begin with 1.
pub struct Sim {
    pub net: Arc<SimNetwork>,
    pub nodes: Vec<SimNode>,
    shape: Shape,
    /// Groups that stopped without a crash.
    pub faults: Arc<Mutex<Vec<String>>>,
}

impl Sim {
    pub async fn start(seed: u64, shape: Shape) -> Self {
        let net = SimNetwork::new(seed);
        let node = |id| {
            let log = SimLog::new(seed ^ id, shape.sync_ms);
            SimNode { id, toy: Toy::default(), log, running: None }
        };
        let nodes = (1..=shape.nodes).map(node).collect();
        let mut sim = Self { net, nodes, shape, faults: Arc::default() };
        for at in 0..sim.nodes.len() {
            sim.restart(at).await;
        }
        let members: BTreeMap<u64, Peer> = (1..=shape.nodes).map(|id| (id, peer(id))).collect();
        for at in 0..sim.nodes.len() {
            sim.group(at).initialize(members.clone()).await.unwrap();
        }
        sim
    }

    pub fn is_up(&self, at: usize) -> bool {
        self.nodes[at].running.is_some()
    }

    pub fn group(&self, at: usize) -> RaftGroup {
        self.nodes[at].running.as_ref().expect("the node is up").group.clone()
    }

    pub fn groups(&self, at: usize) -> Arc<Groups> {
        self.nodes[at].running.as_ref().expect("the node is up").groups.clone()
    }

    /// Kills a node. It loses everything that was not synced or flushed.
    pub async fn crash(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(running) = node.running.take() else { return };
        running.dying.store(true, Ordering::SeqCst);
        self.net.detach(node.id);
        node.log.crash();
        node.toy.cut_power();
        running.groups.shutdown().await;
        node.toy.crash();
    }

    /// Stops a node cleanly. What its state has only in memory is lost all the same.
    pub async fn stop(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(running) = node.running.take() else { return };
        self.net.detach(node.id);
        running.groups.shutdown().await;
        node.toy.crash();
    }

    /// Copies the disk of a node, which may be running.
    pub fn image(&self, at: usize) -> Image {
        Image { log: self.nodes[at].log.image(), state: self.nodes[at].toy.disk() }
    }

    /// Replaces the disk of a node that is down by an older copy.
    pub fn put_back(&self, at: usize, image: Image) {
        self.nodes[at].log.put_back(&image.log);
        self.nodes[at].toy.put_disk(image.state);
    }

    /// Takes the last `entries` entries from the log of a node that is down, or the whole log.
    pub fn lose_log(&self, at: usize, entries: Option<u64>) {
        self.nodes[at].log.lose_writes(entries);
    }

    pub async fn restart(&mut self, at: usize) {
        self.try_restart(at).await.unwrap();
    }

    /// Starts a node that is down. It may refuse to start.
    pub async fn try_restart(&mut self, at: usize) -> Result<(), StateFault> {
        let (shape, net) = (self.shape, self.net.clone());
        let node = &mut self.nodes[at];
        node.log.power_on();
        let dying = Arc::new(AtomicBool::new(false));
        let (asked_to, faults, id) = (dying.clone(), self.faults.clone(), node.id);
        let config = GroupsConfig {
            allows_leases: shape.allows_leases,
            lease_clock: phoenixmldb_raft::testing::runtime_lease_clock(),
            ticker: phoenixmldb_raft::Ticker::start(),
            own: peer(id),
            cluster_id: "sim".to_owned(),
            tuning: Tuning {
                snapshot_threshold: shape.snapshot_threshold,
                max_log_entries: shape.max_log_entries,
                ..Tuning::default()
            },
            purge_margin_entries: shape.purge_margin_entries,
            log_bytes_max: shape.log_bytes_max,
            runtime: tokio::runtime::Handle::current(),
            on_fatal: Arc::new(move |group, reason| {
                if !asked_to.load(Ordering::SeqCst) {
                    faults.lock().push(format!("node {id}, group {group}: {reason}"));
                }
            }),
        };
        let transport = net.transport("sim", id);
        let groups = Groups::new(config, Arc::new(node.log.clone()), transport);
        let group = groups.open_replica(GROUP, Box::new(node.toy.clone()), shape.nodes > 1).await?;
        net.attach(&groups);
        node.running = Some(Running { groups, group, dying });
        Ok(())
    }

    /// Removes the replica from a running node, and opens an empty one.
    pub async fn replace_replica(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let running = node.running.as_mut().expect("the node is up");
        running.groups.remove(GROUP).await.unwrap();
        node.toy = Toy::default();
        running.group = running.groups.open(GROUP, Box::new(node.toy.clone())).await.unwrap();
    }

    /// Makes a running node the only member of the group.
    pub async fn leave_alone(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let running = node.running.as_mut().expect("the node is up");
        running.groups.stop(GROUP).await;
        running.groups.make_only_member(GROUP, &mut node.toy.clone()).await.unwrap();
        running.group = running.groups.open(GROUP, Box::new(node.toy.clone())).await.unwrap();
    }

    /// Waits until a node can prove that it leads, for `limit` at most.
    pub async fn leader_within(&self, limit: Duration) -> Option<usize> {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            for at in (0..self.nodes.len()).filter(|at| self.is_up(*at)) {
                let group = self.group(at);
                if group.leadership().is_some() && group.read_barrier().await.is_ok() {
                    return Some(at);
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        None
    }

    pub async fn leader(&self) -> usize {
        self.leader_within(Duration::from_secs(30)).await.expect("a leader within 30 s")
    }

    /// Proposes a command until it is acknowledged. It may be applied more than once.
    pub async fn write(&self, command: &str) -> usize {
        let deadline = Instant::now() + Duration::from_secs(60);
        while Instant::now() < deadline {
            let at = self.leader().await;
            if self.group(at).propose(Bytes::from(command.to_owned())).await.is_ok() {
                return at;
            }
        }
        panic!("{command} was not acknowledged within 60 s");
    }

    /// Waits until all running nodes have applied the same commands, and returns those.
    pub async fn converged(&self) -> Vec<Bytes> {
        let deadline = Instant::now() + Duration::from_secs(120);
        loop {
            let up = || self.nodes.iter().filter(|node| node.running.is_some());
            let longest = up().max_by_key(|node| node.toy.0.lock().applied.len()).expect("a node is up");
            let applied = longest.toy.0.lock().applied.clone();
            if up().all(|node| node.toy.0.lock().applied == applied) {
                return applied;
            }
            if Instant::now() > deadline {
                let lengths: Vec<_> = up().map(|node| (node.id, node.toy.0.lock().applied.len())).collect();
                let states: Vec<_> =
                    (0..self.nodes.len()).filter(|at| self.is_up(*at)).map(|at| self.group(at).status()).collect();
                panic!("no convergence within 120 s: {lengths:?} {states:?} {:?}", self.faults.lock());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub fn assert_no_faults(&self) {
        assert!(self.faults.lock().is_empty(), "{:?}", self.faults.lock());
    }
}

pub fn peer(id: u64) -> Peer {
    Peer { raft_id: id, name: format!("node{id}"), address: format!("node{id}:0") }
}

/// Lets `ms` milliseconds of simulated time pass.
pub async fn pass(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

/// Whether this is an answer that a replica without a quorum may give.
pub fn is_without_quorum<T>(answer: &Result<T, GroupError>) -> bool {
    matches!(answer, Err(GroupError::NoQuorum | GroupError::NotLeader { .. }))
}
