//! The two questions that a waiting request asks about a shard: who leads it, and whether a majority of its nodes is reachable.
//!
//! Probes carry no documents and do not share a connection with them, so a congested node is not mistaken for a lost one.

use crate::limits::{CUT_OFF_PROBE_REUSE_FACTOR_MAX, DOWN_NODE_WAIT_MS, LEADER_PROBE_MS_MAX, PING_MS_MAX};
use crate::shards::router::Router;
use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_protocol::transport::{LostContact, ShardTransport, TransportError};
use phoenixmldb_types::{MapNode, NodeName, ShardId, Timestamp, TxnId, boxed};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The part of [`ShardTransport`] that probes need.
#[async_trait]
pub(crate) trait Prober: Sync {
    fn lost_contact(&self, shard: ShardId) -> Option<LostContact>;

    fn hears(&self, node: &NodeName) -> bool;

    fn is_alive(&self, node: &NodeName) -> bool;

    async fn ping(&self, node: &MapNode, limit: Duration) -> bool;

    /// Whether the node's replica confirms that it leads the shard.
    async fn leads(&self, node: &MapNode, shard: ShardId, limit: Duration) -> bool;
}

#[async_trait]
impl Prober for Arc<dyn ShardTransport> {
    fn lost_contact(&self, shard: ShardId) -> Option<LostContact> {
        ShardTransport::lost_contact(&**self, shard)
    }

    fn hears(&self, node: &NodeName) -> bool {
        ShardTransport::hears(&**self, node)
    }

    fn is_alive(&self, node: &NodeName) -> bool {
        ShardTransport::is_alive(&**self, node)
    }

    async fn ping(&self, node: &MapNode, limit: Duration) -> bool {
        ShardTransport::ping(&**self, node, limit).await
    }

    async fn leads(&self, node: &MapNode, shard: ShardId, limit: Duration) -> bool {
        // Only a leader answers questions about transactions. This transaction does not exist, so the answer costs almost
        // nothing.
        let no_transaction = TxnId { anchor: shard, start_ts: Timestamp::ZERO };
        let answer = ShardTransport::transaction(&**self, node, shard, no_transaction, limit).await;
        matches!(answer, Ok(_) | Err(TransportError::Sealed { .. } | TransportError::Opening))
    }
}

/// A node that is known to be down may just have returned, so it is asked, but hardly waited for.
pub(crate) async fn unless_down<T>(
    is_down: bool,
    answer: impl Future<Output = Result<T, TransportError>>,
) -> Result<T, TransportError> {
    if !is_down {
        return answer.await;
    }
    let answer = tokio::time::timeout(Duration::from_millis(DOWN_NODE_WAIT_MS), answer).await;
    answer.unwrap_or_else(|_| Err(TransportError::Lost("the node is down".to_owned())))
}

/// The node that confirms that it leads the shard, if any does.
#[boxed]
pub(crate) async fn find_leader(router: &Router, shard: ShardId, prober: &dyn Prober) -> Option<NodeName> {
    // A long election timeout indicates a slow network, and the leader may need a round trip of its own.
    let limit_ms = router.map().map_or(0, |map| map.settings.election_timeout_min_ms);
    let limit = Duration::from_millis(limit_ms.clamp(LEADER_PROBE_MS_MAX, PING_MS_MAX));
    let probe = async {
        let mut answers = FuturesUnordered::new();
        for node in router.candidates(shard) {
            answers.push(async move {
                let leads = tokio::time::timeout(limit, prober.leads(&node, shard, limit)).await;
                leads.unwrap_or(false).then_some(node.name)
            });
        }
        while let Some(leader) = answers.next().await {
            if leader.is_some() {
                return leader;
            }
        }
        None
    };
    router.leader_probe().run(shard, 0, probe).await
}

/// The shard's nodes that do not respond, if the others are not a majority. Returns `None` as soon as a majority has responded.
///
/// `is_cut_off` says that the outage has outlasted any election. Then a result is reused for longer, so that the retries of a
/// client do not each wait for a probe.
#[boxed]
pub(crate) async fn silent_majority(
    router: &Router,
    shard: ShardId,
    prober: &dyn Prober,
    is_cut_off: bool,
) -> Option<BTreeSet<NodeName>> {
    let probe = async {
        // A long election timeout indicates a slow network.
        let limit_ms = router.map().map_or(0, |map| map.settings.election_timeout_min_ms / 2);
        let limit = Duration::from_millis(limit_ms.clamp(LEADER_PROBE_MS_MAX, PING_MS_MAX));
        let mut answers = FuturesUnordered::new();
        for node in router.candidates(shard) {
            answers.push(async move {
                let responds = node.name == *router.own() || prober.ping(&node, limit).await;
                (node.name, responds)
            });
        }
        let replicas = answers.len();
        let mut responding = 0;
        let mut silent = BTreeSet::new();
        while let Some((name, responds)) = answers.next().await {
            if !responds {
                silent.insert(name);
                continue;
            }
            responding += 1;
            if 2 * responding > replicas {
                return None;
            }
        }
        (!silent.is_empty()).then_some(silent)
    };
    let reuse_factor = if is_cut_off { CUT_OFF_PROBE_REUSE_FACTOR_MAX } else { 0 };
    router.majority_probe().run(shard, reuse_factor, probe).await
}
