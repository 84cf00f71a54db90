//! Indexes that were declared after their container was created: which there are, and the entries of older documents.
//!
//! ```text
//!  the map has a new index ─► DefineIndexes ─► IndexDocuments, page by page ─► the last page: complete
//! ```
//!
//! From [`ShardCommand::DefineIndexes`](crate::ShardCommand::DefineIndexes) on, every new version is in the index, see
//! [`phoenixmldb_store::index_state`]. The leader looks for the values in older documents, so that all replicas store the same
//! entries, whatever release they have. A page that was found for other indexes than the shard has now changes nothing.

use crate::containers::is_dropped;
use crate::encoding::{read_list, read_name};
use crate::meta::timestamp;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::index_state::{
    self, Addition, IndexState, KnownIndex, OF_METADATA, SEGMENTED, add_postings, replace_postings,
};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::posting::{self, Attachment, Postings};
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::journal::Journal;
use phoenixmldb_store::segments::update::SegmentUpdate;
use phoenixmldb_store::{Cf, KvError};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, ShardId, Timestamp};

/// An index, as a shard hears of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ListedIndex {
    pub key: IndexKey,
    /// The index version that it came with; 0 if the container was created with it.
    pub since: u64,
    /// Whether it has values of the documents' metadata.
    pub of_metadata: bool,
    /// Whether it is kept in [segments](phoenixmldb_store::segments).
    pub is_segmented: bool,
}

/// The indexes that a container has from an index version on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IndexList {
    pub container: ContainerId,
    pub version: u64,
    pub indexes: Vec<ListedIndex>,
    /// Indexes that the container was created with and has lost.
    pub dropped: Vec<IndexKey>,
}

/// The index entries of a version that is older than an index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IndexedDocument {
    pub name: DocumentName,
    pub commit_ts: Timestamp,
    pub postings: Postings,
}

/// A page of documents that the leader has looked at, in the order of their names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IndexPage {
    pub container: ContainerId,
    /// The page has values for the indexes of this version.
    pub version: u64,
    /// Those whose entries are all replaced.
    pub documents: Vec<IndexedDocument>,
    /// Those that keep their entries, with the ones of the new indexes.
    pub additions: Vec<IndexedDocument>,
    /// How many the leader has looked at.
    pub looked_at: u64,
    /// The last one; `None` at the end of the container.
    pub last: Option<DocumentName>,
}

impl IndexList {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let writer = writer.u64(self.container.0).u64(self.version).varint(self.indexes.len() as u64);
        let write = |writer: Writer, index: &ListedIndex| {
            let flags = u8::from(index.of_metadata) * OF_METADATA + u8::from(index.is_segmented) * SEGMENTED;
            writer.u32(index.key.0).u64(index.since).u8(flags)
        };
        let writer = self.indexes.iter().fold(writer, write);
        self.dropped.iter().fold(writer.varint(self.dropped.len() as u64), |writer, key| writer.u32(key.0))
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let (container, version) = (ContainerId(reader.u64()?), reader.u64()?);
        let indexes = read_list(reader, |reader| {
            let (key, since, flags) = (IndexKey(reader.u32()?), reader.u64()?, reader.u8()?);
            Ok(ListedIndex { key, since, of_metadata: flags & OF_METADATA != 0, is_segmented: flags & SEGMENTED != 0 })
        })?;
        let dropped = read_list(reader, |reader| Ok(IndexKey(reader.u32()?)))?;
        Ok(Self { container, version, indexes, dropped })
    }
}

impl IndexPage {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let writer = writer.u64(self.container.0).u64(self.version).varint(self.looked_at);
        let writer = writer.bytes(self.last.as_ref().map_or("", DocumentName::as_str).as_bytes());
        let write = |writer: Writer, document: &IndexedDocument| {
            let writer = writer.bytes(document.name.as_str().as_bytes()).u64(document.commit_ts.0);
            writer.bytes(&document.postings.to_bytes())
        };
        let list = |writer: Writer, all: &[IndexedDocument]| all.iter().fold(writer.varint(all.len() as u64), write);
        let writer = list(writer, &self.documents);
        if self.additions.is_empty() { writer } else { list(writer, &self.additions) }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let (container, version, looked_at) = (ContainerId(reader.u64()?), reader.u64()?, reader.varint()?);
        let last = Some(reader.text()?).filter(|last| !last.is_empty()).map(DocumentName::parse).transpose();
        let last = last.map_err(|error| KvError::damaged("command", error.to_string()))?;
        let read = |reader: &mut Reader<'_>| {
            let (name, commit_ts) = (read_name(reader)?, Timestamp(reader.u64()?));
            Ok(IndexedDocument { name, commit_ts, postings: Postings::from_bytes(reader.bytes()?)? })
        };
        let documents = read_list(reader, read)?;
        let additions = if reader.is_empty() { Vec::new() } else { read_list(reader, read)? };
        Ok(Self { container, version, documents, additions, looked_at, last })
    }
}

/// From now on the container has these indexes. Entries of others are removed.
pub(crate) fn define(overlay: &mut Overlay<'_>, shard: ShardId, list: &IndexList) -> Result<(), KvError> {
    let known = index_state::get(overlay, shard, list.container)?;
    if known.as_ref().is_some_and(|known| known.version >= list.version) || is_dropped(overlay, shard, list.container)?
    {
        return Ok(());
    }
    let known = known.unwrap_or_default();
    let is_listed = |key: &IndexKey| list.indexes.iter().any(|listed| listed.key == *key);
    let gone = known.indexes.iter().map(|index| index.key).chain(list.dropped.iter().copied());
    let container = keyspace::container(shard, list.container);
    for key in gone.filter(|key| !is_listed(key)) {
        overlay.delete_range(Cf::Index, posting::all(&container, key));
    }
    if list.indexes.is_empty() {
        overlay.delete_range(Cf::Index, Attachment::range(&container));
    }
    let written_at = known.written_at;
    let known = |&ListedIndex { key, since, of_metadata, is_segmented }: &ListedIndex| {
        // All documents were written with an index that the container was created with.
        let usable_from = (since == 0).then_some(Timestamp::ZERO);
        let new = KnownIndex { key, since, of_metadata, usable_from, journal: is_segmented.then(Journal::default) };
        known.index(key).copied().unwrap_or(new)
    };
    let indexes = list.indexes.iter().map(known);
    let state = IndexState { version: list.version, written_at, indexes: indexes.collect(), after: None, documents: 0 };
    index_state::put(overlay, shard, list.container, &state);
    Ok(())
}

/// Adds the entries of a page. After the last one, the indexes are complete for all who read later than the newest commit:
/// documents that are deleted, and versions that were replaced before, may lack entries.
pub(crate) fn add(overlay: &mut Overlay<'_>, shard: ShardId, page: &IndexPage) -> Result<(), KvError> {
    let known = index_state::get(overlay, shard, page.container)?;
    let Some(mut state) = known.filter(|known| known.version == page.version && known.lacks_postings()) else {
        return Ok(());
    };
    for document in &page.documents {
        let key = keyspace::document(shard, page.container, &document.name);
        replace_postings(overlay, &key, document.commit_ts, &document.postings)?;
    }
    let additions = page.additions.iter().map(|IndexedDocument { name, commit_ts, postings }| Addition {
        document: keyspace::document(shard, page.container, name),
        commit_ts: *commit_ts,
        postings,
    });
    add_postings(overlay, &Vec::from_iter(additions))?;
    state.documents = state.documents.saturating_add(page.looked_at);
    state.after.clone_from(&page.last);
    if page.last.is_none() {
        let now = timestamp(overlay, shard, MetaTag::LastCommit)?;
        for index in state.indexes.iter_mut().filter(|index| index.usable_from.is_none() && index.journal.is_none()) {
            index.usable_from = Some(now);
        }
    }
    index_state::put(overlay, shard, page.container, &state);
    Ok(())
}

/// An update changes nothing if its index is gone, or if another leader's has come first.
pub(crate) fn update_segments(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    update: &SegmentUpdate,
) -> Result<(), KvError> {
    let Some(mut state) = index_state::get(overlay, shard, update.container)? else { return Ok(()) };
    let index = state.indexes.iter_mut().find(|index| index.key == update.index);
    let Some(KnownIndex { journal: Some(journal), usable_from, .. }) = index else { return Ok(()) };
    if !update.apply(overlay, &IndexKeys::new(shard, update.container, update.index), journal)? {
        return Ok(());
    }
    if usable_from.is_none() {
        // Readers correct the segments to their own timestamp, however old it is.
        *usable_from = update.completes_build.then_some(Timestamp::ZERO);
        state.documents = state.documents.max(update.manifest.built_documents);
    }
    index_state::put(overlay, shard, update.container, &state);
    Ok(())
}
