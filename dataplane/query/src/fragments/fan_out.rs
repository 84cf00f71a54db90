//! Starts a fragment on many shards, with one request to each node.
//!
//! Each shard is retried on its own, as any other read. Only the first attempts share a request, and a short wait for its reply.

use crate::coordinator::QueryCoordinator;
use crate::limits::{LOCAL_LOOKUP_DISTANCE_MS_MIN, SHARED_REPLY_WAIT_MS};
use futures::future::{join_all, ready};
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use phoenixmldb_coordinator::shards::splits::ask_successors;
use phoenixmldb_memory::Meter;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::compound::CompoundLookup;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_protocol::transport::{FragmentRequest, FragmentStart, FragmentStream, Read};
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_types::{MapNode, NodeName, ShardId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Ends a shard's result with an error as soon as the current request is canceled, however long the shard takes for its next part.
fn until_canceled(parts: FragmentStream) -> FragmentStream {
    let Some(account) = phoenixmldb_memory::current() else { return parts };
    let next = |(mut parts, request): (FragmentStream, Meter)| async move {
        let part = tokio::select! {
            biased;
            part = parts.next() => part.transpose()?,
            shortage = request.canceled() => return Err(shortage.into()),
        };
        Ok(part.map(|part| (part, (parts, request))))
    };
    futures::stream::try_unfold((parts, Meter::clone(&account)), next).fuse().boxed()
}

/// Waits for the answer of a shard, and leaves it in place.
async fn settle(start: &mut FragmentStart) {
    *start = ready((&mut *start).await).boxed();
}

impl QueryCoordinator {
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
        let mut local = self.start_on_followers(shards, request, left).await;
        let others = Vec::from_iter(shards.iter().copied().filter(|shard| !local.contains_key(shard)));
        let mut remote: Vec<(NodeName, Vec<ShardId>, Vec<FragmentStart>)> = Vec::new();
        // A leader usually answers at once, and then needs nothing that prepares for retries. Returns whether all have.
        let mut take_answers = |node: &NodeName, shards: Vec<ShardId>, starts: Vec<FragmentStart>| {
            for (shard, mut start) in shards.into_iter().zip(starts) {
                match (!request.read.is_stale()).then(|| (&mut start).now_or_never()).flatten() {
                    Some(Ok(parts)) => {
                        self.router().record_leader_answer(shard, node.clone());
                        local.insert(shard, parts);
                    }
                    Some(failed) => drop(first_attempts.insert(shard, (node.clone(), ready(failed).boxed()))),
                    None => drop(first_attempts.insert(shard, (node.clone(), start))),
                }
            }
            first_attempts.is_empty()
        };
        let mut may_wait = !request.read.is_stale();
        for (node, shards) in self.by_first_candidate(&others, request) {
            let is_own = node.name == *self.router().own();
            if !is_own {
                // Before the other node does work that an attempt could not wait for.
                inline::interrupt();
            }
            let starts = self.transport().clone().fragments(&node, &shards, request, left);
            if is_own {
                may_wait &= take_answers(&node.name, shards, starts);
            } else {
                remote.push((node.name, shards, starts));
            }
        }
        if may_wait && !remote.is_empty() {
            // The shards of a node share its reply, in their order.
            let replies = remote.iter_mut().filter_map(|(.., starts)| starts.last_mut()).map(settle);
            drop(
                timeout(left.min(Duration::from_millis(SHARED_REPLY_WAIT_MS)), join_all(Vec::from_iter(replies))).await,
            );
        }
        for (node, shards, starts) in remote {
            take_answers(&node, shards, starts);
        }
        if local.len() == shards.len() {
            return shards
                .iter()
                .filter_map(|shard| Some((*shard, Ok(until_canceled(local.remove(shard)?)))))
                .collect();
        }
        let attempts = shards.iter().map(|&shard| {
            let first = Mutex::new(first_attempts.remove(&shard).map(|(node, start)| (node, shard, start)));
            let local = local.remove(&shard);
            async move {
                if let Some(parts) = local {
                    return vec![(shard, Ok(parts))];
                }
                let first = &first;
                let start_on = |shard: ShardId| {
                    let attempt = move |node: MapNode, left: Duration| {
                        let sent = first.lock().take().filter(|(asked, of, _)| *asked == node.name && *of == shard);
                        match sent {
                            Some((.., start)) => start,
                            None => self.transport().clone().fragments(&node, &[shard], request, left).remove(0),
                        }
                    };
                    self.ask_reader(shard, deadline, request.read, attempt)
                };
                ask_successors(self.router(), shard, start_on).await
            }
        });
        let started = join_all(attempts.collect::<Vec<_>>()).await.into_iter().flatten();
        started.map(|(shard, parts)| (shard, parts.map(until_canceled))).collect()
    }

    /// Starts a lookup on the followers of this node that have its snapshot, if their leaders are far away. Other fragments gain
    /// more from the cores and caches of all nodes.
    async fn start_on_followers(
        &self,
        shards: &[ShardId],
        request: &FragmentRequest,
        limit: Duration,
    ) -> BTreeMap<ShardId, FragmentStream> {
        let transport = self.transport();
        let Some(at) = self
            .snapshot_of(request.read)
            .filter(|_| transport.distance() >= Duration::from_millis(LOCAL_LOOKUP_DISTANCE_MS_MIN))
        else {
            return BTreeMap::new();
        };
        let followed = shards.iter().copied().filter(|shard| self.follows(*shard));
        let (ready, unprepared): (Vec<_>, Vec<_>) = followed.partition(|shard| transport.may_read_locally(*shard, at));
        if !unprepared.is_empty() {
            self.record_remote_read(at);
        }
        let Some(own) = self.own_node().filter(|_| !ready.is_empty() && self.is_lookup(request)) else {
            return BTreeMap::new();
        };
        let request = Arc::new(FragmentRequest { read: Read::StaleAt(at), ..request.clone() });
        let started = join_all(transport.clone().fragments(&own, &ready, &request, limit)).await;
        // A purge may have been applied in the meantime.
        let started = ready.into_iter().zip(started).filter(|(shard, _)| transport.may_read_locally(*shard, at));
        started.filter_map(|(shard, parts)| Some((shard, parts.ok()?))).collect()
    }

    /// Whether an index serves a condition of the fragment.
    fn is_lookup(&self, request: &FragmentRequest) -> bool {
        let Some((map, plan)) = self.router().map().ok().zip(self.fragment_plan(&request.query).ok()) else {
            return false;
        };
        let conditions = plan.conditions(&request.variables, request.current);
        let container = map.containers.iter().find(|known| known.id == request.container);
        request.joined.is_empty()
            && container.map(|known| known.usable_indexes(false)).is_some_and(|indexes| {
                !indexed_conditions(&indexes, &conditions).is_empty()
                    || CompoundLookup::best(&indexes, &conditions, None).is_some()
            })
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
        let mut groups = Vec::from_iter(groups.into_values());
        // This node may do its part at once, and the others should have theirs by then.
        groups.sort_by_key(|(node, _)| node.name == *self.router().own());
        groups
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_memory::Account;
    use phoenixmldb_protocol::transport::TransportError;

    #[tokio::test(start_paused = true)]
    async fn a_canceled_query_stops_waiting_for_a_slow_shard() {
        let account = Account::default();
        let mut parts = account.enter(|| until_canceled(futures::stream::pending().boxed()));
        let reader = tokio::spawn(async move { parts.next().await });
        tokio::task::yield_now().await;
        account.cancel();
        let part = tokio::time::timeout(Duration::from_secs(1), reader).await.unwrap().unwrap();
        assert!(matches!(part, Some(Err(TransportError::Overloaded(_)))));
    }
}
