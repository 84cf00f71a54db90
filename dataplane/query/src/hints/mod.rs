//! Hints: where a query probably does not do what its author means, given the documents that it reads.
//!
//! ```text
//!  text ─► walk ─► sources ─► summaries of the shards ─► outlines ─► walk ─► findings ─► hints, or the advice of an error
//! ```
//!
//! | file | what |
//! |---|---|
//! | `walk`, `steps`, `state` | evaluate the syntax tree to sets of paths instead of nodes |
//! | `outline` | the paths of a source, and the axes among them |
//! | `absent` | what a name that matches nothing may have meant |
//! | `uses` | whether the values on some paths suit what is done with them |
//! | `finding` | the result of both, and which finding explains an error |
//! | `outline_cache`, `attach` | get the outlines within a time limit after the query has ended; all others are pure |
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
