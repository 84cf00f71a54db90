//! The states of documents on which a chained commit builds. See `docs/decisions/chained-commits.md`.

use crate::containers::is_deleted;
use crate::encoding::{read_document, write_document};
use crate::meta::timestamp;
use crate::outcome::Refusal;
use crate::txn::lock;
use crate::txn::record::ParticipantState;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, TxnId};

/// What a transaction has found under a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Seen {
    Absent,
    /// The version with this commit timestamp.
    Version(Timestamp),
    /// The undecided change of the transaction that began at this timestamp.
    Proposal(Timestamp),
}

/// A document that must be in the state that the transaction has seen.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Basis {
    pub container: ContainerId,
    pub name: DocumentName,
    pub seen: Seen,
}

impl Basis {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let writer = write_document(writer, self.container, &self.name);
        match self.seen {
            Seen::Absent => writer.u8(0),
            Seen::Version(commit_ts) => writer.u8(1).u64(commit_ts.0),
            Seen::Proposal(start_ts) => writer.u8(2).u64(start_ts.0),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let (container, name) = read_document(reader)?;
        let seen = match reader.u8()? {
            0 => Seen::Absent,
            1 => Seen::Version(Timestamp(reader.u64()?)),
            2 => Seen::Proposal(Timestamp(reader.u64()?)),
            kind => return Err(KvError::damaged("command", format!("unknown basis {kind}"))),
        };
        Ok(Self { container, name, seen })
    }

    /// The conflict with a change that has no version.
    #[must_use]
    pub fn conflict(&self) -> Refusal {
        let (version, writer) = (Timestamp::ZERO, Timestamp::ZERO);
        Refusal::Conflict { container: self.container, name: self.name.clone(), version, writer }
    }

    /// The conflict, unless the newest version of the document is what the transaction has seen.
    pub fn check(&self, snapshot: &dyn Snapshot, shard: ShardId) -> Result<Option<Refusal>, KvError> {
        let newest = mvcc::record_at(snapshot, &keyspace::document(shard, self.container, &self.name), Timestamp::MAX)?;
        let newest_ts = newest.as_ref().map(Record::commit_ts);
        let holds = match self.seen {
            Seen::Absent => !matches!(newest, Some(Record::Put(_))),
            Seen::Version(commit_ts) => matches!(newest, Some(Record::Put(_))) && newest_ts == Some(commit_ts),
            Seen::Proposal(_) if planted::on(Bug::ChainSkipsDependency) => true,
            Seen::Proposal(start_ts) => {
                let state = ParticipantState::load(snapshot, shard, TxnId { anchor: shard, start_ts })?;
                newest.is_some() && state == Some(ParticipantState::Finished { commit_ts: newest_ts })
            }
        };
        Ok((!holds).then(|| {
            newest.map_or_else(|| self.conflict(), |record| conflict_with(self.container, self.name.clone(), &record))
        }))
    }
}

/// The refusal that names a newer version and the transaction that wrote it. A transaction writes its blocks under its
/// start timestamp, which tells the writer of a version with content.
#[must_use]
pub fn conflict_with(container: ContainerId, name: DocumentName, record: &Record) -> Refusal {
    let writer = match record {
        Record::Put(info) => info.own_version().unwrap_or_default(),
        Record::Delete { writer, .. } => *writer,
    };
    Refusal::Conflict { container, name, version: record.commit_ts(), writer }
}

/// Why a commit with these bases cannot take effect at `commit_ts`.
pub(crate) fn check_all(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    bases: &[Basis],
    commit_ts: Timestamp,
) -> Result<Option<Refusal>, KvError> {
    // The later commit may have read what this one changes.
    if let Some(first) = bases.first()
        && commit_ts <= timestamp(snapshot, shard, MetaTag::LastCommit)?
    {
        return Ok(Some(first.conflict()));
    }
    for basis @ Basis { container, name, .. } in bases {
        if is_deleted(snapshot, shard, *container)? {
            return Ok(Some(Refusal::ContainerDropped(*container)));
        }
        if let Some(lock) = lock::on(snapshot, &keyspace::document(shard, *container, name))? {
            return Ok(Some(Refusal::Locked { container: *container, name: name.clone(), holder: lock.txn }));
        }
        if let Some(conflict) = basis.check(snapshot, shard)? {
            return Ok(Some(conflict));
        }
    }
    Ok(None)
}
