//! Finds the postings of a stored version.

use crate::limits::INDEXED_WHOLE_BYTES_MAX;
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::posting::Postings;
use phoenixmldb_store::{DecodeError, KvError, Snapshot};
use phoenixmldb_types::DocumentName;

/// Why stored documents could not be indexed.
#[derive(Debug)]
pub enum IndexingError {
    /// They can be once this block is repaired.
    Damaged(Box<(DocumentName, VersionInfo, DamagedBlock)>),
    Failed(KvError),
}

impl From<KvError> for IndexingError {
    fn from(error: KvError) -> Self {
        Self::Failed(error)
    }
}

pub(super) fn undecodable(place: usize, error: &DecodeError) -> DamagedBlock {
    DamagedBlock { place, error: KvError::damaged("block", error.to_string()) }
}

/// The index entries of a version, and the bytes of its blocks. Reads block by block if the document is large, because it may be
/// larger than the memory.
pub fn postings_of(
    view: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
    indexer: &mut Indexer,
) -> Result<(Postings, usize), DamagedBlock> {
    let head = content::load(view, document, info, INDEXED_WHOLE_BYTES_MAX)?;
    if head.is_whole() || info.media_type.is_some() {
        // The blocks have passed their checksums, so an error here is not one of a particular block.
        return Ok((indexer.postings(&head).map_err(|error| undecodable(0, &error))?, head.encoded_bytes()));
    }
    let values = indexer.collector();
    values.add_metadata(head.metadata.as_ref());
    let mut bytes = 0;
    for (place, mut block) in head.blocks.into_iter().enumerate() {
        if block.is_empty() {
            block = content::block(view, document, info, place)?;
        }
        bytes += block.len();
        decode_block(&block, values).map_err(|error| undecodable(place, &error))?;
    }
    Ok((values.take(), bytes))
}
