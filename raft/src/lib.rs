//! Runs the Raft groups of a process, for both planes. openraft decides; this crate connects it to disks, the network
//! and states.
//!
//! ```text
//!   node / controller                     this crate                                    openraft
//!   ─────────────────        ────────────────────────────────────────        ───────────────────────────────
//!   propose, read_barrier ─► RaftGroup ──────────────────────────────────►  elections, replication, commit
//!   ReplicatedState       ◄─ machine   ◄────────────────────────────────── apply in order, snapshots
//!   LogEngine (raftdb)    ◄─ log_store ◄────────────────────────────────── append, vote, purge
//!   Transport (gRPC)      ◄─ network   ◄────────────────────────────────── append, vote, snapshot to peers
//!   frames of peers       ─► inbound ───────────────────────────────────►  append, vote, snapshot from peers
//! ```
//!
//! Commands are bytes without a meaning here. openraft's types stay in this crate, and its version is pinned: run the
//! tests of this crate and the simulation before you raise it.
//!
//! **What other crates use**
//!
//! | file | what is in it |
//! |---|---|
//! | [`groups`] | all groups of this process; start here |
//! | [`group`] | one group |
//! | `propose`, [`status`] | replicates a command; what a replica knows of its group |
//! | [`machine`] | the trait of a replicated state, and its adapter to openraft |
//! | [`log_engine`], [`memory_log`] | the trait that stores logs, and a log in memory |
//! | [`drill_faults`], [`peer_connection`] | what a recovery drill breaks in this process; connections that it can cut |
//! | [`dialer`] | opens all connections to other nodes |
//! | [`peer_channel`] | the channel beneath gRPC clients, which the simulation replaces |
//! | [`encryption`] | which connections to other nodes are encrypted |
//! | [`transport`], [`rpc`] | the trait that carries messages between nodes, and its gRPC implementation |
//! | [`snapshot`] | a state in chunks, on its way to another node |
//! | [`peer`], [`addresses`] | members of groups, and where they can be reached now |
//! | [`timing`], `tuning` | timeouts; all settings that can change while groups run |
//! | `cluster_clock`, `clock_comparison` | the time of day that most nodes agree on; asks them for it |
//! | [`limits`], [`error`] | bounds, errors |
//! | `ticker` | the timer that periodic work shares |
//! | `incidents` | restarts tasks that panic, and remembers what the process has survived |
//! | [`durable_file`] | replaces a small file atomically |
//! | [`disk_calls`] | times the calls into the file system that are under way |
//! | [`host`] | the memory and disk space available to the process |
//! | [`meter`], `round_trips` | counters and latencies; the round-trip time to each peer |
//! | `testing` | a simulated network and disk, behind the feature of that name |
//!
//! **Leaders and elections**
//!
//! | file | what is in it |
//! |---|---|
//! | `heartbeat` | one heartbeat per pair of nodes, for all groups |
//! | `repetitions`, `renewal` | an unchanged heartbeat is sent as its digest; how that counts for its groups |
//! | `last_contact`, `runtime_clock` | when leader and followers last heard each other |
//! | `campaign`, `election` | decides when to start an election; starts it |
//! | `disk_health` | a node with a slow disk lets others lead |
//! | `reachability` | so does a node that its followers cannot call |
//! | `link_probes`, `link_health` | and a node whose links are worse than those of the others |
//! | `exclusion`, `fitness` | for how long other leaders are preferred to such a node; which successor is the best |
//! | `apply_progress` | whether a member has applied enough of its log to vote or lead |
//! | `quorum` | majorities, and how voters are asked |
//! | `confirm_leadership`, `read_barrier` | proves leadership for strong reads; one proof for all that wait |
//! | `lease`, `lease_policy` | when a leader needs no such proof |
//! | `watermark` | a number that leaders announce with their heartbeats |
//! | `leadership_transfer`, `resign` | another voter takes over; does that for all groups when a process stops |
//! | `membership` | adds and removes members |
//!
//! **Logs**
//!
//! | file | what is in it |
//! |---|---|
//! | `log_store` | openraft's access to the log of one group |
//! | `log_queue` | lets the appends of one message share a sync |
//! | `pace` | keeps snapshots on their way below a rate |
//! | `log_budget` | limits the disk space of all logs together |
//! | `log_size` | how many bytes a log has |
//! | `leader_commit` | the leader's commit index, as a lagging replica knows it |
//! | `lost_entries` | replicas whose disk lacks entries that they had |
//! | `migrations` | reads what earlier releases have stored |
//! | `log_loss` | replicas whose write-ahead log was deleted or cut short |
//! | `seed` | a new replica starts from a state that was installed before it was opened |
//! | `only_member` | a replica goes on without the others, which are lost |
//! | `fence` | rejects and stops nodes that were declared lost |
//! | `rejection` | the reasons for which a peer rejects a request, and their texts on the wire |
//! | `supervisor` | decides when a group needs a snapshot, purges its log, and notices when it ends |
//!
//! **Connection to openraft**
//!
//! | file | what is in it |
//! |---|---|
//! | `network`, `inbound` | sends messages to other nodes; receives theirs |
//! | `role_watch` | waits for a replica's role or members to change |
//! | `overlap` | sends several appends at once to a distant follower |
//! | `commit_notices` | saves messages that only tell the commit index |
//! | `type_config`, `openraft_errors` | types; errors |
//! | `format`, `encoding` | the bytes of votes, entries and messages; the encoding that all values share |
//! | `runtime`, `priority` | tokio with random numbers that can be seeded; threads with a higher priority |
#![allow(missing_docs)] // Only crates of this workspace import this one: a comment that repeats a name helps nobody.

pub mod addresses;
mod apply_progress;
mod campaign;
mod clock_comparison;
mod cluster_clock;
mod commit_notices;
mod confirm_leadership;
pub mod dialer;
pub mod disk_calls;
mod disk_health;
pub mod drill_faults;
pub mod durable_file;
mod election;
mod encoding;
pub mod encryption;
pub mod error;
mod exclusion;
mod fence;
mod fitness;
mod format;
#[cfg(test)]
mod format_test;
pub mod group;
pub mod groups;
mod heartbeat;
pub mod host;
mod inbound;
#[cfg(all(test, feature = "testing"))]
mod inbound_test;
mod incidents;
mod last_contact;
mod leader_commit;
mod leadership_transfer;
mod lease;
mod lease_policy;
pub mod limits;
mod link_health;
mod link_probes;
mod log_budget;
pub mod log_engine;
mod log_loss;
mod log_queue;
mod log_size;
mod log_store;
mod lost_entries;
pub mod machine;
mod membership;
pub mod memory_log;
pub mod meter;
mod migrations;
mod network;
mod only_member;
mod openraft_errors;
mod overlap;
mod pace;
pub mod peer;
pub mod peer_channel;
pub mod peer_connection;
mod priority;
mod propose;
mod quorum;
mod reachability;
mod read_barrier;
mod rejection;
mod renewal;
mod repetitions;
mod resign;
mod role_watch;
mod round_trips;
pub mod rpc;
mod runtime;
mod runtime_clock;
mod seed;
pub mod snapshot;
pub mod status;
mod supervisor;
#[cfg(feature = "testing")]
pub mod testing;
mod ticker;
pub mod timing;
pub mod transport;
mod tuning;
mod type_config;
mod watermark;

pub use addresses::Addresses;
pub use cluster_clock::ClusterClock;
pub use error::{Fatal, GroupError, StateFault};
pub use group::{LeaderToken, RaftGroup};
pub use groups::{Groups, GroupsConfig, RequestHandler};
pub use incidents::{Incident, Incidents};
pub use lease::LeaseClock;
pub use link_health::LinkFault;
pub use link_probes::{Progress, watch_links};
pub use log_budget::LogBudget;
pub use log_engine::{LogEngine, LogMetrics, LogOp};
pub use machine::{CommittedEntry, ReplicatedState, blocking, position_index};
pub use memory_log::MemoryLog;
pub use meter::{Election, GroupMetrics, Histogram, LATENCY_BOUNDS_US, Latencies, PeerTraffic};
pub use peer::Peer;
pub use priority::{lower_priority, raise_priority};
pub use rejection::{ABANDONED, Rejection};
pub use snapshot::{SnapshotReader, Spool};
pub use status::{GroupStatus, Role};
pub use ticker::Ticker;
pub use timing::Timing;
pub use transport::{Transport, TransportError};
pub use tuning::Tuning;
pub use watermark::Watermark;
