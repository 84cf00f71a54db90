//! Queries, from their text to their results.
//!
//! ```text
//!  compile ─► one timestamp for all shards ─┬─ a fragment of the query on each shard ─► results merged or sorted
//!                                           └─ the whole query on this node, over documents fetched from the shards
//! ```
//!
//! | file | what |
//! |---|---|
//! | `start` | the calls of clients: query and explain, with or without a transaction |
//! | `query_run`, `run` | runs a query, at a strong or a stale timestamp |
//! | `here` | evaluates a query on this node |
//! | `joins` | whether a join runs on the shards; the documents that they get for it |
//! | `resolver` | fetches documents for queries that run on this node, and turns updates into writes |
//! | `filters` | asks the shards which documents such a query needs |
//! | `document_parts`, `projecting` | fetches and keeps only what a query needs of a large document |
//! | `results` | merges the results of the shards, and hands them to the reader |
//! | `evaluate` | the engine's work on this node |
//! | `plan`, `compiled` | compiles a query, and finds the containers and shards that it reads |
//! | `explain_indexes` | says which indexes a query uses, and why not |
//! | `trees`, `uris` | stored documents as the engine sees them, and the URIs by which queries name them |
//! | `modules` | library modules that are stored in the cluster |
//! | `interface` | compiles a module without running it |
//! | `variables`, `adapt` | values of external variables; requests that shards cannot serve |
//! | `request`, `batch` | what clients ask, and what they get |
//! | `running` | operators list and end the queries of all nodes |

mod adapt;
pub(crate) mod batch;
pub(crate) mod compiled;
mod document_parts;
pub(crate) mod evaluate;
mod explain_indexes;
mod filters;
mod here;
mod interface;
pub(crate) mod joins;
pub(crate) mod modules;
pub(crate) mod plan;
pub(crate) mod projecting;
mod query_run;
pub(crate) mod request;
pub(crate) mod resolver;
pub(crate) mod results;
mod run;
mod running;
pub(crate) mod start;
pub mod trees;
pub(crate) mod uris;
pub(crate) mod variables;
