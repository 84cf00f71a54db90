//! Finds the leader of the clock group, on this node or another, and asks it for timestamps.
//!
//! `timestamps.rs` decides when to ask; `replicas/clock_leader.rs` answers.

use super::peers::{Peers, with_limit};
use super::wire::error_from_wire;
use crate::limits::{CLOCK_ELECTIONS_MS_MAX, CLOCK_WAIT_MS, CONNECT_TIMEOUT_MS};
use crate::replicas::Replicas;
use crate::timestamps::ClockSource;
use async_trait::async_trait;
use parking_lot::Mutex;
use phoenixmldb_coordinator::transport::TransportError;
use phoenixmldb_proto::internal::{GrantRequest, RequestContext};
use phoenixmldb_types::{ClusterMap, Feature, GroupId, MapNode, NodeName, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

pub struct ClockGroup {
    own: NodeName,
    cluster_id: String,
    replicas: Arc<Replicas>,
    peers: Arc<Peers>,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    /// The node that gave out the last timestamps.
    leader: Mutex<Option<NodeName>>,
    /// Whether the last round failed although a majority of the group answered.
    has_majority: AtomicBool,
}

impl ClockGroup {
    #[must_use]
    pub fn new(
        own: NodeName,
        cluster_id: String,
        replicas: Arc<Replicas>,
        peers: Arc<Peers>,
        map: watch::Receiver<Option<Arc<ClusterMap>>>,
    ) -> Arc<Self> {
        let (leader, has_majority) = Default::default();
        Arc::new(Self { own, cluster_id, replicas, peers, map, leader, has_majority })
    }

    async fn ask(&self, node: &MapNode, count: u32) -> Result<Timestamp, TransportError> {
        let limit = Duration::from_millis(CONNECT_TIMEOUT_MS * 2);
        if node.name == self.own {
            return with_limit(limit, self.replicas.grant(count)).await;
        }
        let is_known_leader = self.leader.lock().as_ref() == Some(&node.name);
        if is_known_leader
            && self.replicas.supports(Feature::Leases)
            && let Some(first) = with_limit(limit, self.replicas.request_grant(node, count)).await?
        {
            return Ok(first);
        }
        let context = RequestContext {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.replicas.incarnation(),
            from: self.own.to_string(),
            remaining_ms: CONNECT_TIMEOUT_MS * 2,
        };
        let mut client = self.peers.urgent_client(&node.peer_address)?;
        with_limit(limit, async move {
            let request = GrantRequest { context: Some(context), count };
            let answer = client.grant(request).await.map_err(|status| error_from_wire(&status))?;
            Ok(Timestamp(answer.into_inner().first))
        })
        .await
    }
}

#[async_trait]
impl ClockSource for ClockGroup {
    fn wait_limit(&self) -> Duration {
        let is_cut_off = self.replicas.is_cut_off(GroupId::CLOCK);
        let hears_leader = !is_cut_off && self.replicas.has_copy(GroupId::CLOCK);
        Duration::from_millis(match hears_leader || self.has_majority.load(Ordering::Relaxed) {
            true => CLOCK_ELECTIONS_MS_MAX,
            // The replica here lost touch long ago; waiting would not help.
            false if is_cut_off => 0,
            false => CLOCK_WAIT_MS,
        })
    }

    async fn grant(&self, count: u32) -> Result<Timestamp, String> {
        let Some(map) = self.map.borrow().clone() else { return Err("no shard map yet".to_owned()) };
        let hint = self.leader.lock().clone();
        let mut nodes: Vec<&MapNode> = map.shards.clock.iter().filter_map(|replica| map.node(&replica.node)).collect();
        nodes.sort_by_key(|node| (Some(&node.name) != hint.as_ref(), node.name != self.own));
        let (mut tried, mut answering) = (Vec::new(), 0);
        // Unknown until the end of this round.
        self.has_majority.store(false, Ordering::Relaxed);
        let mut next = 0;
        while let Some(node) = nodes.get(next).copied() {
            next += 1;
            match self.ask(node, count).await {
                Ok(first) => {
                    *self.leader.lock() = Some(node.name.clone());
                    return Ok(first);
                }
                Err(error) => {
                    if let TransportError::NotLeader { leader: Some(leader) } = &error {
                        // Ask the leader that it names next, unless that node was asked in this round already.
                        nodes[next..].sort_by_key(|node| node.name != *leader);
                    }
                    answering +=
                        usize::from(!matches!(error, TransportError::Unreachable(_) | TransportError::Lost(_)));
                    tried.push(format!("{}: {error}", node.name));
                }
            }
        }
        *self.leader.lock() = None;
        self.has_majority.store(2 * answering > nodes.len(), Ordering::Relaxed);
        Err(if tried.is_empty() { "the timestamp oracle has not been placed yet".to_owned() } else { tried.join("; ") })
    }
}
