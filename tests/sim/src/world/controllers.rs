//! The simulated control plane: the real cluster state behind a Raft group of its own, at first on the first nodes.
//!
//! ```text
//!  leader: form, register, place, votes ─► log ─► ClusterState on each controller ◄── every node asks one after the other,
//!  members: move ────────────────────────►                                            takes newer maps, and opens or gives up
//!                                                                                     its controller
//! ```
//!
//! Controllers talk over the simulated network here, and over gRPC in production.

use super::config::{containers, indexes};
use super::control_votes::change_controllers;
use super::index_builds::complete_indexes;
use super::{Node, Running, World};
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_placement::{PlacementNode, clock_voters, place};
use phoenixmldb_raft::testing::SimLog;
use phoenixmldb_raft::{CommittedEntry, RaftGroup, ReplicatedState, SnapshotReader, StateFault};
use phoenixmldb_state::{ClusterState, Command, apply};
use phoenixmldb_types::{
    CallId, ClusterId, ClusterMap, ContainerName, GroupId, MapContainer, MapNode, RaftId, Settings, ShardId,
    ShardKeyPath,
};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The first nodes found the control group. Later its votes move to others.
pub const CONTROLLERS: u64 = 3;

/// Time between two rounds of the leader, and between two requests of a node for a newer map, in milliseconds.
const PULSE_MS: u64 = 150;

/// Longest wait for an answer of a controller, in milliseconds.
const ANSWER_MS: u64 = 2_000;

/// The disk of a controller: the log position, and the state at that position.
pub type ControllerDisk = Arc<Mutex<Option<(Bytes, Vec<u8>)>>>;

pub struct Controller {
    group: RaftGroup,
    /// The state that the controller has applied.
    pub state: watch::Receiver<Arc<ClusterState>>,
    /// The node has lost its vote.
    has_ended: AtomicBool,
}

struct ControllerState {
    disk: (ControllerDisk, SimLog),
    state: ClusterState,
    position: Option<Bytes>,
    published: watch::Sender<Arc<ClusterState>>,
}

impl ControllerState {
    fn change(&mut self, bytes: &[u8]) -> Result<(), StateFault> {
        let command = Command::from_bytes(bytes).map_err(|error| StateFault::new("reading a command", error))?;
        apply(&mut self.state, &command);
        self.state.check().map_err(|rule| StateFault::new("checking the state of the control plane", rule))
    }

    fn load(&mut self, state: &[u8], position: Bytes) -> Result<(), StateFault> {
        self.state = ClusterState::from_bytes(state).map_err(|error| StateFault::new("reading a snapshot", error))?;
        self.position = Some(position);
        self.published.send_replace(Arc::new(self.state.clone()));
        Ok(())
    }
}

impl ReplicatedState for ControllerState {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        Ok(self.position.clone())
    }

    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault> {
        for entry in entries {
            self.change(&entry.command)?;
        }
        self.position = Some(position);
        self.published.send_replace(Arc::new(self.state.clone()));
        Ok(vec![Bytes::new(); entries.len()])
    }

    fn flush(&mut self) -> Result<(), StateFault> {
        let (kept, log) = &self.disk;
        if !log.is_writable() {
            return Err(StateFault::new("writing the state of the control plane", "the disk has no room or no power"));
        }
        *kept.lock() = self.position.clone().map(|position| (position, self.state.to_bytes()));
        Ok(())
    }

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        Ok(Box::new(vec![Bytes::from(self.state.to_bytes())].into_iter()))
    }

    fn install(&mut self, mut chunks: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault> {
        let mut state = Vec::new();
        while let Some(chunk) = chunks.next_chunk()? {
            state.extend_from_slice(&chunk);
        }
        self.load(&state, position)?;
        self.flush()
    }
}

impl Controller {
    /// Opens the controller of a node that has just started, or gets a vote.
    async fn open(world: &World, at: usize, running: &Running) -> Result<Self, StateFault> {
        let node = &world.nodes[at];
        let (published, state) = watch::channel(Arc::default());
        let disk = (node.controller.clone(), node.log.clone());
        let mut machine = ControllerState { disk, state: ClusterState::default(), position: None, published };
        let kept = node.controller.lock().clone();
        if let Some((position, state)) = kept {
            machine.load(&state, position)?;
        }
        let group = running.groups.open_copy(GroupId::CONTROL, Box::new(machine), true).await?;
        // Whoever knows the map has it from a group that was founded before.
        if node.map.borrow().is_none() {
            let members = world.nodes.iter().take(CONTROLLERS as usize).map(|node| (node.id, node.peer())).collect();
            group.initialize(members).await.map_err(|error| StateFault::new("starting the control group", error))?;
        }
        Ok(Self { group, state, has_ended: AtomicBool::default() })
    }

    /// Does the leader's duties until the simulation ends, or the node loses its vote.
    async fn lead(self: Arc<Self>, world: Weak<World>) {
        loop {
            sleep(Duration::from_millis(PULSE_MS)).await;
            let Some(world) = world.upgrade().filter(|_| !self.has_ended.load(Ordering::Relaxed)) else { return };
            let state = self.state.borrow().clone();
            if let Some(map) = state.map() {
                world.adopt_map(map);
            }
            if self.group.leadership().is_none() {
                continue;
            }
            for command in duties(&world, &state) {
                let proposed = self.group.propose(Bytes::from(command.to_bytes()));
                drop(timeout(Duration::from_millis(ANSWER_MS), proposed).await);
            }
            change_controllers(&world, &self.group, Duration::from_millis(ANSWER_MS), &state).await;
        }
    }
}

/// The commands that are still missing until the cluster is formed.
fn duties(world: &World, state: &ClusterState) -> Vec<Command> {
    let now_ms = 0;
    let config = world.config;
    if state.identity.is_none() {
        let cluster_id = ClusterId::parse("sim").expect("a checked name");
        let copies = u32::try_from(config.copies).unwrap_or(u32::MAX);
        let settings = Settings { shard_count: config.shards, replication_factor: copies, ..Settings::default() };
        return vec![Command::Form { cluster_id, incarnation: "sim".to_owned(), settings, now_ms }];
    }
    let missing = world.nodes.iter().filter(|node| node.is_used() && !state.nodes.contains_key(&node.name));
    let register = |node: &Node| {
        let node = MapNode { controller: node.id <= CONTROLLERS, ..node.registration() };
        Command::Register { node, version: String::new(), now_ms }
    };
    let mut commands: Vec<Command> = missing.map(register).collect();
    // One container at a time, because the simulation relies on their numbers.
    if let Some((name, path)) = containers().into_iter().find(|(name, _)| !state.containers.contains_key(name)) {
        commands.push(create(name, path, None));
    }
    let shards: Vec<ShardId> = state.shards.shards.iter().map(|shard| shard.id).collect();
    let containers: Vec<MapContainer> = state.containers.values().cloned().collect();
    let all = complete_indexes(world, &containers, &shards);
    // Without indexes, this is the command by which the real leader raises the cluster generation.
    let known_by_all = world.generation_of_nodes();
    if !all.is_empty() || state.cluster_generation() < known_by_all {
        commands.push(Command::CompleteIndexes { all, known_by_all, now_ms });
    }
    if commands.is_empty() && !state.shards.is_formed() {
        let nodes: Vec<PlacementNode> = state.data_nodes().map(PlacementNode::from).collect();
        if let Ok(shards) = place(config.shards, state.settings.replication_factor, &nodes) {
            let clock = clock_voters(state.settings.replication_factor, &nodes, &shards);
            commands.push(Command::Place { shards, clock, now_ms });
        }
    }
    commands
}

/// The map, for a disk that is registered. Others do not learn it.
fn map_for(state: &ClusterState, disk: u64) -> Option<ClusterMap> {
    state.by_raft_id(RaftId(disk)).and_then(|_| state.map())
}

/// Opens the controller of a node that gets a vote, and gives up that of a node that has none any more. The rule is that of
/// `own_controller.rs` in the control plane.
async fn follow_votes(world: &Arc<World>, at: usize) -> Result<(), StateFault> {
    let (node, Some(running)) = (&world.nodes[at], world.running(at)) else { return Ok(()) };
    let is_to_vote = match node.map.borrow().as_deref() {
        Some(map) => map.nodes.iter().find(|known| known.raft_id.0 == node.id).map(|known| known.controller),
        None => (node.id <= CONTROLLERS).then_some(true),
    };
    match (is_to_vote, running.controller()) {
        (Some(true), None) => {
            let opened = Arc::new(Controller::open(world, at, &running).await?);
            *running.controller.lock() = Some(opened.clone());
            running.tasks.lock().push(tokio::spawn(opened.lead(Arc::downgrade(world))));
        }
        (Some(false), Some(controller)) => {
            controller.has_ended.store(true, Ordering::Relaxed);
            *running.controller.lock() = None;
            running.groups.remove(GroupId::CONTROL).await?;
            *node.controller.lock() = None;
        }
        _ => {}
    }
    Ok(())
}

/// Asks one node after the other for a newer map, which controllers have, and follows it, until the simulation ends. Error: the
/// copy of the control group cannot be opened or given up.
pub(crate) async fn follow(world: Weak<World>, at: usize) -> Result<(), StateFault> {
    for turn in at.. {
        let Some(world) = world.upgrade() else { break };
        follow_votes(&world, at).await?;
        let (own, places) = (&world.nodes[at], world.places());
        let asked = places[turn % places.len()];
        let known = own.map.borrow().as_ref().map_or(0, |map| map.version);
        let ask = async {
            world.network.travel(own.id, world.nodes[asked].id).await;
            let state = world.running(asked)?.controller()?.state.borrow().clone();
            world.network.travel(world.nodes[asked].id, own.id).await;
            if state.version > known { map_for(&state, own.id) } else { None }
        };
        if let Ok(Some(map)) = timeout(Duration::from_millis(ANSWER_MS), ask).await {
            own.offer_map(&Arc::new(map));
        }
        drop(world);
        sleep(Duration::from_millis(PULSE_MS)).await;
    }
    Ok(())
}

/// Longest wait for one answer with a map, in milliseconds. A client's attempt has time for several.
const REFRESH_MS: u64 = 400;

/// Gets the newest map from the control leader for a node. Repeats that until it succeeds: production gives up after a
/// while, but the clients of the simulation give up earlier.
pub(crate) async fn refresh(world: &World, at: usize) {
    let own = world.nodes[at].id;
    loop {
        let ask = async {
            let leading = world.leading(GroupId::CONTROL)?;
            let leader = leading.groups.config().own.raft_id;
            world.network.travel(own, leader).await;
            let control = leading.controller()?;
            control.group.read_barrier().await.ok()?;
            let state = control.state.borrow().clone();
            world.network.travel(leader, own).await;
            map_for(&state, own)
        };
        if let Ok(Some(map)) = timeout(Duration::from_millis(REFRESH_MS), ask).await {
            return world.nodes[at].offer_map(&Arc::new(map));
        }
        sleep(Duration::from_millis(PULSE_MS)).await;
    }
}

/// Creates or deletes a container. Repeats that until it succeeds.
pub(crate) async fn change_container(world: &World, name: &ContainerName, there: bool, call_id: Option<CallId>) {
    let command = match there {
        true => create(name.clone(), None, call_id),
        false => Command::DeleteContainer { name: name.clone(), if_exists: true, call_id, now_ms: 0 },
    };
    propose_until(world, &command, |state| state.containers.contains_key(name) == there).await;
}

fn create(name: ContainerName, shard_key_path: Option<ShardKeyPath>, call_id: Option<CallId>) -> Command {
    let (strip_whitespace, indexes, if_not_exists) = (false, indexes(), true);
    Command::CreateContainer { name, strip_whitespace, shard_key_path, indexes, if_not_exists, call_id, now_ms: 0 }
}

/// Proposes a command until the state has the wanted property.
pub(crate) async fn propose_until(world: &World, command: &Command, holds: impl Fn(&ClusterState) -> bool) {
    loop {
        let leading = world.leading(GroupId::CONTROL);
        if let Some(control) = leading.and_then(|running| running.controller()) {
            let proposed = control.group.propose(Bytes::from(command.to_bytes()));
            let answer = timeout(Duration::from_millis(ANSWER_MS), proposed).await;
            // An answer proves that the controller has applied everything before the command.
            let state = control.state.borrow().clone();
            if let (Ok(Ok(_)), Some(map), true) = (answer, state.map(), holds(&state)) {
                return world.adopt_map(map);
            }
        }
        sleep(Duration::from_millis(PULSE_MS)).await;
    }
}
