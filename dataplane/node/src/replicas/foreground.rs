//! Keeps bulk work from queueing in front of short requests in the logs of this node's shards.
//!
//! All shards share the threads that replicate and apply, and entries cannot overtake each other there. So while short requests
//! arrive, bulk work is proposed in small portions. Otherwise it is not held back at all.

use crate::limits::{BULK_WAIT_MS_MAX, BULK_WINDOW_BYTES, FOREGROUND_MS};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

pub(crate) struct Foreground {
    origin: Instant,
    /// Counted from `origin`, because an instant cannot be atomic.
    active_until_ms: AtomicU64,
    window: Semaphore,
}

impl Default for Foreground {
    fn default() -> Self {
        let window = Semaphore::new(BULK_WINDOW_BYTES as usize);
        Self { origin: Instant::now(), active_until_ms: AtomicU64::new(0), window }
    }
}

impl Foreground {
    fn now_ms(&self) -> u64 {
        self.origin.elapsed().as_millis() as u64
    }

    /// Notes a read or a small write.
    pub(crate) fn note_request(&self) {
        let until_ms = self.now_ms() + FOREGROUND_MS;
        // Most requests only read the value, which keeps it in the caches of all cores.
        if self.active_until_ms.load(Ordering::Relaxed) < until_ms {
            self.active_until_ms.store(until_ms, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.now_ms() < self.active_until_ms.load(Ordering::Relaxed)
    }

    /// Waits until a bulk write of this size may be proposed. Hold the result until it has been applied.
    pub(crate) async fn admit_bulk(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        if !self.is_active() {
            return None;
        }
        let share = self.window.acquire_many(bytes.min(BULK_WINDOW_BYTES.into()) as u32);
        // A shard that cannot commit must not stop the imports into the others.
        tokio::time::timeout(Duration::from_millis(BULK_WAIT_MS_MAX), share).await.ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bulk_writes_take_turns_only_beside_short_requests() {
        let foreground = Foreground::default();
        let waited_ms = async || {
            let begun = Instant::now();
            let _first = foreground.admit_bulk(u64::MAX).await;
            let _second = foreground.admit_bulk(1).await;
            begun.elapsed().as_millis() as u64
        };
        assert_eq!(waited_ms().await, 0);
        foreground.note_request();
        assert_eq!(waited_ms().await, BULK_WAIT_MS_MAX);
        assert_eq!(waited_ms().await, 0, "the requests have stopped");
    }
}
