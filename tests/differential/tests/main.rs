//! Tests of the query planner over shards in memory.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod generated_queries;
mod json_values;
mod plans;
mod ranking;
mod saxon;
