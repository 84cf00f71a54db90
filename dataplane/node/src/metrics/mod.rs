//! What a data node counts, and how it reports it.
//!
//! | file | what |
//! |---|---|
//! | [`counters`] | counters of this process; a new counter is one row of the table there |
//! | [`document_counts`] | documents and bytes of each shard, counted in the background |
//! | [`sliding_window`] | rates per second from counters |
//! | [`export`] | the metrics page, and the load that heartbeats carry |

pub mod counters;
pub mod document_counts;
pub mod export;
mod jobs;
mod pressure;
pub mod sliding_window;
