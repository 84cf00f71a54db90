//! The keys that a condition accepts, in an index or in cached values. Sorted, so that thousands of values cost a
//! binary search.

use std::ops::Range;

/// Disjoint ranges in ascending order.
#[derive(Debug)]
pub(crate) struct KeyRanges(Vec<Range<Vec<u8>>>);

impl FromIterator<Range<Vec<u8>>> for KeyRanges {
    fn from_iter<I: IntoIterator<Item = Range<Vec<u8>>>>(ranges: I) -> Self {
        let mut ranges: Vec<Range<Vec<u8>>> = ranges.into_iter().filter(|range| !range.is_empty()).collect();
        ranges.sort_unstable_by(|one, other| one.start.cmp(&other.start));
        ranges.dedup_by(|next, before| {
            let overlaps = next.start <= before.end;
            if overlaps && next.end > before.end {
                before.end = std::mem::take(&mut next.end);
            }
            overlaps
        });
        Self(ranges)
    }
}

impl KeyRanges {
    pub(crate) fn all(&self) -> &[Range<Vec<u8>>] {
        &self.0
    }

    /// The range that contains the key, or else the next one after it.
    pub(crate) fn at_or_after(&self, key: &[u8]) -> Option<&Range<Vec<u8>>> {
        self.0.get(self.0.partition_point(|range| *range.end <= *key))
    }

    /// The keys that are in both.
    pub(crate) fn intersection(&self, other: &Self) -> Self {
        let overlaps = self.0.iter().flat_map(|own| {
            let from = other.0.partition_point(|range| range.end <= own.start);
            let overlapping = other.0[from..].iter().take_while(|range| range.start < own.end);
            overlapping.map(|range| (&range.start).max(&own.start).clone()..(&range.end).min(&own.end).clone())
        });
        Self(overlaps.collect())
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.at_or_after(key).is_some_and(|range| *range.start <= *key)
    }
}
