//! What a shard stores while it is the parent or a child of a split.

use crate::outcome::Refusal;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::{Epoch, ShardId, Timestamp};

/// How much of the parent its children have. The next leader continues from here.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// The children have all versions up to this timestamp. [`Timestamp::MAX`]: they are open.
    pub copied: Timestamp,
    /// What `copied` becomes when the running pass ends.
    pub until: Timestamp,
    /// If the pass is a scan: it has copied the versions from this key on.
    pub scanned_from: Vec<u8>,
    /// The size of the documents copied so far, as they were put.
    pub text_bytes: u64,
}

/// Orders the imports of a child. A late one could otherwise overwrite a newer session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Fence {
    /// The term of the parent's leader.
    pub term: u64,
    /// When that leader began, or began again.
    pub attempt: Timestamp,
    pub page: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SplitState {
    /// The parent serves, but neither removes nor rewrites versions. `epoch` is that of the split.
    Frozen { epoch: Epoch, progress: Progress },
    /// The parent will never serve again.
    Sealed { epoch: Epoch, progress: Progress },
    /// A child that does not have everything yet, with its last import.
    Closed(Fence),
}

impl Progress {
    pub(super) fn write(&self, writer: Writer) -> Writer {
        writer.u64(self.copied.0).u64(self.until.0).bytes(&self.scanned_from).u64(self.text_bytes)
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self {
            copied: Timestamp(reader.u64()?),
            until: Timestamp(reader.u64()?),
            scanned_from: reader.bytes()?.to_vec(),
            text_bytes: reader.u64()?,
        })
    }
}

impl Fence {
    pub(super) fn write(self, writer: Writer) -> Writer {
        writer.u64(self.term).u64(self.attempt.0).u64(self.page)
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self { term: reader.u64()?, attempt: Timestamp(reader.u64()?), page: reader.u64()? })
    }
}

impl SplitState {
    /// `None` for a shard that takes part in no split.
    pub fn load(snapshot: &dyn Snapshot, shard: ShardId) -> Result<Option<Self>, KvError> {
        let Some(value) = snapshot.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Split))? else { return Ok(None) };
        let reader = &mut Reader::new("split state", &value);
        reader.version(FORMAT)?;
        Ok(Some(match reader.u8()? {
            1 => Self::Frozen { epoch: Epoch(reader.u64()?), progress: Progress::read(reader)? },
            2 => Self::Sealed { epoch: Epoch(reader.u64()?), progress: Progress::read(reader)? },
            3 => Self::Closed(Fence::read(reader)?),
            kind => return Err(KvError::damaged("split state", format!("unknown kind {kind}"))),
        }))
    }

    pub(super) fn store(&self, overlay: &mut Overlay<'_>, shard: ShardId) {
        let writer = Writer::new().u8(FORMAT);
        let writer = match self {
            Self::Frozen { epoch, progress } => progress.write(writer.u8(1).u64(epoch.0)),
            Self::Sealed { epoch, progress } => progress.write(writer.u8(2).u64(epoch.0)),
            Self::Closed(fence) => fence.write(writer.u8(3)),
        };
        overlay.put(Cf::Meta, keyspace::meta(shard, MetaTag::Split), writer.finish());
    }

    pub(super) fn clear(overlay: &mut Overlay<'_>, shard: ShardId) {
        overlay.delete(Cf::Meta, keyspace::meta(shard, MetaTag::Split));
    }

    /// The answer to requests in this state; `None` if they are served.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        match self {
            Self::Frozen { .. } => None,
            Self::Sealed { epoch, .. } => Some(Refusal::Sealed(*epoch)),
            Self::Closed(_) => Some(Refusal::Closed),
        }
    }

    /// The progress, if this is the parent of the split that began in `split`.
    #[must_use]
    pub fn progress_of(&self, split: Epoch) -> Option<&Progress> {
        match self {
            Self::Frozen { epoch, progress } | Self::Sealed { epoch, progress } => {
                (*epoch == split).then_some(progress)
            }
            Self::Closed(_) => None,
        }
    }
}
