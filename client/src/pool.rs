//! A connection for each node, and the choice of the node for the next attempt.
//!
//! A node that could not be reached is left out for [`REST_MS`]. When all nodes are left out, the one that failed
//! longest ago is tried: the next call finds a cluster that has come back. A node that another node has named, and that
//! has never answered, is left out longer after each failure: behind a port mapping its address does not work here.
//!
//! An address that leads to another cluster gets no calls. The seeds define the cluster: when they answer as a new one,
//! the pool starts over with them. They may also name its standby, to which the pool turns once that is the primary.

use crate::connection::{Check, Connection, Settings, Verdict};
use crate::incarnation::Incarnation;
use crate::kinship::{Kinship, site_of};
use crate::options::{ClusterClientOptions, LoadBalancing};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use phoenixmldb_proto::admin::{Topology, TopologySite};
use rand::RngExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// How long an unreachable node is left out, in milliseconds: 2 s after its restart a node gets calls again.
const REST_MS: u64 = 1500;

/// How often [`REST_MS`] doubles for a node that has never answered: up to 48 s.
const REST_DOUBLINGS_MAX: u32 = 5;

/// Time that the other nodes have to answer a check after one node has reported a lost quorum: a connection and a round
/// trip to a distant site. Together with that report it stays below a second.
const ALTERNATIVE_LIMIT: Duration = Duration::from_millis(400);

/// Time that the other seeds have to show that the cluster still exists, after one seed has answered as another.
const SEEDS_LIMIT: Duration = Duration::from_secs(2);

struct Node {
    connection: Arc<Connection>,
    /// The address has last answered as another cluster.
    is_foreign: bool,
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
    fn new(connection: Arc<Connection>) -> Self {
        Self {
            is_foreign: false,
            failed_at: None,
            never_answered: (!connection.is_seed).then_some(0),
            picked_at: None,
            heard_at: None,
            hung_at: None,
            latency_us: 0.0,
            connection,
        }
    }

    fn address(&self) -> &str {
        &self.connection.address
    }

    fn hangs(&self, now: Instant) -> bool {
        self.hung_at.is_some_and(|at| now.duration_since(at) < Duration::from_millis(REST_MS))
    }

    /// A discovered address of another cluster. It is only checked now and then, in case a member has taken it over.
    fn is_dropped(&self) -> bool {
        self.is_foreign && !self.connection.is_seed
    }
}

pub(crate) struct Pool {
    /// The seeds come first.
    nodes: Mutex<Vec<Node>>,
    /// Counts the picks, for `RoundRobin`.
    picks: AtomicUsize,
    /// Whether the list of nodes may be out of date: it was never asked for, or a node has failed since.
    is_outdated: AtomicBool,
    strategy: LoadBalancing,
    seeds: Vec<String>,
    settings: Settings,
    /// The role of the cluster, as it has last reported it.
    site: Mutex<Option<TopologySite>>,
    /// When the last search for the primary has ended. The lock is held during one.
    pub(crate) searched_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Pool {
    pub(crate) fn new(options: &ClusterClientOptions, settings: Settings) -> Self {
        let pool = Self {
            nodes: Mutex::new(Vec::new()),
            picks: AtomicUsize::new(0),
            is_outdated: AtomicBool::new(true),
            strategy: options.load_balancing,
            seeds: options.nodes.clone(),
            settings,
            site: Mutex::new(None),
            searched_at: tokio::sync::Mutex::new(None),
        };
        pool.add(&mut pool.nodes.lock(), pool.seeds.iter().cloned(), true);
        pool
    }

    /// Whether the list of nodes may be out of date. The caller that gets `true` has to ask a node for it.
    pub(crate) fn wants_discovery(&self) -> bool {
        self.is_outdated.swap(false, Ordering::Relaxed)
    }

    /// Adds nodes that are not known yet, except those to which the client could not send its login.
    pub(crate) fn learn(&self, addresses: impl Iterator<Item = String>) {
        self.add(&mut self.nodes.lock(), addresses, false);
    }

    fn add(&self, nodes: &mut Vec<Node>, addresses: impl Iterator<Item = String>, are_seeds: bool) {
        let incarnation = nodes.first().map_or_else(Incarnation::default, |node| node.connection.incarnation.clone());
        for address in addresses {
            if nodes.iter().all(|node| node.address() != address) {
                nodes.extend(Connection::new(&address, are_seeds, &incarnation, &self.settings).map(Node::new));
            }
        }
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.nodes.lock().iter().filter(|node| !node.is_dropped()).map(|node| node.address().to_owned()).collect()
    }

    pub(crate) fn connection(&self, address: &str) -> Option<Arc<Connection>> {
        self.nodes.lock().iter().find(|node| node.address() == address).map(|node| node.connection.clone())
    }

    pub(crate) fn has_several_nodes(&self) -> bool {
        self.nodes.lock().len() > 1
    }

    pub(crate) fn connect_timeout(&self) -> Duration {
        self.settings.connect_timeout
    }

    /// Checks the nodes that are `wanted` concurrently, and returns the first whose verdict is `good`. A check that has
    /// begun after `since` is not repeated, and each has `limit` from its beginning.
    async fn first_checked(
        &self,
        wanted: impl Fn(&Node) -> bool,
        good: fn(&Connection, Verdict) -> bool,
        since: Instant,
        limit: Duration,
    ) -> Option<Arc<Connection>> {
        let check = |node: &Node| {
            let connection = node.connection.clone();
            let Check { begun, verdict } = connection.check(since);
            async move {
                let verdict = tokio::time::timeout_at(begun + limit, verdict).await.ok()?;
                good(&connection, verdict).then_some(connection)
            }
        };
        let mut checks: FuturesUnordered<_> = self.nodes.lock().iter().filter(|node| wanted(node)).map(check).collect();
        while let Some(checked) = checks.next().await {
            if checked.is_some() {
                return checked;
            }
        }
        None
    }

    /// Returns a node, other than those in `except`, that has answered a check since `since`.
    pub(crate) async fn responsive_node(&self, except: &[String], since: Instant) -> Option<String> {
        let wanted = |node: &Node| !node.is_foreign && !except.contains(&node.connection.address);
        let is_admitted = |connection: &Connection, verdict| connection.admit(verdict).is_ok();
        let found = self.first_checked(wanted, is_admitted, since, ALTERNATIVE_LIMIT).await?;
        self.with(&found.address, |node| node.failed_at = None);
        Some(found.address.clone())
    }

    /// Records that `connection` leads to another cluster. If it is a seed, and no other seed still answers as the
    /// client's cluster, that cluster was replaced, and the pool starts over.
    pub(crate) async fn found_other_cluster(&self, connection: &Connection) {
        let is_it = |node: &Node| std::ptr::eq(&*node.connection, connection);
        // A seed that has only ever answered as another cluster is a mistake in the options, and no successor.
        let is_mistake = |node: &Node| node.is_foreign && node.heard_at.is_none();
        let kinship = if connection.is_seed && self.seeds.len() > 1 { self.examine(connection).await } else { None };
        let is_other_site = kinship.is_some_and(|kinship| kinship != Kinship::Unrelated);
        let may_follow = connection.is_seed
            && !is_other_site
            && self.nodes.lock().iter().any(|node| is_it(node) && !is_mistake(node));
        let other_seeds = |node: &Node| node.connection.is_seed && !is_it(node);
        let is_member = |_: &Connection, verdict| matches!(verdict, Verdict::Member);
        let follows =
            may_follow && self.first_checked(other_seeds, is_member, Instant::now(), SEEDS_LIMIT).await.is_none();
        let mut nodes = self.nodes.lock();
        // A concurrent call may have started over already.
        let Some(node) = nodes.iter_mut().find(|node| is_it(node)) else { return };
        if follows {
            return self.start_over(&mut nodes, None);
        }
        connection.set_confirmed(false);
        node.is_foreign = true;
        node.failed_at = Some(Instant::now());
        node.never_answered = (!connection.is_seed || is_other_site).then_some(REST_DOUBLINGS_MAX + 1);
    }

    fn start_over(&self, nodes: &mut Vec<Node>, site: Option<TopologySite>) {
        nodes.clear();
        self.add(nodes, self.seeds.iter().cloned(), true);
        self.is_outdated.store(true, Ordering::Relaxed);
        *self.site.lock() = site;
    }

    /// Starts over with the cluster of `topology`, unless a concurrent call has left the cluster `former` already.
    pub(crate) fn turn_to(&self, former: &Incarnation, topology: &Topology) {
        let mut nodes = self.nodes.lock();
        if nodes[0].connection.incarnation.is(former) {
            self.start_over(&mut nodes, Some(site_of(topology)));
            nodes[0].connection.incarnation.learn(&topology.incarnation);
        }
    }

    pub(crate) fn is_bound_to(&self, incarnation: &Incarnation) -> bool {
        self.nodes.lock()[0].connection.incarnation.is(incarnation)
    }

    pub(crate) fn learn_site(&self, incarnation: &Incarnation, topology: &Topology) {
        let nodes = self.nodes.lock();
        if nodes[0].connection.incarnation.is(incarnation) {
            *self.site.lock() = Some(site_of(topology));
        }
    }

    /// The role of the cluster. One that has not reported it is taken for the first primary of its lineage.
    pub(crate) fn site(&self, incarnation: &Incarnation) -> Option<TopologySite> {
        let first = || Some(TopologySite { lineage: incarnation.name()?.to_owned(), ..TopologySite::default() });
        self.site.lock().clone().or_else(first)
    }

    /// The time of the last promotion that the client has heard of.
    pub(crate) fn promoted_ms(&self) -> u64 {
        self.site.lock().as_ref().map_or(0, |site| site.promoted_ms)
    }

    pub(crate) fn seed_connections(&self) -> Vec<Arc<Connection>> {
        self.nodes.lock().iter().filter(|node| node.connection.is_seed).map(|node| node.connection.clone()).collect()
    }

    /// A new connection to a seed, which any cluster accepts.
    pub(crate) fn unbound_connection(&self, address: &str) -> Option<Arc<Connection>> {
        Connection::new(address, true, &Incarnation::default(), &self.settings)
    }

    /// Whether the node stands in the options or has answered before, and does not hang.
    pub(crate) fn trusts(&self, address: &str) -> bool {
        let is_good = |node: &Node| node.never_answered.is_none() && !node.is_foreign && !node.hangs(Instant::now());
        self.nodes.lock().iter().any(|node| node.address() == address && is_good(node))
    }

    /// Whether the node has answered any call since `begun`.
    pub(crate) fn heard_since(&self, address: &str, begun: Instant) -> bool {
        self.nodes.lock().iter().any(|node| node.address() == address && node.heard_at.is_some_and(|at| at >= begun))
    }

    /// Picks the node for the next attempt: `preferred`, if it is healthy. Otherwise the strategy picks one of the
    /// healthy nodes that were not tried yet, or of all healthy nodes. If no node is healthy, it is the one that failed
    /// longest ago.
    pub(crate) fn pick(&self, preferred: Option<&str>, tried: &[(String, String)]) -> Arc<Connection> {
        let mut nodes = self.nodes.lock();
        let now = Instant::now();
        self.add(&mut nodes, preferred.map(str::to_owned).into_iter(), false);
        let rest = |node: &Node| {
            let doublings = node.never_answered.unwrap_or(0).saturating_sub(1).min(REST_DOUBLINGS_MAX);
            Duration::from_millis(REST_MS << doublings)
        };
        let healthy = |node: &Node| node.failed_at.is_none_or(|at| now.duration_since(at) >= rest(node));
        let fresh = |node: &Node| !tried.iter().any(|(address, _)| *address == node.address());
        let all: Vec<usize> = (0..nodes.len()).collect();
        let pick_from = |good: &dyn Fn(&Node) -> bool| -> Vec<usize> {
            all.iter().copied().filter(|&index| good(&nodes[index])).collect()
        };
        let wanted = preferred.and_then(|address| nodes.iter().position(|n| n.address() == address && healthy(n)));
        let chosen = wanted.unwrap_or_else(|| {
            let mut candidates = pick_from(&|node| healthy(node) && fresh(node) && !node.hangs(now));
            if candidates.is_empty() {
                candidates = pick_from(&|node| healthy(node) && fresh(node));
            }
            if candidates.is_empty() {
                candidates = pick_from(&healthy);
            }
            if candidates.is_empty() {
                let longest_ago =
                    pick_from(&|node| !node.is_dropped()).into_iter().min_by_key(|&index| nodes[index].failed_at);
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
        nodes[chosen].connection.clone()
    }

    /// The connection to one node, even if it is resting after a failure. `None`: the address cannot be used.
    pub(crate) fn connection_to(&self, address: &str) -> Option<Arc<Connection>> {
        let mut nodes = self.nodes.lock();
        self.add(&mut nodes, std::iter::once(address.to_owned()), false);
        nodes.iter().find(|node| node.address() == address).map(|node| node.connection.clone())
    }

    pub(crate) fn failed(&self, address: &str) {
        self.is_outdated.store(true, Ordering::Relaxed);
        self.with(address, |node| {
            node.failed_at = Some(Instant::now());
            node.never_answered = node.never_answered.map(|failures| failures + 1);
            // Whoever listens at a discovered address next may belong to another cluster.
            if !node.connection.is_seed {
                node.connection.set_confirmed(false);
            }
        });
    }

    /// Records that a node accepts calls and is silent.
    pub(crate) fn hangs(&self, address: &str) {
        self.is_outdated.store(true, Ordering::Relaxed);
        self.with(address, |node| {
            node.hung_at = Some(Instant::now());
            node.connection.set_confirmed(false);
        });
    }

    pub(crate) fn succeeded(&self, address: &str) {
        self.with(address, |node| {
            if node.connection.is_seed {
                node.connection.set_confirmed(true);
            }
            node.is_foreign = false;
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
        if let Some(node) = self.nodes.lock().iter_mut().find(|node| node.address() == address) {
            change(node);
        }
    }

    /// How often each node is picked, by address.
    #[cfg(test)]
    fn counts(&self, picks: usize) -> std::collections::BTreeMap<String, usize> {
        let mut counts = std::collections::BTreeMap::new();
        for _ in 0..picks {
            *counts.entry(self.pick(None, &[]).address.clone()).or_default() += 1;
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(strategy: LoadBalancing) -> Pool {
        let nodes = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
        let options = ClusterClientOptions { nodes, load_balancing: strategy, ..Default::default() };
        Pool::new(&options, Settings::new(&options, None, false))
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
