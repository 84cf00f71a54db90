//! Tracks purged data until it has left the files of every replica.
//!
//! ```text
//!  purge ─► Request ─► the leader removes derived copies ─► Settle ─► each replica trims its log and compacts its files
//! ```
//!
//! A replica that was down finds the requests in its state when it has caught up. Requests that arrive close together share
//! the later steps.

use crate::encoding::read_list;
use crate::limits::ERASED_CONTAINERS_MAX;
use crate::session::{self, OutcomeKey};
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::{ContainerId, SessionId, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for all containers that the shard has dropped. Containers are numbered from 1.
pub const DROPPED_CONTAINERS: ContainerId = ContainerId(0);

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ErasureCommand {
    /// Data of a container has been purged.
    Request { container: ContainerId, at: Timestamp },
    /// Removes the results from these outcomes, which still answer a retry.
    DropResults(Vec<OutcomeKey>),
    /// The state holds nothing that was purged up to this request.
    Settle(Timestamp),
}

/// Where purged data may be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Extent {
    Containers(BTreeSet<ContainerId>),
    Everywhere,
}

impl Extent {
    #[must_use]
    pub fn contains(&self, container: ContainerId) -> bool {
        match self {
            Self::Containers(containers) => containers.contains(&container),
            Self::Everywhere => true,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Erasure {
    /// Grows with every request.
    pub requested: Timestamp,
    pub settled: Timestamp,
    /// The last request for each container, except for the requests up to `forgotten`.
    containers: BTreeMap<ContainerId, Timestamp>,
    forgotten: Timestamp,
}

impl Erasure {
    pub fn load(view: &dyn Snapshot, shard: ShardId) -> Result<Self, KvError> {
        let Some(value) = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Erasure))? else {
            return Ok(Self::default());
        };
        Self::decode(&value)
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("erasure", value);
        reader.version(FORMAT)?;
        let requested = Timestamp(reader.u64()?);
        let settled = Timestamp(reader.u64()?);
        let forgotten = Timestamp(reader.u64()?);
        let containers = read_list(&mut reader, |reader| Ok((ContainerId(reader.u64()?), Timestamp(reader.u64()?))))?;
        Ok(Self { requested, settled, containers: containers.into_iter().collect(), forgotten })
    }

    /// The request that a replica reports. If it cannot read its record, no erasure must be confirmed for it.
    #[must_use]
    pub fn last_request(view: &dyn Snapshot, shard: ShardId) -> Timestamp {
        Self::load(view, shard).map_or(Timestamp::MAX, |erasure| erasure.requested)
    }

    /// The encoded record with which the children of a split begin, unless nothing was ever purged. They may have copied
    /// stored results before the parent removed them, so they settle every request again.
    pub(crate) fn for_children(self) -> Option<Vec<u8>> {
        (self.requested > Timestamp::ZERO).then(|| Self { settled: Timestamp::ZERO, ..self }.encode())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let writer = Writer::new().u8(FORMAT).u64(self.requested.0).u64(self.settled.0).u64(self.forgotten.0);
        let writer = writer.varint(self.containers.len() as u64);
        let writer = self.containers.iter().fold(writer, |writer, (container, at)| writer.u64(container.0).u64(at.0));
        writer.finish()
    }

    /// What the requests after `done` are about.
    #[must_use]
    pub fn extent_after(&self, done: Timestamp) -> Extent {
        if done < self.forgotten {
            return Extent::Everywhere;
        }
        Extent::Containers(self.containers.iter().filter(|(_, at)| **at > done).map(|(id, _)| *id).collect())
    }

    /// Requests the erasure of what a standby has purged like its primary.
    pub(crate) fn repeat(
        overlay: &mut Overlay<'_>,
        shard: ShardId,
        extent: &Extent,
        at: Timestamp,
    ) -> Result<(), KvError> {
        let mut erasure = Self::load(overlay, shard)?;
        match extent {
            Extent::Containers(containers) => containers.iter().for_each(|container| erasure.request(*container, at)),
            Extent::Everywhere => {
                erasure.request(DROPPED_CONTAINERS, at);
                erasure.forgotten = erasure.requested;
            }
        }
        overlay.put(Cf::Meta, keyspace::meta(shard, MetaTag::Erasure), erasure.encode());
        Ok(())
    }

    fn request(&mut self, container: ContainerId, at: Timestamp) {
        self.requested = at.max(Timestamp(self.requested.0.saturating_add(1)));
        self.containers.insert(container, self.requested);
        if self.containers.len() > ERASED_CONTAINERS_MAX {
            self.forgotten = self.containers.values().copied().min().unwrap_or_default();
            self.containers.retain(|_, at| *at > self.forgotten);
        }
    }
}

impl ErasureCommand {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Request { container, at } => writer.u8(1).u64(container.0).u64(at.0),
            Self::DropResults(keys) => {
                let writer = writer.u8(2).varint(keys.len() as u64);
                keys.iter().fold(writer, |writer, key| writer.u128(key.session.0).u64(key.sequence))
            }
            Self::Settle(request) => writer.u8(3).u64(request.0),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let read_key =
            |reader: &mut Reader<'_>| Ok(OutcomeKey { session: SessionId(reader.u128()?), sequence: reader.u64()? });
        match reader.u8()? {
            1 => Ok(Self::Request { container: ContainerId(reader.u64()?), at: Timestamp(reader.u64()?) }),
            2 => read_list(reader, read_key).map(Self::DropResults),
            3 => Ok(Self::Settle(Timestamp(reader.u64()?))),
            kind => Err(KvError::damaged("command", format!("unknown erasure command {kind}"))),
        }
    }

    pub(crate) fn apply(&self, overlay: &mut Overlay<'_>, shard: ShardId) -> Result<(), KvError> {
        let mut erasure = Erasure::load(overlay, shard)?;
        match self {
            Self::Request { container, at } => erasure.request(*container, *at),
            Self::DropResults(keys) => {
                return keys.iter().try_for_each(|key| session::drop_result(overlay, shard, *key));
            }
            Self::Settle(request) => erasure.settled = erasure.settled.max(*request),
        }
        overlay.put(Cf::Meta, keyspace::meta(shard, MetaTag::Erasure), erasure.encode());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::{Batch, Kv, MemoryKv};

    #[test]
    fn an_unreadable_record_is_a_request_that_no_replica_has_met() {
        let kv = MemoryKv::default();
        assert_eq!(Erasure::last_request(&*kv.snapshot(), ShardId(1)), Timestamp::ZERO);
        let mut batch = Batch::default();
        batch.put(Cf::Meta, keyspace::meta(ShardId(1), MetaTag::Erasure), vec![FORMAT, 1]);
        kv.write(batch).unwrap();
        assert_eq!(Erasure::last_request(&*kv.snapshot(), ShardId(1)), Timestamp::MAX);
    }

    #[test]
    fn a_replica_that_has_missed_many_requests_erases_everything() {
        let mut erasure = Erasure::default();
        erasure.request(ContainerId(1), Timestamp(10));
        erasure.request(ContainerId(2), Timestamp(5));
        assert_eq!(erasure.requested, Timestamp(11));
        assert_eq!(erasure.extent_after(Timestamp(10)), Extent::Containers([ContainerId(2)].into()));
        for number in 3..=ERASED_CONTAINERS_MAX as u64 + 1 {
            erasure.request(ContainerId(number), Timestamp::ZERO);
        }
        assert_eq!(erasure.containers.len(), ERASED_CONTAINERS_MAX);
        assert_eq!(erasure.extent_after(Timestamp(9)), Extent::Everywhere);
        assert!(!erasure.extent_after(Timestamp(10)).contains(ContainerId(1)));
    }
}
