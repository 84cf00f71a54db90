//! The ways in which a shard finds the documents of a fragment. `plan.rs` chooses among them.
//!
//! | file | what |
//! |---|---|
//! | `scan` | hands all documents, or the selected ones, to an operator |
//! | `learner` | filters documents by their events, and builds cached values on the way |
//! | `parts` | reads only some nodes of each document, from its blocks |
//! | `candidates`, `index_lookup`, `cached_values` | the documents that may satisfy the conditions |
//! | `index_order`, `ordered_shards` | the documents with the first values in some order, on all shards of the node |
//! | `json_order` | where the order of an index differs from that of JSON values |
//! | `projection` | streams the parts of documents in segments, and caches those that fit |
//! | `segments` | corrects the segments of a text index or of columns to the timestamp of a reader |
//! | `columns` | opens the columns of a container, and reads their parts through the cache |
//! | `tail` | the documents that have changed since the last segment of columns |
//! | `text_index`, `text_matches` | the documents that a text index names, and the searches that it answers alone |
//! | `column_searches` | gives the matches of a text index the document numbers of columns |
//! | `word_positions` | builds and updates the cached positions of words |

pub(crate) mod cached_values;
pub(crate) mod candidates;
pub(crate) mod column_searches;
pub(crate) mod columns;
pub(crate) mod index_lookup;
pub(crate) mod index_order;
mod json_order;
pub(crate) mod learner;
pub(crate) mod ordered_shards;
pub(crate) mod parts;
pub(crate) mod projection;
pub(crate) mod scan;
pub(crate) mod segments;
pub(crate) mod tail;
pub(crate) mod text_index;
pub(crate) mod text_matches;
pub(crate) mod word_positions;
