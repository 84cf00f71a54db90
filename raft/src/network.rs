//! Sends openraft's requests to other nodes.
//!
//! ```text
//!  openraft's stream of appends ─► one append at a time, or several to a distant follower ─► answers; the first failure ends the stream
//! ```
//!
//! Every request has a time limit: urgent ones get it from openraft, and appends get the time that their bytes need.
//!
//! Entries that arrive while an append is not answered share the next one.

use crate::campaign::Campaign;
use crate::commit_notices::{ToldCommit, hold_back};
use crate::disk_health::DiskHealth;
use crate::encoding::{decode, encode};
use crate::error::StateFault;
use crate::format::{AppendReply, Format, VoteRequest};
use crate::last_contact::LastContact;
use crate::lease::Lease;
use crate::lease::Promise;
use crate::lease_policy::LeasePolicy;
use crate::limits::{
    APPEND_PROBED_BYTES_MIN, COMMIT_NOTICE_MS_MAX, COPY_APPLY_WAIT_MS_MAX, COPY_TURN_AFTER_MS_MAX,
    DISTANT_ROUND_TRIP_MS_MIN, LINK_BYTES_PER_MS_MIN,
};
use crate::log_store::LogStore;
use crate::meter::{GroupMeter, count};
use crate::overlap::{Append, overlapped};
use crate::pace::{NewReplicas, Pace, rest_after_chunk, rest_after_entries};
use crate::peer::Peer;
use crate::quorum::repeat_until_answered;
use crate::snapshot::{SnapshotData, SnapshotReader};
use crate::ticker::Ticker;
use crate::transport::{Kind, Lane, Transport, TransportError};
use crate::tuning::SharedTuning;
use crate::type_config::{C, LogId, Snapshot, Vote, command_bytes};
use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::error::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteResponse,
};
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Snapshots that are being sent, each with its log index. Their receivers need the log from there on.
#[derive(Default)]
pub(crate) struct OutgoingSnapshots(Mutex<BTreeMap<u64, u64>>);

impl OutgoingSnapshots {
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.0.lock().values().min().copied()
    }

    /// Notes a snapshot until the guard is dropped. openraft sends one snapshot to a target at a time.
    fn begin(self: &Arc<Self>, target: u64, index: u64) -> OutgoingSnapshot {
        self.0.lock().insert(target, index);
        OutgoingSnapshot { snapshots: self.clone(), target }
    }
}

struct OutgoingSnapshot {
    snapshots: Arc<OutgoingSnapshots>,
    target: u64,
}

impl Drop for OutgoingSnapshot {
    fn drop(&mut self) {
        self.snapshots.0.lock().remove(&self.target);
    }
}

/// Counts the bytes of a snapshot while it is sent, and keeps to the rate for copies.
struct PacedSnapshot {
    chunks: Box<dyn SnapshotReader>,
    meter: Arc<GroupMeter>,
    tuning: SharedTuning,
    pace: Arc<Pace>,
    /// When the last chunk was handed out, if it is for a new replica.
    handed_out: Option<Instant>,
}

impl SnapshotReader for PacedSnapshot {
    /// Blocks the thread, as reading from the disk does.
    fn next_chunk(&mut self) -> Result<Option<Bytes>, StateFault> {
        let rest = self.handed_out.map_or(Duration::ZERO, |at| rest_after_chunk(at.elapsed()));
        let chunk = self.chunks.next_chunk()?;
        let bytes = chunk.as_ref().map_or(0, Bytes::len);
        let wait = rest.max(self.pace.reserve(Instant::now(), bytes, self.tuning.get().copy_bytes_per_s));
        if !wait.is_zero() {
            std::thread::sleep(wait);
        }
        self.handed_out = self.handed_out.map(|_| Instant::now());
        self.meter.snapshot_sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        Ok(chunk)
    }
}

/// Makes the connections of one group for openraft.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) group: GroupId,
    pub(crate) own_id: u64,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) tuning: SharedTuning,
    pub(crate) pace: Arc<Pace>,
    pub(crate) new_replicas: Arc<NewReplicas>,
    pub(crate) disk: Arc<DiskHealth>,
    /// How long a notice of the commit index may wait for the next entry.
    pub(crate) commit_notice_delay: Duration,
    pub(crate) ticker: Ticker,
    pub(crate) outgoing_snapshots: Arc<OutgoingSnapshots>,
    pub(crate) meter: Arc<GroupMeter>,
    pub(crate) log: LogStore,
    pub(crate) contact: Arc<LastContact>,
    pub(crate) campaign: Arc<Campaign>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) lease_policy: Arc<LeasePolicy>,
}

/// One group's connection to one member.
#[derive(Clone)]
pub(crate) struct Link {
    network: Network,
    peer: Peer,
    lane: Lane,
    /// The member has not yet been found to lack an entry. It may have been seeded with more than the leader knows of.
    may_be_ahead: Arc<AtomicBool>,
}

impl Network {
    fn link(&self, target: u64, node: &Peer, lane: Lane) -> Link {
        Link {
            network: self.clone(),
            peer: Peer { raft_id: target, ..node.clone() },
            lane,
            may_be_ahead: Arc::new(AtomicBool::new(true)),
        }
    }
}

impl RaftNetworkFactory<C> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &Peer) -> Link {
        self.link(target, node, if self.group.as_shard().is_some() { Lane::Bulk } else { Lane::System })
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Peer) -> Link {
        self.link(target, node, Lane::Urgent)
    }
}

/// Why a replica takes no part in elections until it has caught up.
pub(crate) const MUST_CATCH_UP: &str =
    "this replica is catching up, and its log was previously longer than the candidate's";

fn unreachable(error: &TransportError) -> Unreachable<C> {
    Unreachable::new(error)
}

fn decode_reply<R: Format>(body: &[u8]) -> Result<R, RPCError<C>> {
    R::decode("peer response", body).map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))
}

impl Link {
    async fn call(
        &self,
        lane: Lane,
        kind: Kind,
        action: RPCTypes,
        request: Bytes,
        ttl: Duration,
    ) -> Result<Bytes, RPCError<C>> {
        let call = self.network.transport.call(&self.peer, lane, self.network.group, kind, request);
        match tokio::time::timeout(ttl, call).await {
            Ok(Ok(body)) => Ok(body),
            Ok(Err(error)) => {
                self.network.contact.request_failed(self.peer.raft_id, &error);
                Err(RPCError::Unreachable(unreachable(&error)))
            }
            Err(_) => {
                let (id, target) = (self.network.own_id, self.peer.raft_id);
                Err(RPCError::Timeout(Timeout { action, id, target, timeout: ttl }))
            }
        }
    }

    /// Whether an append may follow an unanswered one.
    fn allow_overlap(&self) -> bool {
        self.network.transport.distance() >= Duration::from_millis(DISTANT_ROUND_TRIP_MS_MIN)
            && !self.network.new_replicas.contains(self.peer.raft_id)
    }

    fn refusal(&self, reason: &str) -> RPCError<C> {
        let error = TransportError::Refused { peer: self.peer.to_string(), reason: reason.to_owned().into() };
        RPCError::Unreachable(unreachable(&error))
    }

    /// Repeats an empty append until one of the replicas is answered. openraft sends the next one only after that.
    async fn heartbeat(&self, request: Bytes, ttl: Duration) -> Result<Bytes, RPCError<C>> {
        let send =
            || self.call(Lane::Urgent, Kind::Append, RPCTypes::AppendEntries, request.clone(), ttl).map(Result::ok);
        let period = Duration::from_millis(2 * self.network.tuning.timing().heartbeat_ms);
        let answer = repeat_until_answered(period, send);
        tokio::time::timeout(ttl, answer).await.map_err(|_| {
            let (action, id, target) = (RPCTypes::AppendEntries, self.network.own_id, self.peer.raft_id);
            RPCError::Timeout(Timeout { action, id, target, timeout: ttl })
        })
    }

    /// Asks whether the member already has the entries of a large append, until it is found to lack one. By the log
    /// matching property, it has them all if it accepts an empty append behind the last. A failed probe fails the
    /// append: a replica that is still being seeded would otherwise be sent the same entries at every retry.
    async fn has_entries(&self, request: &AppendEntriesRequest<C>, option: &RPCOption) -> Result<bool, RPCError<C>> {
        let Some(last) = request.entries.last().filter(|_| self.may_be_ahead.load(Ordering::Relaxed)) else {
            return Ok(false);
        };
        if request.entries.iter().map(command_bytes).sum::<usize>() < APPEND_PROBED_BYTES_MIN {
            return Ok(false);
        }
        let probe = AppendEntriesRequest {
            vote: request.vote,
            prev_log_id: Some(last.log_id),
            entries: Vec::new(),
            leader_commit: request.leader_commit,
        };
        let answer = self.append(probe, option).await?;
        if matches!(answer, AppendReply::Conflict) {
            self.may_be_ahead.store(false, Ordering::Relaxed);
        }
        Ok(matches!(answer, AppendReply::Success))
    }

    /// Waits until a new replica has applied a piece of the log. Receiving is much faster than applying, and a node that
    /// applies the backlogs of many replicas at once stalls those that already vote.
    async fn wait_applied(&self, index: u64) {
        let ttl = Duration::from_millis(COPY_APPLY_WAIT_MS_MAX);
        let ask = || self.call(Lane::Urgent, Kind::HasApplied, RPCTypes::AppendEntries, encode(&index), ttl);
        // The replica delays each answer until it has applied the entry, or for a moment.
        let is_pending = |body: Bytes| matches!(decode("apply progress", &body), Ok(false));
        drop(tokio::time::timeout(ttl, async { while ask().await.is_ok_and(is_pending) {} }).await);
    }

    /// Sends one append. openraft's time limit is that of a heartbeat. A large append needs more, and would be repeated
    /// for ever.
    async fn append(&self, request: AppendEntriesRequest<C>, option: &RPCOption) -> Result<AppendReply, RPCError<C>> {
        let Network { log, contact, tuning, .. } = &self.network;
        let (follower, term) = (self.peer.raft_id, request.vote.leader_id.term);
        let request_is_empty = request.entries.is_empty();
        let upto = Range::of(&request).last;
        let has_more_committed = upto < request.leader_commit;
        // If the follower's disk went back in time, it learns by this what it had confirmed.
        let body = encode(&(request.to_layout(), log.acked_by(follower, term).to_layout()));
        drop(request);
        // A new replica gets the log instead of a snapshot as long as the log goes back to its beginning.
        let is_copied = !request_is_empty && self.network.new_replicas.contains(follower);
        // Who does not answer must not keep others waiting.
        let is_heard = || contact.answered_ms().get(&follower).is_some_and(|ago_ms| *ago_ms < COPY_TURN_AFTER_MS_MAX);
        let _turn = if is_copied && is_heard() { Some(self.network.pace.turn().await) } else { None };
        if is_copied {
            let rate = tuning.get().copy_bytes_per_s;
            tokio::time::sleep(self.network.pace.reserve(Instant::now(), body.len(), rate)).await;
        }
        let (sent, begun) = (contact.now(), Instant::now());
        let answer = if self.lane == Lane::Urgent {
            self.heartbeat(body, option.hard_ttl()).await
        } else {
            let small_ms = 2 * tuning.timing().election_timeout_max_ms;
            // The append queues behind those of other groups. Sending it again would only lengthen that queue.
            let queued = self.network.pace.enqueue(body.len() as u64);
            let ttl = Duration::from_millis(small_ms + queued.total_bytes / LINK_BYTES_PER_MS_MIN);
            self.call(self.lane, Kind::Append, RPCTypes::AppendEntries, body, ttl).await
        };
        // openraft sends entries again, but relies on its own periodic heartbeats to repeat a commit index, and we send none.
        if request_is_empty && answer.is_err() {
            contact.notice_failed(follower);
        }
        let answer = decode_reply(&answer?)?;
        if !matches!(answer, AppendReply::HigherVote(_)) {
            contact.answered(follower, sent, None);
            if planted::on(Bug::LeaseFromAnyAnswer) {
                self.network.lease.receive(
                    term,
                    follower,
                    Promise::SHORTEST.lease_end(self.network.lease_policy.now()),
                    None,
                );
            }
        }
        if !request_is_empty {
            contact.data_accepted(follower);
        }
        if let (AppendReply::Success, Some(upto)) = (&answer, upto) {
            log.record_acked(follower, term, upto);
        }
        if is_copied {
            if let (AppendReply::Success, Some(upto), true) = (&answer, upto, has_more_committed) {
                self.wait_applied(upto.index).await;
            }
            tokio::time::sleep(rest_after_entries(begun.elapsed())).await;
        }
        Ok(answer)
    }

    fn append_result(&self, reply: AppendReply, range: Range) -> Result<AppendResult<C>, RPCError<C>> {
        match (reply, range.previous) {
            (AppendReply::Success, _) => Ok(Ok(range.last)),
            (AppendReply::Conflict, Some(log_id)) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
            (AppendReply::Conflict, None) => Err(self.refusal("it reports a conflict before the first entry")),
            (AppendReply::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
        }
    }
}

/// The part of the log that an append covers.
#[derive(Clone, Copy)]
struct Range {
    previous: Option<LogId>,
    /// Equals `previous` if the append is empty.
    last: Option<LogId>,
}

impl Range {
    fn of(request: &AppendEntriesRequest<C>) -> Self {
        let previous = request.prev_log_id;
        Self { previous, last: request.entries.last().map(|entry| entry.log_id).or(previous) }
    }
}

impl openraft::network::v2::RaftNetworkV2<C> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let range = Range::of(&request);
        let reply = self.append(request, &option).await?;
        self.append_result(reply, range)
    }

    /// Sends appends until one fails. Then openraft starts again at the last entry that is known to match.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<C>, RPCError<C>>>, RPCError<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + Send + Unpin + 'static,
    {
        let link = self.clone();
        let requests =
            Box::pin(hold_back(input, self.network.commit_notice_delay, |request| request.entries.is_empty()));
        let ticker = self.network.ticker;
        // Other nodes learn the cluster map from the followers of the control group, too.
        let mut told = self.network.group.as_shard().map(|_| ToldCommit::new(Instant::now()));
        let requests = requests.map(move |mut request| {
            if let Some(told) = &mut told {
                told.withhold(&mut request, Instant::now(), ticker.next(COMMIT_NOTICE_MS_MAX));
            }
            request
        });
        // One at a time, so that no append overtakes one that waits for its probe.
        let requests = Box::pin(requests.then({
            let (link, option) = (link.clone(), option.clone());
            move |request| {
                let (link, option) = (link.clone(), option.clone());
                async move { (link.has_entries(&request, &option).await, request) }
            }
        }));
        let answers = requests.enumerate().map(move |(nth, (is_held, request))| {
            let (link, option) = (link.clone(), option.clone());
            let bytes = request.entries.iter().map(command_bytes).sum();
            let answer = async move {
                let range = Range::of(&request);
                let reply = if is_held? { AppendReply::Success } else { link.append(request, &option).await? };
                // openraft would take this for a log that has become shorter, and stop. If the logs really differ,
                // the first append of the next stream finds out.
                if reply == AppendReply::Conflict && nth > 0 {
                    return Err(link.refusal("it no longer has the entries before these"));
                }
                link.append_result(reply, range)
            };
            Append { bytes, answer }
        });
        let link = self.clone();
        let answers = overlapped(answers, move || link.allow_overlap());
        let until_failure = stream::unfold(Some(answers), |answers| async {
            let mut answers = answers?;
            let answer = answers.next().await?;
            let is_accepted = matches!(answer, Ok(Ok(_)));
            Some((answer, is_accepted.then_some(answers)))
        });
        Box::pin(async move { Ok::<BoxStream<'s, _>, _>(Box::pin(until_failure)) })
    }

    /// Asks for a vote, unless this replica has to catch up first.
    async fn vote(
        &mut self,
        request: openraft::raft::VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let Network { log, contact, campaign, .. } = &self.network;
        if !log.may_vote_for(request.last_log_id) {
            return Err(self.refusal(MUST_CATCH_UP));
        }
        let is_transfer = request.leadership_transfer_from.is_some();
        let body = VoteRequest { vote: request.vote, last_log_id: request.last_log_id, is_transfer }.encode();
        let answer = self.call(Lane::Urgent, Kind::Vote, RPCTypes::Vote, body, option.hard_ttl()).await;
        let answer = answer.and_then(|body| decode_reply(&body));
        match &answer {
            // The voter's disk may have been slow. If this contact counted from the request, the new leader would
            // believe itself cut off.
            Ok(VoteResponse { vote_granted: true, .. }) => contact.answered(self.peer.raft_id, contact.now(), None),
            _ => campaign.vote_refused_by(self.peer.raft_id),
        }
        answer
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let meta = snapshot.meta.encode();
        let Some(chunks) = snapshot.snapshot.take() else {
            let error = TransportError::Refused { peer: self.peer.name.clone(), reason: "no chunks".to_owned().into() };
            return Err(StreamingError::Unreachable(unreachable(&error)));
        };
        let network = &self.network;
        let _sending =
            network.outgoing_snapshots.begin(self.peer.raft_id, snapshot.meta.last_log_id.map_or(0, |last| last.index));
        let (meter, tuning, pace) = (network.meter.clone(), network.tuning.clone(), network.pace.clone());
        let handed_out = network.new_replicas.contains(self.peer.raft_id).then(Instant::now);
        let chunks = Box::new(PacedSnapshot { chunks, meter, tuning, pace, handed_out });
        let send = network.transport.send_snapshot(&self.peer, network.group, vote.encode(), meta, chunks);
        let ttl = option.hard_ttl();
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = tokio::time::timeout(ttl, send) => match result {
                Ok(Ok(body)) => {
                    let vote = Vote::decode("snapshot receiver's vote", &body);
                    let vote = vote.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
                    count(&network.meter.snapshots_sent);
                    network.contact.data_accepted(self.peer.raft_id);
                    Ok(SnapshotResponse::new(vote))
                }
                Ok(Err(error)) => Err(StreamingError::Unreachable(unreachable(&error))),
                Err(_) => Err(StreamingError::Timeout(Timeout {
                    action: RPCTypes::InstallSnapshot,
                    id: network.own_id,
                    target: self.peer.raft_id,
                    timeout: ttl,
                })),
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        // The term may be later than the one in which the transfer was requested.
        self.network.lease.surrender(request.from_leader().leader_id.term);
        let ttl = option.hard_ttl();
        let reply = self.call(Lane::Urgent, Kind::TransferLeader, RPCTypes::TransferLeader, request.encode(), ttl);
        decode_reply(&reply.await?)
    }
}
