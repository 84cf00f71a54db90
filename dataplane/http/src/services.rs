//! In-process clients of the node's gRPC services.

use crate::json_doubles;
use axum::Router;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Request, header};
use phoenixmldb_access::EndpointCall;
use phoenixmldb_proto::admin::access_service_client::AccessServiceClient;
use phoenixmldb_proto::admin::cluster_service_client::ClusterServiceClient;
use phoenixmldb_proto::admin::{WhoAmIRequest, WhoAmIResponse};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::change_service_client::ChangeServiceClient;
use phoenixmldb_proto::v1::container_service_client::ContainerServiceClient;
use phoenixmldb_proto::v1::deletion_service_client::DeletionServiceClient;
use phoenixmldb_proto::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_proto::v1::index_service_client::IndexServiceClient;
use phoenixmldb_proto::v1::query_service_client::QueryServiceClient;
use phoenixmldb_proto::v1::rule_service_client::RuleServiceClient;
use phoenixmldb_proto::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_proto::v1::{CompileRequest, CompileResponse, Variable};
use phoenixmldb_types::Connection;
use phoenixmldb_types::idempotency::IdempotencyKey;
use phoenixmldb_xquery::web::Invocation;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::server::TcpConnectInfo;
use tower::Service;

/// A transport that passes each call to a router, with the identity and the timeout of one HTTP request.
#[derive(Clone)]
pub(crate) struct Services {
    router: Router,
    authorization: Option<HeaderValue>,
    connection: Option<Connection>,
    timeout: Option<Duration>,
    idempotency_key: Option<IdempotencyKey>,
    endpoint: Option<Arc<EndpointCall>>,
    invocation: Option<Arc<Invocation>>,
    has_json_doubles: bool,
}

impl Services {
    pub(crate) fn for_caller(router: Router, head: &Parts, timeout: Option<Duration>) -> Self {
        let authorization = head.headers.get(header::AUTHORIZATION).cloned();
        let key = || IdempotencyKey { arrived: Instant::now().into_std(), is_bulk_load: false };
        let idempotency_key = head.headers.contains_key("Idempotency-Key").then(key);
        let connection = head.extensions.get().cloned();
        Self { authorization, connection, timeout, idempotency_key, ..Self::internal(router) }
    }

    /// For the caller of a gRPC method.
    pub(crate) fn for_call<T>(router: Router, request: &tonic::Request<T>) -> Self {
        let login = request.metadata().get(header::AUTHORIZATION.as_str());
        let authorization = login.and_then(|login| HeaderValue::from_bytes(login.as_encoded_bytes()).ok());
        let timeout = Some(phoenixmldb_proto::deadline::limit(request));
        Self { authorization, connection: request.extensions().get().cloned(), timeout, ..Self::internal(router) }
    }

    pub(crate) fn internal(router: Router) -> Self {
        Self {
            router,
            authorization: None,
            connection: None,
            timeout: None,
            idempotency_key: None,
            endpoint: None,
            invocation: None,
            has_json_doubles: false,
        }
    }

    /// The gate admits the caller by the rules of the endpoint, and gives the calls its rights.
    pub(crate) fn for_endpoint(&self, endpoint: &Arc<EndpointCall>) -> Self {
        Self { endpoint: Some(endpoint.clone()), ..self.clone() }
    }

    /// Whether another node can serve the calls. The rights and the request of an endpoint are not forwarded.
    pub(crate) const fn may_forward(&self) -> bool {
        self.endpoint.is_none() && self.invocation.is_none()
    }

    pub(crate) fn with_invocation(self, invocation: Arc<Invocation>) -> Self {
        Self { invocation: Some(invocation), ..self }
    }

    /// Makes [`Self::variables`] pass JSON numbers as doubles.
    pub(crate) fn with_json_doubles(self) -> Self {
        Self { has_json_doubles: true, ..self }
    }

    /// The variables as a query gets them. A retry is compared by those that the client has sent.
    pub(crate) fn variables(&self, sent: Vec<Variable>) -> Vec<Variable> {
        if self.has_json_doubles { json_doubles::convert(sent) } else { sent }
    }

    /// Whether the client has used TLS, to this node or to a trusted proxy.
    pub(crate) fn is_tls(&self) -> bool {
        self.connection.as_ref().is_some_and(|it| it.forwarded.map_or(it.is_tls, |forwarded| forwarded.is_tls))
    }

    pub(crate) fn client_address(&self) -> Option<std::net::IpAddr> {
        let connection = self.connection.as_ref()?;
        connection.forwarded.map_or(Some(connection.remote.ip()), |forwarded| forwarded.client)
    }

    /// The timeout that the client asked for.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self.clone() }
    }

    pub(crate) fn for_bulk_load(&self) -> Self {
        let idempotency_key = self.idempotency_key.map(|key| IdempotencyKey { is_bulk_load: true, ..key });
        Self { idempotency_key, ..self.clone() }
    }

    pub(crate) fn changes(&self) -> ChangeServiceClient<Self> {
        ChangeServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn containers(&self) -> ContainerServiceClient<Self> {
        ContainerServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn deletions(&self) -> DeletionServiceClient<Self> {
        DeletionServiceClient::new(self.clone())
    }

    pub(crate) fn documents(&self) -> DocumentServiceClient<Self> {
        DocumentServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn rules(&self) -> RuleServiceClient<Self> {
        RuleServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn indexes(&self) -> IndexServiceClient<Self> {
        IndexServiceClient::new(self.clone())
    }

    pub(crate) fn queries(&self) -> QueryServiceClient<Self> {
        QueryServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn transactions(&self) -> TransactionServiceClient<Self> {
        TransactionServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn cluster(&self) -> ClusterServiceClient<Self> {
        ClusterServiceClient::new(self.clone()).max_decoding_message_size(usize::MAX)
    }

    /// Fails if the cluster does not admit the caller.
    pub(crate) async fn authenticate(&self) -> Result<WhoAmIResponse, Problem> {
        Ok(AccessServiceClient::new(self.clone()).who_am_i(WhoAmIRequest {}).await?.into_inner())
    }

    pub(crate) async fn compile(&self, module: &str) -> Result<CompileResponse, Problem> {
        Ok(self.queries().compile(CompileRequest { module: module.to_owned() }).await?.into_inner())
    }
}

impl Service<Request<tonic::body::Body>> for Services {
    type Response = axum::response::Response;
    type Error = Infallible;
    type Future = axum::routing::future::RouteFuture<Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<tonic::body::Body>) -> Self::Future {
        if let Some(authorization) = &self.authorization {
            request.headers_mut().insert(header::AUTHORIZATION, authorization.clone());
        }
        if let Some(timeout) = self.timeout {
            let value = HeaderValue::try_from(format!("{}m", timeout.as_millis().max(1)));
            request.headers_mut().insert("grpc-timeout", value.expect("digits are a valid header value"));
        }
        if let Some(connection) = &self.connection {
            request
                .extensions_mut()
                .insert(TcpConnectInfo { local_addr: None, remote_addr: Some(connection.client()) });
            request.extensions_mut().insert(connection.clone());
        }
        if let Some(key) = self.idempotency_key {
            request.extensions_mut().insert(key);
        }
        if let Some(endpoint) = &self.endpoint {
            request.extensions_mut().insert(endpoint.clone());
        }
        if let Some(invocation) = &self.invocation {
            request.extensions_mut().insert(invocation.clone());
        }
        self.router.call(request)
    }
}
