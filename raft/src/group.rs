//! A Raft group of this process: the parts that it consists of, its start and its end.
//!
//! What a group can be asked is in files of their own: `propose.rs`, `status.rs`, `confirm_leadership.rs`,
//! `leadership_transfer.rs` and `membership.rs`.

use crate::campaign::Campaign;
use crate::disk_health::DiskHealth;
use crate::error::GroupError;
use crate::last_contact::LastContact;
use crate::lease::Lease;
use crate::lease_policy::LeasePolicy;
use crate::limits::TRANSFER_TIMEOUT_MS;
use crate::log_store::LogStore;
use crate::machine::{Machine, Raft};
use crate::meter::{Election, GroupMeter, GroupMetrics};
use crate::network::{Network, OutgoingSnapshots};
use crate::openraft_errors::{raft_error, stopped};
use crate::pace::NewReplicas;
use crate::peer::Peer;
use crate::read_barrier::ReadBarriers;
use crate::repetitions::LeaderChanges;
use crate::timing::Timing;
use crate::transport::Transport;
use crate::tuning::{SharedTuning, Tuning};
use crate::type_config::C;
use crate::watermark::Watermark;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::error::RaftError;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::Mutex;
use phoenixmldb_types::{GroupId, boxed};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Names a leadership. A command that was checked under one leadership is refused under another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderToken {
    pub term: u64,
}

/// Cheap to clone. All clones are the same group.
#[derive(Clone)]
pub struct RaftGroup {
    inner: Arc<Inner>,
}

struct Inner {
    id: GroupId,
    own: Peer,
    raft: Raft,
    /// Kept, because subscribing anew costs more than the look at the metrics.
    metrics: WatchReceiverOf<C, RaftMetrics<C>>,
    server_metrics: WatchReceiverOf<C, RaftServerMetrics<C>>,
    log: LogStore,
    machine: Machine,
    meter: Arc<GroupMeter>,
    outgoing_snapshots: Arc<OutgoingSnapshots>,
    new_replicas: Arc<NewReplicas>,
    disk: Arc<DiskHealth>,
    barriers: Arc<ReadBarriers>,
    transport: Arc<dyn Transport>,
    contact: Arc<LastContact>,
    campaign: Arc<Campaign>,
    lease: Arc<Lease>,
    lease_policy: Arc<LeasePolicy>,
    /// Goes to the followers with the next heartbeat.
    announcement: Mutex<Option<Watermark>>,
    leader_changes: Arc<LeaderChanges>,
    closing: AtomicBool,
    /// openraft's core has ended, wanted or not. Its last metrics may still say that it leads.
    ended: AtomicBool,
    /// A task of this process is changing the members.
    changing: AtomicBool,
    resigned: AtomicBool,
    /// Refuses transfers of leadership, but may still win an election that nobody else can.
    declines_leadership: AtomicBool,
    /// The last term in which this replica told another one to take over, and since when it waits for that.
    transfer: Mutex<(u64, Duration)>,
    readmission: tokio::sync::Mutex<()>,
    tuning: SharedTuning,
}

impl RaftGroup {
    pub(crate) fn new(
        network: &Network,
        own: Peer,
        raft: Raft,
        machine: Machine,
        leader_changes: Arc<LeaderChanges>,
    ) -> Self {
        let Network {
            group: id,
            meter,
            outgoing_snapshots,
            new_replicas,
            disk,
            log,
            transport,
            contact,
            campaign,
            lease,
            lease_policy,
            tuning,
            ..
        } = network.clone();
        let (barriers, closing, ended, changing, resigned, transfer, readmission) = Default::default();
        Self {
            inner: Arc::new(Inner {
                id,
                own,
                metrics: raft.metrics(),
                server_metrics: raft.server_metrics(),
                raft,
                log,
                machine,
                meter,
                outgoing_snapshots,
                new_replicas,
                disk,
                barriers,
                transport,
                contact,
                campaign,
                lease,
                lease_policy,
                announcement: Mutex::default(),
                leader_changes,
                closing,
                ended,
                changing,
                resigned,
                declines_leadership: AtomicBool::new(false),
                transfer,
                readmission,
                tuning,
            }),
        }
    }

    pub(crate) fn own(&self) -> &Peer {
        &self.inner.own
    }

    pub(crate) fn log(&self) -> &LogStore {
        &self.inner.log
    }

    pub(crate) fn machine(&self) -> &Machine {
        &self.inner.machine
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.inner.raft
    }

    pub(crate) fn raft_metrics(&self) -> &WatchReceiverOf<C, RaftMetrics<C>> {
        &self.inner.metrics
    }

    pub(crate) fn server_metrics(&self) -> &WatchReceiverOf<C, RaftServerMetrics<C>> {
        &self.inner.server_metrics
    }

    pub(crate) fn lease(&self) -> &Lease {
        &self.inner.lease
    }

    pub(crate) fn lease_policy(&self) -> &LeasePolicy {
        &self.inner.lease_policy
    }

    /// Tells this replica and its followers of a watermark, without a log entry.
    pub fn announce(&self, watermark: Watermark) {
        self.offer_watermark(watermark, self.contact().now());
        *self.inner.announcement.lock() = Some(watermark);
        self.inner.leader_changes.note();
    }

    /// Ends the repetition of heartbeats that name this group, in both directions.
    pub(crate) fn outdate_heartbeats(&self) {
        self.inner.leader_changes.note();
        self.contact().revoke_renewal();
        self.lease().revoke_renewal();
    }

    pub(crate) fn offer_watermark(&self, watermark: Watermark, now: Duration) {
        self.log().offer_watermark(watermark, self.applied(), now);
    }

    pub(crate) fn take_announcement(&self) -> Option<Watermark> {
        self.inner.announcement.lock().take()
    }

    /// The value of the newest watermark that holds for the state of this replica; 0 if there is none.
    #[must_use]
    pub fn watermark(&self) -> u64 {
        self.log().watermark(self.applied()).value
    }

    /// The last index that this replica has applied. Cheaper than [`RaftGroup::status`].
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.inner.metrics.borrow_watched().last_applied.as_ref().map_or(0, |log| log.index)
    }

    pub(crate) fn readmission(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.readmission
    }

    pub(crate) fn meter(&self) -> &GroupMeter {
        &self.inner.meter
    }

    pub(crate) fn barriers(&self) -> &Arc<ReadBarriers> {
        &self.inner.barriers
    }

    pub(crate) fn outgoing_snapshots(&self) -> &OutgoingSnapshots {
        &self.inner.outgoing_snapshots
    }

    /// Whether the disk of this node is nearly full. Then it takes no writes of users, even if nobody else can lead.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.inner.disk.is_full()
    }

    pub(crate) fn disk(&self) -> &DiskHealth {
        &self.inner.disk
    }

    pub(crate) fn new_replicas(&self) -> &NewReplicas {
        &self.inner.new_replicas
    }

    pub(crate) fn tuning(&self) -> Tuning {
        self.inner.tuning.get()
    }

    pub(crate) fn timing(&self) -> Timing {
        self.inner.tuning.timing()
    }

    pub(crate) fn contact(&self) -> &Arc<LastContact> {
        &self.inner.contact
    }

    pub(crate) fn campaign(&self) -> &Campaign {
        &self.inner.campaign
    }

    /// Notes that another replica was told to take over. For the rest of this term openraft refuses every request.
    pub(crate) fn begin_transfer(&self, term: u64) {
        self.lease().surrender(term);
        *self.inner.transfer.lock() = (term, self.contact().now());
        self.outdate_heartbeats();
    }

    /// Whether nobody has taken over in time. Then it is not true again for as long.
    pub(crate) fn has_transfer_failed(&self, now: Duration) -> bool {
        let mut transfer = self.inner.transfer.lock();
        let limit = Duration::from_millis(TRANSFER_TIMEOUT_MS);
        let has_failed = transfer.0 > 0 && now.saturating_sub(transfer.1) > limit;
        if has_failed {
            transfer.1 = now;
        }
        has_failed
    }

    pub(crate) fn is_transferring(&self, term: u64) -> bool {
        self.inner.transfer.lock().0 == term
    }

    pub(crate) fn changing(&self) -> &AtomicBool {
        &self.inner.changing
    }

    pub(crate) fn transport(&self) -> &dyn Transport {
        &*self.inner.transport
    }

    /// From now on this replica starts no election, and refuses to take over from a leader.
    pub(crate) fn set_resigned(&self) {
        self.inner.resigned.store(true, Ordering::Release);
    }

    pub(crate) fn has_resigned(&self) -> bool {
        self.inner.resigned.load(Ordering::Acquire)
    }

    /// For a replica whose state may be damaged. It does not transfer a leadership that it already has.
    pub fn set_declines_leadership(&self, declines: bool) {
        self.inner.declines_leadership.store(declines, Ordering::Release);
    }

    #[must_use]
    pub fn declines_leadership(&self) -> bool {
        self.inner.declines_leadership.load(Ordering::Acquire)
    }

    pub(crate) fn set_ended(&self) {
        self.inner.ended.store(true, Ordering::Release);
        self.outdate_heartbeats();
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.inner.ended.load(Ordering::Acquire)
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.inner.closing.load(Ordering::Acquire)
    }

    #[must_use]
    pub fn metrics(&self) -> GroupMetrics {
        self.inner.meter.read()
    }

    /// How this replica became leader the last time; `None` if it never did.
    #[must_use]
    pub fn election(&self) -> Option<Election> {
        self.inner.meter.election.lock().clone()
    }

    #[must_use]
    pub fn id(&self) -> GroupId {
        self.inner.id
    }

    /// Sets the first members of a new group. Call it on each member with the same set. A group that already has
    /// members stays as it is.
    #[boxed]
    pub async fn initialize(&self, members: BTreeMap<u64, Peer>) -> Result<(), GroupError> {
        // A replica that has lost its log cannot tell whether the group exists.
        if self.has_lost_log() || self.inner.raft.is_initialized().await.map_err(|fatal| stopped(&fatal))? {
            return Ok(());
        }
        self.inner.contact.reset();
        match self.inner.raft.initialize(members).await {
            Ok(()) => Ok(()),
            // A vote or an entry of another member arrived first, so the group exists.
            Err(RaftError::APIError(openraft::error::InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(raft_error(error, |error| GroupError::Refused { reason: error.to_string() })),
        }
    }

    /// The leadership of this replica, by its own knowledge; `None` on followers. Only a read barrier proves that it
    /// still holds.
    #[must_use]
    pub fn leadership(&self) -> Option<LeaderToken> {
        let metrics = self.inner.metrics.borrow_watched();
        let own = self.own().raft_id;
        let is_elected = metrics.vote.committed && metrics.vote.leader_id.voted_for == own;
        // A replica that was removed and came back may still have the vote by which it led, but it is no member, or does
        // not lead again yet.
        let is_member = || metrics.membership_config.membership().get_node(&own).is_some();
        (is_elected && metrics.state == ServerState::Leader && is_member())
            .then(|| LeaderToken { term: metrics.vote.leader_id.term })
    }

    /// Flushes the state and records its position. The log can be purged up to there.
    #[boxed]
    pub async fn trigger_snapshot(&self) -> Result<(), GroupError> {
        self.inner.raft.trigger().snapshot().await.map_err(|fatal| stopped(&fatal))
    }

    /// Stops the group in this process. Its log and state stay.
    #[boxed]
    pub async fn shutdown(&self) {
        self.inner.closing.store(true, Ordering::Release);
        // A replica that is opened again knows nothing of promises that are renewed for this one.
        self.outdate_heartbeats();
        self.inner.log.save_before_exit();
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(group = %self.inner.id, %error, "the group did not stop cleanly");
        }
    }

    /// Why the group has stopped by itself; `None` if it runs, or was asked to stop.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        if self.is_closing() {
            return None;
        }
        let metrics = self.inner.raft.metrics();
        match &metrics.borrow_watched().running_state {
            Ok(()) => None,
            Err(fatal) => Some(fatal.to_string()),
        }
    }
}
