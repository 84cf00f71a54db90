//! What an open transaction has done so far: its changes wait here for the commit, and what it has read is remembered.

use crate::change::{DocumentKey, Write, Writes};
use crate::limits::TRANSACTION_AUTOMATIC_POSTING_BYTES_MAX;
use crate::limits::{SELECTIONS_BYTES_MAX, VALIDATED_RANGES_MAX};
use crate::transactions::calls::Calls;
use crate::transactions::write_index::WriteIndex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::indexer::inherit_metadata;
use phoenixmldb_protocol::transport::FragmentRequest;
use phoenixmldb_runtime::memory_pool::{MemoryPool, MemoryReservation};
use phoenixmldb_shard::Change;
use phoenixmldb_shard::txn::NameRange;
use phoenixmldb_store::posting::Posting;
use phoenixmldb_types::{ContainerId, ContainerName, HashRange, IndexKey, MapContainer, Metadata};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a serializable transaction has read.
#[derive(Clone, Debug, Default)]
pub struct Reads {
    /// Single documents, also those that do not exist.
    pub documents: BTreeMap<DocumentKey, ContainerName>,
    /// Containers of which a query has read all documents.
    pub containers: BTreeSet<ContainerId>,
    /// Folders of which a query has read all documents.
    pub(crate) folders: BTreeSet<NameRange>,
    /// Fragments that have read only the documents that satisfy their conditions.
    pub(crate) selections: Vec<Arc<FragmentRequest>>,
    selections_bytes: usize,
    /// The hashes of all documents that could change one of those containers, folders or selections.
    pub ranges: BTreeSet<HashRange>,
}

impl Reads {
    /// Once the selections are too large to send with the commit, further ones count as reads of their whole collections.
    pub fn add_selection(&mut self, fragment: Arc<FragmentRequest>) {
        let values = fragment.variables.iter().flat_map(|(_, values)| values);
        let bytes = size_of::<FragmentRequest>()
            + fragment.query.len()
            + values.map(|value| size_of_val(value) + value.to_str().len()).sum::<usize>();
        if self.selections_bytes + bytes > SELECTIONS_BYTES_MAX {
            return self.add_collection(fragment.container, &fragment.folder);
        }
        self.selections_bytes += bytes;
        self.selections.push(fragment);
    }

    /// Whether anything was read otherwise than by name.
    pub(crate) fn has_collections(&self) -> bool {
        !(self.containers.is_empty() && self.folders.is_empty() && self.selections.is_empty())
    }

    pub fn add_ranges(&mut self, ranges: impl IntoIterator<Item = HashRange>) {
        self.ranges.extend(ranges);
        if self.ranges.len() > VALIDATED_RANGES_MAX || self.ranges.contains(&HashRange::ALL) {
            self.ranges = BTreeSet::from([HashRange::ALL]);
        }
    }

    /// Notes that a query has read a folder on all its shards, or the whole container if `folder` is empty.
    pub fn add_whole(&mut self, container: &MapContainer, folder: &str) {
        self.add_collection(container.id, folder);
        self.add_ranges([container.partitioner().range()]);
    }

    pub fn append(&mut self, other: Self) {
        self.add_ranges(other.ranges);
        // Unlike `extend`, `append` would take time for all earlier reads.
        self.documents.extend(other.documents);
        self.containers.extend(other.containers);
        self.folders.extend(other.folders);
        other.selections.into_iter().for_each(|fragment| self.add_selection(fragment));
    }

    /// Notes that a folder was read, or the whole container if `folder` is empty. The caller adds the ranges.
    pub fn add_collection(&mut self, container: ContainerId, folder: &str) {
        if folder.is_empty() {
            self.containers.insert(container);
        } else {
            self.folders.insert(NameRange { container, prefix: folder.to_owned() });
        }
    }
}

#[derive(Clone, Debug)]
pub struct Buffer {
    /// Shared with queries that run on these changes. A write while one of them still has it copies all of them.
    pub writes: Arc<Writes>,
    index: Arc<WriteIndex>,
    /// The first document written. Its shard will keep the transaction's record.
    pub(crate) first_written: Option<DocumentKey>,
    pub reads: Reads,
    /// The documents that were read for update. The commit validates them under any isolation.
    pub(crate) locked: Reads,
    pub calls: Calls,
    /// The memory of `writes`, reserved as long as a copy of this buffer exists.
    memory: Arc<MemoryReservation>,
    /// Entries of automatic indexes in the changes so far, in bytes. They do not count against the transaction's limit.
    automatic_bytes: u64,
}

/// The memory of one change, in bytes.
fn size(key: &DocumentKey, change: &Change) -> u64 {
    let content = match change {
        Change::Put(document) => document.encoded_bytes() + document.posting_bytes(),
        Change::Delete | Change::Expire => 0,
    };
    (content + key.name.as_str().len()) as u64
}

impl Buffer {
    /// An empty buffer, which takes its memory from a pool.
    pub(crate) fn new(pool: &Arc<MemoryPool>) -> Self {
        let (writes, first_written, reads, locked, calls) = Default::default();
        let (index, memory) = (Arc::new(WriteIndex::new(pool)), Arc::new(pool.reservation()));
        Self { writes, index, first_written, reads, locked, calls, memory, automatic_bytes: 0 }
    }

    /// The index of the writes so far, for a query.
    pub fn write_index(&mut self) -> Arc<WriteIndex> {
        if self.index.is_behind() {
            Arc::make_mut(&mut self.index).catch_up(&self.writes);
        }
        self.index.clone()
    }

    /// The size of all changes.
    pub fn bytes(&self) -> u64 {
        self.memory.bytes()
    }

    /// Makes room for the entries that a change has in the automatic indexes with these keys. Once the
    /// allowance is used up, replaces them by entries that match every condition.
    pub(crate) fn allow_for_automatic(&mut self, change: &mut Change, keys: &[IndexKey]) {
        let Change::Put(document) = change else { return };
        let all_bytes = document.posting_bytes();
        let entries = &mut document.postings.entries;
        let automatic: Vec<Posting> = entries.extract_if(.., |posting| keys.contains(&posting.index())).collect();
        let declared_bytes = document.posting_bytes();
        let fits =
            self.automatic_bytes + (all_bytes - declared_bytes) as u64 <= TRANSACTION_AUTOMATIC_POSTING_BYTES_MAX;
        let kept = automatic.into_iter().map(|posting| if fits { posting } else { Posting::any(posting.index()) });
        document.postings.entries.extend(kept);
        self.automatic_bytes += (document.posting_bytes() - declared_bytes) as u64;
    }

    /// Gives a put without metadata the metadata that the transaction has written to its document so far.
    pub(crate) fn keep_metadata(&self, key: &DocumentKey, change: &mut Change, container: Option<&MapContainer>) {
        let Change::Put(document) = change else { return };
        if let Some(Change::Put(before)) = self.writes.get(key).map(|known| &known.change) {
            document.label = document.label.take().or_else(|| before.label.clone());
        }
        if document.metadata.is_some() {
            return;
        }
        let written = match self.writes.get(key).map(|known| &known.change) {
            Some(Change::Put(before)) => before.metadata.clone(),
            // The transaction has deleted the document, so this put creates a new one.
            Some(Change::Delete | Change::Expire) => Some(Metadata::default()),
            None => None,
        };
        if let Some(metadata) = written {
            inherit_metadata(container, document, metadata);
        }
    }

    /// Adds changes, all or none. Error: the changes would take more than `bytes_max`, or more than the pool has.
    pub(crate) fn add(&mut self, changes: Vec<(DocumentKey, Write)>, bytes_max: u64) -> Result<(), CoordinatorError> {
        let mut bytes = self.memory.bytes();
        for (key, write) in &changes {
            let before = self.writes.get(key).map_or(0, |known| size(key, &known.change));
            bytes = bytes - before + size(key, &write.change);
        }
        if bytes.saturating_sub(self.automatic_bytes.min(2 * TRANSACTION_AUTOMATIC_POSTING_BYTES_MAX)) > bytes_max {
            return Err(CoordinatorError::TransactionTooLarge { bytes, max: bytes_max });
        }
        self.memory.resize(bytes)?;
        for (key, write) in changes {
            self.first_written.get_or_insert_with(|| key.clone());
            let before = self.writes.get(&key).map(|known| &known.change);
            Arc::make_mut(&mut self.index).replace(&key, before, &write.change);
            Arc::make_mut(&mut self.writes).insert(key, write);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_types::DocumentName;
    use phoenixmldb_xdm::ParseOptions;

    fn put(name: &str, bytes: usize) -> (DocumentKey, Write) {
        let xml = format!("<a>{}</a>", "x".repeat(bytes));
        let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        let key = DocumentKey { container: ContainerId(1), name: DocumentName::parse(name).unwrap() };
        (key, Write::new(ContainerName::parse("c").unwrap(), Change::Put(document)))
    }

    #[test]
    fn a_document_written_twice_counts_once() {
        let mut buffer = Buffer::new(&MemoryPool::new("tests", u64::MAX));
        buffer.add(vec![put("b", 1_000), put("a", 10)], u64::MAX).unwrap();
        let before = buffer.memory.bytes();
        buffer.add(vec![put("b", 1_000)], u64::MAX).unwrap();
        assert_eq!((buffer.memory.bytes(), buffer.writes.len()), (before, 2));
        assert_eq!(buffer.first_written.as_ref().unwrap().name.as_str(), "b");
        buffer.add(vec![put("b", 10)], u64::MAX).unwrap();
        assert!(buffer.memory.bytes() < before);
    }

    #[test]
    fn postings_count_as_memory() {
        let (key, mut write) = put("a", 10);
        let without = size(&key, &write.change);
        let posting = Posting::text(IndexKey(1), &"x".repeat(50));
        let Change::Put(document) = &mut write.change else { panic!("a put") };
        document.postings.entries.insert(posting);
        assert!(size(&key, &write.change) >= without + 50);
    }

    #[test]
    fn entries_of_automatic_indexes_never_exceed_the_limit() {
        for (postings, kept) in [(100, 100), (TRANSACTION_AUTOMATIC_POSTING_BYTES_MAX / 60, 1)] {
            let (key, mut write) = put("a", 10);
            let limit = size(&key, &write.change);
            let Change::Put(document) = &mut write.change else { panic!("a put") };
            document.postings.entries.extend((0..postings).map(|n| Posting::text(IndexKey(1), &format!("{n:060}"))));
            let mut buffer = Buffer::new(&MemoryPool::new("tests", u64::MAX));
            buffer.allow_for_automatic(&mut write.change, &[IndexKey(1)]);
            assert!(matches!(&write.change, Change::Put(document) if document.postings.entries.len() == kept));
            buffer.add(vec![(key, write)], limit).unwrap();
        }
    }

    #[test]
    fn a_put_beyond_the_bound_changes_nothing() {
        let mut buffer = Buffer::new(&MemoryPool::new("tests", u64::MAX));
        buffer.add(vec![put("a", 1_000)], 2_000).unwrap();
        let before = buffer.memory.bytes();
        let refused = buffer.add(vec![put("b", 1_000)], 2_000).unwrap_err();
        assert!(matches!(refused, CoordinatorError::TransactionTooLarge { .. }), "{refused}");
        assert_eq!((buffer.memory.bytes(), buffer.writes.len()), (before, 1));
    }

    #[test]
    fn all_transactions_are_bounded_together() {
        let pool = MemoryPool::new("open transactions", 3_000);
        let (mut first, mut second) = (Buffer::new(&pool), Buffer::new(&pool));
        first.add(vec![put("a", 2_000)], u64::MAX).unwrap();
        let refused = second.add(vec![put("b", 2_000)], u64::MAX).unwrap_err();
        assert!(matches!(refused, CoordinatorError::Overloaded { .. }), "{refused}");
        let committing = first.clone();
        drop(first);
        assert!(second.add(vec![put("b", 2_000)], u64::MAX).is_err(), "the commit still has the changes");
        drop(committing);
        second.add(vec![put("b", 2_000)], u64::MAX).unwrap();
        drop(second);
        assert_eq!(pool.bytes(), 0);
    }
}
