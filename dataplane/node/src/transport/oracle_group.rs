//! Asks one member of the oracle for timestamps, on this node or another. `oracle_search.rs` decides which.

use super::peers::Peers;
use crate::limits::ORACLE_ELECTIONS_MS_MAX;
use crate::oracle_search::OracleMembers;
use crate::replicas::Replicas;
use phoenixmldb_proto::internal::{GrantRequest, RequestContext};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_types::{MapNode, NodeName, Timestamp};
use std::sync::Arc;

pub struct OracleGroup {
    own: NodeName,
    cluster_id: String,
    replicas: Arc<Replicas>,
    peers: Arc<Peers>,
}

impl OracleGroup {
    #[must_use]
    pub fn new(own: NodeName, cluster_id: String, replicas: Arc<Replicas>, peers: Arc<Peers>) -> Self {
        Self { own, cluster_id, replicas, peers }
    }
}

#[phoenixmldb_types::boxed]
impl OracleMembers for OracleGroup {
    async fn grant(&self, member: &MapNode, count: u32, is_known_leader: bool) -> Result<Timestamp, TransportError> {
        if member.name == self.own {
            return self.replicas.grant(count).await;
        }
        if is_known_leader && let Some(first) = self.replicas.request_grant(member, count).await? {
            return Ok(first);
        }
        let context = RequestContext {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.replicas.incarnation(),
            from: self.own.to_string(),
            remaining_ms: ORACLE_ELECTIONS_MS_MAX,
        };
        let request = GrantRequest { context: Some(context), count };
        Ok(Timestamp(self.peers.at(&member.peer_address)?.grant(request).await?.first))
    }
}
