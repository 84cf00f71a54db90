//! However a query runs, it gives the answer of a model, or that of the plainest way to run it.
//!
//! Every source of queries starts and loads servers through [`crate::shared`], runs a query through
//! [`phoenixmldb_cluster_tests::answers`], and compares the reply in [`comparisons`].
//!
//! | source | queries | reference |
//! |---|---|---|
//! | [`histories`] | from a grammar, between writes, index changes, splits and restarts | the engine alone |
//! | [`applications`] | joins, modules, variables and updates, from `tests/differential` | the engine alone |
//! | [`trees`] | over documents of many blocks, between updates, kills and snapshots | plain structs |
//! | [`listed`] | one of each form that the planner knows | fetched documents on one shard |
//! | [`conformance`] | those of the W3C suite | fetched documents |
//! | [`indexes`] | comparisons of every type, with values of every type | a scan |
//!
//! `PHOENIXMLDB_SEED` repeats a run.

#![allow(clippy::print_stdout)] // the steps and differences explain a failure

mod applications;
mod comparisons;
mod conformance;
mod histories;
mod indexes;
mod listed;
mod trees;

use phoenixmldb_cluster_tests::drill_size;

/// The number of queries to take from a source that has more than any run can compare. `PHOENIXMLDB_QUERIES` overrides it.
fn queries_wanted(short: usize, long: usize) -> usize {
    std::env::var("PHOENIXMLDB_QUERIES").map_or_else(|_| drill_size(short, long), |count| count.parse().unwrap())
}
