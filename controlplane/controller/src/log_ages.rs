//! When a group's log reached which index, so that replication lag can be expressed as a time. Pure.

use crate::limits::LOG_SAMPLES_MAX;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
struct Sample {
    last_index: u64,
    at: Duration,
}

/// Samples of the leader's last log index, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogAges(VecDeque<Sample>);

impl LogAges {
    /// Records the leader's last index. Samples up to `replicated`, which every replica has, are no longer needed.
    pub(crate) fn record(&mut self, last_index: u64, replicated: u64, at: Duration) {
        // A new leader may have a shorter log.
        self.0.retain(|sample| sample.last_index > replicated && sample.last_index <= last_index);
        if self.0.back().is_none_or(|newest| newest.last_index < last_index) {
            self.0.push_back(Sample { last_index, at });
        }
        if self.0.len() > LOG_SAMPLES_MAX {
            // Halving the resolution keeps the oldest sample, which gives the lag of the slowest replica.
            self.0 = self.0.iter().copied().step_by(2).collect();
        }
    }

    /// The age, at the time `at`, of the oldest entry after `matched`.
    pub(crate) fn lag(&self, matched: u64, at: Duration) -> Duration {
        let oldest = self.0.iter().find(|sample| sample.last_index > matched);
        oldest.map_or(Duration::ZERO, |sample| at.saturating_sub(sample.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_lag_stays_exact_with_a_limited_number_of_samples() {
        let mut ages = LogAges::default();
        for second in 1..=1_000 {
            ages.record(second * 10, 50, Duration::from_secs(second));
        }
        let now = Duration::from_secs(1_000);
        assert!(ages.0.len() <= LOG_SAMPLES_MAX);
        assert_eq!(ages.lag(50, now), Duration::from_secs(994));
        assert_eq!(ages.lag(10_000, now), Duration::ZERO);
    }
}
