//! `ForwardService` on the peer port: serves the transaction calls that other nodes have received from clients.
//!
//! The forwarding node has authenticated the client, and keeps the audit log and the request metrics. It is trusted to
//! name the user, as it is trusted to write to shards. Permissions are checked here. A call is never forwarded twice.

use super::context::RequestContext;
use super::endpoint_wire::{MediaTypeOf, call_from_wire, invocation_from_wire};
use super::shard::wrong_cluster;
use super::transaction_id::TransactionId;
use super::transactions::{Recalled, TransactionRpc};
use super::wire::invalid;
use crate::error::status;
use futures::StreamExt;
use futures::stream::BoxStream;
use phoenixmldb_access::{Call, Caller, EndpointCall, Need, Permissions, need};
use phoenixmldb_coordinator::Coordinator;
use phoenixmldb_coordinator::RetryTransfer;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::deadline::limit_of;
use phoenixmldb_proto::internal::forward_service_server::ForwardService;
use phoenixmldb_proto::internal::{ForwardedError, ForwardedRequest, ForwardedResponse, PingRequest, PingResponse};
use phoenixmldb_proto::v1;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_types::{Code, ShardId};
use prost::Message;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct ForwardedRpc {
    cluster_id: String,
    local: TransactionRpc,
    media_type_of: MediaTypeOf,
}

fn decode<T: Message + Default>(forwarded: &ForwardedRequest) -> Result<T, Status> {
    T::decode(forwarded.request.clone()).map_err(|error| invalid("request", error))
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

fn pack_recalled<T: Message>(mut answer: Recalled<T>, call: &Call) -> ForwardedResponse {
    let commit_result = answer.as_mut().ok().and_then(|(_, result)| result.take()).map(Into::into);
    ForwardedResponse { commit_result, ..pack(answer.map(|(response, _)| response), call) }
}

impl ForwardedRpc {
    pub(crate) fn new(cluster_id: String, local: TransactionRpc, media_type_of: MediaTypeOf) -> Self {
        Self { cluster_id, local, media_type_of }
    }

    /// The context of the client's request, as if it had passed this node's gate.
    fn context(&self, forwarded: &mut ForwardedRequest) -> Result<RequestContext, Status> {
        let coordinator = Coordinator::for_call(&self.local.coordinator, &self.admit(forwarded)?);
        let timeout = (!forwarded.timeout.is_empty()).then(|| limit_of(&forwarded.timeout));
        let client = forwarded.client_address.parse().ok();
        let mut context = RequestContext { coordinator, timeout, client, endpoint: None, invocation: None };
        if let Some((endpoint, invocation)) = forwarded.endpoint.take().zip(forwarded.invocation.take()) {
            context.endpoint = Some(Arc::new(call_from_wire(endpoint)));
            context.invocation = Some(Arc::new(invocation_from_wire(invocation, self.media_type_of)?));
        }
        Ok(context)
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
            let groups = forwarded.groups.iter().cloned().collect();
            let token = phoenixmldb_access::Token { name: forwarded.user_name.clone(), groups, ends_ms: None };
            Arc::new(Caller::with_token(&map.access, forwarded.user.clone(), token))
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
        let mut forwarded = request.into_inner();
        let context = &self.context(&mut forwarded)?;
        let forwarded = &forwarded;
        let (local, call) = (&self.local, context.coordinator.call());
        Ok(Response::new(match forwarded.method.as_str() {
            "BeginTransaction" => {
                let begin: v1::BeginTransactionRequest = decode(forwarded)?;
                if let Some(retry) = &forwarded.retry {
                    let reservation =
                        ShardCommand::from_bytes(&retry.reservation).map_err(|it| invalid("retry", it))?;
                    let transfer = RetryTransfer { shard: ShardId(retry.shard), reservation };
                    context.coordinator.adopt_retry(TransactionId::parse(&begin.retry_of)?.handle, transfer);
                }
                pack_recalled(Box::pin(local.begin(context, begin, None)).await, call)
            }
            "TransactionGet" => {
                pack(Box::pin(local.call(context, decode::<v1::TransactionGetRequest>(forwarded)?)).await, call)
            }
            "TransactionPut" => {
                pack(Box::pin(local.call(context, decode::<v1::TransactionPutRequest>(forwarded)?)).await, call)
            }
            "TransactionSetMetadata" => {
                pack(Box::pin(local.call(context, decode::<v1::TransactionSetMetadataRequest>(forwarded)?)).await, call)
            }
            "TransactionDelete" => {
                pack(Box::pin(local.call(context, decode::<v1::TransactionDeleteRequest>(forwarded)?)).await, call)
            }
            "TransactionExecute" if let Some(update) = forwarded.update.clone() => {
                pack(Box::pin(local.run_forwarded(context.clone(), decode(forwarded)?, update)).await, call)
            }
            "CommitTransaction" => {
                let v1::CommitTransactionRequest { transaction_id } = decode(forwarded)?;
                let result = forwarded.commit_result.clone().map(Vec::from);
                pack_recalled(local.commit(context, &transaction_id, result).await, call)
            }
            "RollbackTransaction" => {
                let v1::RollbackTransactionRequest { transaction_id } = decode(forwarded)?;
                pack_recalled(local.rollback(context, &transaction_id).await, call)
            }
            "GetTransaction" => pack(Box::pin(local.show(context, decode(forwarded)?)).await, call),
            _ => return Err(Status::unimplemented("unknown transaction method")),
        }))
    }

    async fn execute(&self, request: Request<ForwardedRequest>) -> Result<Response<Self::ExecuteStream>, Status> {
        let mut forwarded = ForwardedRequest { method: "TransactionExecute".to_owned(), ..request.into_inner() };
        let context = self.context(&mut forwarded)?;
        let call = context.coordinator.call().clone();
        let executed = self.local.query(context, decode(&forwarded)?).await;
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
