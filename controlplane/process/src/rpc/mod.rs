//! The gRPC services that every node has for clients, and the part of `ControlService` that is about identities.

pub(crate) mod access;
pub mod admin;
mod backups;
mod caller;
mod certificates;
mod check_shards;
mod exported_access;
pub(crate) mod identities;
pub(crate) mod local_admin;
pub(crate) mod node_metrics;
mod registration;
mod verbs;
