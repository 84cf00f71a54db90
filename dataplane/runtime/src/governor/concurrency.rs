//! Adapts the number of running queries to what the node can afford.
//!
//! Queries share the runtimes with replication, timestamps and pings. If too many run, their queue forms there instead of at
//! admission, and a busy node looks like a dead one. So places open gradually, and close while the runtimes lag or memory is short.

use crate::admission::QueryAdmission;
use crate::limits::{
    CONCURRENCY_ROUND_MS, MEMORY_RECOVERY_MS, MEMORY_RECOVERY_STEP_MS, RUNNING_QUERIES_PER_CORE_MAX,
    RUNNING_QUERIES_PER_CORE_MIN, RUNTIME_LAG_MS_MAX,
};
use phoenixmldb_memory::ledger;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

#[derive(Clone, Copy, Default)]
struct Observation {
    /// How long a task took to pass through both runtimes.
    lag: Duration,
    lacks_memory: bool,
    running: usize,
    waiting: usize,
}

/// Additive increase, multiplicative decrease.
struct Window {
    cores: usize,
    places: usize,
    /// Until then it grows slowly, because a query needs much longer to fill memory than to occupy a runtime.
    recovers_until: Instant,
    grows_at: Instant,
}

impl Window {
    const fn new(cores: usize, now: Instant) -> Self {
        Self { cores, places: cores * RUNNING_QUERIES_PER_CORE_MIN, recovers_until: now, grows_at: now }
    }

    const fn places_min(&self) -> usize {
        self.cores * RUNNING_QUERIES_PER_CORE_MIN
    }

    fn adjust(&mut self, seen: Observation, now: Instant) {
        if seen.lacks_memory {
            self.recovers_until = now + Duration::from_millis(MEMORY_RECOVERY_MS);
        }
        let places = if seen.lacks_memory || seen.lag > Duration::from_millis(RUNTIME_LAG_MS_MAX) {
            self.places / 2
        } else if seen.waiting > 0 && seen.running >= self.places && now >= self.grows_at {
            if now < self.recovers_until {
                self.grows_at = now + Duration::from_millis(MEMORY_RECOVERY_STEP_MS);
            }
            self.places + self.cores
        } else {
            // Unused places close, so that the next crowd is not admitted all at once.
            self.places - usize::from(2 * seen.running < self.places)
        };
        self.places = places.clamp(self.places_min(), self.cores * RUNNING_QUERIES_PER_CORE_MAX);
    }
}

/// Never returns. Run it on the runtime that serves clients; `peers` is the one that serves other nodes.
pub(super) async fn regulate(admission: QueryAdmission, cores: usize, peers: Handle) {
    let mut window = Window::new(cores, Instant::now());
    admission.set_open_places(window.places);
    loop {
        if window.places == window.places_min() && admission.status().waiting == 0 {
            admission.until_queued().await;
        }
        let begun = Instant::now();
        // A new task may pass those that are ready, but one that yields queues behind them.
        drop(peers.spawn(tokio::task::yield_now()).await);
        tokio::task::yield_now().await;
        let queue = admission.status();
        let seen = Observation {
            lag: begun.elapsed(),
            lacks_memory: ledger::is_short(),
            running: queue.running,
            waiting: queue.waiting,
        };
        window.adjust(seen, Instant::now());
        admission.set_open_places(window.places);
        tokio::time::sleep(Duration::from_millis(CONCURRENCY_ROUND_MS)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CROWD: Observation = Observation { lag: Duration::ZERO, lacks_memory: false, running: 64, waiting: 100 };

    /// The places of a node with two cores after each phase, which lasts for so many milliseconds.
    fn places_after<const N: usize>(phases: [(Observation, u64); N]) -> [usize; N] {
        let mut now = Instant::now();
        let mut window = Window::new(2, now);
        phases.map(|(seen, duration_ms)| {
            for _ in 0..duration_ms / CONCURRENCY_ROUND_MS {
                window.adjust(seen, now);
                now += Duration::from_millis(CONCURRENCY_ROUND_MS);
            }
            window.places
        })
    }

    #[test]
    fn places_open_gradually_for_a_crowd_and_close_after_it() {
        let served = Observation { waiting: 0, ..CROWD };
        let phases = [(CROWD, 10), (CROWD, 300), (served, 1_000), (Observation::default(), 1_000)];
        assert_eq!(places_after(phases), [10, 64, 64, 8]);
    }

    #[test]
    fn a_lagging_runtime_closes_places_but_never_all() {
        let lagging = Observation { lag: Duration::from_millis(RUNTIME_LAG_MS_MAX + 1), ..CROWD };
        assert_eq!(places_after([(CROWD, 300), (lagging, 10), (lagging, 1_000), (CROWD, 300)]), [64, 32, 8, 64]);
    }

    #[test]
    fn places_reopen_slowly_after_a_lack_of_memory() {
        let short = Observation { lacks_memory: true, ..CROWD };
        assert_eq!(
            places_after([(CROWD, 300), (short, 100), (CROWD, 2_000), (CROWD, MEMORY_RECOVERY_MS)]),
            [64, 8, 16, 64]
        );
    }
}
