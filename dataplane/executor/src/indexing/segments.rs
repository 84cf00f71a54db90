//! Finds the next update of a text index or of columns: a merge, the next documents of its first build, or those in its journal.
//!
//! All three put some documents into a new segment, and remove these documents from the others. A
//! commit that comes in between is in the journal, so the update needs no lock and no timestamp.

use super::draft::{Draft, SegmentContents, SegmentSource};
use super::segment_plan::to_merge;
use super::stored_postings::IndexingError;
use crate::limits::{
    COMPACTION_JOURNAL_ENTRIES_MAX, JOURNAL_WINDOW_ENTRIES_MAX, SEGMENT_DOCUMENTS_MAX, STALE_DOCUMENTS_MAX,
};
use phoenixmldb_store::columns::{self, SegmentState};
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::journal::{self, Journal};
use phoenixmldb_store::segments::manifest::{Manifest, Segment, Window};
use phoenixmldb_store::segments::update::SegmentUpdate;
use phoenixmldb_store::{KvError, index_state};
use phoenixmldb_types::IndexKey;

pub struct SegmentStep {
    pub update: SegmentUpdate,
    /// The next step should follow at once. Otherwise it may wait for more writes.
    pub has_sequel: bool,
}

impl<'a> SegmentSource<'a> {
    /// Takes the next documents of the journal, and records the progress in the update.
    fn draft_from_journal(
        self,
        keys: &IndexKeys,
        journal: Journal,
        update: &mut SegmentUpdate,
    ) -> Result<Draft<'a>, IndexingError> {
        // While queries can still use the segments, it matters more that the journal shrinks soon.
        let width = if journal.entries() > STALE_DOCUMENTS_MAX as u64 {
            JOURNAL_WINDOW_ENTRIES_MAX
        } else {
            SEGMENT_DOCUMENTS_MAX
        };
        let window = update.manifest.window.take();
        let end = window.as_ref().map_or(journal.end.min(journal.start + width), |open| open.end);
        let after = window.map(|open| open.after);
        // One more than can fit, so that the draft tells whether any are left.
        let count = SEGMENT_DOCUMENTS_MAX as usize + 1;
        let names = journal::first_names(self.view, keys, journal.start..end, after.as_ref(), count)?;
        let mut draft = Draft::new(self, None, names.len());
        if draft.add_named(names)? {
            // Each entry is a key to delete, so a wide window takes several updates.
            update.journal_start = end.min(journal.start + SEGMENT_DOCUMENTS_MAX);
        }
        if update.journal_start < end {
            update.manifest.window = draft.names.last().cloned().or(after).map(|after| Window { end, after });
        }
        Ok(draft)
    }

    /// The state is `None` if the shard does not know the index yet.
    fn locate(self) -> Result<(IndexKey, IndexKeys, Option<SegmentState>), KvError> {
        let Self { view, shard, container, contents } = self;
        Ok(match contents {
            SegmentContents::Columns(_) => {
                (IndexKey(0), IndexKeys::of_columns(shard, container), columns::get(view, shard, container)?)
            }
            SegmentContents::Index(index) => {
                let known = index_state::get(view, shard, container)?.and_then(|state| state.index(index.key).copied());
                let state = known.and_then(|known| {
                    Some(SegmentState {
                        journal: known.journal?,
                        is_complete: known.usable_from.is_some(),
                        compact_below: 0,
                    })
                });
                (index.key, IndexKeys::new(shard, container, index.key), state)
            }
        })
    }

    /// The journal and the manifest, if the shard knows the index.
    pub fn progress(self) -> Result<Option<(Journal, Manifest)>, KvError> {
        let (_, keys, state) = self.locate()?;
        state.map(|state| Ok((state.journal, Manifest::get(self.view, &keys)?))).transpose()
    }

    /// `None`: nothing is left to do, or the shard does not know the index yet. Without `may_build`, the first build does
    /// not go on.
    pub fn next_step(self, may_build: bool) -> Result<Option<SegmentStep>, IndexingError> {
        self.next_step_compacting(may_build, 0)
    }

    /// As [`Self::next_step`], but first rewrites the segments below an id that have removed documents.
    pub fn next_step_compacting(self, may_build: bool, below: u64) -> Result<Option<SegmentStep>, IndexingError> {
        let (index, keys, state) = self.locate()?;
        let state = state.map(|state| SegmentState { compact_below: state.compact_below.max(below), ..state });
        let Some(state @ SegmentState { journal, .. }) = state else { return Ok(None) };
        // A long journal slows down every query, and comes first.
        let may_compact = journal.entries() <= COMPACTION_JOURNAL_ENTRIES_MAX;
        let to_rewrite = |segments: &[Segment]| {
            let is_outdated = |segment: &Segment| self.contents.format().is_current() && !segment.format.is_current();
            let single = state.to_compact(segments).or_else(|| segments.iter().copied().find(is_outdated));
            single.filter(|_| may_compact).map_or_else(|| to_merge(segments), |one| vec![one])
        };
        let mut update = SegmentUpdate {
            container: self.container,
            index,
            manifest: Manifest::get(self.view, &keys)?,
            parts: Vec::new(),
            removed: Vec::new(),
            journal_start: journal.start,
            completes_build: false,
        };
        let manifest = &mut update.manifest;
        let is_building = may_build && !state.is_complete;
        let merged = to_rewrite(&manifest.segments);
        let mut draft;
        if !merged.is_empty() {
            draft = Draft::new(self, None, merged.iter().map(|segment| segment.documents as usize).sum());
            draft.add_merged(&keys, &merged, state.compact_below)?;
        } else if is_building {
            draft = Draft::new(self, manifest.built_until.as_ref(), usize::MAX);
            update.completes_build = draft.add_following()?;
            manifest.built_until = draft.names.last().filter(|_| !update.completes_build).cloned();
            manifest.built_documents += draft.names.len() as u64;
        } else if journal.entries() > 0 {
            draft = self.draft_from_journal(&keys, journal, &mut update)?;
        } else {
            return Ok(None);
        }
        let update = draft.finish(update, &keys)?;
        let has_sequel = !merged.is_empty()
            || is_building
            || update.manifest.window.is_some()
            || !to_rewrite(&update.manifest.segments).is_empty();
        Ok(Some(SegmentStep { update, has_sequel }))
    }
}
