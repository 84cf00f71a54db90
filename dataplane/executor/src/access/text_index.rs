//! Opens the segments of an index for a reader's timestamp, and finds the documents that have some terms.

use super::segments::SegmentSet;
use crate::error::{Result, failed};
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use phoenixmldb_store::segments::writer::ANY_TERM;
use phoenixmldb_store::{KvError, index_state, posting};
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::ValueRange;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

impl<'a> SegmentSet<'a> {
    /// `None` if the index is not complete on this shard, or too far from the reader's timestamp.
    pub(crate) fn of_index(run: &ShardRun<'_>, view: &'a View<'_>, index: &DeclaredIndex) -> Result<Option<Self>> {
        let (shard, container) = run.reader.place();
        let snapshot = &*view.snapshot;
        let state = index_state::get(snapshot, shard, container).map_err(failed)?;
        let known = state.as_ref().and_then(|state| state.index(index.key)).filter(|known| known.usable_from.is_some());
        let Some(journal) = known.and_then(|known| known.journal) else { return Ok(None) };
        Self::open(view, (shard, container), Some(index.key), journal)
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
