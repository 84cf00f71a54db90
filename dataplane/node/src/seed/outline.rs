//! Splits a snapshot chunk into its content blocks and an outline of everything else, and joins the two again.

use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::{Cf, KvError, posting};
use xxhash_rust::xxh3::xxh3_64;

const WHAT: &str = "snapshot outline";

/// Identifies a block by its content. A collision is caught by the hash of the whole snapshot.
pub(super) fn digest(block: &[u8]) -> u64 {
    xxh3_64(block)
}

/// Whether a key holds content of a document. A backup cannot reproduce the blocks with metadata or index entries.
fn is_content(family: u8, key: &[u8]) -> bool {
    Cf::ALL.get(usize::from(family)) == Some(&Cf::Block)
        && key.last_chunk().is_some_and(|label| u32::from_be_bytes(*label) < posting::LABEL)
}

/// A chunk in two parts.
pub(super) struct SplitChunk<'a> {
    /// The chunk without the values of its content blocks.
    pub(super) outline: Vec<u8>,
    pub(super) blocks: Vec<&'a [u8]>,
}

pub(super) fn split(chunk: &[u8]) -> Result<SplitChunk<'_>, KvError> {
    let mut reader = Reader::new(WHAT, chunk);
    let mut outline = Writer::new().u8(reader.u8()?);
    let mut blocks = Vec::new();
    while !reader.is_empty() {
        let family = reader.u8()?;
        let key = reader.bytes()?;
        let value = reader.bytes()?;
        outline = outline.u8(family).bytes(key);
        match is_content(family, key) {
            true => blocks.push(value),
            false => outline = outline.bytes(value),
        }
    }
    Ok(SplitChunk { outline: outline.finish(), blocks })
}

/// The inverse of [`split`].
pub(super) fn join(outline: &[u8], blocks: &[impl AsRef<[u8]>]) -> Result<Vec<u8>, KvError> {
    let mut reader = Reader::new(WHAT, outline);
    let mut chunk = Writer::new().u8(reader.u8()?);
    let mut blocks = blocks.iter();
    while !reader.is_empty() {
        let family = reader.u8()?;
        let key = reader.bytes()?;
        let value = match is_content(family, key) {
            true => blocks.next().ok_or_else(|| KvError::damaged(WHAT, "a block is missing"))?.as_ref(),
            false => reader.bytes()?,
        };
        chunk = chunk.u8(family).bytes(key).bytes(value);
    }
    Ok(chunk.finish())
}
