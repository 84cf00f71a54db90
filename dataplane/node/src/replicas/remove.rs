//! Removes the replicas that the map has moved to other nodes, and those of shards that were split or never opened.
//!
//! ```text
//!  a map without this replica: its group has agreed to do without it ─► group stopped, its log removed ─► content removed
//! ```
//!
//! A crash in between does no harm: the next start continues. If the map places the replica here again meanwhile, it
//! continues from what it still holds. The control leader counts on a new replica only after this node has learned of it.

use super::Replicas;
use crate::error::storage_fault;
use crate::limits::{RETIRED_KEPT_MS_MAX, RETIRED_KEPT_MS_MIN};
use crate::machine::ORACLE_PARTITION;
use crate::snapshot;
use phoenixmldb_raft::{StateFault, blocking};
use phoenixmldb_shard::meta;
use phoenixmldb_store::Cf;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_types::{ClusterMap, GroupId, ShardId};
use std::time::Duration;
use tokio::time::Instant;

impl Replicas {
    /// Removes the replicas that `map` has on other nodes. Does the work once for each epoch of the shard map.
    pub(super) async fn remove_moved_replicas(&self, map: &ClusterMap) -> Result<(), StateFault> {
        let kept_parents = self.kept_parents.lock().clone();
        for parent in kept_parents {
            self.remove_parent(map, parent).await?;
        }
        let (epoch, done) = (Some(map.shards.epoch), *self.removed_epoch.lock());
        if done == epoch {
            return Ok(());
        }
        let mut is_complete = true;
        let shards = (0..map.shards.numbers_used()).map(|number| GroupId::shard(ShardId(number)));
        for group in shards.chain((!map.shards.clock.is_empty()).then_some(GroupId::ORACLE)) {
            // The first time, look for replicas that an earlier process has left. Later only open groups can have any
            // data here.
            let may_be_here = done.is_none() || self.groups.get(group).is_some();
            // `is_placed` looks at the newest map, which may have placed the replica here again.
            if may_be_here && !self.is_placed(group) {
                match group.as_shard().filter(|shard| map.shards.retired.contains_key(shard)) {
                    Some(retired) if self.is_still_needed(retired) => is_complete = false,
                    Some(retired) => self.remove_parent(map, retired).await?,
                    None => self.remove_replica(group, "the shard map no longer places it here").await?,
                }
            }
        }
        if is_complete {
            *self.removed_epoch.lock() = epoch;
        }
        Ok(())
    }

    /// Removes the replica of a shard that was split, or keeps it until the replicas of its children on this node are open.
    async fn remove_parent(&self, map: &ClusterMap, parent: ShardId) -> Result<(), StateFault> {
        let is_closed = |child: &ShardId| {
            self.is_placed(GroupId::shard(*child))
                && !matches!(meta::configuration(&*self.kv.snapshot(), *child), Ok(Some(_)))
        };
        if map.shards.successors(parent).iter().any(is_closed) {
            self.kept_parents.lock().insert(parent);
            return Ok(());
        }
        self.kept_parents.lock().remove(&parent);
        self.remove_replica(GroupId::shard(parent), "it has been split").await
    }

    /// Whether the replica of a retired shard should stay for a while, because requests that chose it are still running.
    fn is_still_needed(&self, shard: ShardId) -> bool {
        let mut retired_at = self.retired_at.lock();
        let age = retired_at.entry(shard).or_insert_with(Instant::now).elapsed();
        let kept_ms = if self.state_changes(shard).has_readers() { RETIRED_KEPT_MS_MAX } else { RETIRED_KEPT_MS_MIN };
        let is_needed = self.group(shard).is_ok() && age < Duration::from_millis(kept_ms);
        if !is_needed {
            retired_at.remove(&shard);
        }
        is_needed
    }

    pub(super) async fn remove_replica(&self, group: GroupId, reason: &str) -> Result<(), StateFault> {
        let place = group.as_shard().unwrap_or(ORACLE_PARTITION);
        let position = keyspace::meta(place, MetaTag::Position);
        let was_open = self.groups.get(group).is_some();
        self.groups.remove(group).await?;
        let held = self.kv.snapshot().get(Cf::Meta, &position).map_err(storage_fault("looking for a replica"))?;
        if was_open || held.is_some() {
            let changes = self.state_changes(place);
            blocking(|| snapshot::remove_state(&*self.kv, place, &changes))?;
            self.opened_at.lock().remove(&group);
            tracing::info!(%group, "removed the local replica: {reason}");
        }
        Ok(())
    }
}
