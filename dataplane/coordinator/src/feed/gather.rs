//! Collects the next versions of a container from all shards.
//!
//! A first round asks a replica of each shard how far it has resolved, and whether it has anything new. A second fetches
//! versions from those that do, up to the lowest resolved timestamp.

use crate::coordinator::Coordinator;
use crate::documents::shard_pages::share;
use crate::documents::versions::merge;
use crate::limits::{FAN_OUT_MAX, FEED_POLL_MS, FEED_RETRY_MS_MAX, QUICK_FAN_OUT_MAX};
use crate::shards::retry::{ask_any, lost_quorum};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Position, ShardChanges, ShardChangesRequest, Version};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Code, MapNode, ShardId, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Consecutive versions of a container.
pub(crate) struct Gathered {
    pub(crate) versions: Vec<Version>,
    /// No version up to here is missing.
    pub(crate) end: Position,
    /// The lowest resolved timestamp, and its shard.
    pub(super) resolved: Timestamp,
    pub(super) slowest: ShardId,
}

impl Gathered {
    /// Keeps at most `count` versions, which is at least 1. Divides a commit only if nothing precedes it.
    pub(super) fn truncate(&mut self, count: usize) {
        if let Some(next) = self.versions.get(count) {
            self.end = self.versions[count - 1].position().extended_to(next.at());
            self.versions.truncate(count);
        }
        let complete_ts = self.end.complete_ts();
        let whole = self.versions.partition_point(|version| version.at() <= complete_ts);
        if whole > 0 {
            self.end = Position::end_of(complete_ts);
            self.versions.truncate(whole);
        }
    }
}

/// The last answer of one replica.
pub(super) struct Source {
    shard: ShardId,
    node: MapNode,
    pub(super) changes: ShardChanges,
}

impl Coordinator {
    pub(super) async fn probe_changes(
        &self,
        shard: ShardId,
        request: &ShardChangesRequest,
        deadline: Instant,
    ) -> Result<Source, CoordinatorError> {
        let probe = &ShardChangesRequest { count: 0, ..request.clone() };
        ask_any(self.router(), shard, deadline, |node, left| async move {
            let changes = self.transport().ask(&node, (shard, probe.clone()), left).await?;
            Ok(Source { shard, node, changes })
        })
        .await
    }

    pub(crate) async fn gather_changes(
        &self,
        request: &ShardChangesRequest,
        deadline: Instant,
    ) -> Result<Gathered, CoordinatorError> {
        let patience = deadline.saturating_duration_since(Instant::now()) / 2;
        let retry_until = Instant::now() + patience.min(Duration::from_millis(FEED_RETRY_MS_MAX));
        loop {
            let round = async {
                let probed = self
                    .ask_shards_of(request.container, QUICK_FAN_OUT_MAX, |shard| {
                        self.probe_changes(shard, request, deadline)
                    })
                    .await?;
                self.fetch_changes(probed.into_iter().map(|(_, source)| source).collect(), request, deadline).await
            };
            let error = match round.await {
                Err(error) if error.code() == Code::ShardUnavailable => error,
                gathered => return gathered,
            };
            let minority = lost_quorum(self.router(), &**self.transport()).await;
            if minority.is_some() || Instant::now() >= retry_until {
                return Err(minority.unwrap_or(error));
            }
            sleep(Duration::from_millis(FEED_POLL_MS)).await;
        }
    }

    async fn fetch_changes(
        &self,
        mut sources: Vec<Source>,
        request: &ShardChangesRequest,
        deadline: Instant,
    ) -> Result<Gathered, CoordinatorError> {
        let lowest = sources.iter().map(|source| (source.changes.resolved, source.shard)).min();
        let (resolved, slowest) = lowest
            .ok_or_else(|| CoordinatorError::Forming { waiting: "shards have not been placed yet".to_owned() })?;
        let resolved = resolved.min(request.until);
        // Replicas differ in their resolved timestamps, and the feed must not move back.
        let horizon = Position::end_of(resolved).max(request.after.clone());
        sources.retain(|source| source.changes.complete < horizon);
        let part =
            ShardChangesRequest { until: resolved, count: share(request.count, sources.len()), ..request.clone() };
        let fetches: Vec<_> = sources.iter_mut().map(|source| self.fetch_more(source, &part, deadline)).collect();
        futures::stream::iter(fetches).buffer_unordered(FAN_OUT_MAX).try_collect::<()>().await?;
        let mut gathered = Gathered { versions: Vec::new(), end: horizon.clone(), resolved, slowest };
        // A shard key can put most of a page on one shard.
        for _ in 0..sources.len() {
            let Some(first) = (0..sources.len()).min_by_key(|at| &sources[*at].changes.complete) else { break };
            let end = &sources[first].changes.complete;
            let usable =
                |source: &Source| source.changes.versions.partition_point(|version| version.position() <= *end);
            if *end >= horizon || sources.iter().map(usable).sum::<usize>() >= request.count as usize {
                break;
            }
            self.fetch_more(&mut sources[first], &part, deadline).await?;
        }
        for Source { changes, .. } in sources {
            if !planted::on(Bug::FeedPastFullPage) {
                gathered.end = gathered.end.min(changes.complete);
            }
            gathered.versions.extend(changes.versions);
        }
        gathered.versions = merge(gathered.versions);
        gathered.versions.truncate(gathered.versions.partition_point(|version| version.position() <= gathered.end));
        gathered.truncate(request.count as usize);
        Ok(gathered)
    }

    /// Continues where the replica's last answer ended.
    async fn fetch_more(
        &self,
        source: &mut Source,
        request: &ShardChangesRequest,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let request = ShardChangesRequest { after: source.changes.complete.clone(), ..request.clone() };
        let left = deadline.saturating_duration_since(Instant::now());
        let more = self.transport().ask(&source.node, (source.shard, request), left).await;
        let more = more.map_err(|error| error.for_query(source.shard))?;
        source.changes.versions.extend(more.versions);
        source.changes.complete = more.complete;
        Ok(())
    }
}
