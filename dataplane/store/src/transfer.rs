//! Copies a version to another shard, where it keeps its timestamps and the keys of its blocks.
//!
//! The caller copies the blocks first, and the versions of a document from the oldest to the newest. Whatever a shard
//! derives from its versions, such as tallies and inline covers, is derived again on arrival.

use crate::codec::{Reader, Writer};
use crate::index_state::{self, IndexState};
use crate::keyspace;
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::mvcc::{self, Record, VersionInfo};
use crate::posting::{self, Attachment, Postings};
use crate::posting_values;
use crate::segments::journal::Journal;
use phoenixmldb_types::{ContainerId, IndexKey, ShardId, Timestamp};

/// A version without its blocks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CopiedVersion {
    pub record: Record,
    /// Its index entries, and its cover.
    pub postings: Postings,
    /// The value of its [`Attachment::Backfill`]; empty if it has none.
    pub backfill: Vec<u8>,
}

impl CopiedVersion {
    /// A version without index entries, such as a deletion.
    #[must_use]
    pub fn bare(record: Record) -> Self {
        Self { record, postings: Postings::default(), backfill: Vec::new() }
    }

    /// Reads the index entries of a version. `document` is the result of [`keyspace::document`].
    pub fn export(snapshot: &dyn Snapshot, document: &[u8], record: Record) -> Result<Self, KvError> {
        let Record::Put(info) = &record else { return Ok(Self::bare(record)) };
        let (shard, container) = keyspace::place_of(document)?;
        let has_changed_indexes = index_state::get(snapshot, shard, container)?.is_some();
        if !has_changed_indexes && info.blocks.iter().all(|(label, _)| *label != posting::LABEL) {
            return Ok(Self::bare(record));
        }
        let mut postings = Postings::default();
        for entry in mvcc::postings(snapshot, document, info)?.entries {
            // A version still lists its entries in indexes that have been dropped.
            if !has_changed_indexes || snapshot.get(Cf::Index, &entry.key(document))?.is_some() {
                postings.entries.insert(entry);
            }
        }
        let attached = |attachment: Attachment| snapshot.get(Cf::Index, &attachment.key(document, info.commit_ts));
        postings.cover = attached(Attachment::Cover)?.map(Vec::from);
        let backfill = attached(Attachment::Backfill)?.map(Vec::from).unwrap_or_default();
        Ok(Self { record, postings, backfill })
    }

    /// As [`Self::export`], for a shard that builds its own indexes. The version lists all its entries, and lacks the block for them.
    pub fn export_to_cluster(snapshot: &dyn Snapshot, document: &[u8], mut info: VersionInfo) -> Result<Self, KvError> {
        let (shard, container) = keyspace::place_of(document)?;
        let has_block = info.blocks.iter().any(|(label, _)| *label == posting::LABEL);
        let has_entries = has_block || index_state::get(snapshot, shard, container)?.is_some();
        let listed = if has_entries { mvcc::postings(snapshot, document, &info)? } else { Postings::default() };
        info.blocks.retain(|(label, _)| *label != posting::LABEL);
        Ok(Self { record: Record::Put(info), postings: Postings { cover: None, ..listed }, backfill: Vec::new() })
    }

    /// As [`Self::import`], for the result of [`Self::export_to_cluster`]. Its entries are completed like those of any writer.
    pub fn import_from_cluster(&self, overlay: &mut Overlay<'_>, document: &[u8]) -> Result<(), KvError> {
        let newest = mvcc::record_at(overlay, document, Timestamp::MAX)?;
        if self.is_superseded_by(newest.as_ref()) {
            return Ok(());
        }
        let mut version = self.clone();
        if let Self { record: Record::Put(info), postings, .. } = &mut version {
            let (shard, container) = keyspace::place_of(document)?;
            // A version still lists its entries in indexes that have been dropped.
            if let Some(state) =
                index_state::get(overlay, shard, container)?.filter(|it| it.version > postings.index_version)
            {
                postings.entries.retain(|entry| state.index(entry.index()).is_some());
            }
            index_state::complete(overlay, document, postings, None)?;
            if !postings.is_empty() {
                let own = mvcc::postings_version(info);
                mvcc::add_postings_block(info, own);
                overlay.put(Cf::Block, keyspace::block(document, own, posting::LABEL), posting::encode(postings));
            }
        }
        version.replace(overlay, document, newest)
    }

    /// Makes this the newest version of a document. Does nothing if the document has this version or a later one.
    pub fn import(&self, overlay: &mut Overlay<'_>, document: &[u8]) -> Result<(), KvError> {
        let newest = mvcc::record_at(overlay, document, Timestamp::MAX)?;
        if self.is_superseded_by(newest.as_ref()) { Ok(()) } else { self.replace(overlay, document, newest) }
    }

    fn is_superseded_by(&self, newest: Option<&Record>) -> bool {
        newest.is_some_and(|newest| newest.commit_ts() >= self.record.commit_ts())
    }

    fn replace(&self, overlay: &mut Overlay<'_>, document: &[u8], newest: Option<Record>) -> Result<(), KvError> {
        let commit_ts = self.record.commit_ts();
        let before = newest.and_then(Record::into_put);
        overlay.put(Cf::Write, keyspace::version(document, commit_ts), self.record.encode());
        if let Some(before) = &before {
            mvcc::retire_postings(overlay, document, before, &self.postings.entries, commit_ts)?;
        }
        posting_values::put_entries(overlay, document, commit_ts, &self.postings, true);
        if !self.backfill.is_empty() {
            overlay.put(Cf::Index, Attachment::Backfill.key(document, commit_ts), self.backfill.clone());
        }
        mvcc::record_change(overlay, document, before.as_ref(), self.record.clone().into_put().as_ref())
    }

    #[must_use]
    pub fn write(&self, writer: Writer) -> Writer {
        let postings = if self.postings.is_empty() { Vec::new() } else { self.postings.to_bytes() };
        writer.u64(self.record.commit_ts().0).bytes(&self.record.encode()).bytes(&postings).bytes(&self.backfill)
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let commit_ts = Timestamp(reader.u64()?);
        let record = Record::decode(reader.bytes()?, commit_ts)?;
        let postings = Some(reader.bytes()?).filter(|bytes| !bytes.is_empty()).map(Postings::from_bytes).transpose()?;
        Ok(Self { record, postings: postings.unwrap_or_default(), backfill: reader.bytes()?.to_vec() })
    }
}

/// Adopts what another shard knows of the indexes of a container. Segments are not copied, so this shard keeps its own
/// journals, and has to build a text index unless it `is_empty` when it hears of it.
pub fn import_indexes(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    container: ContainerId,
    mut state: IndexState,
    is_empty: bool,
) -> Result<(), KvError> {
    let known = index_state::get(overlay, shard, container)?.unwrap_or_default();
    if state.version > known.version {
        remove_unlisted(overlay, shard, container, &state)?;
    }
    for index in state.indexes.iter_mut().filter(|index| index.journal.is_some()) {
        let own = known.index(index.key);
        index.journal = own.map_or(Some(Journal::default()), |own| own.journal);
        index.usable_from = own.map_or(is_empty.then_some(Timestamp::ZERO), |own| own.usable_from);
    }
    index_state::put(overlay, shard, container, &state);
    Ok(())
}

/// Removes the entries of indexes that were dropped after they had been copied.
fn remove_unlisted(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    container: ContainerId,
    state: &IndexState,
) -> Result<(), KvError> {
    let prefix = keyspace::container(shard, container);
    let mut rest = keyspace::container_range(shard, container);
    loop {
        let Some((key, _)) = overlay.scan(Cf::Index, rest.clone()).next().transpose()? else { break };
        let index = IndexKey(Reader::new("posting", &key[prefix.len()..]).u32()?);
        if state.index(index).is_none() {
            overlay.delete_range(Cf::Index, posting::all(&prefix, index));
        }
        let Some(next) = index.0.checked_add(1) else { break };
        rest.start = Writer::new().raw(&prefix).u32(next).finish();
    }
    if state.indexes.is_empty() {
        overlay.delete_range(Cf::Index, Attachment::range(&prefix));
    }
    Ok(())
}
