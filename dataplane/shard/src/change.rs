//! Changes of documents, as the log carries them: what to write, on which condition, and whose write it is.

use crate::encoding::read_name;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::mvcc::parse_label;
use phoenixmldb_store::{EncodedDocument, KvError};
use phoenixmldb_types::{Actor, Author, DocumentName, Label, Labels, SessionId, Timestamp};

/// What has to hold before a write, or the write is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precondition {
    Any,
    /// The document does not exist.
    Absent,
    Present,
    /// This is the document's newest version. Zero: the document does not exist.
    Version(Timestamp),
    /// The change comes from a backup, and keeps its dates. It is skipped, not refused, if the document has a version as new as it.
    Restored(Dates),
    /// The change puts an entry of a value directory for a document that was read at this timestamp. It is skipped, not refused, if
    /// the entry has a version or a lock. All changes of its write have this precondition.
    Unwritten(Timestamp),
}

/// When a version was committed in the cluster of a backup, and when its document was created there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Dates {
    pub version: Timestamp,
    pub created: Timestamp,
}

#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(clippy::large_enum_variant, reason = "most changes are puts, and a box would cost each an allocation")]
pub enum Change {
    Put(EncodedDocument),
    Delete,
    /// A deletion because the document has expired.
    Expire,
}

/// One change in a write outside of transactions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WriteOp {
    pub name: DocumentName,
    pub precondition: Precondition,
    pub change: Change,
    pub actor: Actor,
}

/// Identifies a client's write, so that a repetition of it is not applied again. See [`crate::session`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionStamp {
    pub session: SessionId,
    /// Number of the write within the session.
    pub sequence: u64,
    /// The client has received the answers of all writes with smaller numbers, so the shard may forget them.
    pub acknowledged_below: u64,
    /// A hash of the request, which distinguishes a retry from a different write with the same number. `None` while
    /// the cluster has nodes that cannot decode it.
    pub fingerprint: Option<u64>,
}

impl SessionStamp {
    /// A stamp without a fingerprint.
    #[must_use]
    pub const fn new(session: SessionId, sequence: u64, acknowledged_below: u64) -> Self {
        Self { session, sequence, acknowledged_below, fingerprint: None }
    }

    /// Whether a write recorded with `fingerprint` is known to be a different one.
    #[must_use]
    pub fn differs_from(&self, fingerprint: Option<u64>) -> bool {
        self.fingerprint.zip(fingerprint).is_some_and(|(own, recorded)| own != recorded)
    }

    /// Writes all fields except the fingerprint, which goes at the end of the record.
    pub(crate) fn write(self, writer: Writer) -> Writer {
        writer.u128(self.session.0).u64(self.sequence).u64(self.acknowledged_below)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let (session, sequence) = (SessionId(reader.u128()?), reader.u64()?);
        Ok(Self::new(session, sequence, reader.u64()?))
    }

    /// Ends a record with the fingerprint, if there is one.
    pub(crate) fn write_fingerprint(stamp: Option<Self>, writer: Writer) -> Writer {
        match stamp.and_then(|stamp| stamp.fingerprint) {
            None => writer,
            Some(fingerprint) => writer.u64(fingerprint),
        }
    }

    /// Reads what [`Self::write_fingerprint`] wrote.
    pub(crate) fn read_fingerprint(self, reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let fingerprint = if reader.is_empty() { None } else { Some(reader.u64()?) };
        Ok(Self { fingerprint, ..self })
    }

    /// Writes the last field of a record: nothing when there is no stamp.
    pub(crate) fn write_last(stamp: Option<Self>, writer: Writer) -> Writer {
        match stamp {
            None => writer,
            Some(stamp) => Self::write_fingerprint(Some(stamp), stamp.write(writer)),
        }
    }

    /// Reads what [`Self::write_last`] wrote.
    pub(crate) fn read_last(reader: &mut Reader<'_>) -> Result<Option<Self>, KvError> {
        if reader.is_empty() { Ok(None) } else { Self::read(reader)?.read_fingerprint(reader).map(Some) }
    }
}

impl Change {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Delete => writer.u8(0),
            Self::Expire => writer.u8(2),
            Self::Put(document) => writer.u8(1).bytes(&document.to_bytes()),
        }
    }

    pub(crate) fn read(kind: u8, reader: &mut Reader<'_>) -> Result<Self, KvError> {
        match kind {
            0 => Ok(Self::Delete),
            2 => Ok(Self::Expire),
            _ => EncodedDocument::from_bytes(reader.bytes()?).map(Self::Put),
        }
    }
}

/// Stands where the kind of a change would. The actor follows, and holds for the later changes of the list too.
const NEW_ACTOR: u8 = 3;

/// Writes and reads the changes of one list. An actor is recorded only where it differs from the one before.
#[derive(Default)]
pub(crate) struct ChangeCodec(Actor);

impl ChangeCodec {
    pub(crate) fn write(&mut self, mut writer: Writer, change: &Change, actor: &Actor) -> Writer {
        if *actor != self.0 {
            self.0 = actor.clone();
            writer = writer.u8(NEW_ACTOR).bytes(actor.author.as_ref().map_or("", Author::as_stored).as_bytes());
            writer = match &actor.labels {
                Labels::Unlabeled => writer.u8(0),
                Labels::All => writer.u8(1),
                Labels::Only(labels) => {
                    let add = |writer: Writer, label: &Label| writer.bytes(label.as_str().as_bytes());
                    labels.iter().fold(writer.u8(2).varint(labels.len() as u64), add)
                }
            };
        }
        change.write(writer)
    }

    pub(crate) fn read(&mut self, reader: &mut Reader<'_>) -> Result<(Change, Actor), KvError> {
        let mut kind = reader.u8()?;
        if kind == NEW_ACTOR {
            let author = Author::from_stored(reader.text()?);
            let labels = match reader.u8()? {
                0 => Labels::Unlabeled,
                1 => Labels::All,
                _ => (0..reader.length()?).map(|_| parse_label(reader.text()?)).collect::<Result<_, _>>()?,
            };
            self.0 = Actor { author, labels };
            kind = reader.u8()?;
        }
        Ok((Change::read(kind, reader)?, self.0.clone()))
    }
}

impl WriteOp {
    pub(crate) fn write(&self, writer: Writer, codec: &mut ChangeCodec) -> Writer {
        let writer = writer.bytes(self.name.as_str().as_bytes());
        let writer = match self.precondition {
            Precondition::Any => writer.u8(0),
            Precondition::Absent => writer.u8(1),
            Precondition::Present => writer.u8(2),
            Precondition::Version(version) => writer.u8(3).u64(version.0),
            Precondition::Restored(Dates { version, created }) => writer.u8(4).u64(version.0).u64(created.0),
            Precondition::Unwritten(read_ts) => writer.u8(5).u64(read_ts.0),
        };
        codec.write(writer, &self.change, &self.actor)
    }

    pub(crate) fn read(reader: &mut Reader<'_>, codec: &mut ChangeCodec) -> Result<Self, KvError> {
        let name = read_name(reader)?;
        let precondition = match reader.u8()? {
            0 => Precondition::Any,
            1 => Precondition::Absent,
            2 => Precondition::Present,
            3 => Precondition::Version(Timestamp(reader.u64()?)),
            4 => Precondition::Restored(Dates { version: Timestamp(reader.u64()?), created: Timestamp(reader.u64()?) }),
            5 => Precondition::Unwritten(Timestamp(reader.u64()?)),
            kind => return Err(KvError::damaged("command", format!("unknown precondition {kind}"))),
        };
        let (change, actor) = codec.read(reader)?;
        Ok(Self { name, precondition, change, actor })
    }
}
