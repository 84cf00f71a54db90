//! Asks each shard for only its share of a deep page.
//!
//! The first N items could all be on one shard. Documents are placed by a hash, though, so each of S shards almost always
//! has about N/S of them. The shards are asked for a little more than that, and for N only if one of them has run out.

use crate::limits::{SHARED_PAGE_DEVIATION_FACTOR, SHARED_PAGE_ITEMS_MIN};
use phoenixmldb_xquery::shards::RankedTuple;
use std::collections::HashMap;

/// How many of the first `limit` items to ask each shard for. `None`: all of them.
pub(crate) fn share_of(limit: u64, shards: usize) -> Option<u64> {
    let mean = limit / (shards as u64).max(1);
    // The ranges of hashes are not quite equal.
    let share = mean.checked_add(mean / 8 + SHARED_PAGE_DEVIATION_FACTOR * (mean.isqrt() + 1))?;
    (limit >= SHARED_PAGE_ITEMS_MIN && share <= limit / 2).then_some(share)
}

/// Whether the first `limit` items of the sorted tuples are the first of the whole result. What a shard has left out sorts
/// behind its `share`-th item, so they are unless that item is among them.
pub(crate) fn is_complete<'a>(sorted: impl Iterator<Item = &'a RankedTuple>, limit: u64, share: u64) -> bool {
    let mut by_shard: HashMap<u32, u64> = HashMap::new();
    let mut items = 0;
    for tuple in sorted {
        if items >= limit {
            break;
        }
        items += tuple.items;
        *by_shard.entry(tuple.shard).or_default() += tuple.items;
    }
    by_shard.values().all(|items| *items < share)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deep_pages_of_several_shards_are_shared() {
        assert_eq!(share_of(10_000, 16), Some(625 + 78 + 156));
        assert_eq!([share_of(20, 16), share_of(10_000, 1), share_of(10_000, 2), share_of(u64::MAX, 1)], [None; 4]);
    }

    #[test]
    fn a_page_is_incomplete_if_it_uses_the_whole_share_of_a_shard() {
        let is_complete = |shards: &[u32], limit| {
            let tuple =
                |shard: &u32| RankedTuple { keys: Vec::new(), items: 1, document: String::new(), shard: *shard };
            is_complete(shards.iter().map(tuple).collect::<Vec<_>>().iter(), limit, 3)
        };
        assert!(is_complete(&[0, 1, 0, 1, 0, 1], 4));
        assert!(!is_complete(&[0, 0, 0, 1, 1, 1], 4));
        assert!(is_complete(&[0, 1, 1], 9), "every shard has sent all that it has");
        assert!(!is_complete(&[0, 1, 1, 1], 9));
    }
}
