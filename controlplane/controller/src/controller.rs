//! The control group on a node with the controller role: proposals, heartbeats, and the cluster as its leader sees it.

use crate::absentees::{Absentees, Recall};
use crate::balancing::{Balance, Balancer};
use crate::cluster_view::{Viewpoint, snapshot};
use crate::failed_moves::FailedMoves;
use crate::heartbeats::{Heartbeat, Heartbeats};
use crate::limits::{
    HEARTBEAT_WAIT_MS, LEADER_SEARCH_MS, OPERATION_STEPS_MAX, SHARED_VIEW_AGE_MS_MAX, SMALL_CLUSTER_NODES_MAX,
};
use crate::machine::ControlMachine;
use crate::membership::{Member, Membership};
use crate::operations::{Operations, operations};
use crate::peers::Dialer;
use crate::polling::poll_heartbeats;
use crate::postponed::PostponedRebuilds;
use crate::problems::Observations;
use crate::quorum_loss::check_not_abandoned;
use crate::shared_view::SharedView;
use crate::stalls::Stalls;
use crate::state_file::StateFile;
use crate::trends::Trends;
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{BalanceView, ClusterSnapshot};
use phoenixmldb_proto::internal::{NodeDescription, RecallResponse};
use phoenixmldb_raft::{GroupError, Groups, Peer, RaftGroup, StateFault, Ticker};
use phoenixmldb_state::{Balancing, ClusterState, Command, Finding, Outcome, Refusal};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::intent::{DISK_ABANDONED, IDENTITY_LOST};
use phoenixmldb_types::{ClusterId, Code, GroupId, MapNode, NodeName, RaftId, Settings, ShardId, boxed};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// What a controller is started with.
pub struct ControllerConfig {
    pub own: NodeName,
    pub disk: RaftId,
    pub file: Arc<dyn StateFile>,
    pub groups: Arc<Groups>,
    pub membership: Membership,
    pub settings: Settings,
    pub clock: Arc<dyn Clock>,
    pub dialer: Arc<dyn Dialer>,
    /// `None` in the simulation, which has no TLS. The cluster then stays unprotected.
    pub first_authorities: Option<FirstAuthorities>,
}

/// Returns the certificates of a cluster's first CAs, for nodes and for users, once their keys are on this disk.
pub type FirstAuthorities = Arc<dyn Fn(&ClusterId, u64) -> Result<(String, String), PublicError> + Send + Sync>;

pub struct Controller {
    /// The name of this node.
    pub(crate) own: NodeName,
    pub(crate) group: RaftGroup,
    pub(crate) ticker: Ticker,
    pub(crate) state: watch::Receiver<Arc<ClusterState>>,
    pub(crate) heartbeats: Mutex<Heartbeats>,
    /// The term for which this leader collects them. Those of an earlier one are old.
    pub(crate) heartbeats_term: AtomicU64,
    pub(crate) trends: Mutex<Trends>,
    pub(crate) shared_view: tokio::sync::Mutex<Option<SharedView>>,
    pub(crate) failed_moves: Mutex<FailedMoves>,
    pub(crate) stalls: Mutex<Stalls>,
    pub(crate) standby_contact: Mutex<Option<crate::standby_view::Contact>>,
    pub(crate) postponed: Mutex<PostponedRebuilds>,
    /// Locked before `heartbeats` where both are needed.
    pub(crate) absentees: Mutex<Absentees>,
    pub(crate) membership: Membership,
    /// The settings that this node was started with.
    pub(crate) settings: Settings,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) dialer: Arc<dyn Dialer>,
    pub(crate) first_authorities: Option<FirstAuthorities>,
    /// Held from reading the settings until others have replaced them, so that no change is lost beside another.
    pub(crate) settings_change: tokio::sync::Mutex<()>,
}

pub fn refused(refusal: &Refusal) -> PublicError {
    PublicError::new(refusal.code(), refusal.to_string()).help(refusal.help())
}

impl Controller {
    /// Opens the control group. The founder also starts it.
    pub(crate) async fn start(config: &ControllerConfig) -> Result<Arc<Self>, StateFault> {
        let ControllerConfig { own, file, groups, membership, settings, clock, dialer, .. } = config;
        let (machine, state) = ControlMachine::open(file.clone())?;
        // The stored map may not have the last recovery yet.
        groups.shut_out(&state.borrow().shards.abandoned);
        let others = membership.voters.iter().any(|voter| voter.name != *own)
            || state.borrow().nodes.values().any(|known| known.node.controller && known.node.name != *own);
        let group = groups.open_replica(GroupId::CONTROL, Box::new(machine), others).await?;
        if membership.founder {
            let peer = |member: &Member| {
                let (raft_id, name) = (member.raft_id.0, member.name.to_string());
                (raft_id, Peer { raft_id, name, address: member.peer_address.clone() })
            };
            let members: BTreeMap<u64, Peer> = membership.voters.iter().map(peer).collect();
            let started = group.initialize(members).await;
            started.map_err(|error| StateFault::new("starting the control group", error))?;
        }
        let heartbeats = Mutex::new(Heartbeats::since(clock.monotonic()));
        let (trends, failed_moves, stalls) = (Mutex::default(), Mutex::default(), Mutex::default());
        let settings_change = tokio::sync::Mutex::default();
        Ok(Arc::new(Self {
            own: own.clone(),
            group,
            ticker: groups.ticker(),
            state,
            heartbeats,
            heartbeats_term: AtomicU64::new(0),
            trends,
            shared_view: Default::default(),
            failed_moves,
            stalls,
            postponed: Mutex::default(),
            standby_contact: Mutex::default(),
            absentees: Mutex::default(),
            membership: membership.clone(),
            settings: settings.clone(),
            clock: clock.clone(),
            dialer: dialer.clone(),
            first_authorities: config.first_authorities.clone(),
            settings_change,
        }))
    }

    /// The state as this node has applied it.
    #[must_use]
    pub fn state(&self) -> watch::Receiver<Arc<ClusterState>> {
        self.state.clone()
    }

    #[must_use]
    pub fn group(&self) -> &RaftGroup {
        &self.group
    }

    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.clock.wall_ms()
    }

    /// The public error for a failure of the control group, with the address of its leader.
    pub(crate) fn control_error(&self, error: &GroupError) -> PublicError {
        let message = error.to_string();
        match error {
            GroupError::NotLeader { leader: None } => PublicError::new(Code::NotLeader, message),
            GroupError::NotLeader { leader: Some(peer) } => {
                let state = self.state.borrow();
                // The group knows only the address that the leader had when it joined.
                let now = state.by_raft_id(RaftId(peer.raft_id)).map_or(&peer.address, |node| &node.peer_address);
                PublicError::new(Code::NotLeader, message).with("leader", &peer.name).with("leader_address", now)
            }
            GroupError::Refused { .. } => PublicError::new(Code::Refused, message),
            GroupError::Overloaded { .. } => PublicError::new(Code::Overloaded, message),
            GroupError::LeadershipChanged
            | GroupError::NoQuorum
            | GroupError::Ambiguous
            | GroupError::Timeout { .. }
            | GroupError::Stopped { .. } => {
                PublicError::new(Code::ControlUnavailable, message).help("phoenixmldb-cluster status")
            }
        }
    }

    /// Proposes a command and waits until it is applied. Errors: this node does not lead the group (with the leader's
    /// address), there is no quorum, or the command is refused.
    #[boxed]
    pub async fn propose(&self, command: &Command) -> Result<Outcome, PublicError> {
        self.check_generation(command)?;
        let limit = Duration::from_millis(LEADER_SEARCH_MS);
        let proposed = tokio::time::timeout(limit, self.group.propose(Bytes::from(command.to_bytes()))).await;
        let reply = match proposed {
            Ok(reply) => reply.map_err(|error| self.control_error(&error))?,
            Err(_) => return Err(self.control_error(&GroupError::NoQuorum)),
        };
        let outcome = Outcome::from_bytes(&reply)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading an outcome: {error}")))?;
        match outcome {
            Outcome::Refused(refusal) => Err(refused(&refusal)),
            outcome => Ok(outcome),
        }
    }

    /// Makes sure that this node leads the control group and has a quorum. Error: the leader's address, if there is
    /// one.
    #[boxed]
    pub async fn confirm_leader(&self) -> Result<(), PublicError> {
        // A lease outlasts the loss of the quorum, and a status must not report that cluster as working.
        self.group.quorum_barrier().await.map_err(|error| self.control_error(&error))?;
        self.discard_old_heartbeats();
        Ok(())
    }

    /// Discards the heartbeats of an earlier term, by which every node would look down. A request can reach a new leader
    /// before its first round of duties.
    pub(crate) fn discard_old_heartbeats(&self) {
        let Some(token) = self.group.leadership() else { return };
        let mut heartbeats = self.heartbeats.lock();
        if self.heartbeats_term.fetch_max(token.term, Ordering::AcqRel) < token.term {
            *heartbeats = Heartbeats::since(self.clock.monotonic());
        }
    }

    /// Takes a heartbeat, and returns the version of the cluster map. A heartbeat of a node that has not registered is
    /// ignored.
    ///
    /// Errors: this node does not lead the control group, or has lost its quorum, and nodes must not take it for the
    /// leader; the name belongs to another disk; or another process sends heartbeats with this name.
    pub fn heartbeat(&self, node: NodeName, disk: RaftId, mut heartbeat: Heartbeat) -> Result<u64, PublicError> {
        if self.group.leadership().is_none() {
            return Err(self.control_error(&GroupError::NotLeader { leader: self.group.leader() }));
        }
        if self.group.is_cut_off() {
            return Err(self.control_error(&GroupError::NoQuorum));
        }
        self.discard_old_heartbeats();
        let state = self.state.borrow().clone();
        check_not_abandoned(&state, disk)?;
        if state.is_member(&node, disk).map_err(|refusal| refused(&refusal))? {
            heartbeat.at = self.clock.monotonic();
            // A node that leads to its end has nobody to tell.
            heartbeat.is_last &= node != self.own;
            let mut heartbeats = self.heartbeats.lock();
            if heartbeats.has_other_process(&node, heartbeat.boot_id, heartbeat.at) {
                let message = format!("another process is sending heartbeats as {node}");
                return Err(PublicError::new(Code::IdentityMismatch, message).help("register again"));
            }
            heartbeats.record(node, heartbeat.bounded(&state));
        }
        Ok(state.version)
    }

    /// Whether another process has lately sent heartbeats under the name of this node.
    pub fn has_other_process(&self, node: &NodeDescription) -> bool {
        let name = NodeName::parse(&node.name);
        name.is_ok_and(|name| self.heartbeats.lock().has_other_process(&name, node.boot_id, self.clock.monotonic()))
    }

    /// Records a node as a member. From then on, only the heartbeats of the process `boot_id` count for it.
    pub async fn register(&self, node: MapNode, version: String, boot_id: u64) -> Result<(), PublicError> {
        let name = node.name.clone();
        check_not_abandoned(&self.state.borrow(), node.raft_id)?;
        // Before the proposal, so that the member is never taken for down, which would let `rebuild-node` discard its disk.
        let expect_newcomer = || self.heartbeats.lock().expect_newcomer(name.clone(), self.clock.monotonic());
        let has_other_disk = self.state.borrow().nodes.get(&name).map(|known| known.node.raft_id != node.raft_id);
        if has_other_disk.is_none() {
            expect_newcomer();
        }
        self.propose(&Command::Register { node, version, now_ms: self.now_ms() }).await?;
        // `rebuild-node` has given up the other disk in the meantime, whose silence must not count against this one.
        if has_other_disk == Some(true) {
            expect_newcomer();
        }
        self.heartbeats.lock().accept_process(&name, boot_id);
        Ok(())
    }

    /// The members to recall now. Empty unless this node leads the control group.
    pub(crate) fn recalls(&self) -> Vec<Recall> {
        if self.group.leadership().is_none() {
            *self.absentees.lock() = Absentees::default();
            return Vec::new();
        }
        let state = self.state.borrow().clone();
        let mut absentees = self.absentees.lock();
        absentees.update(&state, &self.heartbeats.lock(), self.clock.monotonic());
        absentees.recalls(&state, &self.own)
    }

    /// Records the answer to a recall. The default answer stands for none.
    pub(crate) fn record_recall(&self, node: &NodeName, answer: RecallResponse) {
        self.absentees.lock().record(node, answer);
    }

    /// Records the results of comparing replicas, except for what is known. Error: this node does not lead the control
    /// group.
    #[boxed]
    pub async fn record_check(&self, findings: Vec<Finding>) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        let known = |shard: &ShardId| state.inconsistent.get(shard).map_or("", |known| known.difference.as_str());
        let news: Vec<Finding> =
            findings.into_iter().filter(|finding| known(&finding.shard) != finding.difference).collect();
        if !news.is_empty() {
            self.propose(&Command::ShardsChecked { findings: news, now_ms: self.clock.wall_ms() }).await?;
        }
        Ok(())
    }

    /// Waits until a new leader has a heartbeat of every node, for [`HEARTBEAT_WAIT_MS`] at most. Without them it would
    /// show all nodes as unknown.
    #[boxed]
    pub async fn wait_for_heartbeats(&self) {
        let is_old = || {
            let term = self.heartbeats_term.load(Ordering::Acquire);
            self.group.leadership().is_some_and(|token| token.term != term)
        };
        let is_incomplete = || {
            let state = self.state.borrow();
            let heartbeats = self.heartbeats.lock();
            let is_new = heartbeats.age(self.clock.monotonic()) < Duration::from_millis(HEARTBEAT_WAIT_MS);
            is_new && state.nodes.keys().any(|name| heartbeats.get(name).is_none())
        };
        poll_heartbeats(HEARTBEAT_WAIT_MS, || is_old() || is_incomplete(), |is_awaited| !is_awaited).await;
    }

    /// The cluster as this node sees it; complete only on the leader.
    #[must_use]
    pub fn snapshot(&self) -> ClusterSnapshot {
        let state = self.state.borrow().clone();
        let viewpoint = Viewpoint {
            from: self.own.as_str(),
            now: self.clock.monotonic(),
            wall_ms: self.clock.wall_ms(),
            forming: self.forming(&state),
        };
        // Only a running operation has to say how much is left. Every node asks for this view, so that the plan is short.
        let most = if matches!(state.balancing, Balancing::Running { .. }) { OPERATION_STEPS_MAX } else { 0 };
        let balance = state.shards.is_formed().then(|| self.balance(&state, most));
        let control = self.group.status();
        let mut cluster = snapshot(&state, &self.heartbeats.lock(), &self.trends.lock(), &control, &viewpoint);
        if let Some(balance) = balance {
            cluster.operations = operations(&Operations {
                state: &state,
                heartbeats: &self.heartbeats.lock(),
                stalls: &self.stalls.lock(),
                control: &control,
                balance: &balance,
                now: viewpoint.now,
            });
            cluster.balance = Some(BalanceView { steps: Vec::new(), ..balance.view });
            cluster.operations.extend(self.ask_splitter(&state, |splitter| splitter.operation(viewpoint.wall_ms)));
        }
        crate::cluster_view::note_leader_changes(&mut cluster);
        let contact = *self.standby_contact.lock();
        cluster.standby = crate::standby_view::view(&state, contact, viewpoint.now, viewpoint.wall_ms);
        cluster.problems.extend(cluster.standby.as_ref().and_then(crate::standby_view::problem_of));
        cluster.problems.extend(self.failed_moves.lock().problems());
        cluster.problems.extend(self.tls_problem(&state, &self.heartbeats.lock(), viewpoint.now));
        cluster.problems.extend(self.ask_splitter(&state, |splitter| splitter.problems(self.now_ms())));
        self.absentees.lock().annotate(&mut cluster.nodes);
        self.absentees.lock().explain(&self.own, &cluster.nodes, &mut cluster.problems);
        let is_gone = |name: &NodeName| {
            let mut gone =
                cluster.nodes.iter().filter(|node| [IDENTITY_LOST, DISK_ABANDONED].contains(&node.cause.as_str()));
            state.lost_disk_of(name).is_some() || gone.any(|node| node.name == name.as_str())
        };
        let advice = self.observe(&state, |known| known.quorum_advice(is_gone));
        cluster.problems.extend(advice);
        cluster
    }

    pub(crate) fn observe<T>(&self, state: &ClusterState, question: impl FnOnce(&Observations<'_>) -> T) -> T {
        let heartbeats = self.heartbeats.lock();
        question(&Observations {
            state,
            heartbeats: &heartbeats,
            trends: &self.trends.lock(),
            now: self.clock.monotonic(),
        })
    }

    fn ask_balancer<T>(&self, state: &ClusterState, question: impl FnOnce(&Balancer<'_>) -> T) -> T {
        let (heartbeats, failed) = (self.heartbeats.lock(), self.failed_moves.lock());
        let (now, now_ms) = (self.clock.monotonic(), self.clock.wall_ms());
        question(&Balancer { state, heartbeats: &heartbeats, failed: &failed, now, now_ms })
    }

    /// Why a node has not received all of its replicas yet. `None`: it has.
    #[must_use]
    pub fn incoming_replicas(&self, node: &NodeName) -> Option<String> {
        let state = self.state.borrow().clone();
        let control = self.group.status();
        self.ask_balancer(&state, |balancer| crate::incoming::incoming(balancer, &control, node))
    }

    /// How even the nodes are, with the next steps, `most` at the most.
    pub(crate) fn balance(&self, state: &ClusterState, most: usize) -> Balance {
        self.ask_balancer(state, |balancer| balancer.assess(most))
    }

    /// Why no move may begin now that only evens out the nodes.
    pub(crate) fn balancing_obstacle(&self, state: &ClusterState) -> Option<String> {
        self.ask_balancer(state, |balancer| balancer.obstacle())
    }

    /// Data nodes to wait for before shards are placed. The leader's own setting wins over that of the cluster: a
    /// cluster that expects too many nodes would wait for ever.
    pub(crate) fn expected_data_nodes(&self, state: &ClusterState) -> u32 {
        match self.settings.expect_data_nodes {
            0 => state.expected_data_nodes(self.founders_with_data()),
            own => own,
        }
    }

    /// What the cluster waits for before its shards are placed, in words.
    fn forming(&self, state: &ClusterState) -> String {
        let expected = self.expected_data_nodes(state);
        let there = state.data_nodes().count();
        let missing =
            self.membership.voters.iter().filter(|voter| voter.data && !state.nodes.contains_key(&voter.name));
        let missing: Vec<&str> = missing.map(|voter| voter.name.as_str()).collect();
        if missing.is_empty() && there >= (expected as usize).max(1) && self.awaits_mutual_tls(state) {
            format!("forming, {there}/{expected}, waiting for the nodes to obtain certificates")
        } else if missing.is_empty() {
            let more = (expected as usize).saturating_sub(there);
            format!(
                "forming, {there}/{expected}, waiting for {more} more data node{}",
                if more == 1 { "" } else { "s" }
            )
        } else {
            format!("forming, {there}/{expected}, waiting for {}", missing.join(", "))
        }
    }

    fn founders_with_data(&self) -> u32 {
        u32::try_from(self.membership.voters.iter().filter(|voter| voter.data).count()).unwrap_or(u32::MAX)
    }

    /// The view as of some moment after the call, which callers who arrive together share. A background refresh in a large
    /// cluster also takes a somewhat older one.
    pub(crate) async fn shared_view(&self, is_background: bool) -> Result<SharedView, PublicError> {
        let asked = self.clock.monotonic();
        let mut shared = self.shared_view.lock().await;
        let state = self.state.borrow().clone();
        let may_be_older =
            is_background && state.nodes.len() > SMALL_CLUSTER_NODES_MAX && self.group.leadership().is_some();
        let is_usable = |view: &&SharedView| {
            let is_recent = asked.saturating_sub(view.begun) < Duration::from_millis(SHARED_VIEW_AGE_MS_MAX);
            view.begun > asked || may_be_older && is_recent && view.state_version == state.version
        };
        if let Some(view) = shared.as_ref().filter(is_usable) {
            return Ok(view.clone());
        }
        let begun = self.clock.monotonic();
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        Ok(shared.insert(SharedView::new(self.snapshot(), begun, state.version)).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::TcpDialer;
    use crate::state_file::DiskFile;
    use phoenixmldb_raft::limits::{LOG_BYTES_MAX, PURGE_MARGIN_ENTRIES};
    use phoenixmldb_raft::{Addresses, GroupsConfig, MemoryLog, Tuning, rpc};
    use phoenixmldb_types::clock::SystemClock;
    use phoenixmldb_types::{ClusterId, GENERATION};
    use std::path::Path;

    /// The only controller of a cluster that was formed with the default settings.
    async fn alone(folder: &Path, settings: Settings) -> Arc<Controller> {
        let runtime = tokio::runtime::Handle::current();
        let (own, cluster_id) = (NodeName::parse("c1").unwrap(), ClusterId::parse("c").unwrap());
        let config = GroupsConfig {
            allows_leases: true,
            lease_clock: Arc::new(phoenixmldb_raft::host::boot_time),
            ticker: Ticker::start(),
            own: Peer { raft_id: 1, name: own.to_string(), address: "127.0.0.1:1".to_owned() },
            cluster_id: cluster_id.to_string(),
            tuning: Tuning {
                snapshot_threshold: settings.snapshot_threshold,
                max_log_entries: settings.max_log_entries,
                ..Tuning::default()
            },
            purge_margin_entries: PURGE_MARGIN_ENTRIES,
            log_bytes_max: LOG_BYTES_MAX,
            runtime: runtime.clone(),
            on_fatal: Arc::new(|group, reason| panic!("group {group} stopped: {reason}")),
        };
        let transport = rpc::GrpcTransport::new(cluster_id.to_string(), 1, Addresses::default(), runtime);
        let groups = Groups::new(config, Arc::new(MemoryLog::default()), transport);
        let voter =
            Member { name: own.clone(), raft_id: RaftId(1), peer_address: "127.0.0.1:1".to_owned(), data: false };
        let membership = Membership {
            cluster_id,
            incarnation: "life".to_owned(),
            voters: vec![voter],
            founder: true,
            wants_vote: false,
            settings: None,
        };
        let config = ControllerConfig {
            own,
            disk: RaftId(1),
            file: Arc::new(DiskFile::in_directory(folder)),
            groups,
            membership,
            settings,
            clock: Arc::new(SystemClock),
            dialer: Arc::new(TcpDialer::default()),
            first_authorities: None,
        };
        let controller = Controller::start(&config).await.unwrap();
        controller.group.wait_leader(Duration::from_secs(10)).await.unwrap();
        let (cluster_id, incarnation) = (controller.membership.cluster_id.clone(), "life".to_owned());
        let form = Command::Form { cluster_id, incarnation, settings: Settings::default(), now_ms: 1 };
        controller.propose(&form).await.unwrap();
        controller
    }

    async fn register(controller: &Controller, name: &str, disk: u64) {
        let node = MapNode {
            name: NodeName::parse(name).unwrap(),
            raft_id: RaftId(disk),
            client_address: format!("{name}:5432"),
            peer_address: format!("{name}:5433"),
            controller: false,
            data: true,
            zone: String::new(),
        };
        controller.register(node, String::new(), 0).await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn heartbeats_of_another_disk_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let controller = alone(folder.path(), Settings::default()).await;
        let name = NodeName::parse("node4").unwrap();
        let send = |disk: u64, uptime_s: u64| {
            controller.heartbeat(name.clone(), RaftId(disk), Heartbeat { uptime_s, ..Heartbeat::default() })
        };
        send(7, 1).unwrap();
        assert!(controller.heartbeats.lock().get(&name).is_none(), "the node has not registered yet");
        register(&controller, "node4", 8).await;
        send(8, 2).unwrap();
        assert_eq!(send(7, 3).unwrap_err().code, Code::IdentityMismatch);
        assert_eq!(controller.heartbeats.lock().get(&name).unwrap().uptime_s, 2);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_new_leader_judges_no_request_by_the_heartbeats_of_an_earlier_term() {
        let folder = tempfile::tempdir().unwrap();
        let controller = alone(folder.path(), Settings::default()).await;
        let name = NodeName::parse("node4").unwrap();
        controller.heartbeats.lock().record(name.clone(), Heartbeat::default());
        controller.confirm_leader().await.unwrap();
        assert!(controller.heartbeats.lock().get(&name).is_none());
        controller.heartbeats.lock().record(name.clone(), Heartbeat::default());
        controller.confirm_leader().await.unwrap();
        assert!(controller.heartbeats.lock().get(&name).is_some(), "those of its own term stay");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_new_leader_waits_for_heartbeats_of_its_own_term() {
        let folder = tempfile::tempdir().unwrap();
        let controller = alone(folder.path(), Settings::default()).await;
        let mut waits = std::pin::pin!(controller.wait_for_heartbeats());
        assert!(futures::poll!(&mut waits).is_pending(), "those of an earlier term would make running nodes look down");
        let term = controller.group.leadership().unwrap().term;
        controller.heartbeats_term.store(term, Ordering::Release);
        waits.await;
        let mut again = std::pin::pin!(controller.wait_for_heartbeats());
        assert!(futures::poll!(&mut again).is_ready());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_leader_can_be_told_to_expect_fewer_data_nodes() {
        for (expected, is_placed) in [(0, false), (1, true)] {
            let folder = tempfile::tempdir().unwrap();
            let settings = Settings { expect_data_nodes: expected, ..Settings::default() };
            let controller = alone(folder.path(), settings).await;
            register(&controller, "c1", 1).await;
            report_generation(&controller, GENERATION);
            controller.perform_duties().await.unwrap();
            assert_eq!(controller.state.borrow().shards.is_formed(), is_placed, "{expected}");
        }
    }

    fn report_generation(controller: &Controller, command_generation: u32) {
        let heartbeat = Heartbeat { command_generation, ..Heartbeat::default() };
        controller.heartbeat(NodeName::parse("c1").unwrap(), RaftId(1), heartbeat).unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_held_generation_is_raised_only_by_finalize() {
        let folder = tempfile::tempdir().unwrap();
        let controller = alone(folder.path(), Settings::default()).await;
        register(&controller, "c1", 1).await;
        let newest = Command::SecureNodes { step: phoenixmldb_state::NodeSecurityStep::Authenticate, now_ms: 3 };
        let held_at = newest.feature().unwrap().generation() - 1;
        controller.propose(&Command::raise_generation(held_at, 2)).await.unwrap();
        let report = |command_generation| {
            let heartbeat = Heartbeat { command_generation, holds_generation: true, ..Heartbeat::default() };
            controller.heartbeat(NodeName::parse("c1").unwrap(), RaftId(1), heartbeat).unwrap();
        };
        report(GENERATION - 1);
        assert!(controller.finalize_upgrade().await.unwrap_err().message.ends_with("waiting for c1"));
        report(GENERATION);
        controller.perform_duties().await.unwrap();
        assert!(controller.propose(&newest).await.unwrap_err().help.ends_with("phoenixmldb-cluster finalize"));
        assert_eq!(controller.state.borrow().generation, held_at);
        report(GENERATION);
        assert!(controller.finalize_upgrade().await.unwrap());
        assert!(!controller.finalize_upgrade().await.unwrap(), "nothing is left to do");
        controller.propose(&newest).await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_new_cluster_has_its_generation_before_it_has_shards() {
        for reported in [GENERATION, phoenixmldb_types::generation::BASELINE_GENERATION] {
            let folder = tempfile::tempdir().unwrap();
            let controller = alone(folder.path(), Settings { expect_data_nodes: 1, ..Settings::default() }).await;
            register(&controller, "c1", 1).await;
            controller.perform_duties().await.unwrap();
            assert!(!controller.state.borrow().shards.is_formed(), "the release of the node is still unknown");
            report_generation(&controller, reported);
            controller.perform_duties().await.unwrap();
            let map = controller.state.borrow().map().unwrap();
            assert_eq!((map.shards.is_formed(), map.generation), (true, reported));
        }
    }
}
