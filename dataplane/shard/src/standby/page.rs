//! What a shard of the primary sends to one of the standby. Nothing here contains the number of a shard.

use crate::encoding::{read_document, read_list, read_option, write_document, write_option};
use crate::erasure::Erasure;
use crate::retention::{self, ContainerRetention};
use crate::safe_point;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::transfer::CopiedVersion;
use phoenixmldb_store::{KvError, Snapshot};
use phoenixmldb_types::{ContainerId, DocumentName, SessionId, ShardId, Timestamp};
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pull {
    pub until: Timestamp,
    pub containers: BTreeSet<ContainerId>,
    pub with_sessions: bool,
    /// The version of the cluster map that expects these containers.
    pub map_version: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PassKind {
    /// The new versions of containers that the standby has.
    Changes = 1,
    /// All versions of containers that it lacks.
    Whole = 2,
    /// The outcomes of writes, so that a retry after a switchover is applied once.
    Sessions = 3,
}

/// Copies what lies between two timestamps, page by page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pass {
    pub kind: PassKind,
    /// Includes the directories of those containers, which are stored beside them.
    pub containers: BTreeSet<ContainerId>,
    pub after: Timestamp,
    pub until: Timestamp,
    pub cursor: Cursor,
}

/// How far a pass is. Keys lack the shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cursor {
    /// The last key that is done; empty at the beginning.
    pub(super) last: Vec<u8>,
    /// The key of a version that takes several pages, and the number of its blocks that are done.
    pub(super) partial: Option<(Vec<u8>, u64)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Item {
    Block {
        container: ContainerId,
        name: DocumentName,
        label: u32,
        version: Timestamp,
        bytes: Vec<u8>,
    },
    /// Follows its blocks. `if_present`: it is a deletion that concerns only the shard that has the document.
    Version {
        container: ContainerId,
        name: DocumentName,
        version: Box<CopiedVersion>,
        if_present: bool,
    },
    Session {
        session: SessionId,
        sequence: u64,
        value: Vec<u8>,
    },
}

/// How far back a shard of the primary can be read. Its copy must not claim more.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Floors {
    pub(super) safe_point: Timestamp,
    pub(super) histories: Vec<ContainerRetention>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    pub(super) items: Vec<Item>,
    /// `None` at the end of the pass.
    pub next: Option<Cursor>,
    /// The partial version of the request's cursor no longer exists.
    pub(super) drops_partial: bool,
    pub(super) exact_from: Timestamp,
    /// On the first and the last page of [`PassKind::Whole`].
    pub(super) floors: Option<Floors>,
    /// On the last page, if anything was ever purged.
    pub(super) purges: Option<Erasure>,
}

/// The answer to [`ExportRequest::Purged`](super::ExportRequest::Purged).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Purged {
    /// For each tombstone, whether the versions before it are gone.
    pub are_gone: Vec<bool>,
    pub floors: Floors,
}

pub(super) fn write_containers(writer: Writer, ids: &BTreeSet<ContainerId>) -> Writer {
    ids.iter().fold(writer.varint(ids.len() as u64), |writer, id| writer.varint(id.0))
}

pub(super) fn read_containers(reader: &mut Reader<'_>) -> Result<BTreeSet<ContainerId>, KvError> {
    read_list(reader, |reader| reader.varint().map(ContainerId)).map(BTreeSet::from_iter)
}

impl Cursor {
    fn write(&self, writer: Writer) -> Writer {
        write_option(writer.bytes(&self.last), self.partial.as_ref(), |(key, done), writer| {
            writer.bytes(key).varint(*done)
        })
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let last = reader.bytes()?.to_vec();
        Ok(Self { last, partial: read_option(reader, |reader| Ok((reader.bytes()?.to_vec(), reader.varint()?)))? })
    }
}

impl Pass {
    pub(super) fn write(&self, writer: Writer) -> Writer {
        self.cursor
            .write(write_containers(writer.u8(self.kind as u8), &self.containers).u64(self.after.0).u64(self.until.0))
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let number = reader.u8()?;
        let kind = [PassKind::Changes, PassKind::Whole, PassKind::Sessions].into_iter().find(|it| *it as u8 == number);
        Ok(Self {
            kind: kind.ok_or_else(|| KvError::damaged("pass", format!("unknown kind {number}")))?,
            containers: read_containers(reader)?,
            after: Timestamp(reader.u64()?),
            until: Timestamp(reader.u64()?),
            cursor: Cursor::read(reader)?,
        })
    }
}

impl Item {
    fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Block { container, name, label, version, bytes } => {
                write_document(writer.u8(1), *container, name).u32(*label).u64(version.0).bytes(bytes)
            }
            Self::Version { container, name, version, if_present } => {
                version.write(write_document(writer.u8(2 + u8::from(*if_present)), *container, name))
            }
            Self::Session { session, sequence, value } => writer.u8(4).u128(session.0).u64(*sequence).bytes(value),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(match reader.u8()? {
            1 => {
                let ((container, name), label, version) =
                    (read_document(reader)?, reader.u32()?, Timestamp(reader.u64()?));
                Self::Block { container, name, label, version, bytes: reader.bytes()?.to_vec() }
            }
            kind @ (2 | 3) => {
                let (container, name) = read_document(reader)?;
                Self::Version {
                    container,
                    name,
                    version: Box::new(CopiedVersion::read(reader)?),
                    if_present: kind == 3,
                }
            }
            4 => Self::Session {
                session: SessionId(reader.u128()?),
                sequence: reader.u64()?,
                value: reader.bytes()?.to_vec(),
            },
            kind => return Err(KvError::damaged("page", format!("unknown item {kind}"))),
        })
    }
}

impl Floors {
    pub(super) fn load(view: &dyn Snapshot, shard: ShardId) -> Result<Self, KvError> {
        let mut histories = retention::all(view, shard)?;
        histories.retain(|known| known.settings.history_ms > 0);
        Ok(Self { safe_point: safe_point::get(view, shard)?, histories })
    }

    pub(super) fn write(&self, writer: Writer) -> Writer {
        let writer = writer.u64(self.safe_point.0).varint(self.histories.len() as u64);
        self.histories.iter().fold(writer, |writer, history| history.write(writer))
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self { safe_point: Timestamp(reader.u64()?), histories: read_list(reader, ContainerRetention::read)? })
    }
}

impl Page {
    pub(super) fn write(&self, writer: Writer) -> Writer {
        let writer = self.items.iter().fold(writer.varint(self.items.len() as u64), |writer, item| item.write(writer));
        let writer = write_option(writer, self.next.as_ref(), Cursor::write);
        let writer = writer.u8(self.drops_partial.into()).u64(self.exact_from.0);
        let writer = write_option(writer, self.floors.as_ref(), Floors::write);
        write_option(writer, self.purges.as_ref(), |purges, writer| writer.bytes(&purges.encode()))
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self {
            items: read_list(reader, Item::read)?,
            next: read_option(reader, Cursor::read)?,
            drops_partial: reader.u8()? != 0,
            exact_from: Timestamp(reader.u64()?),
            floors: read_option(reader, Floors::read)?,
            purges: read_option(reader, |reader| Erasure::decode(reader.bytes()?))?,
        })
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.write(Writer::new()).finish()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        Self::read(&mut Reader::new("page", bytes))
    }

    #[must_use]
    pub fn items(&self) -> usize {
        self.items.len()
    }
}

impl Purged {
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.floors.write(Writer::new().bytes(&Vec::from_iter(self.are_gone.iter().copied().map(u8::from)))).finish()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let reader = &mut Reader::new("purged documents", bytes);
        Ok(Self { are_gone: reader.bytes()?.iter().map(|byte| *byte != 0).collect(), floors: Floors::read(reader)? })
    }
}
