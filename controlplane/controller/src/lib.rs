//! The control plane's driver: the control group, what its leader does, and the link that every node has to it.
//!
//! ```text
//!  heartbeats ─► heartbeats, trends ─┬─► leader_duties: form, place, record who leads and who is down ─┬─► propose ─► machine
//!  replicated state ─────────────────┼─► replicas ─► mover: groups get the replicas they lack ─────────┘
//!                                    └─► problems ─► cluster_view: what operators see
//! ```
//!
//! | file | what |
//! |---|---|
//! | [`controller`] | the control group on this node: proposals, heartbeats, the view of its leader |
//! | [`link`], [`service`] | the half that runs on every node; the gRPC service between the two halves |
//! | `leader_duties` | what the leader does on its own |
//! | `leadership` | operators move the leadership of the control group and of shards |
//! | `replicas`, `mover` | which groups need other replicas, pure; and how they get them, also when a node is removed |
//! | `splits`, `split_requests` | when shards are split, pure; and how operators ask for it |
//! | `capacity` | which nodes have the disk space for another replica; pure |
//! | `change_settings` | operators change settings of the running cluster |
//! | [`removal`] | operators remove nodes, and replace lost disks |
//! | [`absentees`] | silent members, and whether they are running on an empty disk; pure |
//! | `access` | admins change users, roles and keys |
//! | `requests` | carries out each `ControlRequest` of a data node |
//! | `renames` | containers are renamed, and their previous names released |
//! | `data_loss` | carries out and records accepted losses of data |
//! | `lost_groups` | pure: which groups have lost their majority, how they can continue, and what to advise |
//! | `deletions` | undeletes containers, and purges them when space is short |
//! | `timestamps` | asks the timestamp oracle for the present |
//! | `quorum_loss` | whether and from which controller the control group may restart without its majority; pure |
//! | `upgrade`, `generation` | whether an upgrade is complete or held, pure; and how the generation is raised |
//! | `backups` | the running backups, from what their commands report to the nodes; pure |
//! | `migrations` | events, which keep their first wording; the rebuilding of outdated data after an upgrade; pure |
//! | `security`, `security_view` | operators close the cluster, or open it again; what nodes tell of certificates and callers, pure |
//! | `maintenance` | operators take nodes out of service for a while |
//! | `verbs` | what operators have asked for becomes an event |
//! | `operations`, `stalls` | what operators have begun, how far it is, and why it waits; pure |
//! | `votes`, `control_votes` | who votes in the control group, pure; and how the group agrees on it |
//! | `balancing`, `request_rates` | when replicas and leaders move to even out the nodes, and how busy each shard is; pure |
//! | `failed_moves` | the moves that balancing has stopped trying, and why; pure |
//! | [`heartbeats`], [`trends`] | the last heartbeat of each node, and what only several of them show; pure |
//! | `backlogs`, `incoming` | whether replicas keep up with applying their logs; whether a node has yet to receive replicas; pure |
//! | [`cluster_view`], [`problems`] | what operators see, and what needs them; pure |
//! | `link_faults` | which node or link explains the faults that nodes report; pure |
//! | `log_ages`, `pins` | replication lag as a time; pinned leaders; pure |
//! | [`machine`], [`state_file`] | the replicated state behind Raft, and its file |
//! | [`membership`] | the cluster that a disk belongs to |
//! | [`peers`], `json`, [`time_span`], [`limits`] | channels to other nodes; JSON in their messages; `3d 4h`; bounds |
//! | `disk_space` | when the free space that a node reports makes it read-only |
//! | `index_builds` | indexes of existing containers |
//! | `index_changes` | ages automatic indexes, and notes when all shards have completed an index |
//! | `move_slots` | how many more replicas may move to and from each node |
//! | `polling` | waits for what only the next heartbeats can show |
//! | `postponed` | postpones the re-replication of a lost disk while `restore-node` stages a backup on the replacement |
//! | `restores` | reports restores that are running or were interrupted |
//! | `secure_defaults` | the control leader protects a cluster without an operator, before a new one places its shards, and when an upgrade is finalized |
//! | `standby`, `standby_view` | answers the other site, protects a primary from its standby, and reports on both |
//! | `shared_view` | the view of the cluster that all nodes fetch in the background, built once for all of them |
//!
//! The simulation runs all of it. Only the [`peers::Dialer`], the [`state_file::StateFile`], the [`link::Reporter`] and the
//! [`service::Identities`] come from outside, in production from `controlplane/process`.

#![allow(missing_docs)] // only our own crates import this one

pub mod absentees;
mod access;
mod backlogs;
mod backups;
mod balancing;
mod capacity;
mod change_settings;
pub mod cluster_view;
mod control_votes;
pub mod controller;
mod data_loss;
mod deletions;
pub mod disk_space;
mod failed_moves;
#[cfg(test)]
mod fixture;
mod generation;
pub mod heartbeats;
mod incoming;
mod index_builds;
mod index_changes;
mod json;
mod leader_duties;
mod leadership;
pub mod limits;
pub mod link;
mod link_faults;
mod log_ages;
mod lost_groups;
pub mod machine;
mod maintenance;
pub mod membership;
mod migrations;
mod move_slots;
mod mover;
mod operations;
pub mod peers;
mod pins;
mod polling;
mod postponed;
pub mod problems;
mod quorum_loss;
pub mod removal;
mod renames;
mod replicas;
mod request_rates;
mod requests;
mod restores;
mod secure_defaults;
mod security;
mod security_view;
pub mod service;
mod shared_view;
mod split_requests;
mod splits;
mod stalls;
mod standby;
mod standby_view;
pub mod state_file;
pub mod time_span;
mod timestamps;
pub mod trends;
mod upgrade;
mod verbs;
mod votes;

pub use controller::{Controller, ControllerConfig};
