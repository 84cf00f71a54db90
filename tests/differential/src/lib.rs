//! The differential test of the query planner: a generator of writes and queries, and a model that answers the queries
//! with the engine alone. Neither does I/O. The drivers are the cluster test `query_model::applications`, and this crate's
//! test `generated_queries`, whose shards are in memory. The test `saxon` checks the engine itself against Saxon-HE.

#![allow(missing_docs)] // only our own tests import this crate

mod case;
mod conditions;
mod fetched;
mod grammar;
mod idioms;
mod model;
mod queries;
mod random;
mod schema;
mod sharded;
mod trees;

pub use case::{Answer, Case, Tally, Variable};
pub use grammar::Grammar;
pub use model::Model;
pub use queries::Generator;
pub use schema::{CONTAINERS, Container, MODULE, MODULE_NAMESPACE, Write};
pub use sharded::Cost;
