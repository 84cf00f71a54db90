//! XQuery 3.1 and the Update Facility 3.0.
//!
//! ```text
//!  text ─► syntax (parse) ─► syntax tree ─► compile (names, slots, static errors) ─► plan ─► eval ─► items
//!                                 │
//!                                 └─► distribute: what of a query runs on the shards of a database
//! ```
//!
//! Knows no storage and no network: documents come through a [`context::Resolver`]. `functions/signature.rs` has the
//! table of all built-in functions.

mod compile;
pub mod context;
pub mod distribute;
mod eval;
pub mod fulltext;
pub mod functions;
pub mod interface;
pub mod limits;
pub mod query;
mod stack;
pub mod syntax;

pub use context::{DynamicContext, NoResolver, Options, Resolver, StaticContext};
pub use query::{ENGINE_FAULT, Produced, Query, Receiver};
