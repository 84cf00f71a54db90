//! The plan of a fragment on a shard: the compiled query, and what the shard can skip when it runs it.
//!
//! A fragment is the XQuery text that the planner sends to the shards. It reads its documents from
//! [`documents_variable`], and evaluating it on each document separately gives the same result as evaluating it on all.
//! The analyses rely on that. They work on the compiled plan before it is optimized, where names are resolved.
//!
//! | question | analysis |
//! |---|---|
//! | Which documents can an index rule out? | `requirements.rs`, evaluated by `index_predicates.rs` |
//! | How much of it can columns evaluate? | `columnar/` |
//! | Do only the first values in some order matter? | `value_order.rs` |
//! | Which parts of a document are read, if any? | `usage.rs`, interpreted by `needs.rs` and `projection.rs`, after `root_elements.rs` |
//! | Can the positions of words answer a search? | `text_search.rs`, `suggestions.rs` |
//! | Can a vector index find the first tuples? | `nearest.rs` |
//! | Which results does the coordinator not need? | `reduction.rs`, `combine.rs` |
//!
//! `nodes.rs` tells them which nodes of the document an expression selects. Every analysis is sound rather than
//! complete: an expression that it does not know costs time, and never changes a result.

pub mod columnar;
mod combine;
mod compared_values;
mod document_query;
pub mod field_path;
mod fragment_plan;
mod independent;
pub mod index_predicates;
#[cfg(test)]
mod index_predicates_test;
mod infallible;
pub mod nearest;
mod needs;
mod nodes;
pub mod pragmas;
mod projected_trees;
pub mod projection;
mod reduction;
mod requirements;
mod root_elements;
pub mod suggestions;
pub mod text_search;
pub mod typed_values;
mod usage;
pub mod value_order;
mod variables;

pub use crate::eval::Runner;
pub use crate::eval::sorting::kind_of;
pub use combine::{Combine, Kinds, SortKeys, Sorting};
pub use document_query::DocumentQuery;
pub use fragment_plan::FragmentPlan;
pub use needs::{Counting, Needs};
pub use reduction::Reduction;
pub use variables::{FRAGMENT_NAMESPACE, documents_variable, joined_variable};

/// Analyses a fragment in which `$D` stands for the documents, `$J` for the first joined container and `#name` for a
/// reduction pragma.
#[cfg(test)]
fn analyzed(fragment: &str) -> FragmentPlan {
    let text = fragment
        .replace("$D", &format!("${}", documents_variable()))
        .replace("$J", &format!("${}", joined_variable(0)))
        .replace("(#", &format!("(# Q{{{FRAGMENT_NAMESPACE}}}"));
    FragmentPlan::analyze(&text).unwrap_or_else(|error| panic!("{fragment}: {error}"))
}
