//! Merges and sorts the results of the shards, on disk if necessary, and hands them to the reader.

pub(crate) mod batch;
pub(crate) mod csv;
pub(crate) mod group_spill;
pub(crate) mod merge;
pub(crate) mod page;
pub(crate) mod partial_groups;
pub(crate) mod spill;
pub(crate) mod spill_space;
