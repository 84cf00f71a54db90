//! Blocks: the pieces in which a document is stored, each under its own key and with its own checksum.
//!
//! ```text
//!  block = format (u8) | CRC-32 of the payload (u32) | payload
//! ```
//!
//! Content, metadata and index entries are separate blocks, so that a later version can share those that did not
//! change.

use crate::codec::{Reader, Writer};
use crate::keyspace::FORMAT;
use crate::kv::KvError;
use crate::limits::VALUE_PIECE_BYTES_MAX;
use phoenixmldb_xdm::SinkError;

/// Why a block could not be turned back into a document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The block is damaged.
    #[error(transparent)]
    Damaged(#[from] KvError),
    /// The block is intact, but the receiver of the events refused one of them.
    #[error(transparent)]
    Sink(#[from] SinkError),
}

/// Cuts a text into pieces that fit into a block. No character is cut.
pub(crate) fn pieces(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let mut end = rest.len().min(VALUE_PIECE_BYTES_MAX);
        while !rest.is_char_boundary(end) {
            end -= 1;
        }
        let (piece, after) = rest.split_at(end);
        rest = after;
        (!piece.is_empty()).then_some(piece)
    })
}

/// Adds format and checksum to a payload.
pub(crate) fn encode(payload: &[u8]) -> Vec<u8> {
    Writer::with_capacity(payload.len() + 5).u8(FORMAT).u32(crc32fast::hash(payload)).raw(payload).finish()
}

/// The payload of a block whose checksum is not checked yet; `None` if the block is too short.
pub(crate) fn payload(block: &[u8]) -> Option<&[u8]> {
    block.get(size_of::<u8>() + size_of::<u32>()..)
}

/// Checks a block and returns a reader of its payload.
pub(crate) fn decode(block: &[u8]) -> Result<Reader<'_>, KvError> {
    let mut reader = Reader::new("block", block);
    reader.version(FORMAT)?;
    let crc = reader.u32()?;
    let payload = reader.rest();
    if crc32fast::hash(payload) != crc {
        return Err(KvError::damaged("block", "checksum mismatch"));
    }
    Ok(Reader::new("block", payload))
}
