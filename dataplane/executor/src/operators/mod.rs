//! Evaluates a fragment over the documents that an access path provides, and sends the results.
//!
//! | file | what |
//! |---|---|
//! | `stream` | all results, or the first ones in document order |
//! | `select` | the documents in which the fragment finds something |
//! | `aggregate` | partial aggregates, partial groups and distinct values |
//! | `top_n` | the first tuples of a sorted result |
//! | `projected` | the same results from a projection, thousands of documents at a time |
//! | `columnar` | the same results from columns, with the documents that those leave undecided |
//! | `searched` | the results of a full-text search from the positions of words |
//! | `structure` | the summary of all paths, for `container describe` |
//! | `column_values` | sends values from columns in the order of their documents |
//! | `join` | the other side of a join |
//! | `writer` | turns results into the parts of the response |
//!
//! A fragment's `Reduction` says which results the coordinator does not need.

pub(crate) mod aggregate;
mod column_values;
pub(crate) mod columnar;
pub(crate) mod join;
pub(crate) mod projected;
pub(crate) mod searched;
pub(crate) mod select;
pub(crate) mod stream;
pub(crate) mod structure;
pub(crate) mod top_n;
mod writer;
