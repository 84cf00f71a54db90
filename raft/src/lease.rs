//! Leader leases: when a leader may serve strong reads without asking its voters. Pure: callers pass the time.
//!
//! ```text
//!  leader   sends a heartbeat ├────────── lease: 80 ms ──────────┤
//!  voter         receives it ├──────────── promise: 100 ms ────────────┤   neither votes nor campaigns
//! ```
//!
//! Sending precedes receiving, so a lease ends before the promises that it rests on, as long as the rates of the clocks
//! differ by less than 20%. Until then, no majority can elect another leader. With longer election timeouts, both last longer.
//!
//! Times come from a [`LeaseClock`], which keeps running while the process is paused.

use crate::limits::{LEASE_MS, PROMISE_MS, PROMISE_MS_MAX};
use crate::quorum::is_majority;
use crate::renewal::{Renewal, RenewedTime};
use parking_lot::Mutex;
use phoenixmldb_types::planted::{self, Bug};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Returns the time since a fixed moment. It must count the time for which the process or the machine is suspended.
pub type LeaseClock = Arc<dyn Fn() -> Duration + Send + Sync>;

/// The promises that one replica has given as a voter, and has received as a leader.
#[derive(Debug)]
pub(crate) struct Lease(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    promised_until: RenewedTime,
    /// Votes that may be granted, but are not on the disk yet.
    pending_votes: usize,
    /// Leaders of earlier terms get no promise, because this replica may have voted against them.
    promised_term_min: u64,
    /// The term of `received`.
    term: u64,
    /// By member: until when its last promise can be relied on.
    received: BTreeMap<u64, RenewedTime>,
    /// The last term for which the lease was given up.
    surrendered_term: u64,
}

impl State {
    /// Whether this replica may be helping to elect a successor to the leader of `term`.
    fn is_voting_against(&self, term: u64) -> bool {
        (self.pending_votes > 0 || term < self.promised_term_min) && !planted::on(Bug::PromiseWhileVoting)
    }
}

/// A vote that is being decided, for another replica or for this one. While it exists, the replica gives no promise and
/// holds no lease. Afterwards that remains so for all terms before that of the vote, which may not be stored yet.
pub(crate) struct Ballot<'a> {
    lease: &'a Lease,
    term: u64,
}

impl Ballot<'_> {
    /// Notes the term that the replica has after the decision. A ballot that is dropped instead counts as cast.
    pub(crate) fn decided(mut self, term: u64) {
        self.term = term;
        drop(self);
    }
}

impl Drop for Ballot<'_> {
    fn drop(&mut self) {
        let mut state = self.lease.0.lock();
        state.pending_votes -= 1;
        state.promised_term_min = state.promised_term_min.max(self.term);
    }
}

/// The length of a promise, which the voter chooses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Promise {
    pub(crate) length_ms: u64,
}

impl Promise {
    /// Needs no mark in the log: every node assumes after a restart that it has given one.
    pub(crate) const SHORTEST: Self = Self { length_ms: PROMISE_MS };
    pub(crate) const LONGEST: Self = Self { length_ms: PROMISE_MS_MAX };

    pub(crate) fn end(self, given: Duration) -> Duration {
        given + Duration::from_millis(self.length_ms)
    }

    /// Until when a leader relies on it, if it answers a heartbeat that was sent at `sent`.
    pub(crate) fn lease_end(self, sent: Duration) -> Duration {
        let trusted_ms = if planted::on(Bug::LeaseWithoutMargin) { PROMISE_MS } else { LEASE_MS };
        sent + Duration::from_millis(self.length_ms.min(PROMISE_MS_MAX) * trusted_ms / PROMISE_MS)
    }
}

impl Lease {
    /// Promises are not stored, so a replica that has ever followed a leader assumes that it gave one just before `now`.
    pub(crate) fn open(now: Duration, assumed: Option<Promise>) -> Self {
        let assumed = assumed.filter(|_| !planted::on(Bug::VoteAfterRestart));
        let promised_until = RenewedTime::new(assumed.map_or(Duration::ZERO, |promise| promise.end(now)));
        Self(Mutex::new(State { promised_until, ..State::default() }))
    }

    /// Gives a promise to the leader of `term`, if possible. It counts only if the stored vote is of that term
    /// afterwards.
    pub(crate) fn promise(&self, until: Duration, term: u64, renewal: Option<&Arc<Renewal>>) -> bool {
        let mut state = self.0.lock();
        if state.is_voting_against(term) {
            return false;
        }
        state.promised_until.advance(until, renewal);
        true
    }

    /// From now on, repeated heartbeats extend no promise of this replica.
    pub(crate) fn revoke_renewal(&self) {
        self.0.lock().promised_until.revoke();
    }

    pub(crate) fn is_promised(&self, now: Duration) -> bool {
        now < self.0.lock().promised_until.get()
    }

    /// Begins a vote in `term`, unless a promise forbids it. A transfer overrides promises: its leader has surrendered the
    /// lease.
    pub(crate) fn begin_vote(&self, now: Duration, term: u64, is_transfer: bool) -> Option<Ballot<'_>> {
        let mut state = self.0.lock();
        // First, so that no repeated heartbeat extends the promise between the check and the vote.
        state.promised_until.revoke();
        if now < state.promised_until.get() && !is_transfer {
            return None;
        }
        state.pending_votes += 1;
        Some(Ballot { lease: self, term })
    }

    /// Records the promise with which a member has answered a heartbeat of `term`.
    pub(crate) fn receive(&self, term: u64, member: u64, lease_end: Duration, renewal: Option<&Arc<Renewal>>) {
        let mut state = self.0.lock();
        if term > state.term {
            state.term = term;
            state.received.clear();
        }
        if term == state.term {
            state.received.entry(member).or_default().advance(lease_end, renewal);
        }
    }

    /// Gives up the lease for the rest of `term`.
    pub(crate) fn surrender(&self, term: u64) {
        let mut state = self.0.lock();
        state.surrendered_term = state.surrendered_term.max(term);
    }

    /// Whether a majority of every set of voters is still bound to this replica, `own`, as the leader of `term`. It
    /// counts only if the stored vote is still of that term afterwards.
    pub(crate) fn is_held(&self, now: Duration, term: u64, own: u64, sets: &[BTreeSet<u64>]) -> bool {
        let state = self.0.lock();
        let is_bound = |id: &u64| *id == own || state.received.get(id).is_some_and(|end| now < end.get());
        let is_surrendered = term <= state.surrendered_term && !planted::on(Bug::ReadAfterTransfer);
        state.term == term && !is_surrendered && !state.is_voting_against(term) && is_majority(sets, is_bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn three() -> [BTreeSet<u64>; 1] {
        [BTreeSet::from([1, 2, 3])]
    }

    #[test]
    fn a_lease_needs_a_majority_and_ends_before_its_promises() {
        let lease = Lease::open(at(0), None);
        assert!(!lease.is_held(at(0), 5, 1, &three()));
        lease.receive(5, 2, Promise::SHORTEST.lease_end(at(1_000)), None);
        assert!(lease.is_held(at(1_079), 5, 1, &three()));
        assert!(!lease.is_held(at(1_080), 5, 1, &three()));
        assert!(!lease.is_held(at(1_010), 6, 1, &three()), "promises belong to a term");
    }

    #[test]
    fn during_a_membership_change_both_majorities_must_promise() {
        let lease = Lease::open(at(0), None);
        let joint = [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 4, 5])];
        lease.receive(5, 2, Promise::SHORTEST.lease_end(at(0)), None);
        assert!(!lease.is_held(at(10), 5, 1, &joint));
        lease.receive(5, 4, Promise::SHORTEST.lease_end(at(0)), None);
        assert!(lease.is_held(at(10), 5, 1, &joint));
    }

    #[test]
    fn a_promise_forbids_votes_but_not_a_transfer() {
        let lease = Lease::open(at(0), None);
        assert!(lease.promise(at(1_100), 5, None));
        assert!(lease.begin_vote(at(1_099), 6, false).is_none());
        assert!(lease.begin_vote(at(1_099), 6, true).is_some());
        assert!(lease.begin_vote(at(1_100), 6, false).is_some());
    }

    #[test]
    fn a_restarted_voter_keeps_the_promise_that_it_may_have_given() {
        assert!(Lease::open(at(500), Some(Promise::SHORTEST)).begin_vote(at(599), 6, false).is_none());
        assert!(Lease::open(at(500), Some(Promise::SHORTEST)).begin_vote(at(600), 6, false).is_some());
        assert!(Lease::open(at(500), None).begin_vote(at(500), 6, false).is_some());
    }

    #[test]
    fn a_replica_that_is_voting_gives_no_promise_and_holds_no_lease() {
        let lease = Lease::open(at(0), None);
        lease.receive(5, 2, Promise::SHORTEST.lease_end(at(0)), None);
        let ballot = lease.begin_vote(at(0), 6, false);
        assert!(!lease.promise(at(0), 5, None) && !lease.is_held(at(0), 5, 1, &three()));
        ballot.unwrap().decided(5);
        assert!(lease.is_held(at(0), 5, 1, &three()), "the vote was refused");
        drop(lease.begin_vote(at(0), 6, false));
        assert!(!lease.is_held(at(0), 5, 1, &three()), "the vote may still be cast");
        assert!(!lease.promise(at(0), 5, None) && lease.promise(at(0), 6, None));
    }

    #[test]
    fn a_renewed_promise_binds_and_a_vote_ends_its_renewal() {
        let lease = Lease::open(at(0), None);
        let renewal = Arc::<Renewal>::default();
        assert!(lease.promise(at(0), 5, Some(&renewal)) && renewal.renew(Promise::SHORTEST.end(at(500))));
        assert!(lease.is_promised(at(599)));
        assert!(lease.begin_vote(at(600), 6, false).is_some());
        assert!(!renewal.renew(Promise::SHORTEST.end(at(601))) && !lease.is_promised(at(601)));
    }

    #[test]
    fn a_surrendered_lease_is_not_renewed_in_its_term() {
        let lease = Lease::open(at(0), None);
        lease.surrender(5);
        lease.receive(5, 2, Promise::SHORTEST.lease_end(at(0)), None);
        assert!(!lease.is_held(at(0), 5, 1, &three()));
        lease.receive(6, 2, Promise::SHORTEST.lease_end(at(0)), None);
        assert!(lease.is_held(at(0), 6, 1, &three()));
    }
}
