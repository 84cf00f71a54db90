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

use super::endpoint_wire::{self, call_to_wire, invocation_to_wire};
use super::transaction_id::TransactionId;
use super::transactions::{ExecuteStream, TransactionRpc, with_result};
use super::wire::{for_caller, peer_address};
use crate::error::status;
use crate::metrics::counters::Method;
use crate::transport::{ForwardFailure, Forwarder};
use futures::StreamExt;
use phoenixmldb_access::{Call, EndpointCall};
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{ForwardedRequest, ForwardedResponse, RetryTransfer};
use phoenixmldb_proto::v1::transaction_service_server::TransactionService;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, BeginTransactionResponse, CommitTransactionRequest, CommitTransactionResponse,
    GetTransactionRequest, GetTransactionResponse, Isolation, ListTransactionsRequest, ListTransactionsResponse,
    RollbackTransactionRequest, RollbackTransactionResponse, TransactionDeleteRequest, TransactionDeleteResponse,
    TransactionExecuteRequest, TransactionGetRequest, TransactionGetResponse, TransactionPutRequest,
    TransactionPutResponse, TransactionSetMetadataRequest, TransactionSetMetadataResponse,
};
use phoenixmldb_types::idempotency::CommitResult;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Code, Feature, MapNode, TxnHandle};
use phoenixmldb_xquery::web::Invocation;
use prost::Message;
use std::sync::Arc;
use tonic::{Request, Response, Status};

type Answer<T> = Result<Response<T>, Status>;

pub(crate) struct ForwardingRpc {
    local: TransactionRpc,
    forwarder: Forwarder,
}

/// Which call follows a query.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AfterQuery {
    Anything,
    /// A coordinator on another node need not wait for it. If either call fails, the transaction may therefore have committed.
    Commit,
}

/// A transaction that another member of the cluster coordinates.
struct Remote {
    handle: TxnHandle,
    node: MapNode,
}

fn envelope<T: Message>(method: &str, request: &Request<T>, call: &Call) -> ForwardedRequest {
    let timeout = request.metadata().get("grpc-timeout").and_then(|value| value.to_str().ok());
    ForwardedRequest {
        context: None,
        method: method.to_owned(),
        request: request.get_ref().encode_to_vec().into(),
        user: call.caller.user.clone(),
        timeout: timeout.unwrap_or_default().to_owned(),
        client_address: peer_address(request),
        retry: request.extensions().get().cloned(),
        is_last_statement: false,
        commit_result: request.extensions().get().map(|CommitResult(result)| result.clone().into()),
        endpoint: request.extensions().get().map(|endpoint: &Arc<EndpointCall>| call_to_wire(endpoint)),
        invocation: None,
    }
}

/// The coordinator's response or error.
fn unpack<T: Message + Default>(response: ForwardedResponse, call: &Call) -> Result<T, Status> {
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

impl ForwardingRpc {
    pub(crate) fn new(local: TransactionRpc, forwarder: Forwarder) -> Self {
        Self { local, forwarder }
    }

    pub(super) const fn coordinator(&self) -> &Coordinator {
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

    /// The authenticated call. A request that has not passed the gate is never forwarded.
    fn call_of<T>(&self, request: &Request<T>) -> Result<Call, Status> {
        Ok(for_caller(&self.local.coordinator, request)?.call().clone())
    }

    /// The outer error means that the coordinator did not answer.
    async fn forward<T: Message, U: Message + Default>(
        &self,
        remote: &Remote,
        method: &str,
        request: &Request<T>,
    ) -> Result<Answer<U>, ForwardFailure> {
        let call = match self.call_of(request) {
            Ok(call) => call,
            Err(error) => return Ok(Err(error)),
        };
        let mut response = Box::pin(self.forwarder.call(&remote.node, envelope(method, request, &call))).await?;
        let stored = response.commit_result.take().map(Vec::from);
        Ok(unpack(response, &call).map(|message| with_result(message, stored)))
    }

    async fn forward_or_redirect<T: Message, U: Message + Default>(
        &self,
        remote: &Remote,
        method: &str,
        request: &Request<T>,
    ) -> Answer<U> {
        self.forward(remote, method, request).await.unwrap_or_else(|_| Err(self.redirect(remote)))
    }

    async fn forward_put(
        &self,
        remote: &Remote,
        request: &Request<TransactionPutRequest>,
    ) -> Answer<TransactionPutResponse> {
        // The request, and its copies in the envelope and in the send buffer.
        let _reservation = self.local.counters.reserve_put_memory(3 * request.get_ref().content.len() as u64)?;
        self.forward_or_redirect(remote, "TransactionPut", request).await
    }

    /// The leader to which a retry moves from this node, with what it has to know.
    fn transfer(&self, request: &Request<BeginTransactionRequest>) -> Option<(Remote, RetryTransfer)> {
        let BeginTransactionRequest { at_leader, retry_of, .. } = request.get_ref();
        let invocation = request.extensions().get::<Arc<Invocation>>();
        if !at_leader || retry_of.is_empty() || invocation.is_some_and(|it| !endpoint_wire::may_forward(it)) {
            return None;
        }
        let handle = TransactionId::parse(retry_of).ok()?.handle;
        let (node, transfer) = for_caller(&self.local.coordinator, request).ok()?.retry_transfer(handle)?;
        Some((
            Remote { handle, node },
            RetryTransfer { shard: transfer.shard.0, reservation: transfer.reservation.to_bytes().into() },
        ))
    }

    async fn begin(&self, mut request: Request<BeginTransactionRequest>) -> Answer<BeginTransactionResponse> {
        // A node of release 0.6.0 would default to snapshot isolation.
        if request.get_ref().isolation == i32::from(Isolation::Unspecified) {
            request.get_mut().set_isolation(Isolation::Serializable);
        }
        if let Some((leader, transfer)) = self.transfer(&request) {
            request.extensions_mut().insert(transfer);
            if let Ok(Ok(begun)) = self.forward(&leader, "BeginTransaction", &request).await {
                self.local.coordinator.forget_retry(leader.handle);
                return Ok(begun);
            }
        } else if let Some(remote) = self.remote(&request.get_ref().retry_of)
            && let Ok(Ok(begun)) = self.forward(&remote, "BeginTransaction", &request).await
        {
            return Ok(begun);
        }
        self.local.begin(request).await
    }

    pub(super) async fn execute_before(
        &self,
        request: Request<TransactionExecuteRequest>,
        after: AfterQuery,
    ) -> Answer<ExecuteStream> {
        // Counts the time until the stream starts. The rest depends on how fast the client reads.
        self.local.counters.observe(Method::Query, Box::pin(self.execute(request, after))).await
    }

    async fn execute(&self, request: Request<TransactionExecuteRequest>, after: AfterQuery) -> Answer<ExecuteStream> {
        let Some(remote) = self.remote(&request.get_ref().transaction_id) else {
            return self.local.execute(request).await.map(Response::new);
        };
        if request.get_ref().read_only && self.coordinator().require(Feature::ReadOnlyStatements).is_err() {
            Box::pin(self.local.reject_update(&request)).await?;
        }
        let call = self.call_of(&request)?;
        let redirect = self.redirect(&remote);
        let is_repeatable = request.get_ref().write_id.is_some() || planted::on(Bug::ForwardedUpdateIsRepeatable);
        let name = remote.node.name.clone();
        let failed = move |failure: ForwardFailure| match failure {
            ForwardFailure::Lost(reason) if !is_repeatable => {
                let message = format!("the query may have run on {name}, which coordinates the transaction: {reason}");
                PublicError::new(Code::OutcomeUnknown, message).help("roll back and retry the transaction").into()
            }
            ForwardFailure::Lost(_) | ForwardFailure::Unreachable => redirect.clone(),
        };
        let is_last_statement = after == AfterQuery::Commit;
        let invocation = request.extensions().get().map(|invocation: &Arc<Invocation>| invocation_to_wire(invocation));
        let envelope =
            ForwardedRequest { is_last_statement, invocation, ..envelope("TransactionExecute", &request, &call) };
        let mut responses = self.forwarder.execute(&remote.node, envelope).await.map_err(&failed)?;
        // The first message says whether the query has started, so that a rejection is not reported in the stream.
        let started = responses.next().await.unwrap_or_else(|| Err(ForwardFailure::Lost("no response".to_owned())));
        unpack::<()>(started.map_err(&failed)?, &call)?;
        Ok(Response::new(responses.map(move |response| unpack(response.map_err(&failed)?, &call)).boxed()))
    }

    async fn commit(&self, request: Request<CommitTransactionRequest>) -> Answer<CommitTransactionResponse> {
        let Some(remote) = self.remote(&request.get_ref().transaction_id) else {
            return self.local.commit(request).await;
        };
        let unsettled = match self.forward(&remote, "CommitTransaction", &request).await {
            Ok(answer) => return answer,
            Err(_) if planted::on(Bug::ForwardedCommitUnsettled) => return Err(aborted(&remote)),
            Err(ForwardFailure::Unreachable) => self.redirect(&remote),
            Err(ForwardFailure::Lost(reason)) => {
                let reason = format!("its coordinator {} did not respond: {reason}", remote.node.name);
                status(CoordinatorError::TransactionUnknown { txn: remote.handle, reason })
            }
        };
        let settle =
            request.map(|commit| GetTransactionRequest { transaction_id: commit.transaction_id, settle: true });
        match self.local.show(settle).await.ok().and_then(|settled| settled.into_inner().transaction) {
            Some(info) if info.state == "committed" => Ok(Response::new(CommitTransactionResponse {
                commit_timestamp: info.commit_timestamp,
                shards: info.shards.len() as u32,
                ..CommitTransactionResponse::default()
            })),
            Some(info) if info.state == "aborted" => Err(aborted(&remote)),
            Some(_) | None => Err(unsettled),
        }
    }

    async fn show(&self, request: Request<GetTransactionRequest>) -> Answer<GetTransactionResponse> {
        if let Some(remote) = self.remote(&request.get_ref().transaction_id)
            && let Ok(answer) = self.forward(&remote, "GetTransaction", &request).await
        {
            return answer;
        }
        self.local.show(request).await
    }
}

#[phoenixmldb_types::boxed]
impl TransactionService for ForwardingRpc {
    type TransactionExecuteStream = ExecuteStream;

    async fn begin_transaction(&self, request: Request<BeginTransactionRequest>) -> Answer<BeginTransactionResponse> {
        self.local.counters.observe(Method::Transaction, self.begin(request)).await
    }

    async fn transaction_get(&self, request: Request<TransactionGetRequest>) -> Answer<TransactionGetResponse> {
        let answer = async {
            match self.remote(&request.get_ref().transaction_id) {
                Some(remote) => self.forward_or_redirect(&remote, "TransactionGet", &request).await,
                None => self.local.get(request).await,
            }
        };
        self.local.counters.observe(Method::Get, answer).await
    }

    async fn transaction_put(&self, request: Request<TransactionPutRequest>) -> Answer<TransactionPutResponse> {
        let answer = async {
            match self.remote(&request.get_ref().transaction_id) {
                Some(remote) => self.forward_put(&remote, &request).await,
                None => self.local.put(request).await,
            }
        };
        self.local.counters.observe(Method::Put, answer).await
    }

    async fn transaction_set_metadata(
        &self,
        request: Request<TransactionSetMetadataRequest>,
    ) -> Answer<TransactionSetMetadataResponse> {
        let answer = async {
            match self.remote(&request.get_ref().transaction_id) {
                Some(remote) => self.forward_or_redirect(&remote, "TransactionSetMetadata", &request).await,
                None => self.local.set_metadata(request).await,
            }
        };
        self.local.counters.observe(Method::Put, answer).await
    }

    async fn transaction_delete(
        &self,
        request: Request<TransactionDeleteRequest>,
    ) -> Answer<TransactionDeleteResponse> {
        let answer = async {
            match self.remote(&request.get_ref().transaction_id) {
                Some(remote) => self.forward_or_redirect(&remote, "TransactionDelete", &request).await,
                None => self.local.delete(request).await,
            }
        };
        self.local.counters.observe(Method::Delete, answer).await
    }

    async fn rollback_transaction(
        &self,
        request: Request<RollbackTransactionRequest>,
    ) -> Answer<RollbackTransactionResponse> {
        let answer = async {
            match self.remote(&request.get_ref().transaction_id) {
                Some(remote) => self.forward_or_redirect(&remote, "RollbackTransaction", &request).await,
                None => self.local.rollback(request).await,
            }
        };
        self.local.counters.observe(Method::Transaction, answer).await
    }

    async fn transaction_execute(&self, request: Request<TransactionExecuteRequest>) -> Answer<ExecuteStream> {
        self.execute_before(request, AfterQuery::Anything).await
    }

    async fn commit_transaction(
        &self,
        request: Request<CommitTransactionRequest>,
    ) -> Answer<CommitTransactionResponse> {
        self.local.counters.observe(Method::Commit, self.commit(request)).await
    }

    async fn get_transaction(&self, request: Request<GetTransactionRequest>) -> Answer<GetTransactionResponse> {
        self.local.counters.observe(Method::Transaction, self.show(request)).await
    }

    async fn list_transactions(&self, request: Request<ListTransactionsRequest>) -> Answer<ListTransactionsResponse> {
        self.local.counters.observe(Method::Transaction, self.local.list(request)).await
    }
}
