//! Bulk updates: an updating query over any number of documents, in one transaction per batch.
//!
//! ```text
//!  prepare ─► token
//!  run ─► read the position ─► select the names after it ─► batch n + 1: fetch, evaluate, commit with the new position ─┐
//!                                                               ▲                                                       │
//!                                                               └───────────────────────────────────────────────────────┘
//! ```
//!
//! Batch `n` commits under the write id (token, `n`), so at most one attempt at it commits, and the same log entry stores
//! how far the update has come. Any node can therefore continue with nothing but the token.

mod batch_size;
mod candidates;
pub(crate) mod job;
mod position;
pub(crate) mod run;
mod select;
pub(crate) mod start;
mod token;
mod transaction;
