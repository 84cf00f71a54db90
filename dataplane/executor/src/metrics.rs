//! Counts the work of fragments and scans.

use std::sync::atomic::{AtomicU64, Ordering};

/// `Executor::metrics` exports and describes them.
#[derive(Debug, Default)]
pub struct Counters {
    pub(crate) fragments: AtomicU64,
    pub(crate) fragments_cut_short: AtomicU64,
    pub(crate) fragment_documents: AtomicU64,
    pub(crate) decoded_hits: AtomicU64,
    pub(crate) decoded_misses: AtomicU64,
    pub(crate) skipped_blocks: AtomicU64,
    pub(crate) damaged_blocks: AtomicU64,
    pub(crate) repaired_blocks: AtomicU64,
}

pub(crate) fn increment(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}
