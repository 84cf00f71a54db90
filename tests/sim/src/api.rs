//! Calls the public services of one simulated node, as a client library does, but without retries.

use crate::world::World;
use bytes::Bytes;
use futures::TryStreamExt;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::change_service_client::ChangeServiceClient;
use phoenixmldb_proto::v1::container_service_client::ContainerServiceClient;
use phoenixmldb_proto::v1::deletion_service_client::DeletionServiceClient;
use phoenixmldb_proto::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_proto::v1::query_service_client::QueryServiceClient;
use phoenixmldb_proto::v1::standby_service_client::StandbyServiceClient;
use phoenixmldb_proto::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_proto::v1::{self, Consistency, DocumentInfo, ResultItem, WriteId};
use phoenixmldb_raft::peer_channel::PeerChannel;
use phoenixmldb_types::{Code, NodeName};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// Longest call by default: longer than an election, and shorter than most network faults.
pub const CALL_LIMIT: Duration = Duration::from_secs(2);

pub type Result<T> = std::result::Result<T, PublicError>;

#[derive(Debug)]
pub struct HttpAnswer {
    pub status: u16,
    /// Empty if there is none.
    pub entity_tag: String,
    pub body: String,
}

/// A stored version of a document.
#[derive(Debug)]
pub struct Found {
    pub text: String,
    pub version: u64,
    pub metadata: BTreeMap<String, String>,
}

impl Found {
    fn new(document: Option<DocumentInfo>, content: &[u8], metadata: Option<v1::Metadata>) -> Self {
        Self {
            text: String::from_utf8_lossy(content).into_owned(),
            version: document.unwrap_or_default().version,
            metadata: metadata.unwrap_or_default().values.into_iter().collect(),
        }
    }
}

/// The id of a write whose predecessors in the session have all been answered.
#[must_use]
pub fn write_id(session: u128, sequence: u64) -> WriteId {
    let session = Bytes::copy_from_slice(&session.to_be_bytes());
    WriteId { session, sequence, acknowledged_below: sequence, age_ms: 0, home: None }
}

#[must_use]
pub fn put_request(container: &str, name: &str, content: &str) -> v1::PutDocumentRequest {
    let content = Bytes::copy_from_slice(content.as_bytes());
    v1::PutDocumentRequest { container: container.to_owned(), name: name.to_owned(), content, ..Default::default() }
}

/// Turns the error for a missing document into `None`.
fn if_found<T>(answer: Result<T>) -> Result<Option<T>> {
    match answer {
        Err(error) if error.code == Code::DocumentNotFound => Ok(None),
        answer => answer.map(Some),
    }
}

/// A broken connection leaves the outcome open, whatever the call was.
fn public_error(status: Status) -> PublicError {
    if status.details().is_empty() { PublicError::new(Code::OutcomeUnknown, status.message()) } else { status.into() }
}

#[derive(Clone)]
pub struct Api {
    world: Arc<World>,
    at: usize,
    limit: Duration,
}

impl Api {
    /// For the node at a place of [`World::nodes`].
    #[must_use]
    pub fn new(world: &Arc<World>, at: usize) -> Self {
        Self { world: world.clone(), at, limit: CALL_LIMIT }
    }

    #[must_use]
    pub fn within(&self, limit: Duration) -> Self {
        Self { limit, ..self.clone() }
    }

    #[must_use]
    pub fn node(&self) -> &NodeName {
        &self.world.nodes[self.at].name
    }

    fn channel(&self) -> PeerChannel {
        self.world.client_channel(self.at)
    }

    fn documents(&self) -> DocumentServiceClient<PeerChannel> {
        DocumentServiceClient::new(self.channel())
    }

    fn containers(&self) -> ContainerServiceClient<PeerChannel> {
        ContainerServiceClient::new(self.channel())
    }

    fn deletions(&self) -> DeletionServiceClient<PeerChannel> {
        DeletionServiceClient::new(self.channel())
    }

    fn transactions(&self) -> TransactionServiceClient<PeerChannel> {
        TransactionServiceClient::new(self.channel())
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.limit);
        request
    }

    async fn in_time<T>(&self, call: impl Future<Output = std::result::Result<T, Status>>) -> Result<T> {
        let late = |_| PublicError::new(Code::DeadlineExceeded, "no response");
        tokio::time::timeout(self.limit, call).await.map_err(late)?.map_err(public_error)
    }

    async fn unary<T>(&self, call: impl Future<Output = std::result::Result<Response<T>, Status>>) -> Result<T> {
        self.in_time(Box::pin(call)).await.map(Response::into_inner)
    }

    pub async fn put(&self, request: v1::PutDocumentRequest) -> Result<DocumentInfo> {
        Ok(self.unary(self.documents().put_document(self.request(request))).await?.document.unwrap_or_default())
    }

    /// Reads strongly, or at a timestamp.
    pub async fn get(&self, container: &str, name: &str, at_timestamp: Option<u64>) -> Result<Option<Found>> {
        let request = v1::GetDocumentRequest {
            container: container.to_owned(),
            name: name.to_owned(),
            consistency: Consistency::Strong.into(),
            at_timestamp,
            ..Default::default()
        };
        let found = if_found(self.unary(self.documents().get_document(self.request(request))).await)?;
        Ok(found.map(|found| Found::new(found.document, &found.content, found.metadata)))
    }

    /// Returns the version of the deletion. The document need not exist.
    pub async fn delete(&self, container: &str, name: &str, write_id: Option<WriteId>) -> Result<u64> {
        let request = v1::DeleteDocumentRequest {
            container: container.to_owned(),
            name: name.to_owned(),
            if_exists: true,
            write_id,
            ..Default::default()
        };
        Ok(self.unary(self.documents().delete_document(self.request(request))).await?.version)
    }

    /// Lists a whole container, strongly or at a timestamp.
    pub async fn list(&self, container: &str, at_timestamp: Option<u64>) -> Result<v1::ListDocumentsResponse> {
        self.list_as(container, Consistency::Strong, at_timestamp).await
    }

    pub async fn list_as(
        &self,
        container: &str,
        consistency: Consistency,
        at_timestamp: Option<u64>,
    ) -> Result<v1::ListDocumentsResponse> {
        let request = v1::ListDocumentsRequest {
            container: container.to_owned(),
            page_size: phoenixmldb_coordinator::limits::PAGE_ENTRIES_MAX,
            consistency: consistency.into(),
            at_timestamp,
            ..Default::default()
        };
        self.unary(self.documents().list_documents(self.request(request))).await
    }

    pub async fn changes(&self, request: v1::ListChangesRequest) -> Result<v1::ListChangesResponse> {
        self.unary(ChangeServiceClient::new(self.channel()).list_changes(self.request(request))).await
    }

    /// The container may already exist.
    pub async fn create_container(&self, name: &str, call_id: Option<u128>) -> Result<()> {
        let call_id = call_id.map(|id| Bytes::copy_from_slice(&id.to_be_bytes()));
        self.create_container_as(v1::CreateContainerRequest { name: name.to_owned(), call_id, ..Default::default() })
            .await
    }

    /// The container may already exist.
    pub async fn create_container_as(&self, request: v1::CreateContainerRequest) -> Result<()> {
        let request = v1::CreateContainerRequest { if_not_exists: true, ..request };
        self.unary(self.containers().create_container(self.request(request))).await.map(drop)
    }

    /// The container need not exist.
    pub async fn delete_container(&self, name: &str, call_id: u128) -> Result<()> {
        let call_id = Some(Bytes::copy_from_slice(&call_id.to_be_bytes()));
        let request = v1::DeleteContainerRequest { name: name.to_owned(), if_exists: true, call_id };
        self.unary(self.containers().delete_container(self.request(request))).await.map(drop)
    }

    pub async fn rename_container(&self, name: &str, new_name: &str, call_id: u128) -> Result<()> {
        let call_id = Some(Bytes::copy_from_slice(&call_id.to_be_bytes()));
        let request = v1::RenameContainerRequest { name: name.to_owned(), new_name: new_name.to_owned(), call_id };
        self.unary(self.containers().rename_container(self.request(request))).await.map(drop)
    }

    /// Brings back the deleted containers of a name. There need not be any.
    pub async fn undelete_container(&self, name: &str) -> Result<()> {
        let request = self.request(v1::ListDeletedContainersRequest {});
        let deleted = self.unary(self.deletions().list_deleted_containers(request)).await?.containers;
        for container in deleted.into_iter().filter(|container| container.name == name) {
            let request = v1::UndeleteContainerRequest { id: container.id, name: container.name };
            self.unary(self.deletions().undelete_container(self.request(request))).await?;
        }
        Ok(())
    }

    pub async fn purge_container(&self, name: &str) -> Result<()> {
        let request = v1::PurgeContainerRequest { name: name.to_owned() };
        self.unary(self.deletions().purge_container(self.request(request))).await.map(drop)
    }

    pub async fn purge_history(&self, container: &str, name: &str) -> Result<()> {
        let documents = Some(v1::purge_history_request::Documents::Name(name.to_owned()));
        let request = v1::PurgeHistoryRequest { container: container.to_owned(), documents };
        self.unary(self.deletions().purge_history(self.request(request))).await.map(drop)
    }

    /// All attempts need the same call ID. Otherwise, one that has timed out can arrive late and undo the next change.
    pub async fn update_container(&self, name: &str, settings: v1::ContainerSettings, call_id: u128) -> Result<()> {
        let call_id = Some(Bytes::copy_from_slice(&call_id.to_be_bytes()));
        let request = v1::UpdateContainerRequest {
            name: name.to_owned(),
            settings: Some(settings),
            call_id,
            confirm: true,
            ..Default::default()
        };
        self.unary(self.containers().update_container(self.request(request))).await.map(drop)
    }

    /// The items of a strong query.
    pub async fn query(&self, query: &str) -> Result<Vec<ResultItem>> {
        self.query_as(query, Consistency::Strong).await
    }

    pub async fn query_as(&self, query: &str, consistency: Consistency) -> Result<Vec<ResultItem>> {
        let options = Some(v1::QueryOptions { consistency: consistency.into(), ..Default::default() });
        let request = self.request(v1::ExecuteRequest { query: query.to_owned(), options, ..Default::default() });
        self.in_time(Box::pin(async {
            let responses = QueryServiceClient::new(self.channel()).execute(request).await?.into_inner();
            responses.map_ok(|response| response.items).try_concat().await
        }))
        .await
    }

    /// Runs an updating query over HTTP, in a transaction that the node retries. Returns the status and the body.
    pub async fn update(&self, query: &str, session: u128, sequence: u64) -> Result<(u16, String)> {
        let request = axum::extract::Request::builder().method("POST").header("Content-Type", "application/xquery");
        let answer = self.write_over_http(request, "/v1/update", query, session, sequence).await?;
        Ok((answer.status, answer.body))
    }

    /// Completes a request with a write id and the time limit, and sends it.
    pub async fn write_over_http(
        &self,
        request: axum::http::request::Builder,
        path: &str,
        body: &str,
        session: u128,
        sequence: u64,
    ) -> Result<HttpAnswer> {
        let request = request
            .uri(format!("{path}?timeout={}ms", self.limit.as_millis()))
            .header("Phoenixml-Write-Id", format!("{session:032x}.{sequence}.{sequence}.0"))
            .body(body.to_owned().into())
            .expect("the URL and the headers are valid");
        self.in_time(async {
            let (head, body) = self.world.http(self.at, request).await?.into_parts();
            let body =
                axum::body::to_bytes(body, usize::MAX).await.map_err(|error| Status::from_error(error.into()))?;
            let entity_tag = head.headers.get("ETag").and_then(|tag| tag.to_str().ok()).unwrap_or_default().to_owned();
            Ok(HttpAnswer {
                status: head.status.as_u16(),
                entity_tag,
                body: String::from_utf8_lossy(&body).into_owned(),
            })
        })
        .await
    }

    pub async fn follow(&self, request: v1::FollowPrimaryRequest) -> Result<v1::FollowPrimaryResponse> {
        self.unary(StandbyServiceClient::new(self.channel()).follow_primary(self.request(request))).await
    }

    pub async fn switch_over(&self) -> Result<()> {
        self.unary(StandbyServiceClient::new(self.channel()).switch_over(self.request(v1::SwitchOverRequest {})))
            .await
            .map(drop)
    }

    pub async fn promote(&self) -> Result<()> {
        let request = self.request(v1::PromoteStandbyRequest { accept_data_loss: true });
        self.unary(StandbyServiceClient::new(self.channel()).promote_standby(request)).await.map(drop)
    }

    pub async fn begin(&self, request: v1::BeginTransactionRequest) -> Result<v1::BeginTransactionResponse> {
        self.unary(self.transactions().begin_transaction(self.request(request))).await
    }

    pub async fn get_in(&self, transaction_id: &str, container: &str, name: &str) -> Result<Option<Found>> {
        let request = v1::TransactionGetRequest {
            transaction_id: transaction_id.to_owned(),
            container: container.to_owned(),
            name: name.to_owned(),
            ..Default::default()
        };
        let found = if_found(self.unary(self.transactions().transaction_get(self.request(request))).await)?;
        Ok(found.map(|found| Found::new(found.document, &found.content, found.metadata)))
    }

    pub async fn put_in(&self, transaction_id: &str, container: &str, name: &str, content: &str) -> Result<()> {
        let request = v1::TransactionPutRequest {
            transaction_id: transaction_id.to_owned(),
            container: container.to_owned(),
            name: name.to_owned(),
            content: Bytes::copy_from_slice(content.as_bytes()),
            ..Default::default()
        };
        self.unary(self.transactions().transaction_put(self.request(request))).await.map(drop)
    }

    pub async fn query_in(&self, transaction_id: &str, query: &str) -> Result<Vec<ResultItem>> {
        let request = self.request(v1::TransactionExecuteRequest {
            transaction_id: transaction_id.to_owned(),
            query: query.to_owned(),
            ..Default::default()
        });
        self.in_time(Box::pin(async {
            let responses = self.transactions().transaction_execute(request).await?.into_inner();
            responses.map_ok(|response| response.items).try_concat().await
        }))
        .await
    }

    pub async fn delete_in(&self, transaction_id: &str, container: &str, name: &str) -> Result<()> {
        let request = v1::TransactionDeleteRequest {
            transaction_id: transaction_id.to_owned(),
            container: container.to_owned(),
            name: name.to_owned(),
            if_exists: true,
            ..Default::default()
        };
        self.unary(self.transactions().transaction_delete(self.request(request))).await.map(drop)
    }

    pub async fn commit(&self, transaction_id: &str) -> Result<v1::CommitTransactionResponse> {
        let request = v1::CommitTransactionRequest { transaction_id: transaction_id.to_owned() };
        self.unary(self.transactions().commit_transaction(self.request(request))).await
    }

    pub async fn rollback(&self, transaction_id: &str) -> Result<()> {
        let request = v1::RollbackTransactionRequest { transaction_id: transaction_id.to_owned() };
        self.unary(self.transactions().rollback_transaction(self.request(request))).await.map(drop)
    }

    /// Aborts a transaction unless it has committed, and returns its state.
    pub async fn settle(&self, transaction_id: &str) -> Result<String> {
        let request = v1::GetTransactionRequest { transaction_id: transaction_id.to_owned(), settle: true };
        let settled = self.unary(self.transactions().get_transaction(self.request(request))).await?;
        Ok(settled.transaction.unwrap_or_default().state)
    }
}
