//! Runs the statements of one request in a transaction of their own, and retries it after conflicts.

use crate::conditions::{EntityTags, current_version};
use crate::context::Context;
use crate::document_patch::DocumentPatch;
use crate::limits::{CONFLICT_WAIT_MS_MAX, CONFLICT_WAIT_MS_MIN, STORED_RESULT_BYTES_MAX, UPDATE_RESULT_BYTES_MAX};
use crate::memory::too_large;
use crate::results::{self, ResultWriter};
use crate::services::Services;
use crate::write_id;
use axum::http::HeaderValue;
use axum::response::Response;
use futures::StreamExt;
use phoenixmldb_proto::call_outcome::leaves_open;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, CommitTransactionRequest, CommitTransactionResponse, ExecuteResponse,
    GetTransactionRequest, Isolation, Metadata, QuerySummary, RollbackTransactionRequest, SchemaViolation,
    TransactionDeleteRequest, TransactionExecuteRequest, TransactionPutRequest, TransactionSetMetadataRequest, WriteId,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::idempotency::{CommitResult, ExpectedLookups, LastStatement, OnlyDocument};
use phoenixmldb_types::limits::{REQUEST_DEADLINE_MS_DEFAULT, WARNINGS_MAX};
use prost::Message;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Extensions;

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
    /// The container and name of the document whose existence or version the statement checks.
    fn lookup(&self) -> Option<(String, String)> {
        match self {
            Self::Delete(delete) => Some((delete.container.clone(), delete.name.clone())),
            Self::Put(put) if put.if_version.is_some() || put.overwrite == Some(false) => {
                Some((put.container.clone(), put.name.clone()))
            }
            Self::Put(_) | Self::Execute(_) | Self::Patch(_) | Self::SetMetadata(..) => None,
        }
    }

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

    async fn run(&self, services: &Services, transaction_id: String, commits_next: bool) -> Result<Output, Problem> {
        match self {
            Self::Put(request) => {
                let put = services.transaction_put(TransactionPutRequest { transaction_id, ..request.clone() }).await?;
                Ok(Output::Warnings(put.into_inner().document.unwrap_or_default().warnings))
            }
            Self::Delete(request) => {
                services.transaction_delete(TransactionDeleteRequest { transaction_id, ..request.clone() }).await?;
                Ok(Output::None)
            }
            Self::Execute(request) => {
                let mut request = TransactionExecuteRequest { transaction_id, ..request.clone() };
                request.variables = services.variables(request.variables);
                let mut request = tonic::Request::new(request);
                if commits_next {
                    request.extensions_mut().insert(LastStatement);
                }
                let mut stream = results::of_transaction(services.transaction_execute(request).await?.into_inner());
                let mut messages = Vec::new();
                let mut bytes = 0;
                while let Some(message) = stream.next().await.transpose().map_err(results::query_problem)? {
                    bytes += message.encoded_len();
                    if bytes > UPDATE_RESULT_BYTES_MAX {
                        let problem = too_large("the result of the update", UPDATE_RESULT_BYTES_MAX);
                        return Err(problem.help("return less, or run the update in an explicit transaction"));
                    }
                    messages.push(message);
                }
                Ok(Output::Messages(messages))
            }
            Self::Patch(patch) => Box::pin(patch.run(services, transaction_id, None)).await.map(Output::Warnings),
            Self::SetMetadata(request, tags) => {
                // Any other write to the document since the transaction began makes the commit fail.
                if let Some(tags) = tags {
                    tags.require(
                        current_version(services, None, request.container.clone(), request.name.clone()).await?,
                    )?;
                }
                let request = TransactionSetMetadataRequest { transaction_id, ..request.clone() };
                Ok(Output::Metadata(
                    services.transaction_set_metadata(request).await?.into_inner().metadata.unwrap_or_default(),
                ))
            }
        }
    }
}

/// What the last statement returned.
pub(crate) enum Output {
    None,
    /// An earlier request with the same write id has committed, and the result of its query was not stored.
    Omitted,
    Messages(Vec<ExecuteResponse>),
    Metadata(Metadata),
    Warnings(Vec<SchemaViolation>),
}

impl Output {
    fn warnings(&self) -> &[SchemaViolation] {
        match self {
            Self::Warnings(warnings) => warnings,
            Self::Messages(messages) => {
                messages.last().and_then(|last| last.summary.as_ref()).map_or(&[], |summary| &summary.warnings)
            }
            Self::None | Self::Omitted | Self::Metadata(_) => &[],
        }
    }

    /// The result of a query as it is stored for retries; `None` if it is too long.
    fn to_stored(&self) -> Option<CommitResult> {
        let Self::Messages(messages) = self else { return None };
        let items = || messages.iter().flat_map(|message| &message.items);
        if items().map(Message::encoded_len).sum::<usize>() > STORED_RESULT_BYTES_MAX {
            return None;
        }
        let summary = messages.last()?.summary.clone();
        let mut whole = ExecuteResponse { items: items().cloned().collect(), summary, ..ExecuteResponse::default() };
        if whole.encoded_len() > STORED_RESULT_BYTES_MAX {
            // The statistics grow with the number of shards.
            whole.summary.as_mut()?.shards.clear();
            whole.summary.as_mut()?.warnings.truncate(1);
        }
        Some(CommitResult(whole.encode_to_vec()))
    }
}

pub(crate) struct Committed {
    pub(crate) commit: CommitTransactionResponse,
    pub(crate) output: Output,
    /// The first schema warnings of all statements.
    pub(crate) warnings: Vec<SchemaViolation>,
}

impl Committed {
    /// The result of an update, or a summary alone if that was omitted.
    pub(crate) fn take_messages(&mut self) -> Vec<ExecuteResponse> {
        if let Output::Messages(messages) = &mut self.output {
            return std::mem::take(messages);
        }
        let summary = QuerySummary { documents_changed: self.commit.documents, ..QuerySummary::default() };
        vec![ExecuteResponse { summary: Some(summary), ..ExecuteResponse::default() }]
    }

    /// Adds the headers that mark the response to a retry, and a write with schema warnings.
    pub(crate) fn describe(&self, response: &mut Response) {
        if !self.warnings.is_empty() {
            response.headers_mut().insert("phoenixml-schema-warnings", self.warnings.len().into());
        }
        let marks = [
            ("phoenixml-replayed", self.commit.replayed),
            ("phoenixml-result-omitted", matches!(self.output, Output::Omitted)),
        ];
        for (name, _) in marks.into_iter().filter(|(_, applies)| *applies) {
            response.headers_mut().insert(name, HeaderValue::from_static("true"));
        }
    }

    pub(crate) async fn respond(mut self, writer: ResultWriter) -> Result<Response, Problem> {
        let mut response = writer.respond_whole(self.take_messages()).await?;
        self.describe(&mut response);
        Ok(response)
    }
}

/// Rolls a transaction back if the client disconnects before it has ended.
struct RollbackGuard {
    services: Services,
    transaction_id: Option<String>,
}

impl Drop for RollbackGuard {
    fn drop(&mut self) {
        if let (Some(transaction_id), Ok(runtime)) = (self.transaction_id.take(), tokio::runtime::Handle::try_current())
        {
            let client = self.services.clone();
            runtime
                .spawn(async move { client.rollback_transaction(RollbackTransactionRequest { transaction_id }).await });
        }
    }
}

fn is_retryable(problem: &Problem) -> bool {
    matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted)
}

fn unknown_outcome(cause: &Problem, transaction_id: &str) -> Problem {
    let message = format!("the commit may have succeeded: {}", cause.error.message);
    let help = format!("GET /v1/transactions/{transaction_id}?settle=true returns the outcome");
    Problem::new(Code::OutcomeUnknown, message).help(help).with("transaction", transaction_id)
}

pub(crate) struct AutoCommit {
    pub(crate) statements: Vec<Statement>,
    pub(crate) isolation: Isolation,
    /// Errors name the index of the statement that failed.
    pub(crate) is_batch: bool,
    /// If the result is too long to be stored for retries, commit an empty transaction instead. That uses up the write id, so no
    /// other attempt can apply the statements either.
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
        let timeout = services.timeout().unwrap_or(Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT));
        let deadline = Instant::now() + timeout;
        let fingerprints = self.statements.iter().map(Statement::fingerprint);
        let mut begin = BeginTransactionRequest {
            isolation: self.isolation.into(),
            timeout_ms: u64::try_from(timeout.as_millis()).ok(),
            read_only: false,
            request_digest: if write_id.is_some() { write_id::digest(fingerprints) } else { bytes::Bytes::new() },
            write_id,
            will_retry: true,
            retry_of: String::new(),
            at_leader: self.has_result() && services.may_forward(),
        };
        let mut wait_ms = CONFLICT_WAIT_MS_MIN;
        let mut statements = &self.statements[..];
        loop {
            let may_skip = self.needs_replay && begin.write_id.is_some() && !statements.is_empty();
            let problem = match Box::pin(self.attempt(services, statements, &mut begin, deadline)).await {
                Err(problem) if may_skip && problem.error.code == Code::TooLarge => {
                    statements = &[];
                    continue;
                }
                Err(problem) if is_retryable(&problem) => problem,
                outcome => return outcome,
            };
            // Transaction ids are unique, so they spread rivals like random numbers, and a simulation can replay them.
            let jitter = BuildHasherDefault::<DefaultHasher>::default().hash_one(&begin.retry_of);
            let wait = Duration::from_millis(1 + jitter % wait_ms);
            // An attempt that runs into the deadline would turn a clear conflict into an unknown outcome.
            if Instant::now() + wait + timeout / 10 >= deadline {
                return Err(problem);
            }
            tokio::time::sleep(wait).await;
            wait_ms = (wait_ms * 2).min(CONFLICT_WAIT_MS_MAX);
        }
    }

    /// Whether the response has the items of a query.
    fn has_result(&self) -> bool {
        !self.is_batch && matches!(self.statements[..], [Statement::Execute(_)])
    }

    /// The document that the request changes, if it names exactly one.
    fn only_document(&self) -> Option<OnlyDocument> {
        let (container, name) = match &self.statements[..] {
            [Statement::Patch(patch)] => (&patch.container, &patch.name),
            [Statement::SetMetadata(request, _)] => (&request.container, &request.name),
            _ => return None,
        };
        Some(OnlyDocument { container: container.clone(), name: name.clone() })
    }

    /// The commit of an earlier request, with the result that the `extensions` of the call carry.
    fn replay(&self, commit: CommitTransactionResponse, extensions: &Extensions) -> Committed {
        let stored = extensions.get().and_then(|CommitResult(bytes)| ExecuteResponse::decode(&bytes[..]).ok());
        let output = match stored.filter(|message| message.summary.is_some()) {
            Some(message) => Output::Messages(vec![message]),
            None if self.has_result() => Output::Omitted,
            None => Output::None,
        };
        Committed { commit, warnings: output.warnings().to_vec(), output }
    }

    /// Ends an attempt after a failed call. A remote coordinator may have committed it regardless, or may have failed itself.
    async fn abandon(
        &self,
        mut guard: RollbackGuard,
        problem: Problem,
        may_be_remote: bool,
    ) -> Result<Committed, Problem> {
        let transaction_id = guard.transaction_id.clone().unwrap_or_default();
        let client = guard.services.clone();
        let rollback =
            client.rollback_transaction(RollbackTransactionRequest { transaction_id: transaction_id.clone() }).await;
        guard.transaction_id = None;
        // A concurrent attempt with the same write id may have committed, and caused this failure.
        if let Ok(response) = &rollback
            && let Some(commit) = response.get_ref().earlier_commit
        {
            return Ok(self.replay(commit, response.extensions()));
        }
        if !may_be_remote {
            return Err(problem);
        }
        if rollback.is_err() {
            let request = GetTransactionRequest { transaction_id: transaction_id.clone(), settle: true };
            let settled =
                client.get_transaction(request).await.ok().and_then(|response| response.into_inner().transaction);
            if settled.is_none_or(|info| info.state != "aborted") {
                return Err(unknown_outcome(&problem, &transaction_id));
            }
        }
        if !matches!(problem.error.code, Code::NotLeader | Code::TxnNotFound | Code::OutcomeUnknown) {
            return Err(problem);
        }
        Err(Problem::new(Code::TxnAborted, "the node that ran the update has failed, and nothing was changed")
            .help("retry the request"))
    }

    /// Leaves its transaction in `begin`, as the predecessor of the next attempt.
    async fn attempt(
        &self,
        services: &Services,
        statements: &[Statement],
        begin: &mut BeginTransactionRequest,
        deadline: Instant,
    ) -> Result<Committed, Problem> {
        let in_time = || services.with_timeout(deadline.saturating_duration_since(Instant::now()));
        let may_be_remote = begin.at_leader && !begin.retry_of.is_empty();
        let stores_result = begin.write_id.is_some() && self.has_result();
        let mut request = tonic::Request::new(begin.clone());
        request
            .extensions_mut()
            .insert(ExpectedLookups(self.statements.iter().filter_map(Statement::lookup).collect()));
        if let Some(document) = self.only_document() {
            request.extensions_mut().insert(document);
        }
        let (_, begun, extensions) = in_time().begin_transaction(request).await?.into_parts();
        if let Some(commit) = begun.earlier_commit {
            return Ok(self.replay(commit, &extensions));
        }
        let transaction_id = begun.transaction.unwrap_or_default().transaction_id;
        begin.retry_of.clone_from(&transaction_id);
        let mut guard = RollbackGuard { services: services.clone(), transaction_id: Some(transaction_id.clone()) };
        let mut output = if self.has_result() { Output::Omitted } else { Output::None };
        let mut warnings = Vec::new();
        for (index, statement) in statements.iter().enumerate() {
            output = match statement.run(&in_time(), transaction_id.clone(), may_be_remote).await {
                Ok(output) => output,
                Err(problem) => {
                    let problem = if self.is_batch { problem.with("operation", index) } else { problem };
                    return self.abandon(guard, problem, may_be_remote).await;
                }
            };
            warnings.extend(output.warnings().iter().take(WARNINGS_MAX - warnings.len()).cloned());
        }
        let mut request = tonic::Request::new(CommitTransactionRequest { transaction_id: transaction_id.clone() });
        if stores_result && let Some(result) = output.to_stored() {
            request.extensions_mut().insert(result);
        } else if stores_result && self.needs_replay && !statements.is_empty() {
            let problem = Problem::new(Code::TooLarge, "the result is too long to be stored for retries");
            return self.abandon(guard, problem, may_be_remote).await;
        }
        match in_time().commit_transaction(request).await.map_err(Problem::from) {
            Ok(commit) => {
                guard.transaction_id = None;
                let (_, commit, extensions) = commit.into_parts();
                Ok(if commit.replayed {
                    self.replay(commit, &extensions)
                } else {
                    Committed { commit, output, warnings }
                })
            }
            Err(problem) if leaves_open(problem.error.code) => Err(unknown_outcome(&problem, &transaction_id)),
            // Both mean that it has ended.
            Err(problem) if is_retryable(&problem) => {
                guard.transaction_id = None;
                Err(problem)
            }
            Err(problem) if may_be_remote => self.abandon(guard, problem, true).await,
            Err(problem) => Err(problem),
        }
    }
}
