//! When a replica last heard its leader, and when a leader last heard its followers. Elections and strong reads depend
//! on it.
//!
//! All times are of the runtime clock, which stands still while this process cannot run: `runtime_clock.rs`.

use crate::disk_health::DiskState;
use crate::quorum::is_majority;
use crate::rejection::Rejection;
use crate::renewal::{Renewal, RenewedTime};
use crate::runtime_clock::RuntimeClock;
use crate::transport::TransportError;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: u64,
}

/// The last contact of one replica with the other members of its group.
#[derive(Debug)]
pub(crate) struct LastContact {
    time: Arc<RuntimeClock>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The leader whose appends this replica accepts; `None` before the first one, and after a vote for somebody else.
    follows: Option<Leadership>,
    /// When the leader was last heard. Until the first time, when the group was opened here.
    heard: RenewedTime,
    /// For each member, when the request was sent that it answered last.
    answered: BTreeMap<u64, RenewedTime>,
    /// The members that are short of disk space.
    disks: BTreeMap<u64, DiskState>,
    /// The members that have reported a lost log since it was last checked.
    lost_logs: BTreeSet<u64>,
    /// The members to which an empty append has failed, each with the time of that failure.
    lost_notices: BTreeMap<u64, Duration>,
}

impl State {
    fn follow(&mut self, leadership: Option<Leadership>) {
        if std::mem::replace(&mut self.follows, leadership) != leadership {
            self.heard.revoke();
        }
    }
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl LastContact {
    pub(crate) fn new(time: Arc<RuntimeClock>) -> Self {
        let (follows, heard, answered) = (None, RenewedTime::new(time.now()), BTreeMap::new());
        let (disks, lost_logs, lost_notices) = Default::default();
        let state = State { follows, heard, answered, disks, lost_logs, lost_notices };
        Self { time, state: Mutex::new(state) }
    }

    pub(crate) fn now(&self) -> Duration {
        self.time.now()
    }

    /// Notes an accepted append. From then on heartbeats of this leader count.
    pub(crate) fn follow_leader(&self, by: Leadership) {
        let now = self.time.now();
        let mut state = self.state.lock();
        state.follow(Some(by));
        state.heard.advance(now, None);
    }

    /// Notes a heartbeat. Returns whether this replica follows its sender; others do not count.
    pub(crate) fn heartbeat_from(&self, from: Leadership, now: Duration, renewal: Option<&Arc<Renewal>>) -> bool {
        let mut state = self.state.lock();
        let follows = state.follows == Some(from);
        if follows {
            state.heard.advance(now, renewal);
        }
        follows
    }

    /// Stops following leaders of earlier terms, because this replica takes part in an election of `term`.
    pub(crate) fn unfollow_before(&self, term: u64) {
        let mut state = self.state.lock();
        let follows = state.follows.filter(|follows| follows.term >= term);
        state.follow(follows);
    }

    /// Makes the leader send a full heartbeat, because this replica may answer differently now.
    pub(crate) fn revoke_renewal(&self) {
        self.state.lock().heard.revoke();
    }

    /// Starts the time without a leader anew, for a group that begins now.
    pub(crate) fn reset(&self) {
        let now = self.time.now();
        self.state.lock().heard.advance(now, None);
    }

    /// Milliseconds since the leader was heard, or since the group was opened here.
    pub(crate) fn leader_silent_ms(&self) -> u64 {
        let now = self.time.now();
        ms(now.saturating_sub(self.state.lock().heard.get()))
    }

    /// When the leader was last heard; `None` if this replica follows none.
    pub(crate) fn heard_leader_at(&self) -> Option<Duration> {
        let state = self.state.lock();
        state.follows.map(|_| state.heard.get())
    }

    pub(crate) fn heard_leader_within(&self, within_ms: u64) -> bool {
        self.state.lock().follows.is_some() && self.leader_silent_ms() < within_ms
    }

    /// Notes an answer to a request that was sent at `sent`.
    pub(crate) fn answered(&self, member: u64, sent: Duration, renewal: Option<&Arc<Renewal>>) {
        self.state.lock().answered.entry(member).or_default().advance(sent, renewal);
    }

    /// Notes the state that a member reports in its answer to a heartbeat. `None`: it has enough space.
    pub(crate) fn disk_reported(&self, member: u64, reported: Option<DiskState>) {
        let mut state = self.state.lock();
        let is_rejecting = state.disks.get(&member) == Some(&DiskState::Rejecting);
        match reported {
            // The report covers the whole node, so it cannot tell whether this group's entries fit the allowance.
            Some(DiskState::Exhausted) if is_rejecting => {}
            Some(reported) => drop(state.disks.insert(member, reported)),
            None => drop(state.disks.remove(&member)),
        }
    }

    /// Notes a failed request, if the member has rejected it because its disk is full or its log is lost.
    pub(crate) fn request_failed(&self, member: u64, error: &TransportError) {
        let TransportError::Refused { reason, .. } = error else { return };
        if *reason == Rejection::DiskFull {
            self.state.lock().disks.insert(member, DiskState::Rejecting);
        } else if *reason == Rejection::LogLost {
            self.state.lock().lost_logs.insert(member);
        }
    }

    pub(crate) fn take_lost_logs(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.state.lock().lost_logs)
    }

    /// Notes that a member may have missed the commit index.
    pub(crate) fn notice_failed(&self, member: u64) {
        self.state.lock().lost_notices.insert(member, self.time.now());
    }

    /// Whether such a member has answered since. It then counts as told.
    pub(crate) fn take_due_notice(&self) -> bool {
        let State { lost_notices, answered, .. } = &mut *self.state.lock();
        let has_answered =
            |member: &u64, failed: &mut Duration| answered.get(member).is_some_and(|sent| sent.get() > *failed);
        lost_notices.extract_if(.., has_answered).count() > 0
    }

    /// Notes that a member has accepted entries or a snapshot.
    pub(crate) fn data_accepted(&self, member: u64) {
        self.state.lock().disks.retain(|id, disk| *id != member || *disk != DiskState::Rejecting);
    }

    /// The members whose disks are in this state or a worse one.
    pub(crate) fn members_with_disk(&self, at_least: DiskState) -> BTreeSet<u64> {
        let state = self.state.lock();
        state.disks.iter().filter(|(_, disk)| **disk >= at_least).map(|(member, _)| *member).collect()
    }

    /// For each member, milliseconds since the request was sent that it answered last. Members that never answered are
    /// left out.
    pub(crate) fn answered_ms(&self) -> BTreeMap<u64, u64> {
        let now = self.time.now();
        let state = self.state.lock();
        state.answered.iter().map(|(member, sent)| (*member, ms(now.saturating_sub(sent.get())))).collect()
    }

    /// Milliseconds since the requests were sent that a majority answered last; `None` if no majority ever did.
    pub(crate) fn quorum_age_ms(&self, own: u64, voters: &[BTreeSet<u64>]) -> Option<u64> {
        self.quorum_age_at(self.time.now(), own, voters)
    }

    pub(crate) fn quorum_age_at(&self, now: Duration, own: u64, voters: &[BTreeSet<u64>]) -> Option<u64> {
        let state = self.state.lock();
        let sent = |id: &u64| if *id == own { Some(now) } else { state.answered.get(id).map(RenewedTime::get) };
        let since = |at: &Duration| is_majority(voters, |id| sent(id).is_some_and(|sent| sent >= *at));
        voters.iter().flatten().filter_map(sent).filter(since).max().map(|at| ms(now.saturating_sub(at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::TICK_MS;

    async fn pass(contact: &LastContact, pause_ms: u64) {
        for _ in 0..pause_ms / TICK_MS {
            tokio::time::advance(Duration::from_millis(TICK_MS)).await;
            contact.time.tick(Duration::from_millis(TICK_MS));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_counts_from_the_last_contact_or_the_opening() {
        let contact = LastContact::new(Arc::default());
        let [first, second] = [(5, 1), (6, 2)].map(|(term, leader)| Leadership { term, leader });
        pass(&contact, 300).await;
        assert_eq!((contact.leader_silent_ms(), contact.heard_leader_within(1_000)), (300, false));
        assert!(!contact.heartbeat_from(first, contact.now(), None), "it has accepted nothing of it yet");
        contact.follow_leader(first);
        pass(&contact, 40).await;
        assert_eq!(
            (contact.leader_silent_ms(), contact.heard_leader_within(100), contact.heard_leader_within(40)),
            (40, true, false)
        );
        assert!(
            contact.heartbeat_from(first, contact.now(), None) && !contact.heartbeat_from(second, contact.now(), None)
        );
        assert_eq!(contact.leader_silent_ms(), 0);
        contact.unfollow_before(5);
        assert!(contact.heartbeat_from(first, contact.now(), None), "it was elected with that vote");
        contact.unfollow_before(6);
        assert!(!contact.heartbeat_from(first, contact.now(), None) && !contact.heard_leader_within(1_000));
    }

    #[tokio::test(start_paused = true)]
    async fn the_quorum_age_is_that_of_the_newest_majority_of_answers() {
        let contact = LastContact::new(Arc::default());
        let sets = |sets: &[&[u64]]| sets.iter().map(|set| set.iter().copied().collect()).collect::<Vec<BTreeSet<_>>>();
        let three = sets(&[&[1, 2, 3]]);
        assert_eq!(contact.quorum_age_ms(1, &sets(&[&[1]])), Some(0), "it is one by itself");
        assert_eq!(contact.quorum_age_ms(1, &three), None);
        contact.answered(2, contact.now(), None);
        pass(&contact, 100).await;
        contact.answered(3, contact.now(), None);
        pass(&contact, 20).await;
        assert_eq!(contact.quorum_age_ms(1, &three), Some(20));
        assert_eq!(
            contact.quorum_age_ms(1, &sets(&[&[1, 2, 3], &[1, 2]])),
            Some(120),
            "both before and after a change"
        );
        assert_eq!(contact.quorum_age_ms(1, &sets(&[&[1, 2, 3, 4, 5]])), Some(120));
        assert_eq!(contact.quorum_age_ms(1, &sets(&[&[2, 3, 4]])), Some(120), "a leader that is to go has no vote");
        assert_eq!(contact.quorum_age_ms(1, &sets(&[&[1, 4, 5]])), None);
        contact.answered(2, Duration::ZERO, None);
        assert_eq!(contact.answered_ms(), [(2, 120), (3, 20)].into(), "a late answer to an old message is no news");
    }
}
