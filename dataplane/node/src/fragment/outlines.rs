//! Keeps the outlines of the blocks that queries have read, so that later ones read only the blocks that they need.
//!
//! A block never changes under its key. So an outline holds for every version that shares the block, and nobody has to tell this cache
//! about writes.

use crate::metrics::counters::{NodeCounters, increment};
use parking_lot::Mutex;
use phoenixmldb_store::Snapshot;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::keyspace;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::outline::{Outline, WantedNames};
use phoenixmldb_types::ContainerId;
use std::collections::HashMap;
use std::sync::Arc;

pub(crate) struct Outlines {
    bytes_max: usize,
    kept: Mutex<Generations>,
}

/// By the keys of the blocks. When the recent ones take half of the memory, the older ones are dropped.
#[derive(Default)]
struct Generations {
    recent: HashMap<Vec<u8>, Arc<Outline>>,
    recent_bytes: usize,
    older: HashMap<Vec<u8>, Arc<Outline>>,
}

/// What a reader gets for a block.
pub(crate) struct OutlinedBlock {
    /// The block or its stand-in.
    pub(crate) block: Vec<u8>,
    pub(crate) outline: Arc<Outline>,
    /// How much was read from the database for it.
    pub(crate) read_bytes: usize,
}

impl Outlines {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, kept: Mutex::default() }
    }

    /// The block at a place in a version, unless the reader can do without it. `document` is the beginning of the document's keys.
    pub(crate) fn block(
        &self,
        view: &dyn Snapshot,
        (document, info, place): (&[u8], &VersionInfo, usize),
        wanted: &WantedNames,
        counters: &NodeCounters,
    ) -> Result<OutlinedBlock, DamagedBlock> {
        let key = content::key(document, info, place).unwrap_or_default();
        let known = self.get(&key);
        if let Some(outline) = &known
            && let Some(stand_in) = wanted.stand_in(outline)
        {
            increment(&counters.skipped_blocks);
            return Ok(OutlinedBlock { block: stand_in.to_vec(), outline: outline.clone(), read_bytes: 0 });
        }
        let block = content::block(view, document, info, place)?;
        let outline = match known {
            Some(outline) => outline,
            None => self.keep(key, Arc::new(Outline::of(&block).map_err(|error| DamagedBlock { place, error })?)),
        };
        let read_bytes = block.len();
        Ok(OutlinedBlock { block: wanted.stand_in(&outline).map_or(block, <[u8]>::to_vec), outline, read_bytes })
    }

    pub(super) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        let is_live = |key: &[u8]| !keyspace::parse_container(key).is_ok_and(is_deleted);
        let mut kept = self.kept.lock();
        kept.older.retain(|key, _| is_live(key));
        kept.recent.retain(|key, _| is_live(key));
        kept.recent_bytes = kept.recent.iter().map(|(key, outline)| bytes_of(key.capacity(), outline)).sum();
    }

    fn get(&self, key: &[u8]) -> Option<Arc<Outline>> {
        let mut kept = self.kept.lock();
        if let Some(outline) = kept.recent.get(key) {
            return Some(outline.clone());
        }
        let (key, outline) = kept.older.remove_entry(key)?;
        drop(kept);
        Some(self.keep(key, outline))
    }

    fn keep(&self, key: Vec<u8>, outline: Arc<Outline>) -> Arc<Outline> {
        let bytes = bytes_of(key.capacity(), &outline);
        if bytes > self.bytes_max / 2 {
            return outline;
        }
        let mut kept = self.kept.lock();
        if kept.recent_bytes + bytes > self.bytes_max / 2 {
            *kept = Generations { older: std::mem::take(&mut kept.recent), ..Generations::default() };
        }
        kept.recent_bytes += bytes;
        kept.recent.insert(key, outline.clone());
        outline
    }
}

fn bytes_of(key_bytes: usize, outline: &Outline) -> usize {
    outline.bytes() + key_bytes + size_of::<(Vec<u8>, Arc<Outline>)>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_xdm::ParseOptions;

    #[test]
    fn outlines_in_use_stay_while_others_make_room() {
        let document = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
        let (outline, outlines) = (Arc::new(Outline::of(&document.blocks[0]).unwrap()), Outlines::new(10_000));
        for number in 0..=u8::MAX {
            outlines.keep(vec![number], outline.clone());
            assert!(outlines.get(&[0]).is_some());
        }
        assert!(outlines.get(&[1]).is_none() && outlines.get(&[u8::MAX]).is_some());
        assert!((Arc::strong_count(&outline) - 1) * outline.bytes() <= 10_000);
    }
}
