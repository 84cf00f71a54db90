//! Computes index entries from stored documents. The leader of a shard puts them into the log.

mod column_check;
mod draft;
mod segment_plan;
mod segments;
mod stored_postings;
mod vectors;

pub use column_check::check_columns;
pub use draft::{SegmentContents, SegmentSource};
pub use segments::SegmentStep;
pub use stored_postings::{IndexingError, postings_of};
