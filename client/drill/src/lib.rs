//! Recovery drills: something is broken on purpose on a live cluster, while a client proves that no acknowledged write
//! is lost and no strong read is stale. Then it is mended.
//!
//! | file | what |
//! |---|---|
//! | [`catalogue`] | the drills |
//! | [`mod@plan`] | what a drill does on a certain cluster, or why it cannot run there; pure |
//! | [`safety`] | whether a cluster is well, and what it can do without; pure |
//! | [`ledger`] | what clients have seen, and whether that can be true; pure |
//! | [`report`] | what a drill has found, and the verdict; pure |
//! | [`mod@run`] | one drill, from the first write to the report |
//! | `acts`, `compare` | what each drill breaks, step by step |
//! | `minority` | checks what a partitioned node does with writes and reads |
//! | `overload` | runs a crowd of queries, and checks that the cluster only rejects some |
//! | `sites` | switches over to the standby cluster and back |
//! | `stage`, `mending` | what the steps share; how everything is undone |
//! | `watcher` | looks at the cluster meanwhile |
//! | [`load`] | writers and readers; also for `demo` and for tests |
//! | [`server`], `command_line` | the servers on this machine: signals, and how to start one again |
//! | `guest` | a node that joins for a drill |
//! | [`program`] | runs `phoenixmldb-cluster` for what operators would type |
//! | `error` | why a drill cannot begin, or a part of it has failed |

#![allow(missing_docs)] // Only the command line and tests import this crate: a comment that repeats a name helps nobody.

mod acts;
pub mod catalogue;
mod command_line;
mod compare;
pub mod error;
#[cfg(test)]
mod fixture;
mod guest;
pub mod ledger;
pub mod limits;
pub mod load;
mod mending;
mod minority;
mod overload;
pub mod plan;
pub mod program;
pub mod report;
pub mod run;
pub mod safety;
pub mod server;
mod sites;
mod stage;
mod watcher;

pub use catalogue::{DRILLS, Drill};
pub use error::DrillError;
pub use guest::GUESTS;
pub use plan::{Plan, plan};
pub use program::Program;
pub use report::{Report, Verdict};
pub use run::{Setting, run};
pub use server::{Server, Servers};
