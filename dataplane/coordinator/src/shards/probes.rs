//! The two questions that a waiting request asks about a shard: who leads it, and whether a majority of its nodes is reachable.
//!
//! Probes carry no documents and do not share a connection with them, so a congested node is not mistaken for a lost one.

use crate::limits::{CUT_OFF_PROBE_REUSE_FACTOR_MAX, DOWN_NODE_WAIT_MS, LEADER_PROBE_MS_MAX, PING_MS_MAX};
use crate::shards::router::Router;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_protocol::shard_transport::Prober;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_types::{NodeName, ShardId, boxed};
use std::collections::BTreeSet;
use std::time::Duration;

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
