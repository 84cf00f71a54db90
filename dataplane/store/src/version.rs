//! The record of one version of a document, without its content. The content is in blocks, which the record lists.
//!
//! Documents of one shard are stored under `write` by name and commit timestamp, see [`crate::keyspace`]. A record with
//! its list of blocks is small, so listings and checks of versions read no content.

use crate::codec::{Reader, Writer};
use crate::keyspace::FORMAT;
use crate::kv::KvError;
use crate::posting;
use phoenixmldb_types::{Author, Label, MediaType, Timestamp};

/// Marks the media type of a binary document, which stands before the kind of the record.
const WITH_MEDIA_TYPE: u8 = 20;
/// Marks the label, which stands there too.
const WITH_LABEL: u8 = 21;
/// Marks the author, which stands there too.
const WITH_AUTHOR: u8 = 22;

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
    /// Decides who may see the version; see [`crate::mask`].
    pub label: Label,
    pub author: Option<Author>,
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
        /// That of the deleted version.
        label: Label,
        author: Option<Author>,
    },
}

impl Record {
    /// An unlabeled deletion without an author.
    #[must_use]
    pub const fn deletion(writer: Timestamp, commit_ts: Timestamp, is_expiry: bool) -> Self {
        Self::Delete { writer, commit_ts, is_expiry, label: Label::NONE, author: None }
    }

    #[must_use]
    pub const fn label(&self) -> &Label {
        match self {
            Self::Put(VersionInfo { label, .. }) | Self::Delete { label, .. } => label,
        }
    }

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
        let (Self::Put(VersionInfo { label, author, .. }) | Self::Delete { label, author, .. }) = self;
        let mut writer = Writer::new().u8(FORMAT);
        if !label.is_none() {
            writer = writer.u8(WITH_LABEL).bytes(label.as_str().as_bytes());
        }
        if let Some(author) = author {
            writer = writer.u8(WITH_AUTHOR).bytes(author.as_stored().as_bytes());
        }
        match self {
            Self::Delete { writer: start, is_expiry: true, .. } => writer.u8(0).u64(start.0).u8(1).finish(),
            Self::Delete { writer: Timestamp::ZERO, .. } => writer.u8(0).finish(),
            Self::Delete { writer: start, .. } => writer.u8(0).u64(start.0).finish(),
            Self::Put(info) => {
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
        let Head { kind, media_type, .. } = Head::read(&mut reader)?;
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
        let Head { kind, media_type, label, author } = Head::read(&mut reader)?;
        let (label, author) = (parse_label(label)?, Author::from_stored(author));
        match kind {
            0 => {
                let writer = if reader.is_empty() { Timestamp::ZERO } else { Timestamp(reader.u64()?) };
                Ok(Self::Delete {
                    writer,
                    commit_ts,
                    is_expiry: !reader.is_empty() && reader.u8()? == 1,
                    label,
                    author,
                })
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
                    label,
                    author,
                }))
            }
            kind => Err(unknown_kind(kind)),
        }
    }
}

/// The kind of a record, and what stands before it.
#[derive(Default)]
struct Head<'a> {
    kind: u8,
    media_type: Option<MediaType>,
    label: &'a str,
    author: &'a str,
}

impl<'a> Head<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, KvError> {
        let mut head = Self::default();
        loop {
            match reader.u8()? {
                WITH_MEDIA_TYPE => head.media_type = Some(read_media_type(reader)?),
                WITH_LABEL => head.label = reader.text()?,
                WITH_AUTHOR => head.author = reader.text()?,
                kind => return Ok(Self { kind, ..head }),
            }
        }
    }
}

pub fn parse_label(name: &str) -> Result<Label, KvError> {
    Label::parse(name).map_err(|error| KvError::damaged("label", error.to_string()))
}

pub(crate) fn read_media_type(reader: &mut Reader<'_>) -> Result<MediaType, KvError> {
    MediaType::parse(reader.text()?).map_err(|error| KvError::damaged("media type", error.to_string()))
}

fn unknown_kind(kind: u8) -> KvError {
    KvError::damaged("version", format!("unknown kind {kind}"))
}
