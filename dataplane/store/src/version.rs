//! The record of one version of a document, without its content. The content is in blocks, which the record lists.
//!
//! Documents of one shard are stored under `write` by name and commit timestamp, see [`crate::keyspace`]. A record with
//! its list of blocks is small, so listings and checks of versions read no content.

use crate::codec::{Reader, Writer};
use crate::keyspace::FORMAT;
use crate::kv::KvError;
use crate::posting;
use phoenixmldb_types::{MediaType, Timestamp};

/// Marks the media type of a binary document, which stands before the kind of the record.
const WITH_MEDIA_TYPE: u8 = 20;

/// A version that has content.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct VersionInfo {
    /// From when on readers see the version. Clients know it as the document's version number.
    pub commit_ts: Timestamp,
    /// Commit timestamp of the first version. A document that is deleted and put again starts anew.
    pub created_ts: Timestamp,
    /// Size of the XML or JSON text as the user sent it, in bytes.
    pub text_bytes: u64,
    /// Attributes are nodes too.
    pub nodes: u64,
    /// Equal for equal content.
    pub content_hash: u64,
    /// Label of each block, and the version that wrote it: an earlier one if the block did not change.
    pub blocks: Vec<(u32, Timestamp)>,
    /// The hash that decides the shard. `None` in a container without a shard key path: there, the document's name
    /// decides.
    pub placed_by: Option<u64>,
    /// Present exactly for a [binary](crate::binary) document.
    pub media_type: Option<MediaType>,
}

impl VersionInfo {
    /// The version number of the blocks that were written with this record, as opposed to those that it shares.
    #[must_use]
    pub fn own_version(&self) -> Option<Timestamp> {
        self.blocks.first().map(|(_, version)| *version)
    }

    /// How many of its blocks have content. They come before those with metadata and index entries.
    #[must_use]
    pub fn content_blocks(&self) -> usize {
        self.blocks.partition_point(|(label, _)| *label < posting::LABEL)
    }
}

/// What the family `write` holds for one commit of one document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    Put(VersionInfo),
    /// From `commit_ts` on the document does not exist.
    Delete {
        /// Start of the transaction that deleted the document; zero for a write outside of transactions.
        writer: Timestamp,
        commit_ts: Timestamp,
        /// The document has expired, and no client has deleted it.
        is_expiry: bool,
    },
}

impl Record {
    #[must_use]
    pub fn commit_ts(&self) -> Timestamp {
        match self {
            Self::Put(info) => info.commit_ts,
            Self::Delete { commit_ts, .. } => *commit_ts,
        }
    }

    /// `None` for a deletion.
    #[must_use]
    pub fn into_put(self) -> Option<VersionInfo> {
        match self {
            Self::Put(info) => Some(info),
            Self::Delete { .. } => None,
        }
    }

    /// The value to store. The commit timestamp is not in it, because the key has it.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Delete { writer, is_expiry: true, .. } => Writer::new().u8(FORMAT).u8(0).u64(writer.0).u8(1).finish(),
            Self::Delete { writer: Timestamp::ZERO, .. } => Writer::new().u8(FORMAT).u8(0).finish(),
            Self::Delete { writer, .. } => Writer::new().u8(FORMAT).u8(0).u64(writer.0).finish(),
            Self::Put(info) => {
                let mut writer = Writer::new().u8(FORMAT);
                if let Some(media_type) = &info.media_type {
                    writer = writer.u8(WITH_MEDIA_TYPE).bytes(media_type.as_str().as_bytes());
                }
                let writer = match info.placed_by {
                    None => writer.u8(1),
                    Some(hash) => writer.u8(2).u64(hash),
                };
                let mut writer = writer
                    .u64(info.created_ts.0)
                    .varint(info.text_bytes)
                    .varint(info.nodes)
                    .u64(info.content_hash)
                    .varint(info.blocks.len() as u64);
                for (label, version) in &info.blocks {
                    writer = writer.varint(u64::from(*label)).u64(version.0);
                }
                writer.finish()
            }
        }
    }

    /// The size of the content in an encoded record, in bytes, and whether it is binary; `None` for a deletion. Reads no more
    /// than that.
    pub(crate) fn size(bytes: &[u8]) -> Result<Option<(u64, bool)>, KvError> {
        let mut reader = Reader::new("version", bytes);
        reader.version(FORMAT)?;
        let (kind, media_type) = read_kind(&mut reader)?;
        match kind {
            0 => return Ok(None),
            1 => {}
            2 => {
                reader.u64()?;
            }
            kind => return Err(unknown_kind(kind)),
        }
        reader.u64()?;
        Ok(Some((reader.varint()?, media_type.is_some())))
    }

    /// Reads what [`Record::encode`] wrote; `commit_ts` comes from the key.
    pub fn decode(bytes: &[u8], commit_ts: Timestamp) -> Result<Self, KvError> {
        let mut reader = Reader::new("version", bytes);
        reader.version(FORMAT)?;
        let (kind, media_type) = read_kind(&mut reader)?;
        match kind {
            0 => {
                let writer = if reader.is_empty() { Timestamp::ZERO } else { Timestamp(reader.u64()?) };
                Ok(Self::Delete { writer, commit_ts, is_expiry: !reader.is_empty() && reader.u8()? == 1 })
            }
            kind @ (1 | 2) => {
                let placed_by = if kind == 2 { Some(reader.u64()?) } else { None };
                let created_ts = Timestamp(reader.u64()?);
                let (text_bytes, nodes, content_hash) = (reader.varint()?, reader.varint()?, reader.u64()?);
                let count = reader.length()?;
                let mut blocks = Vec::with_capacity(count.min(4096));
                for _ in 0..count {
                    let label = u32::try_from(reader.varint()?);
                    let label = label.map_err(|_| KvError::damaged("version", "a block label is too large"))?;
                    blocks.push((label, Timestamp(reader.u64()?)));
                }
                Ok(Self::Put(VersionInfo {
                    commit_ts,
                    created_ts,
                    text_bytes,
                    nodes,
                    content_hash,
                    blocks,
                    placed_by,
                    media_type,
                }))
            }
            kind => Err(unknown_kind(kind)),
        }
    }
}

fn read_kind(reader: &mut Reader<'_>) -> Result<(u8, Option<MediaType>), KvError> {
    match reader.u8()? {
        WITH_MEDIA_TYPE => {
            let media_type = read_media_type(reader)?;
            Ok((reader.u8()?, Some(media_type)))
        }
        kind => Ok((kind, None)),
    }
}

pub(crate) fn read_media_type(reader: &mut Reader<'_>) -> Result<MediaType, KvError> {
    MediaType::parse(reader.text()?).map_err(|error| KvError::damaged("media type", error.to_string()))
}

fn unknown_kind(kind: u8) -> KvError {
    KvError::damaged("version", format!("unknown kind {kind}"))
}
