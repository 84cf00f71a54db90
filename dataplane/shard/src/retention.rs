//! The history and expiry of containers, as a shard stores them.
//!
//! A container with history is readable from its *floor* on, which is at or below the shard's safe point and never falls.
//! The settings are part of the shard's state, so that a leader with an outdated cluster map cannot remove too much.

use crate::{containers, meta};
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot, mvcc};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, MapContainer, Retention, ShardId, Timestamp};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContainerRetention {
    pub container: ContainerId,
    pub settings: Retention,
    /// Applies while the container has history, and as far as the safe point has reached it.
    pub floor: Timestamp,
}

impl ContainerRetention {
    /// The settings of the cluster map. Applying them leaves the floor where it is.
    #[must_use]
    pub const fn of(container: &MapContainer) -> Self {
        Self { container: container.id, settings: container.retention, floor: Timestamp::ZERO }
    }

    pub(crate) fn write(self, writer: Writer) -> Writer {
        let Retention { revision, history_ms, expire_after_ms } = self.settings;
        writer.u64(self.container.0).varint(revision).varint(history_ms).varint(expire_after_ms).u64(self.floor.0)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let container = ContainerId(reader.u64()?);
        let settings =
            Retention { revision: reader.varint()?, history_ms: reader.varint()?, expire_after_ms: reader.varint()? };
        Ok(Self { container, settings, floor: Timestamp(reader.u64()?) })
    }

    fn decode(value: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("retention", value);
        reader.version(FORMAT)?;
        Self::read(&mut reader)
    }
}

/// `None` stands for the default settings.
pub fn get(view: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Option<ContainerRetention>, KvError> {
    view.get(Cf::Meta, &keyspace::retention(shard, container))?
        .map(|value| ContainerRetention::decode(&value))
        .transpose()
}

pub fn all(view: &dyn Snapshot, shard: ShardId) -> Result<Vec<ContainerRetention>, KvError> {
    view.scan(Cf::Meta, keyspace::all_retentions(shard)).map(|pair| ContainerRetention::decode(&pair?.1)).collect()
}

/// Whether the shard has yet to learn the settings that a container has in the cluster map.
pub fn is_outdated(view: &dyn Snapshot, shard: ShardId, container: &MapContainer) -> Result<bool, KvError> {
    Ok(!container.retention.is_unset()
        && get(view, shard, container.id)?.is_none_or(|known| known.settings.revision < container.retention.revision)
        && !containers::is_dropped(view, shard, container.id)?)
}

/// Whether the shard should store even the default settings, because only then do its replicas retire the postings of replaced
/// versions.
pub fn is_needed_by_indexes(view: &dyn Snapshot, shard: ShardId, container: &MapContainer) -> Result<bool, KvError> {
    Ok(!(container.indexes.is_empty() && container.index_changes.added.is_empty())
        && get(view, shard, container.id)?.is_none()
        && !containers::is_dropped(view, shard, container.id)?)
}

/// The oldest timestamp at which a container, or its name directory, can be read.
pub fn floor(view: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Timestamp, KvError> {
    let safe_point = meta::timestamp(view, shard, MetaTag::SafePoint)?;
    let owner = if planted::on(Bug::FloorWithoutDirectory) { container } else { container.base() };
    let history = get(view, shard, owner)?.filter(|known| known.settings.history_ms > 0);
    Ok(history.map_or(safe_point, |known| known.floor.min(safe_point)))
}

/// Whether one document can be read at `at`, below its container's `floor`, because it did not change in between. That
/// keeps the oldest retained version readable by its own timestamp.
pub fn is_unchanged(view: &dyn Snapshot, document: &[u8], at: Timestamp, floor: Timestamp) -> Result<bool, KvError> {
    Ok(mvcc::record_at(view, document, floor)?.is_some_and(|record| record.commit_ts() <= at))
}

pub(crate) fn put(overlay: &mut Overlay<'_>, shard: ShardId, stored: ContainerRetention) {
    overlay.put(
        Cf::Meta,
        keyspace::retention(shard, stored.container),
        stored.write(Writer::new().u8(FORMAT)).finish(),
    );
}

pub(crate) fn set(overlay: &mut Overlay<'_>, shard: ShardId, wanted: ContainerRetention) -> Result<(), KvError> {
    let container = wanted.container;
    let is_late =
        get(overlay, shard, container)?.is_some_and(|known| known.settings.revision > wanted.settings.revision);
    if is_late && !planted::on(Bug::FloorFromMap) || containers::is_dropped(overlay, shard, container)? {
        return Ok(());
    }
    let collected =
        if planted::on(Bug::FloorBelowSafePoint) { Timestamp::ZERO } else { floor(overlay, shard, container)? };
    let stored = ContainerRetention { floor: wanted.floor.max(collected), ..wanted };
    put(overlay, shard, stored);
    Ok(())
}

/// Makes a container with history readable from `floor` on. Once it has versions, some may have been collected, so nothing changes.
pub(crate) fn open_history(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    container: ContainerId,
    floor: Timestamp,
) -> Result<(), KvError> {
    let has_versions = |id| overlay.scan(Cf::Write, keyspace::container_range(shard, id)).next().is_some();
    if has_versions(container) || has_versions(container.directory()) {
        return Ok(());
    }
    if let Some(known) = get(overlay, shard, container)?.filter(|known| known.settings.history_ms > 0) {
        let stored = ContainerRetention { floor, ..known };
        put(overlay, shard, stored);
    }
    Ok(())
}
