//! Forwards calls of `TransactionService` to the node that coordinates the transaction. `rpc/forwarded.rs` is the other
//! end.
//!
//! A call is sent once. Retrying is left to the client, which knows whether the call has a write id.

use super::peers::{Peers, open_stream};
use crate::limits::FORWARD_PING_MS;
use crate::replicas::Replicas;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::may_have_happened;
use phoenixmldb_proto::internal::{ForwardedRequest, ForwardedResponse, PingRequest, RequestContext};
use phoenixmldb_types::{MapNode, NodeName};
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Why a forwarded call has no response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ForwardFailure {
    /// The call did not arrive.
    Unreachable,
    /// The call may have been executed, for this reason.
    Lost(String),
}

impl From<Status> for ForwardFailure {
    fn from(status: Status) -> Self {
        if may_have_happened(&status) { Self::Lost(PublicError::from(&status).message) } else { Self::Unreachable }
    }
}

pub(crate) struct Forwarder {
    pub(crate) own: NodeName,
    pub(crate) cluster_id: String,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) peers: Arc<Peers>,
}

impl Forwarder {
    pub(crate) async fn call(
        &self,
        to: &MapNode,
        request: ForwardedRequest,
    ) -> Result<ForwardedResponse, ForwardFailure> {
        let mut client = self.peers.at(&to.peer_address).map_err(|_| ForwardFailure::Unreachable)?.forward_client();
        Ok(self.while_responsive(to, client.call(self.with_context(request))).await?.into_inner())
    }

    /// Once the stream has begun, the connection's keep-alive detects an unresponsive node.
    pub(crate) async fn execute(
        &self,
        to: &MapNode,
        request: ForwardedRequest,
    ) -> Result<BoxStream<'static, Result<ForwardedResponse, ForwardFailure>>, ForwardFailure> {
        let mut client = self.peers.at(&to.peer_address).map_err(|_| ForwardFailure::Unreachable)?.forward_client();
        let request = self.with_context(request);
        let opened = self.while_responsive(to, open_stream(async move { client.execute(request).await })).await?;
        Ok(opened.into_inner().map_err(|status| ForwardFailure::Lost(PublicError::from(&status).message)).boxed())
    }

    fn with_context(&self, request: ForwardedRequest) -> ForwardedRequest {
        let context = RequestContext {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.replicas.incarnation(),
            from: self.own.to_string(),
            // The request carries the client's timeout instead.
            remaining_ms: 0,
        };
        ForwardedRequest { context: Some(context), ..request }
    }

    /// Waits for a call as long as the node answers pings. The client's own health checks reach only this node, so they
    /// would not notice that the other one is paused.
    async fn while_responsive<T>(
        &self,
        node: &MapNode,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, ForwardFailure> {
        let interval = Duration::from_millis(FORWARD_PING_MS);
        let unresponsive = async {
            loop {
                tokio::time::sleep(interval).await;
                let Ok(mut client) = self.peers.at(&node.peer_address).map(|peer| peer.ping_client()) else { return };
                if !matches!(tokio::time::timeout(interval, client.ping(PingRequest {})).await, Ok(Ok(_))) {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            response = call => Ok(response?),
            () = unresponsive => Err(ForwardFailure::Lost(format!("no response to a ping within {FORWARD_PING_MS} ms"))),
        }
    }
}
