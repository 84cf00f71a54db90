//! Corrects the segments of an index, or of columns, to the timestamp of a reader.

use crate::error::{Result, failed};
use crate::limits::STALE_DOCUMENTS_MAX;
use crate::replica::reader::View;
use phoenixmldb_store::Snapshot;
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::journal::{self, Journal};
use phoenixmldb_store::segments::manifest::{Manifest, Segment};
use phoenixmldb_store::segments::reader::SegmentReader;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, Labels, ShardId};
use std::collections::BTreeSet;

/// The segments as one view has them.
pub(crate) struct SegmentSet<'a> {
    pub(super) snapshot: &'a dyn Snapshot,
    pub(super) keys: IndexKeys,
    /// Columns belong to no index.
    pub(super) index: Option<IndexKey>,
    pub(crate) segments: Vec<Segment>,
    /// The documents that the segments may have in another version than the reader sees, or not at all.
    pub(crate) stale: BTreeSet<DocumentName>,
    /// The reader's labels, unless it has those of all documents.
    pub(super) labels: Option<&'a Labels>,
}

impl<'a> SegmentSet<'a> {
    /// `journal` has to come from the same view. `None` if the segments are too far from the reader's timestamp.
    pub(super) fn open(
        view: &'a View<'_>,
        (shard, container): (ShardId, ContainerId),
        index: Option<IndexKey>,
        journal: Journal,
    ) -> Result<Option<Self>> {
        let keys = index
            .map_or_else(|| IndexKeys::of_columns(shard, container), |index| IndexKeys::new(shard, container, index));
        if journal.entries() > STALE_DOCUMENTS_MAX as u64 {
            return Ok(None);
        }
        let snapshot = &*view.snapshot;
        let Manifest { newest, segments, .. } = Manifest::get(snapshot, &keys).map_err(failed)?;
        let Some(mut stale) = view.changes_until(newest)? else { return Ok(None) };
        stale.extend(journal::names(snapshot, &keys, journal.start..journal.end).map_err(failed)?);
        stale.extend(view.hidden().cloned());
        let labels = (view.is_masked() && !planted::on(Bug::SegmentIgnoresLabel)).then(|| view.mask.labels());
        Ok((stale.len() <= STALE_DOCUMENTS_MAX).then_some(Self { snapshot, keys, index, segments, stale, labels }))
    }

    pub(crate) fn reader(&self) -> SegmentReader<'_> {
        SegmentReader::new(self.snapshot, &self.keys)
    }
}
