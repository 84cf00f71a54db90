//! The blocks of binary documents, which are stored byte for byte.
//!
//! ```text
//!  payload of such a block = 0 (no names) | Tag::Bytes | length | bytes
//! ```
//!
//! Every block but the last holds exactly [`BLOCK_BYTES`] of content, so an offset determines its block, and equal content
//! has equal blocks however it arrived. An empty document has one block without content. To a reader of events, these
//! blocks are valid and empty.

use crate::block;
use crate::codec::Writer;
use crate::document::EncodedDocument;
use crate::encode::{EncodedContent, Tag};
use crate::kv::KvError;
use crate::limits::BLOCK_BYTES;
use phoenixmldb_types::MediaType;
use std::ops::Range;
use xxhash_rust::xxh3::Xxh3;

fn encode(content: &[u8]) -> Vec<u8> {
    block::encode(&Writer::new().varint(0).u8(Tag::Bytes as u8).bytes(content).finish())
}

/// Checks a block of a binary document, and returns its content.
pub fn decode(encoded: &[u8]) -> Result<&[u8], KvError> {
    let mut reader = block::decode(encoded)?;
    if reader.varint()? != 0 || reader.u8()? != Tag::Bytes as u8 {
        return Err(KvError::damaged("block", "it is not part of a binary document"));
    }
    reader.bytes()
}

/// The place of the block that has the byte at an offset.
#[must_use]
pub const fn place_of(offset: u64) -> usize {
    (offset / BLOCK_BYTES as u64) as usize
}

/// The bytes of a document within `range` that these consecutive blocks have. `first` is the place of the first block.
pub fn read(blocks: &[Vec<u8>], first: usize, range: &Range<u64>) -> Result<Vec<u8>, KvError> {
    let mut bytes = Vec::new();
    for (place, block) in blocks.iter().enumerate() {
        let content = decode(block)?;
        let begin = (first + place) as u64 * BLOCK_BYTES as u64;
        let within = |offset: u64| offset.saturating_sub(begin).min(content.len() as u64) as usize;
        bytes.extend_from_slice(content.get(within(range.start)..within(range.end)).unwrap_or_default());
    }
    Ok(bytes)
}

impl EncodedDocument {
    /// Encodes a binary document.
    #[must_use]
    pub fn from_binary(content: &[u8], media_type: MediaType) -> Self {
        let mut blocks = Vec::new();
        let document = Self::from_binary_pieces(std::iter::once(content), media_type, &mut |block| blocks.push(block));
        Self { blocks, ..document }
    }

    /// As [`Self::from_binary`], for content that comes in pieces. `take` gets each block as soon as it is complete, and the
    /// result has none.
    pub fn from_binary_pieces(
        pieces: impl Iterator<Item = impl AsRef<[u8]>>,
        media_type: MediaType,
        take: &mut dyn FnMut(Vec<u8>),
    ) -> Self {
        let mut hash = Xxh3::default();
        hash.update(&Writer::new().bytes(media_type.as_str().as_bytes()).finish());
        let mut pending: Vec<u8> = Vec::new();
        let mut bytes = 0;
        for piece in pieces {
            let mut rest = piece.as_ref();
            hash.update(rest);
            bytes += rest.len() as u64;
            while !rest.is_empty() {
                if pending.len() == BLOCK_BYTES {
                    take(encode(&pending));
                    pending.clear();
                }
                let (head, tail) = rest.split_at(rest.len().min(BLOCK_BYTES - pending.len()));
                pending.extend_from_slice(head);
                rest = tail;
            }
        }
        take(encode(&pending));
        let content = EncodedContent { content_hash: hash.digest(), ..EncodedContent::default() };
        Self { media_type: Some(media_type), ..Self::new(content, bytes) }
    }

    /// The content of a binary document that [is whole](Self::is_whole).
    pub fn to_binary(&self) -> Result<Vec<u8>, KvError> {
        read(&self.blocks, 0, &(0..self.text_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{MemoryKv, change};
    use crate::{Kv, keyspace, mvcc, verify};
    use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
    use phoenixmldb_xdm::ParseOptions;
    use proptest::prelude::*;

    fn png() -> MediaType {
        MediaType::parse("image/png").unwrap()
    }

    proptest! {
        #[test]
        fn any_range_is_read_back_however_the_content_arrived(
            length in prop_oneof![Just(0), Just(BLOCK_BYTES), Just(2 * BLOCK_BYTES), 0..3 * BLOCK_BYTES],
            piece_bytes in 1..2 * BLOCK_BYTES,
            from in 0..3 * BLOCK_BYTES,
            count in 0..3 * BLOCK_BYTES,
        ) {
            let content: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let document = EncodedDocument::from_binary(&content, png());
            let mut blocks = Vec::new();
            let streamed = EncodedDocument::from_binary_pieces(content.chunks(piece_bytes), png(), &mut |block| blocks.push(block));
            assert_eq!(EncodedDocument { blocks, ..streamed }, document);
            assert_eq!(EncodedDocument::from_bytes(&document.to_bytes()).unwrap(), document);
            assert_eq!(document.to_binary().unwrap(), content);

            let range = from.min(length)..(from + count).min(length);
            let first = place_of(range.start as u64);
            let found = read(&document.blocks[first..], first, &(range.start as u64..range.end as u64)).unwrap();
            assert_eq!(found, &content[range]);
        }
    }

    #[test]
    fn a_binary_document_is_stored_and_counted_but_has_no_tree() {
        let kv = MemoryKv::default();
        let key = |name: &str| keyspace::document(ShardId(0), ContainerId(1), &DocumentName::parse(name).unwrap());
        let binary = EncodedDocument::from_binary(b"<a/>!", png());
        let xml = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
        change(&kv, |overlay| {
            mvcc::put(overlay, &key("a.png"), &binary, Timestamp(1)).unwrap();
            mvcc::put(overlay, &key("a.xml"), &xml, Timestamp(1)).unwrap();
        });
        let view = kv.snapshot();
        let info = mvcc::version(&*view, &key("a.png"), Timestamp(1)).unwrap().unwrap();
        assert_eq!(mvcc::load(&*view, &key("a.png"), &info).unwrap(), binary);
        let tally = mvcc::tally(&*view, ShardId(0), ContainerId(1), Timestamp::MAX).unwrap();
        assert_eq!((tally.all, tally.parsed), ((2, 9), (1, 4)));
        assert_eq!(verify::verify_shard(&*view, ShardId(0)).fault_count, 0);
        assert!(binary.to_tree(None).is_err());
        assert!(xml.to_binary().is_err());
    }
}
