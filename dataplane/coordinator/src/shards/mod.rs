//! The way to a shard.
//!
//! | file | what |
//! |---|---|
//! | `retry` | asks the replicas of a shard until one answers; the only place where a request is repeated |
//! | `probes`, `shared_probe` | who leads a shard and whether a majority is reachable; one probe for all requests that ask |
//! | `splits` | takes a request from a shard that has been split to its children |
//! | `router` | which shard holds a document, and who leads that shard |

pub(crate) mod probes;
pub(crate) mod remote_reads;
pub(crate) mod retry;
pub(crate) mod router;
mod shared_probe;
pub mod splits;
