//! Waits for what only the next heartbeats can show.

use crate::limits::HEARTBEAT_POLL_MS;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Repeats an observation until it is final or `wait_ms` have passed, and returns the last one.
pub(crate) async fn poll_heartbeats<T>(wait_ms: u64, observe: impl Fn() -> T, is_final: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + Duration::from_millis(wait_ms);
    loop {
        let observed = observe();
        if is_final(&observed) || Instant::now() >= deadline {
            return observed;
        }
        sleep(Duration::from_millis(HEARTBEAT_POLL_MS)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn polling_ends_with_the_first_final_observation_or_at_its_deadline() {
        for (final_after_polls, expected_polls) in [(0, 0), (3, 3), (10, 10), (11, 10)] {
            let start = Instant::now();
            let polls = || start.elapsed().as_millis() / u128::from(HEARTBEAT_POLL_MS);
            let last = poll_heartbeats(10 * HEARTBEAT_POLL_MS, polls, |polls| *polls >= final_after_polls).await;
            assert_eq!((last, polls()), (expected_polls, expected_polls));
        }
    }
}
