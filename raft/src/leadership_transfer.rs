//! Transfers leadership to another voter.
//!
//! ```text
//!  ask the voter whether it accepts, and hears a majority ─► wait until it has the log ─► tell it to take over, until it does
//!                 │ no: refused, and nothing has happened           └── nobody leads until the election ends
//! ```
//!
//! Once openraft's leader tells a voter to take over, it refuses writes and strong reads and sends no heartbeats until
//! another replica is elected, even if the voter never hears of it. So the voter is asked first. If nobody is elected all the same, the
//! leader ends its term. A voter that has not applied its log is never chosen: see `apply_progress.rs`.

use crate::encoding::encode;
use crate::error::GroupError;
use crate::fitness::Fitness;
use crate::format::{Format, VoteRequest};
use crate::group::RaftGroup;
use crate::limits::{
    STEP_DOWN_PAUSE_MS, TRANSFER_LAG_ENTRIES_MAX, TRANSFER_PAUSE_MS, TRANSFER_REPEAT_MS, TRANSFER_TIMEOUT_MS,
};
use crate::openraft_errors::stopped;
use crate::rejection::Rejection;
use crate::status::{GroupStatus, Role};
use crate::transport::{Kind, Lane, TransportError};
use crate::type_config::{C, LogId, Vote};
use openraft::raft::TransferLeaderRequest;
use phoenixmldb_types::boxed;
use phoenixmldb_types::planted::{self, Bug};
use std::cmp::Reverse;
use std::time::Duration;
use tokio::time::Instant;

/// Whether a voter is only asked if it would take over. A leader of term 0 is outdated, so such a request changes nothing.
pub(crate) fn is_question(request: &TransferLeaderRequest<C>) -> bool {
    request.from_leader().leader_id.term == 0
}

/// The worst fitness with which the receiver of a transfer request agrees to it. A question names it, and otherwise asks for a
/// sound node. A transfer follows a question, and its leader has already stopped serving.
pub(crate) fn worst_fitness_accepted(request: &[u8]) -> Fitness {
    match TransferLeaderRequest::<C>::decode_more::<Fitness>("transfer request", request) {
        Ok((request, worst)) if is_question(&request) => worst.unwrap_or(Fitness::Sound),
        Ok(_) | Err(_) => Fitness::Impaired,
    }
}

pub(crate) enum TransferTarget {
    Ready(u64),
    /// A voter accepts, and has to catch up first.
    Lagging,
    /// No voter accepts, or none answers.
    Unavailable,
}

impl RaftGroup {
    /// Chooses who could lead instead. Of the voters that `may` allows, that accept and that are current, it takes the
    /// fittest, and among those the one with most of the log.
    pub(crate) async fn transfer_target(
        &self,
        status: &GroupStatus,
        worst: Fitness,
        may: impl Fn(u64) -> bool,
    ) -> TransferTarget {
        let others = status.voters.keys().copied().filter(|id| *id != self.own().raft_id && may(*id));
        let others: Vec<u64> = others.collect();
        let answers = futures::future::join_all(others.iter().map(|id| self.accepts_leadership(*id, worst))).await;
        let willing = others.into_iter().zip(answers).filter_map(|(id, answer)| Some((id, answer.ok()?)));
        let mut willing: Vec<(u64, Fitness)> = willing.collect();
        if willing.is_empty() {
            return TransferTarget::Unavailable;
        }
        let matched = |id: &u64| status.matched.get(id).copied().unwrap_or(0);
        willing.retain(|(id, _)| status.last_index.saturating_sub(matched(id)) <= TRANSFER_LAG_ENTRIES_MAX);
        willing.sort_by_key(|(id, fitness)| (Reverse(*fitness), matched(id)));
        for (id, _) in willing.into_iter().rev() {
            if self.is_current(id).await {
                return TransferTarget::Ready(id);
            }
        }
        TransferTarget::Lagging
    }

    /// Whether a voter has applied what is committed now.
    async fn is_current(&self, id: u64) -> bool {
        planted::on(Bug::TransferBeforeApplied) || self.has_member_applied(id, self.status().committed).await
    }

    /// Transfers leadership to a voter, and waits until that one leads.
    ///
    /// [`GroupError::Refused`]: the target is no voter, lags, is stopping, has had a fault recently or does not answer, and
    /// this replica still leads. [`GroupError::Timeout`]: the target did not take over. Nobody leads until the next election ends.
    #[boxed]
    pub async fn transfer_leader(&self, to: u64) -> Result<(), GroupError> {
        self.transfer_if_fit(to, Fitness::Sound).await
    }

    /// As [`Self::transfer_leader`], for a leader that has to go: the target may have had a fault, if it has recovered.
    #[boxed]
    pub async fn surrender_leader(&self, to: u64) -> Result<(), GroupError> {
        self.transfer_if_fit(to, Fitness::Recovered).await
    }

    async fn transfer_if_fit(&self, to: u64, worst: Fitness) -> Result<(), GroupError> {
        let status = self.status();
        if status.leader.as_ref().is_some_and(|leader| leader.raft_id == to) {
            return Ok(());
        }
        if status.role != Role::Leader {
            return Err(GroupError::NotLeader { leader: status.leader });
        }
        if !status.voters.contains_key(&to) {
            return Err(GroupError::Refused { reason: "the target is not a voter of this group".to_owned() });
        }
        self.accepts_leadership(to, worst).await?;
        self.wait_for_log(to, status.last_index).await?;
        if !self.is_current(to).await {
            return Err(GroupError::Refused { reason: "the target is still applying its log".to_owned() });
        }
        self.transfer_to(to).await?;
        let deadline = Instant::now() + Duration::from_millis(TRANSFER_TIMEOUT_MS);
        while Instant::now() < deadline {
            if self.leader().is_some_and(|leader| leader.raft_id == to) {
                return Ok(());
            }
            self.changed(Duration::from_millis(50)).await;
        }
        Err(GroupError::Timeout { what: "the leadership transfer", ms: TRANSFER_TIMEOUT_MS })
    }

    /// Waits until a member has the log up to `last`, for one election timeout at most.
    async fn wait_for_log(&self, to: u64, last: u64) -> Result<(), GroupError> {
        let deadline = Instant::now() + Duration::from_millis(self.timing().election_timeout_max_ms);
        loop {
            let lag = last.saturating_sub(self.status().matched.get(&to).copied().unwrap_or(0));
            let left = deadline.saturating_duration_since(Instant::now());
            if lag == 0 {
                return Ok(());
            }
            if lag > TRANSFER_LAG_ENTRIES_MAX || left.is_zero() {
                return Err(GroupError::Refused { reason: format!("the target lags by {lag} entries") });
            }
            self.changed(left.min(Duration::from_millis(10))).await;
        }
    }

    /// Asks a voter whether it would take over now, and returns its fitness, which is `worst` or better. The error says why not.
    async fn accepts_leadership(&self, id: u64, worst: Fitness) -> Result<Fitness, GroupError> {
        let refused = |reason: String| GroupError::Refused { reason };
        let peer = &self.member(id).ok_or_else(|| refused("the target is not a member of this group".to_owned()))?;
        let request = TransferLeaderRequest::<C>::new(Vote::new(0, 0), id, None);
        let mut fitness = Fitness::Sound;
        loop {
            let question = encode(&(request.to_layout(), fitness));
            let asked = self.transport().call(peer, Lane::Urgent, self.id(), Kind::TransferLeader, question);
            match tokio::time::timeout(Duration::from_millis(self.timing().transfer_ask_ms()), asked).await {
                Ok(Ok(_)) => return Ok(fitness),
                Ok(Err(TransportError::Refused { reason: Rejection::Unfit, .. })) if fitness < worst => {
                    fitness = if fitness == Fitness::Sound { Fitness::Recovered } else { worst };
                }
                Ok(Err(error)) => return Err(refused(format!("the target did not take over: {error}"))),
                Err(_) => return Err(refused(format!("the target, {peer}, is not responding"))),
            }
        }
    }

    /// Tells a voter to take over until this replica leads no more. It is told repeatedly, because it ignores the
    /// request while it lacks a part of the log.
    pub(crate) async fn transfer_to(&self, to: u64) -> Result<(), GroupError> {
        let mut begun_in = None;
        let deadline = Instant::now() + Duration::from_millis(TRANSFER_TIMEOUT_MS);
        while Instant::now() < deadline {
            // A transfer overrides promises, so it is confined to the term whose lease has been surrendered.
            let Some(token) = self.leadership().filter(|token| begun_in.is_none_or(|term| term == token.term)) else {
                return Ok(());
            };
            if begun_in.replace(token.term).is_none() {
                self.begin_transfer(token.term);
            }
            self.raft().trigger().transfer_leader(to).await.map_err(|fatal| stopped(&fatal))?;
            let again = Instant::now() + Duration::from_millis(TRANSFER_REPEAT_MS);
            while Instant::now() < again {
                if self.status().role != Role::Leader {
                    return Ok(());
                }
                self.changed(Duration::from_millis(TRANSFER_REPEAT_MS / 10)).await;
            }
        }
        Err(GroupError::Timeout { what: "the leadership transfer", ms: TRANSFER_TIMEOUT_MS })
    }
}

/// After a transfer openraft's leader serves nobody, also if nobody takes over. Then it may be the only one who can lead: others
/// may lack a part of the log. So it ends its term, and stands for election again.
pub(crate) async fn end_failed_transfer(group: RaftGroup) {
    let status = group.status();
    if status.role == Role::Leader && status.voters.len() > 1 && group.is_transferring(status.term) {
        tracing::warn!(group = %group.id(), "no node took over leadership: the former leader is campaigning again");
        group.end_term(status.term).await;
    }
}

impl RaftGroup {
    /// Stops leading without a successor. A transfer would need one that has the whole log.
    pub(crate) async fn abdicate(&self) {
        let Some(token) = self.leadership() else { return };
        self.begin_transfer(token.term);
        self.end_term(token.term).await;
    }

    /// Notes a vote for another member in the next term, and tells nobody. The lease of `term` must have been surrendered.
    async fn end_term(&self, term: u64) {
        let Some(other) = self.status().voters.into_keys().find(|id| *id != self.own().raft_id) else { return };
        // Entries may still be appended, and openraft votes only for a log that is as long as its own.
        let request = VoteRequest::new(Vote::new(term + 1, other), Some(LogId::new_term_index(term, u64::MAX / 2)));
        // An error means that the group has ended, and `supervisor.rs` notices that.
        drop(self.decide_vote(request).await);
    }
}

/// Attempts to find a voter that can take over, in attempts: it may just be connecting again. After that the group
/// keeps its leader.
const LOOKS_MAX: u32 = 3;

/// Lets other voters lead these groups, where they can. This replica may lead again later. If the reason
/// `is_stall`, the attempts end with the stall: after one that has hit all nodes, no other is a better leader.
pub(crate) async fn step_down(groups: Vec<RaftGroup>, is_stall: bool) {
    let all = groups.iter().map(|group| group.step_down_while(move || !is_stall || group.disk().is_stalled()));
    futures::future::join_all(all).await;
    // Where nobody else can lead, they are asked again later.
    tokio::time::sleep(Duration::from_millis(STEP_DOWN_PAUSE_MS)).await;
}

impl RaftGroup {
    /// Lets another voter take over, or finds that none can.
    pub(crate) async fn step_down(&self) {
        self.step_down_while(|| true).await;
    }

    async fn step_down_while(&self, is_needed: impl Fn() -> bool) {
        // An impaired successor would hand the group straight back, unless this replica has resigned.
        let worst = if self.has_resigned() { Fitness::Impaired } else { Fitness::Recovered };
        let mut looks = 0;
        while looks < LOOKS_MAX && is_needed() {
            let status = self.status();
            match status.role {
                Role::Leader if status.voters.len() <= 1 => return,
                Role::Leader => match self.transfer_target(&status, worst, |_| true).await {
                    TransferTarget::Ready(peer) => match self.transfer_to(peer).await {
                        Ok(()) => return,
                        Err(error) => {
                            tracing::debug!(group = %self.id(), %error, "leadership transfer failed")
                        }
                    },
                    TransferTarget::Lagging => {}
                    TransferTarget::Unavailable => looks += 1,
                },
                // An election that began before this replica resigned ends soon.
                Role::Candidate => looks += 1,
                Role::Follower | Role::Learner | Role::Stopped => return,
            }
            tokio::time::sleep(Duration::from_millis(TRANSFER_PAUSE_MS)).await;
        }
    }
}
