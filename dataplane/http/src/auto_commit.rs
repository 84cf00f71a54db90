//! Has the node run the statements of one request in a transaction of their own.

use crate::conditions::{EntityTags, current_version};
use crate::context::Context;
use crate::document_patch::DocumentPatch;
use crate::results::{self, ResultWriter};
use crate::services::Services;
use crate::write_id;
use axum::http::HeaderValue;
use axum::response::Response;
use phoenixmldb_proto::local::{Committed, Output, Precondition, Script, Step};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    Isolation, TransactionDeleteRequest, TransactionExecuteRequest, TransactionPutRequest,
    TransactionSetMetadataRequest, WriteId,
};
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;

/// A call without its transaction id.
pub(crate) enum Statement {
    Put(TransactionPutRequest),
    Delete(TransactionDeleteRequest),
    Execute(TransactionExecuteRequest),
    Patch(DocumentPatch),
    /// With the value of `If-Match` or `If-Unmodified-Since`.
    SetMetadata(TransactionSetMetadataRequest, Option<EntityTags>),
}

impl Statement {
    fn fingerprint(&self) -> bytes::Bytes {
        let (kind, request) = match self {
            Self::Put(request) => ("put".to_owned(), request.encode_to_vec()),
            Self::Delete(request) => ("delete".to_owned(), request.encode_to_vec()),
            Self::Execute(request) => ("execute".to_owned(), request.encode_to_vec()),
            Self::Patch(patch) => ("patch".to_owned(), patch.fingerprint().to_vec()),
            Self::SetMetadata(request, tags) => (format!("metadata {tags:?}"), request.encode_to_vec()),
        };
        write_id::digest([kind.into_bytes(), request])
    }

    fn into_step(self, services: &Services) -> Step {
        match self {
            Self::Put(request) => Step::Put(request),
            Self::Delete(request) => Step::Delete(request),
            Self::Execute(request) => Step::Execute(request),
            Self::Patch(patch) => Step::Rewrite {
                container: patch.container.clone(),
                name: patch.name.clone(),
                rewrite: Box::new(move |found| patch.apply(&found)),
            },
            Self::SetMetadata(request, tags) => {
                let precondition = tags.map(|tags| version_matches(tags, services.clone(), &request));
                Step::SetMetadata(request, precondition)
            }
        }
    }
}

fn version_matches(tags: EntityTags, services: Services, request: &TransactionSetMetadataRequest) -> Precondition {
    let check = Arc::new((tags, services, request.container.clone(), request.name.clone()));
    Box::new(move || {
        let check = check.clone();
        Box::pin(async move {
            let (tags, services, container, name) = &*check;
            tags.require(current_version(services, None, container.clone(), name.clone()).await?).map(drop)
        })
    })
}

/// Adds the headers that mark the response to a retry, and a write with schema warnings.
pub(crate) fn describe(committed: &Committed, response: &mut Response) {
    if !committed.warnings.is_empty() {
        response.headers_mut().insert("phoenixml-schema-warnings", committed.warnings.len().into());
    }
    let marks = [
        ("phoenixml-replayed", committed.commit.replayed),
        ("phoenixml-result-omitted", matches!(committed.output, Output::Omitted)),
    ];
    for (name, _) in marks.into_iter().filter(|(_, applies)| *applies) {
        response.headers_mut().insert(name, HeaderValue::from_static("true"));
    }
}

pub(crate) async fn respond(mut committed: Committed, writer: ResultWriter) -> Result<Response, Problem> {
    let mut response = writer.respond_whole(committed.take_messages()).await?;
    describe(&committed, &mut response);
    Ok(response)
}

/// The fields are those of a [`Script`].
pub(crate) struct AutoCommit {
    pub(crate) statements: Vec<Statement>,
    pub(crate) isolation: Isolation,
    pub(crate) is_batch: bool,
    pub(crate) needs_replay: bool,
}

impl AutoCommit {
    pub(crate) fn single(statement: Statement, isolation: Isolation) -> Self {
        Self { statements: vec![statement], isolation, is_batch: false, needs_replay: false }
    }

    pub(crate) async fn run(self, context: &Context) -> Result<Committed, Problem> {
        self.run_with(&context.services, write_id::of(context).await?).await
    }

    pub(crate) async fn run_with(self, services: &Services, write_id: Option<WriteId>) -> Result<Committed, Problem> {
        let Self { statements, isolation, is_batch, needs_replay } = self;
        let request_digest = write_id.as_ref().map(|_| write_id::digest(statements.iter().map(Statement::fingerprint)));
        let script = Script {
            caller: Arc::new(services.clone()),
            steps: statements.into_iter().map(|statement| statement.into_step(services)).collect(),
            isolation,
            timeout: services.timeout().unwrap_or(Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT)),
            write_id,
            request_digest: request_digest.unwrap_or_default(),
            is_batch,
            needs_replay,
        };
        services.run(script).await.map_err(results::with_http_advice)
    }
}
