//! Requests for timestamps as Raft frames, which are cheaper than calls of their own.
//!
//! A request is the count, and its answer the first timestamp, both big-endian. If [`RELAY`] follows the count, a member
//! that does not lead passes the request on to its leader. An empty request is one for `distortion.rs`.

use super::Replicas;
use crate::limits::ORACLE_WAIT_MS;
use bytes::Bytes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::Peer;
use phoenixmldb_shard::limits::GRANT_MAX;
use phoenixmldb_types::{GroupId, MapNode, Timestamp};
use std::sync::Arc;
use std::time::Duration;

const RELAY: u8 = 1;

#[derive(Clone, Copy)]
struct GrantFrame {
    count: u32,
    may_relay: bool,
}

impl GrantFrame {
    fn encode(self) -> Bytes {
        self.count.to_be_bytes().into_iter().chain(self.may_relay.then_some(RELAY)).collect()
    }

    fn decode(body: &[u8]) -> Option<Self> {
        let (count, rest) = body.split_first_chunk()?;
        let frame = Self { count: u32::from_be_bytes(*count), may_relay: rest == [RELAY] };
        ((1..=GRANT_MAX).contains(&frame.count) && (frame.may_relay || rest.is_empty())).then_some(frame)
    }
}

impl Replicas {
    /// Answers the frames of other nodes from now on.
    pub(super) fn serve_grants(self: &Arc<Self>) {
        let replicas = Arc::downgrade(self);
        self.groups.handle_requests(Box::new(move |group, body| {
            let asks_for_distortion = group == GroupId::ORACLE && body.is_empty();
            let frame = GrantFrame::decode(body).filter(|_| group == GroupId::ORACLE);
            let replicas = replicas.upgrade();
            Box::pin(async move {
                let replicas = replicas.ok_or("the node is stopping")?;
                if asks_for_distortion {
                    return replicas.tell_distortion().await;
                }
                let frame = frame.ok_or("the request for timestamps is malformed")?;
                let first = replicas.answer_frame(frame).await;
                Ok(Bytes::copy_from_slice(&first.map_err(|error| error.to_string())?.0.to_be_bytes()))
            })
        }));
    }

    async fn answer_frame(&self, frame: GrantFrame) -> Result<Timestamp, TransportError> {
        let leader = frame.may_relay.then(|| self.groups.get(GroupId::ORACLE)?.leader()).flatten();
        let Some(leader) = leader.filter(|leader| leader.raft_id != self.groups.config().own.raft_id) else {
            return self.grant(frame.count).await;
        };
        let relayed = self.send_frame(&leader, GrantFrame { may_relay: false, ..frame });
        let first = tokio::time::timeout(Duration::from_millis(ORACLE_WAIT_MS), relayed).await;
        first.unwrap_or(Ok(None))?.ok_or(TransportError::NotLeader { leader: None })
    }

    /// Asks another node for timestamps. `Ok(None)`: the node has refused, and a call tells why.
    pub(crate) async fn request_grant(&self, node: &MapNode, count: u32) -> Result<Option<Timestamp>, TransportError> {
        self.send_frame(&Peer::from(node), GrantFrame { count, may_relay: false }).await
    }

    /// Asks a member of the oracle to get timestamps from its leader.
    pub(crate) async fn request_grant_through(&self, node: &MapNode, count: u32) -> Result<Timestamp, TransportError> {
        let first = self.send_frame(&Peer::from(node), GrantFrame { count, may_relay: true }).await?;
        first.ok_or(TransportError::NotLeader { leader: None })
    }

    async fn send_frame(&self, peer: &Peer, frame: GrantFrame) -> Result<Option<Timestamp>, TransportError> {
        match self.groups.request(peer, GroupId::ORACLE, frame.encode()).await {
            Ok(body) => Ok(body[..].try_into().ok().map(|first| Timestamp(u64::from_be_bytes(first)))),
            Err(phoenixmldb_raft::TransportError::Refused { .. }) => Ok(None),
            Err(phoenixmldb_raft::TransportError::Unreachable { reason, .. }) => {
                Err(TransportError::Unreachable(reason))
            }
        }
    }
}
