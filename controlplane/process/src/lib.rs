//! What every node's process needs, whatever its roles: data directory, ports and readiness.
//!
//! ```text
//!  phoenixmldb-controller ─┐                                 ┌─ controlplane/controller: the control group
//!                          ├─► Process: folder, ports, ──────┤
//!  phoenixmldb-server ─────┘   cluster, Raft groups          └─ dataplane/node: documents, in phoenixmldb-server only
//! ```
//!
//! | file | what |
//! |---|---|
//! | [`process`] | starts a node, serves it, and stops it |
//! | `find_cluster`, `duplicate_check`, `greet` | greets peers until the node has a cluster; ends one of two processes with the same identity |
//! | `upgrade_window` | refuses to run beside a release that is too old |
//! | `migrations` | what the data directories of earlier releases require |
//! | [`forming`] | greetings, and what is decided from them; pure |
//! | [`data_dir`], [`descriptors`], [`signals`], [`program`] | the folder; file descriptors; SIGTERM; log, errors and exit codes |
//! | `json_log`, `log_queue` | fatal errors and panics as JSON; a log that cannot block the node |
//! | `predecessor` | waits for the lock and the ports of a process that was just killed |
//! | [`ports`] | both ports: connections, addresses, HTTP pages, health |
//! | `audit` | the log of who has done what |
//! | `gate` | who sends a request, and whether the caller may |
//! | [`security`] | certificates: of the node, of its client port, and the authorities that sign them |
//! | [`rpc`], [`view`] | the services that every node has, and the cluster as any node can show it |
//! | `disk_monitor`, `ballast` | watches the free disk space; sets space aside for a full disk |
//! | `disk_probe` | notices a file system that hangs while the log is idle |
//! | `saved_files`, [`corruption`] | files that the data directory has lost; corrupt data that the node has found |
//! | `drills` | recovery drills ask the process for faults |
//! | [`reporter`], `resources`, `shortages` | what the process puts into its heartbeats; what it uses of its machine, and lacks |
//! | `recent` | keeps a blocked report from delaying heartbeats |
//! | [`metrics`], [`readiness`] | metrics of the process and of the cluster; whether the node is ready, and why not |
//! | `catch_up`, `service_manager` | whether the replicas have caught up; notifications for systemd |
//! | [`verify`] | checks the files of a stopped node, for `phoenixmldb-admin` |
//! | [`log_database`] | opens the Raft logs; finds and accepts a lost write-ahead log |
//! | [`standalone`] | a process that has only the controller role |
//! | [`error`], [`limits`] | why a node does not start; bounds |

#![allow(missing_docs)] // only our own programs import this crate

mod audit;
mod ballast;
mod catch_up;
pub mod corruption;
pub mod data_dir;
pub mod descriptors;
mod disk_monitor;
mod disk_probe;
mod drills;
mod duplicate_check;
pub mod error;
mod find_cluster;
pub mod forming;
mod gate;
mod greet;
mod json_log;
pub mod limits;
pub mod log_database;
mod log_queue;
pub mod metrics;
mod migrations;
pub mod ports;
mod predecessor;
pub mod process;
pub mod program;
pub mod readiness;
mod recent;
pub mod reporter;
mod resources;
pub mod rpc;
mod saved_files;
pub mod security;
mod service_manager;
mod shortages;
pub mod signals;
pub mod standalone;
mod upgrade_window;
pub mod verify;
pub mod view;

pub use error::StartError;
pub use phoenixmldb_controller::link::Link;
pub use process::Process;

/// A random key for [`phoenixmldb_config::CallerRules`] of a server that admits only the process which has started it.
#[must_use]
pub fn new_private_key() -> String {
    gate::keys::new_key().2
}
