//! The keys under which [`DeadRanges`] are cached.

use super::container::HeapSize;
use phoenixmldb_store::dead_ranges::DeadRanges;
use phoenixmldb_types::{DeclaredIndex, IndexKey};

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum KeySpace {
    Versions,
    /// A rebuild adds postings without commits, and changes `since`.
    Postings {
        index: IndexKey,
        since: u64,
    },
}

impl KeySpace {
    pub(crate) const fn of(index: &DeclaredIndex) -> Self {
        Self::Postings { index: index.key, since: index.since }
    }
}

/// The reader of a folder has not waited for the transactions with locks outside it, so each folder has entries of its own.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct DeadRangesKey {
    pub(crate) space: KeySpace,
    pub(crate) folder: String,
}

impl HeapSize for DeadRangesKey {
    fn heap_bytes(&self) -> usize {
        self.folder.len()
    }
}

impl HeapSize for DeadRanges {
    fn heap_bytes(&self) -> usize {
        Self::heap_bytes(self)
    }
}
