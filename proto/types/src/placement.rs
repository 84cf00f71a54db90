//! How the names or shard keys of a container become hashes.
//!
//! ```text
//!  spread    hash(placement name, key)                            any shard
//!  compact   24 bits of hash(placement name), 40 bits of the same  one narrow range, until a split cuts through it
//! ```
//!
//! Containers with the same placement name are *co-located*: equal keys have equal hashes, and so share a shard forever.

use crate::name::ContainerName;
use crate::shard_map::{HashRange, key_hash};
use serde::{Deserialize, Serialize};

/// The bits of a compact container's hashes that come from its keys. The others tell 16 million containers apart.
const COMPACT_KEY_MASK: u64 = (1 << 40) - 1;

/// The options that decide where the documents of a container are. They never change.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerPlacement {
    /// Takes the place of the container's own name in its hashes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<ContainerName>,
    /// Its hashes are adjacent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_compact: bool,
}

impl ContainerPlacement {
    /// True for a container that is spread over all shards by its own name.
    #[must_use]
    pub const fn is_default(&self) -> bool {
        self.name.is_none() && !self.is_compact
    }
}

/// Computes the hashes of one container. `golden/document_hash.tsv` and the tests below pin them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Partitioner<'a> {
    /// The placement name.
    pub name: &'a ContainerName,
    /// As in [`ContainerPlacement`].
    pub is_compact: bool,
}

impl Partitioner<'_> {
    /// The hash of a document's name or shard key.
    #[must_use]
    pub fn hash(self, key: &str) -> u64 {
        let hash = key_hash(self.name, key);
        if self.is_compact { self.range().first | hash & COMPACT_KEY_MASK } else { hash }
    }

    /// All hashes that the container can have.
    #[must_use]
    pub fn range(self) -> HashRange {
        if !self.is_compact {
            return HashRange::ALL;
        }
        let first = key_hash(self.name, "") & !COMPACT_KEY_MASK;
        HashRange { first, last: first | COMPACT_KEY_MASK }
    }
}

/// Data that is spread evenly over some hashes.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    /// Where it is.
    pub range: HashRange,
    /// Its size.
    pub bytes: u64,
}

impl HashRange {
    /// The first hashes of the second to the last of `count` parts with about equal data. The extents lie within this range,
    /// which has at least `count` hashes.
    #[must_use]
    pub fn cuts_by_data(self, extents: &[Extent], count: u32) -> Vec<u64> {
        let bytes_below = |hash: u64| -> u128 {
            let share = |extent: &Extent| {
                let width = extent.range.width();
                u128::from(hash.saturating_sub(extent.range.first)).min(width) * u128::from(extent.bytes) / width
            };
            extents.iter().map(share).sum()
        };
        let total: u128 = extents.iter().map(|extent| u128::from(extent.bytes)).sum();
        let mut cuts = Vec::new();
        for part in 1..count {
            let wanted = total * u128::from(part) / u128::from(count);
            // Every part keeps at least one hash.
            let mut low = cuts.last().unwrap_or(&self.first) + 1;
            let mut high = self.last - u64::from(count - part - 1);
            while low < high {
                let middle = low.midpoint(high);
                if bytes_below(middle) < wanted { low = middle + 1 } else { high = middle }
            }
            cuts.push(low);
        }
        cuts
    }

    /// The parts that begin at these hashes, after the first part. `None` unless they ascend within the range.
    #[must_use]
    pub fn cut_at(self, cuts: &[u64]) -> Option<Vec<Self>> {
        let firsts = || std::iter::once(&self.first).chain(cuts);
        let is_valid = firsts().is_sorted_by(|one, next| one < next) && firsts().all(|first| *first <= self.last);
        let lasts = cuts.iter().map(|next| next - 1).chain([self.last]);
        is_valid.then(|| firsts().zip(lasts).map(|(first, last)| Self { first: *first, last }).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_compact_hash_joins_the_hashes_of_the_name_and_the_key() {
        let name = &ContainerName::parse("orders").unwrap();
        let compact = Partitioner { name, is_compact: true };
        let hash = compact.hash("o1.xml");
        assert_eq!((hash >> 40, hash << 24), (key_hash(name, "") >> 40, key_hash(name, "o1.xml") << 24));
        assert!(compact.range().contains(hash) && compact.range().width() == 1 << 40);
    }

    #[test]
    fn a_split_cuts_through_the_container_that_has_the_data() {
        let compact = Partitioner { name: &ContainerName::parse("orders").unwrap(), is_compact: true };
        let extents =
            [Extent { range: compact.range(), bytes: 1 << 30 }, Extent { range: HashRange::ALL, bytes: 1_000 }];
        let parts = HashRange::ALL.cut_at(&HashRange::ALL.cuts_by_data(&extents, 4)).unwrap();
        for part in parts {
            let keys = (0..4_000).filter(|key| part.contains(compact.hash(&key.to_string()))).count();
            assert!((900..1_100).contains(&keys), "{keys}");
        }
    }

    proptest! {
        #[test]
        fn cuts_divide_any_range(first in any::<u64>(), more in prop_oneof![15..20u64, any::<u64>()], bytes in any::<u64>(), count in 2..16u32) {
            let first = first.min(u64::MAX - 15);
            let range = HashRange { first, last: first.saturating_add(more.max(15)) };
            let end = Extent { range: HashRange { first: range.last, ..range }, bytes };
            let parts = range.cut_at(&range.cuts_by_data(&[end], count)).unwrap();
            prop_assert_eq!((parts.len(), parts.iter().map(|part| part.width()).sum()), (count as usize, range.width()));
        }
    }
}
