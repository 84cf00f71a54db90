//! Runs the operators of a plan as fragments on the shards that they concern.

pub(crate) mod deep_pages;
mod directory_lookup;
pub(crate) mod fan_out;
pub(crate) mod joins;
pub(crate) mod key_findings;
pub(crate) mod key_survey;
pub(crate) mod operators;
pub(crate) mod pruning;
pub(crate) mod pushdown;
pub(crate) mod requests;
pub(crate) mod selection;
