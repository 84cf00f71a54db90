//! Sends the steps of the scrub to a replica, on this node or another.

use super::peers::{Peers, with_limit};
use crate::limits::{SCRUB_CALL_MS_MAX, SCRUB_DIGEST_MS_MAX};
use crate::replicas::Replicas;
use phoenixmldb_proto::internal::{RequestContext, ScrubRequest, ScrubResponse, ScrubStep};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_types::{ClusterMap, NodeName};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct ScrubPeers {
    replicas: Arc<Replicas>,
    peers: Arc<Peers>,
}

impl ScrubPeers {
    pub(crate) fn new(replicas: Arc<Replicas>, peers: Arc<Peers>) -> Self {
        Self { replicas, peers }
    }

    pub(crate) async fn ask(
        &self,
        map: &ClusterMap,
        node: &NodeName,
        mut request: ScrubRequest,
    ) -> Result<ScrubResponse, String> {
        let remaining_ms = if request.step() == ScrubStep::Digest { SCRUB_DIGEST_MS_MAX } else { SCRUB_CALL_MS_MAX };
        let own = self.replicas.own();
        let call = async {
            if node == own {
                return self.replicas.scrub_step(&request).await;
            }
            let address = &map.node(node).ok_or(TransportError::NoReplica)?.peer_address;
            request.context = Some(RequestContext {
                cluster_id: map.cluster_id.to_string(),
                incarnation: map.incarnation.clone(),
                from: own.to_string(),
                remaining_ms,
            });
            self.peers.at(address)?.scrub(request).await
        };
        with_limit(Duration::from_millis(remaining_ms), call).await.map_err(|error| error.to_string())
    }
}
