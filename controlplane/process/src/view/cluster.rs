//! The cluster as any node can show it: from the control leader, or else as it was last known.

use super::cluster_log::{ClusterLog, Line};
use super::without_leader::mark_silent_nodes;
use crate::greet::hello_within;
use crate::limits::{
    GREETED_NODES_MAX, GREETING_TIMEOUT_MS, PARTIAL_VIEWS_MAX, VIEW_AGE_MS_MAX, VIEW_REFRESH_MS, WATCH_INTERVAL_MS_MIN,
};
use parking_lot::Mutex;
use phoenixmldb_controller::cluster_view::settings_view;
use phoenixmldb_controller::limits::CALL_TIMEOUT_MS;
use phoenixmldb_controller::link::ControlClient;
use phoenixmldb_controller::peers::TcpDialer;
use phoenixmldb_controller::problems::{failed_dial, lost_logs};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{ClusterSnapshot, Event, NodeView, Problem, Topology, TopologyNode, TopologyShard};
use phoenixmldb_proto::internal::{DialStep, Greeting};
use phoenixmldb_proto::states::{ControlRole, NodeStatus};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::shard_map::Shard;
use phoenixmldb_types::{ClusterMap, Code, MapNode, NodeName, RaftId};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::Instant;

/// Shows the cluster. Cheap to clone.
#[derive(Clone)]
pub struct View {
    pub(crate) own: NodeName,
    pub(crate) client: Arc<ControlClient>,
    pub(crate) map: watch::Receiver<Option<Arc<ClusterMap>>>,
    clock: Arc<dyn Clock>,
    /// The last snapshot from the control leader, and its time.
    last: Arc<Mutex<Option<(Duration, ClusterSnapshot)>>>,
    /// The last observation. Locked during the next one, so that all callers who wait meanwhile share its result.
    shown: Arc<tokio::sync::Mutex<Option<Observation>>>,
}

struct Observation {
    begun: Instant,
    ended: Instant,
    cluster: ClusterSnapshot,
}

impl Observation {
    /// Whether a caller who asked at `asked` and accepts this age can take the observation. Without a leader nothing
    /// can have changed, so that it only has to have ended after the call.
    fn is_new_enough(&self, asked: Instant, age_max: Duration) -> bool {
        self.begun + age_max >= asked || (!self.cluster.quorum && self.ended >= asked)
    }
}

impl View {
    #[must_use]
    pub fn new(
        own: NodeName,
        client: Arc<ControlClient>,
        map: watch::Receiver<Option<Arc<ClusterMap>>>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { own, client, map, clock, last: Arc::default(), shown: Arc::default() }
    }

    /// The cluster from the control leader, with every change from before the call. Without a leader it is the last
    /// known view, marked with its age.
    pub async fn snapshot(&self) -> ClusterSnapshot {
        self.observe(Duration::ZERO).await
    }

    /// The same, but up to [`WATCH_INTERVAL_MS_MIN`] old: for callers who ask again and again.
    pub async fn recent(&self) -> ClusterSnapshot {
        self.observe(Duration::from_millis(WATCH_INTERVAL_MS_MIN)).await
    }

    /// The view that [`Self::keep_fresh`] maintains, at no cost to the control leader. `None` if its updates are failing.
    #[must_use]
    pub fn fresh(&self) -> Option<ClusterSnapshot> {
        let last = self.last.lock();
        let (at, cluster) = last.as_ref()?;
        (self.clock.monotonic().saturating_sub(*at) <= Duration::from_millis(VIEW_AGE_MS_MAX)).then(|| cluster.clone())
    }

    /// Makes one observation at a time, because each of them costs the control leader a round of its group.
    async fn observe(&self, age_max: Duration) -> ClusterSnapshot {
        let asked = Instant::now();
        let shown = self.shown.clone().lock_owned().await;
        if let Some(known) = shown.as_ref().filter(|known| known.is_new_enough(asked, age_max)) {
            return known.cluster.clone();
        }
        // In a task of its own, because the next callers depend on it even if this one gives up.
        let observed = tokio::spawn(self.clone().observe_anew(shown)).await;
        observed.unwrap_or_else(|error| self.last_known(&PublicError::new(Code::Internal, error.to_string())))
    }

    async fn observe_anew(self, mut shown: OwnedMutexGuard<Option<Observation>>) -> ClusterSnapshot {
        let begun = Instant::now();
        let cluster = match self.view_of_leader().await {
            Ok(cluster) => cluster,
            Err(error) => {
                let mut cluster = self.last_known(&error);
                let silent_nodes = self.silent_nodes(&cluster).await;
                mark_silent_nodes(&mut cluster, self.own.as_str(), &silent_nodes);
                self.ask_controllers(&mut cluster, &silent_nodes).await;
                cluster.problems.extend(self.unresolved_member());
                cluster
            }
        };
        *shown = Some(Observation { begun, ended: Instant::now(), cluster: cluster.clone() });
        cluster
    }

    /// The cluster as the control leader sees it after it has confirmed its quorum.
    async fn view_of_leader(&self) -> Result<ClusterSnapshot, PublicError> {
        let mut snapshot = self.client.snapshot(Duration::from_millis(CALL_TIMEOUT_MS)).await?;
        self.own.as_str().clone_into(&mut snapshot.view_from);
        self.remember(snapshot.clone(), false);
        Ok(snapshot)
    }

    fn remember(&self, mut cluster: ClusterSnapshot, omits_shards: bool) {
        let mut last = self.last.lock();
        match last.take() {
            // A shared view can be older than the last one that a client has asked for.
            Some((at, known))
                if known.control_term == cluster.control_term && known.control_applied > cluster.control_applied =>
            {
                *last = Some((at, known));
                return;
            }
            Some((_, known)) if omits_shards => cluster.shards = known.shards,
            Some(_) | None => {}
        }
        *last = Some((self.clock.monotonic(), cluster));
    }

    /// Updates the last known view at intervals, and logs what happens to other nodes. Never returns.
    pub async fn keep_fresh(self, ticker: phoenixmldb_raft::Ticker) {
        let mut log = ClusterLog::default();
        let mut shards_digest = 0;
        let mut partial_views = 0;
        loop {
            ticker.tick(VIEW_REFRESH_MS).await;
            let known = if partial_views < PARTIAL_VIEWS_MAX { shards_digest } else { 0 };
            let lines = match self.client.background_snapshot(known, Duration::from_millis(CALL_TIMEOUT_MS)).await {
                Ok(view) => {
                    shards_digest = view.shards_digest;
                    partial_views = if view.omits_shards { partial_views + 1 } else { 0 };
                    let lines = log.update(&view.cluster);
                    self.remember(view.cluster, view.omits_shards);
                    lines
                }
                Err(error) => log.without_leader(self.client.silent_ms(), &error.message).into_iter().collect(),
            };
            for line in lines {
                match line {
                    Line::Warning(text) => tracing::warn!("{text}"),
                    Line::Info(text) => tracing::info!("{text}"),
                }
            }
        }
    }

    /// Adds what the controllers that respond know without a leader: lost logs, and the latest events.
    async fn ask_controllers(&self, cluster: &mut ClusterSnapshot, silent: &BTreeSet<String>) {
        let voters = || cluster.nodes.iter().filter(|node| node.controller);
        let asked: Vec<&NodeView> = voters().filter(|node| !silent.contains(&node.name)).collect();
        let surveys: Vec<_> = asked.iter().map(|node| self.client.survey(&node.peer_address)).collect();
        let answers = futures::future::join_all(surveys).await;
        let mut lost = Vec::new();
        for (node, answer) in asked.into_iter().zip(answers) {
            let answer = answer.unwrap_or_default();
            lost.extend(answer.has_lost_log.then_some(node.name.as_str()));
            if cluster.events.is_empty() {
                cluster.events = answer.events.into_iter().filter_map(|event| Event::decode(event).ok()).collect();
            }
        }
        // The last leader's advice needs a leader.
        cluster.problems.retain(|problem| problem.kind != "quorum");
        cluster.problems.extend(lost_logs(voters().count(), &lost));
    }

    /// A member whose name this node cannot resolve. It would otherwise appear to have stopped.
    fn unresolved_member(&self) -> Option<Problem> {
        let map = self.map.borrow().clone()?;
        let (peer, failure) = self.client.dial_failures(Some(&map)).find(|(_, one)| one.step() == DialStep::Lookup)?;
        let peer = map.nodes.iter().find(|node| node.raft_id.0 == peer)?;
        Some(failed_dial("warn", self.own.as_str(), peer.name.as_str(), &failure))
    }

    /// The names of nodes that do not answer this one.
    async fn silent_nodes(&self, cluster: &ClusterSnapshot) -> BTreeSet<String> {
        let (cluster_id, incarnation) = (cluster.cluster_id.clone(), cluster.incarnation.clone());
        let greeting = Greeting { cluster_id, incarnation, ..Greeting::default() };
        let others =
            cluster.nodes.iter().filter(|node| !node.peer_address.is_empty() && node.name != self.own.as_str());
        let greeted = others.take(GREETED_NODES_MAX).map(|node| {
            let greeting = greeting.clone();
            async move {
                let answer =
                    hello_within(&TcpDialer::default(), &node.peer_address, greeting, GREETING_TIMEOUT_MS).await;
                let who = answer.ok().and_then(|answer| answer.sender);
                // A server that was started on an empty disk does not bring the member back.
                let has_disk = |id: u64| node.raft_id.is_empty() || node.raft_id == RaftId(id).to_string();
                let is_there = who.is_some_and(|who| who.name == node.name && has_disk(who.raft_id));
                (!is_there).then(|| node.name.clone())
            }
        });
        futures::future::join_all(greeted).await.into_iter().flatten().collect()
    }

    fn last_known(&self, error: &PublicError) -> ClusterSnapshot {
        let known = self.last.lock().clone();
        let now = self.clock.monotonic();
        let age = |at: Duration| u64::try_from(now.saturating_sub(at).as_millis()).unwrap_or(u64::MAX).max(1);
        let mut snapshot = match known {
            Some((at, snapshot)) => ClusterSnapshot { view_age_ms: age(at), ..snapshot },
            None => ClusterSnapshot { view_age_ms: age(Duration::ZERO), ..self.view_of_map() },
        };
        snapshot.quorum = false;
        snapshot.leaderless_ms = self.client.silent_ms().max(1);
        snapshot.leader.clear();
        self.own.as_str().clone_into(&mut snapshot.view_from);
        snapshot.taken_ms = self.clock.wall_ms();
        // The cluster may be well, and refuse this node because it was removed or replaced.
        if error.code == Code::IdentityMismatch {
            snapshot.problems.push(Problem {
                kind: "identity".to_owned(),
                level: "error".to_owned(),
                subject: self.own.to_string(),
                text: format!("refused by the cluster, so its view is out of date: {}", error.message),
                next: format!("stop the server of {}, and connect to another node", self.own),
            });
        }
        snapshot.warnings.push(format!("no control leader is reachable: {}", error.message));
        snapshot
    }

    /// What the cluster map alone says.
    fn view_of_map(&self) -> ClusterSnapshot {
        let Some(map) = self.map.borrow().clone() else {
            return ClusterSnapshot { formation: "forming".to_owned(), ..ClusterSnapshot::default() };
        };
        let node = |node: &MapNode| NodeView {
            name: node.name.to_string(),
            state: NodeStatus::Unknown.to_string(),
            control_role: if node.controller { ControlRole::Follower } else { ControlRole::Data }.to_string(),
            controller: node.controller,
            data: node.data,
            zone: node.zone.clone(),
            client_address: node.client_address.clone(),
            peer_address: node.peer_address.clone(),
            raft_id: node.raft_id.to_string(),
            ..NodeView::default()
        };
        ClusterSnapshot {
            cluster_id: map.cluster_id.to_string(),
            incarnation: map.incarnation.clone(),
            formed: map.shards.is_formed(),
            formation: if map.shards.is_formed() { "formed" } else { "forming" }.to_owned(),
            epoch: map.shards.epoch.0,
            nodes: map.nodes.iter().map(node).collect(),
            clock_nodes: map.shards.clock.iter().map(|replica| replica.node.to_string()).collect(),
            settings: Some(settings_view(&map.settings, &map.shards)),
            security: map.security.level.to_string(),
            ..ClusterSnapshot::default()
        }
    }

    pub(crate) fn known_map(&self) -> Result<Arc<ClusterMap>, PublicError> {
        let map = self.map.borrow().clone();
        map.ok_or_else(|| {
            PublicError::new(Code::Forming, "the cluster is bootstrapping").help("phoenixmldb-cluster status")
        })
    }

    pub(crate) fn topology(&self, map: &ClusterMap) -> Topology {
        let last = self.last.lock();
        let known = last.iter().flat_map(|(_, snapshot)| &snapshot.shards);
        let leaders = BTreeMap::from_iter(known.map(|view| (view.id, &view.leader)));
        let shard = |shard: &Shard| TopologyShard {
            id: shard.id.0,
            hash_first: shard.range.first,
            hash_last: shard.range.last,
            replicas: shard.replicas.iter().map(|replica| replica.node.to_string()).collect(),
            leader: leaders.get(&shard.id.0).copied().cloned().unwrap_or_default(),
        };
        Topology {
            cluster_id: map.cluster_id.to_string(),
            incarnation: map.incarnation.clone(),
            epoch: map.shards.epoch.0,
            nodes: map
                .nodes
                .iter()
                .map(|node| TopologyNode {
                    name: node.name.to_string(),
                    client_address: node.client_address.clone(),
                    data: node.data,
                })
                .collect(),
            shards: map.shards.shards.iter().map(shard).collect(),
            formed: map.shards.is_formed(),
            site: (!map.site.is_unset()).then(|| phoenixmldb_proto::admin::TopologySite {
                lineage: map.lineage().to_owned(),
                standby: map.site.standby.is_some(),
                takeovers: map.site.takeovers,
                promoted_ms: map
                    .shards
                    .losses
                    .iter()
                    .rfind(|loss| loss.is_promotion)
                    .map_or(0, |loss| loss.accepted_ms),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_controller::link::ClientConfig;
    use phoenixmldb_controller::membership::Membership;
    use phoenixmldb_types::{CallId, ClusterId, RaftId};

    fn view_without_controllers() -> View {
        let membership = Membership {
            cluster_id: ClusterId::parse("c").unwrap(),
            incarnation: "life".into(),
            voters: Vec::new(),
            founder: false,
            wants_vote: false,
            settings: None,
        };
        let client = Arc::new(ControlClient::new(ClientConfig {
            membership: &membership,
            own: RaftId(1),
            given: Vec::new(),
            dialer: Arc::new(TcpDialer::default()),
            new_call_id: Box::new(|| CallId(1)),
        }));
        let clock = Arc::new(phoenixmldb_types::clock::SystemClock);
        View::new(NodeName::parse("node1").unwrap(), client, watch::Sender::new(None).subscribe(), clock)
    }

    #[tokio::test]
    async fn a_node_that_the_cluster_refuses_says_so() {
        let problems = |code| view_without_controllers().last_known(&PublicError::new(code, "it was removed")).problems;
        assert_eq!(problems(Code::ControlUnavailable), []);
        let [refused] = &problems(Code::IdentityMismatch)[..] else { panic!("one problem") };
        assert_eq!((&*refused.kind, &*refused.subject), ("identity", "node1"));
        assert!(refused.text.ends_with("it was removed") && refused.next.contains("connect to another node"));
    }

    #[tokio::test(start_paused = true)]
    async fn callers_who_wait_share_one_observation() {
        let view = view_without_controllers();
        let begun = Instant::now();
        let seen = futures::future::join_all((0..100).map(|_| view.recent())).await;
        assert!(seen.iter().all(|cluster| !cluster.quorum));
        // Without a leader an observation takes as long as the search for one.
        assert!(begun.elapsed() < Duration::from_millis(CALL_TIMEOUT_MS) * 2, "{:?}", begun.elapsed());
    }

    #[test]
    fn an_observation_is_shared_only_if_new_enough() {
        let (begun, ms) = (Instant::now(), Duration::from_millis);
        let observe = |quorum| Observation {
            begun,
            ended: begun + ms(30),
            cluster: ClusterSnapshot { quorum, ..ClusterSnapshot::default() },
        };
        let cases = [
            (true, 0, 0, true),
            (true, 10, 0, false),
            (true, 10, 100, true),
            (true, 100, 100, true),
            (true, 101, 100, false),
            (false, 10, 0, true),
            (false, 31, 0, false),
        ];
        for (quorum, asked_ms, age_ms, expected) in cases {
            let is_new_enough = observe(quorum).is_new_enough(begun + ms(asked_ms), ms(age_ms));
            assert_eq!(is_new_enough, expected, "quorum {quorum}, asked after {asked_ms} ms, {age_ms} ms old at most");
        }
    }
}
