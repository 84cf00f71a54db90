//! Runs the statements of one request in a transaction of their own, and retries it after conflicts.

use crate::body::too_large;
use crate::conditions::{EntityTags, current_version};
use crate::context::Context;
use crate::limits::{CONFLICT_WAIT_MS_MAX, CONFLICT_WAIT_MS_MIN, UPDATE_RESULT_BYTES_MAX};
use crate::results;
use crate::services::Services;
use crate::write_id;
use futures::StreamExt;
use phoenixmldb_proto::call_outcome::leaves_open;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, CommitTransactionRequest, CommitTransactionResponse, ExecuteResponse, Isolation, Metadata,
    RollbackTransactionRequest, TransactionDeleteRequest, TransactionExecuteRequest, TransactionPutRequest,
    TransactionSetMetadataRequest,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use prost::Message;
use rand::RngExt;
use std::time::Duration;
use tokio::time::Instant;

/// A call without its transaction id.
pub(crate) enum Statement {
    Put(TransactionPutRequest),
    Delete(TransactionDeleteRequest),
    Execute(TransactionExecuteRequest),
    /// With the value of `If-Match`.
    SetMetadata(TransactionSetMetadataRequest, Option<EntityTags>),
}

impl Statement {
    fn fingerprint(&self) -> bytes::Bytes {
        let (kind, request) = match self {
            Self::Put(request) => ("put".to_owned(), request.encode_to_vec()),
            Self::Delete(request) => ("delete".to_owned(), request.encode_to_vec()),
            Self::Execute(request) => ("execute".to_owned(), request.encode_to_vec()),
            Self::SetMetadata(request, tags) => (format!("metadata {tags:?}"), request.encode_to_vec()),
        };
        write_id::digest([kind.into_bytes(), request])
    }

    async fn run(&self, services: &Services, transaction_id: String) -> Result<Output, Problem> {
        let mut client = services.transactions();
        match self {
            Self::Put(request) => {
                client.transaction_put(TransactionPutRequest { transaction_id, ..request.clone() }).await?;
                Ok(Output::None)
            }
            Self::Delete(request) => {
                client.transaction_delete(TransactionDeleteRequest { transaction_id, ..request.clone() }).await?;
                Ok(Output::None)
            }
            Self::Execute(request) => {
                let request = TransactionExecuteRequest { transaction_id, ..request.clone() };
                let mut stream = results::of_transaction(client.transaction_execute(request).await?.into_inner());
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
            Self::SetMetadata(request, tags) => {
                // Any other write to the document since the transaction began makes the commit fail.
                if let Some(tags) = tags {
                    tags.require(
                        current_version(services, None, request.container.clone(), request.name.clone()).await?,
                    )?;
                }
                let request = TransactionSetMetadataRequest { transaction_id, ..request.clone() };
                Ok(Output::Metadata(
                    client.transaction_set_metadata(request).await?.into_inner().metadata.unwrap_or_default(),
                ))
            }
        }
    }
}

/// What the last statement returned.
pub(crate) enum Output {
    /// Also if an earlier request with the same write id has committed, because outputs are not stored.
    None,
    Messages(Vec<ExecuteResponse>),
    Metadata(Metadata),
}

pub(crate) struct Committed {
    pub(crate) commit: CommitTransactionResponse,
    pub(crate) output: Output,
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
            let mut client = self.services.transactions();
            runtime
                .spawn(async move { client.rollback_transaction(RollbackTransactionRequest { transaction_id }).await });
        }
    }
}

pub(crate) struct AutoCommit {
    pub(crate) statements: Vec<Statement>,
    pub(crate) isolation: Isolation,
    /// Errors name the index of the statement that failed.
    pub(crate) is_batch: bool,
}

impl AutoCommit {
    pub(crate) fn single(statement: Statement, isolation: Isolation) -> Self {
        Self { statements: vec![statement], isolation, is_batch: false }
    }

    pub(crate) async fn run(self, context: &Context) -> Result<Committed, Problem> {
        let timeout = context.services.timeout().unwrap_or(Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT));
        let deadline = Instant::now() + timeout;
        let write_id = write_id::of(context).await?;
        let fingerprints = self.statements.iter().map(Statement::fingerprint);
        let begin = BeginTransactionRequest {
            isolation: self.isolation.into(),
            timeout_ms: u64::try_from(timeout.as_millis()).ok(),
            read_only: false,
            request_digest: if write_id.is_some() { write_id::digest(fingerprints) } else { bytes::Bytes::new() },
            write_id,
        };
        let mut wait_ms = CONFLICT_WAIT_MS_MIN;
        loop {
            let problem = match Box::pin(self.attempt(&context.services, begin.clone(), deadline)).await {
                Err(problem) if matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted) => problem,
                outcome => return outcome,
            };
            let wait = Duration::from_millis(rand::rng().random_range(1..=wait_ms));
            // An attempt that runs into the deadline would turn a clear conflict into an unknown outcome.
            if Instant::now() + wait + timeout / 10 >= deadline {
                return Err(problem);
            }
            tokio::time::sleep(wait).await;
            wait_ms = (wait_ms * 2).min(CONFLICT_WAIT_MS_MAX);
        }
    }

    async fn attempt(
        &self,
        services: &Services,
        begin: BeginTransactionRequest,
        deadline: Instant,
    ) -> Result<Committed, Problem> {
        let in_time = || services.with_timeout(deadline.saturating_duration_since(Instant::now()));
        let begun = in_time().transactions().begin_transaction(begin).await?.into_inner();
        if let Some(commit) = begun.earlier_commit {
            return Ok(Committed { commit, output: Output::None });
        }
        let transaction_id = begun.transaction.unwrap_or_default().transaction_id;
        let mut guard = RollbackGuard { services: services.clone(), transaction_id: Some(transaction_id.clone()) };
        let mut output = Output::None;
        for (index, statement) in self.statements.iter().enumerate() {
            output = match statement.run(&in_time(), transaction_id.clone()).await {
                Ok(output) => output,
                Err(problem) => {
                    let request = RollbackTransactionRequest { transaction_id };
                    let rollback = services.transactions().rollback_transaction(request).await;
                    guard.transaction_id = None;
                    // A concurrent attempt with the same write id may have committed, and caused this failure.
                    return match rollback.ok().and_then(|response| response.into_inner().earlier_commit) {
                        Some(commit) => Ok(Committed { commit, output: Output::None }),
                        None if self.is_batch => Err(problem.with("operation", index)),
                        None => Err(problem),
                    };
                }
            };
        }
        let request = CommitTransactionRequest { transaction_id: transaction_id.clone() };
        match in_time().transactions().commit_transaction(request).await.map_err(Problem::from) {
            Ok(commit) => {
                guard.transaction_id = None;
                let commit = commit.into_inner();
                Ok(Committed { output: if commit.replayed { Output::None } else { output }, commit })
            }
            Err(problem) if leaves_open(problem.error.code) => {
                let message = format!("the commit may have succeeded: {}", problem.error.message);
                let help = format!("GET /v1/transactions/{transaction_id}?settle=true returns the outcome");
                Err(Problem::new(Code::OutcomeUnknown, message).help(help).with("transaction", transaction_id))
            }
            Err(problem) => Err(problem),
        }
    }
}
