//! Asks the replicas of a group for their digests and their state. `verdict.rs` decides what the answers mean.

use super::verdict::{Answers, Digest, Verdict, check_support, verdict};
use crate::transport::ScrubPeers;
use async_trait::async_trait;
use futures::future::join_all;
use phoenixmldb_proto::internal::{ScrubRequest, ScrubStep};
use phoenixmldb_types::{ClusterMap, GroupId, NodeName, ShardId};
use std::sync::Arc;

/// Keeps the results of comparisons for `status`.
#[async_trait]
pub trait ComparisonLog: Send + Sync + 'static {
    /// `difference` is empty if the replicas are equal.
    async fn record(&self, shard: ShardId, difference: String) -> Result<(), String>;
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Paced,
    /// A repair waits for the result.
    Urgent,
}

pub(crate) struct Comparer {
    peers: ScrubPeers,
    log: Arc<dyn ComparisonLog>,
}

fn request(group: GroupId, step: ScrubStep, index: u64) -> ScrubRequest {
    ScrubRequest { context: None, group: group.0, step: step.into(), index, is_urgent: false }
}

impl Comparer {
    pub(crate) fn new(peers: ScrubPeers, log: Arc<dyn ComparisonLog>) -> Self {
        Self { peers, log }
    }

    /// Has the leader of a shard append the entry of a comparison, and returns its index.
    pub(super) async fn mark(&self, map: &ClusterMap, group: GroupId) -> Result<u64, String> {
        let mut failures = Vec::new();
        for replica in map.shards.replicas_of(group) {
            match self.peers.ask(map, &replica.node, request(group, ScrubStep::Mark, 0)).await {
                Ok(marked) => return Ok(marked.index),
                Err(reason) => failures.push(format!("{}: {reason}", replica.node)),
            }
        }
        Err(format!("its leader cannot be reached ({})", failures.join("; ")))
    }

    /// The digests of all replicas of a shard at the same log entry.
    pub(super) async fn digests(&self, map: &ClusterMap, group: GroupId, urgency: Urgency) -> Result<Answers, String> {
        let index = self.mark(map, group).await?;
        let asked = map.shards.replicas_of(group).iter().map(|replica| async move {
            let is_urgent = urgency == Urgency::Urgent;
            let request = ScrubRequest { is_urgent, ..request(group, ScrubStep::Digest, index) };
            let answer = self.peers.ask(map, &replica.node, request).await;
            (replica.node.clone(), answer.map(|answer| Digest { hash: answer.hash, keys: answer.keys }))
        });
        Ok(join_all(asked).await.into_iter().collect())
    }

    /// Compares the replicas of a shard, and reports the result to whoever has to act on it. The error says why the
    /// comparison is incomplete.
    pub(super) async fn compare(&self, map: &ClusterMap, shard: ShardId) -> Result<(), String> {
        let group = GroupId::shard(shard);
        match verdict(&self.digests(map, group, Urgency::Paced).await?) {
            Verdict::Equal => self.log.record(shard, String::new()).await,
            Verdict::Incomplete => Err("a replica did not return its digest".to_owned()),
            Verdict::Undecided(difference) => {
                tracing::error!(%shard, "the replicas differ, and no majority agrees: {difference}");
                self.log.record(shard, difference).await
            }
            Verdict::Outvoted(nodes) => {
                for node in nodes {
                    tracing::error!(%shard, "the replica on {node} differs from the majority");
                    self.peers.ask(map, &node, request(group, ScrubStep::Suspect, 0)).await?;
                }
                Ok(())
            }
        }
    }

    /// Checks that a majority of a group is among `sources`, knows of no damage, and has applied the log up to `index`.
    pub(super) async fn check_vouched(
        &self,
        map: &ClusterMap,
        group: GroupId,
        sources: &[NodeName],
        index: u64,
    ) -> Result<(), String> {
        let asked = sources.iter().map(|node| async move {
            let answer = self.peers.ask(map, node, request(group, ScrubStep::Vouch, index)).await;
            answer.err().map(|reason| format!("{node}: {reason}"))
        });
        let failures: Vec<String> = join_all(asked).await.into_iter().flatten().collect();
        check_support(sources.len() - failures.len(), map.shards.replicas_of(group).len(), &failures)
    }
}
