//! The cursor of a change feed. It names no node and no shard, so it survives failovers, moves and splits.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use phoenixmldb_protocol::transport::Position;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, ContainerId, ContainerName, DocumentName, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

const FORMAT: u8 = 1;

/// Detects mistakes. A cursor grants nothing, so it need not resist forgery.
fn digest(bytes: impl AsRef<[u8]>) -> u32 {
    xxh3_64(bytes.as_ref()) as u32
}

/// What all cursors of one feed have in common.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct FeedId {
    /// A digest of the cluster's lineage.
    pub(super) cluster: u32,
    pub(super) container: ContainerId,
    /// A digest of the name that the consumer uses, which stays valid for it after a rename.
    pub(super) name: u32,
    pub(super) timeline: u64,
}

impl FeedId {
    pub(super) fn new(map: &ClusterMap, container: ContainerId, name: &ContainerName) -> Self {
        let timeline = if planted::on(Bug::FeedSurvivesDataLoss) { 0 } else { map.shards.timeline() };
        Self { cluster: digest(map.lineage()), container, name: digest(name.as_str()), timeline }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Cursor {
    pub(super) feed: FeedId,
    pub(super) position: Position,
}

impl Cursor {
    pub(super) fn text(&self) -> String {
        let FeedId { cluster, container, name, timeline } = self.feed;
        let last = self.position.name.as_ref().filter(|_| !planted::on(Bug::FeedCursorWithoutName));
        let last = last.map_or("", DocumentName::as_str);
        let writer =
            Writer::with_capacity(size_of::<Self>() + last.len()).u8(FORMAT).u32(cluster).varint(container.0).u32(name);
        let writer = writer.varint(timeline).u64(self.position.at.0).bytes(last.as_bytes());
        let checksum = digest(writer.as_bytes());
        URL_SAFE_NO_PAD.encode(writer.u32(checksum).finish())
    }

    /// `None` if the text is malformed.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text.trim()).ok()?;
        let (fields, checksum) = bytes.split_last_chunk()?;
        Self::read(&mut Reader::new("cursor", fields)).ok().filter(|_| u32::from_be_bytes(*checksum) == digest(fields))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        reader.version(FORMAT)?;
        let feed = FeedId {
            cluster: reader.u32()?,
            container: ContainerId(reader.varint()?),
            name: reader.u32()?,
            timeline: reader.varint()?,
        };
        let at = Timestamp(reader.u64()?);
        let name = Some(reader.text()?).filter(|name| !name.is_empty()).map(DocumentName::parse).transpose();
        let name = name.map_err(|error| KvError::damaged("cursor", error.to_string()))?;
        Ok(Self { feed, position: Position { at, name } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_that_was_cut_or_mistyped_is_rejected() {
        let feed = FeedId { cluster: 1, container: ContainerId(2), name: 3, timeline: 4 };
        let cursor =
            Cursor { feed, position: Position { at: Timestamp(5), name: DocumentName::parse("ä/b.xml").ok() } };
        let text = cursor.text();
        assert_eq!(Cursor::parse(&format!("{text}\r\n")), Some(cursor));
        for at in 0..text.len() {
            let other = if text[at..].starts_with('A') { "B" } else { "A" };
            assert_eq!(Cursor::parse(&[&text[..at], other, &text[at + 1..]].concat()), None);
            assert_eq!(Cursor::parse(&text[..at]), None);
        }
    }
}
