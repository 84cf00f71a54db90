//! Checks columns against their documents. All replicas store what the leader has built, so comparing them finds no such fault.

use super::draft::{StoredParts, add_columns};
use crate::limits::CHECKED_COLUMN_DOCUMENTS_MAX;
use phoenixmldb_columns::{ColumnWriter, Segment, are_equal};
use phoenixmldb_shard::read;
use phoenixmldb_store::segments::manifest::Manifest;
use phoenixmldb_store::segments::reader::SegmentReader;
use phoenixmldb_store::segments::{IndexKeys, journal};
use phoenixmldb_store::{KvError, Snapshot, columns, keyspace, tally};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};

/// Checks that complete columns account for as many documents as the shard has, and that a sample of each current segment, which
/// `seed` chooses, matches the documents. A difference is [`KvError::Damaged`].
pub fn check_columns(view: &dyn Snapshot, shard: ShardId, container: ContainerId, seed: u64) -> Result<(), KvError> {
    let Some(state) = columns::get(view, shard, container)?.filter(|state| state.is_complete) else { return Ok(()) };
    let differs = |reason: &str| KvError::damaged("column", reason);
    let newest = |name: &_| {
        read::info(view, shard, container, name, Timestamp::MAX)
            .map(|info| info.filter(|info| info.media_type.is_none()))
    };
    let keys = IndexKeys::of_columns(shard, container);
    let stale = journal::names(view, &keys, state.journal.start..state.journal.end)?;
    let mut documents =
        stale.iter().map(|name| Ok(u64::from(newest(name)?.is_some()))).sum::<Result<u64, KvError>>()?;
    for listed in Manifest::get(view, &keys)?.segments {
        let mut reader = SegmentReader::new(view, &keys);
        let removed = reader.removed(&listed, &stale)?;
        documents += u64::from(listed.documents.saturating_sub(removed.count()));
        if !listed.format.is_current() {
            continue;
        }
        let parts = StoredParts { view, keys: &keys, segment: listed.id };
        let stored = Segment::open(&parts, listed.documents)?;
        let stride = (listed.documents as usize).div_ceil(CHECKED_COLUMN_DOCUMENTS_MAX).max(1);
        let sample = (0..listed.documents).skip(seed as usize % stride).step_by(stride);
        let sample: Vec<u32> = sample
            .filter(|number| !removed.contains(*number) && !stored.irregular().contains(*number as usize))
            .collect();
        let mut writer = ColumnWriter::default();
        for name in reader.names(&listed, &sample)? {
            let info = newest(&name)?.ok_or_else(|| differs("a segment has a deleted document"))?;
            add_columns(&mut writer, view, &keyspace::document(shard, container, &name), &info)
                .map_err(|damaged| damaged.error)?;
        }
        if !are_equal(&stored, &sample, &Segment::open(&writer.finish(), sample.len() as u32)?) {
            return Err(differs("a segment differs from its documents"));
        }
    }
    match tally::newest(view, shard, container)? {
        Some(counted) if counted.parsed.0 != documents => {
            Err(differs("the segments have another number of documents than the shard"))
        }
        Some(_) | None => Ok(()),
    }
}
