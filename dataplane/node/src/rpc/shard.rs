//! `ShardService` on the peer port: coordinators of other nodes call the replicas of this node.

use crate::error::failed;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::metrics::counters::{NodeCounters, increment};
use crate::replicas::{Reader, Replicas};
use crate::statistics::statistics_to_wire;
use crate::timestamps::Timestamps;
use crate::transport::changes_wire::{position_from_wire, position_to_wire, version_to_wire};
use crate::transport::{
    error_to_wire, open_to_wire, read_from_wire, running_query_to_wire, served_to_wire, stored_to_wire,
    unfinished_to_wire,
};
use crate::transport::{fragment_wire, multiplex, wanted_from_wire};
use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use phoenixmldb_coordinator::{Coordinator, TransportError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::fragments_request::Kind;
use phoenixmldb_proto::internal::shard_service_server::{ShardService, ShardServiceServer};
use phoenixmldb_proto::internal::{
    ChangeMembersRequest, ChangeMembersResponse, FragmentRequest, FragmentResponse, FragmentsRequest,
    FragmentsResponse, GrantRequest, GrantResponse, IndexCounts, KillQueryRequest, KillQueryResponse, QueriesRequest,
    QueriesResponse, QueryTotalsResponse, ReadIndexesRequest, ReadIndexesResponse, RequestContext, ScanRequest,
    ScanResponse, ScrubRequest, ScrubResponse, ShardBlocksRequest, ShardBlocksResponse, ShardChangesRequest,
    ShardChangesResponse, ShardCountRequest, ShardCountResponse, ShardDigestRequest, ShardDigestResponse,
    ShardGetManyRequest, ShardGetManyResponse, ShardGetRequest, ShardGetResponse, ShardHashRequest, ShardHashResponse,
    ShardIndexCountsRequest, ShardIndexCountsResponse, ShardListRequest, ShardListResponse, ShardRefreshRequest,
    ShardRefreshResponse, ShardResolvedRequest, ShardResolvedResponse, ShardStatisticsResponse,
    ShardTransactionRequest, ShardTransactionResponse, ShardVersionsRequest, ShardVersionsResponse, ShardWriteRequest,
    ShardWriteResponse, TransactionsRequest, TransactionsResponse, Voter,
};
use phoenixmldb_proto::internal::{InventoryRequest, InventoryResponse};
use phoenixmldb_protocol::blocking::catch_panic_async;
use phoenixmldb_protocol::transport::RefreshRequest;
use phoenixmldb_protocol::transport::{
    self, BatchReadRequest, BlocksRequest, ContentWanted, FragmentStart, PageRequest,
};
use phoenixmldb_raft::Peer;
use phoenixmldb_shard::txn::ReadSet;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::{
    Code, Connection, ContainerId, DocumentName, Epoch, GroupId, IndexKey, ShardId, Timestamp, TxnId,
};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status, Streaming};

pub struct ShardRpc {
    cluster_id: String,
    replicas: Arc<Replicas>,
    timestamps: Timestamps,
    counters: Arc<NodeCounters>,
    coordinator: Coordinator,
}

impl ShardRpc {
    #[must_use]
    pub fn new(
        cluster_id: String,
        replicas: Arc<Replicas>,
        timestamps: Timestamps,
        counters: Arc<NodeCounters>,
        coordinator: Coordinator,
    ) -> Self {
        Self { cluster_id, replicas, timestamps, counters, coordinator }
    }

    pub fn add_to(self, routes: &mut RoutesBuilder) {
        let service = ShardServiceServer::new(self).max_decoding_message_size(MESSAGE_BYTES_MAX);
        routes.add_service(service.max_encoding_message_size(MESSAGE_BYTES_MAX));
    }

    /// Serves a request within the time that its caller has left. Refuses requests of other clusters.
    async fn serve<T>(
        &self,
        context: Option<RequestContext>,
        work: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<Response<T>, Status> {
        let context = context.unwrap_or_default();
        if let Some(message) = wrong_cluster(&context, &self.cluster_id, &self.replicas.incarnation()) {
            increment(&self.counters.rejected_shard_requests);
            return Err(PublicError::new(Code::WrongCluster, message).into());
        }
        let work = async {
            let done = catch_panic_async("serving another node", work).await;
            done.unwrap_or_else(|fault| Err(failed(&fault)))
        };
        match tokio::time::timeout(Duration::from_millis(context.remaining_ms), work).await {
            Ok(Ok(answer)) => Ok(Response::new(answer)),
            Ok(Err(error)) => Err(error_to_wire(error).into()),
            Err(_) => Err(error_to_wire(TransportError::Lost("the deadline was exceeded".to_owned())).into()),
        }
    }
}

/// Why a request is not for this cluster, or `None` if it is. Two clusters may have the same id, and a node may have an
/// address that belonged to the other cluster. Older releases do not send the incarnation.
pub(super) fn wrong_cluster(context: &RequestContext, cluster_id: &str, incarnation: &str) -> Option<String> {
    let (id, life) = (&context.cluster_id, &context.incarnation);
    if id != cluster_id {
        return Some(format!("cluster id mismatch: this node belongs to {cluster_id:?}, the request to {id:?}"));
    }
    let is_other = !life.is_empty() && !incarnation.is_empty() && life != incarnation;
    is_other.then(|| format!("incarnation mismatch: this node belongs to {incarnation}, the request to {life}"))
}

fn txn_id(anchor: u32, start_ts: u64) -> TxnId {
    TxnId { anchor: ShardId(anchor), start_ts: Timestamp(start_ts) }
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

fn name(text: &str) -> Result<DocumentName, TransportError> {
    DocumentName::parse(text).map_err(|error| failed(&error))
}

#[phoenixmldb_types::boxed]
impl ShardService for ShardRpc {
    type FragmentStream = Answers<FragmentResponse>;
    type FragmentsStream = Answers<FragmentsResponse>;
    type ScanStream = Answers<ScanResponse>;

    async fn fragments(
        &self,
        request: Request<Streaming<FragmentsRequest>>,
    ) -> Result<Response<Self::FragmentsStream>, Status> {
        let mut requests = request.into_inner();
        let Some(Kind::Start(start)) = requests.message().await?.and_then(|first| first.kind) else {
            return Err(error_to_wire(failed(&"the request does not begin with a fragment")).into());
        };
        let context = start.fragment.as_ref().and_then(|fragment| fragment.context.clone());
        let limit = Duration::from_millis(context.as_ref().map_or(0, |context| context.remaining_ms));
        self.serve(context, async {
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
            let responses = multiplex::respond(starts, requests, account);
            Ok(Box::pin(responses.map(Ok)) as Answers<FragmentsResponse>)
        })
        .await
    }

    async fn fragment(&self, request: Request<FragmentRequest>) -> Result<Response<Self::FragmentStream>, Status> {
        let request = request.into_inner();
        let limit = Duration::from_millis(request.context.as_ref().map_or(0, |context| context.remaining_ms));
        self.serve(request.context.clone(), async {
            let asked = Arc::new(fragment_wire::request_from_wire(&request)?);
            let parts =
                self.replicas.fragments(&[ShardId(request.shard)], asked, limit, Reader::Remote).remove(0).await?;
            let parts =
                parts.map(|part| part.map(fragment_wire::part_to_wire).map_err(|error| error_to_wire(error).into()));
            Ok(Box::pin(parts) as Answers<FragmentResponse>)
        })
        .await
    }

    async fn scan(&self, request: Request<ScanRequest>) -> Result<Response<Self::ScanStream>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
            let read = read_from_wire(request.read_timestamp, request.stale, request.is_snapshot);
            let names = request.names.iter().map(|text| name(text)).collect::<Result<Vec<_>, _>>()?;
            let documents =
                self.replicas.scan(shard, container, Some(names).filter(|names| !names.is_empty()), read).await?;
            let documents = documents.map(|document| match document {
                Ok(Some((stored, content))) => {
                    let (info, encoded) = (Some(stored_to_wire(&stored)), Bytes::from(content.to_bytes()));
                    Ok(ScanResponse { info, encoded, end: false })
                }
                Ok(None) => Ok(ScanResponse { end: true, ..ScanResponse::default() }),
                Err(error) => Err(error_to_wire(error).into()),
            });
            Ok(Box::pin(documents) as Answers<ScanResponse>)
        })
        .await
    }

    async fn write(&self, request: Request<ShardWriteRequest>) -> Result<Response<ShardWriteResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let command = ShardCommand::from_bytes(&request.command);
            let command = command.map_err(|error| failed(&error))?;
            let outcome = self.replicas.write(ShardId(request.shard), command, &self.timestamps).await?;
            Ok(ShardWriteResponse { outcome: Bytes::from(outcome.to_bytes()) })
        })
        .await
    }

    async fn get(&self, request: Request<ShardGetRequest>) -> Result<Response<ShardGetResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
            let how = read_from_wire(request.read_timestamp, request.stale, request.is_snapshot);
            let name = name(&request.name)?;
            let content = match request.beginning_is_enough {
                true => ContentWanted::Beginning,
                false => ContentWanted::whole_if(request.with_content),
            };
            let (found, served) = self.replicas.get(shard, container, &name, how, content).await?;
            let read = Some(served_to_wire(served));
            let Some((stored, content)) = found else {
                return Ok(ShardGetResponse { info: None, encoded: Bytes::new(), read });
            };
            let encoded = content.map(|content| Bytes::from(content.to_bytes())).unwrap_or_default();
            Ok(ShardGetResponse { info: Some(stored_to_wire(&stored)), encoded, read })
        })
        .await
    }

    async fn get_many(&self, request: Request<ShardGetManyRequest>) -> Result<Response<ShardGetManyResponse>, Status> {
        let ShardGetManyRequest { context, shard, container, names, read_timestamp, stale, is_snapshot, bytes_max } =
            request.into_inner();
        self.serve(context, async {
            let request = BatchReadRequest {
                container: ContainerId(container),
                names: names.iter().map(|text| name(text)).collect::<Result<_, _>>()?,
                read: read_from_wire(read_timestamp, stale, is_snapshot),
                bytes_max,
            };
            let found = self.replicas.get_many(ShardId(shard), &request).await?;
            let documents = found.into_iter().map(|(stored, content)| ShardGetResponse {
                info: Some(stored_to_wire(&stored)),
                encoded: content.map(|content| Bytes::from(content.to_bytes())).unwrap_or_default(),
                read: None,
            });
            Ok(ShardGetManyResponse { documents: documents.collect() })
        })
        .await
    }

    async fn changes(&self, request: Request<ShardChangesRequest>) -> Result<Response<ShardChangesResponse>, Status> {
        let ShardChangesRequest { context, shard, container, prefix, after, until, limit } = request.into_inner();
        self.serve(context, async {
            let request = transport::ShardChangesRequest {
                container: ContainerId(container),
                prefix,
                after: position_from_wire(after)?,
                until: Timestamp(until),
                count: limit,
            };
            let found = self.replicas.changes(ShardId(shard), &request).await?;
            Ok(ShardChangesResponse {
                versions: found.versions.iter().map(version_to_wire).collect(),
                complete: Some(position_to_wire(&found.complete)),
                resolved: found.resolved.0,
            })
        })
        .await
    }

    async fn versions(
        &self,
        request: Request<ShardVersionsRequest>,
    ) -> Result<Response<ShardVersionsResponse>, Status> {
        let ShardVersionsRequest { context, shard, container, name: text, read_timestamp, limit } =
            request.into_inner();
        self.serve(context, async {
            let request = transport::ShardVersionsRequest {
                container: ContainerId(container),
                name: name(&text)?,
                at: Timestamp(read_timestamp),
                count: limit,
            };
            let found = self.replicas.versions(ShardId(shard), &request).await?;
            Ok(ShardVersionsResponse {
                versions: found.versions.iter().map(version_to_wire).collect(),
                floor: found.floor.0,
            })
        })
        .await
    }

    async fn blocks(&self, request: Request<ShardBlocksRequest>) -> Result<Response<ShardBlocksResponse>, Status> {
        let ShardBlocksRequest { context, shard, container, name: text, version, places, is_repair, wanted } =
            request.into_inner();
        self.serve(context, async {
            let (container, version) = (ContainerId(container), Timestamp(version));
            let wanted = wanted.map(wanted_from_wire);
            let request = BlocksRequest { container, name: name(&text)?, version, places, is_repair, wanted };
            let blocks = self.replicas.blocks(ShardId(shard), &request).await?;
            Ok(ShardBlocksResponse { blocks: blocks.into_iter().map(Bytes::from).collect() })
        })
        .await
    }

    async fn list(&self, request: Request<ShardListRequest>) -> Result<Response<ShardListResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
            let how = read_from_wire(request.read_timestamp, request.stale, request.is_snapshot);
            let after = Some(request.after.as_str()).filter(|after| !after.is_empty());
            let wanted = PageRequest {
                container,
                prefix: &request.prefix,
                delimiter: &request.delimiter,
                after,
                count: request.limit,
                read: how,
            };
            let page = self.replicas.list(shard, wanted).await?;
            Ok(ShardListResponse {
                documents: page.documents.iter().map(stored_to_wire).collect(),
                more: page.more,
                read: Some(served_to_wire(page.served)),
            })
        })
        .await
    }

    async fn resolved(
        &self,
        request: Request<ShardResolvedRequest>,
    ) -> Result<Response<ShardResolvedResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let served = self.replicas.resolved(ShardId(request.shard))?;
            Ok(ShardResolvedResponse { read: Some(served_to_wire(served)) })
        })
        .await
    }

    async fn read_indexes(
        &self,
        request: Request<ReadIndexesRequest>,
    ) -> Result<Response<ReadIndexesResponse>, Status> {
        let ReadIndexesRequest { context, shards, read_timestamp } = request.into_inner();
        self.serve(context, async {
            Ok(ReadIndexesResponse { indexes: self.replicas.read_indexes(&shards, Timestamp(read_timestamp)).await })
        })
        .await
    }

    async fn hash(&self, request: Request<ShardHashRequest>) -> Result<Response<ShardHashResponse>, Status> {
        let request = request.into_inner();
        let limit = Duration::from_millis(request.context.as_ref().map_or(0, |context| context.remaining_ms));
        self.serve(request.context, async {
            let hashed = self.replicas.hash(ShardId(request.shard), request.applied_index, limit).await?;
            let (hash, keys, applied_index) = hashed;
            Ok(ShardHashResponse { applied_index, hash, keys })
        })
        .await
    }

    async fn scrub(&self, request: Request<ScrubRequest>) -> Result<Response<ScrubResponse>, Status> {
        let mut request = request.into_inner();
        self.serve(request.context.take(), self.replicas.scrub_step(&request)).await
    }

    async fn count(&self, request: Request<ShardCountRequest>) -> Result<Response<ShardCountResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
            let (documents, bytes) = match request.is_deleted {
                true => self.replicas.count_deleted(shard, container).await?,
                false => self.replicas.count(shard, container).await?,
            };
            Ok(ShardCountResponse { documents, bytes })
        })
        .await
    }

    async fn digest(&self, request: Request<ShardDigestRequest>) -> Result<Response<ShardDigestResponse>, Status> {
        let ShardDigestRequest { context, shard, container, read_timestamp } = request.into_inner();
        self.serve(context, async {
            let digest =
                self.replicas.digest(ShardId(shard), ContainerId(container), Timestamp(read_timestamp)).await?;
            Ok(ShardDigestResponse { digest: digest.0 })
        })
        .await
    }

    async fn statistics(
        &self,
        request: Request<ShardCountRequest>,
    ) -> Result<Response<ShardStatisticsResponse>, Status> {
        let ShardCountRequest { context, shard, container, .. } = request.into_inner();
        let limit = Duration::from_millis(context.as_ref().map_or(0, |context| context.remaining_ms));
        self.serve(context, async {
            self.replicas.statistics(ShardId(shard), ContainerId(container), limit).await.map(statistics_to_wire)
        })
        .await
    }

    async fn index_counts(
        &self,
        request: Request<ShardIndexCountsRequest>,
    ) -> Result<Response<ShardIndexCountsResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let indexes: Vec<IndexKey> = request.indexes.into_iter().map(IndexKey).collect();
            let counts = self.replicas.index_counts(ShardId(request.shard), ContainerId(request.container), &indexes);
            let counts = counts.await?.into_iter().map(|(unfit, unspecific)| IndexCounts { unfit, unspecific });
            Ok(ShardIndexCountsResponse { counts: counts.collect() })
        })
        .await
    }

    async fn transaction(
        &self,
        request: Request<ShardTransactionRequest>,
    ) -> Result<Response<ShardTransactionResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let txn = txn_id(request.anchor, request.start_timestamp);
            let (status, participants) = self.replicas.transaction(ShardId(request.shard), txn).await?;
            Ok(ShardTransactionResponse {
                outcome: Bytes::from(Outcome::Transaction(status).to_bytes()),
                participants: participants.into_iter().map(|shard| shard.0).collect(),
            })
        })
        .await
    }

    async fn refresh(&self, request: Request<ShardRefreshRequest>) -> Result<Response<ShardRefreshResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let txn = txn_id(request.anchor, request.start_timestamp);
            let reads = ReadSet::from_bytes(&request.reads);
            let reads = reads.map_err(|error| failed(&error))?;
            let (shard, commit_ts) = (ShardId(request.shard), Timestamp(request.commit_timestamp));
            let selections =
                request.selections.iter().map(|selection| fragment_wire::request_from_wire(selection).map(Arc::new));
            let selections: Vec<_> = selections.collect::<Result<_, _>>()?;
            let asked = RefreshRequest { txn, reads: &reads, selections: &selections, commit_ts };
            let refused = self.replicas.refresh(shard, asked, &self.timestamps).await?;
            let outcome = refused.map_or(Outcome::Done, Outcome::Refused);
            Ok(ShardRefreshResponse { outcome: Bytes::from(outcome.to_bytes()) })
        })
        .await
    }

    async fn transactions(
        &self,
        request: Request<TransactionsRequest>,
    ) -> Result<Response<TransactionsResponse>, Status> {
        self.serve(request.into_inner().context, async {
            Ok(TransactionsResponse {
                open: self.coordinator.open_transactions().iter().map(open_to_wire).collect(),
                unfinished: self.replicas.unfinished()?.iter().map(unfinished_to_wire).collect(),
            })
        })
        .await
    }

    async fn queries(&self, request: Request<QueriesRequest>) -> Result<Response<QueriesResponse>, Status> {
        self.serve(request.into_inner().context, async {
            let queries = self.coordinator.own_queries();
            Ok(QueriesResponse { queries: queries.into_iter().map(running_query_to_wire).collect() })
        })
        .await
    }

    async fn query_totals(&self, request: Request<QueriesRequest>) -> Result<Response<QueryTotalsResponse>, Status> {
        let totals = async { Ok(crate::transport::totals_wire::to_wire(self.coordinator.own_query_totals())) };
        self.serve(request.into_inner().context, totals).await
    }

    async fn kill_query(&self, request: Request<KillQueryRequest>) -> Result<Response<KillQueryResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            Ok(KillQueryResponse { killed: self.coordinator.kill_own_query(request.number) })
        })
        .await
    }

    async fn get_inventory(&self, request: Request<InventoryRequest>) -> Result<Response<InventoryResponse>, Status> {
        self.serve(request.into_inner().context, self.replicas.inventory()).await
    }

    async fn change_members(
        &self,
        request: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        // Where certificates say who calls.
        let caller = request.extensions().get::<Connection>().and_then(|by| by.identity.as_ref()?.disk());
        if let Some(caller) = caller.filter(|caller| !self.replicas.is_controller(*caller)) {
            let message = format!("only controllers may move replicas, and {caller} is not a controller");
            return Err(PublicError::new(Code::PermissionDenied, message).into());
        }
        let request = request.into_inner();
        self.serve(request.context, async {
            let peer = |voter: Voter| {
                let Voter { raft_id, node: name, peer_address: address } = voter;
                Peer { raft_id, name, address }
            };
            let voters: Vec<Peer> = request.voters.into_iter().map(peer).collect();
            let (group, epoch) = (GroupId(request.group), Epoch(request.epoch));
            Ok(ChangeMembersResponse { agreed: self.replicas.change_members(group, &voters, epoch).await? })
        })
        .await
    }

    async fn grant(&self, request: Request<GrantRequest>) -> Result<Response<GrantResponse>, Status> {
        let request = request.into_inner();
        self.serve(request.context, async {
            let first = self.replicas.grant(request.count).await?;
            Ok(GrantResponse { first: first.0 })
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
        assert_eq!((from("c", "life"), from("c", "")), (None, None), "older releases say less");
        assert!(from("other", "life").unwrap().starts_with("cluster id mismatch"));
        assert!(from("c", "other").unwrap().starts_with("incarnation mismatch"));
    }
}
