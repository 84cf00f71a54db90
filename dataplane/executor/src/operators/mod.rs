//! Evaluates a fragment over the documents that an access path provides, and sends the results.
//!
//! A fragment's `Reduction` says which results the coordinator does not need.

pub(crate) mod aggregate;
mod column_values;
pub(crate) mod columnar;
pub(crate) mod join;
pub(crate) mod projected;
pub(crate) mod searched;
pub(crate) mod select;
pub(crate) mod stream;
pub(crate) mod structure;
pub(crate) mod top_n;
mod writer;
