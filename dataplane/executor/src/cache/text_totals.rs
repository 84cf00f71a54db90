//! The counts that scores depend on, so that a ranking need not read the documents that lack its words.

use super::container::HeapSize;

/// The searched nodes of some documents, and their words.
#[derive(Clone, Copy, Default)]
pub(crate) struct TextTotals {
    pub(crate) texts: u64,
    pub(crate) words: u64,
}

impl HeapSize for TextTotals {
    fn heap_bytes(&self) -> usize {
        0
    }
}
