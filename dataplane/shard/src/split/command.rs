//! The log entries of a split, and their encoding.

use super::state::{Fence, Progress};
use crate::containers::ContainerList;
use crate::encoding::{read_document, read_list, write_document};
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::index_state::IndexState;
use phoenixmldb_store::transfer::CopiedVersion;
use phoenixmldb_store::{Cf, KvError};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, HashRange, Timestamp};
use std::collections::BTreeSet;

/// A step that does not fit the shard's state changes nothing. Its proposer reads the state to find out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SplitCommand {
    /// Begins the split on a parent that is configured with exactly this epoch.
    Freeze { epoch: Epoch },
    /// Records how far the parent has been copied.
    Record { epoch: Epoch, progress: Progress },
    /// Ends the service of a frozen parent, unless a transaction is unfinished on it.
    Seal { epoch: Epoch },
    /// Adds to a child.
    Import(Import),
    /// Lets a sealed or closed shard serve what it has, after the operator has accepted the loss of its other replicas.
    Abandon,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Import {
    pub fence: Fence,
    /// The parent is sealed, so its hashes are unavailable until the children are open.
    pub is_urgent: bool,
    pub items: Vec<Item>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Item {
    /// A block, part of a session or transaction, or a container's retention or schema fence.
    /// The key lacks the shard's number. `None` removes it.
    Pair {
        cf: Cf,
        key: Vec<u8>,
        value: Option<Vec<u8>>,
    },
    /// Follows the blocks that it lists.
    Version {
        container: ContainerId,
        name: DocumentName,
        version: Box<CopiedVersion>,
    },
    /// Keeps a child from accepting writes to containers that its parent knows to be deleted.
    Containers {
        below: ContainerId,
        live: BTreeSet<ContainerId>,
    },
    Indexes {
        container: ContainerId,
        state: IndexState,
    },
    /// Takes the place of [`Item::Containers`] once a container has been retained after its deletion.
    ContainerList(ContainerList),
    /// The last item: the child begins to serve.
    Open {
        epoch: Epoch,
        range: HashRange,
        inheritance: Inheritance,
    },
}

/// The timestamps of a sealed parent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Inheritance {
    pub resolved: Timestamp,
    pub safe_point: Timestamp,
    pub last_commit: Timestamp,
    pub record_watermark: Timestamp,
}

impl SplitCommand {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Freeze { epoch } => writer.u8(1).u64(epoch.0),
            Self::Record { epoch, progress } => progress.write(writer.u8(2).u64(epoch.0)),
            Self::Seal { epoch } => writer.u8(3).u64(epoch.0),
            Self::Import(Import { fence, is_urgent, items }) => {
                let writer = fence.write(writer.u8(4)).u8(u8::from(*is_urgent)).varint(items.len() as u64);
                items.iter().fold(writer, |writer, item| item.write(writer))
            }
            Self::Abandon => writer.u8(5),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(match reader.u8()? {
            1 => Self::Freeze { epoch: Epoch(reader.u64()?) },
            2 => Self::Record { epoch: Epoch(reader.u64()?), progress: Progress::read(reader)? },
            3 => Self::Seal { epoch: Epoch(reader.u64()?) },
            4 => Self::Import(Import {
                fence: Fence::read(reader)?,
                is_urgent: reader.u8()? != 0,
                items: read_list(reader, Item::read)?,
            }),
            5 => Self::Abandon,
            kind => return Err(KvError::damaged("command", format!("unknown split step {kind}"))),
        })
    }
}

impl Item {
    fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Pair { cf, key, value: Some(value) } => writer.u8(1).u8(*cf as u8).bytes(key).bytes(value),
            Self::Pair { cf, key, value: None } => writer.u8(2).u8(*cf as u8).bytes(key),
            Self::Version { container, name, version } => version.write(write_document(writer.u8(3), *container, name)),
            Self::Containers { below, live } => {
                let writer = writer.u8(4).u64(below.0).varint(live.len() as u64);
                live.iter().fold(writer, |writer, container| writer.u64(container.0))
            }
            Self::Indexes { container, state } => writer.u8(5).u64(container.0).bytes(&state.encode()),
            Self::ContainerList(list) => list.write(writer.u8(7)),
            Self::Open { epoch, range, inheritance } => {
                let Inheritance { resolved, safe_point, last_commit, record_watermark } = inheritance;
                let writer = writer.u8(6).u64(epoch.0).u64(range.first).u64(range.last);
                writer.u64(resolved.0).u64(safe_point.0).u64(last_commit.0).u64(record_watermark.0)
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(match reader.u8()? {
            kind @ (1 | 2) => {
                let family = reader.u8()?;
                let cf = [Cf::Block, Cf::Txn, Cf::Session, Cf::Meta].into_iter().find(|cf| *cf as u8 == family);
                let cf =
                    cf.ok_or_else(|| KvError::damaged("command", format!("family {family} cannot be imported")))?;
                let key = reader.bytes()?.to_vec();
                Self::Pair { cf, key, value: if kind == 1 { Some(reader.bytes()?.to_vec()) } else { None } }
            }
            3 => {
                let (container, name) = read_document(reader)?;
                Self::Version { container, name, version: Box::new(CopiedVersion::read(reader)?) }
            }
            4 => Self::Containers {
                below: ContainerId(reader.u64()?),
                live: read_list(reader, |reader| Ok(ContainerId(reader.u64()?)))?.into_iter().collect(),
            },
            5 => Self::Indexes { container: ContainerId(reader.u64()?), state: IndexState::decode(reader.bytes()?)? },
            7 => Self::ContainerList(ContainerList::read(reader)?),
            6 => Self::Open {
                epoch: Epoch(reader.u64()?),
                range: HashRange { first: reader.u64()?, last: reader.u64()? },
                inheritance: Inheritance {
                    resolved: Timestamp(reader.u64()?),
                    safe_point: Timestamp(reader.u64()?),
                    last_commit: Timestamp(reader.u64()?),
                    record_watermark: Timestamp(reader.u64()?),
                },
            },
            kind => return Err(KvError::damaged("command", format!("unknown imported item {kind}"))),
        })
    }
}
