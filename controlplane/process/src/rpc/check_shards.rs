//! Compares the replicas of shards, for `check --shards`.

use crate::limits::CHECK_ATTEMPTS;
use crate::view::View;
use phoenixmldb_controller::peers::{Dialer, TcpDialer};
use phoenixmldb_proto::admin::{ReplicaCheck, ShardCheck};
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_proto::internal::{RequestContext, ShardFinding, ShardHashRequest};
use phoenixmldb_types::shard_map::Shard;
use phoenixmldb_types::{ClusterMap, NodeName, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tonic::Response;

impl View {
    /// Compares all replicas of a shard at one log position, within `limit`.
    pub(super) async fn check(&self, map: &ClusterMap, shard: &Shard, limit: Duration) -> ShardCheck {
        let mut applied = 0;
        let mut checked = Vec::new();
        for _ in 0..CHECK_ATTEMPTS {
            let asked = shard.replicas.iter().map(|replica| self.hash(map, shard.id, &replica.node, applied, limit));
            checked = futures::future::join_all(asked).await;
            // Under writes the replicas answer for different positions. In the next round all wait for the highest one.
            let newest = checked.iter().map(|replica| replica.applied_index).max().unwrap_or(0);
            if checked.iter().any(|replica| !replica.problem.is_empty())
                || checked.iter().all(|c| c.applied_index == newest)
            {
                applied = newest;
                break;
            }
            applied = newest;
        }
        compared(shard.id, applied, checked)
    }

    /// Records the results, so that `status` shows them. A shard with replicas that could not be compared keeps its
    /// earlier result. Without a control leader nothing is recorded, and only the caller sees the results.
    pub(super) async fn record_checks(&self, checked: &[ShardCheck]) {
        let decided = checked.iter().filter(|check| check.equal || !check.difference.is_empty());
        let finding = |check: &ShardCheck| ShardFinding { shard: check.shard, difference: check.difference.clone() };
        if let Err(error) = self.client.record_check(&decided.map(finding).collect::<Vec<_>>()).await {
            tracing::warn!(%error, "cannot record the results of the replica comparison");
        }
    }

    async fn hash(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        node: &NodeName,
        applied_index: u64,
        limit: Duration,
    ) -> ReplicaCheck {
        let mut check = ReplicaCheck { node: node.to_string(), ..ReplicaCheck::default() };
        let ask = async {
            let node = map.node(node).ok_or_else(|| "it is not in the cluster map".to_owned())?;
            let channel = TcpDialer::default().channel(&node.peer_address).map_err(|error| error.message)?;
            let context = RequestContext {
                cluster_id: map.cluster_id.to_string(),
                incarnation: map.incarnation.clone(),
                from: self.own.to_string(),
                remaining_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
            };
            let request = ShardHashRequest { context: Some(context), shard: shard.0, applied_index };
            let answer = ShardServiceClient::new(channel).hash(request).await;
            answer.map(Response::into_inner).map_err(|status| status.message().to_owned())
        };
        match tokio::time::timeout(limit, ask).await {
            Ok(Ok(answer)) => {
                check.applied_index = answer.applied_index;
                check.hash = format!("{:016x}", answer.hash);
                check.keys = answer.keys;
            }
            Ok(Err(problem)) => check.problem = problem,
            Err(_) => check.problem = format!("no response within {} ms", limit.as_millis()),
        }
        check
    }
}

/// Compares the answers of a shard's replicas. Replicas differ if two of them have different content at the same log
/// position.
fn compared(shard: ShardId, applied_index: u64, replicas: Vec<ReplicaCheck>) -> ShardCheck {
    let answered = |replica: &&ReplicaCheck| replica.problem.is_empty() && replica.applied_index == applied_index;
    let mut contents: BTreeMap<(&str, u64), BTreeSet<&str>> = BTreeMap::new();
    for replica in replicas.iter().filter(answered) {
        contents.entry((replica.hash.as_str(), replica.keys)).or_default().insert(replica.node.as_str());
    }
    let difference = if contents.len() > 1 {
        let groups = contents.iter().map(|((hash, keys), nodes)| {
            let nodes: Vec<&str> = nodes.iter().copied().collect();
            let noun = if *keys == 1 { "key" } else { "keys" };
            format!("{hash} ({keys} {noun}) on {}", nodes.join(", "))
        });
        format!("{} at position {applied_index}", groups.collect::<Vec<_>>().join("; "))
    } else {
        String::new()
    };
    let equal = contents.len() == 1 && replicas.iter().all(|replica| answered(&replica));
    ShardCheck { shard: shard.0, equal, applied_index, replicas, difference }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(n: u32, applied_index: u64, hash: &str) -> ReplicaCheck {
        ReplicaCheck { node: format!("node{n}"), applied_index, hash: hash.into(), keys: 7, problem: String::new() }
    }

    #[test]
    fn replicas_are_compared_at_the_same_log_position() {
        let check = |replicas: Vec<ReplicaCheck>| {
            let check = compared(ShardId(1), 40, replicas);
            (check.equal, check.difference)
        };
        let down = ReplicaCheck { problem: "connection refused".into(), ..replica(3, 0, "") };
        assert_eq!(check(vec![replica(1, 40, "a"), replica(2, 40, "a"), replica(3, 40, "a")]), (true, String::new()));
        assert_eq!(check(vec![replica(1, 40, "a"), replica(2, 40, "a"), replica(3, 39, "b")]), (false, String::new()));
        assert_eq!(check(vec![replica(1, 40, "a"), replica(2, 40, "a"), down.clone()]), (false, String::new()));
        assert_eq!(check(vec![down.clone()]), (false, String::new()));
        let found = "a (7 keys) on node1, node2; b (7 keys) on node3 at position 40".to_owned();
        assert_eq!(check(vec![replica(1, 40, "a"), replica(2, 40, "a"), replica(3, 40, "b")]), (false, found));
        let found = "a (7 keys) on node1; b (7 keys) on node2 at position 40".to_owned();
        assert_eq!(check(vec![replica(1, 40, "a"), replica(2, 40, "b"), down]), (false, found));
    }
}
