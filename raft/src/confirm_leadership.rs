//! Read barriers: a leader proves that it still leads before it serves a strong read. Raft calls this ReadIndex.
//!
//! ```text
//!  leader    "I lead group 7 in term 3" ─► the other voters
//!  voter     has not voted in a later term, and follows this leader ─► yes
//! ```
//!
//! Another leader would need the vote of somebody in that majority, so none was elected before the question was sent.
//! The question is a heartbeat as in `heartbeat.rs`, which voters answer without openraft. If no majority says yes,
//! openraft's own confirmation finds out what has changed.
//!
//! A leader that holds a lease (`lease.rs`) need not ask, and asking renews the lease.

use crate::encoding::encode;
use crate::error::GroupError;
use crate::group::RaftGroup;
use crate::heartbeat::{Answer, Heartbeat, Sent};
use crate::openraft_errors::raft_error;
use crate::peer::Peer;
use crate::quorum::{Voters, count_votes, is_majority, repeat_until_answered};
use crate::transport::{Kind, Lane, TransportError};
use bytes::Bytes;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::error::LinearizableReadError;
use openraft::{LinearizerOption, ServerState};
use phoenixmldb_types::boxed;
use phoenixmldb_types::planted::{self, Bug};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// The leadership that the voters confirm.
struct Claim {
    term: u64,
    voters: Voters,
    commit_index: u64,
}

impl RaftGroup {
    /// Confirms leadership by its lease, or with a quorum after this call began, and waits until everything committed before is applied.
    /// A read of the local state afterwards is linearizable. Readers that wait at the same time share the confirmation.
    ///
    /// Cancel safe. Errors: [`GroupError::NotLeader`], [`GroupError::NoQuorum`].
    #[boxed]
    pub async fn read_barrier(&self) -> Result<(), GroupError> {
        if self.is_confirmed() {
            return Ok(());
        }
        self.reaches_quorum()?;
        if planted::on(Bug::ReadWithoutBarrier) {
            return self.leadership().map(drop).ok_or(GroupError::NotLeader { leader: self.leader() });
        }
        if let Some(commit_index) = self.unchallenged_commit_index() {
            return self.wait_committed_applied(commit_index, Instant::now() + self.confirmation_limit()).await;
        }
        self.await_next_confirmation().await
    }

    /// As [`Self::read_barrier`], but never relies on the lease. Success therefore also means that a majority has
    /// answered since the call began.
    #[boxed]
    pub async fn quorum_barrier(&self) -> Result<(), GroupError> {
        self.reaches_quorum()?;
        self.await_next_confirmation().await
    }

    async fn await_next_confirmation(&self) -> Result<(), GroupError> {
        let limit = self.confirmation_limit();
        let group = self.clone();
        let confirm = move || {
            let group = group.clone();
            async move { group.confirm_leadership(limit).await }
        };
        self.barriers().wait(confirm).await
    }

    fn confirmation_limit(&self) -> Duration {
        Duration::from_millis(self.timing().election_timeout_max_ms * 2)
    }

    /// Whether a read barrier has nothing to wait for.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.unchallenged_commit_index().is_some_and(|commit_index| self.applied() >= commit_index)
    }

    /// The commit index, if no other replica can have been elected: this leader is the only voter, or holds a lease.
    pub(crate) fn unchallenged_commit_index(&self) -> Option<u64> {
        let metrics = self.raft_metrics().borrow_watched();
        let (own, term) = (self.own().raft_id, metrics.current_term);
        let has_all = metrics.last_applied.is_some_and(|applied| applied.leader_id.term == term);
        let is_transferring = self.is_transferring(term) && !planted::on(Bug::ReadAfterTransfer);
        if metrics.state != ServerState::Leader || !has_all || self.has_ended() || is_transferring {
            return None;
        }
        let sets = metrics.membership_config.get_joint_config();
        let policy = self.lease_policy();
        let is_unchallenged = is_majority(sets, |id| *id == own)
            || policy.uses_leases(self.timing()) && self.lease().is_held(policy.now(), term, own, sets);
        // Read last: a vote that was no longer pending at the check of the lease is stored by now.
        let is_current = self.log().vote().leader_id.term == term;
        (is_unchallenged && is_current).then(|| metrics.local_committed.map_or(0, |committed| committed.index))
    }

    async fn confirm_leadership(&self, limit: Duration) -> Result<(), GroupError> {
        let until = Instant::now() + limit;
        if let Some(claim) = self.claim() {
            let is_followed = timeout_at(until, self.is_followed(&claim)).await.map_err(|_| GroupError::NoQuorum)?;
            if is_followed && self.log().vote().leader_id.term == claim.term {
                return self.wait_committed_applied(claim.commit_index, until).await;
            }
        }
        self.confirm_by_openraft(until).await
    }

    /// The leadership to confirm, if this replica leads and its state has everything that earlier leaders acknowledged.
    /// It has that once an entry of its own term is applied.
    fn claim(&self) -> Option<Claim> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let (own, term) = (self.own().raft_id, metrics.current_term);
        let has_all = metrics.last_applied.is_some_and(|applied| applied.leader_id.term == term);
        // A leader that transfers its leadership takes no writes. If it went on to confirm reads, the others would hear it,
        // and elect nobody when the target has failed.
        if metrics.state != ServerState::Leader || !has_all || self.has_ended() || self.is_transferring(term) {
            return None;
        }
        let voters = Voters::new(own, &metrics.membership_config);
        Some(Claim { term, voters, commit_index: metrics.local_committed.map_or(0, |committed| committed.index) })
    }

    /// Whether a majority follows. Voters that do not answer are asked again; `false` as soon as no majority can say
    /// yes.
    async fn is_followed(&self, claim: &Claim) -> bool {
        let Voters { own, ref sets, ref others } = claim.voters;
        let question = &encode(&Heartbeat { leader: own, led: vec![(self.id().0, claim.term)] });
        let period = Duration::from_millis(2 * self.timing().heartbeat_ms);
        let answers: FuturesUnordered<_> = (others.iter())
            .map(|peer| async move {
                let answer = repeat_until_answered(period, || self.ask_voter(peer, claim.term, question.clone()));
                (peer.raft_id, answer.await)
            })
            .collect();
        !count_votes(own, sets, answers).await.is_empty()
    }

    /// Whether a majority of the voters answers this replica. If the network passes calls in one direction only, others may reach
    /// it although it could never be elected.
    pub(crate) async fn reaches_majority(&self) -> bool {
        let Voters { own, sets, others } =
            Voters::new(self.own().raft_id, &self.raft().server_metrics().borrow_watched().membership_config);
        // Nobody follows a leader of term 0, so the question changes nothing.
        let question = encode(&Heartbeat { leader: own, led: vec![(self.id().0, 0)] });
        let answers: FuturesUnordered<_> = (others.iter())
            .map(|peer| {
                let answer = self.transport().call(peer, Lane::Urgent, self.id(), Kind::Heartbeat, question.clone());
                async move { (peer.raft_id, !matches!(answer.await, Err(TransportError::Unreachable { .. }))) }
            })
            .collect();
        // The leader that asks waits for the answer.
        let limit = Duration::from_millis(self.timing().transfer_ask_ms() / 2);
        timeout(limit, count_votes(own, &sets, answers)).await.is_ok_and(|reached| !reached.is_empty())
    }

    /// Whether a voter follows this leader; `None` if no answer came.
    async fn ask_voter(&self, peer: &Peer, term: u64, question: Bytes) -> Option<bool> {
        let sent = Sent { runtime_time: self.contact().now(), lease_time: self.lease_policy().now() };
        let answer = self.transport().call(peer, Lane::Urgent, self.id(), Kind::LeaseHeartbeat, question).await;
        match answer.map(|body| Answer::decode(&body)) {
            Ok(Ok(answer)) => Some(answer.record(self, term, peer.raft_id, sent, None)),
            Err(TransportError::Unreachable { .. }) => None,
            Ok(Err(_)) | Err(TransportError::Refused { .. }) => Some(false),
        }
    }

    async fn wait_committed_applied(&self, commit_index: u64, until: Instant) -> Result<(), GroupError> {
        let applied = self.raft().metrics().borrow_watched().last_applied.map_or(0, |applied| applied.index);
        if applied >= commit_index {
            return Ok(());
        }
        let limit = until.saturating_duration_since(Instant::now());
        self.wait_applied(commit_index, limit).await.map_err(|_| GroupError::NoQuorum)
    }

    async fn confirm_by_openraft(&self, until: Instant) -> Result<(), GroupError> {
        let limit = until.saturating_duration_since(Instant::now());
        // Zero means that only answers to heartbeats sent from now on count.
        let quorum = LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(limit);
        match timeout_at(until, self.raft().ensure_linearizable(quorum)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(raft_error(error, |error| match error {
                LinearizableReadError::ForwardToLeader(forward) => {
                    GroupError::NotLeader { leader: forward.leader_node }
                }
                LinearizableReadError::QuorumNotEnough(_) => GroupError::NoQuorum,
            })),
            Err(_) => Err(GroupError::NoQuorum),
        }
    }
}
