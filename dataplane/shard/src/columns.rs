//! The log entries that maintain the [columns] of a container.

use crate::containers::is_dropped;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::segments::update::SegmentUpdate;
use phoenixmldb_store::{KvError, columns};
use phoenixmldb_types::{ContainerId, ShardId};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ColumnCommand {
    /// Starts from the first document, whether or not there are segments.
    Build(ContainerId),
    /// Has the segments with removed documents rewritten.
    Compact(ContainerId),
    /// Adds a segment, and removes what it supersedes.
    Update(SegmentUpdate),
}

impl ColumnCommand {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Build(container) => writer.u8(1).u64(container.0),
            Self::Compact(container) => writer.u8(2).u64(container.0),
            Self::Update(update) => update.write(writer.u8(3)),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        match reader.u8()? {
            1 => Ok(Self::Build(ContainerId(reader.u64()?))),
            2 => Ok(Self::Compact(ContainerId(reader.u64()?))),
            3 => SegmentUpdate::read(reader).map(Self::Update),
            kind => Err(KvError::damaged("command", format!("unknown column command {kind}"))),
        }
    }

    pub(crate) fn apply(&self, overlay: &mut Overlay<'_>, shard: ShardId) -> Result<(), KvError> {
        match self {
            Self::Build(container) if is_dropped(overlay, shard, *container)? => Ok(()),
            Self::Build(container) => columns::build(overlay, shard, *container),
            Self::Compact(container) => columns::compact(overlay, shard, *container),
            Self::Update(update) => columns::update(overlay, shard, update),
        }
    }
}
