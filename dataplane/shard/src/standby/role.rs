//! What a shard stores about its role, and about its copy.

use super::page::{Pass, PassKind, Pull, read_containers, write_containers};
use crate::encoding::{read_option, write_option};
use crate::erasure::Erasure;
use crate::meta::timestamp;
use crate::split::Item;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::site::Site;
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Duty {
    #[default]
    Open = 0,
    /// It finishes its transactions, and serves only stale reads.
    Fenced = 1,
    /// It removes versions, and serves nothing.
    Reverting = 2,
    /// It imports versions, and serves stale reads at the safe time.
    Following = 3,
}

/// Every request reads this, so it is kept apart from the [`Progress`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Role {
    pub era: u64,
    pub duty: Duty,
}

impl Role {
    pub fn load(view: &dyn Snapshot, shard: ShardId) -> Result<Self, KvError> {
        let Some(value) = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Role))? else {
            return Ok(Self::default());
        };
        let mut reader = Reader::new("role", &value);
        reader.version(FORMAT)?;
        let (era, number) = (reader.u64()?, reader.u8()?);
        let duty =
            [Duty::Open, Duty::Fenced, Duty::Reverting, Duty::Following].into_iter().find(|it| *it as u8 == number);
        Ok(Self { era, duty: duty.ok_or_else(|| KvError::damaged("role", format!("unknown duty {number}")))? })
    }

    fn encode(self) -> Vec<u8> {
        Writer::new().u8(FORMAT).u64(self.era).u8(self.duty as u8).finish()
    }

    pub(super) fn store(self, overlay: &mut Overlay<'_>, shard: ShardId) {
        overlay.put(Cf::Meta, keyspace::meta(shard, MetaTag::Role), self.encode());
    }

    /// Whether its versions come from another cluster.
    #[must_use]
    pub const fn is_copy(self) -> bool {
        matches!(self.duty, Duty::Reverting | Duty::Following)
    }

    /// Whether the containers and the safe time of a cluster map apply to the shard.
    #[must_use]
    pub fn agrees_with(self, site: &Site) -> bool {
        match site.standby {
            Some(_) => self == Self { era: site.era, duty: Duty::Following },
            None => !self.is_copy(),
        }
    }

    /// What the children of a split need to continue in the role of their parent.
    pub(crate) fn inheritance(view: &dyn Snapshot, parent: ShardId) -> Result<Vec<Item>, KvError> {
        let role = Self::load(view, parent)?;
        if role == Self::default() {
            return Ok(Vec::new());
        }
        let mut progress = Progress::load(view, parent)?;
        // Blocks are copied only with their versions.
        progress.pass.iter_mut().for_each(|pass| pass.cursor.partial = None);
        let pair = |tag: MetaTag, value| Item::Pair { cf: Cf::Meta, key: vec![tag as u8], value: Some(value) };
        Ok(vec![pair(MetaTag::Role, role.encode()), pair(MetaTag::Following, progress.encode())])
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// The containers of which the shard has all versions up to its position.
    pub copied: BTreeSet<ContainerId>,
    /// The pass that has begun, and is not complete.
    pub pass: Option<Pass>,
    /// Below this timestamp the copy lacks versions that the primary purged before it had sent them.
    pub exact_from: Timestamp,
    /// The position at which the outcomes of writes were last copied.
    pub sessions_until: Timestamp,
    /// The purges of the primary's shard, as far as they are known.
    pub purges: Erasure,
    /// The purges that were requested up to this timestamp have been repeated here.
    pub mirrored: Timestamp,
    /// While it reverts: the key, without the shard, at which that continues.
    pub(super) revert_from: Vec<u8>,
    pub(super) may_discard: bool,
}

impl Progress {
    pub fn load(view: &dyn Snapshot, shard: ShardId) -> Result<Self, KvError> {
        let Some(value) = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Following))? else {
            return Ok(Self::default());
        };
        let reader = &mut Reader::new("progress of a standby", &value);
        reader.version(FORMAT)?;
        Ok(Self {
            copied: read_containers(reader)?,
            pass: read_option(reader, Pass::read)?,
            exact_from: Timestamp(reader.u64()?),
            sessions_until: Timestamp(reader.u64()?),
            purges: Erasure::decode(reader.bytes()?)?,
            mirrored: Timestamp(reader.u64()?),
            revert_from: reader.bytes()?.to_vec(),
            may_discard: reader.u8()? != 0,
        })
    }

    fn encode(&self) -> Vec<u8> {
        let writer = write_containers(Writer::new().u8(FORMAT), &self.copied);
        let writer = write_option(writer, self.pass.as_ref(), Pass::write);
        let writer = writer.u64(self.exact_from.0).u64(self.sessions_until.0).bytes(&self.purges.encode());
        writer.u64(self.mirrored.0).bytes(&self.revert_from).u8(self.may_discard.into()).finish()
    }

    pub(super) fn store(&self, overlay: &mut Overlay<'_>, shard: ShardId) {
        overlay.put(Cf::Meta, keyspace::meta(shard, MetaTag::Following), self.encode());
    }

    /// The pass that brings the shard closer to what `pull` asks for; `None` if it is there.
    pub fn next_pass(&self, view: &dyn Snapshot, shard: ShardId, pull: &Pull) -> Result<Option<Pass>, KvError> {
        let position = timestamp(view, shard, MetaTag::Resolved)?;
        let pass = |kind, containers, after, until| Pass { kind, containers, after, until, cursor: Default::default() };
        let (known, new) = pull.containers.iter().partition::<BTreeSet<_>, _>(|id| self.copied.contains(id));
        Ok(match &self.pass {
            Some(begun) => Some(begun.clone()),
            None if position < pull.until => Some(pass(PassKind::Changes, known, position, pull.until)),
            None if !new.is_empty() => Some(pass(PassKind::Whole, new, Timestamp::ZERO, position)),
            None if pull.with_sessions && self.sessions_until < position => {
                Some(pass(PassKind::Sessions, BTreeSet::new(), self.sessions_until, position))
            }
            None => None,
        })
    }
}
