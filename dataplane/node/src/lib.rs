//! The data role of a node: connects the pure crates to disks, the network and clocks. Rules live in the pure crates;
//! these files carry them out.
//!
//! ```text
//!  client port ─► rpc::documents ─► Coordinator ─► transport ─┬─► Replicas (this node)
//!                                                             └─► peer port of another node ─► rpc::shard ─► Replicas
//!  Replicas ─► latch, timestamp, RaftGroup ─► ShardMachine ─► shard::apply ─► Kv
//! ```
//!
//! | file | what |
//! |---|---|
//! | [`data_node`] | wires everything together |
//! | `environment` | the database and the network beneath it |
//! | [`rpc`] | gRPC services of the client port and the peer port |
//! | [`transport`] | calls a replica, on this node or another |
//! | [`replicas`] | the shards and the oracle on this node: opened as the cluster map says, written, read |
//! | `transactions` | steps of transactions, and locks that are in the way |
//! | `jobs` | the table of periodic background jobs |
//! | `maintenance` | background work of a shard's leader: recovery, retention, garbage collection |
//! | `automatic_indexes` | asks for indexes on the paths that queries repeatedly filter on |
//! | `migrations` | rebuilds the indexes, tallies and columns of earlier releases |
//! | [`machine`] | the state machines to which Raft applies committed entries |
//! | `snapshot` | sends the state of a shard to another node, and installs one |
//! | `split` | copies a shard to its children, seals it, and opens them |
//! | `eraser` | removes purged data from the files |
//! | `reclaim` | frees the disk space and cache memory of deleted containers and replicas |
//! | `scrub` | looks for corrupt data in the background, and replaces damaged replicas |
//! | `statistics`, [`verify`] | the sizes of a container as messages; checks the databases of a stopped node |
//! | `seed` | builds new replicas from a staged backup |
//! | [`timestamps`] | asks the oracle, with one request for all waiting callers |
//! | [`oracle_search`] | finds a way to the leader of the oracle |
//! | [`metrics`] | counters, the metrics page, and the load that heartbeats carry |
//! | `standby` | copies another cluster, and hands the role of the primary over |
//! | `error` | turns the error of one layer into that of the next |
//! | [`limits`], `memory` | bounds with their reasons; how memory is divided |
//!
//! A driver has the name of the pure file whose decisions it carries out: `shard/src/txn/recovery.rs` decides,
//! `maintenance/recovery.rs` acts.

// Only the program and the simulation import this crate. Its names have to speak for themselves.
#![allow(missing_docs)]

mod automatic_indexes;
pub mod data_node;
mod environment;
mod eraser;
mod error;
mod jobs;
pub mod limits;
pub mod machine;
mod maintenance;
mod memory;
pub mod metrics;
mod migrations;
pub mod oracle_search;
mod reclaim;
pub mod replicas;
pub mod rpc;
mod scrub;
mod seed;
mod snapshot;
mod split;
mod standby;
mod statistics;
pub mod timestamps;
mod transactions;
pub mod transport;
pub mod verify;

pub use data_node::{DataNode, DataNodeConfig};
pub use environment::{BlockCache, Environment, WrapOracle};
pub use memory::request_bodies_bytes_max;
pub use phoenixmldb_coordinator::{ControlPlane, CoordinatorError};
pub use phoenixmldb_query::{SpillFile, SpillSpace};
pub use phoenixmldb_raft::host::memory_bytes;
pub use phoenixmldb_raft::{StateFault, raise_priority};
pub use phoenixmldb_runtime::threads::failed_starts_total as failed_thread_starts;
pub use scrub::comparison::ComparisonLog;
pub use scrub::state::ScrubReport;
