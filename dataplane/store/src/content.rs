//! Reads the blocks of a version. Each is checked, so that a damaged one is never given out.

use crate::document::{EncodedDocument, Placement};
use crate::kv::{Caching, Cf, KvError, Snapshot};
use crate::limits::{BLOCK_BYTES, CACHED_BLOCK_DISTANCE_BYTES, CACHED_DOCUMENT_BYTES_MAX};
use crate::posting::Postings;
use crate::references::{BlockReferences, BlockSource};
use crate::version::VersionInfo;
use crate::{block, doctype, keyspace, metadata};

/// A block that cannot be read. Another copy of the shard has the same one at the same place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedBlock {
    /// Its place in [`VersionInfo::blocks`], from 0.
    pub place: usize,
    pub error: KvError,
}

/// Checks the format and the checksum of a block.
pub fn check(block: &[u8]) -> Result<(), KvError> {
    block::decode(block).map(drop)
}

/// The key of the block at a place in [`VersionInfo::blocks`].
#[must_use]
pub fn key(document: &[u8], info: &VersionInfo, place: usize) -> Option<Vec<u8>> {
    info.blocks.get(place).map(|(label, version)| keyspace::block(document, *version, *label))
}

/// Reads the block at a place in [`VersionInfo::blocks`].
pub fn block(
    snapshot: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
    place: usize,
) -> Result<Vec<u8>, DamagedBlock> {
    let is_cached =
        info.text_bytes <= CACHED_DOCUMENT_BYTES_MAX || place.is_multiple_of(CACHED_BLOCK_DISTANCE_BYTES / BLOCK_BYTES);
    read_block(snapshot, document, info, place, if is_cached { Caching::Keep } else { Caching::Bypass })
}

/// As [`block()`], for a reader of a whole shard, which would displace everything else from the cache.
pub fn uncached_block(
    snapshot: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
    place: usize,
) -> Result<Vec<u8>, DamagedBlock> {
    read_block(snapshot, document, info, place, Caching::Bypass)
}

fn read_block(
    snapshot: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
    place: usize,
    caching: Caching,
) -> Result<Vec<u8>, DamagedBlock> {
    let is_cached = caching == Caching::Keep;
    let get =
        |key: Vec<u8>| if is_cached { snapshot.get(Cf::Block, &key) } else { snapshot.get_uncached(Cf::Block, &key) };
    let read = || {
        let found = key(document, info, place).map(get).transpose()?.flatten();
        let found = found.ok_or_else(|| KvError::damaged("block", "it is missing"))?;
        check(&found).map(|()| found.into())
    };
    read().map_err(|error| DamagedBlock { place, error })
}

/// Reads a version. Of one with more than `bytes_max` it reads only the first block and the document type declaration, and
/// refers to the others.
pub fn load(
    snapshot: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
    bytes_max: usize,
) -> Result<EncodedDocument, DamagedBlock> {
    let read = |place| block(snapshot, document, info, place);
    let (count, mut blocks, mut bytes) = (info.content_blocks(), Vec::new(), 0usize);
    // Nearly all blocks are full, so their number tells of most large documents before any is read.
    let seems_large = info.text_bytes > bytes_max as u64 && count > bytes_max / BLOCK_BYTES * 9 / 8;
    while blocks.len() < count && bytes <= bytes_max && !seems_large {
        let block = read(blocks.len())?;
        bytes += block.len();
        blocks.push(block);
    }
    let mut references = None;
    if blocks.len() < count || bytes > bytes_max {
        blocks = vec![Vec::new(); count];
        blocks[0] = read(0)?;
        for place in (1..count).rev() {
            let Some(piece) = Some(read(place)?).filter(|block| doctype::has_piece(block)) else { break };
            blocks[place] = piece;
        }
        let places = (0u32..).take(count).map(|place| blocks[place as usize].is_empty().then_some(place));
        references = Some(BlockReferences { source: BlockSource::Version(info.commit_ts), places: places.collect() });
    }
    let metadata = load_metadata(snapshot, document, info)?;
    let VersionInfo { text_bytes, nodes, content_hash, created_ts, placed_by, .. } = *info;
    let placement = placed_by.map(|hash| Placement { hash, created_ts });
    let postings = Postings::default();
    let media_type = info.media_type.clone();
    Ok(EncodedDocument {
        text_bytes,
        nodes,
        content_hash,
        blocks,
        references,
        placement,
        metadata,
        label: Some(info.label.clone()).filter(|label| !label.is_none()),
        postings,
        media_type,
        schema_revision: 0,
    })
}

/// Reads the metadata of a version, if it has any.
pub fn load_metadata(
    snapshot: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
) -> Result<Option<phoenixmldb_types::Metadata>, DamagedBlock> {
    let Some(place) = info.blocks.iter().position(|(label, _)| *label == metadata::LABEL) else { return Ok(None) };
    metadata::decode(&block(snapshot, document, info, place)?).map(Some).map_err(|error| DamagedBlock { place, error })
}
