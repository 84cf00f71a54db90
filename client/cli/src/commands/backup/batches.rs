//! Reads listed documents many at a time, for `backup` and `export`.

use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{DocumentInfo, GetDocumentResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX};
use std::sync::atomic::{AtomicBool, Ordering};

/// Largest response to a batch, in bytes.
pub(crate) const RESPONSE_BYTES_MAX: u64 = BATCH_BYTES_MAX as u64;

/// Most text that a batch asks for, in bytes: the stored form may be larger, and shards hold unequal shares.
const TEXT_BYTES_MAX: u64 = RESPONSE_BYTES_MAX / 4;

/// Largest document that joins a batch, in bytes: the cost of a call of its own is negligible beyond that.
const MEMBER_BYTES_MAX: u64 = 256 << 10;

pub(crate) struct BatchReader<'a> {
    pub(crate) client: &'a Client,
    /// Cleared when the cluster turns out to run an earlier release.
    is_supported: AtomicBool,
}

/// Consecutive items of a listing that are read in one call.
pub(crate) struct Batch<T> {
    pub(crate) items: Vec<T>,
    pub(crate) text_bytes: u64,
    /// The only item has to be read on its own.
    pub(crate) is_alone: bool,
}

impl<T> Default for Batch<T> {
    fn default() -> Self {
        Self { items: Vec::new(), text_bytes: 0, is_alone: false }
    }
}

impl<T> Batch<T> {
    pub(crate) fn alone(text_bytes: u64, item: T) -> Self {
        Self { items: vec![item], text_bytes, is_alone: true }
    }

    /// Adds an item with a document of this size. If it does not fit, it begins the next batch, and this one is returned.
    pub(crate) fn push(&mut self, item: T, bytes: u64, reader: &BatchReader<'_>) -> Option<Self> {
        let is_alone = bytes > MEMBER_BYTES_MAX || !reader.is_supported.load(Ordering::Relaxed);
        let is_full = self.items.len() == BATCH_DOCUMENTS_MAX || self.text_bytes.saturating_add(bytes) > TEXT_BYTES_MAX;
        let complete = if is_alone || is_full || self.is_alone { self.take() } else { None };
        self.items.push(item);
        self.text_bytes = self.text_bytes.saturating_add(bytes);
        self.is_alone = is_alone;
        complete
    }

    /// Ends the batch. `None` if it is empty.
    pub(crate) fn take(&mut self) -> Option<Self> {
        (!self.items.is_empty()).then(|| std::mem::take(self))
    }
}

/// The memory that a document takes, in bytes. Metadata and escapes can make that much more than the listed size.
pub(crate) fn received_bytes(got: &GetDocumentResponse) -> u64 {
    let metadata = got.metadata.iter().flat_map(|metadata| &metadata.values);
    (got.content.len() + metadata.map(|(key, value)| key.len() + value.len()).sum::<usize>()) as u64
}

impl<'a> BatchReader<'a> {
    pub(crate) fn new(client: &'a Client) -> Self {
        Self { client, is_supported: AtomicBool::new(true) }
    }

    /// Reads documents of one container. The result has `None` for each one that the caller has to read on its own.
    pub(crate) async fn read(
        &self,
        listed: &[&DocumentInfo],
        options: &ReadOptions,
    ) -> Result<Vec<Option<GetDocumentResponse>>, ClientError> {
        let mut documents = Vec::new();
        if let Some(first) = listed.first() {
            let names = listed.iter().map(|info| info.name.clone()).collect();
            match self.client.get_documents(&first.container, names, options.consistency, options.at_timestamp).await {
                Ok(response) => documents = response.documents,
                Err(error) if error.code() == Some(Code::Unsupported) => {
                    self.is_supported.store(false, Ordering::Relaxed)
                }
                // Single reads tell which document is damaged.
                Err(error) if error.code() == Some(Code::Internal) => {}
                Err(error) => return Err(error),
            }
        }
        let mut documents = documents.into_iter().peekable();
        let is_of = |got: &GetDocumentResponse, name: &str| got.document.as_ref().is_some_and(|read| read.name == name);
        Ok(listed.iter().map(|info| documents.next_if(|got| is_of(got, &info.name))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::ClusterClientOptions;

    /// The number of documents in each batch.
    fn lengths(sizes: &[u64], is_supported: bool) -> Vec<usize> {
        let options = ClusterClientOptions { nodes: vec!["127.0.0.1:1".into()], ..ClusterClientOptions::default() };
        let client = Client::new(options).unwrap();
        let reader = BatchReader { client: &client, is_supported: is_supported.into() };
        let mut batch = Batch::default();
        let mut complete: Vec<_> = sizes.iter().filter_map(|bytes| batch.push((), *bytes, &reader)).collect();
        complete.extend(batch.take());
        complete.iter().map(|batch| batch.items.len()).collect()
    }

    #[tokio::test]
    async fn small_documents_share_a_call_and_large_ones_have_their_own() {
        assert_eq!(lengths(&[1_000; 2_500], true), [1_000, 1_000, 500]);
        assert_eq!(lengths(&[MEMBER_BYTES_MAX; 20], true), [16, 4]);
        assert_eq!(lengths(&[1, 1, u64::MAX, MEMBER_BYTES_MAX + 1, 1, 1], true), [2, 1, 1, 2]);
        assert_eq!(lengths(&[1, 1, 1], false), [1, 1, 1]);
    }
}
