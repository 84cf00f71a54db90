//! The pauses between the attempts of whatever meets conflicts: single writes, transactions and the batches of bulk updates.

use crate::limits::{CONFLICT_MS_MAX, CONFLICT_PAUSE_MS_MAX, CONFLICT_PAUSE_MS_MIN, CONFLICT_TIME_PERCENT};
use std::time::Duration;
use tokio::time::Instant;

pub struct ConflictBackoff {
    give_up_at: Instant,
    pauses: u32,
}

impl ConflictBackoff {
    /// For a write whose caller waits until `deadline`. The last part of the time is left for storing the answer "given
    /// up".
    pub fn new(deadline: Instant) -> Self {
        let now = Instant::now();
        let left = deadline.saturating_duration_since(now);
        let for_attempts = (left * CONFLICT_TIME_PERCENT / 100).min(Duration::from_millis(CONFLICT_MS_MAX));
        Self::until(now + for_attempts)
    }

    #[must_use]
    pub const fn until(give_up_at: Instant) -> Self {
        Self { give_up_at, pauses: 0 }
    }

    pub(crate) const fn has_paused(&self) -> bool {
        self.pauses > 0
    }

    /// Pauses before the next attempt. Returns false at once when it is time to give up. Cancel safe.
    pub async fn pause(&mut self) -> bool {
        self.pause_as(0).await
    }

    /// The same for one of several rivals that may have the same deadline.
    pub async fn pause_as(&mut self, rival: u32) -> bool {
        let left = self.give_up_at.saturating_duration_since(Instant::now());
        let pause = pause(self.pauses, left.subsec_nanos() ^ rival);
        if pause >= left {
            return false;
        }
        self.pauses += 1;
        tokio::time::sleep(pause).await;
        true
    }
}

/// The pause after a conflict. `seed` differs between writers, so that they do not meet again.
fn pause(attempt: u32, seed: u32) -> Duration {
    let ms = (CONFLICT_PAUSE_MS_MIN << attempt.min(16)).min(CONFLICT_PAUSE_MS_MAX);
    // Knuth, TAOCP vol. 3, 6.4: the golden ratio spreads neighbouring seeds over the whole range.
    let spread = (u64::from(seed).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) % (ms * 1_000);
    Duration::from_micros(ms * 500 + spread)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_within_their_bounds_and_differ() {
        for attempt in [0, 3, 40] {
            let mean = f64::from(1 << attempt.min(16)) * CONFLICT_PAUSE_MS_MIN as f64;
            let mean = mean.min(CONFLICT_PAUSE_MS_MAX as f64);
            let pauses: Vec<f64> = (0..100).map(|seed| pause(attempt, seed * 1_000).as_secs_f64() * 1_000.0).collect();
            assert!(pauses.iter().all(|pause| (mean / 2.0..=mean * 1.5).contains(pause)), "{attempt}: {pauses:?}");
            assert!(pauses.windows(2).all(|pair| pair[0] != pair[1]), "{attempt}: {pauses:?}");
        }
    }

    /// How long a write with so much time is attempted again, in milliseconds.
    async fn attempts_ms(limit_ms: u64) -> u128 {
        let started = Instant::now();
        let mut backoff = ConflictBackoff::new(started + Duration::from_millis(limit_ms));
        while backoff.pause().await {}
        started.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_end_in_time_for_the_answer() {
        for (limit_ms, least, most) in [(0, 0, 0), (20, 0, 16), (1_000, 375, 751), (60_000, 9_625, 10_001)] {
            let attempts_ms = attempts_ms(limit_ms).await;
            assert!((least..=most).contains(&attempts_ms), "{attempts_ms} ms of {limit_ms}");
        }
    }
}
