//! `ForwardService` on the peer port: serves the transaction calls that other nodes have received from clients.
//!
//! The forwarding node has authenticated the client, and keeps the audit log and the request metrics. It is trusted to
//! name the user, as it is trusted to write to shards. Permissions are checked here. A call is never forwarded twice.

use super::endpoint_wire::{MediaTypeOf, call_from_wire, invocation_from_wire};
use super::shard::wrong_cluster;
use super::transactions::{ExecuteStream, TransactionRpc};
use super::wire::{ForwardedFor, for_caller, invalid};
use crate::error::status;
use crate::limits::EARLY_COMMIT_SUMMARY_BYTES_MAX;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_access::{Call, Caller, EndpointCall, Need, Permissions, need};
use phoenixmldb_coordinator::RetryTransfer;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::internal::forward_service_server::ForwardService;
use phoenixmldb_proto::internal::{ForwardedError, ForwardedRequest, ForwardedResponse, PingRequest, PingResponse};
use phoenixmldb_proto::v1::{ExecuteResponse, TransactionExecuteRequest, TransactionExecuteResponse};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_types::idempotency::CommitResult;
use phoenixmldb_types::{Code, ShardId};
use prost::Message;
use std::sync::Arc;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

pub(crate) struct ForwardedRpc {
    cluster_id: String,
    local: TransactionRpc,
    media_type_of: MediaTypeOf,
}

/// The client's request, as if it had passed this node's gate.
fn client_request<T: Message + Default>(forwarded: &ForwardedRequest, call: &Call) -> Result<Request<T>, Status> {
    let mut request = Request::new(T::decode(forwarded.request.clone()).map_err(|error| invalid("request", error))?);
    if let Some(timeout) = forwarded.timeout.parse().ok().filter(|_| !forwarded.timeout.is_empty()) {
        request.metadata_mut().insert("grpc-timeout", timeout);
    }
    request.extensions_mut().insert(call.clone());
    request.extensions_mut().insert(ForwardedFor(forwarded.client_address.clone()));
    if let Some(result) = &forwarded.commit_result {
        request.extensions_mut().insert(CommitResult(result.to_vec()));
    }
    if let Some(retry) = &forwarded.retry {
        let reservation = ShardCommand::from_bytes(&retry.reservation).map_err(|error| invalid("retry", error))?;
        request.extensions_mut().insert(RetryTransfer { shard: ShardId(retry.shard), reservation });
    }
    Ok(request)
}

fn pack<T: Message>(result: Result<T, Status>, call: &Call) -> ForwardedResponse {
    let about = call.about.as_ref().and_then(|about| about.lock().ok());
    let audited_names = about.map(|names| names.clone()).unwrap_or_default();
    match result {
        Ok(response) => ForwardedResponse {
            response: response.encode_to_vec().into(),
            audited_names,
            ..ForwardedResponse::default()
        },
        Err(status) => {
            let error = ForwardedError {
                code: status.code().into(),
                message: status.message().to_owned(),
                details: status.details().to_vec().into(),
            };
            ForwardedResponse { error: Some(error), audited_names, ..ForwardedResponse::default() }
        }
    }
}

fn pack_unary<T: Message>(mut result: Result<Response<T>, Status>, call: &Call) -> ForwardedResponse {
    let stored = result.as_mut().ok().and_then(|response| response.extensions_mut().remove());
    ForwardedResponse {
        commit_result: stored.map(|CommitResult(result)| result.into()),
        ..pack(result.map(Response::into_inner), call)
    }
}

impl ForwardedRpc {
    pub(crate) fn new(cluster_id: String, local: TransactionRpc, media_type_of: MediaTypeOf) -> Self {
        Self { cluster_id, local, media_type_of }
    }

    /// Runs a query, and begins the commit if its result is empty. The sender's own call then gets the outcome, like any repeated
    /// commit. A result with items has to reach the sender first, which may refuse it.
    async fn execute_last(&self, request: Request<TransactionExecuteRequest>) -> Result<ExecuteStream, Status> {
        let coordinator = for_caller(&self.local.coordinator, &request)?;
        let txn = self.local.own_transaction(&request.get_ref().transaction_id)?;
        let deadline = Instant::now() + limit(&request);
        let mut has_items = false;
        let commit_at_end = move |response: &TransactionExecuteResponse| {
            has_items |= !response.items.is_empty();
            let result = ExecuteResponse { summary: response.summary.clone(), ..ExecuteResponse::default() };
            if result.summary.is_some() && !has_items && result.encoded_len() <= EARLY_COMMIT_SUMMARY_BYTES_MAX {
                coordinator.store_with_commit(txn, result.encode_to_vec());
                let coordinator = coordinator.clone();
                tokio::spawn(async move {
                    drop(coordinator.commit(txn, deadline.saturating_duration_since(Instant::now())).await)
                });
            }
        };
        Ok(self.local.execute(request).await?.inspect_ok(commit_at_end).boxed())
    }

    /// The client's call, with the rights that its user has on this node. Error: the request is for another cluster.
    fn admit(&self, forwarded: &ForwardedRequest) -> Result<Call, Status> {
        let map = self.local.coordinator.router().map().map_err(status)?;
        let context = forwarded.context.clone().unwrap_or_default();
        if let Some(message) = wrong_cluster(&context, &self.cluster_id, &map.incarnation) {
            return Err(PublicError::new(Code::WrongCluster, message).into());
        }
        let needed = match need(&format!("/phoenixmldb.v1.TransactionService/{}", forwarded.method)) {
            Need::Container(needed) => needed,
            Need::Login => Permissions::NONE,
            Need::Nobody | Need::Cluster(_) => return Err(Status::unimplemented("unknown transaction method")),
        };
        if map.access.is_open() {
            return Ok(Call { needed, ..Call::unrestricted() });
        }
        let endpoint = forwarded.endpoint.clone().map(call_from_wire);
        // The forwarding node can be a moment behind this one.
        let mut caller = if forwarded.user.is_none() && map.access.requires_login {
            let visitor = endpoint.as_ref().and_then(EndpointCall::visitor);
            visitor.ok_or_else(|| PublicError::new(Code::Unauthenticated, "the cluster requires authentication"))?
        } else {
            Arc::new(Caller::of(&map.access, forwarded.user.clone()))
        };
        if let Some(endpoint) = endpoint {
            let denied = || {
                PublicError::new(Code::PermissionDenied, format!("the grant {} has been revoked", endpoint.grant()))
                    .help("ask an administrator for it")
            };
            caller = endpoint.run_as(&map.access, caller).ok_or_else(denied)?;
        }
        Ok(Call { caller, needed, about: Some(Arc::default()) })
    }
}

#[phoenixmldb_types::boxed]
impl ForwardService for ForwardedRpc {
    type ExecuteStream = BoxStream<'static, Result<ForwardedResponse, Status>>;

    async fn call(&self, request: Request<ForwardedRequest>) -> Result<Response<ForwardedResponse>, Status> {
        let forwarded = request.get_ref();
        let call = &self.admit(forwarded)?;
        macro_rules! serve {
            ($handler:ident) => {
                pack_unary(Box::pin(self.local.$handler(client_request(forwarded, call)?)).await, call)
            };
        }
        Ok(Response::new(match forwarded.method.as_str() {
            "BeginTransaction" => serve!(begin),
            "TransactionGet" => serve!(get),
            "TransactionPut" => serve!(put),
            "TransactionSetMetadata" => serve!(set_metadata),
            "TransactionDelete" => serve!(delete),
            "CommitTransaction" => serve!(commit),
            "RollbackTransaction" => serve!(rollback),
            "GetTransaction" => serve!(show),
            _ => return Err(Status::unimplemented("unknown transaction method")),
        }))
    }

    async fn execute(&self, request: Request<ForwardedRequest>) -> Result<Response<Self::ExecuteStream>, Status> {
        let mut forwarded = ForwardedRequest { method: "TransactionExecute".to_owned(), ..request.into_inner() };
        let call = self.admit(&forwarded)?;
        let mut request = client_request(&forwarded, &call)?;
        if let Some((endpoint, invocation)) = forwarded.endpoint.take().zip(forwarded.invocation.take()) {
            request.extensions_mut().insert(Arc::new(call_from_wire(endpoint)));
            request.extensions_mut().insert(Arc::new(invocation_from_wire(invocation, self.media_type_of)?));
        }
        let executed = if forwarded.is_last_statement {
            Box::pin(self.execute_last(request)).await
        } else {
            self.local.execute(request).await
        };
        let (started, responses) = match executed {
            Ok(responses) => (Ok(()), responses),
            Err(error) => (Err(error), futures::stream::empty().boxed()),
        };
        let first = futures::stream::iter([pack(started, &call)]);
        Ok(Response::new(first.chain(responses.map(move |response| pack(response, &call))).map(Ok).boxed()))
    }

    async fn ping(&self, _: Request<PingRequest>) -> Result<Response<PingResponse>, Status> {
        Ok(Response::new(PingResponse {}))
    }
}
