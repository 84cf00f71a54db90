//! Whether the disk with the logs answers. A leader whose disk hangs goes on with the majority of the others, and bears no loss of
//! one of them. So others take over, and are preferred as leaders until its disk has been well for a while.
//!
//! A disk that is nearly full must not become full: a replica that cannot write stops. So its node leads nothing that others can
//! lead, and takes no more documents as a leader. Once half of the last room is gone, the disk is exhausted: the node accepts only
//! a small allowance of shard entries from others. That is enough to elect leaders and to finish what has begun, so nodes that are
//! full together still serve strong reads.

use crate::exclusion::Exclusion;
use crate::limits::{EXHAUSTED_DISK_ALLOWANCE_BYTES, LOG_WRITE_MS_MAX, SLOW_DISK_MS};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// What a leader knows about a member that is short of disk space, from the mildest state to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DiskState {
    /// The member is using its reserve, and still accepts entries.
    Full,
    /// The member accepts entries only while its allowance lasts.
    Exhausted,
    /// The member has rejected the next entries of this group.
    Rejecting,
}

#[derive(Debug)]
struct Stalls {
    /// The origin of the exclusion's times.
    started: Instant,
    exclusion: Exclusion,
}

impl Default for Stalls {
    fn default() -> Self {
        Self { started: Instant::now(), exclusion: Exclusion::default() }
    }
}

#[derive(Default, Debug)]
pub(crate) struct DiskHealth {
    stalls: Mutex<Stalls>,
    is_stalled: AtomicBool,
    /// The peers that have reported a stalled disk in their last answer to a probe.
    stalled_peers: Mutex<BTreeSet<u64>>,
    is_full: AtomicBool,
    takes_nothing: AtomicBool,
    /// The part of [`EXHAUSTED_DISK_ALLOWANCE_BYTES`] that has been used since the disk was last not full.
    allowance_used_bytes: AtomicUsize,
}

impl DiskHealth {
    /// Takes for how long the oldest unfinished disk operation has lasted, and returns whether that is too long.
    pub(crate) fn observe(&self, blocked_for: Duration) -> bool {
        let is_stalled = blocked_for > Duration::from_millis(LOG_WRITE_MS_MAX);
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
        if is_stalled {
            let mut stalls = self.stalls.lock();
            let now = stalls.started.elapsed();
            let first = Duration::from_millis(SLOW_DISK_MS);
            if stalls.exclusion.lasts(now) {
                stalls.exclusion.prolong(now, first);
            } else {
                stalls.exclusion.begin(now, first);
                let ms = blocked_for.as_millis();
                tracing::warn!(
                    "this node's disk has not responded for {ms} ms: transferring leadership of its groups to \
                     other nodes"
                );
            }
        }
        is_stalled
    }

    /// The last result of [`Self::observe`].
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Relaxed)
    }

    pub(crate) fn set_peer_stalled(&self, peer: u64, is_stalled: bool) {
        let mut peers = self.stalled_peers.lock();
        if is_stalled {
            peers.insert(peer);
        } else {
            peers.remove(&peer);
        }
    }

    pub(crate) fn is_peer_stalled(&self, peer: u64) -> bool {
        self.stalled_peers.lock().contains(&peer)
    }

    /// Says whether there is too little room for more documents, and too little for entries of others.
    pub(crate) fn set_full(&self, is_full: bool, takes_nothing: bool) {
        self.is_full.store(is_full, Ordering::Relaxed);
        self.takes_nothing.store(takes_nothing, Ordering::Relaxed);
        if !is_full {
            self.allowance_used_bytes.store(0, Ordering::Relaxed);
        }
    }

    /// Whether there is space for this many bytes of shard commands. On an exhausted disk they count against the allowance.
    pub(crate) fn admits(&self, bytes: usize) -> bool {
        let charge = |used: usize| used.checked_add(bytes).filter(|used| *used <= EXHAUSTED_DISK_ALLOWANCE_BYTES);
        !self.takes_nothing()
            || self.allowance_used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, charge).is_ok()
    }

    pub(crate) fn takes_nothing(&self) -> bool {
        self.takes_nothing.load(Ordering::Relaxed)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Whether an operation has lately taken too long.
    pub(crate) fn was_slow(&self) -> bool {
        let stalls = self.stalls.lock();
        stalls.exclusion.lasts(stalls.started.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_disk_admits_entries_until_its_allowance_is_used() {
        let disk = DiskHealth::default();
        disk.set_full(true, false);
        assert!(disk.admits(2 * EXHAUSTED_DISK_ALLOWANCE_BYTES));
        disk.set_full(true, true);
        assert!(!disk.admits(EXHAUSTED_DISK_ALLOWANCE_BYTES + 1));
        assert!(disk.admits(EXHAUSTED_DISK_ALLOWANCE_BYTES) && !disk.admits(1));
        assert!(disk.admits(0), "the first entry of a new leader has no command");
        disk.set_full(false, false);
        disk.set_full(true, true);
        assert!(disk.admits(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_disk_counts_as_slow_for_a_while_and_longer_after_a_relapse() {
        let disk = DiskHealth::default();
        assert!(!disk.observe(Duration::from_millis(LOG_WRITE_MS_MAX)) && !disk.was_slow());
        assert!(disk.observe(Duration::from_millis(LOG_WRITE_MS_MAX + 1)) && disk.was_slow());
        assert!(!disk.observe(Duration::ZERO) && disk.was_slow(), "the next write may take as long");
        tokio::time::advance(Duration::from_millis(SLOW_DISK_MS)).await;
        assert!(!disk.was_slow());
        assert!(disk.observe(Duration::from_millis(LOG_WRITE_MS_MAX + 1)));
        for is_slow in [true, false] {
            tokio::time::advance(Duration::from_millis(SLOW_DISK_MS)).await;
            assert_eq!(disk.was_slow(), is_slow);
        }
    }
}
