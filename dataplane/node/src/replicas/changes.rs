//! Reads the replicas here for change feeds and document histories.

use super::Replicas;
use crate::error::failed;
use crate::limits::{CLOCK_WAIT_MS, FEED_BATCH_MS, RESOLVED_INTERVAL_MS};
use crate::transactions::locks::LockScope;
use phoenixmldb_executor::{FeedReader, check_view, version_of};
use phoenixmldb_protocol::transport::{
    Read, ShardChanges, ShardChangesRequest, ShardVersions, ShardVersionsRequest, TransportError,
};
use phoenixmldb_raft::{GroupError, RaftGroup};
use phoenixmldb_shard::{meta, retention};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{Cf, KvError};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp};
use std::time::Duration;

impl Replicas {
    /// Reads up to the resolved timestamp, which needs no leader and delays no transaction.
    pub async fn changes(&self, shard: ShardId, request: &ShardChangesRequest) -> Result<ShardChanges, TransportError> {
        let group = self.group(shard)?;
        let map = self.map().ok_or(TransportError::NoReplica)?;
        if request.count == 0 && !self.is_distributed(&map) {
            self.resolve_on_demand(shard, &group, request.after.at).await;
        }
        let guard = self.state_changes(shard).guard();
        let mut resolved = self.resolved_ts(shard)?;
        if planted::on(Bug::FeedPastLocks) {
            resolved =
                resolved.max(meta::timestamp(&*self.kv.snapshot(), shard, MetaTag::LastCommit).unwrap_or_default());
        }
        // The consumer would otherwise wait here while the majority commits.
        if resolved <= request.after.complete_ts() && group.is_cut_off() {
            return Err(self.group_error(&group, &GroupError::NoQuorum));
        }
        let replicas =
            map.shards.shards.iter().filter(|shard| shard.replicas.iter().any(|one| self.is_own(one))).count();
        FeedReader { kv: &*self.kv, shard, guard, resolved, windows: &self.feed_windows, replicas }.read(request).await
    }

    /// A node that has all replicas resolves no timestamps for idle shards by itself. After a failure, the feed stays
    /// where it is and asks again.
    async fn resolve_on_demand(&self, shard: ShardId, group: &RaftGroup, cursor: Timestamp) {
        let now = async || self.coordinator().ok()?.now(Duration::from_millis(CLOCK_WAIT_MS)).await.ok();
        let resolve = async {
            let mut at = now().await?;
            // Under steady writes, a consumer that keeps up would otherwise ask for pages of one event in a tight loop.
            let early_ms = FEED_BATCH_MS.saturating_sub(at.ms().saturating_sub(cursor.ms()));
            if early_ms > 0 {
                tokio::time::sleep(Duration::from_millis(early_ms)).await;
                at = now().await?;
            }
            self.resolve(shard, group, at).await.ok()
        };
        if let Ok(Some(watermark)) = tokio::time::timeout(Duration::from_millis(RESOLVED_INTERVAL_MS), resolve).await {
            group.announce(watermark);
        }
    }

    pub async fn versions(
        &self,
        shard: ShardId,
        request: &ShardVersionsRequest,
    ) -> Result<ShardVersions, TransportError> {
        let &ShardVersionsRequest { container, ref name, at, count } = request;
        let guard = self.prepare_read(shard, Read::At(at), LockScope::Document(container, name)).await?.guard;
        let view = self.kv.snapshot();
        check_view(&*view, &guard, (shard, container), Timestamp::MAX)?;
        let read = || -> Result<ShardVersions, KvError> {
            let floor = retention::floor(&*view, shard, container)?;
            let document = keyspace::document(shard, container, name);
            let oldest = mvcc::record_at(&*view, &document, floor)?.map_or(floor, |record| record.commit_ts());
            let mut versions = Vec::new();
            for pair in view.scan(Cf::Write, keyspace::versions(&document, at)).take(count as usize) {
                let (key, value) = pair?;
                let commit_ts = keyspace::split_version(&key)?.1;
                if commit_ts < oldest {
                    break;
                }
                versions.push(version_of(name.clone(), &Record::decode(&value, commit_ts)?));
            }
            Ok(ShardVersions { versions, floor })
        };
        read().map_err(|error| failed(&error))
    }
}
