//! Lets a follower serve a snapshot that is newer than its resolved timestamp.
//!
//! The leader prepares a strong read at the snapshot, and reports its log position instead of reading. Up to that *read index*, the
//! log has every write that can commit at or below the snapshot, as a version or as a lock. A follower that has applied it gives
//! the leader's answer wherever it finds no lock.

use super::Replicas;
use crate::error::failed;
use crate::limits::READ_INDEX_WAIT_MS_MAX;
use crate::transactions::locks::LockScope;
use futures::future::join_all;
use phoenixmldb_proto::internal::ReadIndex;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{Watermark, position_index};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Cf, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp};
use std::time::Duration;

const WAIT: Duration = Duration::from_millis(READ_INDEX_WAIT_MS_MAX);

/// The last entry in a view. The group may report its applied index a little later.
pub(super) fn position_of(view: &dyn Snapshot, shard: ShardId) -> Result<u64, TransportError> {
    let position = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Position)).map_err(|error| failed(&error))?;
    position.map_or(Ok(0), |position| position_index(&position)).map_err(|error| failed(&error))
}

impl Replicas {
    /// Those of the shards that are led here and become ready in time.
    pub(crate) async fn read_indexes(&self, shards: &[u32], at: Timestamp) -> Vec<ReadIndex> {
        let each = shards.iter().map(|&shard| async move {
            let group = self.group(ShardId(shard)).ok()?;
            let term = group.leadership()?.term;
            let Watermark { index, .. } =
                tokio::time::timeout(WAIT, self.resolve(ShardId(shard), &group, at)).await.ok()?.ok()?;
            Some(ReadIndex { shard, term, index })
        });
        join_all(each).await.into_iter().flatten().collect()
    }

    /// Waits until the follower here can serve the snapshot. `None`: it lags behind, or follows another leader.
    pub(crate) async fn catch_up_with(&self, read: ReadIndex, at: Timestamp) -> Option<()> {
        let shard = ShardId(read.shard);
        let group = self.group(shard).ok().filter(|group| group.status().term == read.term)?;
        let index = if planted::on(Bug::LocalReadBeforeIndex) { 0 } else { read.index };
        group.wait_applied(index, WAIT).await.ok()?;
        let mut known = self.read_indexes.lock();
        if known.get(&shard).is_none_or(|known| known.value < at.0) {
            known.insert(shard, Watermark { index, value: at.0 });
        }
        Some(())
    }

    fn read_index_for(&self, shard: ShardId, at: Timestamp) -> Option<u64> {
        self.read_indexes.lock().get(&shard).filter(|known| at.0 <= known.value).map(|known| known.index)
    }

    /// A follower serves a snapshot as a stale read, which would not notice a purged document.
    pub(crate) fn may_read_locally(&self, shard: ShardId, at: Timestamp) -> bool {
        self.read_index_for(shard, at).is_some() && self.state_changes(shard).is_unpurged_at(at)
    }

    /// Whether later views have all versions of the scope up to `at`. The caller holds an install guard.
    pub(super) fn has_snapshot(
        &self,
        shard: ShardId,
        at: Timestamp,
        scope: LockScope<'_>,
    ) -> Result<bool, TransportError> {
        let Some(index) = self.read_index_for(shard, at) else { return Ok(false) };
        self.check_trusted(shard)?;
        self.check_serving(shard)?;
        // The replica may have been replaced by an empty one.
        if position_of(&*self.kv.latest(), shard)? < index {
            return Ok(false);
        }
        Ok(self.locks_in(shard, scope)?.iter().all(|(.., lock)| lock.txn.start_ts >= at)
            || planted::on(Bug::LocalReadPastLock))
    }

    pub(crate) fn distance(&self) -> Duration {
        self.groups.distance()
    }
}
