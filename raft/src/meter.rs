//! Counts what groups do, and measures how long it takes.
//!
//! Recording costs a few relaxed atomic additions, so it can be done anywhere. Other crates turn the numbers into
//! metrics: this one knows no metrics library.

use crate::peer::Peer;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds of the histograms' buckets, in microseconds: from a fast fsync to a write that stalls elections.
pub const LATENCY_BOUNDS_US: [u64; 16] = [
    50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000, 2_000_000,
    5_000_000,
];

/// One bucket for each bound, and one beyond the last.
pub const BUCKETS: usize = LATENCY_BOUNDS_US.len() + 1;

/// Counts durations in the buckets of [`LATENCY_BOUNDS_US`].
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; BUCKETS],
    sum_us: AtomicU64,
    max_us: AtomicU64,
}

/// A histogram as it was at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Latencies {
    /// Durations per bucket, not cumulative; the last one counts those beyond the last bound.
    pub counts: [u64; BUCKETS],
    pub sum_us: u64,
    pub max_us: u64,
}

impl Histogram {
    pub fn record(&self, duration: Duration) {
        let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let bucket = LATENCY_BOUNDS_US.partition_point(|bound| *bound < us);
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(us, Ordering::Relaxed);
        self.max_us.fetch_max(us, Ordering::Relaxed);
    }

    #[must_use]
    pub fn read(&self) -> Latencies {
        Latencies {
            counts: std::array::from_fn(|bucket| self.counts[bucket].load(Ordering::Relaxed)),
            sum_us: self.sum_us.load(Ordering::Relaxed),
            max_us: self.max_us.load(Ordering::Relaxed),
        }
    }
}

impl Latencies {
    /// Adds two histograms up.
    #[must_use]
    pub fn plus(&self, other: &Self) -> Self {
        Self {
            counts: std::array::from_fn(|bucket| self.counts[bucket] + other.counts[bucket]),
            sum_us: self.sum_us + other.sum_us,
            max_us: self.max_us.max(other.max_us),
        }
    }

    /// What was counted since `earlier`, a reading of the same histogram. `max_us` stays the longest duration ever.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        Self {
            counts: std::array::from_fn(|bucket| self.counts[bucket].saturating_sub(earlier.counts[bucket])),
            sum_us: self.sum_us.saturating_sub(earlier.sum_us),
            max_us: self.max_us,
        }
    }

    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The bound of the bucket in which `share` of all durations is reached, in microseconds. For the last bucket it is
    /// the longest duration, and 0 if nothing was counted. `share` is between 0 and 1.
    #[must_use]
    pub fn quantile_us(&self, share: f64) -> u64 {
        let count = self.count();
        let mut below = 0;
        for (bucket, bound) in LATENCY_BOUNDS_US.iter().enumerate() {
            below += self.counts[bucket];
            if count > 0 && below as f64 >= share * count as f64 {
                return *bound;
            }
        }
        self.max_us
    }
}

/// What one group has done since it was opened here.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupMetrics {
    pub proposals_total: u64,
    /// Proposals refused, or with an unknown outcome.
    pub proposals_failed_total: u64,
    pub proposals_in_flight: u64,
    /// Bytes of the proposals that wait now.
    pub proposed_bytes_in_flight: u64,
    /// From a proposal to its reply.
    pub propose: Latencies,
    /// From an append to the moment at which its entries are durable.
    pub log_append: Latencies,
    /// Encoded bytes of the entries handed to the log.
    pub log_append_bytes_total: u64,
    pub apply: Latencies,
    pub applied_total: u64,
    pub snapshots_built_total: u64,
    pub snapshots_sent_total: u64,
    pub snapshot_sent_bytes_total: u64,
    pub snapshots_installed_total: u64,
    /// How often the known leader changed. No leader counts as a change too.
    pub leader_changes_total: u64,
    /// How often this replica was a candidate. Lost pre-votes do not count.
    pub elections_total: u64,
    pub elections_won_total: u64,
    /// For how long the leader was silent before each of those elections.
    pub election_timeout: Latencies,
    /// Heartbeats by Raft identity of the receiver.
    pub heartbeats_sent: BTreeMap<u64, u64>,
}

/// How this replica became leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Election {
    pub term: u64,
    /// The previous leader, if known.
    pub before: Option<Peer>,
    /// Milliseconds for which the previous leader was silent when this replica became a candidate.
    pub silent_ms: u64,
    /// Milliseconds from then until it won. 0 if both were noticed at once.
    pub election_ms: u64,
}

/// What was sent to one node over one lane.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerTraffic {
    pub peer: String,
    pub lane: &'static str,
    pub messages_total: u64,
    /// Frames in those messages. Each is a request of one group.
    pub frames_total: u64,
    pub bytes_total: u64,
    /// Snapshots have connections of their own.
    pub snapshot_bytes_total: u64,
}

#[derive(Debug, Default)]
pub(crate) struct GroupMeter {
    /// The last election that this replica won.
    pub(crate) election: Mutex<Option<Election>>,
    heartbeats: Mutex<BTreeMap<u64, Arc<AtomicU64>>>,
    pub(crate) elections: AtomicU64,
    pub(crate) elections_won: AtomicU64,
    pub(crate) election_timeout: Histogram,
    pub(crate) proposals: AtomicU64,
    pub(crate) proposals_failed: AtomicU64,
    pub(crate) in_flight: AtomicU64,
    pub(crate) bytes_in_flight: AtomicU64,
    pub(crate) propose: Histogram,
    pub(crate) log_append: Histogram,
    pub(crate) log_append_bytes: AtomicU64,
    pub(crate) apply: Histogram,
    pub(crate) applied: AtomicU64,
    pub(crate) snapshots_built: AtomicU64,
    pub(crate) snapshots_sent: AtomicU64,
    pub(crate) snapshot_sent_bytes: AtomicU64,
    pub(crate) snapshots_installed: AtomicU64,
    pub(crate) leader_changes: AtomicU64,
}

impl GroupMeter {
    pub(crate) fn heartbeats_to(&self, member: u64) -> Arc<AtomicU64> {
        self.heartbeats.lock().entry(member).or_default().clone()
    }

    pub(crate) fn read(&self) -> GroupMetrics {
        let number = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        GroupMetrics {
            proposals_total: number(&self.proposals),
            proposals_failed_total: number(&self.proposals_failed),
            proposals_in_flight: number(&self.in_flight),
            proposed_bytes_in_flight: number(&self.bytes_in_flight),
            propose: self.propose.read(),
            log_append: self.log_append.read(),
            log_append_bytes_total: number(&self.log_append_bytes),
            apply: self.apply.read(),
            applied_total: number(&self.applied),
            snapshots_built_total: number(&self.snapshots_built),
            snapshots_sent_total: number(&self.snapshots_sent),
            snapshot_sent_bytes_total: number(&self.snapshot_sent_bytes),
            snapshots_installed_total: number(&self.snapshots_installed),
            leader_changes_total: number(&self.leader_changes),
            elections_total: number(&self.elections),
            elections_won_total: number(&self.elections_won),
            election_timeout: self.election_timeout.read(),
            heartbeats_sent: self.heartbeats.lock().iter().map(|(member, sent)| (*member, number(sent))).collect(),
        }
    }
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_fall_into_their_buckets_and_quantiles_name_the_bound() {
        let histogram = Histogram::default();
        for us in [1, 50, 51, 900, 10_000_000] {
            histogram.record(Duration::from_micros(us));
        }
        let read = histogram.read();
        assert_eq!((read.counts[0], read.counts[1], read.counts[4], read.counts[BUCKETS - 1]), (2, 1, 1, 1));
        assert_eq!((read.count(), read.sum_us, read.max_us), (5, 10_001_002, 10_000_000));
        assert_eq!((read.quantile_us(0.4), read.quantile_us(0.5), read.quantile_us(0.99)), (50, 100, 10_000_000));
        assert_eq!(Latencies::default().quantile_us(0.5), 0);
    }

    #[test]
    fn readings_add_up_and_subtract() {
        let histogram = Histogram::default();
        histogram.record(Duration::from_micros(70));
        let earlier = histogram.read();
        histogram.record(Duration::from_millis(3));
        let later = histogram.read();
        let between = later.since(&earlier);
        assert_eq!((between.count(), between.sum_us), (1, 3_000));
        assert_eq!(earlier.plus(&between), later);
    }
}
