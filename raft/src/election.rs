//! Starts elections, and answers the pre-votes of others. `campaign.rs` decides; this file asks the voters and tells
//! openraft.
//!
//! openraft's own timers are off. They look at each group ten times in a heartbeat interval, and start the next
//! election while the votes of the last one still wait for a slow disk. openraft still asks for the votes, counts them
//! and decides who leads.

use crate::campaign::{NextStep, PreVote};
use crate::fitness::Fitness;
use crate::format::{Format, VoteRequest};
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::quorum::{Voters, count_votes};
use crate::runtime::Runtime;
use crate::timing::Timing;
use crate::transport::{Kind, Lane};
use crate::type_config::{C, Vote};
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::error::RaftError;
use openraft::raft::VoteResponse;
use openraft::{AsyncRuntime, ServerState};
use phoenixmldb_types::GroupId;
use rand::RngExt;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How many election timeouts a node with a bad disk or network waits before it stands for election.
const UNFIT_TURNS: u32 = 5;

/// The same for a node whose disk works again after a stall: sound nodes still go first, but if the stall has hit all nodes,
/// a failover takes only twice as long.
const RECOVERED_TURNS: u32 = 2;

/// How many of the shortest election timeouts a replica with a backlog of entries to apply waits.
const BACKLOG_TURNS: u32 = 6;

/// Why a replica refuses its vote.
pub(crate) const HAS_LEADER: &str = "this replica already has a leader";

impl RaftGroup {
    /// The voters, if this replica is one of them and does not lead. It counts as a voter by the newest members and
    /// also by the last committed ones, because the newest may never be committed.
    fn voters_to_ask(&self) -> Option<Voters> {
        let metrics = self.server_metrics().borrow_watched();
        if !matches!(metrics.state, ServerState::Follower | ServerState::Candidate | ServerState::Learner) {
            return None;
        }
        let own = self.own().raft_id;
        let newest = &metrics.membership_config;
        let votes =
            [newest, &metrics.committed_membership_config].iter().any(|set| set.voter_ids().any(|id| id == own));
        votes.then(|| Voters::new(own, newest))
    }

    /// Whether this replica may start an election once it has lost its leader.
    fn may_campaign(&self) -> bool {
        self.log().may_campaign() && !self.has_resigned() && !self.is_closing() && !self.has_ended()
    }

    /// Draws an election timeout.
    fn draw_election_timeout(&self) -> Duration {
        let timing = self.timing();
        // The check comes once a tick, and the pre-vote takes time before the election.
        let last_ms = timing.election_timeout_max_ms.saturating_sub(2 * timing.tick_ms());
        let last_ms = last_ms.max(timing.election_timeout_min_ms + 1);
        Duration::from_millis(Runtime::thread_rng().random_range(timing.election_timeout_min_ms..last_ms))
    }

    /// Whether this replica hears its leader, or leads and hears a majority. Then it helps no other candidate.
    pub(crate) fn has_leader(&self) -> bool {
        let timing = self.timing();
        // A candidate has missed at most one heartbeat more than the other followers.
        let within_ms = timing.election_timeout_min_ms.saturating_sub(timing.heartbeat_ms);
        match self.leadership() {
            Some(_) => self.silent_ms() < within_ms,
            None => self.contact().heard_leader_within(within_ms),
        }
    }

    /// Answers a candidate's request for a pre-vote.
    pub(crate) fn answer_pre_vote(&self, request: &VoteRequest) -> VoteResponse<C> {
        let (vote, last, candidate) = (self.log().vote(), self.log().last(), request.vote.leader_id.voted_for);
        let sets = self.raft().server_metrics().borrow_watched().membership_config.get_joint_config().clone();
        let has_priority = (request.last_log_id, candidate) > (last, self.own().raft_id);
        let pre_vote = PreVote { candidate, has_priority };
        let grants = || self.campaign().grants(self.contact().now(), pre_vote, &sets, self.timing());
        let is_free = !self.has_leader() && !self.lease().is_promised(self.lease_policy().now());
        VoteResponse::new(vote, last, request.last_log_id >= last && is_free && grants())
    }

    /// Lets openraft decide a vote by term and log alone. Its lease never ends here, and only a transfer by the leader
    /// that this replica follows overrides it, so every request is presented as one.
    pub(crate) async fn decide_vote(&self, request: VoteRequest) -> Result<VoteResponse<C>, RaftError<C>> {
        let VoteRequest { vote, last_log_id, .. } = request;
        let leadership_transfer_from = Some(self.log().vote());
        self.raft().vote(openraft::raft::VoteRequest { vote, last_log_id, leadership_transfer_from }).await
    }

    /// Votes for this replica and asks the others for their votes, unless a promise forbids it.
    pub(crate) async fn start_election(&self) {
        let next_term = self.log().vote().leader_id.term + 1;
        let Some(ballot) = self.lease().begin_vote(self.lease_policy().now(), next_term, false) else {
            return self.campaign().end();
        };
        self.contact().unfollow_before(u64::MAX);
        // An error means that the group has ended, and `supervisor.rs` notices that.
        drop(self.raft().trigger().elect(false).await);
        // The election waits in openraft's queue, perhaps behind an append of a newer leader, which it then deposes. So
        // its term is known only once openraft has reached it.
        if let Ok(term) = self.raft().with_raft_state(|state| state.vote_ref().leader_id.term).await {
            ballot.decided(term);
        }
    }
}

impl Groups {
    /// Starts an election in a group whose leader has been silent for an election timeout. Never waits. Returns the time
    /// until which the group needs no further check.
    pub(crate) fn check_leader(self: &Arc<Self>, group: &RaftGroup, now: Duration, timing: Timing) -> Duration {
        let contact = group.contact();
        let timeout = Duration::from_millis(timing.election_timeout_min_ms);
        if let Some(deadline) = contact.heard_leader_at().map(|at| at + timeout).filter(|deadline| now < *deadline) {
            group.campaign().end();
            return deadline;
        }
        let Some(voters) = group.voters_to_ask().filter(|_| group.may_campaign()) else {
            group.campaign().end();
            return now + timeout;
        };
        let silent = Duration::from_millis(contact.leader_silent_ms());
        // A replica that is still applying its log could serve nothing, so it leaves the first elections to others.
        if group.has_apply_backlog() && !voters.others.is_empty() && silent < timeout * BACKLOG_TURNS {
            return now;
        }
        // Others go first while this node is unfit. If all are, somebody has to lead.
        let symptoms = self.symptoms();
        let turns = match symptoms.fitness() {
            Fitness::Sound => 1,
            Fitness::Recovered if !symptoms.was_network_faulty => RECOVERED_TURNS,
            Fitness::Recovered | Fitness::Impaired | Fitness::Stalled => UNFIT_TURNS,
        };
        let draw_timeout = || group.draw_election_timeout() * turns;
        match group.campaign().next_step(now, silent, &voters, timing, draw_timeout) {
            NextStep::Wait => {}
            // The answers do not matter: the election is already running.
            NextStep::RepeatPreVote => drop(tokio::spawn(self.pre_vote(group, &voters))),
            NextStep::StartPreVote => drop(tokio::spawn(campaign(Arc::downgrade(self), group.id(), voters))),
        }
        now
    }

    /// Asks the voters whether they would vote for the replica here. Returns those who would once they are a majority,
    /// and nobody when no majority is possible.
    fn pre_vote(&self, group: &RaftGroup, voters: &Voters) -> impl Future<Output = BTreeSet<u64>> + use<> {
        let vote = Vote::new(group.log().vote().leader_id.term + 1, voters.own);
        let body = VoteRequest::new(vote, group.log().last()).encode();
        let limit = Duration::from_millis(2 * group.timing().election_timeout_max_ms);
        let (transport, id) = (self.transport(), group.id());
        let answers: FuturesUnordered<_> = (voters.others.iter().cloned())
            .map(|peer| {
                let (transport, body) = (transport.clone(), body.clone());
                let contact = group.contact().clone();
                let fence = self.fence().clone();
                async move {
                    let answer = transport.call(&peer, Lane::Heartbeat, id, Kind::PreVote, body);
                    let answer = tokio::time::timeout(limit, answer).await.ok();
                    let answer = answer.and_then(|answer| {
                        let answer = answer.inspect_err(|error| fence.note_failure(id, error));
                        answer.inspect_err(|error| contact.request_failed(peer.raft_id, error)).ok()
                    });
                    let answer = answer.and_then(|body| VoteResponse::<C>::decode("pre-vote response", &body).ok());
                    (peer.raft_id, answer.is_some_and(|answer| answer.vote_granted))
                }
            })
            .collect();
        let (own, sets) = (voters.own, voters.sets.clone());
        async move { count_votes(own, &sets, answers).await }
    }
}

/// Runs a pre-vote, and lets openraft start the election when a majority agrees. Holds no group while it waits, so that
/// a process that stops can close its groups at once.
async fn campaign(groups: Weak<Groups>, id: GroupId, voters: Voters) {
    let open = |groups: &Weak<Groups>| groups.upgrade().and_then(|groups| Some((groups.get(id)?, groups)));
    let Some(answers) = open(&groups).map(|(group, groups)| groups.pre_vote(&group, &voters)) else { return };
    let agree = answers.await;
    let Some((group, _)) = open(&groups) else { return };
    // During the pre-vote a leader may have been elected, or this node may have resigned.
    let is_free = !group.has_leader() && !group.lease().is_promised(group.lease_policy().now());
    let may_campaign = !agree.is_empty() && group.may_campaign() && is_free;
    if group.campaign().end_pre_vote(group.contact().now(), agree, may_campaign, group.timing()) {
        group.start_election().await;
    }
}
