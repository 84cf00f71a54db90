//! Queries over the whole cluster, from their text to their results.
//!
//! ```text
//!  compile and plan ─► one timestamp for all shards ─► evaluate the plan, whose operators send fragments to the shards
//! ```
//!
//! | where | what |
//! |---|---|
//! | `coordinator.rs` | the type [`QueryCoordinator`], with the caches of a node |
//! | `request.rs`, `variables.rs` | what clients ask, and what they get |
//! | `start.rs`, `endpoint.rs`, `roles.rs`, `interface.rs` | the calls of clients, and the rights with which a query runs |
//! | `compile/`, `namespaces/` | compiles a query with the stored modules, and the default namespaces of its containers |
//! | `task.rs`, `run.rs`, `query_run.rs`, `here.rs`, `evaluate.rs` | runs the plan on this node, at a strong or a stale timestamp |
//! | `resolver/`, `fragments/` | what the engine reads itself, and what it leaves to the shards |
//! | `results/` | merges and sorts the results of the shards |
//! | `updates/`, `bulk/` | turns updates into writes; runs an update in resumable batches |
//! | `explain/`, `hints/`, `describe.rs` | plans, probable mistakes in a query, and the paths of a container |
//! | `monitoring/` | running and slow queries, for operators |
//! | `cluster_access.rs` | what the shards of this node ask its coordinator for |
//! | `limits.rs` | every limit with its reason |

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]

mod bulk;
mod cluster_access;
mod compile;
mod coordinator;
mod describe;
mod endpoint;
mod evaluate;
mod explain;
mod fragments;
mod here;
mod hints;
mod interface;
pub mod limits;
mod monitoring;
mod namespaces;
mod query_run;
mod request;
mod resolver;
mod results;
mod roles;
mod run;
mod start;
mod task;
mod updates;
mod variables;

pub use bulk::job::BulkRequest;
pub use bulk::run::{BulkLimits, BulkProgress, BulkState};
pub use bulk::start::PreparedBulkUpdate;
pub use coordinator::QueryCoordinator;
pub use describe::{DescribeRequest, DescribeView, Described};
pub use hints::finding::Hint;
pub use request::{Explanation, QueryRequest, ResultPart, Summary};
pub use results::batch::{ItemBatch, ItemRun};
pub use results::spill_space::{SpillFile, SpillSpace};
pub use task::query_tasks_total;
pub use variables::Value;
