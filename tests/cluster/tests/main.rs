//! Clusters of real processes, one file for each subject. They are one program, because each program more takes as long to build
//! as several of these files.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod alerts;
mod audit;
mod authorities;
mod backup;
mod backup_secrets;
mod batch;
mod client;
mod closed;
mod compose;
mod conformance_equivalence;
mod consistency_check;
mod crash_points;
mod dashboard;
mod data_loss;
mod doctor;
mod document_content;
mod documented_commands;
mod drills;
mod failover;
mod fair_sharing;
mod filtered_queries;
mod full_disk;
mod grpc;
mod import_export;
mod index_equivalence;
mod indexes;
mod install;
mod json;
mod large_documents;
mod log_bound;
mod membership;
mod metadata;
mod metrics;
mod nemesis;
mod node_identity;
mod node_replacement;
mod operations;
#[path = "../../../tui/tests/pty/mod.rs"]
mod pty;
mod queries;
mod query_equivalence;
mod query_profile;
mod query_resources;
mod quorum_loss;
mod raft_port;
mod rebalance;
mod recovery;
mod released;
mod replica_moves;
mod restarts;
mod rolling_restart;
mod running_queries;
mod security;
mod server_process;
mod shard_keys;
mod sign_in;
mod single_node;
mod startup;
mod status;
mod storage_model;
mod tls;
mod transaction_failover;
mod transactions;
