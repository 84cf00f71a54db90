//! Immutable segments, which hold the word positions of text indexes, the rows of vector indexes, and columns.
//!
//! ```text
//!  a commit ─► journal: the document's name ─► the leader tokenizes many at once ─► update ─► a segment, on every replica
//! ```
//!
//! The newest version of a document is in the journal, or in one segment at most. A reader takes the segments without their
//! removed documents and without those in the journal, and tokenizes the latter itself.
//!
//! | key after container and index | value |
//! |---|---|
//! | 7, sequence number (u64) | an entry of the [`journal`] |
//! | 8 | the [`manifest`] |
//! | 9, segment (u64), `Part`, rest | a part of a segment; see [`writer`] and [`reader`] |

pub mod column_parts;
pub mod journal;
mod keys;
pub mod labels;
pub mod manifest;
pub mod merge;
pub mod reader;
pub mod texts;
pub mod update;
pub mod writer;

pub use keys::IndexKeys;
pub(crate) use keys::{COLUMNS, MANIFEST};

#[cfg(test)]
mod segment_test;
