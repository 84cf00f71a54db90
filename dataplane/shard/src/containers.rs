//! Which containers a shard serves, so that a deleted container stays deleted.
//!
//! Nodes learn of a deletion one after the other, and a node with an older cluster map still sends requests for the
//! deleted container. So each shard remembers by itself what was deleted, and refuses such requests. The call that
//! deletes a container returns only when every shard has been told.
//!
//! Container numbers are given out in ascending order and never reused. Therefore a bound and the list of live
//! containers below it are enough:
//!
//! ```text
//!  number    1    2    3    4    5  │ bound │  6    7    8 …
//!  listed         ✓         ✓       │       │
//!  served    no  yes   no  yes   no │       │  yes: such a container may be newer than what the shard was told
//! ```
//!
//! A listed container can be marked as deleted. The shard then refuses its requests, but keeps its documents for an undelete.

use crate::encoding::read_list;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::tally::{self, Tally};
use phoenixmldb_store::{Cf, KvError, Snapshot, mvcc};
use phoenixmldb_types::{ClusterMap, ContainerId, ShardId};
use std::collections::BTreeSet;

/// The value of a listed container that is deleted.
const DELETED: [u8; 2] = [FORMAT, 1];

/// Which containers are stored, and which of those are deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ContainerList {
    /// The map version of the last deletion, undeletion or purge, which orders the lists.
    pub revision: u64,
    pub below: ContainerId,
    pub stored: BTreeSet<ContainerId>,
    pub deleted: BTreeSet<ContainerId>,
}

impl ContainerList {
    #[must_use]
    pub fn of(map: &ClusterMap) -> Self {
        let (below, stored) = map.live_containers();
        let deleted = map.deleted.containers.iter().map(|deleted| deleted.container.id).collect();
        Self { revision: map.deleted.revision, below, stored, deleted }
    }

    /// Whether the list has no news for the shard.
    pub fn is_applied(&self, view: &dyn Snapshot, shard: ShardId) -> Result<bool, KvError> {
        Ok(revision(view, shard)? >= self.revision && !serves_dropped(view, shard, self.below, &self.stored)?)
    }

    /// What a shard has been told.
    pub(crate) fn load(view: &dyn Snapshot, shard: ShardId) -> Result<Self, KvError> {
        let (below, stored) = served(view, shard)?;
        let mut deleted = BTreeSet::new();
        for container in &stored {
            deleted.extend(is_deleted(view, shard, *container)?.then_some(*container));
        }
        Ok(Self { revision: revision(view, shard)?, below, stored: stored.into_iter().collect(), deleted })
    }

    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let numbers = |writer: Writer, ids: &BTreeSet<ContainerId>| {
            ids.iter().fold(writer.varint(ids.len() as u64), |writer, id| writer.varint(id.0))
        };
        numbers(numbers(writer.u64(self.revision).u64(self.below.0), &self.stored), &self.deleted)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let numbers = |reader: &mut Reader<'_>| {
            read_list(reader, |reader| reader.varint().map(ContainerId)).map(BTreeSet::from_iter)
        };
        Ok(Self {
            revision: reader.u64()?,
            below: ContainerId(reader.u64()?),
            stored: numbers(reader)?,
            deleted: numbers(reader)?,
        })
    }
}

/// The revision of the newest [`ContainerList`] that the shard has applied.
fn revision(view: &dyn Snapshot, shard: ShardId) -> Result<u64, KvError> {
    let Some(value) = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Deletions))? else { return Ok(0) };
    let mut reader = Reader::new("revision of deleted containers", &value);
    reader.version(FORMAT)?;
    reader.u64()
}

pub(crate) fn set(overlay: &mut Overlay<'_>, shard: ShardId, list: &ContainerList) -> Result<(), KvError> {
    retain(overlay, shard, list.below, &list.stored)?;
    if list.revision <= revision(overlay, shard)? {
        return Ok(());
    }
    for container in listed(overlay, shard, list.below)? {
        let is_wanted = list.deleted.contains(&container);
        if is_deleted(overlay, shard, container)? != is_wanted {
            overlay.put(
                Cf::Meta,
                listed_key(shard, container),
                if is_wanted { DELETED.to_vec() } else { vec![FORMAT] },
            );
        }
    }
    overlay.put(
        Cf::Meta,
        keyspace::meta(shard, MetaTag::Deletions),
        Writer::new().u8(FORMAT).u64(list.revision).finish(),
    );
    Ok(())
}

fn bound_key(shard: ShardId) -> Vec<u8> {
    keyspace::meta(shard, MetaTag::Containers)
}

fn listed_key(shard: ShardId, container: ContainerId) -> Vec<u8> {
    Writer::new().raw(&bound_key(shard)).u64(container.0).finish()
}

fn bound(snapshot: &dyn Snapshot, shard: ShardId) -> Result<ContainerId, KvError> {
    let Some(value) = snapshot.get(Cf::Meta, &bound_key(shard))? else { return Ok(ContainerId(0)) };
    let mut reader = Reader::new("bound of containers", &value);
    reader.version(FORMAT)?;
    Ok(ContainerId(reader.u64()?))
}

/// The listed containers with numbers below `below`.
fn listed(snapshot: &dyn Snapshot, shard: ShardId, below: ContainerId) -> Result<Vec<ContainerId>, KvError> {
    let range = listed_key(shard, ContainerId(0))..listed_key(shard, below);
    let number = |key: &[u8]| Reader::new("listed container", &key[bound_key(shard).len()..]).u64().map(ContainerId);
    snapshot.scan(Cf::Meta, range).map(|pair| number(&pair?.0)).collect()
}

/// The bound, and the containers below it that the shard still stores.
pub fn served(snapshot: &dyn Snapshot, shard: ShardId) -> Result<(ContainerId, Vec<ContainerId>), KvError> {
    let below = bound(snapshot, shard)?;
    Ok((below, listed(snapshot, shard, below)?))
}

/// True when the shard refuses requests for the container, whether or not it still stores its documents.
pub fn is_deleted(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<bool, KvError> {
    let container = container.base();
    Ok(container < bound(snapshot, shard)?
        && snapshot.get(Cf::Meta, &listed_key(shard, container))?.is_none_or(|value| value[..] == DELETED))
}

/// True when the container is gone for good. For a name directory: when its container is.
pub fn is_dropped(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<bool, KvError> {
    let container = container.base();
    Ok(container < bound(snapshot, shard)? && snapshot.get(Cf::Meta, &listed_key(shard, container))?.is_none())
}

/// True when `retain` with these arguments would change which containers the shard serves.
pub fn serves_dropped(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    below: ContainerId,
    live: &BTreeSet<ContainerId>,
) -> Result<bool, KvError> {
    let known = bound(snapshot, shard)?;
    let above_bound = below.0.saturating_sub(known.0);
    let live_above_bound = if known < below { live.range(known..below).count() as u64 } else { 0 };
    Ok(live_above_bound < above_bound
        || listed(snapshot, shard, below)?.iter().any(|container| !live.contains(container)))
}

/// From now on, the shard serves only `live` of the containers below `below`. Removes the content of the others.
pub(crate) fn retain(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    below: ContainerId,
    live: &BTreeSet<ContainerId>,
) -> Result<(), KvError> {
    let known = bound(overlay, shard)?;
    for dropped in listed(overlay, shard, below)?.into_iter().filter(|container| !live.contains(container)) {
        overlay.delete(Cf::Meta, listed_key(shard, dropped));
    }
    if known < below {
        for container in live.range(known..below) {
            overlay.put(Cf::Meta, listed_key(shard, *container), vec![FORMAT]);
        }
        overlay.put(Cf::Meta, bound_key(shard), Writer::new().u8(FORMAT).u64(below.0).finish());
    }
    let with_columns =
        overlay.scan(Cf::Meta, keyspace::all_columns(shard)).map(|pair| Ok(container_of_setting(&pair?.0)));
    let with_columns = with_columns.collect::<Result<Vec<_>, KvError>>()?;
    forget_settings(overlay, shard)?;
    // A document that is only prepared has a lock and no version yet.
    let mut present = mvcc::containers(overlay, shard, Cf::Write)?;
    present.extend(mvcc::containers(overlay, shard, Cf::Lock)?);
    // The manifest of the columns outlives the last document.
    present.extend(with_columns.into_iter().flatten());
    for container in present {
        if is_dropped(overlay, shard, container)? {
            phoenixmldb_store::label_tallies::remove(overlay, shard, container)?;
            if tally::are_kept(overlay, shard)? {
                tally::put(overlay, shard, container, Tally::default());
            }
            for family in keyspace::BY_CONTAINER {
                overlay.delete_range(family, keyspace::container_range(shard, container));
            }
        }
    }
    Ok(())
}

/// Removes all other containers, and forgets which were deleted, because the numbers are those of another cluster from now on.
pub(crate) fn keep_only(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    kept: &BTreeSet<ContainerId>,
) -> Result<(), KvError> {
    let list = bound_key(shard)..keyspace::meta(shard, MetaTag::Indexes);
    overlay.delete_range(Cf::Meta, list.clone());
    retain(overlay, shard, ContainerId(u64::MAX), kept)?;
    // Segments can outlive the last document, and must not be taken for those of a new copy.
    for container in mvcc::containers(overlay, shard, Cf::Index)?.into_iter().filter(|id| !kept.contains(&id.base())) {
        overlay.delete_range(Cf::Index, keyspace::container_range(shard, container));
    }
    overlay.delete_range(Cf::Meta, list);
    overlay.delete(Cf::Meta, keyspace::meta(shard, MetaTag::Deletions));
    Ok(())
}

/// Forgets the indexes, columns, retention and schema fences of containers that the shard no longer serves.
fn forget_settings(overlay: &mut Overlay<'_>, shard: ShardId) -> Result<(), KvError> {
    let ranges = [
        keyspace::all_indexes(shard),
        keyspace::all_retentions(shard),
        keyspace::all_schema_fences(shard),
        keyspace::all_columns(shard),
    ];
    let keys = ranges.into_iter().flat_map(|range| overlay.scan(Cf::Meta, range)).map(|pair| Ok(pair?.0));
    for key in keys.collect::<Result<Vec<_>, KvError>>()? {
        if let Some(container) = container_of_setting(&key)
            && is_dropped(overlay, shard, container)?
        {
            overlay.delete(Cf::Meta, key.to_vec());
        }
    }
    Ok(())
}

fn container_of_setting(key: &[u8]) -> Option<ContainerId> {
    key.last_chunk().map(|number| ContainerId(u64::from_be_bytes(*number)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::{Kv, MemoryKv};
    use proptest::prelude::*;

    const SHARD: ShardId = ShardId(3);

    /// Applies what a cluster map says. Returns what [`serves_dropped`] said before.
    fn tell(kv: &MemoryKv, below: u64, live: &BTreeSet<ContainerId>) -> bool {
        let view = kv.snapshot();
        let is_news = serves_dropped(&*view, SHARD, ContainerId(below), live).unwrap();
        let mut overlay = Overlay::new(&*view);
        retain(&mut overlay, SHARD, ContainerId(below), live).unwrap();
        let batch = overlay.into_batch();
        drop(view);
        kv.write(batch).unwrap();
        is_news
    }

    proptest! {
        /// Cluster maps arrive in any order, and some of them twice.
        #[test]
        fn a_deleted_container_stays_deleted(
            lives in prop::collection::vec((1u64..12, 0u64..12), 12),
            told in prop::collection::vec(0u64..14, 1..20),
        ) {
            // Container n is created at time n and deleted at a random later time.
            let deleted_at = |container: u64| container + 1 + lives[container as usize].1;
            let live_at = |time: u64| -> BTreeSet<ContainerId> {
                (0..time.min(12)).filter(|container| deleted_at(*container) > time).map(ContainerId).collect()
            };
            let kv = MemoryKv::default();
            let mut newest = 0;
            for time in told {
                let served = |kv: &MemoryKv| -> Vec<bool> {
                    (0..14).map(|container| !is_dropped(&*kv.snapshot(), SHARD, ContainerId(container)).unwrap()).collect()
                };
                let before = served(&kv);
                let is_news = tell(&kv, time.min(12), &live_at(time));
                newest = newest.max(time);
                let now = served(&kv);
                prop_assert_eq!(is_news, before != now, "a shard is told only what it does not know");
                for container in 0..12 {
                    let is_deleted = container < newest && deleted_at(container) <= newest;
                    prop_assert_eq!(now[container as usize], !is_deleted, "container {} at {}", container, newest);
                }
            }
        }
    }
}
