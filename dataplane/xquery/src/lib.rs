//! XQuery 3.1, the Update Facility 3.0 and [XSLT 3.0](xslt).
//!
//! ```text
//!  text ─► syntax (parse) ─► syntax tree ─► compile (names, slots, static errors) ─► plan ─► eval ─► items
//!                                                                                   │
//!                    in a database: planner (operators that read collections) ◄─────┘
//!                                      └─► fragments ─► distribute (how a shard runs a fragment)
//! ```
//!
//! Knows no storage and no network: documents come through a [`context::Resolver`]. `functions/signature.rs` has the
//! table of all built-in functions.

pub mod approval;
pub mod basex;
pub mod bulk_query;
mod compile;
mod confined;
pub mod context;
pub mod distribute;
mod eval;
mod fault;
mod foreign;
pub mod fragment;
pub mod fulltext;
pub mod functions;
pub mod header_reads;
pub mod interface;
pub mod limits;
pub mod literals;
mod marklogic;
pub mod merge_patch;
mod planned_query;
mod planner;
pub mod query;
mod session_change;
pub mod shards;
mod stack;
pub mod survey;
pub mod syntax;
pub mod vectors;
pub mod web;
pub mod web_response;
pub mod xslt;

pub use context::{DynamicContext, NoResolver, Options, Resolver, StaticContext};
pub use planned_query::{OperatorLine, PlanLine, PlannedQuery, Sources};
pub use query::{ENGINE_FAULT, Produced, Query, Receiver};
