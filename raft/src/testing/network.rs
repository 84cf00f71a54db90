//! A simulated network that delays, loses, repeats and cuts off messages.

use super::Dice;
use super::connections::{Connections, Purpose};
use crate::groups::Groups;
use crate::limits::SNAPSHOT_IDLE_MS_MAX;
use crate::peer::Peer;
use crate::snapshot::SnapshotReader;
use crate::transport::{Kind, Lane, Transport, TransportError};
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Of a thousand lost requests, so many arrive much later.
const LATE_PER_MILLE: u64 = 500;

/// How late they arrive, in milliseconds. By then the sender has given up and asked elsewhere.
const LATE_MS: (u64, u64) = (1_000, 10_000);

/// How soon a held message arrives after its node has resumed, in milliseconds.
const RESUMED_POLL_MS: u64 = 20;

/// Largest message that still passes a node with a wrong MTU, in bytes.
const SMALL_PACKET_BYTES_MAX: usize = 1_450;

/// Time after which Linux sends a lost packet again, in milliseconds.
const RETRANSMISSION_MS: u64 = 200;

/// Most losses of one packet, in losses: more are too rare to matter.
const RETRANSMISSIONS_MAX: u32 = 6;

/// How the network treats messages on connections that are not cut.
#[derive(Clone, Copy, Debug, Default)]
pub struct Weather {
    /// Shortest and longest delay of a message, in milliseconds.
    pub delay_ms: (u64, u64),
    /// Of a thousand messages, so many are lost.
    pub loss_per_mille: u64,
    /// Of a thousand requests, so many arrive twice.
    pub twice_per_mille: u64,
}

/// Connects the groups of several simulated nodes.
pub struct SimNetwork {
    state: Mutex<NetworkState>,
    pub connections: Connections,
}

struct NetworkState {
    nodes: BTreeMap<u64, Weak<Groups>>,
    cuts: BTreeSet<(u64, u64)>,
    paused: BTreeSet<u64>,
    /// Nodes that accept no connections.
    firewalled: BTreeSet<u64>,
    /// Nodes that lose large messages in both directions.
    wrong_mtus: BTreeSet<u64>,
    /// For each slow node, the longest delay that it adds to a message, in milliseconds.
    delays_ms: BTreeMap<u64, u64>,
    /// For each lossy node, how many of a thousand packets have to be sent again.
    losses_per_mille: BTreeMap<u64, u64>,
    /// Links that lose large messages, and slow links with their longest delay in milliseconds. Both apply in both directions.
    narrow_links: BTreeSet<[u64; 2]>,
    link_delays_ms: BTreeMap<[u64; 2], u64>,
    weather: Weather,
    dice: Dice,
    /// The requests that were sent, by the number of their kind.
    requests: BTreeMap<u32, u64>,
}

impl SimNetwork {
    /// Creates a network without nodes, cuts or delays.
    #[must_use]
    pub fn new(seed: u64) -> Arc<Self> {
        let (nodes, cuts, firewalled, weather) = Default::default();
        Arc::new(Self {
            state: Mutex::new(NetworkState {
                nodes,
                cuts,
                paused: BTreeSet::new(),
                firewalled,
                wrong_mtus: BTreeSet::new(),
                narrow_links: BTreeSet::new(),
                link_delays_ms: BTreeMap::new(),
                delays_ms: BTreeMap::new(),
                losses_per_mille: BTreeMap::new(),
                weather,
                dice: Dice::new(seed),
                requests: BTreeMap::new(),
            }),
            connections: Connections::default(),
        })
    }

    #[must_use]
    pub fn transport(self: &Arc<Self>, cluster_id: &str, own: u64) -> Arc<dyn Transport> {
        Arc::new(SimTransport { network: self.clone(), cluster_id: cluster_id.to_owned(), own })
    }

    /// Connects a node, by the Raft identity in its configuration.
    pub fn attach(&self, groups: &Arc<Groups>) {
        self.connections.forget(groups.config().own.raft_id);
        self.state.lock().nodes.insert(groups.config().own.raft_id, Arc::downgrade(groups));
    }

    /// Removes a node whose process is gone. Connections to it are refused.
    pub fn detach(&self, node: u64) {
        self.connections.forget(node);
        self.state.lock().nodes.remove(&node);
    }

    /// Loses everything that `from` sends to `to`, including messages on their way, until [`SimNetwork::heal`].
    pub fn cut(&self, from: u64, to: u64) {
        self.state.lock().cuts.insert((from, to));
    }

    /// Drops the requests to a node until [`SimNetwork::heal`]. Its own requests are still answered.
    pub fn firewall(&self, node: u64) {
        self.state.lock().firewalled.insert(node);
    }

    /// Loses the large messages to and from a node until [`SimNetwork::heal`].
    pub fn lose_large_packets(&self, node: u64) {
        self.state.lock().wrong_mtus.insert(node);
    }

    /// Delays each message to and from a node by up to `delay_ms`, until [`SimNetwork::heal`].
    pub fn slow_down(&self, node: u64, delay_ms: u64) {
        self.state.lock().delays_ms.insert(node, delay_ms);
    }

    /// Loses packets to and from a node until [`SimNetwork::heal`]. As with TCP, each loss doubles the delay of the next attempt.
    pub fn lose_packets(&self, node: u64, per_mille: u64) {
        self.state.lock().losses_per_mille.insert(node, per_mille);
    }

    /// Loses the large messages between two nodes until [`SimNetwork::heal`].
    pub fn narrow_link(&self, one: u64, other: u64) {
        self.state.lock().narrow_links.extend([[one, other], [other, one]]);
    }

    /// Delays each message between two nodes by up to `delay_ms`, until [`SimNetwork::heal`].
    pub fn slow_down_link(&self, one: u64, other: u64, delay_ms: u64) {
        self.state.lock().link_delays_ms.extend([([one, other], delay_ms), ([other, one], delay_ms)]);
    }

    /// Returns if a message of this size can pass between two nodes, and never if it cannot.
    pub async fn fit(&self, nodes: [u64; 2], bytes: usize) {
        let is_narrow = || {
            let state = self.state.lock();
            state.narrow_links.contains(&nodes) || nodes.iter().any(|node| state.wrong_mtus.contains(node))
        };
        if bytes > SMALL_PACKET_BYTES_MAX && is_narrow() {
            std::future::pending().await
        }
    }

    /// Returns if a node accepts requests, and never if it does not.
    pub async fn connect(&self, to: u64) {
        if self.state.lock().firewalled.contains(&to) {
            std::future::pending().await
        }
    }

    /// Cuts the nodes of `side` off from all others, in both directions.
    pub fn isolate(&self, side: &[u64]) {
        let mut state = self.state.lock();
        let others: Vec<u64> = state.nodes.keys().copied().filter(|node| !side.contains(node)).collect();
        for &inside in side {
            for &outside in &others {
                state.cuts.extend([(inside, outside), (outside, inside)]);
            }
        }
    }

    /// Pauses a node as `SIGSTOP` would: its messages are held in both directions, and the clock of its runtime stands
    /// still. Its own clients are still served, as they would be in the first moment after the pause.
    pub async fn pause(&self, node: u64, length: Duration) {
        let groups = self.state.lock().nodes.get(&node).cloned().unwrap_or_default();
        let set_paused = |is_paused| groups.upgrade().map(|groups| groups.runtime_clock().set_paused(is_paused));
        set_paused(true);
        self.state.lock().paused.insert(node);
        tokio::time::sleep(length).await;
        set_paused(false);
        self.state.lock().paused.remove(&node);
    }

    /// Restores the links between a node and all others.
    pub fn reconnect(&self, node: u64) {
        self.state.lock().cuts.retain(|(from, to)| *from != node && *to != node);
    }

    pub fn heal(&self) {
        self.connections.heal();
        let mut state = self.state.lock();
        state.cuts.clear();
        state.firewalled.clear();
        state.wrong_mtus.clear();
        state.delays_ms.clear();
        state.losses_per_mille.clear();
        state.narrow_links.clear();
        state.link_delays_ms.clear();
    }

    /// How many requests of a kind all nodes have sent.
    #[must_use]
    pub fn requests(&self, kind: Kind) -> u64 {
        self.state.lock().requests.get(&(kind as u32)).copied().unwrap_or(0)
    }

    pub fn set_weather(&self, weather: Weather) {
        self.state.lock().weather = weather;
    }

    /// Returns when a message from `from` would arrive at `to`, and never if it is lost.
    pub async fn travel(&self, from: u64, to: u64) {
        if !self.arrives(from, to).await {
            std::future::pending().await
        }
    }

    /// Returns after the delay of a message whether it arrives. Only tests can know that, a sender cannot.
    pub async fn arrives(&self, from: u64, to: u64) -> bool {
        let delay = {
            let mut state = self.state.lock();
            let weather = state.weather;
            let lost = state.dice.chance(weather.loss_per_mille);
            let of_nodes = [from, to].map(|node| state.delays_ms.get(&node));
            let added_ms: u64 = of_nodes.into_iter().flatten().chain(state.link_delays_ms.get(&[from, to])).sum();
            let mut delay = state.dice.between(weather.delay_ms.0, weather.delay_ms.1 + added_ms);
            if let Some(per_mille) = [from, to].iter().find_map(|node| state.losses_per_mille.get(node).copied()) {
                let losses = (0..RETRANSMISSIONS_MAX).take_while(|_| state.dice.chance(per_mille));
                delay += losses.map(|earlier| RETRANSMISSION_MS << earlier).sum::<u64>();
            }
            (!lost && !state.cuts.contains(&(from, to))).then_some(delay)
        };
        match delay {
            Some(0) => {}
            Some(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            None => return false,
        }
        while [from, to].iter().any(|node| self.state.lock().paused.contains(node)) {
            tokio::time::sleep(Duration::from_millis(RESUMED_POLL_MS)).await;
        }
        !self.state.lock().cuts.contains(&(from, to))
    }

    fn node(&self, peer: &Peer) -> Result<Arc<Groups>, TransportError> {
        let node = self.state.lock().nodes.get(&peer.raft_id).and_then(Weak::upgrade);
        let gone = || TransportError::Unreachable { peer: peer.to_string(), reason: "no such process".to_owned() };
        node.ok_or_else(gone)
    }

    /// The delay of a request's second copy; `None` if it arrives only once.
    #[must_use]
    pub fn again(&self) -> Option<Duration> {
        let mut state = self.state.lock();
        let weather = state.weather;
        let twice = state.dice.chance(weather.twice_per_mille);
        let delay = state.dice.between(0, weather.delay_ms.1 * 10);
        twice.then(|| Duration::from_millis(delay))
    }

    /// The delay after which a lost request arrives all the same; `None` if it never does.
    #[must_use]
    pub fn late(&self) -> Option<Duration> {
        let mut state = self.state.lock();
        let late = state.dice.chance(LATE_PER_MILLE);
        late.then(|| Duration::from_millis(state.dice.between(LATE_MS.0, LATE_MS.1)))
    }
}

struct SimTransport {
    network: Arc<SimNetwork>,
    cluster_id: String,
    own: u64,
}

impl SimTransport {
    async fn open(&self, peer: &Peer, lane: Lane) -> Result<(), TransportError> {
        let opened = self.network.connections.open(self.own, peer.raft_id, Purpose::Raft(lane)).await;
        opened.map_err(|error| TransportError::Unreachable { peer: peer.to_string(), reason: error.to_string() })
    }

    fn refused(peer: &Peer, reason: impl ToString) -> TransportError {
        TransportError::Refused { peer: peer.to_string(), reason: reason.to_string().into() }
    }
}

#[phoenixmldb_types::boxed]
impl Transport for SimTransport {
    fn distance(&self) -> Duration {
        let (shortest_ms, longest_ms) = self.network.state.lock().weather.delay_ms;
        Duration::from_millis(shortest_ms + longest_ms)
    }

    async fn call(
        &self,
        peer: &Peer,
        lane: Lane,
        group: GroupId,
        kind: Kind,
        body: Bytes,
    ) -> Result<Bytes, TransportError> {
        *self.network.state.lock().requests.entry(kind as u32).or_default() += 1;
        self.network.connect(peer.raft_id).await;
        self.open(peer, lane).await?;
        self.network.fit([self.own, peer.raft_id], body.len()).await;
        self.network.travel(self.own, peer.raft_id).await;
        let node = self.network.node(peer)?;
        let (runtime, to, cluster_id) = (node.config().runtime.clone(), peer.raft_id, self.cluster_id.clone());
        if let Some(delay) = self.network.again() {
            let (node, body, cluster_id) = (node.clone(), body.clone(), cluster_id.clone());
            runtime.spawn(async move {
                tokio::time::sleep(delay).await;
                drop(node.receive(&cluster_id, to, group, kind, &body).await);
            });
        }
        // A request that has arrived is carried out, even if its sender stops waiting.
        let answer = runtime.spawn(async move { node.receive(&cluster_id, to, group, kind, &body).await });
        let answer = answer.await.map_err(|error| Self::refused(peer, error))?;
        self.network.travel(peer.raft_id, self.own).await;
        answer.map_err(|reason| Self::refused(peer, reason))
    }

    async fn send_snapshot(
        &self,
        peer: &Peer,
        group: GroupId,
        vote: Bytes,
        meta: Bytes,
        mut chunks: Box<dyn SnapshotReader>,
    ) -> Result<Bytes, TransportError> {
        let idle = Duration::from_millis(SNAPSHOT_IDLE_MS_MAX);
        self.open(peer, Lane::Bulk).await?;
        let node = self.network.node(peer)?;
        let mut spool = node.spool().map_err(|error| Self::refused(peer, error))?;
        let (mut total, mut count) = (Xxh3::new(), 0);
        while let Some(chunk) = chunks.next_chunk().map_err(|fault| Self::refused(peer, fault))? {
            let travel = async {
                self.network.fit([self.own, peer.raft_id], chunk.len()).await;
                self.network.travel(self.own, peer.raft_id).await;
            };
            let arrival = tokio::time::timeout(idle, travel).await;
            arrival.map_err(|_| Self::refused(peer, "it takes no more chunks"))?;
            self.network.node(peer)?;
            spool.push(&chunk, xxh3_64(&chunk)).map_err(|error| Self::refused(peer, error))?;
            total.update(&chunk);
            count += 1;
        }
        let chunks = spool.finish(count, total.digest()).map_err(|error| Self::refused(peer, error))?;
        let (runtime, to, cluster_id) = (node.config().runtime.clone(), peer.raft_id, self.cluster_id.clone());
        let install = async move { node.receive_snapshot(&cluster_id, to, group, &vote, &meta, chunks).await };
        let answer = runtime.spawn(install).await.map_err(|error| Self::refused(peer, error))?;
        // A real connection counts as broken after such a long silence.
        let arrival = tokio::time::timeout(idle, self.network.travel(peer.raft_id, self.own)).await;
        arrival.map_err(|_| Self::refused(peer, "its answer is lost"))?;
        answer.map_err(|reason| Self::refused(peer, reason))
    }
}
