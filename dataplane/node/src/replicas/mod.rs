//! The replicas of this node, both of shards and of the oracle.
//!
//! `transactions/`, `maintenance/` and `split/` add methods to [`Replicas`] as well.

mod changes;
pub(crate) mod column_pace;
mod contact;
mod discard;
mod distortion;
pub(crate) mod erasures;
mod failback;
mod foreground;
mod grant_frames;
pub(crate) mod in_flight;
pub(crate) mod index_builds;
mod inventory;
mod local_reads;
mod log_loss;
mod oracle_leader;
pub(crate) mod oracle_placement;
pub(crate) mod proposals;
mod purge;
mod read;
mod reconcile;
mod remove;
pub(crate) mod reservations;
mod resolved;
mod round_pace;
mod scrub_steps;
mod seed;
pub(crate) mod serving;
mod write;
pub(crate) mod write_queue;

pub use read::Reader;
pub(crate) use write::Leading;

use crate::error::failed;
use crate::limits::CUT_OFF_POLL_MS;
use crate::maintenance::progress::MaintenanceProgress;
use crate::memory::feed_windows_bytes_max;
use crate::metrics::counters::NodeCounters;
use crate::scrub::state::ScrubState;
use crate::seed::Seeds;
use column_pace::ColumnBuilds;
use failback::Failback;
use in_flight::InFlight;
use index_builds::IndexBuilds;
use parking_lot::Mutex;
use phoenixmldb_executor::{Executor, FeedWindows, StateChanges};
use phoenixmldb_protocol::kept_trees::KeptTrees;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::{GroupError, Groups, Peer, RaftGroup, blocking};
use phoenixmldb_runtime::jobs::Jobs;
use phoenixmldb_runtime::sizing::Sizing;
use phoenixmldb_shard::oracle::TimestampAllocator;
use phoenixmldb_store::Kv;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::shard_map::{Replica, Shard};
use phoenixmldb_types::{ClusterMap, Epoch, GroupId, NodeName, RaftId, ShardId};
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use write_queue::WriteQueue;

pub struct ReplicasConfig {
    pub own: NodeName,
    /// Raft groups of this process.
    pub groups: Arc<Groups>,
    pub kv: Arc<dyn Kv>,
    /// For timestamps, while this node leads the oracle.
    pub clock: Arc<dyn Clock>,
    /// The cluster map as this node knows it.
    pub map: watch::Receiver<Option<Arc<ClusterMap>>>,
    pub counters: Arc<NodeCounters>,
    pub sizing: Sizing,
    /// Folder in which snapshots wait until they are installed.
    pub spool: PathBuf,
    /// How far back reads at a timestamp go, in milliseconds; [`phoenixmldb_shard::limits::HISTORY_MS`] except in
    /// tests.
    pub history_ms: u64,
    /// Whether queries keep values and parts of documents for later ones, and containers without indexes get columns.
    pub auto_index: bool,
    /// Documents of a container on a shard from which it gets columns; [`crate::limits::COLUMN_DOCUMENTS_MIN`] except in tests.
    pub column_documents_min: usize,
    /// Memory for the list of each replica's recent commits; [`crate::limits::RECENT_COMMITS_BYTES_MAX`] except in tests.
    pub recent_commits_bytes_max: usize,
}

pub struct Replicas {
    own: NodeName,
    groups: Arc<Groups>,
    kv: Arc<dyn Kv>,
    clock: Arc<dyn Clock>,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    pub(crate) sizing: Sizing,
    pub(crate) jobs: Jobs,
    history_ms: u64,
    recent_commits_bytes_max: usize,
    seeds: Seeds,
    in_flight: Mutex<HashMap<ShardId, Arc<InFlight>>>,
    /// For each follower, the newest snapshot that it can serve, and the leader's read index for it.
    read_indexes: Mutex<HashMap<ShardId, phoenixmldb_raft::Watermark>>,
    write_queue: Arc<WriteQueue>,
    pub(crate) foreground: foreground::Foreground,
    opened_at: Mutex<HashMap<GroupId, tokio::time::Instant>>,
    executor: Arc<Executor>,
    pub(crate) column_builds: ColumnBuilds,
    pub(crate) erasures: erasures::Erasures,
    pub(crate) sites: crate::standby::remote::Sites,
    feed_windows: FeedWindows,
    counters: Arc<NodeCounters>,
    state_changes: Mutex<HashMap<ShardId, Arc<StateChanges>>>,
    /// Folder in which snapshots wait until they are installed.
    spool: PathBuf,
    /// Gives out timestamps while this node leads the oracle, and the term in which it does.
    allocator: tokio::sync::Mutex<Option<(u64, TimestampAllocator)>>,
    /// Reaches other shards: the record of a transaction whose lock is here may be there.
    coordinator: OnceLock<Arc<QueryCoordinator>>,
    maintenance: MaintenanceProgress,
    index_builds: IndexBuilds,
    scrub: ScrubState,
    /// Shards that stay closed until the loss of their logs is recorded.
    unreported_losses: Mutex<Vec<ShardId>>,
    /// Held while replicas are opened, removed or discarded.
    placement: tokio::sync::Mutex<()>,
    /// For shards that this node leads in place of their preferred replica.
    failbacks: Mutex<HashMap<ShardId, Failback>>,
    /// The newest epoch of the shard map whose moved replicas have been removed from this node.
    removed_epoch: Mutex<Option<Epoch>>,
    /// Since when this node has known that the shards of these open replicas are retired.
    retired_at: Mutex<HashMap<ShardId, tokio::time::Instant>>,
    /// Split shards that wait for the local replicas of their children.
    kept_parents: Mutex<std::collections::BTreeSet<ShardId>>,
}

fn transport_error(error: &GroupError, since_ms: u64) -> TransportError {
    let name = |peer: &Peer| NodeName::parse(&peer.name).ok();
    match error {
        GroupError::NotLeader { leader } => TransportError::NotLeader { leader: leader.as_ref().and_then(name) },
        GroupError::LeadershipChanged => TransportError::NotLeader { leader: None },
        GroupError::NoQuorum => TransportError::NoQuorum { since_ms },
        GroupError::Overloaded { in_flight } => {
            TransportError::Overloaded(format!("{in_flight} writes to this shard are already pending"))
        }
        // The next leader may still commit the entry. A write with a session is repeated there and gets the entry's
        // answer.
        GroupError::Ambiguous | GroupError::Timeout { .. } | GroupError::Stopped { .. } => {
            TransportError::Lost(error.to_string())
        }
        GroupError::Refused { .. } => TransportError::Failed(error.to_string()),
    }
}

impl Replicas {
    /// Opens no replica yet; [`Replicas::run`] does.
    #[must_use]
    pub fn new(config: ReplicasConfig) -> Arc<Self> {
        let ReplicasConfig {
            own,
            groups,
            kv,
            clock,
            map,
            counters,
            sizing,
            spool,
            history_ms,
            auto_index,
            column_documents_min,
            recent_commits_bytes_max,
        } = config;
        Arc::new(Self {
            own,
            write_queue: WriteQueue::new(groups.config().runtime.clone()),
            groups,
            kv,
            clock,
            map,
            sizing,
            jobs: Jobs::default(),
            history_ms,
            recent_commits_bytes_max,
            seeds: Seeds::new(spool.join("staged")),
            foreground: foreground::Foreground::default(),
            in_flight: Mutex::default(),
            read_indexes: Mutex::default(),
            erasures: erasures::Erasures::default(),
            sites: Default::default(),
            opened_at: Mutex::default(),
            executor: Executor::new(sizing.document_cache_bytes, auto_index),
            column_builds: ColumnBuilds::new(column_documents_min as u64, sizing.builders),
            feed_windows: FeedWindows::new(feed_windows_bytes_max()),
            counters,
            state_changes: Mutex::default(),
            spool,
            allocator: tokio::sync::Mutex::new(None),
            coordinator: OnceLock::new(),
            maintenance: MaintenanceProgress::default(),
            index_builds: IndexBuilds::new(sizing.builders),
            scrub: ScrubState::default(),
            placement: tokio::sync::Mutex::default(),
            failbacks: Mutex::default(),
            unreported_losses: Mutex::default(),
            removed_epoch: Mutex::default(),
            retired_at: Mutex::default(),
            kept_parents: Mutex::default(),
        })
    }

    /// Where queries that run on this node keep the trees of large documents: with those that the shards have decoded.
    pub(crate) fn kept_trees(&self) -> Arc<dyn KeptTrees> {
        self.executor.caches().clone()
    }

    /// Sets the coordinator through which other shards are reached. Call it once, before the node serves requests.
    pub fn set_coordinator(&self, coordinator: QueryCoordinator) {
        // A second call would set the same coordinator.
        drop(self.coordinator.set(Arc::new(coordinator)));
    }

    /// The coordinator through which other shards are reached. Error: the node is starting.
    pub(crate) fn coordinator(&self) -> Result<&QueryCoordinator, TransportError> {
        self.coordinator
            .get()
            .map(Arc::as_ref)
            .ok_or_else(|| TransportError::Unreachable("the node is starting".to_owned()))
    }

    /// The incarnation of the cluster that the replicas belong to. Empty while there is no map; no replica is open
    /// then.
    pub(crate) fn incarnation(&self) -> String {
        self.map.borrow().as_ref().map(|map| map.incarnation.clone()).unwrap_or_default()
    }

    /// Whether this disk is that of a controller.
    pub(crate) fn is_controller(&self, disk: RaftId) -> bool {
        let map = self.map.borrow();
        map.iter().flat_map(|map| &map.nodes).any(|node| node.raft_id == disk && node.controller)
    }

    /// How far back reads at a timestamp go, in milliseconds.
    pub(crate) fn history_ms(&self) -> u64 {
        self.history_ms
    }

    pub(crate) fn ticker(&self) -> phoenixmldb_raft::Ticker {
        self.groups.ticker()
    }

    pub(crate) fn maintenance(&self) -> &MaintenanceProgress {
        &self.maintenance
    }

    pub(crate) fn scrub(&self) -> &ScrubState {
        &self.scrub
    }

    pub(crate) fn index_builds(&self) -> &IndexBuilds {
        &self.index_builds
    }

    /// The cluster map as this node knows it.
    pub(crate) fn map(&self) -> Option<Arc<ClusterMap>> {
        self.map.borrow().clone()
    }

    /// Waits for a map that is wanted. `None`: none has come in time.
    pub(crate) async fn map_where(
        &self,
        is_wanted: impl Fn(&ClusterMap) -> bool,
        until: tokio::time::Instant,
    ) -> Option<Arc<ClusterMap>> {
        let mut map = self.map.clone();
        let wanted = map.wait_for(|map| map.as_deref().is_some_and(&is_wanted));
        tokio::time::timeout_at(until, wanted).await.ok()?.ok()?.clone()
    }

    pub(crate) fn own_name(&self) -> &NodeName {
        &self.own
    }

    /// The shards with a replica on this node.
    #[must_use]
    pub fn hosted(&self) -> Vec<ShardId> {
        self.groups.all().iter().filter_map(|group| group.id().as_shard()).collect()
    }

    /// The shards that this node leads.
    #[must_use]
    pub fn led(&self) -> BTreeSet<ShardId> {
        let groups = self.groups.all();
        groups.iter().filter(|group| group.leadership().is_some()).filter_map(|group| group.id().as_shard()).collect()
    }

    /// Of all shards: writes that wait for a latch, and writes in flight.
    #[must_use]
    pub fn write_counts(&self) -> (u64, u64) {
        let shards = self.in_flight.lock();
        shards.values().map(|shard| shard.counts()).fold((0, 0), |(a, b), (c, d)| (a + c, b + d))
    }

    /// True if the replica here has been out of touch with its group for longer than elections take. False if there is
    /// no replica, and if the map has moved it elsewhere: its group no longer talks to it, so its silence means
    /// nothing.
    #[must_use]
    pub fn is_cut_off(&self, group: GroupId) -> bool {
        self.groups.get(group).is_some_and(|group| group.is_cut_off()) && self.is_placed(group)
    }

    /// Whether a replica of the group is open here and the map wants it here.
    pub(crate) fn has_replica(&self, group: GroupId) -> bool {
        self.groups.get(group).is_some() && self.is_placed(group)
    }

    /// Whether the map places a replica of the group here.
    fn is_placed(&self, group: GroupId) -> bool {
        self.map
            .borrow()
            .as_ref()
            .is_some_and(|map| map.shards.replicas_of(group).iter().any(|replica| self.is_own(replica)))
    }

    /// Whether a replica is on this node's disk. A node whose disk was wiped has the same name and another Raft identity.
    fn is_own(&self, replica: &Replica) -> bool {
        replica.node == self.own && replica.raft_id.0 == self.groups.config().own.raft_id
    }

    /// Waits until the replica here is cut off. Cancel safe.
    pub async fn wait_cut_off(&self, shard: ShardId) {
        while !self.is_cut_off(GroupId::shard(shard)) {
            tokio::time::sleep(Duration::from_millis(CUT_OFF_POLL_MS)).await;
        }
    }

    /// A group's error as the coordinator expects it. A replica whose leader has fallen silent reports that there is no
    /// quorum: with "not the leader" the coordinator would ask the silent leader next.
    pub(crate) fn group_error(&self, group: &RaftGroup, error: &GroupError) -> TransportError {
        let since_ms = self.clock.wall_ms().saturating_sub(group.silent_ms());
        match error {
            GroupError::NotLeader { .. } if group.is_cut_off() => TransportError::NoQuorum { since_ms },
            error => transport_error(error, since_ms),
        }
    }

    /// Moves a group towards these members, all of them with a vote, as far as that is possible now. Returns whether
    /// the group has agreed on exactly these members. Errors: the group is not led here, its members are being changed,
    /// or the caller has an older shard map than this node.
    pub async fn change_members(&self, id: GroupId, voters: &[Peer], epoch: Epoch) -> Result<bool, TransportError> {
        let map = self.map.borrow().clone();
        let known = map.as_ref().map_or(Epoch(0), |map| map.shards.epoch_of(id));
        if epoch < known {
            return Err(TransportError::Failed(format!("{id} was reassigned in epoch {known}, after epoch {epoch}")));
        }
        if map.is_some_and(|map| self.is_to_go_on_alone(&map, id)) {
            return Err(TransportError::Failed(format!("{id} has not restarted from its last surviving replica yet")));
        }
        let group = self.groups.get(id).ok_or(TransportError::NoReplica)?;
        let is_agreed = group.change_members(voters).await.map_err(|error| self.group_error(&group, &error))?;
        // The answer lets the old replica be deleted, so the only replica must not depend on the write-ahead log. A change of
        // voters flushes the state itself, but postpones that on an exhausted disk.
        if is_agreed && voters.len() == 1 {
            blocking(|| self.kv.flush()).map_err(|error| failed(&error))?;
        }
        Ok(is_agreed)
    }

    #[must_use]
    pub fn kv(&self) -> &Arc<dyn Kv> {
        &self.kv
    }

    pub(crate) fn counters(&self) -> &NodeCounters {
        &self.counters
    }

    pub(crate) fn executor(&self) -> &Executor {
        &self.executor
    }

    pub(crate) fn group(&self, shard: ShardId) -> Result<RaftGroup, TransportError> {
        self.groups.get(GroupId::shard(shard)).ok_or(TransportError::NoReplica)
    }

    pub(crate) fn in_flight(&self, shard: ShardId) -> Arc<InFlight> {
        self.in_flight.lock().entry(shard).or_default().clone()
    }

    pub(crate) fn state_changes(&self, shard: ShardId) -> Arc<StateChanges> {
        let new = || Arc::new(StateChanges::new(self.recent_commits_bytes_max));
        self.state_changes.lock().entry(shard).or_insert_with(new).clone()
    }

    /// Why this node cannot serve everything that the map places here; `None` if it can.
    pub fn not_ready_reason(&self) -> Option<String> {
        let map = self.map.borrow().clone();
        let Some(map) = map.filter(|map| map.shards.is_formed()) else {
            return Some("forming: shards have not been placed yet".to_owned());
        };
        let own = |shard: &&Shard| shard.replicas.iter().any(|replica| self.is_own(replica));
        let leaderless =
            |shard: &&Shard| self.groups.get(GroupId::shard(shard.id)).is_none_or(|group| group.leader().is_none());
        let missing: Vec<String> =
            map.shards.shards.iter().filter(own).filter(leaderless).map(|shard| shard.id.to_string()).collect();
        (!missing.is_empty()).then(|| format!("shards without a leader: {}", missing.join(", ")))
    }
}
