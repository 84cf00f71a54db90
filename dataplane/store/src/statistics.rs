//! Size figures of a container on one shard. They are computed on demand, by a scan that holds one pair at a time.

use crate::keyspace;
use crate::kv::{Caching, Cf, KvError, Snapshot};
use crate::posting;
use crate::version::{Record, VersionInfo};
use crate::visible::VisibleVersions;
use bytes::Bytes;
use phoenixmldb_types::{ContainerId, Digest, ShardId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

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

/// The size of all retained versions of a shard's documents, as they were put. Blocks that versions share count once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RetainedSize {
    pub bytes: u64,
    /// At least this much has one shard key or is one document, so that no split divides it.
    pub largest_key_bytes: u64,
}

impl RetainedSize {
    /// Reads the record of every version, and no content.
    pub fn scan(snapshot: &dyn Snapshot, shard: ShardId) -> Result<Self, KvError> {
        let mut size = Self::default();
        let mut leader = None;
        let mut newer: Option<(u64, VersionInfo)> = None;
        let range = keyspace::shard_range(shard);
        let mut records = snapshot.cursor(Cf::Write, range.clone(), Caching::Bypass);
        records.seek(&range.start);
        while let Some((key, value)) = records.entry()? {
            let (document, commit_ts) = keyspace::split_version(key)?;
            if let Record::Put(info) = Record::decode(value, commit_ts)? {
                let identity = xxh3_64(document);
                let successor = newer.take().filter(|(known, _)| *known == identity);
                let bytes = successor.map_or(info.text_bytes, |(_, successor)| unshared_bytes(&info, &successor));
                size.bytes += bytes;
                // Boyer and Moore's majority vote, with weights.
                let candidate = Some(info.placed_by.unwrap_or(identity));
                if candidate == leader {
                    size.largest_key_bytes += bytes;
                } else {
                    leader = if bytes > size.largest_key_bytes { candidate } else { leader };
                    size.largest_key_bytes = size.largest_key_bytes.abs_diff(bytes);
                }
                newer = Some((identity, info));
            }
            records.advance();
        }
        Ok(size)
    }
}

fn unshared_bytes(info: &VersionInfo, successor: &VersionInfo) -> u64 {
    let blocks = &info.blocks[..info.content_blocks()];
    let unshared = blocks.iter().filter(|block| successor.blocks.binary_search(block).is_err()).count();
    info.text_bytes * unshared as u64 / blocks.len().max(1) as u64
}

/// The digest of a container's documents on a shard.
pub fn digest(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    at: Timestamp,
) -> Result<Digest, KvError> {
    let mut digest = Digest::default();
    let mut versions = VisibleVersions::new(snapshot, keyspace::container_range(shard, container), at, Caching::Bypass);
    while let Some((name, info)) = versions.next_document()? {
        digest = digest.with(Digest::of(name.as_str(), info.commit_ts.0, info.content_hash));
    }
    Ok(digest)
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
