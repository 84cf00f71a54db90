//! The ways in which a shard finds the documents of a fragment. `plan.rs` chooses among them.
//!
//! | file | what |
//! |---|---|
//! | `scan` | hands all documents, or the selected ones, to an operator |
//! | `learner` | builds cached values and the path summary while all documents are being read anyway |
//! | `candidates`, `index_lookup`, `cached_values` | the documents that may satisfy the conditions |
//! | `index_order` | the documents with the first values in some order |
//! | `json_order` | where the order of an index differs from that of JSON values |
//! | `path_summary` | counts nodes, or rules out every document |
//! | `projection` | builds and updates the cached parts of all documents |
//! | `word_positions` | builds and updates the cached positions of words |

pub(crate) mod cached_values;
pub(crate) mod candidates;
pub(crate) mod index_lookup;
pub(crate) mod index_order;
mod json_order;
pub(crate) mod learner;
pub(crate) mod path_summary;
pub(crate) mod projection;
pub(crate) mod scan;
pub(crate) mod word_positions;
