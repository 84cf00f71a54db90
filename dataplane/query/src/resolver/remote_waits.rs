//! Notices that a query spends its time waiting for documents on other nodes.

use crate::limits::{SCOUTED_READS_MIN, SCOUTED_WAIT_MS_MIN, SCOUTED_WAIT_PART_MAX};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The round trips that a query has spent on documents without a replica here.
pub(crate) struct RemoteWaits {
    begun: Instant,
    reads: AtomicU32,
    excessive: Notify,
}

impl RemoteWaits {
    pub(crate) fn new() -> Self {
        Self { begun: Instant::now(), reads: AtomicU32::new(0), excessive: Notify::new() }
    }

    /// Counts only the network's share of the wait, so that an overloaded cluster does not get more work.
    pub(crate) fn record(&self, distance: Duration) {
        let reads = self.reads.fetch_add(1, Ordering::Relaxed).saturating_add(1);
        let waited = distance.saturating_mul(reads);
        if reads >= SCOUTED_READS_MIN
            && waited >= Duration::from_millis(SCOUTED_WAIT_MS_MIN).max(self.begun.elapsed() / SCOUTED_WAIT_PART_MAX)
        {
            self.excessive.notify_one();
        }
    }

    pub(crate) async fn until_excessive(&self) {
        self.excessive.notified().await;
    }
}
