//! Whether replicas keep up with applying their logs. Pure.
//!
//! Receiving a log is much faster than applying it, and a replica serves only what it has applied. A replica has to reach
//! a commit index that was reported earlier, so the delay between the heartbeats of two nodes never counts as lag.

use crate::limits::{APPLY_LAG_MS_MAX, CAUGHT_UP_ENTRIES, MOVE_SILENT_MS_MAX};
use phoenixmldb_proto::internal::GroupReport;
use std::time::Duration;

/// A replica as of one heartbeat.
#[derive(Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) at: Duration,
    pub(crate) applied: u64,
    /// The highest commit index that the replica or its leader has reported.
    pub(crate) committed: u64,
    pub(crate) has_leader: bool,
}

/// The progress of one replica through the committed entries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    /// A commit index that the replica has to apply, and when it was reported.
    target: u64,
    target_at: Duration,
    /// Since when the replica has not applied a target in time. `None`: it keeps up.
    behind_since: Option<Duration>,
    /// The replica has been up to date with a leader since it was opened.
    has_caught_up: bool,
    applied: u64,
    /// When the applied index last advanced.
    advanced_at: Duration,
}

impl Backlog {
    /// The first sample of a replica. A replica that `is_established` ran before this control leader heard from it, and
    /// is presumed to keep up; any other has yet to show that.
    pub(crate) fn first(sample: Sample, is_established: bool) -> Self {
        let Sample { at, applied, committed, has_leader } = sample;
        let is_current = committed.saturating_sub(applied) <= CAUGHT_UP_ENTRIES;
        Self {
            target: committed,
            target_at: at,
            behind_since: (!is_current && !is_established).then_some(at),
            has_caught_up: is_established || (is_current && has_leader),
            applied,
            advanced_at: at,
        }
    }

    /// The progress after another sample.
    pub(crate) fn next(self, sample: Sample) -> Self {
        let Sample { at, applied, committed, has_leader } = sample;
        if !self.has_caught_up && self.behind_since.is_none() {
            // Without a leader, it was not known how much there is to apply.
            return Self::first(sample, false);
        }
        let is_late = at.saturating_sub(self.target_at) > Duration::from_millis(APPLY_LAG_MS_MAX);
        let is_reached = applied >= self.target;
        let keeps_up = applied >= committed || (is_reached && !is_late);
        let next = Self {
            behind_since: self.behind_since.or(is_late.then_some(self.target_at)).filter(|_| !keeps_up),
            has_caught_up: self.has_caught_up || (keeps_up && has_leader),
            applied,
            advanced_at: if applied > self.applied { at } else { self.advanced_at },
            ..self
        };
        if is_reached || keeps_up { Self { target: committed, target_at: at, ..next } } else { next }
    }

    /// For how long the replica has not kept up. `None`: it keeps up.
    pub(crate) fn behind(&self, now: Duration) -> Option<Duration> {
        self.behind_since.map(|since| now.saturating_sub(since))
    }

    /// Whether the replica is behind, but is working through its log.
    pub(crate) fn is_advancing(&self, now: Duration) -> bool {
        self.behind_since.is_some() && now.saturating_sub(self.advanced_at) < Duration::from_millis(MOVE_SILENT_MS_MAX)
    }
}

/// How far a replica has applied the log, as of its leader's report. `received` is what the leader knows it to have, and
/// `own` is the replica's own report, which may be a heartbeat older or newer.
pub(crate) fn applied_position(leader: &GroupReport, received: u64, own: Option<&GroupReport>) -> u64 {
    let Some(own) = own else { return received };
    let unapplied = own.last_index.min(own.committed.max(leader.committed)).saturating_sub(own.applied);
    received.saturating_sub(unapplied).max(own.applied).min(received)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds, of 40, in which a replica is behind. `indexes(second)` is its commit index and its applied index.
    fn seconds_behind(is_established: bool, indexes: impl Fn(u64) -> (u64, u64)) -> Vec<u64> {
        let sample = |second| {
            let (committed, applied) = indexes(second);
            Sample { at: Duration::from_secs(second), applied, committed, has_leader: committed > 0 }
        };
        let mut backlog = Backlog::first(sample(0), is_established);
        let is_behind = |second: &u64| {
            if *second > 0 {
                backlog = backlog.next(sample(*second));
            }
            backlog.behind(Duration::from_secs(*second)).is_some()
        };
        (0..40).filter(is_behind).collect()
    }

    #[test]
    fn trailing_under_load_is_not_a_backlog() {
        let trailing = |second| (9_000 + second * 3_000, 4_000 + second * 3_000);
        assert_eq!(seconds_behind(true, trailing), [0; 0]);
        assert_eq!(seconds_behind(false, trailing), [0, 1], "a new replica has to reach one target first");
    }

    #[test]
    fn a_new_replica_is_behind_until_it_has_applied_its_log() {
        let applying = |second: u64| if second < 2 { (0, 0) } else { (300, (second * 10).min(300)) };
        assert_eq!(seconds_behind(false, applying), (2..30).collect::<Vec<_>>());
    }

    #[test]
    fn a_replica_that_stays_far_behind_does_not_flap() {
        assert_eq!(seconds_behind(true, |second| (100 + second * 10, second * 10)), (6..40).collect::<Vec<_>>());
    }

    #[test]
    fn the_age_of_a_report_is_not_lag() {
        let report =
            |last_index, applied| GroupReport { last_index, committed: last_index, applied, ..Default::default() };
        let leader = report(9_000, 9_000);
        assert_eq!(applied_position(&leader, 9_000, Some(&report(6_000, 5_990))), 8_990);
        assert_eq!(applied_position(&leader, 9_000, Some(&report(12_000, 11_000))), 9_000);
        assert_eq!(applied_position(&leader, 9_000, Some(&report(9_000, 40))), 40);
    }
}
