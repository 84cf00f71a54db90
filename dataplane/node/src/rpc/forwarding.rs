//! `TransactionService` on the client port. A call for a transaction of another node is forwarded there, so clients
//! need no affinity behind a load balancer.
//!
//! | call | if that node is unreachable |
//! |---|---|
//! | `BeginTransaction` of a retry | it begins here, and keeps its place in the queues only if it has failed here |
//! | `GetTransaction` | the shards are asked |
//! | `CommitTransaction` | the transaction is settled on the shards: it has committed, or it is aborted now |
//! | `TransactionExecute` without a write id | `OUTCOME_UNKNOWN` if the call may have arrived |
//! | all others | `NOT_LEADER` with that node's address, which the client may be able to reach |

use super::context::RequestContext;
use super::endpoint_wire::{call_to_wire, invocation_to_wire};
use super::homes::Homes;
use super::transaction_id::TransactionId;
use super::transactions::{ExecuteStream, Recalled, TransactionRpc};
use crate::error::status;
use crate::metrics::counters::Method;
use crate::transport::{ForwardFailure, Forwarder};
use bytes::Bytes;
use futures::{StreamExt, TryFutureExt};
use phoenixmldb_access::Call;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{ForwardedRequest, ForwardedResponse, RetryTransfer};
use phoenixmldb_proto::local::Pending;
use phoenixmldb_proto::v1::transaction_service_server::TransactionService;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, BeginTransactionResponse, CommitTransactionRequest, CommitTransactionResponse,
    GetTransactionRequest, GetTransactionResponse, Isolation, ListTransactionsRequest, ListTransactionsResponse,
    RollbackTransactionRequest, RollbackTransactionResponse, TransactionDeleteRequest, TransactionDeleteResponse,
    TransactionExecuteRequest, TransactionGetRequest, TransactionGetResponse, TransactionPutRequest,
    TransactionPutResponse, TransactionSetMetadataRequest, TransactionSetMetadataResponse,
};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Code, Feature, MapNode, TxnHandle};
use prost::Message;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::{Request, Response, Status};
use xxhash_rust::xxh3::xxh3_128;

type Answer<T> = Result<Response<T>, Status>;

/// A method of the service.
#[derive(Clone, Copy)]
pub(super) struct TransactionMethod {
    name: &'static str,
    /// The gate admits and audits a call by its gRPC path.
    pub(super) path: &'static str,
    pub(super) counted_as: Method,
}

macro_rules! methods {
    ($($constant:ident: $name:literal, $counted_as:ident;)+) => {$(
        pub(super) const $constant: TransactionMethod = TransactionMethod {
            name: $name,
            path: concat!("/phoenixmldb.v1.TransactionService/", $name),
            counted_as: Method::$counted_as,
        };
    )+};
}

methods! {
    BEGIN: "BeginTransaction", Transaction;
    GET: "TransactionGet", Get;
    PUT: "TransactionPut", Put;
    SET_METADATA: "TransactionSetMetadata", Put;
    DELETE: "TransactionDelete", Delete;
    EXECUTE: "TransactionExecute", Query;
    COMMIT: "CommitTransaction", Commit;
    ROLLBACK: "RollbackTransaction", Transaction;
    SHOW: "GetTransaction", Transaction;
    LIST: "ListTransactions", Transaction;
}

pub(crate) struct ForwardingRpc {
    pub(super) local: TransactionRpc,
    pub(super) forwarder: Forwarder,
    pub(super) homes: Homes,
    sessions: AtomicU64,
}

/// A transaction that another member of the cluster coordinates.
struct Remote {
    handle: TxnHandle,
    node: MapNode,
}

pub(super) fn envelope(
    context: &RequestContext,
    method: TransactionMethod,
    request: &impl Message,
) -> ForwardedRequest {
    let token = context.coordinator.caller().token.as_deref().cloned().unwrap_or_default();
    ForwardedRequest {
        user_name: token.name,
        groups: Vec::from_iter(token.groups),
        method: method.name.to_owned(),
        request: request.encode_to_vec().into(),
        user: context.coordinator.user().map(str::to_owned),
        timeout: context.timeout.map(|timeout| format!("{}m", timeout.as_millis().max(1))).unwrap_or_default(),
        client_address: context.client_address(),
        endpoint: context.endpoint.as_deref().map(call_to_wire),
        ..ForwardedRequest::default()
    }
}

/// The coordinator's response or error.
pub(super) fn unpack<T: Message + Default>(response: ForwardedResponse, call: &Call) -> Result<T, Status> {
    response.audited_names.iter().for_each(|name| call.note(name));
    if let Some(error) = response.error {
        return Err(Status::with_details(error.code.into(), error.message, error.details));
    }
    T::decode(response.response).map_err(|error| {
        status(CoordinatorError::Internal { what: "decoding a forwarded response", reason: error.to_string() })
    })
}

fn aborted(remote: &Remote) -> Status {
    let reason = format!("its coordinator {} is unreachable", remote.node.name);
    status(CoordinatorError::TransactionAborted { txn: remote.handle, reason })
}

/// Defines the calls for one document. A row names the field that has the document's content, if there is one.
macro_rules! document_calls {
    ($($name:ident, $method:ident: $request:ty => $response:ty $(, $content:ident)?;)+) => {$(
        async fn $name(&self, context: RequestContext, request: $request) -> Result<$response, Status> {
            let Some(remote) = self.remote(&request.transaction_id) else {
                return self.local.call(&context, request).await;
            };
            // The content, and its replicas in the envelope and in the send buffer.
            $(let _reservation = self.local.counters.reserve_put_memory(3 * request.$content.len() as u64)?;)?
            let answer = self.forward(&context, &remote, envelope(&context, $method, &request)).await;
            Ok(answer.map_err(|_| self.redirect(&remote))??.0)
        }
    )+};
}

impl ForwardingRpc {
    pub(crate) fn new(local: TransactionRpc, forwarder: Forwarder) -> Self {
        Self { local, forwarder, homes: Homes::default(), sessions: AtomicU64::new(0) }
    }

    /// The session of a write ID that this node gives to a request.
    pub(super) fn new_session(&self) -> Bytes {
        let number = self.sessions.fetch_add(1, Ordering::Relaxed);
        let name = format!("{} {} {number}", self.forwarder.own, self.local.clock.wall_ms());
        xxh3_128(name.as_bytes()).to_be_bytes().to_vec().into()
    }

    pub(super) fn coordinator(&self) -> &Coordinator {
        &self.local.coordinator
    }

    /// `None` if this node has to answer, which includes malformed ids and those of removed nodes.
    fn remote(&self, transaction_id: &str) -> Option<Remote> {
        let id = TransactionId::parse(transaction_id).ok()?;
        let router = self.local.coordinator.router();
        let name = id.node.filter(|node| node != router.own())?;
        Some(Remote { handle: id.handle, node: router.map().ok()?.node(&name)?.clone() })
    }

    fn redirect(&self, remote: &Remote) -> Status {
        self.local.elsewhere(remote.handle, &remote.node.name)
    }

    /// The outer error means that the coordinator did not answer.
    async fn forward<U: Message + Default>(
        &self,
        context: &RequestContext,
        remote: &Remote,
        request: ForwardedRequest,
    ) -> Result<Recalled<U>, ForwardFailure> {
        let mut response = Box::pin(self.forwarder.call(&remote.node, request)).await?;
        let result = response.commit_result.take().map(Vec::from);
        Ok(unpack(response, context.coordinator.call()).map(|message| (message, result)))
    }

    /// The leader to which a retry moves from this node, with what it has to know.
    fn transfer(context: &RequestContext, request: &BeginTransactionRequest) -> Option<(Remote, RetryTransfer)> {
        if !request.at_leader || request.retry_of.is_empty() {
            return None;
        }
        let handle = TransactionId::parse(&request.retry_of).ok()?.handle;
        let (node, transfer) = context.coordinator.retry_transfer(handle)?;
        let transfer = RetryTransfer { shard: transfer.shard.0, reservation: transfer.reservation.to_bytes().into() };
        Some((Remote { handle, node }, transfer))
    }

    async fn begin(
        &self,
        context: RequestContext,
        mut request: BeginTransactionRequest,
    ) -> Recalled<BeginTransactionResponse> {
        // A node of release 0.6.0 would default to snapshot isolation.
        if request.isolation == i32::from(Isolation::Unspecified) {
            request.set_isolation(Isolation::Serializable);
        }
        if let Some((leader, transfer)) = Self::transfer(&context, &request) {
            let begin = ForwardedRequest { retry: Some(transfer), ..envelope(&context, BEGIN, &request) };
            if let Ok(Ok(begun)) = self.forward(&context, &leader, begin).await {
                self.local.coordinator.forget_retry(leader.handle);
                return Ok(begun);
            }
        } else if let Some(remote) = self.remote(&request.retry_of)
            && let Ok(Ok(begun)) = self.forward(&context, &remote, envelope(&context, BEGIN, &request)).await
        {
            return Ok(begun);
        }
        self.local.begin(&context, request, None).await
    }

    document_calls! {
        get, GET: TransactionGetRequest => TransactionGetResponse;
        put, PUT: TransactionPutRequest => TransactionPutResponse, content;
        set_metadata, SET_METADATA: TransactionSetMetadataRequest => TransactionSetMetadataResponse;
        delete, DELETE: TransactionDeleteRequest => TransactionDeleteResponse;
    }

    async fn execute(
        &self,
        context: RequestContext,
        request: TransactionExecuteRequest,
    ) -> Result<ExecuteStream, Status> {
        let Some(remote) = self.remote(&request.transaction_id) else {
            return self.local.query(context, request).await;
        };
        if request.read_only && self.coordinator().require(Feature::ReadOnlyStatements).is_err() {
            Box::pin(self.local.reject_update(&context, request.clone())).await?;
        }
        let call = context.coordinator.call().clone();
        let redirect = self.redirect(&remote);
        let is_repeatable = request.write_id.is_some() || planted::on(Bug::ForwardedUpdateIsRepeatable);
        let name = remote.node.name.clone();
        let failed = move |failure: ForwardFailure| match failure {
            ForwardFailure::Lost(reason) if !is_repeatable => {
                let message = format!("the query may have run on {name}, which coordinates the transaction: {reason}");
                PublicError::new(Code::OutcomeUnknown, message).help("roll back and retry the transaction").into()
            }
            ForwardFailure::Lost(_) | ForwardFailure::Unreachable => redirect.clone(),
        };
        let invocation = context.invocation.as_deref().map(invocation_to_wire);
        let envelope = ForwardedRequest { invocation, ..envelope(&context, EXECUTE, &request) };
        let mut responses = self.forwarder.execute(&remote.node, envelope).await.map_err(&failed)?;
        // The first message says whether the query has started, so that a rejection is not reported in the stream.
        let started = responses.next().await.unwrap_or_else(|| Err(ForwardFailure::Lost("no response".to_owned())));
        unpack::<()>(started.map_err(&failed)?, &call)?;
        Ok(responses.map(move |response| unpack(response.map_err(&failed)?, &call)).boxed())
    }

    async fn commit(&self, context: RequestContext, transaction_id: String) -> Recalled<CommitTransactionResponse> {
        let Some(remote) = self.remote(&transaction_id) else {
            return self.local.commit(&context, &transaction_id, None).await;
        };
        let request = CommitTransactionRequest { transaction_id };
        let commit = envelope(&context, COMMIT, &request);
        let unsettled = match self.forward(&context, &remote, commit).await {
            Ok(answer) => return answer,
            Err(_) if planted::on(Bug::ForwardedCommitUnsettled) => return Err(aborted(&remote)),
            Err(ForwardFailure::Unreachable) => self.redirect(&remote),
            Err(ForwardFailure::Lost(reason)) => {
                let reason = format!("its coordinator {} did not respond: {reason}", remote.node.name);
                status(CoordinatorError::TransactionUnknown { txn: remote.handle, reason })
            }
        };
        let settle = GetTransactionRequest { transaction_id: request.transaction_id, settle: true };
        match self.local.show(&context, settle).await.ok().and_then(|settled| settled.transaction) {
            Some(info) if info.state == "committed" => {
                let (commit_timestamp, shards) = (info.commit_timestamp, info.shards.len() as u32);
                Ok((CommitTransactionResponse { commit_timestamp, shards, ..Default::default() }, None))
            }
            Some(info) if info.state == "aborted" => Err(aborted(&remote)),
            Some(_) | None => Err(unsettled),
        }
    }

    async fn rollback(&self, context: RequestContext, id: String) -> Recalled<RollbackTransactionResponse> {
        let Some(remote) = self.remote(&id) else { return self.local.rollback(&context, &id).await };
        let rollback = envelope(&context, ROLLBACK, &RollbackTransactionRequest { transaction_id: id });
        self.forward(&context, &remote, rollback).await.map_err(|_| self.redirect(&remote))?
    }

    async fn show(
        &self,
        context: RequestContext,
        request: GetTransactionRequest,
    ) -> Result<GetTransactionResponse, Status> {
        if let Some(remote) = self.remote(&request.transaction_id)
            && let Ok(answer) = self.forward(&context, &remote, envelope(&context, SHOW, &request)).await
        {
            return Ok(answer?.0);
        }
        self.local.show(&context, request).await
    }

    /// Serves a call on the client port.
    async fn serve<T: Send, U, F: Future<Output = Result<U, Status>> + Send>(
        &self,
        method: TransactionMethod,
        request: Request<T>,
        work: impl FnOnce(RequestContext, T) -> F + Send,
    ) -> Answer<U> {
        let context = RequestContext::of(self.coordinator(), &request);
        // The time of a query ends when its stream starts, because the rest depends on the reader.
        let work: Pending<'_, _> = Box::pin(async { work(context?, request.into_inner()).await.map(Response::new) });
        self.local.counters.observe(method.counted_as, work).await
    }
}

#[phoenixmldb_types::boxed]
impl TransactionService for ForwardingRpc {
    type TransactionExecuteStream = ExecuteStream;

    async fn begin_transaction(&self, request: Request<BeginTransactionRequest>) -> Answer<BeginTransactionResponse> {
        self.serve(BEGIN, request, |context, begin| self.begin(context, begin).map_ok(|it| it.0)).await
    }

    async fn transaction_get(&self, request: Request<TransactionGetRequest>) -> Answer<TransactionGetResponse> {
        self.serve(GET, request, |context, get| self.get(context, get)).await
    }

    async fn transaction_put(&self, request: Request<TransactionPutRequest>) -> Answer<TransactionPutResponse> {
        self.serve(PUT, request, |context, put| self.put(context, put)).await
    }

    async fn transaction_set_metadata(
        &self,
        request: Request<TransactionSetMetadataRequest>,
    ) -> Answer<TransactionSetMetadataResponse> {
        self.serve(SET_METADATA, request, |context, set| self.set_metadata(context, set)).await
    }

    async fn transaction_delete(
        &self,
        request: Request<TransactionDeleteRequest>,
    ) -> Answer<TransactionDeleteResponse> {
        self.serve(DELETE, request, |context, delete| self.delete(context, delete)).await
    }

    async fn transaction_execute(&self, request: Request<TransactionExecuteRequest>) -> Answer<ExecuteStream> {
        self.serve(EXECUTE, request, |context, query| self.execute(context, query)).await
    }

    async fn commit_transaction(
        &self,
        request: Request<CommitTransactionRequest>,
    ) -> Answer<CommitTransactionResponse> {
        let request = request.map(|commit| commit.transaction_id);
        self.serve(COMMIT, request, |context, id| self.commit(context, id).map_ok(|it| it.0)).await
    }

    async fn rollback_transaction(
        &self,
        request: Request<RollbackTransactionRequest>,
    ) -> Answer<RollbackTransactionResponse> {
        let request = request.map(|rollback| rollback.transaction_id);
        self.serve(ROLLBACK, request, |context, id| self.rollback(context, id).map_ok(|it| it.0)).await
    }

    async fn get_transaction(&self, request: Request<GetTransactionRequest>) -> Answer<GetTransactionResponse> {
        self.serve(SHOW, request, |context, show| self.show(context, show)).await
    }

    async fn list_transactions(&self, request: Request<ListTransactionsRequest>) -> Answer<ListTransactionsResponse> {
        self.serve(LIST, request, |context, list| self.local.list(context, list.stuck)).await
    }
}
