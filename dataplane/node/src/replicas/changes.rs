//! Reads the replicas here for change feeds and document histories.

use super::Replicas;
use crate::error::failed;
use crate::limits::{FEED_BATCH_MS, ORACLE_WAIT_MS, RESOLVED_INTERVAL_MS};
use crate::transactions::locks::LockScope;
use phoenixmldb_executor::{FeedReader, check_view, version_of};
use phoenixmldb_protocol::transport::{
    Read, ShardChanges, ShardChangesRequest, ShardVersions, ShardVersionsRequest, TransportError, Version, VersionScope,
};
use phoenixmldb_raft::{GroupError, RaftGroup, blocking};
use phoenixmldb_shard::{meta, retention};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Scan;
use phoenixmldb_store::mask::Mask;
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use std::ops::Range;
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
        let mut resolved = self.safe_time(shard)?.unwrap_or(Timestamp::MAX).min(self.resolved_ts(shard)?);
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
        let now = async || self.coordinator().ok()?.now(Duration::from_millis(ORACLE_WAIT_MS)).await.ok();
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
        let &ShardVersionsRequest { container, ref visible, ref scope, at, is_stale, count } = request;
        let locks = match scope {
            VersionScope::Document(name) => LockScope::Document(container, name),
            VersionScope::All { .. } => LockScope::Names(container, ""),
        };
        let read = if is_stale { Read::StaleAt(at) } else { Read::At(at) };
        let guard = self.prepare_read(shard, read, locks).await?.guard;
        let view = self.kv.snapshot();
        check_view(&*view, &guard, (shard, container), Timestamp::MAX)?;
        let floor = retention::floor(&*view, shard, container).map_err(|error| failed(&error))?;
        let mask = &Mask::new(&*view, (shard, container), visible).map_err(|error| failed(&error))?;
        let retained = Retained { view: &*view, mask, shard, container, floor, at, count: count as usize };
        let versions = match scope {
            VersionScope::Document(name) => retained.newest_first(name),
            VersionScope::All { after } => blocking(|| retained.all_after(after.as_ref())),
        };
        Ok(ShardVersions { versions: versions.map_err(|error| failed(&error))?, floor })
    }
}

/// Lists up to `count` of the versions that readers from `floor` to `at` see.
struct Retained<'a> {
    view: &'a dyn Snapshot,
    mask: &'a Mask,
    shard: ShardId,
    container: ContainerId,
    floor: Timestamp,
    at: Timestamp,
    count: usize,
}

impl Retained<'_> {
    /// The keys of those versions of a document that are above `after`.
    fn keys(&self, name: &DocumentName, after: Timestamp) -> Result<Range<Vec<u8>>, KvError> {
        let document = keyspace::document(self.shard, self.container, name);
        let oldest = mvcc::record_at(self.view, &document, self.floor)?.map_or(self.floor, |record| record.commit_ts());
        let excluded = after.max(oldest.prev()).min(self.at);
        Ok(keyspace::version(&document, self.at)..keyspace::version(&document, excluded))
    }

    fn decode(&self, name: &DocumentName, mut pairs: Scan<'_>, count: usize) -> Result<Vec<Version>, KvError> {
        let mut versions = Vec::new();
        while versions.len() < count
            && let Some((key, value)) = pairs.next().transpose()?
        {
            let (document, at) = keyspace::split_version(&key)?;
            let record = Record::decode(&value, at)?;
            if self.mask.admits_record(self.view, document, &record)? {
                versions.push(version_of(name.clone(), &record));
            }
        }
        Ok(versions)
    }

    fn newest_first(&self, name: &DocumentName) -> Result<Vec<Version>, KvError> {
        let keys = self.keys(name, Timestamp::ZERO)?;
        if keys.is_empty() { Ok(Vec::new()) } else { self.decode(name, self.view.scan(Cf::Write, keys), self.count) }
    }

    fn all_after(&self, after: Option<&(DocumentName, Timestamp)>) -> Result<Vec<Version>, KvError> {
        let mut versions = Vec::new();
        let mut last = after.cloned();
        loop {
            if let Some((name, after)) = &last {
                let keys = self.keys(name, *after)?;
                if !keys.is_empty() {
                    let oldest_first = self.view.scan_backwards(Cf::Write, keys);
                    versions.extend(self.decode(name, oldest_first, self.count - versions.len())?);
                }
            }
            let rest =
                keyspace::name_range(self.shard, self.container, "", last.as_ref().map(|(name, _)| name.as_str()));
            match self.view.scan(Cf::Write, rest).next().transpose()? {
                Some((key, _)) if versions.len() < self.count => {
                    last = Some((keyspace::parse_version(&key)?.1, Timestamp::ZERO));
                }
                Some(_) | None => return Ok(versions),
            }
        }
    }
}
