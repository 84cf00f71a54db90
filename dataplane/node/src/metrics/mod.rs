//! What a data node counts, and how it reports it.
//!
//! | file | what |
//! |---|---|
//! | [`counters`] | counters of this process; a new counter is one row of the table there |
//! | [`document_counts`] | documents and bytes of each shard, counted in the background |
//! | [`sliding_window`] | rates per second from counters |
//! | `backups` | the backups that report to this node |
//! | [`export`] | the metrics page, and the load that heartbeats carry |

pub(crate) mod backups;
pub mod counters;
pub mod document_counts;
pub mod export;
mod jobs;
mod pressure;
pub mod sliding_window;
