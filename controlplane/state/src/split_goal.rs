//! What an operator has asked to be split, and which splits lead there.

use phoenixmldb_types::limits::SPLIT_CHILDREN_MAX;
use phoenixmldb_types::{ShardId, ShardMap};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SplitGoal {
    Shard {
        shard: ShardId,
        into: u32,
    },
    /// The cluster is to have this many shards, of sizes as equal as splits can make them.
    Total(u32),
}

/// A shard, and how many are to take its place.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlannedSplit {
    pub shard: ShardId,
    pub into: u32,
}

impl SplitGoal {
    /// What is left to do, the widest shard first. Empty when the goal has been reached.
    #[must_use]
    pub fn remaining(self, map: &ShardMap) -> Vec<PlannedSplit> {
        let total = match self {
            Self::Shard { shard, into } => {
                return Vec::from_iter(map.shard(shard).map(|_| PlannedSplit { shard, into }));
            }
            Self::Total(total) => total as usize,
        };
        let mut pieces = vec![1u32; map.shards.len()];
        let mut widest: BinaryHeap<_> =
            map.shards.iter().enumerate().map(|(at, shard)| (shard.range.width(), Reverse(at))).collect();
        for _ in map.shards.len()..total {
            let Some((_, Reverse(at))) = widest.pop() else { break };
            pieces[at] += 1;
            widest.push((map.shards[at].range.width() / u128::from(pieces[at]), Reverse(at)));
        }
        let mut planned: Vec<_> = map.shards.iter().zip(pieces).filter(|(_, into)| *into > 1).collect();
        planned.sort_by_key(|(shard, _)| Reverse(shard.range.width()));
        planned.into_iter().map(|(shard, into)| PlannedSplit { shard: shard.id, into }).collect()
    }

    /// What is left to do once the running splits have finished.
    #[must_use]
    pub fn not_begun(self, map: &ShardMap) -> Vec<PlannedSplit> {
        self.remaining(&map.after_splits(|_| true))
    }
}

impl PlannedSplit {
    /// The number of children of the first split. A divisor lets the later ones end with equal shards.
    #[must_use]
    pub fn children(self) -> u32 {
        (2..=SPLIT_CHILDREN_MAX).rev().find(|count| self.into.is_multiple_of(*count)).unwrap_or(SPLIT_CHILDREN_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{Epoch, HashRange, Shard};
    use proptest::prelude::*;

    fn reach(from: u32, total: u32) -> ShardMap {
        let shard = |(id, range)| Shard { id: ShardId(id), range, replicas: Vec::new(), epoch: Epoch(0) };
        let mut map = ShardMap { shards: (0..).zip(HashRange::even(from)).map(shard).collect(), ..ShardMap::default() };
        while let Some(next) = SplitGoal::Total(total).remaining(&map).first() {
            assert!(map.begin_split(next.shard, next.children()));
            map.finish_split(next.shard);
        }
        map
    }

    #[test]
    fn a_multiple_of_the_count_gives_equal_shards() {
        for (from, total) in [(16, 64), (1, 64), (3, 12), (2, 6), (1, 20)] {
            let widths = reach(from, total).shards.into_iter().map(|shard| shard.range.width());
            assert!(widths.clone().max().unwrap() - widths.min().unwrap() <= 2, "{from} to {total}");
        }
        assert_eq!(reach(16, 64).retired.len(), 16, "each document is copied once");
    }

    proptest! {
        #[test]
        fn any_total_is_reached_exactly(from in 1u32..20, more in 0u32..100) {
            prop_assert_eq!(reach(from, from + more).shards.len() as u32, from + more);
        }

        #[test]
        fn overlapping_splits_reach_the_total_exactly(from in 1u32..20, more in 0u32..100, turn: usize) {
            let mut map = reach(from, from);
            let goal = SplitGoal::Total(from + more);
            while !goal.remaining(&map).is_empty() {
                while let Some(next) = goal.not_begun(&map).into_iter().find(|one| map.shard(one.shard).is_some()) {
                    prop_assert!(map.begin_split(next.shard, next.children()));
                }
                map.finish_split(map.splits[turn % map.splits.len()].parent);
            }
            prop_assert_eq!((map.shards.len() as u32, map.splits.len()), (from + more, 0));
        }
    }
}
