//! Reads listed documents many at a time, for `backup` and `export`.

use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{DocumentInfo, GetDocumentResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX};
use std::collections::VecDeque;

/// Largest response to a batch, in bytes.
pub const RESPONSE_BYTES_MAX: u64 = BATCH_BYTES_MAX as u64;

/// Most text that a batch asks for, in bytes: the stored form may be larger, and shards hold unequal shares.
const TEXT_BYTES_MAX: u64 = RESPONSE_BYTES_MAX / 4;

/// Largest document that joins a batch, in bytes: the cost of a call of its own is negligible beyond that.
const MEMBER_BYTES_MAX: u64 = 256 << 10;

/// Consecutive items of a listing that are read in one call.
pub struct Batch<T> {
    /// In the order of the listing.
    pub items: Vec<T>,
    /// The sum of the listed sizes.
    pub text_bytes: u64,
    /// The only item has to be read on its own.
    pub is_alone: bool,
}

impl<T> Default for Batch<T> {
    fn default() -> Self {
        Self { items: Vec::new(), text_bytes: 0, is_alone: false }
    }
}

impl<T> Batch<T> {
    /// A batch whose only item is read on its own.
    pub fn alone(text_bytes: u64, item: T) -> Self {
        Self { items: vec![item], text_bytes, is_alone: true }
    }

    /// Adds an item with a document of this size. If it does not fit, it begins the next batch, and this one is returned.
    pub fn push(&mut self, item: T, bytes: u64) -> Option<Self> {
        let is_alone = bytes > MEMBER_BYTES_MAX;
        let is_full = self.items.len() == BATCH_DOCUMENTS_MAX || self.text_bytes.saturating_add(bytes) > TEXT_BYTES_MAX;
        let complete = if is_alone || is_full || self.is_alone { self.take() } else { None };
        self.items.push(item);
        self.text_bytes = self.text_bytes.saturating_add(bytes);
        self.is_alone = is_alone;
        complete
    }

    /// Ends the batch. `None` if it is empty.
    pub fn take(&mut self) -> Option<Self> {
        (!self.items.is_empty()).then(|| std::mem::take(self))
    }
}

/// The memory that a document takes, in bytes. Metadata and escapes can make that much more than the listed size.
fn received_bytes(got: &GetDocumentResponse) -> u64 {
    let metadata = got.metadata.iter().flat_map(|metadata| &metadata.values);
    (got.content.len() + metadata.map(|(key, value)| key.len() + value.len()).sum::<usize>()) as u64
}

/// The documents of a batch, in the order in which they were requested. The default lacks all of them.
#[derive(Default)]
pub struct BatchResponse {
    documents: VecDeque<Option<GetDocumentResponse>>,
    /// The memory taken by the documents returned so far.
    bytes: u64,
}

impl BatchResponse {
    /// Returns the next document, and falls back to `single_read` if the response lacks it. Once the memory of the
    /// batch is used up, it returns `None` instead of falling back, and the caller has to read the document later.
    pub async fn next_or<E>(
        &mut self,
        single_read: impl Future<Output = Result<Option<GetDocumentResponse>, E>>,
    ) -> Result<Option<GetDocumentResponse>, E> {
        let got = match self.documents.pop_front().flatten() {
            None if self.bytes < RESPONSE_BYTES_MAX => single_read.await?,
            got => got,
        };
        self.bytes += got.as_ref().map_or(0, received_bytes);
        Ok(got)
    }

    /// Reads documents of one container. The response may lack some, which are then read on their own.
    #[phoenixmldb_types::boxed]
    pub async fn read(client: &Client, listed: &[&DocumentInfo], options: &ReadOptions) -> Result<Self, ClientError> {
        let mut documents = Vec::new();
        if let Some(first) = listed.first() {
            let names = listed.iter().map(|info| info.name.clone()).collect();
            match client.get_documents(&first.container, names, options.consistency, options.at_timestamp).await {
                Ok(response) => documents = response.documents,
                // Single reads tell which document is damaged.
                Err(error) if error.code() == Some(Code::Internal) => {}
                Err(error) => return Err(error),
            }
        }
        let mut documents = documents.into_iter().peekable();
        let is_of = |got: &GetDocumentResponse, name: &str| got.document.as_ref().is_some_and(|read| read.name == name);
        let documents = listed.iter().map(|info| documents.next_if(|got| is_of(got, &info.name))).collect();
        Ok(Self { documents, bytes: 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of documents in each batch.
    fn lengths(sizes: &[u64]) -> Vec<usize> {
        let mut batch = Batch::default();
        let mut complete: Vec<_> = sizes.iter().filter_map(|bytes| batch.push((), *bytes)).collect();
        complete.extend(batch.take());
        complete.iter().map(|batch| batch.items.len()).collect()
    }

    #[test]
    fn small_documents_share_a_call_and_large_ones_have_their_own() {
        assert_eq!(lengths(&[1_000; 2_500]), [1_000, 1_000, 500]);
        assert_eq!(lengths(&[MEMBER_BYTES_MAX; 20]), [16, 4]);
        assert_eq!(lengths(&[1, 1, u64::MAX, MEMBER_BYTES_MAX + 1, 1, 1]), [2, 1, 1, 2]);
    }
}
