//! Resolved timestamps: nothing can commit at or below them, so any replica can serve a stale read there.
//!
//! A stale read of several shards is as old as the oldest of them, so shards without writes resolve timestamps too. A shard
//! logs one after each commit. In between, its leader announces them with its heartbeats, which needs no entry and no
//! sync. Garbage collection uses only the logged ones, because it must be the same on all replicas.

use super::local_reads::position_of;
use super::{Replicas, serving};
use crate::error::failed;
use crate::limits::RESOLVED_INTERVAL_MS;
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, Watermark};
use phoenixmldb_shard::standby::Role;
use phoenixmldb_shard::txn::lock;
use phoenixmldb_shard::{ShardCommand, meta};
use phoenixmldb_store::KvError;
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, GroupId, ShardId, Timestamp};
use std::time::Duration;

impl Replicas {
    /// The newest resolved timestamp that the replica has heard of outside the log. It holds for views taken afterwards.
    pub(super) fn announced_resolved(&self, shard: ShardId) -> Timestamp {
        Timestamp(self.groups.get(GroupId::shard(shard)).map_or(0, |group| group.watermark()))
    }

    /// The newest resolved timestamp of the replica, logged or announced; zero if it knows none.
    pub(crate) fn newest_resolved(&self, shard: ShardId) -> Result<Timestamp, KvError> {
        let view = self.kv.latest();
        // An announcement is about the commits of this cluster.
        let announced =
            if Role::load(&*view, shard)?.is_copy() { Timestamp::ZERO } else { self.announced_resolved(shard) };
        Ok(meta::timestamp(&*view, shard, MetaTag::Resolved)?.max(announced))
    }

    /// A node with all replicas serves stale reads from the current state, and needs no timestamps for idle shards.
    pub(super) fn is_distributed(&self, map: &ClusterMap) -> bool {
        map.shards.groups().flat_map(|(_, replicas)| replicas).any(|replica| replica.node != self.own)
    }

    /// Logs a resolved timestamp if the shard needs one. Returns whether it needed one.
    pub(super) async fn log_resolved(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        token: LeaderToken,
        timestamps: &Timestamps,
    ) -> bool {
        let has_new_commit = {
            let view = self.kv.latest();
            let at = |tag| meta::timestamp(&*view, shard, tag).unwrap_or_default();
            at(MetaTag::LastCommit) > at(MetaTag::Resolved) && serving::check_open(&*view, shard).is_ok()
        };
        // Waits for registered writes that may commit at or below `ts`. Writes that register later get larger timestamps.
        if has_new_commit
            && let Ok(ts) = timestamps.next().await
            && self.wait_decided(shard, group, ts).await.is_ok()
        {
            let command = ShardCommand::AdvanceResolved { ts };
            drop(group.propose_as(token, Bytes::from(command.to_bytes())).await);
        }
        has_new_commit
    }

    /// Resolves one timestamp on all these shards, and announces it to their followers.
    pub(super) async fn announce_resolved(&self, led: Vec<(ShardId, RaftGroup)>, timestamps: &Timestamps) {
        let Ok(ts) = timestamps.next().await else { return };
        let each = led.iter().map(|(shard, group)| async move {
            match self.resolve(*shard, group, ts).await {
                Ok(watermark) => group.announce(watermark),
                Err(error) => tracing::debug!(%shard, %error, "failed to resolve a timestamp; will retry"),
            }
        });
        // The next round replaces this one.
        drop(tokio::time::timeout(Duration::from_millis(RESOLVED_INTERVAL_MS), futures::future::join_all(each)).await);
    }

    /// Takes the same steps as a strong read at `ts`, but stays below the locks instead of resolving them.
    pub(super) async fn resolve(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        ts: Timestamp,
    ) -> Result<Watermark, TransportError> {
        let watermark = self.settled_below(shard, group, ts).await?;
        serving::check_open(&*self.kv.latest(), shard).map(|()| watermark)
    }

    /// As [`Self::resolve`], but only for the commits of this cluster, which may have handed its role to another.
    pub(crate) async fn settled_below(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        ts: Timestamp,
    ) -> Result<Watermark, TransportError> {
        self.wait_decided(shard, group, ts).await?;
        group.read_barrier().await.map_err(|error| self.group_error(group, &error))?;
        let guard = self.state_changes(shard).guard();
        let view = self.kv.snapshot();
        guard.check()?;
        // A sealed parent misses the commits of its children, and a child that is not open lacks those of its parent.
        let is_configured = meta::configuration(&*view, shard).map_err(|error| failed(&error))?.is_some();
        if !is_configured && !planted::on(Bug::AnnounceBeforeOpen) {
            return Err(TransportError::Opening);
        }
        if is_configured && !planted::on(Bug::AnnounceAfterSeal) {
            serving::check(&*view, shard)?;
        }
        let value = lock::lower_bound(&*view, shard).map_err(|error| failed(&error))?.min(ts).0;
        let index = position_of(&*view, shard)?;
        Ok(Watermark { index, value })
    }
}
