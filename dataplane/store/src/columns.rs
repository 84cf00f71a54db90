//! What a shard knows of the columns of a container.
//!
//! Columns are kept like a [text index](crate::segments): in segments, with a manifest and a journal. Nobody declares them, so the
//! leader of each shard decides when they begin. The crate `phoenixmldb-columns` defines their contents.

use crate::codec::{Reader, Writer};
use crate::keyspace::{self, FORMAT};
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::segments::IndexKeys;
use crate::segments::journal::Journal;
use crate::segments::manifest::{Manifest, Segment};
use crate::segments::update::SegmentUpdate;
use phoenixmldb_types::{ContainerId, IndexKey, ShardId};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SegmentState {
    pub journal: Journal,
    /// Every document is in a segment or in the journal.
    pub is_complete: bool,
    /// A segment with a lower ID is rewritten if it has a removed document.
    pub compact_below: u64,
}

impl SegmentState {
    /// A segment that still has values which have to be erased.
    #[must_use]
    pub fn to_compact(&self, segments: &[Segment]) -> Option<Segment> {
        segments.iter().copied().find(|segment| segment.id < self.compact_below && segment.removed > 0)
    }
}

/// `None` if the container has no columns on this shard.
pub fn get(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Option<SegmentState>, KvError> {
    let Some(value) = snapshot.get(Cf::Meta, &keyspace::columns(shard, container))? else { return Ok(None) };
    let mut reader = Reader::new("column state", &value);
    reader.version(FORMAT)?;
    let journal = Journal { start: reader.varint()?, end: reader.varint()? };
    Ok(Some(SegmentState { journal, is_complete: reader.u8()? != 0, compact_below: reader.varint()? }))
}

/// Whether queries can read every segment.
pub fn are_current(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<bool, KvError> {
    let manifest = Manifest::get(snapshot, &IndexKeys::of_columns(shard, container))?;
    Ok(manifest.segments.iter().all(|segment| segment.format.is_current()))
}

/// The containers whose columns are not [current](are_current).
pub fn outdated(snapshot: &dyn Snapshot, shard: ShardId) -> Result<Vec<ContainerId>, KvError> {
    let all = keyspace::all_columns(shard);
    let prefix_bytes = all.start.len();
    let mut outdated = Vec::new();
    for pair in snapshot.scan(Cf::Meta, all) {
        let key = pair?.0;
        let container = ContainerId(Reader::new("column state", &key[prefix_bytes..]).u64()?);
        if !are_current(snapshot, shard, container)? {
            outdated.push(container);
        }
    }
    Ok(outdated)
}

fn put(overlay: &mut Overlay<'_>, shard: ShardId, container: ContainerId, state: SegmentState) {
    let writer = Writer::with_capacity(24).u8(FORMAT).varint(state.journal.start).varint(state.journal.end);
    let value = writer.u8(state.is_complete.into()).varint(state.compact_below).finish();
    overlay.put(Cf::Meta, keyspace::columns(shard, container), value);
}

/// `document` is the result of [`keyspace::document`].
pub(crate) fn append_to_journal(overlay: &mut Overlay<'_>, document: &[u8]) -> Result<(), KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    let Some(mut state) = get(overlay, shard, container)? else { return Ok(()) };
    state.journal.append(overlay, &IndexKeys::of_columns(shard, container), &keyspace::parse_document(document)?.1);
    put(overlay, shard, container, state);
    Ok(())
}

/// Discards any segments, and begins a build. The revision goes on, so that no segment ID is ever reused.
pub fn build(overlay: &mut Overlay<'_>, shard: ShardId, container: ContainerId) -> Result<(), KvError> {
    let state = SegmentState { is_complete: false, ..get(overlay, shard, container)?.unwrap_or_default() };
    put(overlay, shard, container, state);
    let revision = Manifest::get(overlay, &IndexKeys::of_columns(shard, container))?.revision.saturating_add(1);
    let emptying = SegmentUpdate {
        container,
        index: IndexKey(0),
        manifest: Manifest { revision, ..Manifest::default() },
        parts: Vec::new(),
        removed: Vec::new(),
        journal_start: state.journal.end,
        completes_build: false,
    };
    update(overlay, shard, &emptying)
}

/// Changes nothing if the columns are gone, or if another update has come first.
pub fn update(overlay: &mut Overlay<'_>, shard: ShardId, update: &SegmentUpdate) -> Result<(), KvError> {
    let Some(mut state) = get(overlay, shard, update.container)? else { return Ok(()) };
    if update.apply(overlay, &IndexKeys::of_columns(shard, update.container), &mut state.journal)? {
        state.is_complete |= update.completes_build;
        put(overlay, shard, update.container, state);
    }
    Ok(())
}

/// Has the values of all versions that have been replaced or deleted so far erased from the segments.
pub fn compact(overlay: &mut Overlay<'_>, shard: ShardId, container: ContainerId) -> Result<(), KvError> {
    let Some(state) = get(overlay, shard, container)? else { return Ok(()) };
    // The leader may already have read the documents of the next segment.
    let compact_below = Manifest::get(overlay, &IndexKeys::of_columns(shard, container))?.revision.saturating_add(2);
    put(overlay, shard, container, SegmentState { compact_below, ..state });
    Ok(())
}
