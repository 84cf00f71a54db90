//! A column for every path of the documents in a segment, and queries over them.
//!
//! ```text
//!  <o><t>7</t></o>                      path    parents    positions    codes    dictionary
//!  <o><t>5</t><t>7</t></o>      ─►      /o      0 1        0 0
//!                                       /o/t    0 1 1      1 1 2        2 1 2    "5" "7"
//! ```
//!
//! The nodes of a path are its *rows*, in document order. The rows of the root path are the documents. Where names are
//! data, as the keys of some JSON objects are, a *wildcard* path takes them all, and stores the name of each row.
//!
//! | where | what |
//! |---|---|
//! | `writer` | takes documents apart |
//! | `merge` | copies documents from one segment to another |
//! | `paths`, `parents`, `values`, `filter`, `packing` | the parts of a segment, and their encoding |
//! | `long_values` | what a dictionary keeps of a long value |
//! | `segment` | loads parts when they are first needed |
//! | `conditions` | the documents that may satisfy a condition, as a bitmap |
//! | `evaluate/` | runs a fragment without trees |
//! | `structure` | summarizes the paths and values of a segment |
//! | `reassembly` | rebuilds the projection of a document, for a fragment that needs a tree |
//!
//! Columns are incomplete by design. Every reader may answer `None`, and the document is then read from its blocks. This crate
//! is pure, and knows neither names nor versions of documents.

// Only the executor uses this crate. Comments are written where a name does not say enough.
#![allow(missing_docs)]

mod conditions;
mod evaluate;
mod filter;
pub mod limits;
mod long_values;
mod merge;
mod packing;
mod parents;
mod paths;
mod reassembly;
mod segment;
mod structure;
mod values;
mod writer;

#[cfg(test)]
mod segment_test;

pub use conditions::ColumnCondition;
pub use evaluate::{
    Batch, DocumentSource, Evaluation, ResultRow, SearchedPath, SegmentEvaluation, TextMatch, TextMatches,
};
pub use merge::MergeSource;
pub use reassembly::{Reassembly, are_equal};
pub use segment::{Decode, DecodedPart, PartKey, PartSource, Segment};
pub use writer::{ColumnWriter, EncodedParts};
