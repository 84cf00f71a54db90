//! A clock that stands still while the Raft runtime of this process does not run.
//!
//! A process that was suspended, or got no time on a busy machine, could hear nobody meanwhile. That is no fault of its
//! leaders, so this time must not count against them. When the process runs again, they have the full election timeout,
//! and the messages that wait in its sockets are read.

use crate::limits::TICK_MS;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How late a tick may be before the clock stops.
const LATENESS_COUNTED_MAX: Duration = Duration::from_millis(TICK_MS);

/// Its time begins at 0 when the groups of the process are created.
#[derive(Debug)]
pub(crate) struct RuntimeClock(Mutex<State>);

#[derive(Debug)]
struct State {
    /// The clock at the last tick.
    time: Duration,
    at: Instant,
    /// The most that counts until the next tick.
    counted_max: Duration,
    /// A simulation pretends that the process does not run.
    is_paused: bool,
}

impl Default for RuntimeClock {
    fn default() -> Self {
        Self(Mutex::new(State {
            time: Duration::ZERO,
            at: Instant::now(),
            counted_max: 2 * LATENESS_COUNTED_MAX,
            is_paused: false,
        }))
    }
}

impl RuntimeClock {
    pub(crate) fn now(&self) -> Duration {
        let state = self.0.lock();
        state.time + state.at.elapsed().min(state.counted_max)
    }

    /// Says that the runtime runs. One of its tasks calls this again after `pause`.
    pub(crate) fn tick(&self, pause: Duration) {
        let mut state = self.0.lock();
        if state.is_paused {
            return;
        }
        let since = state.at.elapsed();
        let counted = since.min(state.counted_max);
        state.time += counted;
        state.counted_max = pause + LATENESS_COUNTED_MAX;
        state.at += since;
    }

    #[cfg(feature = "testing")]
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.0.lock().is_paused = is_paused;
    }

    /// Time since the last tick.
    pub(crate) fn stalled_for(&self) -> Duration {
        self.0.lock().at.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_the_whole_process_counts_as_two_ticks() {
        let own = RuntimeClock::default();
        let tick = Duration::from_millis(TICK_MS);
        for _ in 0..10 {
            tokio::time::advance(tick).await;
            own.tick(tick);
        }
        assert_eq!(own.now(), tick * 10);
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!((own.now(), own.stalled_for()), (tick * 12, Duration::from_secs(60)));
        own.tick(tick);
        assert_eq!((own.now(), own.stalled_for()), (tick * 12, Duration::ZERO));
    }
}
