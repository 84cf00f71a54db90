//! Makes the calls of a transaction idempotent: each numbered call changes the transaction once, however many copies
//! arrive, and in whatever order.
//!
//! ```text
//!  client   put #1 ─┬─ connection lost ──────────────────────► arrives last: #1 is below 2, nothing changes
//!                   └─ repeated ─► done     put #2, below 2 ─► done
//! ```
//!
//! Calls may overlap, so a call says nothing about the calls with smaller numbers. Instead each call carries the number
//! below which the client has all answers, as in the sessions of the shards.

use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_shard::limits::SESSION_OUTCOMES_MAX;
use phoenixmldb_types::SessionId;
use std::collections::BTreeMap;

/// The calls of one client.
#[derive(Clone, Debug, Default)]
struct ClientCalls {
    /// The client has the answers of all calls below this number.
    answered_below: u64,
    /// Calls from `answered_below` on that are done, with their fingerprints.
    done: BTreeMap<u64, Option<u64>>,
}

/// The calls of a transaction by client. One client may hand a transaction on to another.
#[derive(Clone, Debug, Default)]
pub struct Calls(BTreeMap<SessionId, ClientCalls>);

impl Calls {
    /// Whether an earlier copy of the call was done. Always false for a call without a number.
    ///
    /// Errors: the client already has the answer of this call, so this is a late copy; or a different call had the number.
    pub fn is_done(&mut self, stamp: Option<SessionStamp>) -> Result<bool, CoordinatorError> {
        let Some(stamp) = stamp else { return Ok(false) };
        let SessionStamp { session, sequence, acknowledged_below, .. } = stamp;
        let calls = self.0.entry(session).or_default();
        let bound = sequence.saturating_sub(SESSION_OUTCOMES_MAX);
        let below = calls.answered_below.max(acknowledged_below.min(sequence)).max(bound);
        if below > calls.answered_below {
            calls.answered_below = below;
            calls.done = calls.done.split_off(&below);
        }
        match calls.done.get(&sequence) {
            _ if sequence < below => Err(CoordinatorError::OutcomeForgotten),
            Some(fingerprint) if stamp.differs_from(*fingerprint) => Err(CoordinatorError::WriteIdReused),
            done => Ok(done.is_some()),
        }
    }

    pub fn mark_done(&mut self, stamp: Option<SessionStamp>) {
        if let Some(stamp) = stamp {
            self.0.entry(stamp.session).or_default().done.insert(stamp.sequence, stamp.fingerprint);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(sequence: u64, acknowledged_below: u64) -> Option<SessionStamp> {
        Some(SessionStamp::new(SessionId(7), sequence, acknowledged_below))
    }

    #[test]
    fn a_late_copy_of_a_call_changes_nothing() {
        let mut calls = Calls::default();
        assert!(!calls.is_done(call(1, 1)).unwrap());
        calls.mark_done(call(1, 1));
        assert!(calls.is_done(call(1, 1)).unwrap(), "a repeated call is done already");
        assert!(!calls.is_done(call(2, 2)).unwrap());
        assert!(matches!(calls.is_done(call(1, 1)), Err(CoordinatorError::OutcomeForgotten)));
        // Call 3 never arrived before its client gave it up.
        assert!(!calls.is_done(call(4, 4)).unwrap());
        assert!(matches!(calls.is_done(call(3, 3)), Err(CoordinatorError::OutcomeForgotten)));
    }

    #[test]
    fn overlapping_calls_are_all_done() {
        let mut calls = Calls::default();
        for sequence in [3, 1, 2] {
            assert!(!calls.is_done(call(sequence, 1)).unwrap(), "{sequence}");
            calls.mark_done(call(sequence, 1));
        }
        assert!([1, 2, 3].into_iter().all(|sequence| calls.is_done(call(sequence, 1)).unwrap()));
    }

    #[test]
    fn each_client_has_its_own_numbers() {
        let mut calls = Calls::default();
        calls.mark_done(call(1, 1));
        let other = SessionStamp::new(SessionId(8), 1, 1);
        assert!(!calls.is_done(Some(other)).unwrap());
        calls.mark_done(None);
        assert!(!calls.is_done(None).unwrap(), "a call without a number is always new");
    }
}
