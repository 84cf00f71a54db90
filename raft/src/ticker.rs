//! The timer that the periodic work of a process shares.
//!
//! Waking a thread costs more than most periodic work. All periods therefore count from one moment, so that tasks whose
//! periods divide each other wake together. If that moment is taken from the time of day, the heartbeats of other nodes
//! arrive in the same wakeup too. Nothing but efficiency depends on it.

use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// A multiple of all common periods, in milliseconds.
const ALIGNED_PERIOD_MS: u64 = 6_000;

#[derive(Clone, Copy, Debug)]
pub struct Ticker {
    epoch: Instant,
}

impl Ticker {
    #[must_use]
    pub fn start() -> Self {
        Self { epoch: Instant::now() }
    }

    /// A ticker whose periods end together with those on other machines. `wall_ms` is the time of day.
    #[must_use]
    pub fn aligned(wall_ms: u64) -> Self {
        let now = Instant::now();
        Self { epoch: now.checked_sub(Duration::from_millis(wall_ms % ALIGNED_PERIOD_MS)).unwrap_or(now) }
    }

    /// The next end of a period, which is at most `period_ms` away.
    #[must_use]
    pub fn next(self, period_ms: u64) -> Instant {
        let elapsed_ms = u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or_default();
        self.epoch + Duration::from_millis((elapsed_ms + 1).next_multiple_of(period_ms.max(1)))
    }

    /// Waits for the next end of a period.
    pub fn tick(self, period_ms: u64) -> Sleep {
        sleep_until(self.next(period_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nodes_that_started_at_different_times_tick_together() {
        let first = Ticker::aligned(1_000_013);
        tokio::time::sleep(Duration::from_millis(7_321)).await;
        let second = Ticker::aligned(1_000_013 + 7_321);
        assert!([50, 200, 300, 2_000].into_iter().all(|period_ms| first.next(period_ms) == second.next(period_ms)));
    }

    #[tokio::test(start_paused = true)]
    async fn tasks_wake_together_whenever_they_began_to_wait() {
        let ticker = Ticker::start();
        let wakes = async |after_ms: u64, period_ms: u64| {
            tokio::time::sleep(Duration::from_millis(after_ms)).await;
            ticker.tick(period_ms).await;
            ticker.epoch.elapsed().as_millis()
        };
        assert_eq!(tokio::join!(wakes(0, 200), wakes(130, 100), wakes(199, 50), wakes(200, 200)), (200, 200, 200, 400));
    }
}
