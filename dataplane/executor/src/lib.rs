//! Runs fragments, the parts of a query that shards evaluate, over the replicas of a node.
//!
//! ```text
//!  request ─► bind once ─► for each shard: choose the access path ─► documents ─► operator ─► bounded channel
//!            (fragment.rs)  (execute.rs)    (plan.rs)                (access/)    (operators/)  (schedule/)
//! ```
//!
//! | where | what |
//! |---|---|
//! | `executor` | the entry points: fragments and scans |
//! | `execute` | runs a fragment on one shard |
//! | `survey`, `plan` | ask the access paths for their costs, and choose the lowest |
//! | `phantoms` | finds the changes that invalidate the queries of a serializable transaction |
//! | `operators/` | aggregates, top-N, distinct values, joins, and writing results |
//! | `access/` | the access paths: scan, index lookup, index order, columns, cached values, projection, word positions, text and vector indexes |
//! | `fragment`, `shard_run` | what all shards of a request share, and the state of one shard's run |
//! | `replica/` | reads documents at a timestamp, and knows what has changed in a replica |
//! | `cache/` | what queries reuse: documents, counts, values, columns, projections, word positions, outlines |
//! | `indexing/` | computes postings and the segments of text indexes, vector indexes and columns from stored documents |
//! | `schedule/` | threads, admission and backpressure |
//! | `scale` | lowers thresholds and cache sizes for tests |
//! | `error` | the errors of a fragment, as the coordinator receives them |
//! | `key_ranges` | the keys that a condition accepts, in an index or in cached values |
//! | `metrics` | counts the work of fragments and scans |
//! | `vectors/` | rounds vectors to the rows of an index, and scans them |
//! | `tuples` | runs a query over documents, and takes the tuples of its result apart |
//!
//! The crate knows neither the network nor Raft, and reads through the `Kv` trait. Its caller makes a replica ready for
//! a timestamp first.

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]

mod access;
mod cache;
mod error;
mod execute;
mod executor;
mod fragment;
mod indexing;
mod key_ranges;
pub mod limits;
mod metrics;
mod operators;
mod phantoms;
mod plan;
mod replica;
pub mod scale;
mod schedule;
mod shard_run;
mod survey;
mod tuples;
mod vectors;

#[cfg(test)]
mod columns_test;
#[cfg(test)]
mod compound_index_test;
#[cfg(test)]
mod dead_ranges_test;
#[cfg(test)]
mod execute_test;
#[cfg(test)]
mod fixture_test;
#[cfg(test)]
mod folder_test;
#[cfg(test)]
mod index_order_test;
#[cfg(test)]
mod json_test;
#[cfg(test)]
mod large_test;
#[cfg(test)]
mod nearest_test;
#[cfg(test)]
mod projection_test;
#[cfg(test)]
mod search_test;
#[cfg(test)]
mod short_test;
#[cfg(test)]
mod structure_test;
#[cfg(test)]
mod values_test;
#[cfg(test)]
mod words_test;

pub use cache::Caches;
pub use executor::{Execution, Executor};
pub use fragment::{Access, AccessObserver, Invocation};
pub use indexing::{IndexingError, SegmentContents, SegmentSource, SegmentStep, check_columns, postings_of};
pub use metrics::Counters;
pub use phantoms::{first_phantom, may_select};
pub use replica::erasures::NameScope;
pub use replica::feed::{FeedReader, FeedWindows, version_of};
pub use replica::reader::{ReadyReplica, ShardReader, stored};
pub use replica::repair::StoredVersion;
pub use replica::state::{InstallGuard, RunningInstall, StateChanges, check_view};
