//! The rows of a vector index, and the loops that scan them. Nothing here does I/O.

mod codes;
mod scan;

pub(crate) use codes::{Probe, encode, row_bytes};
pub(crate) use scan::Rows;
