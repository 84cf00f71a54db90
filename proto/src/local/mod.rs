//! The services of a node as the HTTP API calls them: with the messages of gRPC, but without encoding them.

mod admitted_messages;
mod script;

pub use admitted_messages::AdmittedMessages;
pub use script::{Caller, Committed, Output, Precondition, Rewrite, Script, Step};

use crate::admin::access_service_server::AccessService;
use crate::admin::{
    GetClusterRequest, GetClusterResponse, GetTopologyRequest, GetTopologyResponse, ListEventsRequest,
    ListEventsResponse,
};
use crate::problem::Problem;
use crate::v1::change_service_server::ChangeService;
use crate::v1::container_service_server::ContainerService;
use crate::v1::deletion_service_server::DeletionService;
use crate::v1::document_service_server::DocumentService;
use crate::v1::index_service_server::IndexService;
use crate::v1::query_service_server::QueryService;
use crate::v1::rule_service_server::RuleService;
use crate::v1::transaction_service_server::TransactionService;
use crate::v1::{
    BulkUpdateProgress, ExecuteResponse, GetDocumentPiece, GetDocumentRequest, PutDocumentPiece, PutDocumentResponse,
    TransactionExecuteResponse,
};
use phoenixmldb_types::Code;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tonic::codegen::http::HeaderValue;
use tonic::codegen::tokio_stream::Stream;
use tonic::{Extensions, Request, Response, Status};

/// The messages of a streaming request or response.
pub type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// A boxed future.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The response to a call.
pub type Answer<'a, T> = Pending<'a, Result<Response<T>, Status>>;

/// `ContainerService`, and what a cache of documents needs.
pub trait Containers: ContainerService {
    /// A number that stays the same only for as long as the documents of these containers do. It passes no gate. `None`: a
    /// shard has not answered in time, or the cluster is being upgraded.
    fn revision<'a>(&'a self, names: &'a [&'a str], limit: Duration) -> Pending<'a, Option<u64>>;
}

/// `DocumentService`, whose streaming put is bound to the network.
pub trait Documents: DocumentService<GetDocumentStreamStream = Messages<GetDocumentPiece>> {
    /// `PutDocumentStream`, from any source.
    fn put_pieces(&self, request: Request<Messages<PutDocumentPiece>>) -> Answer<'_, PutDocumentResponse>;

    /// `GetDocumentStream`. Without a range, a small document is returned in one message, as the content of its head.
    fn get_pieces(&self, request: Request<GetDocumentRequest>) -> Answer<'_, Messages<GetDocumentPiece>>;
}

/// `QueryService`.
pub type Queries =
    dyn QueryService<ExecuteStream = Messages<ExecuteResponse>, RunBulkUpdateStream = Messages<BulkUpdateProgress>>;

/// `TransactionService`, and whole transactions.
pub trait Transactions: TransactionService<TransactionExecuteStream = Messages<TransactionExecuteResponse>> {
    /// Runs a script in a transaction of its own, and again after conflicts. Dropping the future rolls it back.
    fn run(self: Arc<Self>, caller: Arc<dyn Caller>, script: Script) -> Pending<'static, Result<Committed, Problem>>;
}

/// The services of the data role.
#[derive(Clone)]
#[allow(missing_docs)]
pub struct DataServices {
    pub changes: Arc<dyn ChangeService>,
    pub containers: Arc<dyn Containers>,
    pub deletions: Arc<dyn DeletionService>,
    pub documents: Arc<dyn Documents>,
    pub indexes: Arc<dyn IndexService>,
    pub queries: Arc<Queries>,
    pub rules: Arc<dyn RuleService>,
    pub transactions: Arc<dyn Transactions>,
}

/// `AccessService`, and the calls of `ClusterService` that the HTTP API makes.
#[allow(missing_docs)]
pub trait AdminServices: Send + Sync {
    fn access(&self) -> Arc<dyn AccessService>;
    fn get_cluster(&self, request: Request<GetClusterRequest>) -> Answer<'_, GetClusterResponse>;
    fn get_topology(&self, request: Request<GetTopologyRequest>) -> Answer<'_, GetTopologyResponse>;
    fn list_events(&self, request: Request<ListEventsRequest>) -> Answer<'_, ListEventsResponse>;
}

/// Authenticates, authorizes and audits calls.
pub trait Gate: Send + Sync {
    /// Admits a call of the method with this gRPC path, and adds its rights to the extensions of its request.
    fn admit<'a>(
        &'a self,
        path: &'static str,
        login: Option<&'a HeaderValue>,
        extensions: &'a mut Extensions,
    ) -> Pending<'a, Result<Arc<dyn Admission>, Status>>;
}

/// A call that a [`Gate`] has admitted.
pub trait Admission: Send + Sync {
    /// Why the call may transfer no further message.
    fn revocation(&self) -> Option<Status>;

    /// Takes note of the error of the call, or of its success. Returns the error that the caller gets.
    fn answered(&self, error: Option<Status>) -> Pending<'_, Option<Status>>;

    /// Takes note of how the messages of its response have ended.
    fn ended(&self, error: Option<Code>);
}

/// The answer to an admitted call, as its caller gets it.
pub async fn answered<T>(admission: &dyn Admission, answer: Result<T, Status>) -> Result<T, Status> {
    match answer {
        Ok(response) => admission.answered(None).await.map_or(Ok(response), Err),
        Err(error) => Err(admission.answered(Some(error.clone())).await.unwrap_or(error)),
    }
}
