//! A connection for each node, and the choice of the node for the next attempt.
//!
//! A node that could not be reached is left out for [`REST_MS`]. When all nodes are left out, the one that failed
//! longest ago is tried: the next call finds a cluster that has come back. A node that another node has named, and that
//! has never answered, is left out longer after each failure: behind a port mapping its address does not work here.

use crate::encryption;
use crate::multiplex::Multiplexed;
use crate::options::{ClusterClientOptions, LoadBalancing};
use crate::sign_in::{Channel, Credentials, Login};
use parking_lot::Mutex;
use phoenixmldb_tls::Connector;
use rand::RngExt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::Endpoint;

/// How long an unreachable node is left out, in milliseconds: 2 s after its restart a node gets calls again.
const REST_MS: u64 = 1500;

/// How often [`REST_MS`] doubles for a node that has never answered: up to 48 s.
const REST_DOUBLINGS_MAX: u32 = 5;

/// How much of one answer a node may send before the caller reads it, in bytes: several messages of a result. A frame
/// may be as long, because each takes a system call.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;

/// The same for all answers on a connection together, in bytes: 256 results that the caller does not read yet leave
/// room for the answer to the next call.
const CONNECTION_WINDOW_BYTES: u32 = 256 * STREAM_WINDOW_BYTES;

/// The node for the next attempt.
pub(crate) struct Picked {
    pub(crate) address: String,
    pub(crate) channel: Channel,
}

struct Node {
    address: String,
    channel: Channel,
    /// A second connection, for health checks that must not queue behind uploads. It opens at its first use.
    probe_channel: Channel,
    failed_at: Option<Instant>,
    /// Failures of a node that has never answered. `None`: it has, or it stands in the options.
    never_answered: Option<u32>,
    picked_at: Option<Instant>,
    /// When the node last answered.
    heard_at: Option<Instant>,
    /// When the node last accepted a call and was silent. It may be busy, so that it is only left out while there are
    /// others.
    hung_at: Option<Instant>,
    /// Time to answer, in microseconds, averaged over the last calls.
    latency_us: f64,
}

impl Node {
    fn hangs(&self, now: Instant) -> bool {
        self.hung_at.is_some_and(|at| now.duration_since(at) < Duration::from_millis(REST_MS))
    }
}

pub(crate) struct Pool {
    nodes: Mutex<Vec<Node>>,
    /// Counts the picks, for `RoundRobin`.
    picks: AtomicUsize,
    /// Whether the list of nodes may be out of date: it was never asked for, or a node has failed since.
    is_outdated: AtomicBool,
    strategy: LoadBalancing,
    connect_timeout: Duration,
    /// Encrypts connections, if they are to be.
    connector: Option<Connector>,
    credentials: Option<Credentials>,
    allows_plain_passwords: bool,
    multiplexes: bool,
}

impl Pool {
    pub(crate) fn new(options: &ClusterClientOptions, connector: Option<Connector>, multiplexes: bool) -> Self {
        let pool = Self {
            multiplexes,
            nodes: Mutex::new(Vec::new()),
            picks: AtomicUsize::new(0),
            is_outdated: AtomicBool::new(true),
            strategy: options.load_balancing,
            connect_timeout: options.connect_timeout,
            connector,
            credentials: options.credentials.clone(),
            allows_plain_passwords: options.allow_plain_passwords,
        };
        pool.add(options.nodes.iter().cloned(), true);
        pool.nodes.lock().iter_mut().for_each(|node| node.never_answered = None);
        pool
    }

    /// Whether the list of nodes may be out of date. The caller that gets `true` has to ask a node for it.
    pub(crate) fn wants_discovery(&self) -> bool {
        self.is_outdated.swap(false, Ordering::Relaxed)
    }

    /// Adds nodes that are not known yet, except those to which the client could not send its login.
    pub(crate) fn learn(&self, addresses: impl Iterator<Item = String>) {
        self.add(addresses, false);
    }

    /// Adds nodes. One that the caller has given says why it cannot be used; one that was only heard of is left out.
    fn add(&self, addresses: impl Iterator<Item = String>, are_given: bool) {
        let mut nodes = self.nodes.lock();
        for address in addresses {
            if nodes.iter().any(|node| node.address == address) {
                continue;
            }
            // An address that was only heard of has proven nothing, and gets no plain password.
            let may_send = self.connector.is_some() || (self.allows_plain_passwords && are_given);
            let login = Login::new(self.credentials.as_ref(), &address, may_send);
            if login.is_withheld() && !are_given {
                continue;
            }
            let Ok(endpoint) = Endpoint::from_shared(format!("http://{address}")) else { continue };
            let endpoint = endpoint
                .connect_timeout(self.connect_timeout)
                .tcp_nodelay(true)
                .http2_keep_alive_interval(Duration::from_secs(2))
                .keep_alive_timeout(Duration::from_secs(2))
                .keep_alive_while_idle(true)
                .max_frame_size(STREAM_WINDOW_BYTES)
                .initial_stream_window_size(STREAM_WINDOW_BYTES)
                .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
            let channel = Multiplexed::new(encryption::channel(&endpoint, self.connector.as_ref()), self.multiplexes);
            let probe_channel = Multiplexed::new(encryption::channel(&endpoint, self.connector.as_ref()), false);
            let probe_channel = Login::new(self.credentials.as_ref(), &address, may_send).on(probe_channel);
            nodes.push(Node {
                address,
                channel: login.on(channel),
                probe_channel,
                failed_at: None,
                never_answered: Some(0),
                picked_at: None,
                heard_at: None,
                hung_at: None,
                latency_us: 0.0,
            });
        }
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.nodes.lock().iter().map(|node| node.address.clone()).collect()
    }

    pub(crate) fn probe_channel(&self, address: &str) -> Option<Channel> {
        self.nodes.lock().iter().find(|node| node.address == address).map(|node| node.probe_channel.clone())
    }

    pub(crate) fn connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// Whether the node stands in the options or has answered before, and does not hang.
    pub(crate) fn trusts(&self, address: &str) -> bool {
        let is_good = |node: &Node| node.never_answered.is_none() && !node.hangs(Instant::now());
        self.nodes.lock().iter().any(|node| node.address == address && is_good(node))
    }

    /// Whether the node has answered any call since `begun`.
    pub(crate) fn heard_since(&self, address: &str, begun: Instant) -> bool {
        self.nodes.lock().iter().any(|node| node.address == address && node.heard_at.is_some_and(|at| at >= begun))
    }

    /// Picks the node for the next attempt: `preferred`, if it is healthy. Otherwise the strategy picks one of the
    /// healthy nodes that were not tried yet, or of all healthy nodes. If no node is healthy, it is the one that failed
    /// longest ago.
    pub(crate) fn pick(&self, preferred: Option<&str>, tried: &[(String, String)]) -> Picked {
        let mut nodes = self.nodes.lock();
        let now = Instant::now();
        if let Some(address) = preferred
            && !nodes.iter().any(|node| node.address == address)
        {
            drop(nodes);
            self.learn(std::iter::once(address.to_owned()));
            nodes = self.nodes.lock();
        }
        let rest = |node: &Node| {
            let doublings = node.never_answered.unwrap_or(0).saturating_sub(1).min(REST_DOUBLINGS_MAX);
            Duration::from_millis(REST_MS << doublings)
        };
        let healthy = |node: &Node| node.failed_at.is_none_or(|at| now.duration_since(at) >= rest(node));
        let fresh = |node: &Node| !tried.iter().any(|(address, _)| *address == node.address);
        let all: Vec<usize> = (0..nodes.len()).collect();
        let pick_from = |good: &dyn Fn(&Node) -> bool| -> Vec<usize> {
            all.iter().copied().filter(|&index| good(&nodes[index])).collect()
        };
        let wanted = preferred.and_then(|address| nodes.iter().position(|n| n.address == address && healthy(n)));
        let chosen = wanted.unwrap_or_else(|| {
            let mut candidates = pick_from(&|node| healthy(node) && fresh(node) && !node.hangs(now));
            if candidates.is_empty() {
                candidates = pick_from(&|node| healthy(node) && fresh(node));
            }
            if candidates.is_empty() {
                candidates = pick_from(&healthy);
            }
            if candidates.is_empty() {
                let longest_ago = all.iter().copied().min_by_key(|&index| nodes[index].failed_at);
                return longest_ago.expect("options are checked: at least one node");
            }
            match self.strategy {
                LoadBalancing::Auto | LoadBalancing::RoundRobin => {
                    candidates[self.picks.fetch_add(1, Ordering::Relaxed) % candidates.len()]
                }
                LoadBalancing::Random => candidates[rand::rng().random_range(0..candidates.len())],
                LoadBalancing::Leader => candidates[0],
                LoadBalancing::Nearest => {
                    let nearest = |a: &&usize, b: &&usize| nodes[**a].latency_us.total_cmp(&nodes[**b].latency_us);
                    *candidates.iter().min_by(nearest).expect("not empty")
                }
            }
        });
        nodes[chosen].picked_at = Some(now);
        Picked { address: nodes[chosen].address.clone(), channel: nodes[chosen].channel.clone() }
    }

    pub(crate) fn failed(&self, address: &str) {
        self.is_outdated.store(true, Ordering::Relaxed);
        self.with(address, |node| {
            node.failed_at = Some(Instant::now());
            node.never_answered = node.never_answered.map(|failures| failures + 1);
        });
    }

    /// Records that a node accepts calls and is silent.
    pub(crate) fn hangs(&self, address: &str) {
        self.is_outdated.store(true, Ordering::Relaxed);
        self.with(address, |node| node.hung_at = Some(Instant::now()));
    }

    pub(crate) fn succeeded(&self, address: &str) {
        self.with(address, |node| {
            node.failed_at = None;
            node.never_answered = None;
            node.heard_at = Some(Instant::now());
            node.hung_at = None;
            if let Some(at) = node.picked_at.take() {
                let us = at.elapsed().as_secs_f64() * 1e6;
                node.latency_us = if node.latency_us == 0.0 { us } else { node.latency_us * 0.8 + us * 0.2 };
            }
        });
    }

    fn with(&self, address: &str, change: impl FnOnce(&mut Node)) {
        if let Some(node) = self.nodes.lock().iter_mut().find(|node| node.address == address) {
            change(node);
        }
    }

    /// How often each node is picked, by address.
    #[cfg(test)]
    fn counts(&self, picks: usize) -> std::collections::BTreeMap<String, usize> {
        let mut counts = std::collections::BTreeMap::new();
        for _ in 0..picks {
            *counts.entry(self.pick(None, &[]).address).or_default() += 1;
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(strategy: LoadBalancing) -> Pool {
        let nodes = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
        Pool::new(&ClusterClientOptions { nodes, load_balancing: strategy, ..Default::default() }, None, false)
    }

    #[tokio::test(start_paused = true)]
    async fn calls_are_spread_evenly_over_healthy_nodes() {
        let pool = pool(LoadBalancing::RoundRobin);
        assert!(pool.counts(3000).values().all(|&count| count == 1000));
        pool.failed("b:1");
        assert!(!pool.counts(100).contains_key("b:1"));
        tokio::time::advance(Duration::from_millis(REST_MS)).await;
        assert!(pool.counts(100).contains_key("b:1"));
    }

    #[tokio::test(start_paused = true)]
    async fn when_all_have_failed_the_first_to_fail_is_tried() {
        let pool = pool(LoadBalancing::RoundRobin);
        for address in ["c:1", "a:1", "b:1"] {
            pool.failed(address);
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        assert_eq!(pool.pick(None, &[]).address, "c:1");
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_never_answers_is_tried_less_and_less() {
        let pool = pool(LoadBalancing::RoundRobin);
        pool.learn(std::iter::once("d:1".to_owned()));
        for doubling in 0..3 {
            assert!(pool.counts(8).contains_key("d:1"));
            pool.failed("d:1");
            tokio::time::advance(Duration::from_millis((REST_MS << doubling) - 1)).await;
            assert!(!pool.counts(8).contains_key("d:1"), "still left out after {doubling} doublings");
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        pool.succeeded("d:1");
        pool.failed("d:1");
        tokio::time::advance(Duration::from_millis(REST_MS)).await;
        assert!(pool.counts(8).contains_key("d:1"), "it has answered: it comes back soon");
    }

    #[tokio::test]
    async fn the_list_of_nodes_is_asked_for_after_a_failure() {
        let pool = pool(LoadBalancing::RoundRobin);
        assert!(pool.wants_discovery() && !pool.wants_discovery());
        pool.failed("a:1");
        assert!(pool.wants_discovery() && !pool.wants_discovery());
    }

    #[tokio::test]
    async fn a_preferred_node_is_picked_and_learned() {
        let pool = pool(LoadBalancing::Leader);
        assert_eq!(pool.pick(None, &[]).address, "a:1");
        assert_eq!(pool.pick(Some("d:1"), &[]).address, "d:1");
        assert_eq!(pool.addresses().len(), 4);
    }
}
