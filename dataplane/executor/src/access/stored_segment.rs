//! One segment of an index or of columns: its documents, its cached tables, and the documents that it shares with another.

use super::segments::SegmentSet;
use crate::cache::segments::{Pair, Pairs, SegmentKey, TextTable, cached, each_equal};
use crate::error::{Result, failed};
use crate::replica::reader::ShardReader;
use fixedbitset::FixedBitSet;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_store::KvError;
use phoenixmldb_store::segments::texts::DocumentSet;
use phoenixmldb_store::segments::{labels, manifest};
use phoenixmldb_types::DocumentName;
use std::collections::BTreeSet;
use std::sync::Arc;

/// One segment of a set. It holds no cursor, so its user may wait for a client.
pub(crate) struct StoredSegment<'a> {
    pub(crate) reader: &'a ShardReader,
    pub(crate) set: &'a SegmentSet<'a>,
    pub(crate) listed: &'a manifest::Segment,
}

impl SegmentSet<'_> {
    pub(crate) fn all<'s>(&'s self, reader: &'s ShardReader) -> impl Iterator<Item = StoredSegment<'s>> {
        self.segments.iter().map(move |listed| StoredSegment { reader, set: self, listed })
    }
}

impl StoredSegment<'_> {
    pub(crate) fn key(&self) -> SegmentKey {
        let (shard, container) = self.reader.place();
        let state = self.reader.replica.guard.state(container);
        SegmentKey { shard, container, index: self.set.index, state, id: self.listed.id }
    }

    /// The documents in the reader's folder, including removed ones.
    pub(crate) fn in_folder(&self) -> Result<FixedBitSet> {
        let mut numbers = 0..self.listed.documents;
        if self.reader.has_folder() {
            let folder = self.reader.folder().as_bytes();
            let mut pages = self.set.reader();
            let mut rank = |name: &[u8]| pages.rank(self.listed, name).map_err(failed);
            // No name has this byte.
            numbers = rank(folder)?..rank(&[folder, &[u8::MAX]].concat())?;
        }
        let mut documents = FixedBitSet::with_capacity(self.listed.documents as usize);
        documents.insert_range(numbers.start as usize..numbers.end as usize);
        Ok(documents)
    }

    /// The documents that must not count for the reader: those that were removed, those with these names, and those whose labels it lacks.
    pub(crate) fn excluded(&self, names: &BTreeSet<DocumentName>) -> Result<DocumentSet> {
        let mut excluded = self.set.reader().removed(self.listed, names).map_err(failed)?;
        if let Some(covered) = self.set.labels {
            excluded.add_all(&*cached(&self.reader.caches.segments.hidden, (self.key(), covered.clone()), || {
                let hidden = labels::hidden(self.set.snapshot, &self.set.keys, self.listed, covered).map_err(failed)?;
                Ok::<_, TransportError>((Arc::new(hidden), self.listed.documents as usize / 8))
            })?);
        }
        Ok(excluded)
    }

    /// Whether [`Self::excluded`] has any document without being given a name.
    pub(crate) const fn excludes_some(&self) -> bool {
        self.listed.removed > 0 || self.set.labels.is_some()
    }

    /// The documents that the reader sees in the version that the segment has.
    pub(crate) fn visible(&self) -> Result<FixedBitSet> {
        let mut documents = self.in_folder()?;
        self.excluded(&self.set.stale)?
            .members()
            .filter(|number| *number < self.listed.documents)
            .for_each(|number| documents.remove(number as usize));
        Ok(documents)
    }

    /// The numbers of those documents that the segment has.
    pub(crate) fn numbers(&self, names: &BTreeSet<DocumentName>) -> Result<Vec<u32>> {
        let mut numbers = Vec::new();
        self.set.reader().find(self.listed, names, |_, number| numbers.push(number)).map_err(failed)?;
        Ok(numbers)
    }

    /// The numbers must not descend.
    pub(crate) fn names(&self, numbers: &[u32]) -> Result<Vec<DocumentName>> {
        if numbers.is_empty() {
            return Ok(Vec::new());
        }
        let known = self.reader.caches.segments.names.peek(&self.key());
        let known = known.and_then(|all| numbers.iter().map(|number| all.get(*number as usize).cloned()).collect());
        known.map_or_else(|| self.set.reader().names(self.listed, numbers).map_err(failed), Ok)
    }

    pub(crate) fn all_names(&self) -> Result<Arc<[DocumentName]>> {
        cached(&self.reader.caches.segments.names, self.key(), || {
            let names =
                self.set.reader().names(self.listed, &Vec::from_iter(0..self.listed.documents)).map_err(failed)?;
            let bytes =
                names.iter().map(|name| size_of::<DocumentName>() + name.as_str().len().next_multiple_of(16)).sum();
            Ok((names.into(), bytes))
        })
    }

    /// Only for a segment of an index.
    pub(crate) fn table(&self) -> Result<Arc<TextTable>> {
        cached(&self.reader.caches.segments.tables, self.key(), || {
            let texts = self.set.reader().texts(self.listed).map_err(failed)?;
            if texts.first_texts.len() != self.listed.documents as usize {
                return Err(failed(KvError::damaged("index", "the documents do not match their texts")));
            }
            let table = TextTable::new(texts);
            let bytes = table.heap_bytes();
            Ok((Arc::new(table), bytes))
        })
    }

    /// The documents that this segment of an index shares with one of the columns, in any version.
    pub(crate) fn pairs_with(&self, columns: &StoredSegment<'_>) -> Result<Arc<Pairs>> {
        cached(&self.reader.caches.segments.pairs, (self.key(), columns.listed.id), || {
            let (own, other) = (self.all_names()?, columns.all_names()?);
            let number = |all: &[DocumentName], name| all.element_offset(name).unwrap_or_default() as u32;
            let mut pairs = Vec::new();
            each_equal(&own, &other, Ord::cmp, |one, same| {
                pairs.push(Pair { in_index: number(&own, one), in_columns: number(&other, same) })
            });
            let pairs = Pairs::new(pairs);
            let bytes = pairs.heap_bytes();
            Ok((pairs.into(), bytes))
        })
    }
}
