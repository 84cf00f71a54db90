//! What a data node counts, and how it reports it.

pub(crate) mod backups;
pub mod counters;
pub mod document_counts;
pub mod export;
mod jobs;
mod pressure;
mod scheduling;
pub mod sliding_window;
