//! Decides what a node does about its memory use.
//!
//! ```text
//!  use of the limit:   70% shrink caches   78% admit no queries   85% cancel the largest requests   the rest is the reserve
//! ```
//!
//! Replication and the control plane have no accounts, so they are never refused anything. The reserve is theirs.

use crate::limits::{
    CACHE_REGROWTH_MS, CACHE_SHRUNK_PERCENT_MIN, CANCEL_MEMORY_PERCENT, CANCELED_BYTES_MIN, GOVERNOR_STEP_PERCENT,
    PAUSE_MEMORY_PERCENT, SHRINK_MEMORY_PERCENT, SIGNIFICANT_REQUESTS_PERCENT,
};
use std::time::Duration;
use tokio::time::Instant;

/// The memory of the process at one moment.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Reading {
    /// Resident memory that the kernel cannot drop.
    pub(super) used_bytes: u64,
    /// What requests have allocated, including what they have yet to touch.
    pub(super) requests_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Decision {
    /// Of their configured sizes.
    pub(super) cache_percent: u64,
    pub(super) is_short: bool,
    /// What requests have to give up.
    pub(super) excess_bytes: u64,
    pub(super) requests_bytes_max: u64,
    pub(super) wake_at_bytes: u64,
}

pub(super) struct Policy {
    limit_bytes: u64,
    cache_percent: u64,
    /// When the caches were last resized, or the use was last high.
    calm_since: Instant,
}

/// A request that might be canceled.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) bytes: u64,
    /// It has been canceled recently, and is about to free its memory.
    pub(super) is_ending: bool,
}

impl Policy {
    pub(super) const fn new(limit_bytes: u64, now: Instant) -> Self {
        Self { limit_bytes, cache_percent: 100, calm_since: now }
    }

    const fn part(&self, percent: u64) -> u64 {
        self.limit_bytes / 100 * percent
    }

    pub(super) const fn is_high(&self, reading: Reading) -> bool {
        reading.used_bytes > self.part(SHRINK_MEMORY_PERCENT)
    }

    /// Whether requests hold so much that stopping them helps. Otherwise a node whose own buffers are large would serve nothing.
    pub(super) const fn is_busy(&self, reading: Reading) -> bool {
        reading.requests_bytes > self.part(SIGNIFICANT_REQUESTS_PERCENT)
    }

    pub(super) fn decide(&mut self, reading: Reading, now: Instant) -> Decision {
        let Reading { used_bytes, requests_bytes } = reading;
        if self.is_high(reading) {
            self.cache_percent = (self.cache_percent / 2).max(CACHE_SHRUNK_PERCENT_MIN);
            self.calm_since = now;
        } else if now >= self.calm_since + Duration::from_millis(CACHE_REGROWTH_MS) {
            self.cache_percent = (self.cache_percent * 2).min(100);
            self.calm_since = now;
        }
        let is_busy = self.is_busy(reading);
        let is_short = is_busy && used_bytes > self.part(PAUSE_MEMORY_PERCENT);
        // Canceling only down to the threshold would repeat with every further allocation.
        let is_critical = is_busy && used_bytes > self.part(CANCEL_MEMORY_PERCENT);
        Decision {
            cache_percent: self.cache_percent,
            is_short,
            excess_bytes: if is_critical { used_bytes - self.part(PAUSE_MEMORY_PERCENT) } else { 0 },
            requests_bytes_max: (requests_bytes + self.part(CANCEL_MEMORY_PERCENT)).saturating_sub(used_bytes),
            wake_at_bytes: requests_bytes + self.part(GOVERNOR_STEP_PERCENT),
        }
    }
}

/// The positions of the requests to cancel among `candidates`, which are sorted from the largest.
pub(super) fn victims(candidates: &[Candidate], excess_bytes: u64) -> Vec<usize> {
    let mut freed: u64 = candidates.iter().filter(|request| request.is_ending).map(|request| request.bytes).sum();
    let running = candidates.iter().enumerate().filter(|(_, request)| !request.is_ending);
    let needed = running.take_while(|(_, request)| {
        let is_needed = freed < excess_bytes && request.bytes >= CANCELED_BYTES_MIN;
        freed += request.bytes;
        is_needed
    });
    needed.map(|(position, _)| position).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn reading(used_mib: u64, requests_mib: u64) -> Reading {
        Reading { used_bytes: used_mib * MIB, requests_bytes: requests_mib * MIB }
    }

    #[test]
    fn caches_shrink_first_then_admission_stops_then_requests_end() {
        let now = Instant::now();
        let mut policy = Policy::new(1_000 * MIB, now);
        let steps = [690, 710, 790, 860].map(|used_mib| {
            let decision = policy.decide(reading(used_mib, 400), now);
            (decision.cache_percent, decision.is_short, decision.excess_bytes / MIB, decision.requests_bytes_max / MIB)
        });
        assert_eq!(steps, [(100, false, 0, 560), (50, false, 0, 540), (25, true, 0, 460), (12, true, 80, 390)]);
    }

    #[test]
    fn requests_that_hold_little_are_not_blamed_for_a_full_node() {
        let now = Instant::now();
        let decision = Policy::new(1_000 * MIB, now).decide(reading(950, 5), now);
        assert_eq!((decision.is_short, decision.excess_bytes), (false, 0));
    }

    #[test]
    fn caches_grow_back_step_by_step() {
        let start = Instant::now();
        let mut policy = Policy::new(1_000 * MIB, start);
        (0..10).for_each(|_| _ = policy.decide(reading(800, 0), start));
        let step = Duration::from_millis(CACHE_REGROWTH_MS);
        let percents =
            [0, 1, 1, 2, 3, 4, 5].map(|steps| policy.decide(reading(300, 0), start + step * steps).cache_percent);
        assert_eq!(percents, [6, 12, 12, 24, 48, 96, 100]);
    }

    #[test]
    fn only_as_many_of_the_largest_requests_are_canceled_as_needed() {
        let request = |mib: u64, is_ending| Candidate { bytes: mib * MIB, is_ending };
        let all = [request(50, false), request(30, true), request(20, false), request(10, false), request(0, false)];
        let canceled = [0, 30, 31, 90, 500].map(|excess_mib| victims(&all, excess_mib * MIB));
        assert_eq!(canceled, [vec![], vec![], vec![0], vec![0, 2], vec![0, 2, 3]]);
    }
}
