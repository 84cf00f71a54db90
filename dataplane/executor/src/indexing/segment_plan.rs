//! Decides how much goes into one segment, and which segments are merged.
//!
//! Four segments of similar size become one, so a shard has few
//! small segments, and a document is copied a logarithmic number of times.

use crate::limits::{MERGED_SEGMENTS_MIN, SEGMENT_BYTES_MAX, SEGMENT_DOCUMENTS_MAX, SEGMENT_READ_BYTES_MAX};
use phoenixmldb_store::segments::manifest::Segment;
use std::collections::BTreeMap;

pub(super) const FULL_PPM: u32 = 1_000_000;

/// What a segment has cost so far.
#[derive(Clone, Copy, Default)]
pub(super) struct Effort {
    pub(super) documents: u64,
    pub(super) read_bytes: u64,
    pub(super) written_bytes: u64,
}

impl Effort {
    /// The share of the limit that is closest.
    pub(super) fn fill_ppm(self) -> u32 {
        let share = |used: u64, limit: u64| (used.min(limit) * u64::from(FULL_PPM) / limit) as u32;
        share(self.documents, SEGMENT_DOCUMENTS_MAX)
            .max(share(self.read_bytes, SEGMENT_READ_BYTES_MAX))
            .max(share(self.written_bytes, SEGMENT_BYTES_MAX))
    }
}

/// How many merges it would take to fill a segment. Zero for one that is large enough.
fn tier(segment: &Segment) -> u32 {
    let current = u64::from(segment.documents.saturating_sub(segment.removed));
    let fill_ppm = u64::from(segment.fill_ppm) * current / u64::from(segment.documents.max(1));
    (u64::from(FULL_PPM) / fill_ppm.max(1)).max(1).ilog(MERGED_SEGMENTS_MIN as u64)
}

/// The segments whose documents should go into a new one. Empty if there are none.
pub(super) fn to_merge(segments: &[Segment]) -> Vec<Segment> {
    let mut tiers: BTreeMap<u32, Vec<Segment>> = BTreeMap::new();
    for segment in segments {
        // Searches still read the words of removed documents.
        if segment.removed > segment.documents / 2 {
            return vec![*segment];
        }
        tiers.entry(tier(segment)).or_default().push(*segment);
    }
    tiers.remove(&0);
    // More might not fit into one segment, and all are in memory at once.
    tiers.values().rev().find_map(|tier| tier.get(..MERGED_SEGMENTS_MIN)).unwrap_or_default().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(documents: u32, removed: u32) -> Segment {
        let fill_ppm = Effort { documents: documents.into(), ..Effort::default() }.fill_ppm();
        Segment { id: documents.into(), documents, removed, inexact: 0, fill_ppm, format: Default::default() }
    }

    #[test]
    fn single_writes_leave_few_segments_and_are_rarely_read_again() {
        let mut segments: Vec<Segment> = Vec::new();
        let mut tokenized = 0;
        let mut most_segments = 0;
        for _ in 0..100_000 {
            let mut merged = vec![segment(1, 0)];
            while !merged.is_empty() {
                let documents = merged.iter().map(|segment| segment.documents).sum();
                tokenized += documents;
                segments.push(segment(documents, 0));
                merged = to_merge(&segments);
                segments.retain(|segment| !merged.contains(segment));
            }
            most_segments = most_segments.max(segments.len());
        }
        assert_eq!(segments.iter().map(|segment| segment.documents).sum::<u32>(), 100_000);
        assert!(most_segments < 32 && tokenized <= 8 * 100_000, "{most_segments} segments, {tokenized} tokenized");
    }

    #[test]
    fn a_full_segment_is_rewritten_once_most_of_it_is_removed() {
        let full = SEGMENT_DOCUMENTS_MAX as u32;
        assert_eq!(to_merge(&[segment(full, full / 2); 9]), []);
        assert_eq!(to_merge(&[segment(full, 0), segment(full, full - 1)]), [segment(full, full - 1)]);
    }
}
