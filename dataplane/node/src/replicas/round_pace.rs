//! Decides how long writes wait for a fuller round. Pure: callers pass the durations.
//!
//! Waiting pays only while rounds are slowed by load, because fewer and fuller rounds then take less work. It does not if
//! they are slow because of distance or a slow disk. The fastest of the recent rounds shows that part of their duration.

use crate::limits::{
    PACED_ROUNDS_MAX, ROUND_FILL_PERCENT, ROUND_LINGER_MS_MAX, ROUND_WAIT_MS_MAX, ROUND_WAIT_MS_MIN, TYPICAL_ROUNDS_MAX,
};
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Default)]
pub(super) struct RoundPace {
    /// For each recent round, the time until its first write was decided. A slow shard hardly affects that.
    durations: VecDeque<Duration>,
    /// For each recent round, its writes and those that had arrived by its end.
    writers: VecDeque<usize>,
}

/// A round starts when it has this many writes, or after the limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Linger {
    pub(super) writes: usize,
    pub(super) limit: Duration,
}

fn push_bounded<T>(values: &mut VecDeque<T>, value: T, length_max: usize) {
    if values.len() == length_max {
        values.pop_front();
    }
    values.push_back(value);
}

fn median<T: Ord + Copy + Default>(values: impl Iterator<Item = T>) -> T {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

impl RoundPace {
    pub(super) fn record_duration(&mut self, duration: Duration) {
        push_bounded(&mut self.durations, duration, PACED_ROUNDS_MAX);
    }

    pub(super) fn record_writers(&mut self, writers: usize) {
        push_bounded(&mut self.writers, writers, TYPICAL_ROUNDS_MAX);
    }

    /// Notes that a round has waited without a single write arriving.
    pub(super) fn forget_writers(&mut self) {
        self.writers.clear();
    }

    fn typical(&self) -> Duration {
        median(self.durations.iter().rev().take(TYPICAL_ROUNDS_MAX).copied())
    }

    /// The part of a typical round's duration that is caused by load.
    fn queueing(&self) -> Duration {
        self.typical().saturating_sub(self.durations.iter().min().copied().unwrap_or_default())
    }

    /// How long a round may hold up the next one. Few rounds queue for three times as long as the typical one.
    pub(super) fn wait_max(&self) -> Duration {
        (Duration::from_millis(ROUND_WAIT_MS_MIN) + 3 * self.queueing()).min(Duration::from_millis(ROUND_WAIT_MS_MAX))
    }

    /// What the next round waits for before it starts; `None` if it starts at once.
    pub(super) fn linger(&self) -> Option<Linger> {
        let writes = median(self.writers.iter().copied()) * ROUND_FILL_PERCENT / 100;
        if writes <= 1 {
            return None;
        }
        let limit = self.typical().min(2 * self.queueing()).min(Duration::from_millis(ROUND_LINGER_MS_MAX));
        // Timers cannot wait for less than a millisecond.
        (limit.as_millis() > 0).then_some(Linger { writes, limit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node whose fastest round has taken `fastest_us`, and whose recent ones have taken `typical_us`.
    fn paced(fastest_us: u64, typical_us: u64, writers: usize) -> RoundPace {
        let mut pace = RoundPace::default();
        pace.record_duration(Duration::from_micros(fastest_us));
        for _ in 0..TYPICAL_ROUNDS_MAX {
            pace.record_duration(Duration::from_micros(typical_us));
            pace.record_writers(writers);
        }
        pace
    }

    fn waits(pace: &RoundPace) -> (u128, Option<(usize, u128)>) {
        (pace.wait_max().as_millis(), pace.linger().map(|linger| (linger.writes, linger.limit.as_millis())))
    }

    #[test]
    fn rounds_wait_only_if_load_has_slowed_them() {
        assert_eq!(waits(&RoundPace::default()), (10, None));
        assert_eq!(waits(&paced(2_000, 3_000, 1)), (13, None), "a single writer");
        assert_eq!(waits(&paced(300, 600, 20)), (10, None), "a fast machine");
        assert_eq!(waits(&paced(60_000, 60_300, 20)), (10, None), "distant replicas");
        assert_eq!(waits(&paced(2_000, 6_000, 20)), (22, Some((18, 6))));
        assert_eq!(waits(&paced(2_000, 500_000, 100)), (100, Some((90, 10))));
    }

    #[test]
    fn waiting_ends_with_the_load_and_ignores_one_slow_round() {
        let mut pace = paced(2_000, 2_000, 20);
        pace.record_duration(Duration::from_secs(3));
        assert_eq!(waits(&pace), (10, None));
        let mut pace = paced(2_000, 6_000, 20);
        pace.forget_writers();
        assert_eq!(pace.linger(), None);
    }
}
