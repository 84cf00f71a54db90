//! The steps of a transaction, as a shard's log contains them.

use crate::change::{Change, ChangeCodec, SessionStamp};
use crate::encoding::{
    ENCODING, read_document, read_list, read_txn, write_document, write_documents, write_shards, write_txn,
};
use crate::outcome::Committed;
use crate::txn::basis::Basis;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::{ContainerId, DocumentName, Epoch, ShardId, Timestamp, TxnId};

/// A change that a transaction makes to one document.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Intent {
    pub container: ContainerId,
    pub name: DocumentName,
    pub change: Change,
    pub actor: phoenixmldb_types::Actor,
}

/// The documents of a container whose names start with a prefix, including those that do not exist yet.
#[derive(Clone, PartialEq, Hash, Eq, PartialOrd, Ord, Debug)]
pub struct NameRange {
    pub container: ContainerId,
    /// Empty for the whole container.
    pub prefix: String,
}

/// What a transaction has read on one shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReadSet {
    /// Documents that were read by name, also those that did not exist.
    pub documents: Vec<(ContainerId, DocumentName)>,
    /// Containers that were read as a whole.
    pub containers: Vec<ContainerId>,
    /// Folders that were read as a whole.
    pub folders: Vec<NameRange>,
}

/// What a commit stores under its write id. The commit timestamp is that of the step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Receipt {
    pub stamp: SessionStamp,
    pub commit: Committed,
}

impl Receipt {
    fn write(&self, writer: Writer) -> Writer {
        SessionStamp::write_last(Some(self.stamp), self.commit.write(writer.u8(self.commit.has_result().into())))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let has_result = reader.u8()? != 0;
        Ok(Self {
            commit: Committed::read(reader, has_result)?,
            stamp: SessionStamp::read(reader)?.read_fingerprint(reader)?,
        })
    }
}

/// One step of a transaction on one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TxnCommand {
    /// Locks the documents and stores their new versions out of sight. On the anchor this also creates the record.
    Prepare {
        txn: TxnId,
        /// Epoch of the shard map by which the transaction was routed.
        epoch: Epoch,
        /// From this timestamp on, anybody may abort the transaction.
        deadline: Timestamp,
        /// All shards that prepare. The anchor stores them in the record.
        participants: Vec<ShardId>,
        /// The changes on this shard, each of another document. The anchor may have none.
        intents: Vec<Intent>,
        /// Set if this is a write outside of transactions that needs several shards: the user's write, so that a
        /// repetition gets the first answer. The outcome of the first change is stored under it.
        stamp: Option<SessionStamp>,
    },
    /// One-phase commit: commits a transaction that has touched this shard only.
    CommitOnePhase {
        txn: TxnId,
        epoch: Epoch,
        commit_ts: Timestamp,
        /// The entry is refused if `commit_ts` is not below this.
        deadline: Timestamp,
        /// The changes, each of another document.
        intents: Vec<Intent>,
        /// What must not have changed since the start of a serializable transaction; empty for others.
        reads: ReadSet,
        stamp: Option<SessionStamp>,
    },
    /// Commits a transaction on its anchor after all other participants have prepared: checks and publishes the anchor's
    /// changes, and creates the record as committed. Nothing is locked on the anchor.
    CommitLast {
        txn: TxnId,
        epoch: Epoch,
        commit_ts: Timestamp,
        /// The entry is refused if `commit_ts` is not below this.
        deadline: Timestamp,
        /// All shards that the transaction changes, including the anchor.
        participants: Vec<ShardId>,
        intents: Vec<Intent>,
        /// Empty unless the commit is chained. It then needs these states, which include those of all changed documents, instead of
        /// the ones at its start.
        bases: Vec<Basis>,
        /// The step is refused if this write id already has an answer.
        receipt: Option<Box<Receipt>>,
    },
    /// On the anchor: all participants of the transactions that began at these timestamps have resolved.
    Finish { starts: Vec<Timestamp> },
    /// Commits the record, if it is pending and no reader has pushed it above `commit_ts`.
    Decide {
        txn: TxnId,
        /// Taken after every participant had prepared.
        commit_ts: Timestamp,
    },
    /// [`Self::Decide`] for a transaction with a write id, whose anchor is the shard of that id. The entry that commits
    /// the record also stores the answer. If the id already has an answer, the record is aborted instead, so at most one
    /// of the transactions that share an id commits.
    DecideOnce { txn: TxnId, commit: Committed, stamp: SessionStamp },
    /// On the anchor: aborts the record if it is pending and its deadline has passed at `now`, or if there is none. On
    /// another shard: a prepare that arrives later is refused, unless the transaction has prepared or ended there
    /// already.
    Abort {
        txn: TxnId,
        /// [`Timestamp::MAX`] when the coordinator itself gives up: it need not wait for the deadline.
        now: Timestamp,
    },
    /// From now on the record can be committed only at or above `min_commit_ts`. A reader below it need not wait.
    Push { txn: TxnId, min_commit_ts: Timestamp },
    /// Turns locks into versions, or removes them together with the staged versions.
    Resolve {
        txn: TxnId,
        /// `None` when the transaction was aborted.
        commit_ts: Option<Timestamp>,
        /// On the anchor: all other participants have resolved, so nobody needs the record any more.
        last: bool,
    },
    /// Forgets finished transactions that began below a timestamp. No such transaction can prepare here any more.
    Forget { below: Timestamp },
}

fn write_intents(writer: Writer, intents: &[Intent]) -> Writer {
    let mut codec = ChangeCodec::default();
    intents.iter().fold(writer.varint(intents.len() as u64), |writer, Intent { container, name, change, actor }| {
        codec.write(write_document(writer, *container, name), change, actor)
    })
}

fn read_intents(reader: &mut Reader<'_>) -> Result<Vec<Intent>, KvError> {
    let mut codec = ChangeCodec::default();
    read_list(reader, |reader| {
        let ((container, name), (change, actor)) = (read_document(reader)?, codec.read(reader)?);
        Ok(Intent { container, name, change, actor })
    })
}

impl ReadSet {
    /// Whether a write to this document changes what was read.
    #[must_use]
    pub fn covers(&self, container: ContainerId, name: &DocumentName) -> bool {
        self.containers.contains(&container)
            || self.folders.iter().any(|it| it.container == container && name.as_str().starts_with(&it.prefix))
            || self.documents.iter().any(|read| read.0 == container && read.1 == *name)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.documents.is_empty() && !self.has_ranges()
    }

    #[must_use]
    pub fn has_ranges(&self) -> bool {
        !(self.containers.is_empty() && self.folders.is_empty())
    }

    /// The containers and folders that were read as a whole.
    #[must_use]
    pub fn ranges(&self) -> Vec<NameRange> {
        let whole = self.containers.iter().map(|&container| NameRange { container, prefix: String::new() });
        whole.chain(self.folders.iter().cloned()).collect()
    }

    fn write(&self, writer: Writer) -> Writer {
        let writer = write_documents(writer, &self.documents).varint(self.containers.len() as u64);
        let writer = self.containers.iter().fold(writer, |writer, container| writer.u64(container.0));
        if self.folders.is_empty() {
            return writer;
        }
        let write = |writer: Writer, folder: &NameRange| writer.u64(folder.container.0).bytes(folder.prefix.as_bytes());
        self.folders.iter().fold(writer.varint(self.folders.len() as u64), write)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let documents = read_list(reader, read_document)?;
        let containers = read_list(reader, |reader| Ok(ContainerId(reader.u64()?)))?;
        Ok(Self { documents, containers, folders: Vec::new() })
    }

    /// Reads the folders that follow the containers, if the encoding has any.
    fn read_folders_if(self, has_folders: bool, reader: &mut Reader<'_>) -> Result<Self, KvError> {
        if !has_folders {
            return Ok(self);
        }
        let folders = read_list(reader, |reader| {
            Ok(NameRange { container: ContainerId(reader.u64()?), prefix: reader.text()?.to_owned() })
        })?;
        Ok(Self { folders, ..self })
    }

    /// The form in which a request to a shard carries the read set.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.write(Writer::new().u8(ENCODING)).finish()
    }

    /// Reads what [`ReadSet::to_bytes`] wrote.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("read set", bytes);
        reader.version(ENCODING)?;
        let reads = Self::read(&mut reader)?;
        reads.read_folders_if(!reader.is_empty(), &mut reader)
    }
}

impl TxnCommand {
    /// `None` when the command concerns many transactions.
    #[must_use]
    pub fn txn(&self) -> Option<TxnId> {
        match self {
            Self::Prepare { txn, .. }
            | Self::CommitOnePhase { txn, .. }
            | Self::CommitLast { txn, .. }
            | Self::Decide { txn, .. }
            | Self::DecideOnce { txn, .. }
            | Self::Abort { txn, .. }
            | Self::Push { txn, .. }
            | Self::Resolve { txn, .. } => Some(*txn),
            Self::Finish { .. } | Self::Forget { .. } => None,
        }
    }

    /// Whether this is a commit with [bases](Basis).
    #[must_use]
    pub const fn is_chained(&self) -> bool {
        matches!(self, Self::CommitLast { bases, .. } if !bases.is_empty())
    }

    /// The step in one word, for logs and for the names of crash points.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Prepare { .. } => "prepare",
            Self::CommitOnePhase { .. } | Self::CommitLast { .. } => "commit",
            Self::Finish { .. } => "finish",
            Self::Decide { .. } | Self::DecideOnce { .. } => "decide",
            Self::Abort { .. } => "abort",
            Self::Push { .. } => "push",
            Self::Resolve { .. } => "resolve",
            Self::Forget { .. } => "forget",
        }
    }

    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Prepare { txn, epoch, deadline, participants, intents, stamp } => {
                let writer = write_txn(writer.u8(1), *txn).u64(epoch.0).u64(deadline.0);
                SessionStamp::write_last(*stamp, write_intents(write_shards(writer, participants), intents))
            }
            Self::CommitOnePhase { txn, epoch, commit_ts, deadline, intents, reads, stamp } => {
                let kind = if reads.folders.is_empty() { 2 } else { 11 };
                let writer = write_txn(writer.u8(kind), *txn).u64(epoch.0).u64(commit_ts.0).u64(deadline.0);
                SessionStamp::write_last(*stamp, reads.write(write_intents(writer, intents)))
            }
            Self::Decide { txn, commit_ts } => write_txn(writer.u8(3), *txn).u64(commit_ts.0),
            Self::Abort { txn, now } => write_txn(writer.u8(4), *txn).u64(now.0),
            Self::Push { txn, min_commit_ts } => write_txn(writer.u8(5), *txn).u64(min_commit_ts.0),
            // Zero means "aborted": no transaction commits at zero.
            Self::Resolve { txn, commit_ts, last } => {
                write_txn(writer.u8(6), *txn).u64(commit_ts.map_or(0, |commit_ts| commit_ts.0)).u8(u8::from(*last))
            }
            Self::Forget { below } => writer.u8(7).u64(below.0),
            Self::CommitLast { txn, epoch, commit_ts, deadline, participants, intents, bases, receipt } => {
                let kind = match (bases.is_empty(), receipt) {
                    (true, None) => 9,
                    (true, Some(_)) => 13,
                    (false, None) => 14,
                    (false, Some(_)) => 15,
                };
                let writer = write_txn(writer.u8(kind), *txn).u64(epoch.0).u64(commit_ts.0).u64(deadline.0);
                let mut writer = write_intents(write_shards(writer, participants), intents);
                if !bases.is_empty() {
                    writer = bases.iter().fold(writer.varint(bases.len() as u64), |writer, basis| basis.write(writer));
                }
                receipt.iter().fold(writer, |writer, receipt| receipt.write(writer))
            }
            Self::Finish { starts } => {
                starts.iter().fold(writer.u8(10).varint(starts.len() as u64), |writer, start| writer.u64(start.0))
            }
            Self::DecideOnce { txn, commit, stamp } => {
                let kind = if commit.has_result() { 12 } else { 8 };
                SessionStamp::write_last(Some(*stamp), commit.write(write_txn(writer.u8(kind), *txn)))
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(match reader.u8()? {
            1 => Self::Prepare {
                txn: read_txn(reader)?,
                epoch: Epoch(reader.u64()?),
                deadline: Timestamp(reader.u64()?),
                participants: read_list(reader, |reader| Ok(ShardId(reader.u32()?)))?,
                intents: read_intents(reader)?,
                stamp: SessionStamp::read_last(reader)?,
            },
            kind @ (2 | 11) => Self::CommitOnePhase {
                txn: read_txn(reader)?,
                epoch: Epoch(reader.u64()?),
                commit_ts: Timestamp(reader.u64()?),
                deadline: Timestamp(reader.u64()?),
                intents: read_intents(reader)?,
                reads: ReadSet::read(reader)?.read_folders_if(kind == 11, reader)?,
                stamp: SessionStamp::read_last(reader)?,
            },
            3 => Self::Decide { txn: read_txn(reader)?, commit_ts: Timestamp(reader.u64()?) },
            4 => Self::Abort { txn: read_txn(reader)?, now: Timestamp(reader.u64()?) },
            5 => Self::Push { txn: read_txn(reader)?, min_commit_ts: Timestamp(reader.u64()?) },
            6 => {
                let (txn, at) = (read_txn(reader)?, reader.u64()?);
                Self::Resolve { txn, commit_ts: (at != 0).then_some(Timestamp(at)), last: reader.u8()? != 0 }
            }
            7 => Self::Forget { below: Timestamp(reader.u64()?) },
            kind @ (8 | 12) => Self::DecideOnce {
                txn: read_txn(reader)?,
                commit: Committed::read(reader, kind == 12)?,
                stamp: SessionStamp::read(reader)?.read_fingerprint(reader)?,
            },
            kind @ (9 | 13..=15) => Self::CommitLast {
                txn: read_txn(reader)?,
                epoch: Epoch(reader.u64()?),
                commit_ts: Timestamp(reader.u64()?),
                deadline: Timestamp(reader.u64()?),
                participants: read_list(reader, |reader| Ok(ShardId(reader.u32()?)))?,
                intents: read_intents(reader)?,
                bases: if kind >= 14 { read_list(reader, Basis::read)? } else { Vec::new() },
                receipt: matches!(kind, 13 | 15).then(|| Receipt::read(reader).map(Box::new)).transpose()?,
            },
            10 => Self::Finish { starts: read_list(reader, |reader| Ok(Timestamp(reader.u64()?)))? },
            kind => return Err(KvError::damaged("command", format!("unknown transaction step {kind}"))),
        })
    }
}
