//! Opens the columns of a container, and finds the documents of a segment that may satisfy the conditions.

use super::segments::SegmentSet;
use super::stored_segment::StoredSegment;
use crate::error::{Result, failed};
use crate::limits::{COLUMNAR_PART_MIN, SMALL_DOCUMENT_BYTES};
use crate::replica::reader::View;
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use fixedbitset::FixedBitSet;
use phoenixmldb_columns::{ColumnCondition, Decode, DecodedPart, PartKey, PartSource, Segment};
use phoenixmldb_store::segments::column_parts;
use phoenixmldb_store::segments::journal::Journal;
use phoenixmldb_store::{KvError, columns};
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
    let Some(journal) = journal(run, view)? else { return Ok(None) };
    // A folder or an index is likely to cost less than finding the changes since an old timestamp.
    if (run.reader.has_folder() || !run.fragment.index_conditions.is_empty()) && !view.has_recent_changes()? {
        return Ok(None);
    }
    let mut set = SegmentSet::open(view, run.reader.place(), None, journal)?;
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

/// How many of the shard's documents cost as much to read as so many small ones.
pub(crate) fn in_own_documents(run: &ShardRun<'_>, small_documents: usize) -> Result<usize> {
    let (documents, bytes) = run.reader.approximate_count()?.unwrap_or_default();
    Ok((small_documents as u64 * SMALL_DOCUMENT_BYTES / (bytes / documents.max(1)).max(SMALL_DOCUMENT_BYTES)) as usize)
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
        if !numbers.is_empty() && (self.excludes_some() || !stale.is_empty() && !by_name) {
            let none = BTreeSet::new();
            let removed = self.excluded(if by_name { &none } else { stale })?;
            numbers.retain(|number| !removed.contains(*number));
        }
        if by_name {
            let mut names = self.names(&numbers)?.into_iter();
            numbers.retain(|_| names.next().is_some_and(|name| !stale.contains(&name)));
        }
        Ok(numbers)
    }
}
