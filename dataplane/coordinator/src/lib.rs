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
//! | `rules/` | sets the schemas and namespaces of a container, and validates its stored documents |
//! | `transactions/` | transactions, from their beginning to their commit on several shards |
//! | `documents/` | single documents: put, get, delete, list; containers |
//! | `feed/` | the change feed of a container |
//! | `coordinator.rs` | the type [`Coordinator`]: what it holds, how it finds containers and asks shards |
//! | `change.rs` | what a write changes, and on which shards |
//! | `labels.rs` | what the labels of a caller let it read and write |
//! | `backoff.rs` | the pauses between attempts after conflicts |
//! | `shards/` | the way to a shard: which one, who leads, how often it is asked |
//! | `crash_point.rs` | steps at which tests kill a node |
//! | `control_plane.rs` | what is asked of the control plane |
//! | `restores.rs` | hides a container until its restore has finished |
//! | `engine.rs`, `validator_threads.rs` | keeps evaluation and validation off the threads of the runtime |
//! | `fingerprint.rs` | distinguishes a retry from a different write with the same write id |
//! | `limits.rs` | every bound with its reason |
//! | `generation.rs` | the generation gate of the data plane |
//! | `local_reads.rs` | serves a snapshot with many reads from the followers on this node, so that its round trips do not grow with its documents |
//! | `migrations.rs` | finds the documents that the first releases stored under a name that is not in Unicode normal form C |
//! | `snapshot_pins.rs` | keeps the versions of a snapshot for as long as a backup reads it |
//! | `snapshots.rs` | rejects reads at a timestamp whose answer would differ from what a reader saw at that time |
//! | `standby.rs` | what differs on a standby cluster, and the calls to its shards |
//! | `value_directories/` | maintains the value directories of global and unique indexes |
//!
//! One exception: `coordinator.rs` holds the table of open transactions, `transactions/table.rs`, which does not know the
//! coordinator. Queries are in the crate `phoenixmldb-query`, on top of this one.
//!
//! Every data node has a coordinator, so clients may ask any node. The coordinator sees other nodes only through
//! [`ShardTransport`], the control plane only through [`ControlPlane`], and the cluster as the
//! [`ClusterMap`](phoenixmldb_types::ClusterMap) that the node was last told. No other coordinator needs what this one
//! holds in memory.

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]

pub mod backoff;
pub mod change;
mod control_plane;
mod coordinator;
pub mod crash_point;
pub mod documents;
pub mod engine;
mod feed;
pub mod fingerprint;
mod generation;
mod labels;
pub mod limits;
mod local_reads;
mod migrations;
pub mod restores;
mod rules;
pub mod shards;
mod snapshot_pins;
mod snapshots;
mod standby;
pub mod transactions;
mod validator_threads;
pub mod value_directories;

pub use backoff::ConflictBackoff;
pub use change::Home;
pub use control_plane::ControlPlane;
pub use coordinator::Coordinator;
pub use documents::deletions::Purged;
pub use documents::list::{ListRequest, Listed};
pub use documents::versions::{HistoryRequest, VersionsPage, VersionsRequest};
pub use documents::{DeleteRequest, DocumentInfo, GetRequest, NewDocument, PutRequest, PutResult, ReadAnswer};
pub use feed::{FeedEvent, FeedPage, FeedRequest, FeedStart};
pub use phoenixmldb_protocol::error::CoordinatorError;
pub use phoenixmldb_protocol::shard_transport::ShardTransport;
pub use phoenixmldb_protocol::transport::{Isolation, OpenTransaction, Read, ReadConsistency, TransportError};
pub use phoenixmldb_shard::Committed;
pub use rules::change::{CompiledRules, RulesChange};
pub use rules::scan::{DocumentReport, ValidationPage};
pub use shards::router::Router;
pub use snapshot_pins::SnapshotPins;
pub use transactions::active::BeginRequest;
pub use transactions::active::{Replay, Statement};
pub use transactions::at_leader::RetryTransfer;
pub use transactions::attempt::Retry;
pub use transactions::idempotent::{Begun, CommitAnswer, RequestIdentity};
pub use transactions::outcome::TransactionOutcome;
pub use transactions::replay::Recording;
pub use transactions::work::MetadataRequest;
pub use validator_threads::start as start_validator_threads;
pub use value_directories::{DirectoryDuties, DirectoryJob};
