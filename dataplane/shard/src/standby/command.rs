//! The commands of replication between clusters, and their encoding.

use super::export::ExportRequest;
use super::page::{Floors, Page, Pass, Pull, read_containers, write_containers};
use super::role::{Duty, Progress, Role};
use crate::command::ShardCommand;
use crate::encoding::read_list;
use crate::erasure::Erasure;
use crate::meta::timestamp;
use crate::split::is_drained;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_store::{KvError, Snapshot};
use phoenixmldb_types::site::Origin;
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};

/// Each belongs to an era. One that does not fit the role of the shard changes nothing, so any may be repeated or arrive late.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StandbyCommand {
    Open,
    Fence,
    /// Begins to revert, unless a split has frozen the shard.
    Follow(Origin),
    /// Reverts the next documents. After the last one, the shard follows.
    Revert,
    /// Adds a page that was read at the cursor of this pass.
    Import(Box<(Pass, Page)>),
    /// The purges up to this timestamp have been repeated, and have to leave the files.
    Mirrored(Timestamp, Floors),
    /// A command of the leader that follows from the cluster map or from the primary. A copy accepts it only in this form, because
    /// it may have been decided before the shard's containers were replaced.
    Maintain(Box<ShardCommand>),
    /// Has the leader pull from the primary for a while. It needs no log entry of its own.
    Pull(Pull),
    /// The standby's request to a leader of the primary. It needs no log entry.
    Export(ExportRequest),
}

/// A leader's answer to the driver of the replication.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// The shard has the role, is drained, or has reached the position.
    pub is_done: bool,
    /// No version of the shard, nor any that it has removed, is above this.
    pub newest: Timestamp,
    pub exact_from: Timestamp,
    /// The last purge that is known of the primary, and the last that was repeated.
    pub purges: (Timestamp, Timestamp),
    /// The last request for erasure on this shard itself.
    pub erasure: Timestamp,
}

impl Report {
    /// `is_done` says whether the shard has this role, and is ready in it.
    pub fn load(view: &dyn Snapshot, shard: ShardId, wanted: Role) -> Result<Self, KvError> {
        let progress = Progress::load(view, shard)?;
        let at = |tag| timestamp(view, shard, tag);
        Ok(Self {
            is_done: Role::load(view, shard)? == wanted && (wanted.duty != Duty::Fenced || is_drained(view, shard)?),
            newest: at(MetaTag::LastCommit)?.max(at(MetaTag::Resolved)?),
            exact_from: progress.exact_from,
            purges: (progress.purges.requested, progress.mirrored),
            erasure: Erasure::load(view, shard)?.requested,
        })
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let all = [self.newest, self.exact_from, self.purges.0, self.purges.1, self.erasure];
        all.into_iter().fold(Writer::new().u8(self.is_done.into()), |writer, at| writer.u64(at.0)).finish()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("report", bytes);
        let is_done = reader.u8()? != 0;
        let mut at = || reader.u64().map(Timestamp);
        Ok(Self { is_done, newest: at()?, exact_from: at()?, purges: (at()?, at()?), erasure: at()? })
    }
}

impl StandbyCommand {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Open => writer.u8(1),
            Self::Fence => writer.u8(2),
            Self::Follow(Origin { at, kept, may_discard, keeps_outcomes }) => {
                let writer = writer.u8(3).u64(at.0).varint(kept.len() as u64);
                let writer = kept.iter().fold(writer, |writer, (id, version)| writer.varint(id.0).varint(*version));
                writer.u8((*may_discard).into()).u8((*keeps_outcomes).into())
            }
            Self::Revert => writer.u8(4),
            Self::Import(import) => import.1.write(import.0.write(writer.u8(5))),
            Self::Mirrored(until, floors) => floors.write(writer.u8(6).u64(until.0)),
            Self::Maintain(command) => writer.u8(7).bytes(&command.to_bytes()),
            Self::Pull(Pull { until, containers, with_sessions, map_version }) => {
                write_containers(writer.u8(8).u64(until.0), containers).u8((*with_sessions).into()).u64(*map_version)
            }
            Self::Export(request) => writer.u8(9).bytes(&request.to_bytes()),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(match reader.u8()? {
            1 => Self::Open,
            2 => Self::Fence,
            3 => Self::Follow(Origin {
                at: Timestamp(reader.u64()?),
                kept: read_list(reader, |reader| Ok((ContainerId(reader.varint()?), reader.varint()?)))?
                    .into_iter()
                    .collect(),
                may_discard: reader.u8()? != 0,
                keeps_outcomes: reader.u8()? != 0,
            }),
            4 => Self::Revert,
            5 => Self::Import(Box::new((Pass::read(reader)?, Page::read(reader)?))),
            6 => Self::Mirrored(Timestamp(reader.u64()?), Floors::read(reader)?),
            7 => Self::Maintain(Box::new(ShardCommand::from_bytes(reader.bytes()?)?)),
            8 => Self::Pull(Pull {
                until: Timestamp(reader.u64()?),
                containers: read_containers(reader)?,
                with_sessions: reader.u8()? != 0,
                map_version: reader.u64()?,
            }),
            9 => Self::Export(ExportRequest::from_bytes(reader.bytes()?)?),
            kind => return Err(KvError::damaged("command", format!("unknown standby step {kind}"))),
        })
    }
}
