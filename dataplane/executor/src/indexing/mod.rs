//! Computes index entries from stored documents. The leader of a shard puts them into the log.

mod segment_plan;
mod segments;
mod stored_postings;

pub use segments::{SegmentSource, SegmentStep};
pub use stored_postings::{IndexingError, postings_of};
