//! A cluster in one process, simulated from a seed: production code on networks, disks and clocks that fail.
//!
//! ```text
//!  seed ─┬─► nemesis: faults of nodes, networks, disks, clocks ─┐
//!        ├─► operator or members: replicas move ────────────────┼─► World ─► history ─► invariants, digest
//!        └─► clients: reads, writes, transactions ──────────────┘
//! ```
//!
//! | file | what |
//! |---|---|
//! | [`run`](mod@run) | runs one seed from start to end |
//! | [`disasters`] | seeds that destroy any set of disks, and follow the advice of the health assessment |
//! | [`sites`] | seeds with two clusters, of which one is a standby |
//! | [`scenarios`] | scripted histories that expose planted bugs |
//! | [`world`] | the simulated cluster |
//! | [`clients`] | what clients do, and how their answers are checked |
//! | [`api`] | their calls to the public services |
//! | `lockstep` | runs the threads of queries in a reproducible order |
//! | [`nemesis`], `hung_disks` | the faults |
//! | `members` | moves replicas at random, in runs without a control plane |
//! | `indexes` | rebuilds an index while clients write and use it |
//! | `operator` | removes, drains and rebuilds nodes, in runs with a control plane |
//! | `splitter` | splits shards, in the same runs |
//! | [`monitor`] | checks the cluster while it runs |
//! | [`invariants`] | the rules, one file for each |
//! | [`history`] | the events of a run, and their digest |
//! | [`panics`] | collects the panics of a run |
//! | [`parallel`] | runs many seeds at the same time |
//!
//! The same seed always gives the same history, byte for byte. `./check --sim SEED` repeats one.

#![allow(missing_docs)] // only our own tests and programs import this crate

pub mod api;
pub mod clients;
pub mod disasters;
pub mod history;
mod hung_disks;
mod indexes;
pub mod invariants;
mod lockstep;
mod members;
pub mod monitor;
pub mod nemesis;
mod operator;
pub mod panics;
pub mod parallel;
pub mod run;
pub mod scenarios;
pub mod sites;
mod splitter;
pub mod world;

pub use parallel::{cores, run_and_print, run_in_order};
pub use run::{Report, RunConfig, in_simulated_time, run};
pub use world::ClusterConfig;
