//! Changes the members of a group.
//!
//! ```text
//!  new member ─► learner ─► has applied nearly the whole log ─► voter, by joint consensus ─► members that are not wanted leave
//! ```
//!
//! A new member that never starts takes no quorum away, because it stays a learner. Nobody leaves before the new
//! members have caught up. The control leader repeats each change until the group has the wanted members, and every
//! call does what is possible by then.

use crate::error::GroupError;
use crate::fitness::Fitness;
use crate::group::RaftGroup;
use crate::leadership_transfer::TransferTarget;
use crate::limits::{CHANGE_PAUSE_MS, NEWCOMER_LAG_ENTRIES_MAX, PROPOSAL_WAIT_MS_MAX};
use crate::openraft_errors::{raft_error, write_error};
use crate::peer::Peer;
use crate::status::GroupStatus;
use futures::stream::{FuturesUnordered, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, ServerState};
use phoenixmldb_types::boxed;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The wanted learners that have received nearly the whole log.
fn replicated_learners(status: &GroupStatus, wanted: &BTreeSet<u64>) -> Vec<u64> {
    // However short the log is, a member that has confirmed nothing may not even have opened its replica.
    let has_log = |index: &u64| *index > 0 && status.last_index.saturating_sub(*index) <= NEWCOMER_LAG_ENTRIES_MAX;
    let learners = wanted.iter().copied().filter(|id| status.learners.contains_key(id));
    learners.filter(|id| status.matched.get(id).is_some_and(has_log)).collect()
}

/// The next voters; `None` if they cannot change yet. All voters stay until every wanted member has caught up. An even
/// number of voters tolerates no more failures than one voter less, so the last one waits.
fn next_voters(status: &GroupStatus, wanted: &BTreeSet<u64>, caught_up: &[u64]) -> Option<BTreeSet<u64>> {
    let ids = wanted.iter().copied().filter(|id| !status.voters.contains_key(id));
    let (ready, late): (Vec<u64>, Vec<u64>) = ids.partition(|id| caught_up.contains(id));
    if late.is_empty() {
        return (!status.voters.keys().eq(wanted)).then(|| wanted.clone());
    }
    let voters: BTreeSet<u64> = status.voters.keys().copied().chain(ready.iter().copied()).collect();
    (!ready.is_empty() && !voters.len().is_multiple_of(2)).then_some(voters)
}

/// Marks a change as running until it is dropped.
struct Changing<'a>(&'a AtomicBool);

impl Drop for Changing<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

impl RaftGroup {
    /// Changes the group towards these members, all of them voters, as far as possible now. Returns whether the group
    /// has agreed on exactly these members. A leader that has to leave transfers its leadership first.
    ///
    /// Errors: this replica does not lead, another change is running, or the others do not answer.
    #[boxed]
    pub async fn change_members(&self, wanted: &[Peer]) -> Result<bool, GroupError> {
        let Some(token) = self.leadership() else { return Err(GroupError::NotLeader { leader: self.leader() }) };
        let ids: BTreeSet<u64> = wanted.iter().map(|peer| peer.raft_id).collect();
        if self.is_joint() {
            self.finish_change().await?;
        }
        let status = self.status();
        let known =
            |peer: &&Peer| status.voters.contains_key(&peer.raft_id) || status.learners.contains_key(&peer.raft_id);
        for newcomer in wanted.iter().filter(|peer| !known(peer)) {
            self.add_learner(newcomer.clone()).await?;
        }
        let caught_up = self.caught_up_learners(&ids).await;
        let status = self.status();
        if let Some(voters) = next_voters(&status, &ids, &caught_up) {
            if !voters.contains(&self.own().raft_id) {
                return self.move_leadership(&status, &voters).await.map(|()| false);
            }
            // Joint consensus cannot be undone, and stops the group until a majority of the new voters responds.
            if !self.has_responding_majority(&voters).await {
                return Err(GroupError::Refused { reason: "no majority of the new voters is responding".to_owned() });
            }
            tracing::info!(group = %self.id(), from = status.voters.len(), to = voters.len(), "voters changed");
            self.change_voters(voters).await?;
        }
        let unwanted: BTreeSet<u64> = self.status().learners.into_keys().filter(|id| !ids.contains(id)).collect();
        if !unwanted.is_empty() {
            self.remove_learners(unwanted).await?;
        }
        let status = self.status();
        if self.is_joint() || !status.voters.keys().eq(&ids) || !status.learners.is_empty() {
            return Ok(false);
        }
        // The members that a leader sees may never be committed, and the next leader would undo them.
        self.settled(token).await;
        self.read_barrier().await?;
        Ok(self.leadership() == Some(token))
    }

    async fn has_responding_majority(&self, voters: &BTreeSet<u64>) -> bool {
        let others = voters.iter().filter(|id| **id != self.own().raft_id);
        let mut asked: FuturesUnordered<_> = others.map(|id| self.has_member_applied(*id, 0)).collect();
        // This replica is one of the voters.
        let mut needed = voters.len() / 2;
        while needed > 0
            && let Some(responds) = asked.next().await
        {
            needed -= usize::from(responds);
        }
        needed == 0
    }

    /// The wanted learners that have received and applied the log.
    async fn caught_up_learners(&self, wanted: &BTreeSet<u64>) -> Vec<u64> {
        let status = self.status();
        let committed = status.committed;
        let asked = replicated_learners(&status, wanted).into_iter().map(|id| async move {
            (planted::on(Bug::PromoteBeforeApplied) || self.has_member_applied(id, committed).await).then_some(id)
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// Adds a learner, which catches up in the background.
    #[boxed]
    pub async fn add_learner(&self, peer: Peer) -> Result<(), GroupError> {
        let added = self.raft().add_learner(peer.raft_id, peer, false).await;
        added.map(|_| ()).map_err(|error| raft_error(error, write_error))
    }

    /// Replaces the voters, by joint consensus unless the old and new majorities always overlap, and removes members that are no
    /// longer voters. The change goes on if the future is dropped.
    #[boxed]
    pub async fn change_voters(&self, voters: BTreeSet<u64>) -> Result<(), GroupError> {
        self.change(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    #[boxed]
    pub async fn remove_learners(&self, learners: BTreeSet<u64>) -> Result<(), GroupError> {
        self.change(ChangeMembers::RemoveNodes(learners)).await
    }

    /// Finishes a change of voters whose leader is gone.
    pub(crate) async fn finish_change(&self) -> Result<(), GroupError> {
        // Adding no voter starts only the second step of the unfinished change.
        self.change(ChangeMembers::AddVoterIds(BTreeSet::new())).await
    }

    /// Finishes a change of voters whose leader is gone, and tries again until that succeeds.
    pub(crate) async fn finish_abandoned_change(self) {
        while self.has_abandoned_change() {
            if self.finish_change().await.is_ok() {
                tracing::info!(group = %self.id(), "completed an interrupted membership change");
                return;
            }
            tokio::time::sleep(Duration::from_millis(CHANGE_PAUSE_MS)).await;
        }
    }

    /// Whether a change of voters has begun and not ended.
    fn is_joint(&self) -> bool {
        self.status().joint && !planted::on(Bug::ChangeByCaller)
    }

    /// Whether this replica leads a group with an unfinished change of voters that no task here works on.
    pub(crate) fn has_abandoned_change(&self) -> bool {
        let is_agreed = {
            let metrics = self.raft().metrics();
            let metrics = metrics.borrow_watched();
            // openraft accepts the next change only after the last one is committed.
            metrics.state == ServerState::Leader
                && !self.is_transferring(metrics.current_term)
                && *metrics.membership_config.log_id() <= metrics.local_committed
        };
        is_agreed && self.is_joint() && !self.changing().load(Ordering::Acquire)
    }

    /// Changes the members in a task of its own. For joint consensus, openraft proposes two changes, and stops between
    /// them if nobody waits, as when the caller has given up.
    async fn change(&self, change: ChangeMembers<u64, Peer>) -> Result<(), GroupError> {
        let group = self.clone();
        let changing = async move {
            if group.changing().swap(true, Ordering::AcqRel) {
                return Err(GroupError::Refused { reason: "a membership change is in progress".to_owned() });
            }
            let _changing = Changing(group.changing());
            // If it takes longer, `supervisor.rs` finishes the change on whichever replica leads then.
            let limit = Duration::from_millis(PROPOSAL_WAIT_MS_MAX);
            let changed = tokio::time::timeout(limit, group.raft().change_membership(change, false)).await;
            let changed = changed.map_err(|_| GroupError::Ambiguous)?;
            changed.map(|_| ()).map_err(|error| raft_error(error, write_error))
        };
        if planted::on(Bug::ChangeByCaller) {
            return changing.await;
        }
        let ended = || GroupError::Stopped { reason: "the process is stopping".to_owned() };
        tokio::spawn(changing).await.unwrap_or_else(|_| Err(ended()))
    }

    /// Transfers leadership to the one of these voters that has most of the log.
    async fn move_leadership(&self, status: &GroupStatus, voters: &BTreeSet<u64>) -> Result<(), GroupError> {
        let refused = |reason: &str| Err(GroupError::Refused { reason: reason.to_owned() });
        match self.transfer_target(status, Fitness::Recovered, |id| voters.contains(&id)).await {
            TransferTarget::Ready(target) => self.transfer_to(target).await,
            TransferTarget::Lagging => refused("the eligible successors must catch up first"),
            TransferTarget::Unavailable if voters.iter().any(|id| status.voters.contains_key(id)) => {
                refused("no eligible successor is responding")
            }
            // None of the present voters stays except this one, so the new members get their votes beside it first.
            TransferTarget::Unavailable => {
                self.change_voters(status.voters.keys().chain(voters).copied().collect()).await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(ids: &[u64]) -> Vec<Peer> {
        ids.iter().map(|id| Peer { raft_id: *id, ..Peer::default() }).collect()
    }

    fn status(voters: &[u64], learners: &[(u64, u64)]) -> GroupStatus {
        let by_id = |ids: &[u64]| peers(ids).into_iter().map(|peer| (peer.raft_id, peer)).collect();
        let ids: Vec<u64> = learners.iter().map(|(id, _)| *id).collect();
        let matched = learners.iter().copied().collect();
        GroupStatus {
            last_index: 1_000,
            voters: by_id(voters),
            learners: by_id(&ids),
            matched,
            ..GroupStatus::default()
        }
    }

    fn next(voters: &[u64], learners: &[(u64, u64)], wanted: &[u64]) -> Option<Vec<u64>> {
        let wanted = wanted.iter().copied().collect();
        let status = status(voters, learners);
        next_voters(&status, &wanted, &replicated_learners(&status, &wanted)).map(|ids| ids.into_iter().collect())
    }

    #[test]
    fn only_members_that_have_caught_up_get_a_vote() {
        assert_eq!(next(&[1], &[], &[1, 2]), None, "it does not follow yet");
        assert_eq!(next(&[1], &[(2, 700)], &[1, 2]), None, "it lacks 300 entries");
        assert_eq!(next(&[1], &[(2, 900)], &[1, 2]), Some(vec![1, 2]), "nobody else comes");
        assert_eq!(next(&[1], &[(2, 1_000), (3, 0)], &[1, 2, 3]), None, "two bear no loss");
        assert_eq!(next(&[1], &[(2, 1_000), (3, 950)], &[1, 2, 3]), Some(vec![1, 2, 3]));
        assert_eq!(next(&[1, 2], &[(3, 1_000), (4, 0)], &[1, 2, 3, 4]), Some(vec![1, 2, 3]));
        assert_eq!(next(&[1, 2, 3], &[], &[1, 2, 3]), None, "they vote");
    }

    #[test]
    fn no_voter_leaves_before_the_new_ones_have_caught_up() {
        assert_eq!(next(&[1, 2, 3], &[(4, 0)], &[1, 2, 4]), None);
        assert_eq!(next(&[1, 2, 3], &[(4, 1_000)], &[1, 2, 4]), Some(vec![1, 2, 4]), "in one step");
        assert_eq!(next(&[1, 2, 3], &[(4, 1_000), (5, 0)], &[1, 4, 5]), None, "four of them bear no more");
        assert_eq!(next(&[1, 2, 3], &[(4, 1_000)], &[1, 2, 3]), None, "he who comes is not wanted any more");
        assert_eq!(next(&[1, 2, 3], &[], &[1, 2]), Some(vec![1, 2]), "nobody comes");
    }
}
