//! What a cluster knows about commits that it has lost. Each accepted loss begins a new *timeline*.
//!
//! ```text
//!  ── snapshots are complete ──┤ intact_until ── commits may be missing ── resumed_at ├── the new timeline ──►
//! ```
//!
//! Feeds, bulk updates, backups and reads at a timestamp all ask here whether what they remember still holds.

use crate::ids::ShardId;
use crate::shard_map::{DataLoss, HashRange, ShardMap};
use crate::timestamp::Timestamp;

/// Most losses that the map tells apart, in losses: it travels whole to every node. The oldest ones are merged.
const LOSSES_MAX: usize = 16;

impl DataLoss {
    /// Whether documents with this hash may have been lost.
    #[must_use]
    pub fn affects(&self, hash: u64) -> bool {
        self.ranges.iter().any(|range| range.contains(hash))
    }
}

impl ShardMap {
    /// Identifies the current timeline. It grows with every loss, and is 0 before the first.
    #[must_use]
    pub fn timeline(&self) -> u64 {
        self.data_lost_ms.unwrap_or(0)
    }

    /// Whether all commits since `since` still exist, and none before it was lost afterwards.
    #[must_use]
    pub fn is_continuous_since(&self, since: Timestamp) -> bool {
        match self.losses.last().filter(|last| last.accepted_ms == self.timeline()) {
            Some(_) => {
                let mut later = self.losses.iter().rev().take_while(|loss| since < loss.resumed_at);
                later.all(|loss| loss.is_promotion && since <= loss.intact_until)
            }
            // Until a control leader has completed its record, a loss has only a time of day.
            None => since.ms() >= self.timeline(),
        }
    }

    /// Whether a position that was reached on a timeline is on the current one too.
    #[must_use]
    pub fn continues(&self, timeline: u64, position: Timestamp) -> bool {
        let is_earlier = timeline == 0 || self.losses.iter().any(|loss| loss.accepted_ms == timeline);
        let is_recorded = self.losses.last().is_some_and(|last| last.accepted_ms == self.timeline());
        let mut later = self.losses.iter().filter(|loss| loss.accepted_ms > timeline);
        timeline == self.timeline()
            || is_earlier && is_recorded && later.all(|loss| loss.is_promotion && position <= loss.intact_until)
    }

    /// The loss because of which the snapshot at `at` may lack commits that it once had. `hash` restricts the question to one
    /// document.
    #[must_use]
    pub fn loss_at(&self, at: Timestamp, hash: Option<u64>) -> Option<&DataLoss> {
        let mut around = self.losses.iter().filter(|loss| loss.intact_until < at && at < loss.resumed_at);
        around.rfind(|loss| hash.is_none_or(|hash| loss.affects(hash)))
    }

    /// The oracle issues no smaller timestamp, whatever its own log has lost.
    #[must_use]
    pub fn timestamp_floor(&self) -> Timestamp {
        let restart = self.clock_restart.map(|restart| restart.floor);
        self.losses.iter().map(|loss| loss.resumed_at).chain(restart).max().unwrap_or_default()
    }

    /// Gives the timeline a new identity.
    pub fn begin_timeline(&mut self, now_ms: u64) {
        self.data_lost_ms = Some(self.data_lost_ms.map_or(now_ms, |last| now_ms.max(last + 1)));
    }

    /// Describes the loss with which the current timeline has begun.
    pub fn record_loss(&mut self, shards: Vec<ShardId>, intact_until: Timestamp, resumed_at: Timestamp) {
        let ranges = shards.iter().filter_map(|id| self.range_of(*id)).collect();
        let accepted_ms = self.timeline();
        let (is_repaired, is_promotion) = (false, false);
        self.losses.push(DataLoss { accepted_ms, shards, ranges, intact_until, resumed_at, is_repaired, is_promotion });
        if self.losses.len() > LOSSES_MAX {
            let oldest = self.losses.remove(0);
            let next = &mut self.losses[0];
            next.intact_until = next.intact_until.min(oldest.intact_until);
            next.ranges = HashRange::even(1);
            next.is_promotion = false;
        }
    }

    /// Whether the cluster has yet to repair what spans shards.
    #[must_use]
    pub fn awaits_repair(&self) -> bool {
        self.losses.iter().any(|loss| !loss.is_repaired)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lose(map: &mut ShardMap, intact_until: u64, resumed_at: u64) {
        map.retired.insert(ShardId(0), HashRange { first: 0, last: 9 });
        map.begin_timeline(5);
        map.record_loss(vec![ShardId(0)], Timestamp(intact_until), Timestamp(resumed_at));
    }

    #[test]
    fn only_snapshots_that_may_lack_commits_are_incomplete() {
        let mut map = ShardMap::default();
        assert!(map.is_continuous_since(Timestamp::ZERO));
        lose(&mut map, 100, 200);
        assert_eq!(
            [100, 101, 199, 200].map(|at| map.loss_at(Timestamp(at), None).is_some()),
            [false, true, true, false]
        );
        assert_eq!([9, 10].map(|hash| map.loss_at(Timestamp(150), Some(hash)).is_some()), [true, false]);
        assert_eq!([50, 199, 200].map(|since| map.is_continuous_since(Timestamp(since))), [false, false, true]);
    }

    #[test]
    fn no_loss_is_forgotten_and_every_timeline_is_new() {
        let mut map = ShardMap::default();
        (0..40).for_each(|round| lose(&mut map, round * 100, round * 100 + 50));
        assert_eq!((map.losses.len(), map.timeline()), (LOSSES_MAX, 44));
        assert!((0..40).all(|round| map.loss_at(Timestamp(round * 100 + 1), Some(3)).is_some()));
    }
}
