//! A simple replicated state, and clusters of nodes in one process, connected by gRPC on loopback.

#![allow(unreachable_pub, missing_docs, dead_code, clippy::unwrap_used)]

pub mod sim;

use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_raft::{
    Addresses, CommittedEntry, Groups, GroupsConfig, LogEngine, MemoryLog, Peer, RaftGroup, ReplicatedState,
    SnapshotReader, StateFault, Timing, Tuning, rpc,
};
use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;

/// Keeps every applied command in order. The test holds it, so it survives a restart of its node.
#[derive(Clone, Default)]
pub struct Toy(pub Arc<Mutex<ToyInner>>);

/// Applied commands, and the position after them.
pub type Kept = (Vec<Bytes>, Option<Bytes>);

#[derive(Default)]
pub struct ToyInner {
    pub applied: Vec<Bytes>,
    pub position: Option<Bytes>,
    flushed: Kept,
    unpowered: bool,
}

impl Toy {
    pub fn cut_power(&self) {
        self.0.lock().unpowered = true;
    }

    /// Loses what was not flushed.
    pub fn crash(&self) {
        let mut inner = self.0.lock();
        (inner.applied, inner.position) = inner.flushed.clone();
        inner.unpowered = false;
    }

    pub fn disk(&self) -> Kept {
        self.0.lock().flushed.clone()
    }

    /// Replaces the disk of a node that is down.
    pub fn put_disk(&self, kept: Kept) {
        self.0.lock().flushed = kept;
        self.crash();
    }

    /// The number of commands that have to be applied again after a crash.
    pub fn unflushed(&self) -> usize {
        let inner = self.0.lock();
        inner.applied.len() - inner.flushed.0.len()
    }
}

impl ReplicatedState for Toy {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        Ok(self.0.lock().position.clone())
    }

    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault> {
        let mut inner = self.0.lock();
        inner.position = Some(position);
        let mut replies = Vec::new();
        for entry in entries {
            assert_ne!(entry.command, Bytes::from_static(PANIC), "as asked");
            inner.applied.push(entry.command.clone());
            replies.push(Bytes::from(inner.applied.len().to_string()));
        }
        Ok(replies)
    }

    fn flush(&mut self) -> Result<(), StateFault> {
        let mut inner = self.0.lock();
        if inner.unpowered {
            return Err(StateFault::new("flushing", "the power is off"));
        }
        inner.flushed = (inner.applied.clone(), inner.position.clone());
        Ok(())
    }

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        Ok(Box::new(self.0.lock().applied.clone().into_iter()))
    }

    fn install(&mut self, mut chunks: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault> {
        let mut applied = Vec::new();
        while let Some(chunk) = chunks.next_chunk()? {
            applied.push(chunk);
        }
        let mut inner = self.0.lock();
        (inner.applied, inner.position) = (applied, Some(position));
        drop(inner);
        self.flush()
    }
}

/// The state panics when it applies this command.
pub const PANIC: &[u8] = b"panic";

pub struct Node {
    pub peer: Peer,
    /// Where this node looks for the others.
    pub addresses: Addresses,
    pub groups: Arc<Groups>,
    pub toys: BTreeMap<GroupId, Toy>,
    pub log: Arc<dyn LogEngine>,
    server: tokio::task::JoinHandle<()>,
    port: Port,
}

/// A port that stays bound while its node is down, so that the system gives it to nobody else.
pub struct Port(TcpSocket);

fn bound(address: SocketAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(address).unwrap();
    socket
}

pub struct Settings {
    pub snapshot_threshold: u64,
    pub max_log_entries: u64,
    pub cluster_id: &'static str,
    pub timing: Timing,
}

impl Default for Settings {
    fn default() -> Self {
        let timing = Timing { election_timeout_min_ms: 300, election_timeout_max_ms: 600, heartbeat_ms: 100 };
        Self { snapshot_threshold: 10_000, max_log_entries: 100_000, cluster_id: "test", timing }
    }
}

impl Node {
    pub async fn start(id: u64, port: Option<Port>, log: Arc<dyn LogEngine>, settings: &Settings) -> Self {
        let port = port.unwrap_or_else(|| Port(bound(([127, 0, 0, 1], 0).into())));
        let listener = bound(port.0.local_addr().unwrap()).listen(128).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let peer = Peer { raft_id: id, name: format!("node{id}"), address };
        let runtime = tokio::runtime::Handle::current();
        let config = GroupsConfig {
            allows_leases: false,
            lease_clock: Arc::new(phoenixmldb_raft::host::boot_time),
            ticker: phoenixmldb_raft::Ticker::start(),
            own: peer.clone(),
            cluster_id: settings.cluster_id.to_owned(),
            tuning: Tuning {
                timing: settings.timing,
                snapshot_threshold: settings.snapshot_threshold,
                max_log_entries: settings.max_log_entries,
                ..Tuning::default()
            },
            purge_margin_entries: phoenixmldb_raft::limits::PURGE_MARGIN_ENTRIES,
            log_bytes_max: phoenixmldb_raft::limits::LOG_BYTES_MAX,
            runtime: runtime.clone(),
            on_fatal: Arc::new(|group, reason| panic!("group {group} stopped: {reason}")),
        };
        let addresses = Addresses::default();
        let transport = rpc::GrpcTransport::new(config.cluster_id.clone(), id, addresses.clone(), runtime);
        let groups = Groups::new(config, log.clone(), transport);
        let service = rpc::raft_service(groups.clone());
        let incoming = tonic::transport::server::TcpIncoming::from(listener).with_nodelay(Some(true));
        let server = tokio::spawn(async move {
            tonic::transport::Server::builder().add_service(service).serve_with_incoming(incoming).await.unwrap();
        });
        Self { peer, addresses, groups, toys: BTreeMap::new(), log, server, port }
    }

    pub async fn open(&mut self, group: GroupId, toy: Toy) -> RaftGroup {
        self.toys.insert(group, toy.clone());
        self.groups.open(group, Box::new(toy)).await.unwrap()
    }

    /// Stops the server and all groups. The caller gets the log and the states.
    pub async fn stop(self) -> (Port, Arc<dyn LogEngine>, BTreeMap<GroupId, Toy>) {
        self.server.abort();
        drop(self.server.await);
        self.groups.shutdown().await;
        (self.port, self.log, self.toys)
    }
}

/// Starts `count` nodes with the given groups. All nodes are voters.
pub async fn cluster(count: u64, groups: &[GroupId], settings: &Settings) -> Vec<Node> {
    let mut nodes = Vec::new();
    for id in 1..=count {
        nodes.push(Node::start(id, None, Arc::new(MemoryLog::default()), settings).await);
    }
    let members: BTreeMap<u64, Peer> = nodes.iter().map(|node| (node.peer.raft_id, node.peer.clone())).collect();
    for &group in groups {
        for node in &mut nodes {
            node.open(group, Toy::default()).await;
        }
        for node in &nodes {
            node.groups.get(group).unwrap().initialize(members.clone()).await.unwrap();
        }
    }
    nodes
}

/// Waits until a node can prove that it leads the group, and returns its place in `nodes`.
pub async fn leader(nodes: &[Node], group: GroupId) -> usize {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    loop {
        for (index, node) in nodes.iter().enumerate() {
            if let Some(open) = node.groups.get(group)
                && open.read_barrier().await.is_ok()
            {
                return index;
            }
        }
        assert!(tokio::time::Instant::now() < deadline, "no leader of {group} within 20 s");
        tokio::task::yield_now().await;
    }
}

/// Waits until `condition` holds. It polls, because a condition over several nodes has no single event.
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "{what} did not happen within 20 s");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
