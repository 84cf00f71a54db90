//! Asks other nodes for their time of day, and answers their questions. `cluster_clock.rs` evaluates the readings.
//!
//! The request is an empty frame for the control group. The response is the system clock and the confirmed time (0 if
//! there is none), both in milliseconds since 1970 as big-endian u64.

use crate::cluster_clock::{ClusterClock, Reading};
use crate::groups::Groups;
use crate::limits::{
    CLOCK_COMPARISON_INTERVAL_MS, CLOCK_COMPARISON_MS_MAX, CLOCK_FIRST_COMPARISON_MS, COMPARED_CLOCKS_MAX,
};
use crate::peer::Peer;
use crate::transport::TransportError;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_types::clock::{Clock, offset_ms};
use phoenixmldb_types::{ClusterMap, GroupId, MapNode};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The other nodes whose clocks count. The members of the oracle come first, because its leader can always reach one.
fn witnesses(map: &ClusterMap, own: u64) -> Vec<Peer> {
    let is_oracle = |node: &MapNode| map.shards.clock.iter().any(|replica| replica.raft_id == node.raft_id);
    let mut nodes: Vec<&MapNode> = map.nodes.iter().filter(|node| node.raft_id.0 != own).collect();
    nodes.sort_by_key(|node| (!is_oracle(node), !node.controller));
    nodes.truncate(map.shards.clock.len().max(COMPARED_CLOCKS_MAX - 1));
    nodes.into_iter().map(Peer::from).collect()
}

impl From<&MapNode> for Peer {
    fn from(node: &MapNode) -> Self {
        Self { raft_id: node.raft_id.0, name: node.name.to_string(), address: node.peer_address.clone() }
    }
}

impl Groups {
    /// Reports the time of `clock` to other nodes from now on.
    pub fn serve_oracle(&self, clock: Arc<ClusterClock>) {
        // A process has one clock.
        drop(self.cluster_clock.set(clock));
    }

    /// Keeps `clock` in step with those of the other nodes.
    pub fn compare_clocks(
        self: &Arc<Self>,
        clock: Arc<ClusterClock>,
        mut maps: watch::Receiver<Option<Arc<ClusterMap>>>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let groups = Arc::downgrade(self);
        async move {
            let mut was_wrong = false;
            while let Some(groups) = groups.upgrade() {
                // While a cluster bootstraps, the map may list only this node, which would then confirm its own clock.
                let map = maps.borrow_and_update().clone().filter(|map| map.shards.is_formed());
                if let Some(map) = map {
                    let own = groups.config().own.raft_id;
                    let readings = groups.read_clocks(&clock, &witnesses(&map, own)).await;
                    let oracle = groups.get(GroupId::ORACLE);
                    clock.update(&readings, oracle.is_some_and(|oracle| oracle.status().voters.keys().eq([&own])));
                    was_wrong = log_change(&clock, was_wrong);
                }
                drop(groups);
                let is_known = clock.agreed_ms(clock.monotonic()).is_some();
                let pause_ms = if is_known { CLOCK_COMPARISON_INTERVAL_MS } else { CLOCK_FIRST_COMPARISON_MS };
                if let Ok(Err(_closed)) = tokio::time::timeout(Duration::from_millis(pause_ms), maps.changed()).await {
                    return;
                }
            }
        }
    }

    pub(crate) fn tell_time(&self) -> Result<Bytes, String> {
        let clock = self.cluster_clock.get().ok_or("the node is starting")?;
        let times = [clock.system_ms(), clock.confirmed_ms().unwrap_or(0)];
        Ok(Bytes::from(times.map(u64::to_be_bytes).concat()))
    }

    async fn read_clocks(&self, clock: &ClusterClock, peers: &[Peer]) -> Vec<Reading> {
        let mut deadline = Instant::now() + Duration::from_millis(CLOCK_COMPARISON_MS_MAX);
        let mut pending: FuturesUnordered<_> = peers.iter().map(|peer| self.read_clock(clock, peer)).collect();
        let mut readings = Vec::new();
        while let Ok(Some(reading)) = tokio::time::timeout_at(deadline, pending.next()).await {
            // Timestamps are waiting for the first comparison, so an unreachable node must not delay it for long.
            if reading != Reading::Silent && clock.agreed_ms(clock.monotonic()).is_none() {
                deadline = deadline.min(Instant::now() + Duration::from_millis(CLOCK_FIRST_COMPARISON_MS));
            }
            readings.push(reading);
        }
        readings.resize(peers.len(), Reading::Silent);
        readings
    }

    async fn read_clock(&self, clock: &ClusterClock, peer: &Peer) -> Reading {
        let sent = clock.monotonic();
        let response = self.request(peer, GroupId::CONTROL, Bytes::new()).await;
        let received = clock.monotonic();
        match response {
            Ok(body) => {
                let ([system, confirmed, ..], _) = body.as_chunks::<8>() else { return Reading::Silent };
                let system_ms = u64::from_be_bytes(*system);
                let confirmed_ms = u64::from_be_bytes(*confirmed);
                Reading::Told {
                    earliest: offset_ms(system_ms, received),
                    latest: offset_ms(system_ms, sent),
                    agreed: (confirmed_ms > 0).then(|| offset_ms(confirmed_ms, received)),
                }
            }
            Err(TransportError::Refused { .. } | TransportError::Unreachable { .. }) => Reading::Silent,
        }
    }
}

/// Logs when the system clock begins or ceases to be overruled. Returns whether it is.
fn log_change(clock: &ClusterClock, was_wrong: bool) -> bool {
    let system_ms = clock.system_ms();
    let used_ms = clock.wall_ms();
    let error_s = system_ms.abs_diff(used_ms) / 1_000;
    let is_wrong = error_s > 0;
    if is_wrong && !was_wrong {
        let direction = if system_ms > used_ms { "ahead of" } else { "behind" };
        tracing::warn!(
            "the system clock is {error_s} s {direction} the other nodes, so this node uses their time; \
             synchronize it with a time server"
        );
    } else if was_wrong && !is_wrong {
        tracing::info!("the system clock agrees with the other nodes again");
    }
    is_wrong
}
