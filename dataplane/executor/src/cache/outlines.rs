//! Keeps the outlines of the blocks that queries have read, so that later ones read only the blocks that they need.
//!
//! A block never changes under its key. So an outline holds for every version that shares the block, and nobody has to tell this cache
//! about writes.

use crate::limits::OUTLINE_BYTES;
use crate::metrics::{Counters, increment};
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_store::Snapshot;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::keyspace;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::outline::{Outline, WantedNames};
use phoenixmldb_types::ContainerId;
use std::sync::Arc;

/// By the keys of the blocks.
pub struct Outlines(Cache<Vec<u8>, Arc<Outline>>);

/// What a reader gets for a block.
pub struct OutlinedBlock {
    /// The block or its stand-in.
    pub block: Vec<u8>,
    pub outline: Arc<Outline>,
    /// How much was read from the database for it.
    pub read_bytes: usize,
}

impl Outlines {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self(Cache::new("outlines", bytes_max, OUTLINE_BYTES))
    }

    /// The block at a place in a version, unless the reader can do without it. `document` is the beginning of the document's keys.
    pub fn block(
        &self,
        view: &dyn Snapshot,
        (document, info, place): (&[u8], &VersionInfo, usize),
        wanted: &WantedNames,
        counters: &Counters,
    ) -> Result<OutlinedBlock, DamagedBlock> {
        let key = content::key(document, info, place).unwrap_or_default();
        let known = self.0.get(&key);
        if let Some(outline) = &known
            && let Some(stand_in) = wanted.stand_in(outline)
        {
            increment(&counters.skipped_blocks);
            return Ok(OutlinedBlock { block: stand_in.to_vec(), outline: outline.clone(), read_bytes: 0 });
        }
        let block = content::block(view, document, info, place)?;
        let outline = match known {
            Some(outline) => outline,
            None => {
                let outline = Arc::new(Outline::of(&block).map_err(|error| DamagedBlock { place, error })?);
                let bytes = key.capacity() + outline.bytes();
                self.0.insert(key, outline.clone(), bytes);
                outline
            }
        };
        let read_bytes = block.len();
        Ok(OutlinedBlock { block: wanted.stand_in(&outline).map_or(block, <[u8]>::to_vec), outline, read_bytes })
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.0.retain(|key| !keyspace::parse_container(key).is_ok_and(is_deleted));
    }
}
