//! Starts a fragment on many shards, with one request to each node.
//!
//! Each shard is retried on its own, as any other read. Only the first attempts share a request.

use crate::coordinator::Coordinator;
use crate::query::previous_release;
use crate::shards::splits::ask_successors;
use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{FragmentRequest, FragmentStart, FragmentStream};
use phoenixmldb_types::{Feature, MapNode, NodeName, ShardId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Returns the stream of each shard, in the order of `shards`, or the reason why no replica serves it. A shard
    /// that has been split is replaced by its children.
    pub(crate) async fn start_fragments(
        &self,
        shards: &[ShardId],
        request: &Arc<FragmentRequest>,
        deadline: Instant,
    ) -> Vec<(ShardId, Result<FragmentStream, CoordinatorError>)> {
        let left = deadline.saturating_duration_since(Instant::now());
        let mut first_attempts: BTreeMap<ShardId, (NodeName, FragmentStart)> = BTreeMap::new();
        for (node, shards) in self.by_first_candidate(shards, request) {
            let starts = self.send_fragments(&node, &shards, request, left);
            first_attempts.extend(shards.into_iter().zip(starts.into_iter().map(|start| (node.name.clone(), start))));
        }
        let attempts = shards.iter().map(|&shard| {
            let first = Mutex::new(first_attempts.remove(&shard).map(|(node, start)| (node, shard, start)));
            async move {
                let first = &first;
                let start_on = |shard: ShardId| {
                    let attempt = move |node: MapNode, left: Duration| {
                        let sent = first.lock().take().filter(|(asked, of, _)| *asked == node.name && *of == shard);
                        match sent {
                            Some((.., start)) => start,
                            None => self.send_fragments(&node, &[shard], request, left).remove(0),
                        }
                    };
                    self.ask_reader(shard, deadline, request.read, attempt)
                };
                ask_successors(self.router(), shard, start_on).await
            }
        });
        join_all(attempts.collect::<Vec<_>>()).await.into_iter().flatten().collect()
    }

    /// Groups shards by the node that [`Self::ask_reader`] asks first.
    fn by_first_candidate(&self, shards: &[ShardId], request: &FragmentRequest) -> Vec<(MapNode, Vec<ShardId>)> {
        let mut groups: BTreeMap<NodeName, (MapNode, Vec<ShardId>)> = BTreeMap::new();
        for &shard in shards {
            let mut candidates = self.router().candidates(shard);
            if request.read.is_stale() {
                candidates.sort_by_key(|node| node.name != *self.router().own());
            }
            if let Some(node) = candidates.into_iter().next() {
                groups.entry(node.name.clone()).or_insert((node, Vec::new())).1.push(shard);
            }
        }
        groups.into_values().collect()
    }

    fn send_fragments(
        &self,
        node: &MapNode,
        shards: &[ShardId],
        request: &Arc<FragmentRequest>,
        limit: Duration,
    ) -> Vec<FragmentStart> {
        let is_current = node.name == *self.router().own()
            || self.router().map().is_ok_and(|map| map.supports(Feature::NodeFragments));
        if is_current {
            return self.transport().clone().fragments(node, shards, request, limit);
        }
        let start = |shard: &ShardId| {
            previous_release::start(self.clone(), node.clone(), *shard, request.clone(), limit).boxed()
        };
        shards.iter().map(start).collect()
    }
}
