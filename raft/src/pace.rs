//! Keeps the replicas that a process sends to other nodes from taking disk, network and cores away from requests.
//!
//! After each piece the sender rests for at least as long as the piece has taken. A busy receiver answers late, and so gets less.
//! Pieces of the log take turns, whatever their groups and receivers are. Besides, an operator can set a rate. All of this holds only
//! for new replicas: a voter that was away has to catch up soon.

use crate::limits::{LOG_COPY_REST_PERCENT, SNAPSHOT_COPY_REST_PERCENT};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// All copies of a process share it.
#[derive(Default, Debug)]
pub(crate) struct Pace {
    /// When all that was reserved is sent.
    free: Mutex<Option<Instant>>,
    turn: tokio::sync::Mutex<()>,
    /// The size of all appends that this process has sent and that are not answered yet.
    queued_bytes: AtomicU64,
}

/// Counts an append as unanswered until it is dropped.
pub(crate) struct QueuedAppend<'a> {
    pace: &'a Pace,
    bytes: u64,
    /// The size of this append and of those that were unanswered when it was sent.
    pub(crate) total_bytes: u64,
}

impl Drop for QueuedAppend<'_> {
    fn drop(&mut self) {
        self.pace.queued_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Pace {
    /// Notes an append to any member of any group. They all share the node's network link.
    pub(crate) fn enqueue(&self, bytes: u64) -> QueuedAppend<'_> {
        let total_bytes = self.queued_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        QueuedAppend { pace: self, bytes, total_bytes }
    }

    /// Waits until no other piece of a log is on its way to a new replica. The next one may go when the guard is dropped.
    pub(crate) async fn turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Adds bytes to what is on its way, and returns how long the sender waits before it sends them. No rate: 0.
    pub(crate) fn reserve(&self, now: Instant, bytes: usize, bytes_per_s: u64) -> Duration {
        if bytes_per_s == 0 {
            return Duration::ZERO;
        }
        let mut free = self.free.lock();
        let begins = free.filter(|free| *free > now).unwrap_or(now);
        *free = Some(begins + Duration::from_secs_f64(bytes as f64 / bytes_per_s as f64));
        begins - now
    }
}

/// How long a sender rests after a piece of a log that has taken so long.
pub(crate) fn rest_after_entries(took: Duration) -> Duration {
    took * LOG_COPY_REST_PERCENT / 100
}

/// The same for a piece of a snapshot. Several snapshots may be on their way at the same time.
pub(crate) fn rest_after_chunk(took: Duration) -> Duration {
    took * SNAPSHOT_COPY_REST_PERCENT / 100
}

/// The members of a group that have no vote yet, because their replicas are being made.
#[derive(Default, Debug)]
pub(crate) struct NewReplicas(Mutex<BTreeSet<u64>>);

impl NewReplicas {
    pub(crate) fn set(&self, members: BTreeSet<u64>) {
        *self.0.lock() = members;
    }

    pub(crate) fn contains(&self, member: u64) -> bool {
        self.0.lock().contains(&member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_share_one_rate() {
        let (pace, begun) = (Pace::default(), Instant::now());
        let waits: Vec<u128> = (0..4).map(|_| pace.reserve(begun, 500_000, 1_000_000).as_millis()).collect();
        assert_eq!(waits, [0, 500, 1_000, 1_500]);
        let later = begun + Duration::from_secs(10);
        assert_eq!(pace.reserve(later, 500_000, 1_000_000), Duration::ZERO, "an idle time is not made up for");
        assert_eq!(pace.reserve(later, 500_000, 0), Duration::ZERO, "without a rate nobody waits");
    }
}
