//! Receives what other nodes send to the groups of this process. Transports call it.
//!
//! ```text
//!  frame ─► check cluster and identity ─► openraft ─► answer
//!  snapshot ─► spool ─► check ──────────► openraft ─► vote
//! ```

use crate::election::HAS_LEADER;
use crate::format::{AppendReply, Format, VoteRequest};
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::last_contact::Leadership;
use crate::leadership_transfer::{is_question, worst_fitness_accepted};
use crate::network::MUST_CATCH_UP;
use crate::rejection::Rejection;
use crate::resign::RESIGNED;
use crate::snapshot::{SnapshotData, SnapshotReader, Spool, SpoolError};
use crate::transport::Kind;
use crate::type_config::{C, LogId, Snapshot, SnapshotMeta, Vote, command_bytes};
use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest};
use phoenixmldb_types::{GroupId, boxed};

impl Groups {
    /// Answers a request frame, that is what the sender gave to [`Transport::call`](crate::transport::Transport::call).
    ///
    /// `cluster_id` and `to` say whom the sender wants to reach. Not cancel safe: the request may be carried out
    /// without an answer. The error says why the request was refused.
    #[boxed]
    pub async fn receive(
        &self,
        cluster_id: &str,
        to: u64,
        group: GroupId,
        kind: Kind,
        body: &[u8],
    ) -> Result<Bytes, String> {
        self.check_recipient(cluster_id, to)?;
        if matches!(kind, Kind::Heartbeat | Kind::LeaseHeartbeat) {
            return self.receive_heartbeat(kind, body);
        }
        if kind == Kind::RepeatedHeartbeat {
            return self.receive_repetition(body);
        }
        if kind == Kind::Probe {
            return self.receive_probe(body);
        }
        if kind == Kind::Request && group == GroupId::CONTROL {
            return self.tell_time();
        }
        if kind == Kind::Request {
            let handler = self.request_handler().ok_or("this node handles no requests")?;
            return handler(group, body).await;
        }
        if kind == Kind::Readmit {
            return self.receive_readmission(group, body).await;
        }
        if kind == Kind::TransferLeader && self.symptoms().fitness() > worst_fitness_accepted(body) {
            return Err(Rejection::Unfit.to_string());
        }
        if matches!(kind, Kind::Append | Kind::Vote | Kind::PreVote | Kind::TransferLeader) {
            self.admit_sender(body)?;
        }
        self.open_group(group)?.receive(kind, body).await
    }

    pub fn spool(&self) -> Result<Spool, SpoolError> {
        match self.engine().spool_folder() {
            Some(folder) => Spool::create(&folder),
            None => Spool::create(&std::env::temp_dir()),
        }
    }

    /// Installs a snapshot and returns the own vote, encoded. The error says why it was refused.
    #[boxed]
    pub async fn receive_snapshot(
        &self,
        cluster_id: &str,
        to: u64,
        group: GroupId,
        vote: &[u8],
        meta: &[u8],
        chunks: Box<dyn SnapshotReader>,
    ) -> Result<Bytes, String> {
        self.check_recipient(cluster_id, to)?;
        self.admit_snapshot(group, vote)?;
        self.open_group(group)?.install_snapshot(vote, meta, chunks).await
    }

    /// Fails if the sender is abandoned, or if the snapshot is that of a shard and the disk is full. The control group and
    /// the oracle are small, and everybody needs them.
    pub(crate) fn admit_snapshot(&self, group: GroupId, vote: &[u8]) -> Result<(), String> {
        self.admit_sender(vote)?;
        if group.as_shard().is_some() && self.disk().is_full() {
            return Err(Rejection::DiskFull.to_string());
        }
        Ok(())
    }

    /// Every request of openraft begins with its sender's vote. One that does not is rejected when it is decoded.
    fn admit_sender(&self, request: &[u8]) -> Result<(), String> {
        Vote::decode("vote", request).map_or(Ok(()), |vote| self.fence().admit(vote.leader_id.voted_for))
    }

    pub(crate) fn open_group(&self, group: GroupId) -> Result<RaftGroup, String> {
        self.get(group).ok_or_else(|| format!("group {group} is not open on {}", self.config().own.name))
    }
}

impl RaftGroup {
    pub(crate) async fn receive(&self, kind: Kind, body: &[u8]) -> Result<Bytes, String> {
        let raft = self.raft();
        let text = |error: &dyn std::fmt::Display| error.to_string();
        if self.has_lost_log() {
            return Err(Rejection::LogLost.to_string());
        }
        match kind {
            Kind::HasApplied => self.answer_has_applied(body).await.map_err(|error| text(&error)),
            Kind::Append => {
                let (request, acked) =
                    AppendEntriesRequest::<C>::decode_more("append request", body).map_err(|error| text(&error))?;
                let acked = Option::<LogId>::from_layout(acked.flatten())?;
                let by = Leadership { term: request.vote.leader_id.term, leader: request.vote.leader_id.voted_for };
                if by.term >= self.log().vote().leader_id.term {
                    // The append, and the vote for its sender, may wait for a slow disk. The leader is heard all the
                    // same.
                    self.contact().follow_leader(by);
                }
                // Entries that do not follow the previous one would leave a gap in the log.
                let next_index = request.prev_log_id.map_or(0, |prev| prev.index + 1);
                if request.entries.first().is_some_and(|first| first.log_id.index != next_index) {
                    return Err(format!("the entries do not begin at index {next_index}"));
                }
                // The control group and the oracle write little, and everybody needs them.
                let bytes: usize = request.entries.iter().map(command_bytes).sum();
                if self.id().as_shard().is_some() && !self.disk().admits(bytes) {
                    return Err(Rejection::DiskFull.to_string());
                }
                let reply = AppendReply::from(raft.append_entries(request).await.map_err(|error| text(&error))?);
                if let AppendReply::HigherVote(vote) = &reply {
                    self.contact().unfollow_before(vote.leader_id.term);
                } else {
                    self.contact().follow_leader(by);
                    self.note_acked(acked).await.map_err(|error| text(&error))?;
                }
                Ok(reply.encode())
            }
            Kind::Vote | Kind::PreVote => {
                let request = VoteRequest::decode("vote request", body).map_err(|error| text(&error))?;
                if !self.log().may_vote_for(request.last_log_id) {
                    return Err(MUST_CATCH_UP.to_owned());
                }
                if kind == Kind::PreVote {
                    return Ok(self.answer_pre_vote(&request).encode());
                }
                // In a transfer of leadership the old leader is still alive when the new one is elected.
                if !request.is_transfer && self.has_leader() {
                    return Err(HAS_LEADER.to_owned());
                }
                let term = request.vote.leader_id.term;
                let ballot = self.lease().begin_vote(self.lease_policy().now(), term, request.is_transfer);
                let ballot = ballot.ok_or(HAS_LEADER)?;
                let voting = self.campaign().begin_vote();
                let reply = self.decide_vote(request).await.map_err(|error| text(&error))?;
                ballot.decided(reply.vote.leader_id.term);
                if reply.vote_granted {
                    self.contact().unfollow_before(term);
                    voting.granted(self.contact().now());
                }
                Ok(reply.encode())
            }
            Kind::Heartbeat
            | Kind::LeaseHeartbeat
            | Kind::RepeatedHeartbeat
            | Kind::Request
            | Kind::Readmit
            | Kind::Probe => Err("this frame must be addressed to a node, not to a group".to_owned()),
            Kind::TransferLeader => {
                let request =
                    TransferLeaderRequest::<C>::decode("transfer request", body).map_err(|error| text(&error))?;
                if self.has_resigned() && *request.to_node_id() == self.own().raft_id {
                    return Err(RESIGNED.to_owned());
                }
                if self.declines_leadership() && *request.to_node_id() == self.own().raft_id {
                    return Err("its replica may be corrupt".to_owned());
                }
                if is_question(&request) && !self.reaches_majority().await {
                    return Err("the node cannot reach a majority of the voters".to_owned());
                }
                raft.handle_transfer_leader(request).await.map(|reply| reply.encode()).map_err(|error| text(&error))
            }
        }
    }

    /// Private, so that no transport can bypass the checks of [`Groups::receive_snapshot`].
    async fn install_snapshot(
        &self,
        vote: &[u8],
        meta: &[u8],
        chunks: Box<dyn SnapshotReader>,
    ) -> Result<Bytes, String> {
        if self.has_lost_log() {
            return Err(Rejection::LogLost.to_string());
        }
        let vote = Vote::decode("snapshot sender's vote", vote).map_err(|error| error.to_string())?;
        let meta = SnapshotMeta::decode("snapshot position", meta).map_err(|error| error.to_string())?;
        let snapshot = Snapshot { meta, snapshot: SnapshotData::new(chunks) };
        let reply = self.raft().install_full_snapshot(vote, snapshot).await;
        reply.map(|reply| reply.vote.encode()).map_err(|fatal| fatal.to_string())
    }
}
