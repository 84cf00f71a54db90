//! `ShardService` on the peer port: coordinators of other nodes call the replicas of this node.

use super::shard_stream::{self, CallServer};
use crate::error::failed;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::metrics::counters::{NodeCounters, increment};
use crate::replicas::{Reader, Replicas};
use crate::timestamps::Timestamps;
use crate::transport::calls::Handlers;
use crate::transport::messages::Wire;
use crate::transport::{error_to_wire, fragment_wire, multiplex, rounds};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, future, stream};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::fragments_request::Kind;
use phoenixmldb_proto::internal::shard_request::Call;
use phoenixmldb_proto::internal::shard_response::Answer;
use phoenixmldb_proto::internal::shard_service_server::{ShardService, ShardServiceServer};
use phoenixmldb_proto::internal::{
    CallFrame, ChangeMembersRequest, ChangeMembersResponse, FragmentsRequest, FragmentsResponse, FragmentsStart,
    GrantRequest, GrantResponse, InventoryRequest, InventoryResponse, ReplyFrame, RequestContext, ScanRequest,
    ScanResponse, ShardHashRequest, ShardHashResponse, ShardRequest, ShardResponse, Voter,
};
use phoenixmldb_protocol::transport::{FragmentStart, Read, TransportError};
use phoenixmldb_raft::Peer;
use phoenixmldb_raft::peer_connection::Closing;
use phoenixmldb_runtime::blocking::catch_panic_async;
use phoenixmldb_types::{Code, Connection, ContainerId, Epoch, GroupId, ShardId};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status, Streaming};

pub struct ShardRpc(Arc<Server>);

struct Server {
    cluster_id: String,
    counters: Arc<NodeCounters>,
    replicas: Arc<Replicas>,
    timestamps: Timestamps,
}

impl ShardRpc {
    #[must_use]
    pub fn new(
        cluster_id: String,
        replicas: Arc<Replicas>,
        timestamps: Timestamps,
        counters: Arc<NodeCounters>,
    ) -> Self {
        Self(Arc::new(Server { cluster_id, counters, replicas, timestamps }))
    }

    pub fn add_to(self, routes: &mut RoutesBuilder) {
        let service = ShardServiceServer::new(self).max_decoding_message_size(MESSAGE_BYTES_MAX);
        routes.add_service(service.max_encoding_message_size(MESSAGE_BYTES_MAX));
    }
}

impl Server {
    fn handlers(&self) -> Handlers<'_> {
        Handlers { replicas: &self.replicas, timestamps: &self.timestamps }
    }

    /// Serves a request within the time that its caller has left. Refuses requests of other clusters.
    async fn serve<T>(
        &self,
        context: Option<RequestContext>,
        work: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<T, Status> {
        let context = context.unwrap_or_default();
        if let Some(message) = wrong_cluster(&context, &self.cluster_id, &self.replicas.incarnation()) {
            increment(&self.counters.rejected_shard_requests);
            return Err(PublicError::new(Code::WrongCluster, message).into());
        }
        let work = async {
            let done = catch_panic_async("serving another node", work).await;
            done.unwrap_or_else(|fault| Err(failed(&fault)))
        };
        let late = |_| Err(TransportError::Lost("the deadline was exceeded".to_owned()));
        let answer = tokio::time::timeout(Duration::from_millis(context.remaining_ms), work).await;
        answer.unwrap_or_else(late).map_err(|error| error_to_wire(error).into())
    }

    async fn respond<T>(
        &self,
        context: Option<RequestContext>,
        work: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<Response<T>, Status> {
        self.serve(context, work).await.map(Response::new)
    }
}

/// Why a request is not for this cluster, or `None` if it is. Two clusters may have the same id, and a node may have an
/// address that belonged to the other cluster. A node that is joining has no incarnation yet.
pub(super) fn wrong_cluster(context: &RequestContext, cluster_id: &str, incarnation: &str) -> Option<String> {
    let (id, life) = (&context.cluster_id, &context.incarnation);
    if id != cluster_id {
        return Some(format!("cluster id mismatch: this node belongs to {cluster_id:?}, the request to {id:?}"));
    }
    let is_other = !life.is_empty() && !incarnation.is_empty() && life != incarnation;
    is_other.then(|| format!("incarnation mismatch: this node belongs to {incarnation}, the request to {life}"))
}

type Answers<T> = BoxStream<'static, Result<T, Status>>;

impl CallServer for Server {
    fn call(&self, request: ShardRequest) -> BoxFuture<'_, Result<ShardResponse, Status>> {
        let received = match request.call {
            Some(Call::Round(round)) => {
                let answered = rounds::serve(round, |request| self.call(request));
                return answered.map(|round| Ok(ShardResponse { answer: Some(Answer::Round(round)) })).boxed();
            }
            call => call.and_then(|call| self.handlers().receive(call)),
        };
        let Some((context, work)) = received else {
            let unknown = TransportError::Unreachable("the call is unknown".to_owned());
            return future::err(error_to_wire(unknown).into()).boxed();
        };
        self.serve(Some(context), work).map(|answer| Ok(ShardResponse { answer: Some(answer?) })).boxed()
    }

    fn fragments(
        &self,
        start: FragmentsStart,
        controls: BoxStream<'static, FragmentsRequest>,
    ) -> BoxFuture<'_, Result<BoxStream<'static, FragmentsResponse>, Status>> {
        let context = start.fragment.as_ref().and_then(|fragment| fragment.context.clone());
        let limit = Duration::from_millis(context.as_ref().map_or(0, |context| context.remaining_ms));
        Box::pin(self.serve(context, async move {
            let asked = Arc::new(fragment_wire::start_from_wire(&start)?);
            let shards: Vec<ShardId> = start.shards.iter().copied().map(ShardId).collect();
            // The coordinator cancels a shard that does not start in time.
            let guarded = |start: FragmentStart| {
                let started = catch_panic_async("serving another node", start);
                started.map(|started| started.unwrap_or_else(|fault| Err(failed(&fault)))).boxed()
            };
            let account = phoenixmldb_memory::Account::default();
            let starts = account.enter(|| self.replicas.fragments(&shards, asked, limit, Reader::Remote));
            let starts = start.shards.iter().copied().zip(starts.into_iter().map(guarded));
            Ok(multiplex::respond(starts, controls, account))
        }))
    }
}

#[phoenixmldb_types::boxed]
impl ShardService for ShardRpc {
    type FragmentsStream = Answers<FragmentsResponse>;
    type MultiplexStream = Answers<ReplyFrame>;
    type ScanStream = Answers<ScanResponse>;

    async fn call(&self, request: Request<ShardRequest>) -> Result<Response<ShardResponse>, Status> {
        self.0.call(request.into_inner()).await.map(Response::new)
    }

    async fn multiplex(
        &self,
        request: Request<Streaming<CallFrame>>,
    ) -> Result<Response<Self::MultiplexStream>, Status> {
        let (_, extensions, frames) = request.into_parts();
        let closing = Closing::of(&extensions).boxed();
        Ok(Response::new(shard_stream::serve(self.0.clone(), frames.boxed(), closing).boxed()))
    }

    async fn fragments(
        &self,
        request: Request<Streaming<FragmentsRequest>>,
    ) -> Result<Response<Self::FragmentsStream>, Status> {
        let mut requests = request.into_inner();
        let Some(Kind::Start(start)) = requests.message().await?.and_then(|first| first.kind) else {
            return Err(error_to_wire(failed(&"the request does not begin with a fragment")).into());
        };
        let (sender, controls) = futures::channel::mpsc::unbounded();
        let responses = self.0.fragments(start, controls.boxed()).await?;
        // The call ends only after its caller has ended it, because a connection tolerates only a limited number of resets.
        let reading = async move {
            while let Ok(Some(request)) = requests.message().await {
                drop(sender.unbounded_send(request));
            }
        };
        Ok(Response::new(responses.chain(stream::pending()).take_until(reading).map(Ok).boxed()))
    }

    async fn grant(&self, request: Request<GrantRequest>) -> Result<Response<GrantResponse>, Status> {
        let request = request.into_inner();
        self.0.respond(request.context.clone(), self.0.handlers().grant(request)).await
    }

    async fn scan(&self, request: Request<ScanRequest>) -> Result<Response<Self::ScanStream>, Status> {
        let request = request.into_inner();
        self.0
            .respond(request.context, async {
                let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
                let read = Read::from_wire((request.read_timestamp, request.stale, request.is_snapshot))?;
                let names = Some(Vec::from_wire(request.names)?).filter(|names| !names.is_empty());
                let visible = &Wire::from_wire(request.visible)?;
                let documents =
                    self.0.replicas.scan(shard, container, visible, names, read).await?.map(
                        |document| match document {
                            Ok(Some(document)) => {
                                let (info, encoded) = document.into_wire();
                                Ok(ScanResponse { info, encoded, end: false })
                            }
                            Ok(None) => Ok(ScanResponse { end: true, ..ScanResponse::default() }),
                            Err(error) => Err(error_to_wire(error).into()),
                        },
                    );
                Ok(Box::pin(documents) as Answers<ScanResponse>)
            })
            .await
    }

    async fn hash(&self, request: Request<ShardHashRequest>) -> Result<Response<ShardHashResponse>, Status> {
        let request = request.into_inner();
        let limit = Duration::from_millis(request.context.as_ref().map_or(0, |context| context.remaining_ms));
        self.0
            .respond(request.context, async {
                let hashed = self.0.replicas.hash(ShardId(request.shard), request.applied_index, limit).await?;
                let (hash, keys, applied_index) = hashed;
                Ok(ShardHashResponse { applied_index, hash, keys })
            })
            .await
    }

    async fn get_inventory(&self, request: Request<InventoryRequest>) -> Result<Response<InventoryResponse>, Status> {
        self.0.respond(request.into_inner().context, self.0.replicas.inventory()).await
    }

    async fn change_members(
        &self,
        request: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        // Where certificates say who calls.
        let caller = request.extensions().get::<Connection>().and_then(|by| by.identity.as_ref()?.disk());
        if let Some(caller) = caller.filter(|caller| !self.0.replicas.is_controller(*caller)) {
            let message = format!("only controllers may move replicas, and {caller} is not a controller");
            return Err(PublicError::new(Code::PermissionDenied, message).into());
        }
        let request = request.into_inner();
        self.0
            .respond(request.context, async {
                let peer = |voter: Voter| {
                    let Voter { raft_id, node: name, peer_address: address } = voter;
                    Peer { raft_id, name, address }
                };
                let voters: Vec<Peer> = request.voters.into_iter().map(peer).collect();
                let (group, epoch) = (GroupId(request.group), Epoch(request.epoch));
                Ok(ChangeMembersResponse { agreed: self.0.replicas.change_members(group, &voters, epoch).await? })
            })
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_of_another_cluster_with_the_same_id_are_refused() {
        let from = |cluster_id: &str, incarnation: &str| {
            let (cluster_id, incarnation) = (cluster_id.to_owned(), incarnation.to_owned());
            let context = RequestContext { cluster_id, incarnation, ..RequestContext::default() };
            wrong_cluster(&context, "c", "life")
        };
        assert_eq!((from("c", "life"), from("c", "")), (None, None), "a joining node has no incarnation");
        assert!(from("other", "life").unwrap().starts_with("cluster id mismatch"));
        assert!(from("c", "other").unwrap().starts_with("incarnation mismatch"));
    }
}
