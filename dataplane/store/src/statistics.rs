//! Size figures of a container on one shard. They are computed on demand, by a scan that holds one pair at a time.

use crate::keyspace;
use crate::kv::{Caching, Cf, KvError, Snapshot};
use crate::posting;
use crate::version::Record;
use crate::visible::VisibleVersions;
use bytes::Bytes;
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ContainerStatistics {
    pub documents: u64,
    /// Size of the documents' texts as they were put.
    pub text_bytes: u64,
    /// Nodes in the newest versions, including attributes.
    pub nodes: u64,
    /// Keys and values of all retained versions and of the name directory, before compression.
    pub storage_bytes: u64,
    /// Keys and values of index entries, before compression. Not part of `storage_bytes`.
    pub index_bytes: u64,
    /// The newest retained write or deletion; zero if there is none.
    pub modified: Timestamp,
}

impl ContainerStatistics {
    /// Adds the figures of another shard.
    pub fn merge(&mut self, other: &Self) {
        self.documents = self.documents.saturating_add(other.documents);
        self.text_bytes = self.text_bytes.saturating_add(other.text_bytes);
        self.nodes = self.nodes.saturating_add(other.nodes);
        self.storage_bytes = self.storage_bytes.saturating_add(other.storage_bytes);
        self.index_bytes = self.index_bytes.saturating_add(other.index_bytes);
        self.modified = self.modified.max(other.modified);
    }

    /// Scans a container. Returns `None` as soon as `is_wanted` says that nobody is waiting for the result.
    pub fn scan(
        snapshot: &dyn Snapshot,
        shard: ShardId,
        container: ContainerId,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Option<Self>, KvError> {
        let mut total = Self::default();
        let mut previous_document: Option<Bytes> = None;
        let parts = [
            (Cf::Write, container),
            (Cf::Write, container.directory()),
            (Cf::Block, container),
            (Cf::Index, container),
        ];
        for (family, id) in parts {
            for pair in snapshot.scan(family, keyspace::container_range(shard, id)) {
                if !is_wanted() {
                    return Ok(None);
                }
                let (key, value) = pair?;
                let bytes = (key.len() + value.len()) as u64;
                if family == Cf::Index || (family == Cf::Block && key.ends_with(&posting::LABEL.to_be_bytes())) {
                    total.index_bytes += bytes;
                } else {
                    total.storage_bytes += bytes;
                }
                if family != Cf::Write || id.is_directory() {
                    continue;
                }
                // The newest version of each document comes first.
                let (document, commit_ts) = keyspace::split_version(&key)?;
                if previous_document.as_deref() != Some(document) {
                    previous_document = Some(key.slice(..document.len()));
                    total.add_newest(&Record::decode(&value, commit_ts)?);
                }
            }
        }
        Ok(Some(total))
    }

    fn add_newest(&mut self, record: &Record) {
        self.modified = self.modified.max(record.commit_ts());
        if let Record::Put(info) = record {
            self.merge(&Self { documents: 1, text_bytes: info.text_bytes, nodes: info.nodes, ..Self::default() });
        }
    }
}

/// A lower bound on the size of the documents of a shard that share one hash, and so cannot be separated by a split. It
/// exceeds half of the shard if one shard key or document has more than three quarters.
pub fn largest_key_bytes(snapshot: &dyn Snapshot, shard: ShardId) -> Result<u64, KvError> {
    // Boyer and Moore's majority vote, with weights.
    let mut leader = None;
    let mut lead_bytes = 0;
    let mut versions = VisibleVersions::new(snapshot, keyspace::shard_range(shard), Timestamp::MAX, Caching::Bypass);
    while let Some((_, info)) = versions.next_document()? {
        if info.placed_by.is_some() && info.placed_by == leader {
            lead_bytes += info.text_bytes;
            continue;
        }
        if info.text_bytes > lead_bytes {
            leader = info.placed_by;
        }
        lead_bytes = lead_bytes.abs_diff(info.text_bytes);
    }
    Ok(lead_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{MemoryKv, change};
    use crate::{EncodedDocument, Kv, mvcc};
    use phoenixmldb_types::DocumentName;
    use phoenixmldb_xdm::ParseOptions;

    const SHARD: ShardId = ShardId(2);
    const CONTAINER: ContainerId = ContainerId(7);

    fn key(container: ContainerId, name: &str) -> Vec<u8> {
        keyspace::document(SHARD, container, &DocumentName::parse(name).unwrap())
    }

    fn put(kv: &MemoryKv, document: &[u8], xml: &str, at: u64) -> u64 {
        let content = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        change(kv, |overlay| mvcc::put(overlay, document, &content, Timestamp(at))).unwrap().nodes
    }

    fn scan(kv: &MemoryKv) -> ContainerStatistics {
        ContainerStatistics::scan(&*kv.snapshot(), SHARD, CONTAINER, &|| true).unwrap().unwrap()
    }

    #[test]
    fn counts_cover_the_newest_versions_and_storage_covers_all() {
        let kv = MemoryKv::default();
        assert_eq!(scan(&kv), ContainerStatistics::default());
        put(&kv, &key(CONTAINER, "a"), "<old><b/><c/><d/></old>", 1);
        let nodes = put(&kv, &key(CONTAINER, "a"), "<a x='1'/>", 2);
        put(&kv, &key(CONTAINER, "b"), "<b/>", 3);
        change(&kv, |overlay| mvcc::put_deletion(overlay, &key(CONTAINER, "b"), Timestamp(4)));
        let storage_bytes = kv.dump().iter().map(|(_, key, value)| (key.len() + value.len()) as u64).sum();
        put(&kv, &key(ContainerId(8), "a"), "<other/>", 5);
        let entry = key(CONTAINER, "entry");
        change(&kv, |overlay| overlay.put(Cf::Index, entry.clone(), Vec::new()));
        let expected = ContainerStatistics {
            documents: 1,
            text_bytes: 10,
            nodes,
            storage_bytes,
            index_bytes: entry.len() as u64,
            modified: Timestamp(4),
        };
        assert_eq!(scan(&kv), expected);
        assert_eq!(ContainerStatistics::scan(&*kv.snapshot(), SHARD, CONTAINER, &|| false), Ok(None));
    }
}
