//! Blocks of a document that a message does not carry, because the shard has them already.
//!
//! | source | used by |
//! |---|---|
//! | a version of the document | an update, for the blocks that it leaves as they are; a read of a large document |
//! | an [upload](crate::upload) | the write that ends it |
//!
//! The first block is always carried. So each version has a block of its own, which tells who has written it.

use crate::codec::{Reader, Writer};
use crate::kv::KvError;
use phoenixmldb_types::Timestamp;

/// Where the shard has the blocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BlockSource {
    /// The version with this commit timestamp. For a write it has to be the newest one.
    Version(Timestamp),
    /// The upload that began at this timestamp.
    Upload(Timestamp),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlockReferences {
    pub source: BlockSource,
    /// For each block of the document: its place among those of the source; `None` for a block that is carried.
    pub places: Vec<Option<u32>>,
}

impl BlockReferences {
    /// Whether the source has so many blocks that all places exist.
    #[must_use]
    pub fn fit(&self, blocks: usize) -> bool {
        self.places.iter().flatten().all(|place| (*place as usize) < blocks)
    }

    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let writer = match self.source {
            BlockSource::Version(version) => writer.u8(1).u64(version.0),
            BlockSource::Upload(begun) => writer.u8(2).u64(begun.0),
        };
        let write = |writer: Writer, place: &Option<u32>| writer.varint(place.map_or(0, |place| u64::from(place) + 1));
        self.places.iter().fold(writer.varint(self.places.len() as u64), write)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let damaged = |reason: &str| KvError::damaged("block references", reason);
        let source = match (reader.u8()?, Timestamp(reader.u64()?)) {
            (1, version) => BlockSource::Version(version),
            (2, begun) => BlockSource::Upload(begun),
            _ => return Err(damaged("unknown source")),
        };
        let count = reader.length()?;
        let place = |_| {
            reader
                .varint()?
                .checked_sub(1)
                .map(u32::try_from)
                .transpose()
                .map_err(|_| damaged("a reference is too large"))
        };
        let places = (0..count).map(place).collect::<Result<Vec<_>, KvError>>()?;
        match places.first() {
            Some(None) => Ok(Self { source, places }),
            Some(Some(_)) | None => Err(damaged("the first block is not stored inline")),
        }
    }
}
