//! What a replica knows of its group: who leads, who are the members, and how far the log is.

pub use crate::disk_health::DiskState;
use crate::error::GroupError;
use crate::group::RaftGroup;
use crate::limits::{TRANSFER_ASK_MS, TRANSFER_LAG_ENTRIES_MAX};
use crate::peer::Peer;
use crate::quorum::is_majority;
use crate::role_watch::RoleWatch;
use crate::type_config::C;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The role of a replica in its group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Role {
    /// Serves writes and strong reads.
    Leader,
    #[default]
    Follower,
    Candidate,
    /// Receives the log, and has no vote.
    Learner,
    Stopped,
}

impl Role {
    /// The name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
            Self::Stopped => "stopped",
        }
    }
}

/// The group as this replica sees it.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct GroupStatus {
    pub term: u64,
    pub role: Role,
    pub leader: Option<Peer>,
    /// Index of the last entry in the log of this replica; 0 if it is empty.
    pub last_index: u64,
    /// The commit index, as far as this replica knows it.
    pub committed: u64,
    /// The last index that this replica has applied.
    pub applied: u64,
    /// Index of the last snapshot.
    pub snapshot: u64,
    /// The log is purged up to this index.
    pub purged: u64,
    /// The voters by Raft identity. During a change these are the old and the new ones.
    pub voters: BTreeMap<u64, Peer>,
    /// The voters that the group is known to have agreed on. During a change these are the old ones, until its last step is
    /// committed: before that, a new voter cannot make up for the loss of an old one.
    pub agreed_voters: BTreeSet<u64>,
    /// Whether a change of voters is running. Until it ends, a decision needs a majority of the old and of the new
    /// voters.
    pub joint: bool,
    pub learners: BTreeMap<u64, Peer>,
    /// On the leader: the last index that each member is known to have.
    pub matched: BTreeMap<u64, u64>,
    /// On the leader: for each member, milliseconds since the request was sent that it answered last. Members that
    /// never answered are left out.
    pub answered_ms: BTreeMap<u64, u64>,
    /// On the leader: milliseconds since the requests were sent that a majority answered last.
    pub quorum_age_ms: Option<u64>,
    /// Milliseconds since the last contact: of a leader with a majority, of others with their leader. Before the first
    /// contact it counts from the opening of the group.
    pub silent_ms: u64,
}

impl GroupStatus {
    /// On the leader: whether a member has the whole log, or is responsive and only a few entries behind. Under steady
    /// writes, even a healthy member is rarely seen with the last entry.
    #[must_use]
    pub fn keeps_up(&self, member: u64) -> bool {
        let Some(lag) = self.matched.get(&member).map(|index| self.last_index.saturating_sub(*index)) else {
            return false;
        };
        let is_responsive = self.answered_ms.get(&member).is_some_and(|ms| *ms <= TRANSFER_ASK_MS);
        lag == 0 || lag <= TRANSFER_LAG_ENTRIES_MAX && is_responsive
    }

    /// Whether a change of voters has begun, and its last step is not committed yet. That is a little longer than [`Self::joint`].
    #[must_use]
    pub fn is_changing_voters(&self) -> bool {
        self.joint || !self.voters.keys().eq(&self.agreed_voters)
    }
}

impl RaftGroup {
    /// Whether the last contact is so old that an election should have followed. This is after two election timeouts. A
    /// new replica that is no member yet is not cut off.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.silent_ms() > self.timing().election_timeout_max_ms * 2 && self.has_members()
    }

    /// Whether this replica is a learner that hears from its leader. It may be replaying the log from its beginning.
    #[must_use]
    pub fn is_joining(&self) -> bool {
        let is_learner = self.server_metrics().borrow_watched().state == ServerState::Learner;
        is_learner && !self.is_cut_off()
    }

    /// Whether this replica has missed enough heartbeats for an election to begin. This precedes [`Self::is_cut_off`].
    #[must_use]
    pub fn misses_heartbeats(&self) -> bool {
        !self.has_leader() && self.has_members()
    }

    /// On the leader: whether the disk of any member is nearly full.
    #[must_use]
    pub fn has_full_member(&self) -> bool {
        self.is_disk_full() || !self.contact().members_with_disk(DiskState::Full).is_empty()
    }

    /// On the leader: the names of the voters whose disks are in this state or a worse one, if the other responding voters
    /// are not a majority without them. Otherwise empty.
    #[must_use]
    pub fn blocking_disks(&self, at_least: DiskState) -> Vec<String> {
        let short = self.contact().members_with_disk(at_least);
        if short.is_empty() || self.leadership().is_none() {
            return Vec::new();
        }
        let answered_ms = self.contact().answered_ms();
        let silence_ms_max = self.timing().election_timeout_max_ms * 2;
        let responds = |id: &u64| answered_ms.get(id).is_some_and(|ms| *ms <= silence_ms_max);
        let members = self.raft().server_metrics().borrow_watched().membership_config.clone();
        let sets = members.get_joint_config();
        if is_majority(sets, |id| *id == self.own().raft_id || (responds(id) && !short.contains(id))) {
            return Vec::new();
        }
        // A voter that has stopped responding is missing for another reason than its disk.
        let blocks = |id: &u64| short.contains(id) && responds(id) && sets.iter().any(|voters| voters.contains(id));
        let mut names: Vec<String> =
            members.nodes().filter(|(id, _)| blocks(id)).map(|(_, peer)| peer.name.clone()).collect();
        names.sort();
        names
    }

    /// Whether the group has been initialized, as far as this replica knows.
    #[must_use]
    pub fn has_members(&self) -> bool {
        !self.raft_metrics().borrow_watched().membership_config.get_joint_config().iter().all(BTreeSet::is_empty)
    }

    /// The same as [`GroupStatus::silent_ms`], but cheaper.
    #[must_use]
    pub fn silent_ms(&self) -> u64 {
        let metrics = self.server_metrics().borrow_watched();
        let voters = (metrics.state == ServerState::Leader).then(|| metrics.membership_config.get_joint_config());
        let quorum_age_ms = voters.and_then(|voters| self.contact().quorum_age_ms(self.own().raft_id, voters));
        quorum_age_ms.unwrap_or_else(|| self.contact().leader_silent_ms())
    }

    /// The error is for a leader that is cut off: it could commit nothing.
    pub(crate) fn reaches_quorum(&self) -> Result<(), GroupError> {
        if self.is_cut_off() && self.leadership().is_some() { Err(GroupError::NoQuorum) } else { Ok(()) }
    }

    /// Waits until the entries up to `index` are applied here. Cancel safe.
    pub async fn wait_applied(&self, index: u64, limit: Duration) -> Result<(), GroupError> {
        let wait = self.raft().wait(Some(limit));
        let ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        wait.applied_index_at_least(Some(index), "applied")
            .await
            .map(|_| ())
            .map_err(|_| GroupError::Timeout { what: "applying the log", ms })
    }

    #[must_use]
    pub fn status(&self) -> GroupStatus {
        let metrics = self.raft().metrics().borrow_watched().clone();
        let index = |log: Option<openraft::type_config::alias::LogIdOf<C>>| log.map_or(0, |log| log.index);
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let nodes = |voting: bool| {
            let chosen = membership.nodes().filter(|(id, _)| voters.contains(id) == voting);
            chosen.map(|(id, peer)| (*id, peer.clone())).collect::<BTreeMap<_, _>>()
        };
        let role = match metrics.state {
            ServerState::Leader => Role::Leader,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Learner => Role::Learner,
            ServerState::Shutdown => Role::Stopped,
        };
        let agreed = metrics.committed_membership_config.get_joint_config();
        let matched = metrics.replication.unwrap_or_default();
        let (contact, leads) = (self.contact(), role == Role::Leader);
        let quorum_age_ms = || contact.quorum_age_ms(self.own().raft_id, membership.get_joint_config());
        GroupStatus {
            silent_ms: self.silent_ms(),
            term: metrics.current_term,
            role,
            leader: metrics.current_leader.and_then(|id| membership.get_node(&id).cloned()),
            last_index: metrics.last_log_index.unwrap_or(0),
            committed: index(metrics.local_committed),
            applied: index(metrics.last_applied),
            snapshot: index(metrics.snapshot),
            purged: index(metrics.purged),
            voters: nodes(true),
            agreed_voters: agreed.first().cloned().unwrap_or_default(),
            joint: membership.get_joint_config().len() > 1,
            learners: nodes(false),
            matched: matched.into_iter().map(|(id, log)| (id, log.map_or(0, |log| log.index))).collect(),
            answered_ms: if leads { contact.answered_ms() } else { BTreeMap::new() },
            quorum_age_ms: leads.then(quorum_age_ms).flatten(),
        }
    }

    pub(crate) fn member(&self, id: u64) -> Option<Peer> {
        let metrics = self.raft().metrics();
        metrics.borrow_watched().membership_config.membership().get_node(&id).cloned()
    }

    /// The leader, if this replica knows one.
    #[must_use]
    pub fn leader(&self) -> Option<Peer> {
        let metrics = self.raft_metrics().borrow_watched();
        metrics.membership_config.membership().get_node(&metrics.current_leader?).cloned()
    }

    /// Waits until the role, the leader or the members change, for `limit` at most. A change just before the call may be missed,
    /// so `limit` should be short. A group that has stopped does not change. Cancel safe.
    pub async fn changed(&self, limit: Duration) {
        let mut role = RoleWatch::new(self.raft().server_metrics());
        let change = async {
            if !role.changed().await {
                std::future::pending::<()>().await;
            }
        };
        drop(tokio::time::timeout(limit, change).await);
    }

    pub async fn wait_leader(&self, limit: Duration) -> Option<Peer> {
        let deadline = tokio::time::Instant::now() + limit;
        loop {
            if let Some(leader) = self.leader() {
                return Some(leader);
            }
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            if left.is_zero() {
                return None;
            }
            self.changed(left.min(Duration::from_millis(20))).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_keeps_up_if_it_has_everything_or_is_close_and_responsive() {
        let keeps_up = |lag: u64, answered_ms: u64| {
            let matched = BTreeMap::from([(2, 1_000 - lag)]);
            let answered_ms = BTreeMap::from([(2, answered_ms)]);
            GroupStatus { last_index: 1_000, matched, answered_ms, ..GroupStatus::default() }.keeps_up(2)
        };
        assert!(keeps_up(0, 60_000), "an idle shard exchanges no entries");
        assert!(keeps_up(3, 10));
        assert!(!keeps_up(3, TRANSFER_ASK_MS + 1));
        assert!(!keeps_up(TRANSFER_LAG_ENTRIES_MAX + 1, 10));
        assert!(!GroupStatus::default().keeps_up(2));
    }
}
