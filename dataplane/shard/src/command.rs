//! The commands that a shard's log may contain.
//!
//! A command carries what to write and not the user's request: the coordinator has parsed and encoded the documents.
//! The encoding is written out by hand and begins with its version, so that later releases can read old logs.

use crate::change::{ChangeCodec, SessionStamp, WriteOp};
use crate::columns::ColumnCommand;
use crate::containers::ContainerList;
use crate::encoding::{ENCODING, read_document, read_list, write_document, write_documents};
use crate::erasure::ErasureCommand;
use crate::indexes::{IndexList, IndexPage};
use crate::outcome::Delegation;
use crate::outcome::Outcome;
use crate::purge::Purge;
use crate::retention::ContainerRetention;
use crate::split::SplitCommand;
use crate::standby::StandbyCommand;
use crate::txn::command::TxnCommand;
use crate::txn::reservation::ReservationCommand;
use crate::uploads::UploadCommand;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::segments::update::SegmentUpdate;
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, HashRange, SessionId, Timestamp};
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShardCommand {
    /// A write outside of transactions: all of its changes become visible at `commit_ts`, or none.
    Write {
        /// Epoch of the shard map by which the write was routed.
        epoch: Epoch,
        container: ContainerId,
        /// Larger than every timestamp that was given out before the leader checked the write.
        commit_ts: Timestamp,
        session: Option<SessionStamp>,
        /// Each changes another document.
        ops: Vec<WriteOp>,
    },
    /// Raises the resolved timestamp: nothing will commit at or below `ts` any more.
    AdvanceResolved { ts: Timestamp },
    /// From this epoch on, documents with these hashes belong to the shard.
    Configure { epoch: Epoch, range: HashRange },
    /// Of the containers with numbers below `below`, only `live` exist. The shard removes what it has of the others,
    /// and refuses everything that still comes for them.
    RetainContainers { below: ContainerId, live: BTreeSet<ContainerId> },
    /// One step of a transaction.
    Transaction(TxnCommand),
    /// Raises the safe point to `below`, and removes the versions of these documents that only older readers could see.
    CollectGarbage { below: Timestamp, documents: Vec<(ContainerId, DocumentName)> },
    /// Forgets the outcomes of those of these sessions that were not used since a timestamp.
    ForgetSessions { unused_since: Timestamp, sessions: Vec<SessionId> },
    /// Stores `outcome` as the answer of a write that has not been applied. From then on no late attempt can apply the
    /// write, and every repetition gets this answer.
    ///
    /// A write that already has an answer keeps it. If a transaction has locked the document as an attempt at this
    /// write, the command is refused with [`Refusal::Locked`](crate::Refusal::Locked), because that attempt may still
    /// commit.
    GiveUp {
        /// Container and name of the document that such a transaction would lock here.
        container: ContainerId,
        name: DocumentName,
        /// The present time. It counts as a use of the session.
        at: Timestamp,
        session: SessionStamp,
        outcome: Outcome,
    },
    /// The container has these indexes from now on.
    DefineIndexes(IndexList),
    /// Adds index entries of documents that are older than an index.
    IndexDocuments(IndexPage),
    /// One step of storing a document that is too large for one entry.
    Upload(UploadCommand),
    /// Returns the stored answer of a write, or [`Outcome::Done`] if there is none. It changes nothing, so a leader
    /// answers it as a read, without a log entry.
    Recall(SessionStamp),
    /// Leaves the answer to a write id to another shard, and returns what is stored under the id afterwards.
    Delegate(SessionStamp, Delegation),
    /// Stores the words of some documents in a text index.
    UpdateSegments(SegmentUpdate),
    /// Counts the documents of each container. From then on, commits keep the counts up to date.
    StartTallies,
    /// One step of splitting a shard, on the parent or on a child.
    Split(SplitCommand),
    /// Sets the history and expiry of a container and raises its floor, unless the shard has newer settings.
    SetRetention(ContainerRetention),
    /// Changes nothing. It marks the position in the log at which the replicas are compared.
    Compare,
    /// Rejects puts with a lower schema revision from now on. The outcome is [`Refusal::Locked`](crate::Refusal::Locked)
    /// while a transaction that began below `drain_below` has locks in the container; the fence is raised regardless.
    FenceSchemas { container: ContainerId, revision: u64, drain_below: Timestamp },
    /// As [`ShardCommand::RetainContainers`], and says which of the stored containers are deleted.
    SetContainers(ContainerList),
    /// Erases the earlier versions of deleted documents.
    Purge(Purge),
    /// Gets purged data out of derived state, and tells the replicas when to erase it from their files.
    Erasure(ErasureCommand),
    /// Maintains the columns of a container.
    Columns(ColumnCommand),
    /// Orders contending writers. Like [`Self::Recall`], it needs no log entry.
    Reservation(ReservationCommand),
    /// Sets the floor of a container with history that has no versions yet, so that restored ones can be read.
    OpenHistory { container: ContainerId, floor: Timestamp },
    /// Removes all entries of the value directory with this number, which nobody reads or writes any more. A shard that is being
    /// split refuses, because its children would keep what they have copied.
    RemoveDirectory { container: ContainerId, number: u64 },
    /// One step of replication between clusters, with its era.
    Standby(u64, StandbyCommand),
}

impl ShardCommand {
    /// The command with which a shard learns a list. Until a deleted container is retained, the list has no revision.
    #[must_use]
    pub fn of_containers(list: ContainerList) -> Self {
        match list.revision {
            0 => Self::RetainContainers { below: list.below, live: list.stored },
            _ => Self::SetContainers(list),
        }
    }

    /// The command that a [`StandbyCommand::Maintain`] carries, or else this one.
    #[must_use]
    pub fn unwrapped(&self) -> &Self {
        if let Self::Standby(_, StandbyCommand::Maintain(command)) = self { command } else { self }
    }

    /// Whether these bytes are a [`ShardCommand::Compare`], without decoding any other command.
    #[must_use]
    pub fn is_compare(bytes: &[u8]) -> bool {
        bytes == [ENCODING, 17]
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let writer = Writer::new().u8(ENCODING);
        match self {
            Self::Write { epoch, container, commit_ts, session, ops } => {
                let writer = writer.u8(1).u64(epoch.0).u64(container.0).u64(commit_ts.0);
                let writer = match session {
                    None => writer.u8(0),
                    Some(stamp) => stamp.write(writer.u8(1)),
                };
                let codec = &mut ChangeCodec::default();
                let writer = ops.iter().fold(writer.varint(ops.len() as u64), |writer, op| op.write(writer, codec));
                SessionStamp::write_fingerprint(*session, writer).finish()
            }
            Self::AdvanceResolved { ts } => writer.u8(2).u64(ts.0).finish(),
            Self::Configure { epoch, range } => writer.u8(3).u64(epoch.0).u64(range.first).u64(range.last).finish(),
            Self::RetainContainers { below, live } => {
                let writer = writer.u8(4).u64(below.0).varint(live.len() as u64);
                live.iter().fold(writer, |writer, container| writer.u64(container.0)).finish()
            }
            Self::Transaction(step) => step.write(writer.u8(5)).finish(),
            Self::CollectGarbage { below, documents } => write_documents(writer.u8(6).u64(below.0), documents).finish(),
            Self::ForgetSessions { unused_since, sessions } => {
                let writer = writer.u8(7).u64(unused_since.0).varint(sessions.len() as u64);
                sessions.iter().fold(writer, |writer, session| writer.u128(session.0)).finish()
            }
            Self::GiveUp { container, name, at, session, outcome } => {
                let writer = write_document(writer.u8(8), *container, name).u64(at.0);
                let writer = session.write(writer).bytes(&outcome.to_bytes());
                SessionStamp::write_fingerprint(Some(*session), writer).finish()
            }
            Self::DefineIndexes(list) => list.write(writer.u8(9)).finish(),
            Self::IndexDocuments(page) => page.write(writer.u8(10)).finish(),
            Self::Upload(step) => step.write(writer.u8(11)).finish(),
            Self::Recall(stamp) => SessionStamp::write_last(Some(*stamp), writer.u8(12)).finish(),
            Self::UpdateSegments(update) => update.write(writer.u8(13)).finish(),
            Self::Delegate(stamp, delegation) => {
                SessionStamp::write_last(Some(*stamp), delegation.write(writer.u8(23))).finish()
            }
            Self::StartTallies => writer.u8(14).finish(),
            Self::Split(step) => step.write(writer.u8(15)).finish(),
            Self::SetRetention(retention) => retention.write(writer.u8(16)).finish(),
            Self::OpenHistory { container, floor } => writer.u8(25).u64(container.0).u64(floor.0).finish(),
            Self::RemoveDirectory { container, number } => writer.u8(26).u64(container.0).u64(*number).finish(),
            Self::Standby(era, step) => step.write(writer.u8(27).u64(*era)).finish(),
            Self::Compare => writer.u8(17).finish(),
            Self::SetContainers(list) => list.write(writer.u8(19)).finish(),
            Self::Purge(purge) => purge.write(writer.u8(20)).finish(),
            Self::Erasure(step) => step.write(writer.u8(24)).finish(),
            Self::Columns(step) => step.write(writer.u8(21)).finish(),
            Self::Reservation(request) => request.write(writer.u8(22)).finish(),
            Self::FenceSchemas { container, revision, drain_below } => {
                writer.u8(18).u64(container.0).u64(*revision).u64(drain_below.0).finish()
            }
        }
    }

    /// Reads what [`ShardCommand::to_bytes`] wrote. Error: the entry is damaged or newer than this release; the replica
    /// has to stop.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("command", bytes);
        reader.version(ENCODING)?;
        let command = match reader.u8()? {
            1 => {
                let epoch = Epoch(reader.u64()?);
                let container = ContainerId(reader.u64()?);
                let commit_ts = Timestamp(reader.u64()?);
                let session = match reader.u8()? {
                    0 => None,
                    _ => Some(SessionStamp::read(&mut reader)?),
                };
                let codec = &mut ChangeCodec::default();
                let ops = read_list(&mut reader, |reader| WriteOp::read(reader, codec))?;
                let session = session.map(|stamp| stamp.read_fingerprint(&mut reader)).transpose()?;
                Self::Write { epoch, container, commit_ts, session, ops }
            }
            2 => Self::AdvanceResolved { ts: Timestamp(reader.u64()?) },
            3 => Self::Configure {
                epoch: Epoch(reader.u64()?),
                range: HashRange { first: reader.u64()?, last: reader.u64()? },
            },
            4 => {
                let below = ContainerId(reader.u64()?);
                let live = read_list(&mut reader, |reader| Ok(ContainerId(reader.u64()?)))?;
                Self::RetainContainers { below, live: live.into_iter().collect() }
            }
            5 => Self::Transaction(TxnCommand::read(&mut reader)?),
            6 => Self::CollectGarbage {
                below: Timestamp(reader.u64()?),
                documents: read_list(&mut reader, read_document)?,
            },
            7 => Self::ForgetSessions {
                unused_since: Timestamp(reader.u64()?),
                sessions: read_list(&mut reader, |reader| Ok(SessionId(reader.u128()?)))?,
            },
            8 => {
                let (container, name) = read_document(&mut reader)?;
                let (at, session) = (Timestamp(reader.u64()?), SessionStamp::read(&mut reader)?);
                let outcome = Outcome::from_bytes(reader.bytes()?)?;
                Self::GiveUp { container, name, at, session: session.read_fingerprint(&mut reader)?, outcome }
            }
            9 => Self::DefineIndexes(IndexList::read(&mut reader)?),
            10 => Self::IndexDocuments(IndexPage::read(&mut reader)?),
            11 => Self::Upload(UploadCommand::read(&mut reader)?),
            12 => Self::Recall(SessionStamp::read(&mut reader)?.read_fingerprint(&mut reader)?),
            13 => Self::UpdateSegments(SegmentUpdate::read(&mut reader)?),
            14 => Self::StartTallies,
            15 => Self::Split(SplitCommand::read(&mut reader)?),
            16 => Self::SetRetention(ContainerRetention::read(&mut reader)?),
            17 => Self::Compare,
            27 => Self::Standby(reader.u64()?, StandbyCommand::read(&mut reader)?),
            18 => Self::FenceSchemas {
                container: ContainerId(reader.u64()?),
                revision: reader.u64()?,
                drain_below: Timestamp(reader.u64()?),
            },
            19 => Self::SetContainers(ContainerList::read(&mut reader)?),
            20 => Self::Purge(Purge::read(&mut reader)?),
            21 => Self::Columns(ColumnCommand::read(&mut reader)?),
            22 => Self::Reservation(ReservationCommand::read(&mut reader)?),
            24 => Self::Erasure(ErasureCommand::read(&mut reader)?),
            25 => Self::OpenHistory { container: ContainerId(reader.u64()?), floor: Timestamp(reader.u64()?) },
            26 => Self::RemoveDirectory { container: ContainerId(reader.u64()?), number: reader.u64()? },
            23 => {
                let delegation = Delegation::read(&mut reader)?;
                Self::Delegate(SessionStamp::read(&mut reader)?.read_fingerprint(&mut reader)?, delegation)
            }
            kind => return Err(KvError::damaged("command", format!("unknown kind {kind}"))),
        };
        if reader.is_empty() { Ok(command) } else { Err(KvError::damaged("command", "unexpected trailing bytes")) }
    }
}
