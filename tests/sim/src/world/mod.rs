//! A simulated cluster in one process: the production data node and control plane, on simulated networks, disks and clocks.
//!
//! ```text
//!  client ─► client port ─► DataNode ── SimNetwork ──► DataNode ─► RaftGroup ─► SimLog (raftdb), SimEngine (datadb)
//!                           (any node)  delays, losses  (leader)     └── SimNetwork ──► other replicas
//! ```
//!
//! Only the disks and the interfaces to the network are simulated. A crash is a power cut: it loses
//! everything that was not synced to the log or flushed to the state.

mod checked_clock;
mod client_port;
pub mod clock;
mod config;
mod connection;
mod control_plane;
pub mod controllers;
mod disks;
mod engine;
mod index_builds;
mod lost_disks;
mod lost_logs;
mod map;
mod peer_port;
mod peer_stream;
mod process;
mod site_link;

pub use config::{CONTAINER, ClusterConfig, FIRST_SITE};
pub(crate) use config::{CONTROLLERS, KEYED_CONTAINER, LISTS_CONTAINER};
pub(crate) use disks::DiskCopy;
pub(crate) use index_builds::complete_indexes;

use crate::history::History;
use crate::invariants::clock::Grants;
use clock::SimClock;
use config::{cluster_map, containers, indexes, node_name};
use controllers::{ControlRole, SimStateFile};
use parking_lot::Mutex;
use peer_port::{Caller, SimDialer};
use phoenixmldb_controller::Controller;
use phoenixmldb_controller::link::ControlClient;
use phoenixmldb_http::HttpApi;
use phoenixmldb_node::DataNode;
use phoenixmldb_node::replicas::Replicas;
use phoenixmldb_node::timestamps::Timestamps;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::local::DataServices;
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::testing::{SimLog, SimNetwork};
use phoenixmldb_raft::{Groups, Peer, RaftGroup};
use phoenixmldb_store::MemoryKv;
use phoenixmldb_types::generation::BASELINE_GENERATION;
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{
    ClusterMap, ContainerChange, ContainerOptions, ControlRequest, GENERATION, GroupId, NodeName, RaftId, Settings,
};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::service::Routes;

/// Longest time until a node learns of a new map, in milliseconds.
pub const MAP_DELAY_MS_MAX: u64 = 1_500;

/// Longest sync of a disk in a third of the seeds, in milliseconds.
const SLOW_SYNC_MS_MAX: u64 = 30;

/// Longest time until the cluster is formed, in simulated milliseconds.
const FORMING_MS_MAX: u64 = 30_000;

/// True for a quarter of the seeds, with both isolation levels among them.
fn is_upgraded_midway(seed: u64) -> bool {
    matches!(seed % 8, 3 | 6)
}

/// The process of a node.
pub struct Running {
    pub groups: Arc<Groups>,
    pub node: DataNode,
    /// This and the next two are parts of `node`, for scenarios and invariants. Clients use [`crate::api`].
    pub replicas: Arc<Replicas>,
    pub timestamps: Timestamps,
    pub coordinator: QueryCoordinator,
    /// The map that the process uses.
    pub map: watch::Receiver<Option<Arc<ClusterMap>>>,
    control: Option<ControlRole>,
    peer_services: Routes,
    client_services: Routes,
    local_services: DataServices,
    http: OnceLock<Arc<HttpApi>>,
    tasks: Vec<JoinHandle<()>>,
    link_task: Option<JoinHandle<()>>,
    dying: Arc<AtomicBool>,
    has_ended: watch::Sender<bool>,
}

impl Running {
    /// `None` while the node has no vote in the control group.
    #[must_use]
    pub fn controller(&self) -> Option<Arc<Controller>> {
        self.control.as_ref()?.controller.get()
    }
}

/// A node with a certain disk: its clock, and its process if it runs.
pub struct Node {
    /// How long calls to its shards wait before they are served, as on a busy node. Heartbeats are not delayed.
    pub shard_call_delay_ms: AtomicU64,
    pub name: NodeName,
    /// The Raft identity of the disk, which is also the address in the network.
    pub id: u64,
    /// False before the first start, and after the disk was lost.
    is_used: AtomicBool,
    pub clock: Arc<SimClock>,
    pub log: SimLog,
    /// The cluster map on the node's disk.
    pub map: watch::Sender<Option<Arc<ClusterMap>>>,
    /// Storing a newer map fails, so the node goes on with the one that it has.
    pub(crate) keeps_its_map: AtomicBool,
    controller: Arc<SimStateFile>,
    /// Why the control plane does not accept the node.
    pub refusal: Mutex<Option<PublicError>>,
    pub(crate) datadb: Mutex<Arc<MemoryKv>>,
    /// A file of the database fails its checksum, until the scrub erases the database.
    pub has_damaged_file: Arc<AtomicBool>,
    running: Mutex<Option<Arc<Running>>>,
    /// Held while the process is started or stopped.
    process_lock: tokio::sync::Mutex<()>,
}

pub struct World {
    pub config: ClusterConfig,
    pub network: Arc<SimNetwork>,
    /// The id of a node is its index plus one. With a control plane, each node is there a second time, for the day on which it
    /// loses its disk. The spare nodes come last.
    pub nodes: Vec<Node>,
    /// Calls the control plane, if there is one.
    pub operator: ControlClient,
    /// Processes that have been started.
    boots: AtomicU64,
    /// Replicas that have left a node.
    pub(crate) moved_replicas: AtomicU64,
    /// Votes in the control group that have left a node.
    pub(crate) moved_votes: AtomicU64,
    pub(crate) lost_disks: AtomicU64,
    /// Faults of groups and databases on nodes that were not killed.
    pub faults: Arc<Mutex<Vec<String>>>,
    pub history: Arc<History>,
    /// All timestamps that were given out.
    pub grants: Grants,
    /// When the last delayed request arrives that nobody waits for.
    late_requests_until: Mutex<Instant>,
    /// The gRPC calls that nodes have opened, by path.
    opened_calls: Mutex<std::collections::BTreeMap<String, u64>>,
    /// The calls of data nodes to each other, also those on lasting streams.
    pub shard_calls: AtomicU64,
    /// The messages on lasting streams, in both directions.
    pub stream_messages: Arc<AtomicU64>,
    /// Snapshots that were installed by processes which have ended.
    installed: AtomicU64,
    /// Held while an old disk catches up, and without a control plane while replicas move. A node that has lost its vote and does not know it yet
    /// could elect a leader together with the old disk.
    pub(crate) moving: Arc<tokio::sync::Mutex<()>>,
    /// A node has lost its write-ahead log and has not caught up yet.
    is_log_lost: AtomicBool,
    /// Write-ahead logs that were deleted or cut short.
    pub(crate) lost_logs: AtomicU64,
    /// A disk went back in time, and it is not known that its node has caught up everywhere. Until the end no disk may be lost.
    is_in_doubt: AtomicBool,
    /// The generation that all nodes understand. In some seeds it rises midway, as in a rolling upgrade.
    generation: AtomicU32,
    /// The newest cluster map.
    agreed: Mutex<Option<Arc<ClusterMap>>>,
    /// The data directories, with the few files that nodes keep outside their databases.
    folder: tempfile::TempDir,
    site_link: OnceLock<site_link::SiteLink>,
    seed: u64,
}

impl Node {
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// The node as a member of a Raft group.
    #[must_use]
    pub fn peer(&self) -> Peer {
        Peer { raft_id: self.id, name: self.name.to_string(), address: format!("{}:5433", self.name) }
    }

    /// The node as the holder of a replica.
    #[must_use]
    pub fn replica(&self) -> Replica {
        Replica { node: self.name.clone(), raft_id: RaftId(self.id) }
    }
}

impl World {
    /// Starts a cluster with all nodes. Needs a runtime with one thread and paused time.
    pub async fn start(seed: u64, config: ClusterConfig, history: Arc<History>) -> Arc<Self> {
        let network = SimNetwork::new(seed);
        let config = config.for_seed(seed);
        let map = (!config.controllers).then(|| Arc::new(cluster_map(config, config.cluster_settings(seed))));
        // With a slow disk, a power cut loses more.
        let sync_ms = if seed.is_multiple_of(3) { (0, SLOW_SYNC_MS_MAX) } else { (0, 2) };
        let disk = |id: u64| {
            let log = SimLog::new(seed ^ (id << 8), sync_ms);
            // The first call makes the log record its writes.
            drop(log.journal());
            log
        };
        let node = |id: u64| {
            let log = disk(id);
            Node {
                name: node_name(if id > config.nodes { id - config.nodes } else { id }),
                id,
                is_used: AtomicBool::new(id <= config.nodes),
                clock: Arc::default(),
                controller: Arc::new(SimStateFile { content: Mutex::default(), disk: log.clone() }),
                log,
                map: watch::Sender::new(map.clone()),
                keeps_its_map: AtomicBool::new(false),
                refusal: Mutex::default(),
                shard_call_delay_ms: AtomicU64::new(0),
                datadb: Mutex::default(),
                has_damaged_file: Arc::default(),
                running: Mutex::default(),
                process_lock: tokio::sync::Mutex::default(),
            }
        };
        let disks = if config.controllers { 2 * config.nodes + config.spare_nodes } else { config.nodes };
        let nodes = (1..=disks).map(node).collect();
        let world = Arc::new_cyclic(|world| Self {
            config,
            network,
            nodes,
            operator: controllers::client(SimDialer { world: world.clone(), caller: Caller::Operator }, config, 0, 0),
            boots: AtomicU64::new(0),
            moved_replicas: AtomicU64::new(0),
            moved_votes: AtomicU64::new(0),
            lost_disks: AtomicU64::new(0),
            faults: Arc::default(),
            history,
            grants: Grants::default(),
            late_requests_until: Mutex::new(Instant::now()),
            opened_calls: Mutex::default(),
            shard_calls: AtomicU64::new(0),
            stream_messages: Arc::default(),
            installed: AtomicU64::new(0),
            moving: Arc::default(),
            is_log_lost: AtomicBool::new(false),
            lost_logs: AtomicU64::new(0),
            is_in_doubt: AtomicBool::new(false),
            generation: AtomicU32::new(if config.controllers && is_upgraded_midway(seed) {
                BASELINE_GENERATION
            } else {
                GENERATION
            }),
            agreed: Mutex::new(map),
            folder: tempfile::tempdir().expect("the simulation may write to the folder for temporary files"),
            site_link: OnceLock::new(),
            seed,
        });
        for at in 0..world.nodes.len() {
            world.boot(at).await;
        }
        if config.controllers
            && tokio::time::timeout(Duration::from_millis(FORMING_MS_MAX), world.form()).await.is_err()
        {
            world.history.violation("recovery", format!("no cluster is formed within {FORMING_MS_MAX} ms"));
        }
        world
    }

    /// Waits until the control plane has placed the shards, and creates the containers.
    async fn form(&self) {
        let until_all_have = async |has: &(dyn Fn(&ClusterMap) -> bool + Sync)| {
            for at in self.places() {
                drop(self.nodes[at].map.subscribe().wait_for(|map| map.as_deref().is_some_and(has)).await);
            }
        };
        until_all_have(&|map| map.shards.is_formed() && map.generation >= self.generation_of_nodes()).await;
        if self.config.site != FIRST_SITE {
            return;
        }
        let pause = || tokio::time::sleep(Duration::from_millis(100));
        for (name, shard_key_path) in containers() {
            let options = ContainerOptions { shard_key_path, indexes: indexes(), ..ContainerOptions::default() };
            let create =
                ControlRequest::container(&name, ContainerChange::Create { options, if_not_exists: true }, None);
            while self.operator.call(create.clone()).await.is_err() {
                pause().await;
            }
        }
        until_all_have(&|map| map.containers.len() == containers().len()).await;
    }

    fn settings(&self) -> Settings {
        self.config.cluster_settings(self.seed)
    }

    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    pub(crate) fn generation_of_nodes(&self) -> u32 {
        self.generation.load(Ordering::Relaxed)
    }

    /// Ends a rolling upgrade, so that the control leader raises the cluster generation.
    pub(crate) fn finish_upgrade(&self) {
        if self.generation.swap(GENERATION, Ordering::Relaxed) < GENERATION {
            self.history.note("all nodes are upgraded");
        }
    }

    /// Whether a node's process runs.
    #[must_use]
    pub fn is_up(&self, at: usize) -> bool {
        self.nodes[at].running.lock().is_some()
    }

    /// Whether a node's process is about to end after a failed write.
    #[must_use]
    pub fn is_ending(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        let is_dying = |running: &Arc<Running>| running.dying.load(Ordering::SeqCst);
        node.log.broken_for().is_some() || node.running.lock().as_ref().is_some_and(is_dying)
    }

    /// The process of a node. `None`: the node is down.
    #[must_use]
    pub fn running(&self, at: usize) -> Option<Arc<Running>> {
        self.nodes[at].running.lock().clone()
    }

    /// The first process that runs.
    #[must_use]
    pub(crate) fn first_running(&self) -> Option<Arc<Running>> {
        (0..self.nodes.len()).find_map(|at| self.running(at))
    }

    /// Like [`World::running`], by the node's name.
    #[must_use]
    pub fn running_named(&self, name: &NodeName) -> Option<Arc<Running>> {
        self.named(name)?.running.lock().clone()
    }

    /// The node with this name, and the disk that it has now.
    fn named(&self, name: &NodeName) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == *name && node.is_used())
    }

    /// The place of the node that has this name now.
    #[must_use]
    pub fn place_of(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name.as_str() == name && node.is_used())
    }

    fn place_of_address(&self, address: &str) -> Option<usize> {
        self.place_of(address.split_once(':')?.0)
    }

    /// A request that nobody waits for will arrive after this time.
    pub(crate) fn expect_late_request(&self, time: Duration) {
        let mut until = self.late_requests_until.lock();
        *until = (*until).max(Instant::now() + time);
    }

    /// Waits until all such requests have arrived. The checks of the final state begin with this.
    pub(crate) async fn late_requests_arrived(&self) {
        let until = *self.late_requests_until.lock();
        tokio::time::sleep_until(until).await;
    }

    #[must_use]
    pub fn address(&self, name: &NodeName) -> u64 {
        self.named(name).map_or(0, |node| node.id)
    }

    /// The process that leads a group. If several nodes believe that they lead, it is the one with the newest term.
    #[must_use]
    pub fn leading(&self, group: GroupId) -> Option<Arc<Running>> {
        let running = (0..self.nodes.len()).filter_map(|at| self.running(at));
        let led = running.filter_map(|running| Some((running.groups.get(group)?.leadership()?.term, running)));
        led.max_by_key(|(term, _)| *term).map(|(_, running)| running)
    }

    /// The leader's replica of a group.
    #[must_use]
    pub fn leader_of(&self, group: GroupId) -> Option<RaftGroup> {
        self.leading(group)?.groups.get(group)
    }
}
