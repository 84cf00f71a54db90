//! The part of a data node that serves clients: sends requests to the right shards, and merges their answers.
//!
//! ```text
//!  PutDocument ─► parse and encode once ─► Router: which shard, who leads ─► ShardTransport ─► outcome
//!                                            ▲                                   │
//!                                            └── not the leader, newer map ──────┘   only shards/retry.rs asks again
//! ```
//!
//! Each file imports only files of its own row and of the rows below it, and no files import each other in a circle.
//!
//! | where | what |
//! |---|---|
//! | `query/` | queries, from their text to their results |
//! | `transactions/` | transactions, from their beginning to their commit on several shards |
//! | `documents/` | single documents: put, get, delete, list; containers |
//! | `coordinator.rs` | the type [`Coordinator`]: what it holds, how it finds containers and asks shards |
//! | `change.rs` | what a write changes, and on which shards |
//! | `shards/` | the way to a shard: which one, who leads, how often it is asked |
//! | `blocking.rs`, `memory_pool.rs`, `crash_point.rs` | CPU work, bounds on memory, steps at which tests kill a node |
//! | `cache.rs`, `query_cache.rs`, `kept_trees.rs` | the one cache type, compiled queries, and what the node offers for keeping decoded documents |
//! | `running_queries.rs`, `slow_queries.rs` | the queries that run on this node, and those that took long, for operators |
//! | `fingerprint.rs` | distinguishes a retry from a different write with the same write id |
//! | `item_size.rs` | the limit on one item of a result |
//! | `error.rs`, `limits.rs`, `time.rs` | why requests fail, every bound with its reason, dates |
//!
//! Two exceptions: `coordinator.rs` holds the table of open transactions, `transactions/table.rs`, and compiled queries,
//! `query/compiled.rs`. Neither knows the coordinator.
//!
//! Every data node has a coordinator, so clients may ask any node. The coordinator sees other nodes only through
//! [`ShardTransport`], the control plane only through [`ControlPlane`], and the cluster as the
//! [`ClusterMap`](phoenixmldb_types::ClusterMap) that the node was last told. No other coordinator needs what this one
//! holds in memory.

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]

mod blocking;
pub mod cache;
mod change;
mod coordinator;
pub mod crash_point;
pub mod documents;
mod error;
mod fingerprint;
mod generation;
pub mod item_size;
mod kept_trees;
pub mod limits;
pub mod memory_pool;
mod query;
mod query_cache;
mod running_queries;
mod shards;
mod slow_queries;
mod spill_space;
mod time;
mod transactions;

pub use blocking::{catch_panic, catch_panic_async, run_at_process_priority, run_blocking};
pub use coordinator::Coordinator;
pub use documents::index_marks::has_marks;
pub use documents::index_order::{exceptional_marks, ordering_index};
pub use documents::index_texts::add_texts;
pub use documents::index_values::{ValueCollector, indexed_conditions};
pub use documents::indexer::{Indexer, compared_name, indexed_names};
pub use documents::list::{ListRequest, Listed};
pub use documents::{DeleteRequest, DocumentInfo, GetRequest, NewDocument, PutRequest, PutResult, ReadAnswer};
pub use error::CoordinatorError;
pub use kept_trees::{KeptTree, KeptTrees};
pub use phoenixmldb_shard::Committed;
pub use query::batch::{ItemBatch, ItemRun};
pub use query::bulk::job::BulkRequest;
pub use query::bulk::run::{BulkLimits, BulkProgress, BulkState};
pub use query::bulk::start::PreparedBulkUpdate;
pub use query::projecting::{Grafting, kept_of, wanted_names};
pub use query::request::{QueryRequest, ResultPart, Summary};
pub use query::resolver::JoinedDocuments;
pub use query::trees;
pub use query::variables::Value;
pub use running_queries::{QueryId, QueryInfo};
pub use shards::router::Router;
pub use shards::transport::{
    ControlPlane, Isolation, OpenTransaction, Read, ReadConsistency, ShardTransport, TransportError,
};
pub use shards::{items, transport};
pub use spill_space::{SpillFile, SpillSpace};
pub use transactions::active::BeginRequest;
pub use transactions::idempotent::{Begun, CommitAnswer};
pub use transactions::outcome::TransactionOutcome;
pub use transactions::work::MetadataRequest;
