//! Removes the copies that the map has moved to other nodes.
//!
//! ```text
//!  a map without this copy: its group has agreed to do without it ─► group stopped, its log removed ─► content removed
//! ```
//!
//! A crash in between does no harm: the next start continues. If the map places the copy here again meanwhile, it
//! continues from what it still holds. The control leader counts on a new copy only after this node has learned of it.

use super::Replicas;
use crate::error::storage_fault;
use crate::machine::CLOCK_PARTITION;
use crate::snapshot;
use phoenixmldb_raft::{StateFault, blocking};
use phoenixmldb_store::Cf;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_types::{ClusterMap, GroupId};

impl Replicas {
    /// Removes the copies that `map` has on other nodes. Does the work once for each epoch of the shard map.
    pub(super) async fn remove_moved_copies(&self, map: &ClusterMap) -> Result<(), StateFault> {
        let (epoch, done) = (Some(map.shards.epoch), *self.removed_epoch.lock());
        if done == epoch {
            return Ok(());
        }
        for (group, _) in map.shards.groups() {
            // The first time, look for copies that an earlier process has left. Later only open groups can have any
            // data here.
            let may_be_here = done.is_none() || self.groups.get(group).is_some();
            // `is_placed` looks at the newest map, which may have placed the copy here again.
            if may_be_here && !self.is_placed(group) {
                self.remove_copy(group).await?;
            }
        }
        *self.removed_epoch.lock() = epoch;
        Ok(())
    }

    async fn remove_copy(&self, group: GroupId) -> Result<(), StateFault> {
        let place = group.as_shard().unwrap_or(CLOCK_PARTITION);
        let position = keyspace::meta(place, MetaTag::Position);
        let was_open = self.groups.get(group).is_some();
        self.groups.remove(group).await?;
        let held = self.kv.snapshot().get(Cf::Meta, &position).map_err(storage_fault("looking for a replica"))?;
        if was_open || held.is_some() {
            let changes = self.state_changes(place);
            blocking(|| snapshot::remove_state(&*self.kv, place, &changes))?;
            self.opened_at.lock().remove(&group);
            tracing::info!(%group, "removed the local replica: the shard map has moved it to another node");
        }
        Ok(())
    }
}
