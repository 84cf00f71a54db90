//! Calls the services of this node for one HTTP request. Each call passes the gate, as that of a gRPC client does.

use crate::metrics_history::MetricsHistory;
use axum::http::request::Parts;
use axum::http::{HeaderValue, header};
use futures::{Stream, StreamExt};
use phoenixmldb_access::{Call, EndpointCall};
use phoenixmldb_proto::admin::access_service_server::AccessService;
use phoenixmldb_proto::local::{
    AdminServices, Admission, AdmittedMessages, Answer, Caller, Committed, DataServices, Gate, Messages, Pending,
    Script, answered,
};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::{admin, v1};
use phoenixmldb_types::idempotency::IdempotencyKey;
use phoenixmldb_types::{Code, Connection};
use phoenixmldb_xquery::web::Invocation;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Extensions, Request, Response, Status};

/// What the HTTP API is built on.
pub struct Backend {
    pub data: DataServices,
    pub access: Arc<dyn AccessService>,
    pub admin: Arc<dyn AdminServices>,
    /// Absent in the simulation, where nobody logs in.
    pub gate: Option<Arc<dyn Gate>>,
    pub metrics_history: Arc<MetricsHistory>,
}

/// The services, with the identity and the timeout of one HTTP request.
#[derive(Clone)]
pub(crate) struct Services {
    backend: Arc<Backend>,
    /// The calls have all permissions, and are not audited.
    is_internal: bool,
    authorization: Option<HeaderValue>,
    connection: Option<Connection>,
    timeout: Option<Duration>,
    idempotency_key: Option<IdempotencyKey>,
    endpoint: Option<Arc<EndpointCall>>,
    invocation: Option<Arc<Invocation>>,
}

/// A call that passes no gate.
struct Unguarded;

impl Admission for Unguarded {
    fn revocation(&self) -> Option<Status> {
        None
    }

    fn answered(&self, error: Option<Status>) -> Pending<'_, Option<Status>> {
        Box::pin(std::future::ready(error))
    }

    fn ended(&self, _: Option<Code>) {}
}

impl Services {
    pub(crate) fn for_caller(backend: Arc<Backend>, head: &Parts, timeout: Option<Duration>) -> Self {
        let authorization = head.headers.get(header::AUTHORIZATION).cloned();
        let key = || IdempotencyKey { arrived: Instant::now().into_std(), is_bulk_load: false };
        let idempotency_key = head.headers.contains_key("Idempotency-Key").then(key);
        let connection = head.extensions.get().cloned();
        Self { is_internal: false, authorization, connection, timeout, idempotency_key, ..Self::internal(backend) }
    }

    /// For the caller of a gRPC method.
    pub(crate) fn for_call<T>(backend: Arc<Backend>, request: &Request<T>) -> Self {
        let login = request.metadata().get(header::AUTHORIZATION.as_str());
        let authorization = login.and_then(|login| HeaderValue::from_bytes(login.as_encoded_bytes()).ok());
        let timeout = Some(phoenixmldb_proto::deadline::limit(request));
        let connection = request.extensions().get().cloned();
        Self { is_internal: false, authorization, connection, timeout, ..Self::internal(backend) }
    }

    /// For the code and the files of applications, which callers may use without being allowed to read them.
    pub(crate) fn internal(backend: Arc<Backend>) -> Self {
        Self {
            backend,
            is_internal: true,
            authorization: None,
            connection: None,
            timeout: None,
            idempotency_key: None,
            endpoint: None,
            invocation: None,
        }
    }

    /// The gate admits the caller by the rules of the endpoint, and gives the calls its rights.
    pub(crate) fn for_endpoint(&self, endpoint: &Arc<EndpointCall>) -> Self {
        Self { endpoint: Some(endpoint.clone()), ..self.clone() }
    }

    pub(crate) fn with_invocation(self, invocation: Arc<Invocation>) -> Self {
        Self { invocation: Some(invocation), ..self }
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

    /// Gives a request what a gRPC call would have, and has the gate admit it.
    async fn admit<T>(&self, path: &'static str, request: &mut Request<T>) -> Result<Arc<dyn Admission>, Status> {
        if let Some(timeout) = self.timeout {
            let value = format!("{}m", timeout.as_millis().max(1)).parse();
            request.metadata_mut().insert("grpc-timeout", value.expect("digits are a valid header value"));
        }
        Caller::admit(self, path, request.extensions_mut()).await
    }

    pub(crate) fn run(&self, script: Script) -> Pending<'static, Result<Committed, Problem>> {
        self.backend.data.transactions.clone().run(Arc::new(self.clone()), script)
    }

    pub(crate) async fn revision(&self, containers: &[&str], limit: Duration) -> Option<u64> {
        self.backend.data.containers.revision(containers, limit).await
    }

    async fn unary<'a, T, U>(
        &'a self,
        path: &'static str,
        mut request: Request<T>,
        call: impl FnOnce(Request<T>) -> Pending<'a, Result<Response<U>, Status>>,
    ) -> Result<Response<U>, Status> {
        let admission = self.admit(path, &mut request).await?;
        answered(&*admission, call(request).await).await
    }

    async fn streaming<'a, T, U>(
        &'a self,
        path: &'static str,
        mut request: Request<T>,
        call: impl FnOnce(Request<T>) -> Pending<'a, Result<Response<Messages<U>>, Status>>,
    ) -> Result<Response<AdmittedMessages<U>>, Status> {
        let admission = self.admit(path, &mut request).await?;
        let response = answered(&*admission, call(request).await).await?;
        Ok(response.map(|messages| AdmittedMessages::new(messages, admission)))
    }

    /// The service checks the caller's permissions before it asks for the second piece.
    pub(crate) async fn put_document_stream(
        &self,
        pieces: impl Stream<Item = v1::PutDocumentPiece> + Send + 'static,
    ) -> Result<Response<v1::PutDocumentResponse>, Status> {
        let mut request = Request::new(());
        let admission = self.admit("/phoenixmldb.v1.DocumentService/PutDocumentStream", &mut request).await?;
        let checking = admission.clone();
        let pieces = pieces.map(move |piece| checking.revocation().map_or(Ok(piece), Err)).boxed();
        answered(&*admission, self.backend.data.documents.put_pieces(request.map(|()| pieces)).await).await
    }

    /// Fails if the cluster does not admit the caller.
    pub(crate) async fn authenticate(&self) -> Result<admin::WhoAmIResponse, Problem> {
        let request = Request::new(admin::WhoAmIRequest {});
        let call = |request| self.backend.access.who_am_i(request);
        Ok(self.unary("/phoenixmldb.admin.v1.AccessService/WhoAmI", request, call).await?.into_inner())
    }

    /// The history consists of earlier states of the cluster, so the gate treats it as a request for the current one.
    pub(crate) async fn metrics_history(&self) -> Result<&MetricsHistory, Status> {
        let admission = self.admit("/phoenixmldb.admin.v1.ClusterService/GetCluster", &mut Request::new(())).await?;
        answered(&*admission, Ok(&*self.backend.metrics_history)).await
    }

    pub(crate) async fn compile(&self, module: &str) -> Result<v1::CompileResponse, Problem> {
        let request = Request::new(v1::CompileRequest { module: module.to_owned() });
        let call = |request| self.backend.data.queries.compile(request);
        Ok(self.unary("/phoenixmldb.v1.QueryService/Compile", request, call).await?.into_inner())
    }
}

impl Caller for Services {
    fn describe(&self, extensions: &mut Extensions) {
        if let Some(connection) = &self.connection {
            extensions.insert(connection.clone());
        }
        if let Some(key) = self.idempotency_key {
            extensions.insert(key);
        }
        if let Some(endpoint) = &self.endpoint {
            extensions.insert(endpoint.clone());
        }
        if let Some(invocation) = &self.invocation {
            extensions.insert(invocation.clone());
        }
    }

    fn admit<'a>(
        &'a self,
        path: &'static str,
        extensions: &'a mut Extensions,
    ) -> Pending<'a, Result<Arc<dyn Admission>, Status>> {
        self.describe(extensions);
        match self.backend.gate.as_ref().filter(|_| !self.is_internal) {
            Some(gate) => gate.admit(path, self.authorization.as_ref(), extensions),
            None => {
                extensions.insert(Call::unrestricted());
                Box::pin(std::future::ready(Ok(Arc::new(Unguarded) as _)))
            }
        }
    }
}

/// Defines a method for each row: its name, its name in gRPC, and its messages.
macro_rules! calls {
    ($kind:ident, $wrapper:ident: $($($field:ident).+ $service:literal { $($rows:tt)+ })+) => {
        $(calls!(@service $kind, $wrapper, [$($field).+], $service, $($rows)+);)+
    };
    (@service $kind:ident, $wrapper:ident, $field:tt, $service:literal, $($name:ident $method:literal ($request:ty) -> $response:ty;)+) => {
        impl Services {$(
            pub(crate) fn $name(&self, request: $request) -> Answer<'_, $wrapper<$response>> {
                let call = |request| calls!(@backend self, $field).$name(request);
                Box::pin(self.$kind(concat!("/", $service, "/", $method), Request::new(request), call))
            }
        )+}
    };
    (@backend $services:ident, [$($field:ident).+]) => { $services.backend.$($field).+ };
}

type Single<T> = T;

calls! { unary, Single:
    data.changes "phoenixmldb.v1.ChangeService" {
        list_changes "ListChanges" (v1::ListChangesRequest) -> v1::ListChangesResponse;
        list_versions "ListVersions" (v1::ListVersionsRequest) -> v1::ListVersionsResponse;
    }
    data.containers "phoenixmldb.v1.ContainerService" {
        create_container "CreateContainer" (v1::CreateContainerRequest) -> v1::CreateContainerResponse;
        delete_container "DeleteContainer" (v1::DeleteContainerRequest) -> v1::DeleteContainerResponse;
        get_container "GetContainer" (v1::GetContainerRequest) -> v1::GetContainerResponse;
        list_containers "ListContainers" (v1::ListContainersRequest) -> v1::ListContainersResponse;
        rename_container "RenameContainer" (v1::RenameContainerRequest) -> v1::RenameContainerResponse;
        update_container "UpdateContainer" (v1::UpdateContainerRequest) -> v1::UpdateContainerResponse;
    }
    data.deletions "phoenixmldb.v1.DeletionService" {
        list_deleted_containers "ListDeletedContainers" (v1::ListDeletedContainersRequest) -> v1::ListDeletedContainersResponse;
        purge_container "PurgeContainer" (v1::PurgeContainerRequest) -> v1::PurgeContainerResponse;
        purge_history "PurgeHistory" (v1::PurgeHistoryRequest) -> v1::PurgeHistoryResponse;
        undelete_container "UndeleteContainer" (v1::UndeleteContainerRequest) -> v1::UndeleteContainerResponse;
    }
    data.documents "phoenixmldb.v1.DocumentService" {
        delete_document "DeleteDocument" (v1::DeleteDocumentRequest) -> v1::DeleteDocumentResponse;
        document_exists "DocumentExists" (v1::DocumentExistsRequest) -> v1::DocumentExistsResponse;
        get_document "GetDocument" (v1::GetDocumentRequest) -> v1::GetDocumentResponse;
        list_documents "ListDocuments" (v1::ListDocumentsRequest) -> v1::ListDocumentsResponse;
        put_document "PutDocument" (v1::PutDocumentRequest) -> v1::PutDocumentResponse;
        put_documents "PutDocuments" (v1::PutDocumentsRequest) -> v1::PutDocumentsResponse;
    }
    data.indexes "phoenixmldb.v1.IndexService" {
        create_index "CreateIndex" (v1::CreateIndexRequest) -> v1::CreateIndexResponse;
        drop_index "DropIndex" (v1::DropIndexRequest) -> v1::DropIndexResponse;
        list_indexes "ListIndexes" (v1::ListIndexesRequest) -> v1::ListIndexesResponse;
    }
    data.queries "phoenixmldb.v1.QueryService" {
        describe_container "DescribeContainer" (v1::DescribeContainerRequest) -> v1::DescribeContainerResponse;
        explain "Explain" (v1::ExplainRequest) -> v1::ExplainResponse;
        kill_query "KillQuery" (v1::KillQueryRequest) -> v1::KillQueryResponse;
        list_queries "ListQueries" (v1::ListQueriesRequest) -> v1::ListQueriesResponse;
        list_query_statistics "ListQueryStatistics" (v1::ListQueryStatisticsRequest) -> v1::ListQueryStatisticsResponse;
        prepare_bulk_update "PrepareBulkUpdate" (v1::PrepareBulkUpdateRequest) -> v1::PrepareBulkUpdateResponse;
    }
    data.rules "phoenixmldb.v1.RuleService" {
        get_rules "GetRules" (v1::GetRulesRequest) -> v1::GetRulesResponse;
        set_rules "SetRules" (v1::SetRulesRequest) -> v1::SetRulesResponse;
        validate_documents "ValidateDocuments" (v1::ValidateDocumentsRequest) -> v1::ValidateDocumentsResponse;
    }
    data.transactions "phoenixmldb.v1.TransactionService" {
        begin_transaction "BeginTransaction" (v1::BeginTransactionRequest) -> v1::BeginTransactionResponse;
        commit_transaction "CommitTransaction" (v1::CommitTransactionRequest) -> v1::CommitTransactionResponse;
        get_transaction "GetTransaction" (v1::GetTransactionRequest) -> v1::GetTransactionResponse;
        list_transactions "ListTransactions" (v1::ListTransactionsRequest) -> v1::ListTransactionsResponse;
        rollback_transaction "RollbackTransaction" (v1::RollbackTransactionRequest) -> v1::RollbackTransactionResponse;
        transaction_delete "TransactionDelete" (v1::TransactionDeleteRequest) -> v1::TransactionDeleteResponse;
        transaction_get "TransactionGet" (v1::TransactionGetRequest) -> v1::TransactionGetResponse;
        transaction_put "TransactionPut" (v1::TransactionPutRequest) -> v1::TransactionPutResponse;
        transaction_set_metadata "TransactionSetMetadata" (v1::TransactionSetMetadataRequest) -> v1::TransactionSetMetadataResponse;
    }
    access "phoenixmldb.admin.v1.AccessService" {
        add_user "AddUser" (admin::AddUserRequest) -> admin::AddUserResponse;
        check_token "CheckToken" (admin::CheckTokenRequest) -> admin::CheckTokenResponse;
        create_key "CreateKey" (admin::CreateKeyRequest) -> admin::CreateKeyResponse;
        list_keys "ListKeys" (admin::ListKeysRequest) -> admin::ListKeysResponse;
        list_providers "ListProviders" (admin::ListProvidersRequest) -> admin::ListProvidersResponse;
        list_roles "ListRoles" (admin::ListRolesRequest) -> admin::ListRolesResponse;
        list_users "ListUsers" (admin::ListUsersRequest) -> admin::ListUsersResponse;
        map_group "MapGroup" (admin::MapGroupRequest) -> admin::MapGroupResponse;
        remove_key "RemoveKey" (admin::RemoveKeyRequest) -> admin::RemoveKeyResponse;
        remove_provider "RemoveProvider" (admin::RemoveProviderRequest) -> admin::RemoveProviderResponse;
        remove_role "RemoveRole" (admin::RemoveRoleRequest) -> admin::RemoveRoleResponse;
        remove_user "RemoveUser" (admin::RemoveUserRequest) -> admin::RemoveUserResponse;
        set_provider "SetProvider" (admin::SetProviderRequest) -> admin::SetProviderResponse;
        set_role "SetRole" (admin::SetRoleRequest) -> admin::SetRoleResponse;
        set_user "SetUser" (admin::SetUserRequest) -> admin::SetUserResponse;
    }
    admin "phoenixmldb.admin.v1.ClusterService" {
        get_cluster "GetCluster" (admin::GetClusterRequest) -> admin::GetClusterResponse;
        get_topology "GetTopology" (admin::GetTopologyRequest) -> admin::GetTopologyResponse;
        list_events "ListEvents" (admin::ListEventsRequest) -> admin::ListEventsResponse;
    }
}

calls! { streaming, AdmittedMessages:
    data.documents "phoenixmldb.v1.DocumentService" {
        get_pieces "GetDocumentStream" (v1::GetDocumentRequest) -> v1::GetDocumentPiece;
    }
    data.queries "phoenixmldb.v1.QueryService" {
        execute "Execute" (v1::ExecuteRequest) -> v1::ExecuteResponse;
        run_bulk_update "RunBulkUpdate" (v1::RunBulkUpdateRequest) -> v1::BulkUpdateProgress;
    }
    data.transactions "phoenixmldb.v1.TransactionService" {
        transaction_execute "TransactionExecute" (v1::TransactionExecuteRequest) -> v1::TransactionExecuteResponse;
    }
}
