//! All groups of this process: opens, finds and stops them.
//!
//! They share a log engine, a transport, a runtime and one clock.

use crate::cluster_clock::ClusterClock;
use crate::disk_health::DiskHealth;
use crate::error::{Fatal, OnFatal, StateFault};
use crate::fence::Fence;
use crate::group::RaftGroup;
use crate::heartbeat;
use crate::incidents::Incidents;
use crate::last_contact::LastContact;
use crate::lease::Promise;
use crate::lease::{Lease, LeaseClock};
use crate::lease_policy::LeasePolicy;
use crate::lease_policy::longest_promise;
use crate::limits::{
    APPEND_ENTRIES_MAX, BUSY_LATENESS_MS, BUSY_MS, COMMIT_NOTICE_MS_MAX, EMPTY_APPEND_MS_MAX, QUIET_TICK_MS,
    SNAPSHOT_TRANSFER_MS_MAX, SNAPSHOTS_ARRIVING_MAX, TICK_MS, VOTE_MS_MAX,
};
use crate::link_health::LinkHealth;
use crate::log_engine::{LogEngine, LogMetrics};
use crate::log_queue::LogQueue;
use crate::log_store::LogStore;
use crate::machine::{Machine, Raft, ReplicatedState};
use crate::meter::{GroupMeter, Histogram, Latencies, PeerTraffic};
use crate::network::Network;
use crate::pace::Pace;
use crate::peer::Peer;
use crate::reachability::Reachability;
use crate::repetitions::{LeaderChanges, ReceivedHeartbeats, SentHeartbeats};
use crate::runtime_clock::RuntimeClock;
use crate::supervisor::LogBounds;
use crate::ticker::Ticker;
use crate::transport::{Kind, Lane, Transport, TransportError};
use crate::tuning::{SharedTuning, Tuning};
use crate::type_config::C;
use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::error::RaftError;
use openraft::{Config, ConfigError, SnapshotPolicy};
use parking_lot::{Mutex, MutexGuard, RwLock};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{GroupId, RaftId, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// openraft's lease of a leader, in milliseconds: a hundred years. `election.rs` finds out whether a leader is alive.
const OPENRAFT_LEASE_MS: u64 = 100 * 365 * 86_400_000;

/// Answers what other nodes send with [`Groups::request`]. The error says why the request is refused.
pub type RequestHandler = Box<dyn Fn(GroupId, &[u8]) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

#[derive(Clone)]
pub struct GroupsConfig {
    /// This process as a member of groups.
    pub own: Peer,
    /// Every message carries it. Messages of other clusters are refused and counted.
    pub cluster_id: String,
    /// At the start. [`Groups::tune`] changes it.
    pub tuning: Tuning,
    /// Log entries kept behind the applied index: [`PURGE_MARGIN_ENTRIES`](crate::limits::PURGE_MARGIN_ENTRIES).
    /// Simulations have short histories, and would never purge a log with this margin.
    pub purge_margin_entries: u64,
    /// A log of more bytes is purged however few entries it has: [`LOG_BYTES_MAX`](crate::limits::LOG_BYTES_MAX).
    pub log_bytes_max: u64,
    /// Runs all Raft tasks. Nothing else should run there, because heartbeats must not wait.
    pub runtime: tokio::runtime::Handle,
    pub on_fatal: OnFatal,
    /// Whether this process gives lease promises and relies on them.
    pub allows_leases: bool,
    pub lease_clock: LeaseClock,
    pub ticker: Ticker,
}

pub struct Groups {
    config: GroupsConfig,
    tuning: SharedTuning,
    pace: Arc<Pace>,
    engine: Arc<dyn LogEngine>,
    transport: Arc<dyn Transport>,
    open: RwLock<BTreeMap<GroupId, RaftGroup>>,
    /// Only one group is opened at a time, so that no log is opened twice.
    opening: tokio::sync::Mutex<()>,
    /// Permits for snapshots that are being received.
    pub(crate) incoming_snapshots: Arc<tokio::sync::Semaphore>,
    rejected: AtomicU64,
    runtime_clock: Arc<RuntimeClock>,
    lease_policy: Arc<LeasePolicy>,
    request_handler: OnceLock<RequestHandler>,
    pub(crate) cluster_clock: OnceLock<Arc<ClusterClock>>,
    /// The number of open groups, which share the memory for log tails.
    open_count: Arc<AtomicU64>,
    has_new_groups: AtomicBool,
    lateness: Histogram,
    disk: Arc<DiskHealth>,
    spare_disk_bytes: AtomicU64,
    reachability: Reachability,
    links: Mutex<LinkHealth>,
    incidents: Incidents,
    fence: Arc<Fence>,
    leader_changes: Arc<LeaderChanges>,
    sent_heartbeats: SentHeartbeats,
    received_heartbeats: ReceivedHeartbeats,
    closed: tokio::sync::watch::Sender<bool>,
}

impl Groups {
    #[must_use]
    pub fn new(config: GroupsConfig, engine: Arc<dyn LogEngine>, transport: Arc<dyn Transport>) -> Arc<Self> {
        let runtime_clock = Arc::<RuntimeClock>::default();
        let lease_policy = LeasePolicy::new(config.lease_clock.clone(), runtime_clock.clone(), config.allows_leases);
        let groups = Arc::new(Self {
            lease_policy: Arc::new(lease_policy),
            request_handler: OnceLock::new(),
            cluster_clock: OnceLock::new(),
            open_count: Arc::default(),
            has_new_groups: AtomicBool::new(false),
            tuning: SharedTuning::new(config.tuning),
            pace: Arc::default(),
            fence: Arc::new(Fence::new(config.on_fatal.clone())),
            engine: Arc::new(LogQueue::new(engine, config.runtime.clone())),
            links: Mutex::new(LinkHealth::new(config.own.raft_id)),
            incidents: Incidents::default(),
            config,
            transport,
            open: RwLock::default(),
            opening: tokio::sync::Mutex::default(),
            incoming_snapshots: Arc::new(tokio::sync::Semaphore::new(SNAPSHOTS_ARRIVING_MAX)),
            rejected: AtomicU64::new(0),
            runtime_clock,
            lateness: Histogram::default(),
            disk: Arc::default(),
            spare_disk_bytes: AtomicU64::new(u64::MAX),
            reachability: Reachability::default(),
            leader_changes: Arc::default(),
            sent_heartbeats: SentHeartbeats::default(),
            received_heartbeats: ReceivedHeartbeats::default(),
            closed: tokio::sync::watch::Sender::new(false),
        });
        groups.config.runtime.spawn(measure_lateness(Arc::downgrade(&groups)));
        heartbeat::start(&groups);
        groups
    }

    #[must_use]
    pub fn config(&self) -> &GroupsConfig {
        &self.config
    }

    /// The settings that the groups have now.
    #[must_use]
    pub fn tuning(&self) -> Tuning {
        self.tuning.get()
    }

    /// Changes the settings of all groups, those that are open included.
    pub fn tune(&self, tuning: Tuning) {
        self.tuning.set(tuning);
    }

    #[must_use]
    pub fn distance(&self) -> std::time::Duration {
        self.transport.distance()
    }

    pub(crate) fn lease_policy(&self) -> &LeasePolicy {
        &self.lease_policy
    }

    /// Sets what answers [`Groups::request`] on this node. Only the first call has an effect.
    pub fn handle_requests(&self, handler: RequestHandler) {
        drop(self.request_handler.set(handler));
    }

    pub(crate) fn request_handler(&self) -> Option<&RequestHandler> {
        self.request_handler.get()
    }

    /// Sends a small request to a peer over the stream that carries Raft's urgent frames, which is cheaper than a call of
    /// its own. Cancel safe.
    pub async fn request(&self, peer: &Peer, group: GroupId, body: Bytes) -> Result<Bytes, TransportError> {
        self.transport.call(peer, Lane::Urgent, group, Kind::Request, body).await
    }

    /// Opens a group with its stored log and the given state. If the group is open already, returns it.
    ///
    /// An error means that the log or the state cannot be read. The process should stop.
    #[boxed]
    pub async fn open(&self, id: GroupId, state: Box<dyn ReplicatedState>) -> Result<RaftGroup, StateFault> {
        let _one_at_a_time = self.opening.lock().await;
        if let Some(group) = self.get(id) {
            return Ok(group);
        }
        let fault = |error: &dyn std::fmt::Display| StateFault::new(format!("opening group {id}"), error);
        let meter = Arc::new(GroupMeter::default());
        let log = LogStore::open(self.engine.clone(), id, meter.clone()).map_err(|error| fault(&error))?;
        log.measure();
        log.share_tail_memory(self.open_count.clone());
        let config = Arc::new(self.raft_config().validate().map_err(|error| fault(&error))?);
        let machine = Machine::open(state, meter.clone(), self.disk.clone()).map_err(|error| fault(&error))?;
        let own_id = self.config.own.raft_id;
        let assumed_promise = if log.is_lost() {
            Some(Promise::LONGEST)
        } else {
            (log.vote().leader_id.term > 0).then(|| longest_promise(&*self.engine))
        };
        let network = Network {
            group: id,
            own_id,
            transport: self.transport.clone(),
            tuning: self.tuning.clone(),
            pace: self.pace.clone(),
            new_replicas: Arc::default(),
            disk: self.disk.clone(),
            commit_notice_delay: Duration::from_millis(COMMIT_NOTICE_MS_MAX),
            ticker: self.config.ticker,
            outgoing_snapshots: Arc::default(),
            meter,
            log: log.clone(),
            contact: Arc::new(LastContact::new(self.runtime_clock.clone())),
            campaign: Arc::default(),
            lease: Arc::new(Lease::open(self.lease_policy.now(), assumed_promise)),
            lease_policy: self.lease_policy.clone(),
        };
        let raft = self.start(config, network.clone(), log, machine.clone()).await.map_err(|error| fault(&error))?;
        let raft = raft.map_err(|error| fault(&error))?;
        machine.started();
        let group = RaftGroup::new(&network, self.config.own.clone(), raft, machine, self.leader_changes.clone());
        self.open.write().insert(id, group.clone());
        self.open_count.fetch_add(1, Ordering::Relaxed);
        self.has_new_groups.store(true, Ordering::Relaxed);
        let (supervised, on_fatal) = (group.clone(), self.config.on_fatal.clone());
        let bounds = LogBounds { margin_entries: self.config.purge_margin_entries, bytes: self.config.log_bytes_max };
        self.config.runtime.spawn(async move {
            let reason = supervised.supervise(bounds).await;
            supervised.set_ended();
            if let Some(reason) = reason {
                tracing::error!(group = %id, reason, "the group stopped unexpectedly");
                on_fatal(id, Fatal { reason, is_corruption: supervised.machine().has_found_corruption() });
            }
        });
        Ok(group)
    }

    /// Starts openraft on the Raft runtime, whichever runtime the caller is on.
    ///
    /// This is no `async fn`, because every crate that awaits one compiles its body, and here all of openraft.
    fn start(
        &self,
        config: Arc<Config>,
        network: Network,
        log: LogStore,
        machine: Machine,
    ) -> tokio::task::JoinHandle<Result<Raft, RaftError<C, ConfigError>>> {
        let own_id = self.config.own.raft_id;
        self.config.runtime.spawn(async move { Raft::new(own_id, config, network, log, machine).await })
    }

    fn raft_config(&self) -> Config {
        Config {
            cluster_name: self.config.cluster_id.clone(),
            // openraft's timers are off: `heartbeat.rs` and `election.rs` do their work. openraft still uses these
            // times as the longest waits for the answers to an empty append and to a vote request.
            enable_tick: false,
            enable_elect: false,
            heartbeat_interval: EMPTY_APPEND_MS_MAX,
            election_timeout_min: VOTE_MS_MAX,
            election_timeout_max: OPENRAFT_LEASE_MS,
            install_snapshot_timeout: SNAPSHOT_TRANSFER_MS_MAX,
            max_payload_entries: APPEND_ENTRIES_MAX,
            // `supervisor.rs` decides when a snapshot is due, and what is purged.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: self.config.tuning.max_log_entries,
            // A follower may have lost entries that it had confirmed, see `lost_entries.rs`.
            allow_log_reversion: Some(!planted::on(Bug::NeverLookAgain)),
            // A restarted leader could otherwise serve a state that is still being restored (openraft#1511).
            enable_leader_restore: Some(false),
            ..Config::default()
        }
    }

    pub(crate) fn runtime_clock(&self) -> &RuntimeClock {
        &self.runtime_clock
    }

    pub(crate) fn reachability(&self) -> &Reachability {
        &self.reachability
    }

    pub(crate) fn links(&self) -> MutexGuard<'_, LinkHealth> {
        self.links.lock()
    }

    #[must_use]
    pub fn incidents(&self) -> &Incidents {
        &self.incidents
    }

    /// Rejects the requests of these disks from now on, because an operator has declared them lost.
    pub fn shut_out(&self, disks: &BTreeSet<RaftId>) {
        self.fence.shut_out(disks);
    }

    /// Reports the fatal error of a node that has learned that its own disk was declared lost.
    pub fn stop_as_abandoned(&self) {
        self.fence.stop(GroupId::CONTROL);
    }

    pub(crate) fn fence(&self) -> &Arc<Fence> {
        &self.fence
    }

    pub(crate) fn leader_changes(&self) -> &LeaderChanges {
        &self.leader_changes
    }

    pub(crate) fn sent_heartbeats(&self) -> &SentHeartbeats {
        &self.sent_heartbeats
    }

    pub(crate) fn received_heartbeats(&self) -> &ReceivedHeartbeats {
        &self.received_heartbeats
    }

    /// The timer for all periodic work of this process.
    #[must_use]
    pub fn ticker(&self) -> Ticker {
        self.config.ticker
    }

    pub(crate) fn disk(&self) -> &DiskHealth {
        &self.disk
    }

    /// Says whether the disk with the logs is nearly full. While it is, other nodes lead. While it also `takes_nothing`, entries of
    /// shards are refused: they arrive when there is room again.
    pub fn set_disk_full(&self, is_full: bool, takes_nothing: bool) {
        self.disk.set_full(is_full, takes_nothing);
    }

    /// Says how much can be written before the disk counts as full.
    pub fn set_spare_disk_bytes(&self, bytes: u64) {
        self.spare_disk_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Unlimited until the disk has been measured.
    #[must_use]
    pub fn spare_disk_bytes(&self) -> u64 {
        self.spare_disk_bytes.load(Ordering::Relaxed)
    }

    /// What [`Groups::set_disk_full`] was last told.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.disk.is_full()
    }

    pub(crate) fn transport(&self) -> Arc<dyn Transport> {
        self.transport.clone()
    }

    pub(crate) fn engine(&self) -> &dyn LogEngine {
        &*self.engine
    }

    pub(crate) fn shared_engine(&self) -> Arc<dyn LogEngine> {
        self.engine.clone()
    }

    #[must_use]
    pub fn log_metrics(&self) -> LogMetrics {
        self.engine.metrics()
    }

    #[must_use]
    pub fn traffic(&self) -> Vec<PeerTraffic> {
        self.transport.traffic()
    }

    /// The recent round-trip time to each peer that follows this node in any group, by name.
    #[must_use]
    pub fn round_trips(&self) -> std::collections::BTreeMap<String, std::time::Duration> {
        self.transport.round_trips()
    }

    /// How late timers on the Raft runtime fire. If they are late by more than a quarter of the election timeout,
    /// elections are likely.
    #[must_use]
    pub fn lateness(&self) -> Latencies {
        self.lateness.read()
    }

    #[must_use]
    pub fn get(&self, id: GroupId) -> Option<RaftGroup> {
        self.open.read().get(&id).cloned()
    }

    /// Whether a group was opened since the last call.
    pub(crate) fn take_new_groups(&self) -> bool {
        self.has_new_groups.swap(false, Ordering::Relaxed)
    }

    /// Lets `visit` look groups up without cloning them. It must not wait, nor call [`Groups::get`].
    pub(crate) fn with_open<T>(&self, visit: impl FnOnce(&BTreeMap<GroupId, RaftGroup>) -> T) -> T {
        visit(&self.open.read())
    }

    #[must_use]
    pub fn all(&self) -> Vec<RaftGroup> {
        self.open.read().values().cloned().collect()
    }

    /// Stops a group and discards its log. The vote stays, and the last log position too. Other members may not know
    /// yet that this replica is gone, and the replica may come back before they do. Without these two it could vote twice in
    /// one term, or elect a leader that lacks committed entries.
    ///
    /// The caller keeps the state, which no task uses any more. An error means that the log cannot be read or written.
    /// The process should stop.
    #[boxed]
    pub async fn remove(&self, id: GroupId) -> Result<(), StateFault> {
        let _one_at_a_time = self.opening.lock().await;
        let fault = |error| StateFault::new(format!("discarding the log of group {id}"), error);
        let log = match self.close(id).await {
            Some(group) => group.log().clone(),
            None => LogStore::open(self.engine.clone(), id, Arc::default()).map_err(fault)?,
        };
        log.discard().await.map_err(fault)
    }

    /// Stops a group and keeps its log, so that it can be opened again. No task uses its state any more.
    #[boxed]
    pub async fn stop(&self, id: GroupId) {
        let _one_at_a_time = self.opening.lock().await;
        drop(self.close(id).await);
    }

    /// As [`RaftGroup::initialize`], for a replica that has voted but never received an entry, which openraft does not
    /// initialize. That is necessary if the first leader has lost its log. Stops the group; the caller opens it again.
    #[boxed]
    pub async fn initialize_after_vote(&self, id: GroupId, members: BTreeMap<u64, Peer>) -> Result<(), StateFault> {
        let _one_at_a_time = self.opening.lock().await;
        let Some(group) = self.close(id).await else { return Ok(()) };
        let appended = group.log().append_first_members(members).await;
        appended.map_err(|error| StateFault::new(format!("initializing group {id}"), error))
    }

    async fn close(&self, id: GroupId) -> Option<RaftGroup> {
        let group = self.open.write().remove(&id)?;
        self.open_count.fetch_sub(1, Ordering::Relaxed);
        group.shutdown().await;
        group.machine().close();
        Some(group)
    }

    /// Stops all groups, flushes their states, and ends the streams of peers, which then connect to the next process.
    #[boxed]
    pub async fn shutdown(&self) {
        self.closed.send_replace(true);
        let groups = std::mem::take(&mut *self.open.write());
        futures::future::join_all(groups.values().map(RaftGroup::shutdown)).await;
        // States that share a database are flushed together with the first of them, so all groups have to be stopped
        // before.
        groups.values().for_each(|group| group.machine().flush_before_exit());
    }

    /// Messages that were refused because they were for another cluster or another Raft identity.
    #[must_use]
    pub fn rejected_total(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }

    /// Waits until [`Groups::shutdown`] is called. Cancel safe.
    pub(crate) async fn closed(&self) {
        let mut closed = self.closed.subscribe();
        // This cannot fail: the sender lives as long as `self`.
        drop(closed.wait_for(|closed| *closed).await);
    }

    /// Checks for which cluster and node a message is. The error says why it is refused.
    pub(crate) fn check_recipient(&self, cluster_id: &str, to: u64) -> Result<(), String> {
        let reason = if cluster_id != self.config.cluster_id {
            format!(
                "cluster id mismatch: this node belongs to {:?}, the message to {cluster_id:?}",
                self.config.cluster_id
            )
        } else if to != self.config.own.raft_id {
            format!("this node is {}, but the message is addressed to identity {to:016x}", self.config.own.name)
        } else {
            return Ok(());
        };
        self.rejected.fetch_add(1, Ordering::Relaxed);
        Err(reason)
    }
}

/// Advances the clock of the groups in every tick, and records how late the tick was. Ends when the groups are dropped.
async fn measure_lateness(groups: Weak<Groups>) {
    let mut due = Instant::now();
    let mut busy_until = due;
    loop {
        {
            let Some(groups) = groups.upgrade() else { return };
            let now = Instant::now();
            let lateness = now.saturating_duration_since(due);
            groups.lateness.record(lateness);
            if lateness >= Duration::from_millis(BUSY_LATENESS_MS) {
                busy_until = now + Duration::from_millis(BUSY_MS);
            }
            let is_quiet = now >= busy_until && groups.tuning().timing.heartbeat_ms >= QUIET_TICK_MS;
            due = groups.ticker().next(if is_quiet { QUIET_TICK_MS } else { TICK_MS });
            groups.runtime_clock.tick(due.saturating_duration_since(now));
        }
        tokio::time::sleep_until(due).await;
    }
}
