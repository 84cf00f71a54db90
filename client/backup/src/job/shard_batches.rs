//! Divides the documents of a bulk write into calls that each go to as few shards as possible.

use phoenixmldb_client::ContainerLayout;

/// Documents in one call, in documents: more would make the log entries of a shard larger, and the load no faster.
const BATCH_DOCUMENTS_MAX: usize = 256;

/// Documents that are read ahead for each shard, in documents: enough that a log entry costs little beside its documents.
const WINDOW_DOCUMENTS_PER_SHARD: usize = 64;

/// Most documents that are read ahead, in documents: 64 MiB of small ones.
const WINDOW_DOCUMENTS_MAX: usize = 64 << 10;

/// How the documents for one container are divided.
pub struct ShardBatches {
    /// Without it, the calls only go to more shards.
    pub layout: Option<ContainerLayout>,
    /// A call has at most this much text, unless it has a single document.
    pub bytes_max: usize,
}

impl ShardBatches {
    /// How many documents to divide together.
    #[must_use]
    pub fn window_documents(&self) -> usize {
        let shards = self.layout.as_ref().map_or(0, |layout| layout.cluster_shards);
        (shards * WINDOW_DOCUMENTS_PER_SHARD).clamp(BATCH_DOCUMENTS_MAX, WINDOW_DOCUMENTS_MAX)
    }

    /// `document` gives the name and the content of an item, if it has any.
    pub fn divide<T>(&self, mut all: Vec<T>, document: impl Fn(&T) -> Option<(&str, &[u8])>) -> Vec<Vec<T>> {
        if let Some(layout) = self.layout.as_ref().filter(|_| all.len() > BATCH_DOCUMENTS_MAX) {
            all.sort_by_cached_key(|item| document(item).map(|(name, _)| layout.partitioner().hash(name)));
        }
        let mut batches: Vec<Vec<T>> = Vec::new();
        let mut bytes = 0;
        for item in all {
            let more = document(&item).map_or(0, |(_, content)| content.len());
            bytes += more;
            match batches.last_mut().filter(|last| last.len() < BATCH_DOCUMENTS_MAX && bytes <= self.bytes_max) {
                Some(last) => last.push(item),
                None => {
                    batches.push(vec![item]);
                    bytes = more;
                }
            }
        }
        batches
    }
}
