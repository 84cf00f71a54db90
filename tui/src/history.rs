//! The snapshots of the last 15 minutes, through which the operator can go back and forth. Bounded in time and in
//! memory.

use crate::limits::{HISTORY_BYTES_MAX, HISTORY_MS_MAX};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct Moment {
    /// Counts up without gaps.
    pub number: u64,
    /// When the snapshot arrived, in milliseconds of the monotonic clock.
    pub at_ms: u64,
    pub cluster: Arc<ClusterSnapshot>,
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
pub struct History {
    /// The oldest comes first.
    moments: VecDeque<Moment>,
    next: u64,
    bytes: usize,
}

impl History {
    /// Adds a snapshot, and removes the oldest ones beyond the bounds.
    pub fn push(&mut self, at_ms: u64, cluster: Arc<ClusterSnapshot>) {
        let bytes = estimate(&cluster);
        self.moments.push_back(Moment { number: self.next, at_ms, cluster, bytes });
        self.next += 1;
        self.bytes += bytes;
        while self.moments.len() > 1
            && self.moments.front().is_some_and(|oldest| {
                self.bytes > HISTORY_BYTES_MAX || at_ms.saturating_sub(oldest.at_ms) > HISTORY_MS_MAX
            })
        {
            self.bytes -= self.moments.pop_front().map_or(0, |oldest| oldest.bytes);
        }
    }

    #[must_use]
    pub fn newest(&self) -> Option<&Moment> {
        self.moments.back()
    }

    /// The moment with this number, or the oldest one if it has been removed.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&Moment> {
        let first = self.moments.front()?.number;
        self.moments.get(usize::try_from(number.saturating_sub(first)).ok()?)
    }

    /// The last `count` moments up to this number, oldest first.
    pub fn until(&self, number: u64, count: usize) -> impl Iterator<Item = &Moment> {
        let first = self.moments.front().map_or(0, |oldest| oldest.number);
        let end = usize::try_from((number + 1).saturating_sub(first)).unwrap_or(0).min(self.moments.len());
        self.moments.range(end.saturating_sub(count)..end)
    }
}

/// The memory of a snapshot, estimated from its nodes, shards, replicas and events.
fn estimate(cluster: &ClusterSnapshot) -> usize {
    let replicas: usize = cluster.shards.iter().map(|shard| shard.replicas.len()).sum();
    512 + cluster.nodes.len() * 512 + cluster.shards.len() * 256 + replicas * 160 + cluster.events.len() * 256
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_status::fixture;

    #[test]
    fn the_last_15_minutes_are_kept() {
        let mut history = History::default();
        let cluster = Arc::new(fixture::healthy());
        for second in 0..2_000 {
            history.push(second * 1_000, cluster.clone());
        }
        assert_eq!(history.moments.len(), 901);
        assert_eq!(history.get(0).map(|moment| moment.number), Some(1_099));
        assert_eq!(history.newest().map(|moment| moment.number), Some(1_999));
        let last: Vec<u64> = history.until(1_999, 2).map(|moment| moment.number).collect();
        assert_eq!(last, [1_998, 1_999]);
    }

    #[test]
    fn the_history_of_a_large_cluster_is_shorter() {
        let mut history = History::default();
        let cluster = Arc::new(fixture::cluster(9, 4096));
        for second in 0..900 {
            history.push(second * 1_000, cluster.clone());
        }
        assert!(history.bytes <= HISTORY_BYTES_MAX && history.moments.len() < 100, "{}", history.moments.len());
    }
}
