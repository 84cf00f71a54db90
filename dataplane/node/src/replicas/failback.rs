//! When the leadership of a shard goes back to its preferred replica, so that leaders stay spread after a failure.
//!
//! The first time it goes back at once. A preferred leader that loses the shard again soon is overloaded or has a bad
//! connection, and each change of leaders delays writes. So the delay doubles each time.

use crate::limits::{FAILBACK_DELAY_MS, FAILBACK_DELAY_MS_MAX, FAILBACK_QUIET_DELAYS_MAX};
use phoenixmldb_types::RaftId;
use std::time::Duration;
use tokio::time::Instant;

/// The failbacks of one shard, as seen by the node that leads it in place of the preferred replica.
#[derive(Clone, Debug, Default)]
pub(super) struct Failback {
    /// The replica that the delay applies to.
    preferred: Option<RaftId>,
    /// How long this node leads before it hands the shard back.
    delay: Duration,
    last_attempt: Option<Instant>,
    /// The term in which this node leads, and since when.
    leads: Option<(u64, Instant)>,
}

impl Failback {
    pub(super) fn is_for(&self, preferred: RaftId) -> bool {
        self.preferred == Some(preferred)
    }

    /// Whether this node, which leads in `term`, should hand the shard back now.
    pub(super) fn is_due(&mut self, term: u64, preferred: RaftId) -> bool {
        // A replica that an operator or the balancer has just chosen does not inherit the failures of another.
        if self.preferred != Some(preferred) {
            *self = Self { preferred: Some(preferred), ..Self::default() };
        }
        let now = Instant::now();
        let since = match self.leads {
            Some((led, since)) if led == term => since,
            Some(_) | None => {
                let quiet = self.delay * FAILBACK_QUIET_DELAYS_MAX;
                if self.last_attempt.is_none_or(|last| now - last > quiet) {
                    self.delay = Duration::ZERO;
                }
                self.leads = Some((term, now));
                now
            }
        };
        now - since >= self.delay
    }

    /// Call before an attempt to hand the shard back.
    pub(super) fn record_attempt(&mut self) {
        let (min, max) = (Duration::from_millis(FAILBACK_DELAY_MS), Duration::from_millis(FAILBACK_DELAY_MS_MAX));
        self.delay = (self.delay * 2).clamp(min, max);
        self.last_attempt = Some(Instant::now());
        self.leads = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_delay_doubles_and_starts_over_after_a_quiet_time() {
        let mut failback = Failback::default();
        let mut waited = Vec::new();
        for term in 1..=12 {
            let begun = Instant::now();
            while !failback.is_due(term, RaftId(1)) {
                tokio::time::advance(Duration::from_secs(1)).await;
            }
            waited.push(begun.elapsed().as_secs());
            failback.record_attempt();
        }
        assert_eq!(waited, [0, 5, 10, 20, 40, 80, 160, 300, 300, 300, 300, 300]);
        tokio::time::advance(Duration::from_secs(3_001)).await;
        assert!(failback.is_due(13, RaftId(1)), "the preferred leader has been quiet for long");
    }

    #[tokio::test(start_paused = true)]
    async fn a_newly_preferred_replica_takes_over_at_once() {
        let mut failback = Failback::default();
        assert!(failback.is_due(1, RaftId(1)));
        failback.record_attempt();
        assert!(!failback.is_due(2, RaftId(1)));
        assert!(failback.is_due(2, RaftId(2)));
    }
}
