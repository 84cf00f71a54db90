//! How a data node shares its cores and memory among requests and background work.
//!
//! | file | what |
//! |---|---|
//! | [`sizing`] | how many threads and builders, and how large caches, a machine gets |
//! | [`threads`], [`blocking`] | threads for CPU work; CPU work within a task, and panics |
//! | [`admission`] | which queries run, and which wait |
//! | [`query_shape`], [`shape_statistics`] | the text of a query without its values, and what such queries have cost |
//! | [`governor`], [`memory_pool`] | keeps the process below its memory limit; memory that writes reserve in advance |
//! | [`jobs`] | runs background jobs, and records how they fare |
//! | [`limits`] | bounds with their reasons |

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]
#![allow(
    clippy::disallowed_methods,
    reason = "the other crates of the data plane start their threads through this one"
)]

pub mod admission;
pub mod blocking;
pub mod governor;
pub mod jobs;
pub mod limits;
pub mod memory_pool;
pub mod query_shape;
pub mod shape_statistics;
pub mod sizing;
pub mod threads;
