//! Chooses how many documents the next batch takes. Their size is not known in advance, so batches start small.

use crate::limits::{BULK_BATCH_BYTES, BULK_BATCH_GROWTH_FACTOR, BULK_FIRST_BATCH_DOCUMENTS};

pub(super) struct BatchSize {
    documents: usize,
    documents_max: usize,
    target_bytes: u64,
}

impl BatchSize {
    pub(super) fn new(documents_max: usize, transaction_bytes_max: u64) -> Self {
        let target_bytes = BULK_BATCH_BYTES.min(transaction_bytes_max / 2);
        Self { documents: documents_max.min(BULK_FIRST_BATCH_DOCUMENTS), documents_max, target_bytes }
    }

    pub(super) const fn documents(&self) -> usize {
        self.documents
    }

    /// Adapts to a committed batch of this many bytes.
    pub(super) fn committed(&mut self, bytes: u64) {
        let fitting = self.target_bytes.saturating_mul(self.documents as u64) / bytes.max(1);
        let largest = self.documents_max.min(self.documents * BULK_BATCH_GROWTH_FACTOR);
        self.documents = usize::try_from(fitting).unwrap_or(usize::MAX).clamp(1, largest);
    }

    /// Adapts to a batch that has failed with this many documents. Returns false if it cannot be split.
    pub(super) fn halve(&mut self, documents: usize) -> bool {
        self.documents = (documents / 2).max(1);
        documents > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_until_they_reach_their_documents_or_their_bytes() {
        for (document_bytes, expected) in [(0, 1_000), (1_000, 1_000), (1 << 20, 8), (60 << 20, 1)] {
            let mut size = BatchSize::new(1_000, 64 << 20);
            for _ in 0..5 {
                size.committed(size.documents() as u64 * document_bytes);
            }
            assert_eq!(size.documents(), expected, "{document_bytes}");
        }
    }

    #[test]
    fn a_failed_batch_is_split_down_to_one_document() {
        let mut size = BatchSize::new(5, 64 << 20);
        assert_eq!(size.documents(), 5);
        assert!(size.halve(3) && size.documents() == 1);
        assert!(!size.halve(1) && size.documents() == 1);
    }
}
