//! Finds a way to the leader of the timestamp oracle, and asks it for timestamps.
//!
//! ```text
//!  the way that worked last ─► silent or failed: the other members ─► the leader that they name
//!                                                                      └─► silent or failed: through a member that names it
//! ```
//!
//! A silent member is not waited for: after [`ORACLE_HEDGE_MS`] the next one is asked as well, and the first timestamp wins.
//! Any of them is valid, because each was issued after the search began. Asking through another member keeps a node
//! writing while only its link to the leader is down.
//!
//! `timestamps.rs` decides when to ask; `replicas/oracle_leader.rs` answers.

use crate::limits::{
    ORACLE_ELECTIONS_MS_MAX, ORACLE_HEDGE_MS, ORACLE_RELAY_MS, ORACLE_WAIT_MS, PATIENCE_DOUBLINGS_MAX,
};
use crate::replicas::Replicas;
use crate::timestamps::ClockSource;
use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::limits::CONNECT_WAIT_MS;
use phoenixmldb_types::{GroupId, MapNode, NodeName, Timestamp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// First wait for one member.
const ANSWER_LIMIT: Duration = Duration::from_millis(2 * CONNECT_WAIT_MS);

/// Asks one member of the oracle, which may be this node.
#[async_trait]
pub trait OracleMembers: Send + Sync + 'static {
    /// `is_known_leader`: the member gave out the last timestamps.
    async fn grant(&self, member: &MapNode, count: u32, is_known_leader: bool) -> Result<Timestamp, TransportError>;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Route<'a> {
    Direct(&'a MapNode),
    /// The member passes the request on to its leader.
    Through(&'a MapNode),
}

/// The route by which the last timestamps came.
#[derive(Clone)]
struct Hint {
    member: NodeName,
    /// Set if the member is a relay.
    relays_until: Option<Instant>,
}

pub struct OracleSearch {
    own: NodeName,
    replicas: Arc<Replicas>,
    members: Box<dyn OracleMembers>,
    hint: Mutex<Option<Hint>>,
    /// Whether a majority of the members has answered although there is no timestamp.
    has_majority: AtomicBool,
    /// How often the time limits are doubled, because the oracle is alive but slow.
    doublings: AtomicU32,
}

/// The state of one search.
struct Round<'a> {
    nodes: Vec<&'a MapNode>,
    untried: VecDeque<Route<'a>>,
    /// The members that have answered without a timestamp.
    answering: BTreeSet<&'a NodeName>,
    relays: BTreeSet<&'a NodeName>,
    failures: BTreeMap<&'a NodeName, String>,
}

impl<'a> Round<'a> {
    fn record_failure(&mut self, route: Route<'a>, error: &TransportError, own: &NodeName) {
        let Route::Direct(node) = route else { return };
        self.failures.insert(&node.name, format!("{}: {error}", node.name));
        if !matches!(error, TransportError::Unreachable(_) | TransportError::Lost(_)) {
            self.answering.insert(&node.name);
        }
        let TransportError::NotLeader { leader: Some(leader) } = error else { return };
        let is_leader = |route: &Route<'_>| matches!(route, Route::Direct(node) if node.name == *leader);
        self.untried.make_contiguous().sort_by_key(|route| !is_leader(route));
        if node.name != *own && leader != own && self.relays.insert(&node.name) {
            self.untried.push_back(Route::Through(node));
        }
    }

    /// While one member is silent, the others may elect a leader.
    fn ask_again(&mut self) {
        let answering = self.nodes.iter().filter(|node| self.answering.contains(&node.name));
        self.untried.extend(answering.map(|node| Route::Direct(node)));
    }

    fn has_majority(&self) -> bool {
        2 * self.answering.len() > self.nodes.len()
    }
}

impl OracleSearch {
    #[must_use]
    pub fn new(own: NodeName, replicas: Arc<Replicas>, members: Box<dyn OracleMembers>) -> Arc<Self> {
        Arc::new(Self {
            own,
            replicas,
            members,
            hint: Mutex::default(),
            has_majority: AtomicBool::new(false),
            doublings: AtomicU32::new(0),
        })
    }

    fn stretched(&self, limit: Duration) -> Duration {
        let doublings = self.doublings.load(Ordering::Relaxed);
        let is_alive = || self.wait_limit() > Duration::from_millis(ORACLE_WAIT_MS);
        if doublings > 0 && is_alive() { limit * (1 << doublings) } else { limit }
    }

    /// How long a node without a replica of the oracle bears its silence: as long as a replica would, unless the node seems to be
    /// cut off itself.
    fn silence_limit_ms(&self) -> u64 {
        let election_ms = self.replicas.map().map_or(0, |map| map.settings.election_timeout_min_ms);
        match election_ms > ORACLE_WAIT_MS && !self.replicas.misses_heartbeats() {
            true => election_ms.min(ORACLE_ELECTIONS_MS_MAX),
            false => ORACLE_WAIT_MS,
        }
    }

    /// Gives the next search at least twice the time that this one has taken.
    fn note_duration(&self, took: Duration) {
        let is_enough = |doublings: &u32| ANSWER_LIMIT * (1 << doublings) >= took * 2;
        self.doublings
            .store((0..PATIENCE_DOUBLINGS_MAX).find(is_enough).unwrap_or(PATIENCE_DOUBLINGS_MAX), Ordering::Relaxed);
    }

    async fn ask<'a>(
        &self,
        route: Route<'a>,
        count: u32,
        hint: Option<&Hint>,
    ) -> (Route<'a>, Result<Timestamp, TransportError>) {
        let answer = async {
            match route {
                Route::Direct(node) => {
                    let is_known_leader =
                        hint.is_some_and(|hint| hint.member == node.name && hint.relays_until.is_none());
                    self.members.grant(node, count, is_known_leader).await
                }
                Route::Through(node) => self.replicas.request_grant_through(node, count).await,
            }
        };
        let limit = self.stretched(ANSWER_LIMIT);
        let late = |_| Err(TransportError::Lost(format!("no response within {} ms", limit.as_millis())));
        (route, tokio::time::timeout(limit, answer).await.unwrap_or_else(late))
    }

    fn begin_round<'a>(&self, mut nodes: Vec<&'a MapNode>, hint: Option<&Hint>) -> Round<'a> {
        nodes.sort_by_key(|node| (hint.is_none_or(|hint| hint.member != node.name), node.name != self.own));
        let mut untried: VecDeque<Route<'a>> = nodes.iter().copied().map(Route::Direct).collect();
        let relay = hint.filter(|hint| hint.relays_until.is_some_and(|until| Instant::now() < until));
        if let Some(node) = nodes.first().filter(|node| relay.is_some_and(|relay| relay.member == node.name)) {
            untried.push_front(Route::Through(node));
        }
        Round { nodes, untried, answering: BTreeSet::new(), relays: BTreeSet::new(), failures: BTreeMap::new() }
    }

    fn remember(&self, route: Route<'_>) {
        let now = Instant::now();
        let mut hint = self.hint.lock();
        let running = hint.as_ref().and_then(|hint| hint.relays_until).filter(|until| now < *until);
        *hint = Some(match route {
            Route::Direct(node) => Hint { member: node.name.clone(), relays_until: None },
            Route::Through(node) => {
                let until = running.unwrap_or(now + Duration::from_millis(ORACLE_RELAY_MS));
                Hint { member: node.name.clone(), relays_until: Some(until) }
            }
        });
    }
}

#[phoenixmldb_types::boxed]
impl ClockSource for OracleSearch {
    fn distance(&self) -> Duration {
        // While the leader is unknown, more searches would not find it sooner.
        let is_remote = self.hint.lock().as_ref().is_some_and(|hint| hint.member != self.own);
        if is_remote { self.replicas.distance() } else { Duration::ZERO }
    }

    fn wait_limit(&self) -> Duration {
        let is_cut_off = self.replicas.is_cut_off(GroupId::ORACLE);
        let hears_leader = !is_cut_off && self.replicas.has_replica(GroupId::ORACLE);
        Duration::from_millis(match hears_leader || self.has_majority.load(Ordering::Relaxed) {
            true => ORACLE_ELECTIONS_MS_MAX,
            // The replica here lost touch long ago; waiting would not help.
            false if is_cut_off => 0,
            false => self.silence_limit_ms(),
        })
    }

    async fn grant(&self, count: u32) -> Result<Timestamp, String> {
        let Some(map) = self.replicas.map() else { return Err("no shard map yet".to_owned()) };
        let hint = self.hint.lock().clone();
        let nodes = map.shards.clock.iter().filter_map(|replica| map.node(&replica.node)).collect();
        let mut round = self.begin_round(nodes, hint.as_ref());
        let hedge = Duration::from_millis(ORACLE_HEDGE_MS);
        let begun = Instant::now();
        // Ends before the caller's limit, so that the error can name the members.
        let end = || begun + self.stretched(Duration::from_millis(ORACLE_WAIT_MS)) - hedge / 2;
        let mut asked = FuturesUnordered::new();
        while Instant::now() < end() {
            asked.extend(round.untried.pop_front().map(|route| self.ask(route, count, hint.as_ref())));
            match tokio::time::timeout_at(end().min(Instant::now() + hedge), asked.next()).await {
                Ok(Some((route, Ok(first)))) => {
                    self.remember(route);
                    self.note_duration(begun.elapsed());
                    self.has_majority.store(false, Ordering::Relaxed);
                    return Ok(first);
                }
                Ok(Some((route, Err(error)))) => round.record_failure(route, &error, &self.own),
                Ok(None) => break,
                Err(_) if round.untried.is_empty() => round.ask_again(),
                Err(_) => {}
            }
            if round.has_majority() {
                self.has_majority.store(true, Ordering::Relaxed);
            }
        }
        *self.hint.lock() = None;
        self.note_duration(begun.elapsed());
        self.has_majority.store(round.has_majority(), Ordering::Relaxed);
        if round.nodes.is_empty() {
            return Err("the timestamp oracle has not been placed yet".to_owned());
        }
        let reason = |node: &&MapNode| {
            round.failures.get(&node.name).cloned().unwrap_or_else(|| format!("{}: no response", node.name))
        };
        Err(round.nodes.iter().map(reason).collect::<Vec<_>>().join("; "))
    }
}
