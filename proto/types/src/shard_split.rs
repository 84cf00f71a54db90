//! How the shard map changes when a shard is split.
//!
//! ```text
//!  begin ─► the parent's leader fills the children, seals the parent, opens the children ─► finish: the parent is retired
//!     └───► cancel ─► the parent has applied the new epoch, and was not sealed ───────────► drop
//! ```
//!
//! Children get new numbers, so the range of a shard never changes.

use crate::ids::{GroupId, ShardId};
use crate::shard_map::{Epoch, HashRange, Shard, ShardMap, Split};

impl Split {
    /// True for the parent and for the children.
    #[must_use]
    pub fn involves(&self, shard: ShardId) -> bool {
        self.parent == shard || self.has_child(shard)
    }

    /// `shards 16-19`
    #[must_use]
    pub fn children_text(&self) -> String {
        let number = |child: Option<&Shard>| child.map_or(0, |child| child.id.0);
        format!("shards {}-{}", number(self.children.first()), number(self.children.last()))
    }

    /// True for one of the new shards.
    #[must_use]
    pub fn has_child(&self, shard: ShardId) -> bool {
        self.children.iter().any(|child| child.id == shard)
    }
}

impl ShardMap {
    /// Every shard that exists or has existed has a smaller number.
    #[must_use]
    pub fn numbers_used(&self) -> u32 {
        self.next_shard.map_or_else(|| self.shards.iter().map(|shard| shard.id.0 + 1).max().unwrap_or(0), |next| next.0)
    }

    /// The running split of which this shard is the parent or a child.
    #[must_use]
    pub fn split_of(&self, shard: ShardId) -> Option<&Split> {
        self.splits.iter().find(|split| split.involves(shard))
    }

    /// Plans to split a shard into `count` children on its own replicas, and starts a new epoch. Returns false if the shard is
    /// being split already, does not exist, or has too few hashes.
    pub fn begin_split(&mut self, parent: ShardId, count: u32) -> bool {
        self.begin_split_at(parent, count, &[])
    }

    /// As [`Self::begin_split`]. The children after the first begin at `cuts`, or have equal widths if those do not fit.
    pub fn begin_split_at(&mut self, parent: ShardId, count: u32, cuts: &[u64]) -> bool {
        let is_possible =
            |shard: &&Shard| self.split_of(parent).is_none() && (2..=shard.range.width()).contains(&count.into());
        let Some(Shard { range, replicas, .. }) = self.shard(parent).filter(is_possible).cloned() else { return false };
        let ranges = range.cut_at(cuts).filter(|ranges| ranges.len() == count as usize);
        let first = self.numbers_used();
        self.place(GroupId::shard(parent), replicas.clone());
        let epoch = self.epoch;
        let child = |(id, range)| Shard { id: ShardId(id), range, replicas: replicas.clone(), epoch };
        let children = (first..).zip(ranges.unwrap_or_else(|| range.divide(count))).map(child).collect();
        self.splits.push(Split { parent, children, epoch, is_canceled: false });
        self.next_shard = Some(ShardId(first + count));
        true
    }

    /// Raises the parent's epoch. Once the parent has applied it, it can no longer be sealed.
    pub fn cancel_split(&mut self, parent: ShardId) {
        let is_wanted = |split: &&mut Split| split.parent == parent && !split.is_canceled;
        let Some(split) = self.splits.iter_mut().find(is_wanted) else { return };
        split.is_canceled = true;
        let parent = GroupId::shard(parent);
        self.place(parent, self.replicas_of(parent).to_vec());
    }

    /// Replaces the parent with its children.
    pub fn finish_split(&mut self, parent: ShardId) {
        let Some(Split { children, .. }) = self.take_split(parent) else { return };
        self.retired.extend(self.shard(parent).map(|shard| (parent, shard.range)));
        self.shards.retain(|shard| shard.id != parent);
        self.shards.extend(children);
        // A split that began later may have finished first.
        self.shards.sort_by_key(|shard| shard.id);
        self.alone.remove(&parent);
    }

    /// Discards the children.
    pub fn drop_split(&mut self, parent: ShardId) {
        self.take_split(parent);
    }

    fn take_split(&mut self, parent: ShardId) -> Option<Split> {
        let position = self.splits.iter().position(|split| split.parent == parent)?;
        self.epoch = Epoch(self.epoch.0 + 1);
        Some(self.splits.remove(position))
    }

    /// The map as it will be once the chosen splits have finished.
    #[must_use]
    pub fn after_splits(&self, is_chosen: impl Fn(&Split) -> bool) -> Self {
        let mut map = self.clone();
        self.splits.iter().filter(|split| is_chosen(split)).for_each(|split| map.finish_split(split.parent));
        map
    }

    /// The hashes of a shard, also of a planned or retired one.
    #[must_use]
    pub fn range_of(&self, id: ShardId) -> Option<HashRange> {
        self.placed(id).map(|shard| shard.range).or_else(|| self.retired.get(&id).copied())
    }

    /// Whether this was a child of a dropped split. It may have served requests, if the split ended with a loss of data.
    #[must_use]
    pub fn is_discarded(&self, id: ShardId) -> bool {
        self.next_shard.is_some_and(|next| id < next) && self.range_of(id).is_none()
    }

    /// The shards that have the documents of this one now: itself, unless it is retired.
    #[must_use]
    pub fn successors(&self, id: ShardId) -> Vec<ShardId> {
        let Some(range) = self.retired.get(&id) else { return vec![id] };
        self.shards.iter().filter(|shard| shard.range.overlaps(*range)).map(|shard| shard.id).collect()
    }

    /// Explains to an operator why a number is not that of a shard.
    #[must_use]
    pub fn why_missing(&self, id: ShardId) -> String {
        if self.retired.contains_key(&id) {
            let successors: Vec<String> = self.successors(id).iter().map(ToString::to_string).collect();
            return format!("shard {id} has been split; its documents are in shards {}", successors.join(", "));
        }
        match self.split_of(id).filter(|split| split.has_child(id)) {
            Some(split) => format!("shard {id} is not open yet: shard {} is being split into it", split.parent),
            None => format!("shard {id} does not exist; the shard count is {}", self.shards.len()),
        }
    }

    /// True when the shards are the same, or one descends from the other.
    #[must_use]
    pub fn are_related(&self, one: ShardId, other: ShardId) -> bool {
        one == other || self.range_of(one).zip(self.range_of(other)).is_some_and(|(one, other)| one.overlaps(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn map(count: u32) -> ShardMap {
        let shard = |(id, range)| Shard { id: ShardId(id), range, replicas: Vec::new(), epoch: Epoch(1) };
        let shards = (0..).zip(HashRange::even(count)).map(shard).collect();
        ShardMap { epoch: Epoch(1), shards, ..ShardMap::default() }
    }

    proptest! {
        #[test]
        fn splits_keep_every_hash_in_one_shard_and_reuse_no_number(
            count in 1u32..8,
            splits in prop::collection::vec((any::<prop::sample::Index>(), 2u32..17, any::<bool>()), 1..12),
            hash in any::<u64>(),
        ) {
            let mut map = map(count);
            let first = map.locate(hash).unwrap().id;
            let mut seen: Vec<ShardId> = map.shards.iter().map(|shard| shard.id).collect();
            for (parent, into, is_canceled) in splits {
                let parent = parent.get(&map.shards).id;
                let before = map.locate(hash).unwrap().id;
                prop_assert!(map.begin_split(parent, into));
                prop_assert_eq!(map.locate(hash).unwrap().id, before, "children serve nothing yet");
                seen.extend(map.splits.iter().flat_map(|split| &split.children).map(|child| child.id));
                if is_canceled {
                    map.cancel_split(parent);
                    prop_assert!(map.shard(parent).unwrap().epoch > map.splits[0].epoch);
                    map.drop_split(parent);
                } else {
                    map.finish_split(parent);
                }
                prop_assert_eq!(map.check(), Ok(()));
                let now = map.locate(hash).unwrap().id;
                prop_assert!(map.successors(first).contains(&now) && map.are_related(now, first));
            }
            prop_assert!(seen.is_sorted_by(|one, next| one < next));
        }
    }

    #[test]
    fn an_impossible_split_changes_nothing() {
        let mut map = map(2);
        map.shards[1].range = HashRange { first: 5, last: 7 };
        let before = map.clone();
        for (parent, count) in [(0, 0), (0, 1), (1, 4), (2, 2)] {
            assert!(!map.begin_split(ShardId(parent), count));
        }
        assert_eq!(map, before);
        assert!(map.begin_split(ShardId(1), 3));
        assert!(!map.begin_split(ShardId(1), 2), "it is being split");
    }

    #[test]
    fn splits_end_in_any_order() {
        let mut map = map(3);
        assert!((0..3).all(|parent| map.begin_split(ShardId(parent), 2)));
        map.finish_split(ShardId(2));
        map.drop_split(ShardId(1));
        assert!(map.is_discarded(ShardId(5)) && !map.is_discarded(ShardId(4)));
        map.finish_split(ShardId(0));
        assert_eq!(Vec::from_iter(map.shards.iter().map(|shard| shard.id.0)), [1, 3, 4, 7, 8]);
        assert_eq!(map.check(), Ok(()));
    }

    #[test]
    fn a_single_split_is_encoded_without_a_list() {
        let mut map = map(2);
        for (parent, start) in [(0, r#""split":{"parent":0"#), (1, r#""split":[{"parent":0"#)] {
            assert!(map.begin_split(ShardId(parent), 2));
            let text = serde_json::to_string(&map).unwrap();
            assert!(text.contains(start), "{text}");
            assert_eq!(serde_json::from_str::<ShardMap>(&text).unwrap(), map);
        }
    }
}
