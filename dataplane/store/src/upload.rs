//! What a shard knows of an upload: the blocks of a document that is too large for one entry of the log.
//!
//! ```text
//!  blocks, entry by entry ─► a write refers to them ─► closed: the version owns them
//!                         └► cancelled, or too old ──► closed: they are removed
//! ```
//!
//! The blocks are stored like those of a version, under the timestamp at which the upload began. Without a record that lists them
//! nobody sees them. A closed upload is remembered for a while, so that a late entry cannot open it again.

use crate::codec::{Reader, Writer};
use crate::keyspace::{self, FORMAT};
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use phoenixmldb_types::{ShardId, Timestamp};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Upload {
    Open {
        /// The result of [`keyspace::document`].
        document: Vec<u8>,
        /// How many have arrived. Their labels count from 0.
        blocks: u32,
    },
    Closed,
}

impl Upload {
    fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("upload", bytes);
        reader.version(FORMAT)?;
        if reader.is_empty() {
            return Ok(Self::Closed);
        }
        Ok(Self::Open { blocks: reader.u32()?, document: reader.rest().to_vec() })
    }
}

pub fn get(snapshot: &dyn Snapshot, shard: ShardId, begun: Timestamp) -> Result<Option<Upload>, KvError> {
    snapshot.get(Cf::Meta, &keyspace::upload(shard, begun))?.map(|bytes| Upload::decode(&bytes)).transpose()
}

pub fn put(overlay: &mut Overlay<'_>, shard: ShardId, begun: Timestamp, upload: &Upload) {
    let value = match upload {
        Upload::Open { document, blocks } => Writer::new().u8(FORMAT).u32(*blocks).raw(document),
        Upload::Closed => Writer::new().u8(FORMAT),
    };
    overlay.put(Cf::Meta, keyspace::upload(shard, begun), value.finish());
}

/// The beginnings of the uploads below a timestamp, the oldest first, and at most `limit`.
pub fn below(snapshot: &dyn Snapshot, shard: ShardId, to: Timestamp, limit: usize) -> Result<Vec<Timestamp>, KvError> {
    let range = keyspace::upload(shard, Timestamp::ZERO)..keyspace::upload(shard, to);
    let begun = |key: &[u8]| key.last_chunk().map(|at| Timestamp(u64::from_be_bytes(*at)));
    let found = snapshot.scan(Cf::Meta, range).take(limit);
    found.map(|pair| begun(&pair?.0).ok_or_else(|| KvError::damaged("upload", "the key has no timestamp"))).collect()
}

/// How many blocks an upload of this document has; `None` unless it is open.
pub fn open_blocks(snapshot: &dyn Snapshot, document: &[u8], begun: Timestamp) -> Result<Option<u32>, KvError> {
    Ok(match get(snapshot, keyspace::place_of(document)?.0, begun)? {
        Some(Upload::Open { document: of, blocks }) if of == document => Some(blocks),
        Some(Upload::Open { .. } | Upload::Closed) | None => None,
    })
}

/// Whether any document of the shard is still arriving.
pub fn has_open(snapshot: &dyn Snapshot, shard: ShardId) -> Result<bool, KvError> {
    for pair in
        snapshot.scan(Cf::Meta, keyspace::upload(shard, Timestamp::ZERO)..keyspace::upload(shard, Timestamp::MAX))
    {
        if Upload::decode(&pair?.1)? != Upload::Closed {
            return Ok(true);
        }
    }
    Ok(false)
}
