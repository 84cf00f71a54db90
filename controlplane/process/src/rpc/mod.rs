//! The gRPC services that every node has: `ClusterService` for clients, and `ControlService` for other nodes.

pub(crate) mod access;
pub mod admin;
mod backups;
mod caller;
mod certificates;
mod check_shards;
pub mod control;
mod exported_access;
pub(crate) mod node_metrics;
mod registration;
mod verbs;
