//! Gets database timestamps for the control leader. Its own clock will not do, because timestamps can run far ahead of it.

use crate::controller::Controller;
use crate::limits::TIMESTAMP_WAIT_MS_MAX;
use crate::peers::travel_time;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_proto::internal::{GrantRequest, RequestContext};
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::Timestamp;
use std::time::Duration;

impl Controller {
    /// A new timestamp. `None`: the oracle has no leader within reach.
    pub(crate) async fn timestamp(&self, state: &ClusterState) -> Option<Timestamp> {
        let members = state.shards.clock.iter().filter_map(|replica| state.by_raft_id(replica.raft_id));
        let addresses: Vec<String> = members.map(|node| node.peer_address.clone()).collect();
        let travel = addresses.iter().map(|address| travel_time(&*self.dialer, address)).max().unwrap_or_default();
        let asked: FuturesUnordered<_> = addresses.into_iter().map(|address| self.grant(address)).collect();
        let mut granted = asked.filter_map(std::future::ready);
        tokio::time::timeout(Duration::from_millis(TIMESTAMP_WAIT_MS_MAX) + travel / 2, granted.next()).await.ok()?
    }

    async fn grant(&self, address: String) -> Option<Timestamp> {
        let context = RequestContext {
            cluster_id: self.membership.cluster_id.to_string(),
            incarnation: self.membership.incarnation.clone(),
            from: self.own.to_string(),
            remaining_ms: TIMESTAMP_WAIT_MS_MAX,
        };
        let mut member = ShardServiceClient::new(self.dialer.channel(&address).ok()?);
        let granted = member.grant(GrantRequest { context: Some(context), count: 1 }).await.ok()?;
        Some(Timestamp(granted.into_inner().first))
    }

    /// The present as far as heartbeats and the time of day tell.
    pub(crate) fn estimated_timestamp(&self, state: &ClusterState) -> Timestamp {
        let heartbeats = self.heartbeats.lock();
        let reports = state.nodes.keys().filter_map(|name| heartbeats.get(name)).flat_map(|last| last.groups.values());
        reports
            .map(|report| Timestamp(report.resolved_timestamp))
            .fold(Timestamp::from_ms(self.now_ms()), Timestamp::max)
    }

    /// The timestamp at which a container changes its name or settings, or is deleted.
    pub(crate) async fn change_timestamp(&self) -> Timestamp {
        let state = self.state.borrow().clone();
        let issued = if self.group.leadership().is_some() { self.timestamp(&state).await } else { None };
        issued.unwrap_or_else(|| self.estimated_timestamp(&state))
    }
}
