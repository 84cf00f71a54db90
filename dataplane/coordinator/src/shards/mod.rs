//! The way to a shard.

pub(crate) mod probes;
pub(crate) mod remote_reads;
pub(crate) mod retry;
pub(crate) mod router;
mod shared_probe;
pub mod splits;
