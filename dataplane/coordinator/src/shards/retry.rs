//! Asks the replicas of a shard until one answers. No other file repeats a request.
//!
//! ```text
//!  no replica leads ─┬─ a majority of the replicas answers: an election is under way ─► ask again, until the deadline
//!                    └─ a majority is silent: no leader can be elected ─► ask again for LEADER_WAIT_MS, then refuse
//!  no answer for a while ─┬─ another replica leads by now ─► ask that one
//!                         ├─ heartbeats are missing, and the node and a majority ignore pings ─► as with a silent majority
//!                         └─ otherwise the node is only slow ─► keep waiting, and send nothing again
//! ```
//!
//! The time for which a majority has been silent is counted over all requests, so an old loss of quorum does not hold
//! up new requests. A write whose answer was lost is sent again only if it carries a session stamp, because the shard
//! then repeats its first answer. After a lost answer no later refusal counts, neither for want of a quorum nor for
//! want of room: the write may still be carried out.
//!
//! A write that is sent into a partition therefore has an unknown outcome. So while a local replica misses heartbeats, the
//! shard's nodes are pinged first. If a majority is silent, the write is not sent to them, and its rejection is definite.

use crate::limits::{LEADER_POLL_MS, LEADER_POLL_MS_MAX, OPENING_POLL_MS, SILENT_LEADER_MS, STALE_HEDGE_MS};
use crate::shards::probes::{find_leader, silent_majority, unless_down};
use crate::shards::router::Router;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::shard_transport::Prober;
use phoenixmldb_protocol::transport::{LostContact, TransportError};
use phoenixmldb_types::limits::LEADER_WAIT_MS;
use phoenixmldb_types::{Epoch, MapNode, NodeName, ShardId};
use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;
use tokio::time::Instant;

/// Whether a request may be sent again after its answer was lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RequestKind {
    /// May be sent again.
    Read,
    /// Carries a session stamp, so it may be sent again.
    IdempotentWrite,
    /// Must not be sent again.
    PlainWrite,
}

/// What one round over the replicas of a shard has shown.
#[derive(Default)]
struct Round {
    /// The replicas asked, each with its answer.
    tried: Vec<String>,
    /// Nodes that answered, whatever the answer was.
    answering: BTreeSet<String>,
    silent: BTreeSet<String>,
    /// The earliest time at which a replica lost its group, in milliseconds since 1970.
    cut_off_ms: Option<u64>,
    /// Why the oracle gave no timestamp.
    clock: Option<String>,
    /// Set if the round has left out a majority that ignores pings.
    lost_contact: Option<LostContact>,
}

impl Round {
    /// If this node has lost contact with the shard and a majority ignores pings, a round in which those nodes are silent.
    async fn of_minority(router: &Router, shard: ShardId, prober: &dyn Prober) -> Option<Self> {
        if router.has_just_answered(shard) {
            return None;
        }
        let is_cut_off = prober.lost_contact(shard)?.is_cut_off;
        let silent = silent_majority(router, shard, prober, is_cut_off).await?;
        // Heartbeats may have resumed while the pings were waiting.
        let mut round = Self { lost_contact: Some(prober.lost_contact(shard)?), ..Self::default() };
        for node in router.candidates(shard) {
            let is_silent = silent.contains(&node.name);
            if is_silent {
                round.tried.push(format!("{}: not responding", node.name));
            }
            let group = if is_silent { &mut round.silent } else { &mut round.answering };
            group.insert(node.name.to_string());
        }
        Some(round)
    }

    /// Whether the request is sent to a node in this round.
    fn includes(&self, router: &Router, node: &NodeName) -> bool {
        // A local leader that is not yet aware of being cut off would append the write to its log.
        let is_doubtful = self.lost_contact.is_some() && node == router.own();
        !is_doubtful && !self.silent.contains(node.as_str())
    }

    /// Whether a replica has been without its group for longer than an election takes.
    fn is_cut_off(&self) -> bool {
        self.cut_off_ms.is_some() || self.lost_contact.is_some_and(|lost| lost.is_cut_off)
    }

    /// Records a failed attempt. Error: asking again cannot help.
    fn record(&mut self, node: &str, error: TransportError) -> Result<(), CoordinatorError> {
        self.tried.push(format!("{node}: {error}"));
        let answered = !matches!(error, TransportError::Unreachable(_) | TransportError::Lost(_));
        self.answering.remove(node);
        let group = if answered { &mut self.answering } else { &mut self.silent };
        group.insert(node.to_owned());
        match error {
            TransportError::Failed(reason) => {
                Err(CoordinatorError::Internal { what: "sending a request to a shard", reason })
            }
            TransportError::Overloaded(what) => Err(CoordinatorError::Overloaded { what }),
            TransportError::ReadOnly(why) => Err(CoordinatorError::ReadOnly { why }),
            TransportError::ContainerDropped(container) => Err(CoordinatorError::ContainerDropped { container }),
            TransportError::TooOld { safe_point } => Err(CoordinatorError::TooOld { safe_point: safe_point.0 }),
            TransportError::Erased => Err(CoordinatorError::erased()),
            TransportError::Query { code, message, cause, .. } => {
                Err(CoordinatorError::Query { code, message, place: None, module: None, cause })
            }
            TransportError::NoQuorum { since_ms } => {
                self.cut_off_ms = Some(self.cut_off_ms.map_or(since_ms, |known| known.min(since_ms)));
                Ok(())
            }
            TransportError::Clock(reason) => {
                self.clock = Some(reason);
                Ok(())
            }
            TransportError::NotLeader { .. }
            | TransportError::Unreachable(_)
            | TransportError::Lost(_)
            | TransportError::Sealed { .. }
            | TransportError::Opening
            | TransportError::NoReplica => Ok(()),
        }
    }

    /// Enough replicas answer to elect a leader.
    fn has_majority(&self) -> bool {
        self.answering.len() > self.silent.len()
    }

    /// Why no replica served the request.
    fn into_error(self, router: &Router, shard: ShardId) -> CoordinatorError {
        // With a majority there is a quorum, even if every replica says that it has lost its leader.
        let since_ms = self.cut_off_ms.or(self.lost_contact.map(|lost| lost.since_ms));
        match (since_ms.filter(|_| !self.has_majority()), self.clock) {
            (None, Some(reason)) => CoordinatorError::ClockUnavailable { reason },
            (Some(since_ms), _) => CoordinatorError::NoQuorum {
                shard,
                node: router.own().to_string(),
                answering: self.answering.into_iter().collect(),
                silent: self.silent.into_iter().collect(),
                since_ms,
            },
            (None, None) => CoordinatorError::ShardUnavailable { shard, tried: self.tried.join("; ") },
        }
    }
}

/// [`CoordinatorError::NoQuorum`] for one of the shards with a replica on this node, if the node is on the minority side of
/// that shard. Sends only pings.
pub(crate) async fn lost_quorum(router: &Router, prober: &dyn Prober) -> Option<CoordinatorError> {
    let map = router.map().ok()?;
    let shard = map.shards.shards.iter().find(|shard| {
        shard.replicas.iter().any(|replica| replica.node == *router.own()) && prober.lost_contact(shard.id).is_some()
    })?;
    Some(Round::of_minority(router, shard.id, prober).await?.into_error(router, shard.id))
}

/// Asks one replica after another until one answers as the shard's leader. Error: [`CoordinatorError::ShardSplit`] if the
/// router has replaced the shard with its children. `quorum_wait` is how long it waits while a majority is silent.
pub(crate) async fn ask_leader<T, F, Fut>(
    router: &Router,
    shard: ShardId,
    deadline: Instant,
    kind: RequestKind,
    quorum_wait: Duration,
    prober: &dyn Prober,
    ask: F,
) -> Result<T, CoordinatorError>
where
    F: Fn(MapNode, Duration) -> Fut,
    Fut: Future<Output = Result<T, TransportError>>,
{
    let started = Instant::now();
    // The answer to an attempt to write was lost.
    let mut may_have_happened = false;
    'rounds: loop {
        if router.is_retired(shard) {
            return Err(CoordinatorError::ShardSplit { shard, is_in_doubt: may_have_happened });
        }
        let begun = Instant::now();
        let mut round = match kind {
            RequestKind::Read => Round::default(),
            RequestKind::IdempotentWrite | RequestKind::PlainWrite => {
                let pinged = tokio::time::timeout_at(deadline, Round::of_minority(router, shard, prober)).await;
                pinged.ok().flatten().unwrap_or_default()
            }
        };
        let mut candidates = router.candidates(shard);
        candidates.retain(|node| round.includes(router, &node.name));
        candidates.reverse();
        let mut redirects = 0;
        while let Some(node) = candidates.pop() {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(CoordinatorError::Deadline { limit: deadline.saturating_duration_since(started) });
            }
            let name = node.name.clone();
            let answer = tokio::select! {
                biased;
                answer = ask(node, left) => answer,
                reason = reason_to_leave(router, shard, &name, kind, prober) => Err(TransportError::Lost(match reason {
                    Departure::OtherLeader(leader) => {
                        router.record_silence(&name);
                        format!("no response, and {leader} is now the leader")
                    }
                    Departure::SilentMajority(silent) => {
                        candidates.retain(|node| !silent.contains(&node.name));
                        round.silent.extend(silent.iter().map(ToString::to_string));
                        "no response from this node or from a majority of the replicas".to_owned()
                    }
                })),
            };
            match answer {
                Ok(answer) => {
                    router.record_leader_answer(shard, name);
                    return Ok(answer);
                }
                Err(TransportError::NotLeader { leader: Some(leader) }) if leader != name && redirects < 3 => {
                    redirects += 1;
                    round.tried.push(format!("{name}: the leader is {leader}"));
                    round.answering.insert(name.to_string());
                    router.set_leader(shard, Some(leader.clone()));
                    // Ask the named leader next, unless it was silent in this round.
                    let named = router.candidates(shard).into_iter().find(|node| node.name == leader);
                    candidates.retain(|node| node.name != leader);
                    candidates.extend(named.filter(|node| round.includes(router, &node.name)));
                }
                // The node may only be slow, so this says nothing about the shard.
                Err(TransportError::Lost(_))
                    if kind == RequestKind::Read && round.tried.is_empty() && is_over(deadline) =>
                {
                    return Err(CoordinatorError::Deadline { limit: deadline.saturating_duration_since(started) });
                }
                Err(TransportError::Sealed { epoch }) if learn_children(router, shard, epoch, deadline).await => {
                    continue 'rounds;
                }
                Err(TransportError::Opening) if pause_for_opening(started, deadline, Duration::MAX).await => {
                    router.set_leader(shard, Some(name));
                    continue 'rounds;
                }
                Err(error) => {
                    if router.leader(shard).as_ref() == Some(&name) {
                        router.set_leader(shard, None);
                    }
                    may_have_happened |= matches!(error, TransportError::Lost(_)) && kind != RequestKind::Read;
                    let recorded = round.record(name.as_str(), error);
                    if may_have_happened && (recorded.is_err() || kind == RequestKind::PlainWrite) {
                        return Err(may_still_happen(shard, &round));
                    }
                    recorded?;
                }
            }
        }
        if router.is_retired(shard) {
            continue;
        }
        let now = Instant::now();
        let (give_up, next) = if round.clock.is_some() {
            // The node that asked the oracle has already waited for an election there.
            (started + quorum_wait, now)
        } else if round.has_majority() {
            router.record_quorum(shard);
            (deadline, now)
        } else {
            // The next round may take as long as this one, and has to end in time as well.
            let since = router.record_quorum_loss(shard, begun, round.is_cut_off());
            (since + quorum_wait, now + (now - begun))
        };
        let pause = router.jitter(pause(now - started));
        if next + pause >= give_up || now + pause >= deadline {
            let error =
                if may_have_happened { may_still_happen(shard, &round) } else { round.into_error(router, shard) };
            return Err(error);
        }
        tokio::time::sleep(pause).await;
    }
}

/// Called when a shard answers that it is sealed. Returns whether the router knows its children in time.
async fn learn_children(router: &Router, shard: ShardId, epoch: Epoch, deadline: Instant) -> bool {
    router.record_seal(epoch);
    let left = deadline.saturating_duration_since(Instant::now());
    router.wait_epoch(epoch, left.min(Duration::from_millis(LEADER_WAIT_MS))).await && router.is_retired(shard)
}

/// Waits briefly for the child of a split to be opened. Returns false at once if the request has waited long enough.
async fn pause_for_opening(started: Instant, deadline: Instant, patience: Duration) -> bool {
    let waited = started.elapsed();
    let pause = (waited / 4).clamp(Duration::from_millis(OPENING_POLL_MS), Duration::from_millis(LEADER_POLL_MS_MAX));
    let has_time = waited < patience && Instant::now() + pause < deadline;
    if has_time {
        tokio::time::sleep(pause).await;
    }
    has_time
}

/// The pause after a round. Short at first, because most elections are short; longer later, so that waiting requests do
/// not slow down the elections of many shards.
fn pause(waited: Duration) -> Duration {
    (waited / 16).clamp(Duration::from_millis(LEADER_POLL_MS), Duration::from_millis(LEADER_POLL_MS_MAX))
}

/// Why a request stops waiting for a node that has not answered.
enum Departure {
    OtherLeader(NodeName),
    /// These nodes ignore pings, including the one that was asked.
    SilentMajority(BTreeSet<NodeName>),
}

/// Returns when there is no point in waiting for `asked` any longer. Needed because the connection to a machine that has
/// vanished stays open. Never returns while the node is only slow.
async fn reason_to_leave(
    router: &Router,
    shard: ShardId,
    asked: &NodeName,
    kind: RequestKind,
    prober: &dyn Prober,
) -> Departure {
    let mut pause = Duration::from_millis(SILENT_LEADER_MS);
    let mut silent_since = None;
    let begun = Instant::now();
    loop {
        tokio::time::sleep(pause).await;
        pause = Duration::from_millis(LEADER_POLL_MS_MAX);
        let election = Duration::from_millis(router.map().map_or(0, |map| map.settings.election_timeout_min_ms));
        // A node that was alive a moment ago cannot have been replaced yet. Asking anyway would multiply the load that delays it.
        if begun.elapsed() < election && prober.is_alive(asked) && prober.lost_contact(shard).is_none() {
            continue;
        }
        let replaced = async { find_leader(router, shard, prober).await.filter(|leader| leader != asked) };
        let cut_off = async {
            // A busy node can be late for a ping, so heartbeats have to confirm the partition.
            let is_in_contact = prober.lost_contact(shard).is_none();
            let has_heartbeats = || router.hosts(shard) || prober.hears(asked);
            if asked == router.own() || is_in_contact && (kind == RequestKind::PlainWrite || has_heartbeats()) {
                return None;
            }
            let silent = silent_majority(router, shard, prober, false).await.filter(|silent| silent.contains(asked));
            // If this node gets heartbeats neither for the shard nor from its leader, the pings have to do. It then waits for
            // as long as a replica would.
            let has_lasted = silent_since.is_some_and(|since: Instant| since.elapsed() >= election);
            silent_since = silent.as_ref().map(|_| silent_since.unwrap_or_else(Instant::now));
            silent.filter(|_| has_lasted || !is_in_contact)
        };
        tokio::select! {
            biased;
            Some(leader) = replaced => {
                router.set_leader(shard, Some(leader.clone()));
                return Departure::OtherLeader(leader);
            }
            Some(silent) = cut_off => return Departure::SilentMajority(silent),
            else => {}
        }
    }
}

/// Another node gets its time limit in whole milliseconds, and so gives up slightly early.
fn is_over(deadline: Instant) -> bool {
    Instant::now() + Duration::from_millis(1) >= deadline
}

fn may_still_happen(shard: ShardId, round: &Round) -> CoordinatorError {
    CoordinatorError::WriteInDoubt { shard, tried: round.tried.join("; ") }
}

/// Asks the replicas of a shard, the one on this node first, until one serves a stale read. Asks each replica once,
/// unless the shard is about to be opened: waiting would not help otherwise, because a stale read needs no leader. A replica
/// that is slow is not given up; the next one is asked as well. Nodes that are known to be down come last, and get only a moment.
pub(crate) async fn ask_any<T, F, Fut>(
    router: &Router,
    shard: ShardId,
    deadline: Instant,
    ask: F,
) -> Result<T, CoordinatorError>
where
    F: Fn(MapNode, Duration) -> Fut,
    Fut: Future<Output = Result<T, TransportError>>,
{
    let started = Instant::now();
    loop {
        let mut nodes = if router.is_retired(shard) { Vec::new() } else { router.candidates(shard) };
        nodes.sort_by_key(|node| (node.name != *router.own(), router.is_down(&node.name)));
        let mut round = Round::default();
        let mut is_opening = false;
        let mut untried = nodes.into_iter();
        let mut asked = FuturesUnordered::new();
        let mut pending = Vec::new();
        while untried.len() > 0 || !asked.is_empty() {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(CoordinatorError::Deadline { limit: deadline.saturating_duration_since(started) });
            }
            if let Some(node) = untried.next() {
                let name = node.name.clone();
                pending.push(name.clone());
                asked.push(unless_down(router.is_down(&name), ask(node, left)).map(move |answer| (name, answer)));
            }
            let hedge = Duration::from_millis(STALE_HEDGE_MS);
            let Ok(Some((name, answer))) = tokio::time::timeout(hedge, asked.next()).await else { continue };
            if answer.is_ok() {
                pending.iter().take_while(|earlier| **earlier != name).for_each(|slow| router.record_silence(slow));
            } else if matches!(answer, Err(TransportError::Lost(_))) {
                router.record_silence(&name);
            }
            pending.retain(|other| *other != name);
            match answer {
                Ok(answer) => return Ok(answer),
                Err(TransportError::Sealed { epoch }) if learn_children(router, shard, epoch, deadline).await => break,
                Err(error) => {
                    is_opening |= matches!(error, TransportError::Opening);
                    round.record(name.as_str(), error)?;
                }
            }
        }
        if router.is_retired(shard) {
            return Err(CoordinatorError::ShardSplit { shard, is_in_doubt: false });
        }
        if is_over(deadline) {
            return Err(CoordinatorError::Deadline { limit: deadline.saturating_duration_since(started) });
        }
        if !is_opening || !pause_for_opening(started, deadline, Duration::from_millis(LEADER_WAIT_MS)).await {
            return Err(CoordinatorError::NoUsableReplica { shard, tried: round.tried.join("; ") });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::limits::LEADER_WAIT_MS;
    use phoenixmldb_types::shard_map::{Epoch, HashRange, Replica, Shard, ShardMap};
    use phoenixmldb_types::{ClusterId, ClusterMap, RaftId, Settings};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::sync::watch;

    /// A cluster with one shard, which has a replica on each of `nodes` nodes.
    fn router(nodes: u64) -> Router {
        let name = |id: u64| NodeName::parse(&format!("node{id}")).unwrap();
        let node = |id: u64| MapNode {
            name: name(id),
            raft_id: RaftId(id),
            client_address: String::new(),
            peer_address: String::new(),
            controller: false,
            data: true,
            zone: String::new(),
        };
        let replicas = (1..=nodes).map(|id| Replica { node: name(id), raft_id: RaftId(id) }).collect();
        let range = HashRange { first: 0, last: u64::MAX };
        let shard = Shard { id: ShardId(0), range, replicas, epoch: Epoch(1) };
        let map = ClusterMap {
            cluster_id: ClusterId::parse("c").unwrap(),
            incarnation: String::new(),
            version: 1,
            shards: ShardMap { epoch: Epoch(1), shards: vec![shard], ..ShardMap::default() },
            nodes: (1..=nodes).map(node).collect(),
            containers: Vec::new(),
            next_container: 1,
            removed: [].into(),
            settings: Settings::default(),
            security: Default::default(),
            site: Default::default(),
            access: Arc::default(),
            restores: Default::default(),
            deleted: Default::default(),
            generation: phoenixmldb_types::GENERATION,
        };
        Router::new(name(1), watch::Sender::new(Some(Arc::new(map))).subscribe())
    }

    const WRITE: Duration = Duration::from_millis(LEADER_WAIT_MS);
    const MINUTE: Duration = Duration::from_secs(60);

    /// The nodes as probes find them.
    #[derive(Default)]
    struct Nodes<'a> {
        leaders: &'a [&'a str],
        /// Packets to these nodes are dropped.
        silent: &'a [&'a str],
        /// The nodes are too busy to say in time whether they lead.
        are_busy: bool,
        /// The heartbeats of these nodes arrive for other shards.
        heard: &'a [&'a str],
        lost_contact: Option<LostContact>,
        /// Until then, heartbeats arrive.
        in_contact_until: Option<Instant>,
        probes: AtomicUsize,
    }

    #[async_trait::async_trait]
    impl Prober for Nodes<'_> {
        fn lost_contact(&self, _: ShardId) -> Option<LostContact> {
            self.lost_contact.filter(|_| self.in_contact_until.is_none_or(|until| Instant::now() >= until))
        }

        fn is_alive(&self, node: &NodeName) -> bool {
            self.hears(node)
        }

        fn hears(&self, node: &NodeName) -> bool {
            self.heard.contains(&node.as_str())
        }

        async fn ping(&self, node: &MapNode, limit: Duration) -> bool {
            let is_silent = self.silent.contains(&node.name.as_str());
            if is_silent {
                tokio::time::sleep(limit).await;
            }
            !is_silent
        }

        async fn leads(&self, node: &MapNode, _: ShardId, _: Duration) -> bool {
            self.probes.fetch_add(1, Ordering::Relaxed);
            if self.are_busy || self.silent.contains(&node.name.as_str()) {
                std::future::pending::<()>().await;
            }
            self.leaders.contains(&node.name.as_str())
        }
    }

    /// Sends a request. `answer` gives the answer of a node after the time that has passed; the nodes in `leaders` say
    /// that they lead when they are asked only that. Returns the result and how long it took.
    async fn ask_each<Fut: Future<Output = Result<u32, TransportError>>>(
        router: &Router,
        kind: RequestKind,
        leaders: &[&str],
        answer: impl Fn(String, Duration) -> Fut,
    ) -> (Result<u32, CoordinatorError>, Duration) {
        let started = Instant::now();
        let nodes = Nodes { leaders, ..Nodes::default() };
        let ask = |node: MapNode, _| answer(node.name.to_string(), started.elapsed());
        let answer = ask_leader(router, ShardId(0), started + MINUTE, kind, WRITE, &nodes, ask).await;
        (answer, started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_stale_read_waits_for_a_silent_node() {
        let router = router(3);
        router.set_leader(ShardId(0), Some(NodeName::parse("node2").unwrap()));
        let ask = |node: MapNode, _| async move {
            match node.name.as_str() {
                "node1" => Err(TransportError::NoReplica),
                "node2" => std::future::pending().await,
                _ => Ok(()),
            }
        };
        for expected_ms in [STALE_HEDGE_MS, 0] {
            let started = Instant::now();
            ask_any(&router, ShardId(0), started + MINUTE, ask).await.unwrap();
            assert_eq!(started.elapsed(), Duration::from_millis(expected_ms));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stale_read_fails_quickly_if_all_other_replicas_are_down() {
        let router = router(3);
        router.set_down(["node2", "node3"].map(|name| NodeName::parse(name).unwrap()).into());
        let ask = |node: MapNode, _| async move {
            if node.name.as_str() == "node1" {
                Err::<(), _>(TransportError::NoReplica)
            } else {
                std::future::pending().await
            }
        };
        let started = Instant::now();
        ask_any(&router, ShardId(0), started + MINUTE, ask).await.unwrap_err();
        assert_eq!(started.elapsed(), Duration::from_millis(2 * crate::limits::DOWN_NODE_WAIT_MS));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_for_an_election_while_a_majority_answers() {
        for silent in [None, Some("node3")] {
            let (answer, took) = ask_each(&router(3), RequestKind::IdempotentWrite, &[], |node, passed| async move {
                match node.as_str() {
                    node if Some(node) == silent => Err(TransportError::Unreachable("it is down".to_owned())),
                    "node2" if passed >= Duration::from_secs(9) => Ok(2),
                    // The replica has missed its leader, as on a machine that is too busy for heartbeats.
                    "node1" => Err(TransportError::NoQuorum { since_ms: 1 }),
                    _ => Err(TransportError::NotLeader { leader: None }),
                }
            })
            .await;
            assert_eq!(answer.unwrap(), 2);
            assert!(took < Duration::from_millis(9_500), "{took:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_quorum_is_waited_for_only_once() {
        // The machine of a process that has ended refuses connections at once. A machine that is gone says nothing for
        // a while.
        for silence_ms in [0, 300] {
            let router = router(3);
            for most_ms in [1_000, 2 * silence_ms + 50] {
                let (answer, took) = ask_each(&router, RequestKind::Read, &[], |node, _| async move {
                    if node == "node1" {
                        return Err(TransportError::NoQuorum { since_ms: 1 });
                    }
                    tokio::time::sleep(Duration::from_millis(silence_ms)).await;
                    Err(TransportError::Unreachable("it is gone".to_owned()))
                })
                .await;
                let refused = answer.unwrap_err();
                assert!(
                    matches!(&refused, CoordinatorError::NoQuorum { silent, .. } if silent.len() == 2),
                    "{refused}"
                );
                assert!(took <= Duration::from_millis(most_ms), "{took:?} with {silence_ms} ms");
            }
            assert_eq!(
                ask_each(&router, RequestKind::IdempotentWrite, &[], |_, _| async { Ok(1) }).await.0.unwrap(),
                1
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_leader_is_left_once_another_replica_leads() {
        let router = router(3);
        router.set_leader(ShardId(0), NodeName::parse("node1").ok());
        let answer = |node: String, _| async move {
            match node.as_str() {
                "node1" => std::future::pending().await,
                "node2" => Ok(2),
                _ => Err(TransportError::NotLeader { leader: None }),
            }
        };
        let (answered, took) = ask_each(&router, RequestKind::IdempotentWrite, &["node2"], answer).await;
        assert_eq!(answered.unwrap(), 2);
        assert!(took < Duration::from_secs(1), "{took:?}");
        // No other replica leads: the silent one is only busy, and its answer is awaited.
        router.set_leader(ShardId(0), NodeName::parse("node1").ok());
        let slow = |node: String, _| async move {
            if node == "node1" {
                tokio::time::sleep(Duration::from_secs(20)).await;
                return Ok(1);
            }
            Err(TransportError::NotLeader { leader: None })
        };
        assert_eq!(ask_each(&router, RequestKind::PlainWrite, &[], slow).await.0.unwrap(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_cut_off_does_not_wait_for_its_open_connections() {
        // Nobody answers, and no connection breaks. The replica here follows a leader that it no longer hears.
        for kind in [RequestKind::IdempotentWrite, RequestKind::Read, RequestKind::PlainWrite] {
            let (router, started) = (router(3), Instant::now());
            let nodes = Nodes {
                silent: &["node2", "node3"],
                lost_contact: Some(LostContact { since_ms: 1, is_cut_off: false }),
                in_contact_until: Some(started + Duration::from_millis(100)),
                ..Nodes::default()
            };
            router.set_leader(ShardId(0), NodeName::parse("node2").ok());
            let ask = |node: MapNode, _| async move {
                if node.name.as_str() == "node1" {
                    return Err(TransportError::NoQuorum { since_ms: 1 });
                }
                // Until the connection is given up.
                tokio::time::sleep(Duration::from_secs(6)).await;
                Err::<(), _>(TransportError::Lost("the connection broke".to_owned()))
            };
            let answer = ask_leader(&router, ShardId(0), started + MINUTE, kind, WRITE, &nodes, ask).await;
            let (refused, took_ms) = (answer.unwrap_err().to_string(), started.elapsed().as_millis());
            assert_eq!(refused.ends_with("the write may still be applied"), kind != RequestKind::Read, "{refused}");
            assert!(took_ms < 1_500, "{kind:?}: {took_ms} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_that_are_late_for_pings_are_awaited_while_heartbeats_arrive() {
        let nodes = Nodes { silent: &["node2", "node3"], ..Nodes::default() };
        for kind in [RequestKind::IdempotentWrite, RequestKind::Read, RequestKind::PlainWrite] {
            let router = router(3);
            router.set_leader(ShardId(0), NodeName::parse("node2").ok());
            let ask = |node: MapNode, _| async move {
                tokio::time::sleep(Duration::from_secs(6)).await;
                Ok(node.name.to_string())
            };
            let answer = ask_leader(&router, ShardId(0), Instant::now() + MINUTE, kind, WRITE, &nodes, ask).await;
            assert_eq!(answer.unwrap(), "node2");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_minority_rejects_a_write_without_sending_it() {
        // With three replicas this node is one of them. Before it counts as cut off, its own replica may still lead.
        for is_cut_off in [false, true] {
            for kind in [RequestKind::IdempotentWrite, RequestKind::PlainWrite] {
                let router = router(3);
                let lost_contact = Some(LostContact { since_ms: 7, is_cut_off });
                let nodes = Nodes { silent: &["node2", "node3"], lost_contact, ..Nodes::default() };
                let sent = AtomicUsize::new(0);
                let ask = |_, _| {
                    sent.fetch_add(1, Ordering::Relaxed);
                    std::future::pending::<Result<(), TransportError>>()
                };
                let started = Instant::now();
                let answer = ask_leader(&router, ShardId(0), started + MINUTE, kind, WRITE, &nodes, ask).await;
                let error = answer.unwrap_err();
                let CoordinatorError::NoQuorum { silent, since_ms: 7, .. } = &error else { panic!("{error}") };
                assert_eq!(*silent, ["node2", "node3"]);
                assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
                assert_eq!(sent.load(Ordering::Relaxed), 0);
                assert!(matches!(lost_quorum(&router, &nodes).await, Some(CoordinatorError::NoQuorum { .. })));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn missed_heartbeats_do_not_delay_a_write_that_a_majority_can_take() {
        let router = router(3);
        let lost_contact = Some(LostContact { since_ms: 7, is_cut_off: true });
        let nodes = Nodes { silent: &["node3"], lost_contact, ..Nodes::default() };
        let started = Instant::now();
        let ask = |_, _| async { Ok(()) };
        ask_leader(&router, ShardId(0), started + MINUTE, RequestKind::PlainWrite, WRITE, &nodes, ask).await.unwrap();
        assert_eq!(started.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn writes_to_a_congested_leader_are_sent_once_and_share_probes() {
        const WRITES: usize = 100;
        let router = router(3);
        router.set_leader(ShardId(0), NodeName::parse("node2").ok());
        let nodes = Nodes { are_busy: true, ..Nodes::default() };
        let sent = AtomicUsize::new(0);
        let ask = |_, _| async {
            sent.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_secs(5)).await;
            Ok(())
        };
        let deadline = Instant::now() + MINUTE;
        let write = |_| ask_leader(&router, ShardId(0), deadline, RequestKind::IdempotentWrite, WRITE, &nodes, ask);
        futures::future::try_join_all((0..WRITES).map(write)).await.unwrap();
        assert_eq!(sent.load(Ordering::Relaxed), WRITES);
        assert!(nodes.probes.load(Ordering::Relaxed) < WRITES, "{:?}", nodes.probes);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_without_a_replica_waits_for_a_leader_that_it_hears() {
        for (heard, is_answered) in [(&["node2"][..], true), (&[], false)] {
            let map = watch::Sender::new(router(3).map().ok());
            let router = Router::new(NodeName::parse("node4").unwrap(), map.subscribe());
            router.set_leader(ShardId(0), NodeName::parse("node2").ok());
            let nodes = Nodes { silent: &["node1", "node2", "node3"], heard, ..Nodes::default() };
            let ask = |_, _| async {
                tokio::time::sleep(Duration::from_secs(10)).await;
                Ok(())
            };
            let answer =
                ask_leader(&router, ShardId(0), Instant::now() + MINUTE, RequestKind::Read, WRITE, &nodes, ask);
            assert_eq!(answer.await.is_ok(), is_answered);
        }
    }

    #[test]
    fn pauses_vary_and_never_exceed_their_nominal_length() {
        let router = router(3);
        let pauses: BTreeSet<Duration> = (0..20).map(|_| router.jitter(Duration::from_millis(100))).collect();
        assert!(pauses.len() > 10 && pauses.iter().all(|pause| (75..=100).contains(&pause.as_millis())), "{pauses:?}");
    }

    /// Sends a request that gets these answers, one after the other, and returns its error.
    async fn ask(kind: RequestKind, answers: &[TransportError]) -> CoordinatorError {
        let (router, next) = (router(2), AtomicUsize::new(0));
        let answer = |_, _| {
            let answer = answers[next.fetch_add(1, Ordering::Relaxed)].clone();
            async move { Err(answer) }
        };
        ask_each(&router, kind, &[], answer).await.0.unwrap_err()
    }

    #[tokio::test]
    async fn a_lost_answer_is_never_reported_as_a_refusal() {
        let answers =
            [TransportError::Lost("the connection broke".to_owned()), TransportError::Overloaded("full".to_owned())];
        let error = ask(RequestKind::IdempotentWrite, &answers).await;
        assert!(error.to_string().contains("may still be applied"), "{error}");
        assert!(
            matches!(ask(RequestKind::Read, &answers).await, CoordinatorError::Overloaded { .. }),
            "a read changes nothing"
        );
        assert!(matches!(ask(RequestKind::IdempotentWrite, &answers[1..]).await, CoordinatorError::Overloaded { .. }));
        let error = ask(RequestKind::PlainWrite, &answers[..1]).await;
        assert!(error.to_string().contains("may still be applied"), "{error}");
    }
}
