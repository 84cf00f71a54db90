//! Hints: where a query probably does not do what its author means, given the documents that it reads.
//!
//! ```text
//!  text ─► walk ─► sources ─► summaries of the shards ─► outlines ─► walk ─► findings ─► hints, or the advice of an error
//! ```
//!
//! Whatever the walk does not understand is unknown, and nothing is said about it.

mod absent;
mod attach;
pub(crate) mod finding;
mod outline;
pub(crate) mod outline_cache;
mod state;
mod steps;
mod uses;
mod walk;

#[cfg(test)]
mod hints_test;
