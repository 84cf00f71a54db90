//! Opens the segments of a text index for a reader's timestamp, and finds the documents that have some terms.

use crate::error::{Result, failed};
use crate::limits::STALE_DOCUMENTS_MAX;
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use phoenixmldb_store::words::manifest::{Manifest, Segment};
use phoenixmldb_store::words::reader::SegmentReader;
use phoenixmldb_store::words::writer::ANY_TERM;
use phoenixmldb_store::words::{IndexKeys, journal};
use phoenixmldb_store::{KvError, Snapshot, index_state, posting};
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::ValueRange;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// A text index as one view has it.
pub(crate) struct TextIndex<'a> {
    snapshot: &'a dyn Snapshot,
    keys: IndexKeys,
    pub(crate) segments: Vec<Segment>,
    /// The documents that the segments may have in another version than the reader sees, or not at all.
    pub(crate) stale: BTreeSet<DocumentName>,
}

impl<'a> TextIndex<'a> {
    /// `None` if the index is not complete on this shard, or too far from the reader's timestamp.
    pub(crate) fn open(run: &ShardRun<'_>, view: &'a View<'_>, index: &DeclaredIndex) -> Result<Option<Self>> {
        let (shard, container) = run.reader.place();
        let snapshot = &*view.snapshot;
        let state = index_state::get(snapshot, shard, container).map_err(failed)?;
        let known = state.as_ref().and_then(|state| state.index(index.key)).filter(|known| known.usable_from.is_some());
        let Some(journal) = known.and_then(|known| known.journal) else { return Ok(None) };
        if journal.entries() > STALE_DOCUMENTS_MAX as u64 {
            return Ok(None);
        }
        let keys = IndexKeys::new(shard, container, index.key);
        let Manifest { newest, segments, .. } = Manifest::get(snapshot, &keys).map_err(failed)?;
        let Some(mut stale) = view.changes_until(newest)? else { return Ok(None) };
        stale.extend(journal::names(snapshot, &keys, journal.start..journal.end).map_err(failed)?);
        Ok((stale.len() <= STALE_DOCUMENTS_MAX).then_some(Self { snapshot, keys, segments, stale }))
    }

    pub(crate) fn reader(&self) -> SegmentReader<'_> {
        SegmentReader::new(self.snapshot, &self.keys)
    }

    /// The documents whose terms the segments have, but not their positions.
    pub(crate) fn inexact(&self) -> std::result::Result<Vec<DocumentName>, KvError> {
        let segments = self.segments.iter().filter(|segment| segment.inexact > 0);
        let names = segments.map(|segment| self.reader().inexact(segment));
        Ok(names.collect::<std::result::Result<Vec<_>, _>>()?.concat())
    }

    /// The documents that may have a term in one of the ranges; `None` if the segments name more than `most`.
    pub(crate) fn documents(
        &self,
        ranges: &[ValueRange],
        most: usize,
    ) -> std::result::Result<Option<BTreeSet<DocumentName>>, KvError> {
        let mut terms: Vec<RangeInclusive<&str>> = Vec::new();
        for range in ranges {
            let ValueRange::Texts(Some(from), Some(to)) = range else { return Ok(None) };
            terms.push(posting::stored_texts(from, to));
        }
        terms.extend(self.segments.iter().any(|segment| segment.inexact > 0).then_some(ANY_TERM..=ANY_TERM));
        let mut reader = self.reader();
        let mut found = Vec::new();
        let mut count = 0;
        for segment in &self.segments {
            let numbers = Vec::from_iter(reader.documents_with(segment, &terms)?.members());
            count += numbers.len();
            if count > most {
                return Ok(None);
            }
            found.push((segment, numbers));
        }
        let mut names = Vec::from_iter(self.stale.iter().cloned());
        for (segment, numbers) in found {
            names.extend(reader.names(segment, &numbers)?);
        }
        Ok(Some(BTreeSet::from_iter(names)))
    }
}
