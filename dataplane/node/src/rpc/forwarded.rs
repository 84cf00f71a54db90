//! `ForwardService` on the peer port: serves the transaction calls that other nodes have received from clients.
//!
//! The forwarding node has authenticated the client, and keeps the audit log and the request metrics. It is trusted to
//! name the user, as it is trusted to write to shards. Permissions are checked here. A call is never forwarded twice.

use super::shard::wrong_cluster;
use super::transactions::TransactionRpc;
use super::wire::{ForwardedFor, invalid};
use crate::error::status;
use futures::StreamExt;
use futures::stream::BoxStream;
use phoenixmldb_access::{Call, Caller, Need, Permissions, need};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::forward_service_server::ForwardService;
use phoenixmldb_proto::internal::{ForwardedError, ForwardedRequest, ForwardedResponse, PingRequest, PingResponse};
use phoenixmldb_types::Code;
use prost::Message;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct ForwardedRpc {
    cluster_id: String,
    local: TransactionRpc,
}

/// The client's request, as if it had passed this node's gate.
fn client_request<T: Message + Default>(forwarded: &ForwardedRequest, call: &Call) -> Result<Request<T>, Status> {
    let mut request = Request::new(T::decode(forwarded.request.clone()).map_err(|error| invalid("request", error))?);
    if let Some(timeout) = forwarded.timeout.parse().ok().filter(|_| !forwarded.timeout.is_empty()) {
        request.metadata_mut().insert("grpc-timeout", timeout);
    }
    request.extensions_mut().insert(call.clone());
    request.extensions_mut().insert(ForwardedFor(forwarded.client_address.clone()));
    Ok(request)
}

fn pack<T: Message>(result: Result<T, Status>, call: &Call) -> ForwardedResponse {
    let about = call.about.as_ref().and_then(|about| about.lock().ok());
    let audited_names = about.map(|names| names.clone()).unwrap_or_default();
    match result {
        Ok(response) => ForwardedResponse { response: response.encode_to_vec().into(), error: None, audited_names },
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

impl ForwardedRpc {
    pub(crate) fn new(cluster_id: String, local: TransactionRpc) -> Self {
        Self { cluster_id, local }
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
        // The forwarding node can be a moment behind this one.
        if forwarded.user.is_none() && map.access.requires_login {
            return Err(PublicError::new(Code::Unauthenticated, "the cluster requires authentication").into());
        }
        let caller = Arc::new(Caller::of(&map.access, forwarded.user.clone()));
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
                pack(
                    Box::pin(self.local.$handler(client_request(forwarded, call)?)).await.map(Response::into_inner),
                    call,
                )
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
        let forwarded = ForwardedRequest { method: "TransactionExecute".to_owned(), ..request.into_inner() };
        let call = self.admit(&forwarded)?;
        let (started, responses) = match self.local.execute(client_request(&forwarded, &call)?).await {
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
