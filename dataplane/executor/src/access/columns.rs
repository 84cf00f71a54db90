//! Opens the columns of a container, and finds the documents of a segment that may satisfy the conditions.

use super::segments::SegmentSet;
use crate::cache::columns::SegmentKey;
use crate::error::{Result, failed};
use crate::limits::COLUMNAR_PART_MIN;
use crate::replica::reader::{ShardReader, View};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use fixedbitset::FixedBitSet;
use phoenixmldb_columns::{ColumnCondition, Decode, DecodedPart, PartKey, PartSource, Segment};
use phoenixmldb_store::segments::journal::Journal;
use phoenixmldb_store::segments::{IndexKeys, column_parts, manifest};
use phoenixmldb_store::{KvError, columns};
use phoenixmldb_types::DocumentName;
use phoenixmldb_types::migrations::OUTDATED;
use std::collections::BTreeSet;

/// `None` unless the columns are complete on this shard.
pub(crate) fn journal(run: &ShardRun<'_>, view: &View<'_>) -> Result<Option<Journal>> {
    let (shard, container) = run.reader.place();
    let state = columns::get(&*view.snapshot, shard, container).map_err(failed)?;
    Ok(state.filter(|state| state.is_complete).map(|state| state.journal))
}

/// `None` if the columns are incomplete or outdated, or too far from the reader's timestamp.
pub(crate) fn open<'a>(run: &ShardRun<'_>, view: &'a View<'_>) -> Result<Option<SegmentSet<'a>>> {
    let (shard, container) = run.reader.place();
    let Some(journal) = journal(run, view)? else { return Ok(None) };
    // A folder or an index is likely to cost less than finding the changes since an old timestamp.
    if (run.reader.has_folder() || !run.fragment.index_conditions.is_empty()) && !view.has_recent_changes()? {
        return Ok(None);
    }
    let mut set = SegmentSet::open(view, IndexKeys::of_columns(shard, container), journal)?;
    // Only the manifest tells, which a lookup through an index never has to read.
    if set.iter().flat_map(|set| &set.segments).any(|segment| !segment.format.is_current()) {
        run.note_reason(&format!("the columns are {OUTDATED}"));
        return Ok(None);
    }
    set.iter_mut().for_each(|set| set.stale.retain(|name| run.reader.is_in_folder(name)));
    Ok(set)
}

/// How many documents cost as much to read as a scan of the columns, and at least `least`.
pub(crate) fn cost_in_documents(run: &ShardRun<'_>, least: usize) -> Result<usize> {
    let documents = run.reader.approximate_count()?.map_or(0, |(documents, _)| documents);
    Ok(scaled(least).max((documents / COLUMNAR_PART_MIN) as usize))
}

/// One segment of a set. It holds no cursor, so its user may wait for a client.
pub(crate) struct StoredSegment<'a> {
    pub(crate) reader: &'a ShardReader,
    pub(crate) set: &'a SegmentSet<'a>,
    pub(crate) listed: &'a manifest::Segment,
}

impl PartSource for StoredSegment<'_> {
    fn part(&self, key: PartKey, decode: Decode<'_>) -> std::result::Result<DecodedPart, KvError> {
        let segment = self.key();
        let cache = &self.reader.caches.columns.parts;
        if let Some(cached) = cache.get(&(segment, key)) {
            return Ok(cached);
        }
        let part = decode(&column_parts::get(self.set.snapshot, &self.set.keys, segment.id, key)?)?;
        cache.insert((segment, key), part.clone(), part.heap_bytes);
        Ok(part)
    }
}

impl StoredSegment<'_> {
    pub(crate) fn key(&self) -> SegmentKey {
        let (shard, container) = self.reader.place();
        SegmentKey { shard, container, state: self.reader.replica.guard.state(container), id: self.listed.id }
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

    /// Those of some documents that the reader sees in this version, and that may satisfy all conditions.
    pub(crate) fn candidates(
        &self,
        segment: Option<&Segment<'_>>,
        mut documents: FixedBitSet,
        conditions: &[ColumnCondition<'_>],
    ) -> Result<Vec<u32>> {
        for prepared in conditions {
            let Some(segment) = segment.filter(|_| !documents.is_clear()) else { break };
            let found = self
                .reader
                .caches
                .selections
                .of_condition(self.key(), prepared.condition, || prepared.documents(segment));
            found.inspect(|found| documents.intersect_with(found));
        }
        let mut numbers = Vec::with_capacity(documents.count_ones(..));
        numbers.extend(documents.ones().map(|number| number as u32));
        let stale = &self.set.stale;
        // Either lookup reads a page for each document, so the shorter list is looked up.
        let by_name = numbers.len() < stale.len();
        if !numbers.is_empty() && (self.listed.removed > 0 || !stale.is_empty() && !by_name) {
            let none = BTreeSet::new();
            let removed =
                self.set.reader().removed(self.listed, if by_name { &none } else { stale }).map_err(failed)?;
            numbers.retain(|number| !removed.contains(*number));
        }
        if by_name {
            let mut names = self.names(&numbers)?.into_iter();
            numbers.retain(|_| names.next().is_some_and(|name| !stale.contains(&name)));
        }
        Ok(numbers)
    }

    /// The numbers of those documents that the segment has.
    pub(crate) fn numbers(&self, names: &BTreeSet<DocumentName>) -> Result<Vec<u32>> {
        let mut numbers = Vec::new();
        self.set.reader().find(self.listed, names, |_, number| numbers.push(number)).map_err(failed)?;
        Ok(numbers)
    }

    /// The numbers must not descend.
    pub(crate) fn names(&self, numbers: &[u32]) -> Result<Vec<DocumentName>> {
        if numbers.is_empty() { Ok(Vec::new()) } else { self.set.reader().names(self.listed, numbers).map_err(failed) }
    }
}
