//! The ways in which a shard finds the documents of a fragment. `plan.rs` chooses among them.

pub(crate) mod cached_values;
pub(crate) mod candidates;
pub(crate) mod column_searches;
pub(crate) mod columns;
pub(crate) mod index_lookup;
pub(crate) mod index_order;
mod json_order;
pub(crate) mod learner;
pub(crate) mod nearest;
pub(crate) mod ordered_shards;
pub(crate) mod parts;
pub(crate) mod projection;
pub(crate) mod scan;
pub(crate) mod segments;
pub(crate) mod stored_segment;
pub(crate) mod suggestions;
pub(crate) mod tail;
pub(crate) mod text_index;
pub(crate) mod text_matches;
pub(crate) mod word_positions;
