//! What a command did, or why it did nothing. The leader sends this to the coordinator; a session keeps it for repeated
//! writes.

use crate::encoding::{
    ENCODING, read_document, read_list, read_name, read_txn, write_document, write_shards, write_txn,
};
use crate::txn::status::TxnStatus;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::mvcc::parse_label;
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, Label, ShardId, Timestamp, TxnId};

/// The result of one change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Written {
    /// True if there was a document before.
    pub existed: bool,
    /// When the document's first version became visible.
    pub created_ts: Timestamp,
}

/// The result of a successful commit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Committed {
    /// When the changes became visible. For a transaction without changes or a write id: its start timestamp.
    pub commit_ts: Timestamp,
    /// Number of documents changed.
    pub documents: u64,
    /// Shards on which documents changed.
    pub shards: Vec<ShardId>,
    /// What the request returned, for its retries. Shards do not interpret it. Empty if nothing was stored.
    pub result: Vec<u8>,
}

impl Committed {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let writer = write_shards(writer.u64(self.commit_ts.0).u64(self.documents), &self.shards);
        if self.has_result() { writer.bytes(&self.result) } else { writer }
    }

    /// The enclosing command or outcome records this in its number.
    pub(crate) fn has_result(&self) -> bool {
        !self.result.is_empty()
    }

    pub(crate) fn read(reader: &mut Reader<'_>, has_result: bool) -> Result<Self, KvError> {
        Ok(Self {
            commit_ts: Timestamp(reader.u64()?),
            documents: reader.u64()?,
            shards: read_list(reader, |reader| Ok(ShardId(reader.u32()?)))?,
            result: if has_result { reader.bytes()?.to_vec() } else { Vec::new() },
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delegation {
    pub hash: u64,
    /// When it was stored or renewed. It is forgotten with its session.
    pub at: Timestamp,
}

impl Delegation {
    pub(crate) fn write(self, writer: Writer) -> Writer {
        writer.u64(self.hash).u64(self.at.0)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self { hash: reader.u64()?, at: Timestamp(reader.u64()?) })
    }
}

/// Why a command changed nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    Exists(DocumentName),
    NotFound(DocumentName),
    /// The document has this version and not the expected one. Zero: there is no document.
    Version(DocumentName, Timestamp),
    /// The document already has a version at or above the write's timestamp. The same write succeeds with a newer
    /// timestamp.
    WriteTooOld(DocumentName),
    /// The write was routed by an old shard map. The right one has at least this epoch.
    Epoch(Epoch),
    ContainerDropped(ContainerId),
    /// This write had an answer before, which is forgotten. So nobody can tell here whether it was applied.
    Forgotten,
    /// A different write already has an answer under this session and number.
    Reused,
    /// Another transaction has locked the document.
    Locked {
        container: ContainerId,
        name: DocumentName,
        holder: TxnId,
    },
    /// Since the transaction began, somebody else has changed a document that it writes or has read.
    Conflict {
        container: ContainerId,
        name: DocumentName,
        /// Commit timestamp of that change.
        version: Timestamp,
        /// Start of the transaction that made the change. For a write outside of transactions: `version` or zero.
        writer: Timestamp,
    },
    /// No document of this name and shard key is here. The name directory knows where it is now.
    Moved(DocumentName),
    /// The transaction has ended on this shard: the step came late, or twice.
    Ended,
    /// The transaction ran out of time, or it began below the safe point; or blocks that a write refers to are gone.
    Expired,
    /// The coordinator has given the write up, because others were first until its time ran out.
    GivenUp {
        /// Start of the transaction that was in the way; zero when it was no transaction.
        winner: Timestamp,
        /// The version that was written first; zero when that was not yet decided.
        version: Timestamp,
        /// When the shard stored this answer, if the coordinator asked for that by sending any value.
        at: Option<Timestamp>,
    },
    /// The shard has handed its hashes over to the children of the split that began in this epoch.
    Sealed(Epoch),
    /// The shard is a child of a split, and is not open yet.
    Closed,
    /// The shard belongs to a standby, or is handing its role to one.
    Role,
    /// A put was not validated against the current schemas of this container.
    SchemaChanged(ContainerId),
    /// The answer to this write id is kept by the shard of another hash, which anchors all attempts.
    Delegated(Delegation),
    /// The writer lacks the label of the document, or the one that the change would give it.
    Label {
        container: ContainerId,
        name: DocumentName,
        label: Label,
        /// There is a document of that name.
        exists: bool,
    },
}

impl Refusal {
    /// True when the same write can still succeed: with a new timestamp, by the newest shard map, once the lock is
    /// gone, on the shard that has the document now, or in the container that has the name now. Such a refusal is not
    /// kept as the write's answer.
    pub(crate) fn is_temporary(&self) -> bool {
        match self {
            Self::WriteTooOld(_)
            | Self::Epoch(_)
            | Self::Locked { .. }
            | Self::Moved(_)
            | Self::Sealed(_)
            | Self::Closed
            | Self::Role
            | Self::SchemaChanged(_)
            | Self::ContainerDropped(_) => true,
            Self::Exists(_)
            | Self::NotFound(_)
            | Self::Version(..)
            | Self::Forgotten
            | Self::Reused
            | Self::Conflict { .. }
            | Self::Ended
            | Self::Expired
            | Self::Delegated(_)
            | Self::Label { .. }
            | Self::GivenUp { .. } => false,
        }
    }
}

/// What applying a command answers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The write is visible from `commit_ts` on. There is one entry for each of its changes.
    Written {
        commit_ts: Timestamp,
        changes: Vec<Written>,
    },
    Refused(Refusal),
    /// The command was applied and has nothing to report.
    Done,
    /// The transaction has locked its documents on this shard. They stay locked until it is decided.
    Prepared,
    /// State of the transaction after the command.
    Transaction(TxnStatus),
    /// The stored answer of a transaction that had a write id.
    Committed(Committed),
    /// A leader's answer to a step of replication between clusters. No log entry has it.
    Reply(Vec<u8>),
}

impl Outcome {
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let writer = Writer::new().u8(ENCODING);
        let named = |kind: u8, name: &DocumentName| writer.clone().u8(kind).bytes(name.as_str().as_bytes());
        match self {
            Self::Written { commit_ts, changes } => {
                let writer = writer.u8(1).u64(commit_ts.0).varint(changes.len() as u64);
                let write =
                    |writer: Writer, change: &Written| writer.u8(u8::from(change.existed)).u64(change.created_ts.0);
                changes.iter().fold(writer, write).finish()
            }
            Self::Done => writer.u8(2).finish(),
            Self::Refused(Refusal::Exists(name)) => named(10, name).finish(),
            Self::Refused(Refusal::NotFound(name)) => named(11, name).finish(),
            Self::Refused(Refusal::Version(name, actual)) => named(12, name).u64(actual.0).finish(),
            Self::Refused(Refusal::WriteTooOld(name)) => named(13, name).finish(),
            Self::Refused(Refusal::Epoch(epoch)) => writer.u8(14).u64(epoch.0).finish(),
            Self::Refused(Refusal::ContainerDropped(container)) => writer.u8(15).u64(container.0).finish(),
            Self::Refused(Refusal::Forgotten) => writer.u8(16).finish(),
            Self::Refused(Refusal::Locked { container, name, holder }) => {
                write_txn(write_document(writer.u8(17), *container, name), *holder).finish()
            }
            Self::Refused(Refusal::Conflict { container, name, version, writer: by }) => {
                write_document(writer.u8(18), *container, name).u64(version.0).u64(by.0).finish()
            }
            Self::Refused(Refusal::Ended) => writer.u8(19).finish(),
            Self::Refused(Refusal::Expired) => writer.u8(20).finish(),
            Self::Refused(Refusal::Moved(name)) => named(21, name).finish(),
            Self::Refused(Refusal::GivenUp { winner, version, at: None }) => {
                writer.u8(22).u64(winner.0).u64(version.0).finish()
            }
            Self::Refused(Refusal::GivenUp { winner, version, at: Some(at) }) => {
                writer.u8(24).u64(winner.0).u64(version.0).u64(at.0).finish()
            }
            Self::Refused(Refusal::Reused) => writer.u8(23).finish(),
            Self::Refused(Refusal::Sealed(epoch)) => writer.u8(25).u64(epoch.0).finish(),
            Self::Refused(Refusal::Delegated(delegation)) => delegation.write(writer.u8(28)).finish(),
            Self::Refused(Refusal::Label { container, name, label, exists }) => {
                let writer = write_document(writer.u8(29), *container, name);
                writer.bytes(label.as_str().as_bytes()).u8(u8::from(*exists)).finish()
            }
            Self::Refused(Refusal::Closed) => writer.u8(26).finish(),
            Self::Refused(Refusal::SchemaChanged(container)) => writer.u8(27).u64(container.0).finish(),
            Self::Committed(committed) => {
                committed.write(writer.u8(if committed.has_result() { 4 } else { 3 })).finish()
            }
            Self::Refused(Refusal::Role) => writer.u8(35).finish(),
            Self::Reply(bytes) => writer.u8(36).bytes(bytes).finish(),
            Self::Prepared => writer.u8(30).finish(),
            Self::Transaction(TxnStatus::Absent) => writer.u8(31).finish(),
            Self::Transaction(TxnStatus::Pending { min_commit_ts, deadline }) => {
                writer.u8(32).u64(min_commit_ts.0).u64(deadline.0).finish()
            }
            Self::Transaction(TxnStatus::Committed { commit_ts }) => writer.u8(33).u64(commit_ts.0).finish(),
            Self::Transaction(TxnStatus::Aborted) => writer.u8(34).finish(),
        }
    }

    /// Reads what [`Outcome::to_bytes`] wrote.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("outcome", bytes);
        reader.version(ENCODING)?;
        Ok(match reader.u8()? {
            1 => {
                let commit_ts = Timestamp(reader.u64()?);
                let count = reader.length()?;
                let mut changes = Vec::with_capacity(count.min(1024));
                for _ in 0..count {
                    let existed = reader.u8()? != 0;
                    changes.push(Written { existed, created_ts: Timestamp(reader.u64()?) });
                }
                Self::Written { commit_ts, changes }
            }
            2 => Self::Done,
            kind @ (3 | 4) => Self::Committed(Committed::read(&mut reader, kind == 4)?),
            10 => Self::Refused(Refusal::Exists(read_name(&mut reader)?)),
            11 => Self::Refused(Refusal::NotFound(read_name(&mut reader)?)),
            12 => Self::Refused(Refusal::Version(read_name(&mut reader)?, Timestamp(reader.u64()?))),
            13 => Self::Refused(Refusal::WriteTooOld(read_name(&mut reader)?)),
            14 => Self::Refused(Refusal::Epoch(Epoch(reader.u64()?))),
            15 => Self::Refused(Refusal::ContainerDropped(ContainerId(reader.u64()?))),
            16 => Self::Refused(Refusal::Forgotten),
            17 => {
                let (container, name) = read_document(&mut reader)?;
                Self::Refused(Refusal::Locked { container, name, holder: read_txn(&mut reader)? })
            }
            18 => {
                let (container, name) = read_document(&mut reader)?;
                let (version, writer) = (Timestamp(reader.u64()?), Timestamp(reader.u64()?));
                Self::Refused(Refusal::Conflict { container, name, version, writer })
            }
            19 => Self::Refused(Refusal::Ended),
            20 => Self::Refused(Refusal::Expired),
            21 => Self::Refused(Refusal::Moved(read_name(&mut reader)?)),
            kind @ (22 | 24) => {
                let (winner, version) = (Timestamp(reader.u64()?), Timestamp(reader.u64()?));
                let at = if kind == 24 { Some(Timestamp(reader.u64()?)) } else { None };
                Self::Refused(Refusal::GivenUp { winner, version, at })
            }
            23 => Self::Refused(Refusal::Reused),
            25 => Self::Refused(Refusal::Sealed(Epoch(reader.u64()?))),
            26 => Self::Refused(Refusal::Closed),
            27 => Self::Refused(Refusal::SchemaChanged(ContainerId(reader.u64()?))),
            28 => Self::Refused(Refusal::Delegated(Delegation::read(&mut reader)?)),
            29 => {
                let ((container, name), label) = (read_document(&mut reader)?, parse_label(reader.text()?)?);
                Self::Refused(Refusal::Label { container, name, label, exists: reader.u8()? != 0 })
            }
            30 => Self::Prepared,
            35 => Self::Refused(Refusal::Role),
            36 => Self::Reply(reader.bytes()?.to_vec()),
            31 => Self::Transaction(TxnStatus::Absent),
            32 => {
                let min_commit_ts = Timestamp(reader.u64()?);
                Self::Transaction(TxnStatus::Pending { min_commit_ts, deadline: Timestamp(reader.u64()?) })
            }
            33 => Self::Transaction(TxnStatus::Committed { commit_ts: Timestamp(reader.u64()?) }),
            34 => Self::Transaction(TxnStatus::Aborted),
            kind => return Err(KvError::damaged("outcome", format!("unknown kind {kind}"))),
        })
    }
}
