//! The replicated state of the control plane, as a pure state machine.
//!
//! ```text
//!  Command (JSON in the log) ─► apply(&mut ClusterState) ─► Outcome
//!                                     │
//!                                     └─► ClusterState::map() ─► pushed to every node
//! ```
//!
//! | replicated, here | observed, in the control leader's memory |
//! |---|---|
//! | cluster id, incarnation, settings | heartbeats |
//! | nodes, containers, shard map with epochs, replicas that move | load, lag, who leads which shard, who votes there |
//! | events, which nodes are down, the last known leader of each group, shards whose replicas differ | |
//! | whether the nodes are being evened out, and leaders that have to stay | which moves have failed |
//! | users, roles and keys | |
//!
//! | file | what |
//! |---|---|
//! | [`command`], [`outcome`], [`refusal`] | log entries, their results, and why one changed nothing |
//! | [`apply`](mod@apply) | carries out a command; containers, leaders, settings |
//! | `nodes`, `placing`, `moving` | commands about nodes, about where replicas are, and about replicas that move |
//! | `splitting`, `split_goal` | commands that split shards; which splits lead to what an operator has asked for |
//! | `lost_disks` | what a lost disk is called until its replicas are made again |
//! | `controllers` | commands about who votes in the control group |
//! | `balancing` | commands about evening out the nodes |
//! | `certificates` | commands about how closed the cluster is, and whose certificates count |
//! | `labels`, `providers` | commands about the labels of containers, and about identity providers |
//! | `maintenance` | commands about nodes that others do without for a while |
//! | `retention` | the command that changes the history and expiry of a container |
//! | `rules` | the command that replaces its schemas and default namespaces |
//! | [`renames`] | commands that rename containers and release their previous names |
//! | `deletions` | commands that delete, undelete and purge containers |
//! | `recovery` | the state from which a control group restarts after losing its quorum |
//! | `primary`, `standby`, `era` | commands about replication to another cluster, on either side |
//! | `restores` | commands that mark the containers of an unfinished restore |
//! | `access`, `access_change` | commands about users, roles and keys |
//! | `balancing_mode` | whether that happens |
//! | [`cluster`], [`node_state`] | the state itself, and the rules that always hold |
//! | [`settings`], `units` | one table row for each setting; how durations and shares are written |
//! | `migrations` | the generation of each command, and the [`Rules`] of each generation, which old logs need |
//! | `encoding`, [`limits`] | JSON with a version; bounds |
//! | `automatic_indexes` | the life cycle of automatic indexes |
//! | `index_list` | adds indexes to a container and removes them |
//! | `indexes` | commands about the indexes of a container |
//! | `trusted_hosts` | commands about the hosts from which requests need no credentials |
//! | `value_directories` | the steps of value directories |
//!
//! No clock, no I/O: time comes in the command. Commands and snapshots are JSON with a version, because they are few
//! and outlive releases; `golden/` holds one of each kind.

#![allow(missing_docs)] // only our own crates import this one

pub mod access;
mod access_change;
pub mod apply;
mod automatic_indexes;
mod balancing;
mod balancing_mode;
mod certificates;
pub mod cluster;
pub mod command;
mod controllers;
mod deletions;
mod encoding;
mod era;
mod index_list;
mod indexes;
mod labels;
pub mod limits;
mod lost_disks;
mod maintenance;
mod migrations;
mod moving;
pub mod node_state;
mod nodes;
pub mod outcome;
mod placing;
mod primary;
mod providers;
mod recovery;
pub mod refusal;
pub mod renames;
mod restores;
mod retention;
mod rules;
pub mod settings;
mod split_goal;
mod splitting;
mod standby;
mod trusted_hosts;
mod units;
mod value_directories;
#[cfg(test)]
mod value_directories_test;

#[cfg(test)]
mod apply_test;

pub use access_change::{AccessChange, AccessRefusal, HostChange, ProviderChange};
pub use apply::apply;
pub use automatic_indexes::is_ageing_due;
pub use balancing_mode::Balancing;
pub use cluster::{ClusterState, Event, Inconsistency, Leading, Move, NodeRecord, Removal, SplitRequest, Splitting};
pub use command::{
    Arrangement, Backup, Command, CompleteIndexes, Finding, LeaderChange, Loss, NodeSecurityStep, Relocation,
};
pub use encoding::DecodeError;
pub use indexes::change_container;
pub use lost_disks::node_of_lost_disk;
pub use maintenance::other_leaders;
pub use migrations::Rules;
pub use node_state::{Level, NodeState};
pub use outcome::Outcome;
pub use recovery::{Recovered, Recovery};
pub use refusal::{AWAIT_AUTHORITY, Refusal};
pub use split_goal::{PlannedSplit, SplitGoal};
