//! One attempt of `runner.rs`: begins a transaction, takes the steps of the script, and commits.

use super::forwarding::{AfterQuery, ForwardingRpc};
use super::transaction_id::TransactionId;
use super::wire::for_caller;
use crate::limits::{STORED_RESULT_BYTES_MAX, UPDATE_RESULT_BYTES_MAX};
use phoenixmldb_proto::call_outcome::leaves_open;
use phoenixmldb_proto::local::{
    Admission, AdmittedMessages, Answer, Caller, Committed, Output, Script, Step, answered,
};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::transaction_service_server::TransactionService;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, BeginTransactionResponse, CommitTransactionRequest, CommitTransactionResponse,
    ExecuteResponse, GetTransactionRequest, RollbackTransactionRequest, RollbackTransactionResponse, SchemaViolation,
    TransactionDeleteRequest, TransactionExecuteRequest, TransactionExecuteResponse, TransactionGetRequest,
    TransactionPutRequest, TransactionSetMetadataRequest,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::idempotency::{CommitResult, OnlyDocument};
use phoenixmldb_types::limits::WARNINGS_MAX;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Extensions, Request, Response, Status};

/// The gRPC path of a method of `TransactionService`.
macro_rules! path {
    ($method:literal) => {
        concat!("/phoenixmldb.v1.TransactionService/", $method)
    };
}

/// Makes calls as a client of the service would.
#[derive(Clone)]
struct Client {
    rpc: Arc<ForwardingRpc>,
    caller: Arc<dyn Caller>,
    deadline: Instant,
}

impl Client {
    async fn admit<T>(&self, path: &'static str, message: T) -> Result<(Request<T>, Arc<dyn Admission>), Status> {
        let mut request = Request::new(message);
        request.set_timeout(self.deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1)));
        let admission = self.caller.admit(path, request.extensions_mut()).await?;
        Ok((request, admission))
    }

    async fn call<'a, T, U>(
        &'a self,
        path: &'static str,
        message: T,
        method: impl FnOnce(&'a ForwardingRpc, Request<T>) -> Answer<'a, U>,
    ) -> Result<Response<U>, Status> {
        let (request, admission) = self.admit(path, message).await?;
        answered(&*admission, method(&self.rpc, request).await).await
    }

    async fn put(&self, request: TransactionPutRequest) -> Result<Output, Problem> {
        let put = self.call(path!("TransactionPut"), request, ForwardingRpc::transaction_put).await?;
        Ok(Output::Warnings(put.into_inner().document.unwrap_or_default().warnings))
    }

    async fn execute(&self, request: TransactionExecuteRequest, after: AfterQuery) -> Result<Output, Problem> {
        let (request, admission) = self.admit(path!("TransactionExecute"), request).await?;
        let response = answered(&*admission, Box::pin(self.rpc.execute_before(request, after)).await).await?;
        let mut stream = AdmittedMessages::new(response.into_inner(), admission);
        let mut messages = Vec::new();
        let mut bytes = 0;
        while let Some(TransactionExecuteResponse { items, summary, read }) = stream.message().await? {
            let message = ExecuteResponse { items, summary, read, ..ExecuteResponse::default() };
            bytes += message.encoded_len();
            if bytes > UPDATE_RESULT_BYTES_MAX {
                let reason =
                    format!("the result of the update exceeds the limit of {} MiB", UPDATE_RESULT_BYTES_MAX >> 20);
                return Err(Problem::new(Code::TooLarge, reason)
                    .help("return less, or run the update in an explicit transaction"));
            }
            messages.push(message);
        }
        Ok(Output::Messages(messages))
    }

    async fn take(&self, step: &Step, transaction_id: String, after: AfterQuery) -> Result<Output, Problem> {
        match step {
            Step::Put(request) => self.put(TransactionPutRequest { transaction_id, ..request.clone() }).await,
            Step::Delete(request) => {
                let request = TransactionDeleteRequest { transaction_id, ..request.clone() };
                self.call(path!("TransactionDelete"), request, ForwardingRpc::transaction_delete).await?;
                Ok(Output::None)
            }
            Step::Execute(request) => {
                self.execute(TransactionExecuteRequest { transaction_id, ..request.clone() }, after).await
            }
            Step::SetMetadata(request, precondition) => {
                // Any other write to the document since the transaction began makes the commit fail.
                if let Some(precondition) = precondition {
                    (precondition.check)().await?;
                }
                let request = TransactionSetMetadataRequest { transaction_id, ..request.clone() };
                let set = self.call(path!("TransactionSetMetadata"), request, ForwardingRpc::transaction_set_metadata);
                Ok(Output::Metadata(set.await?.into_inner().metadata.unwrap_or_default()))
            }
            Step::Rewrite { container, name, rewrite, .. } => {
                let read = TransactionGetRequest {
                    transaction_id: transaction_id.clone(),
                    container: container.clone(),
                    name: name.clone(),
                    ..TransactionGetRequest::default()
                };
                let found = self.call(path!("TransactionGet"), read, ForwardingRpc::transaction_get).await?;
                let put = TransactionPutRequest {
                    transaction_id,
                    container: container.clone(),
                    name: name.clone(),
                    content: rewrite(found.into_inner())?,
                    ..TransactionPutRequest::default()
                };
                self.put(put).await
            }
        }
    }

    async fn rollback(&self, transaction_id: String) -> Result<Response<RollbackTransactionResponse>, Status> {
        let request = RollbackTransactionRequest { transaction_id };
        self.call(path!("RollbackTransaction"), request, ForwardingRpc::rollback_transaction).await
    }

    /// The attempt may have failed because its time is up.
    fn with_more_time(&self, timeout: Duration) -> Self {
        Self { deadline: Instant::now() + timeout, ..self.clone() }
    }
}

/// Rolls a transaction back if the client disconnects before it has ended.
struct RollbackGuard {
    client: Client,
    timeout: Duration,
    transaction_id: Option<String>,
}

impl Drop for RollbackGuard {
    fn drop(&mut self) {
        if let (Some(transaction_id), Ok(runtime)) = (self.transaction_id.take(), tokio::runtime::Handle::try_current())
        {
            let client = self.client.with_more_time(self.timeout);
            runtime.spawn(async move { client.rollback(transaction_id).await });
        }
    }
}

fn warnings_of(output: &Output) -> &[SchemaViolation] {
    match output {
        Output::Warnings(warnings) => warnings,
        Output::Messages(messages) => {
            messages.last().and_then(|last| last.summary.as_ref()).map_or(&[], |summary| &summary.warnings)
        }
        Output::None | Output::Omitted | Output::Metadata(_) => &[],
    }
}

/// The result of a query as it is stored for retries; `None` if it is too long.
fn to_stored(output: &Output) -> Option<CommitResult> {
    let Output::Messages(messages) = output else { return None };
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

fn unknown_outcome(cause: &Problem, transaction_id: &str) -> Problem {
    let message = format!("the commit may have succeeded: {}", cause.error.message);
    let help = format!("GET /v1/transactions/{transaction_id}?settle=true returns the outcome");
    Problem::new(Code::OutcomeUnknown, message).help(help).with("transaction", transaction_id)
}

/// What an attempt commits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Plan {
    AllSteps,
    /// Nothing, because the result is too long to be stored for retries. No other attempt can then apply the steps either.
    UseUpWriteId,
}

pub(super) struct Attempt<'a> {
    pub(super) rpc: &'a Arc<ForwardingRpc>,
    pub(super) caller: Arc<dyn Caller>,
    pub(super) script: &'a Script,
    pub(super) plan: Plan,
    pub(super) deadline: Instant,
}

impl Attempt<'_> {
    /// Whether the response has the items of a query.
    pub(super) fn has_result(&self) -> bool {
        !self.script.is_batch && matches!(self.script.steps[..], [Step::Execute(_)])
    }

    /// Whether a result that is too long leads to [`Plan::UseUpWriteId`].
    pub(super) fn may_skip(&self) -> bool {
        self.script.needs_replay && self.script.write_id.is_some() && self.plan == Plan::AllSteps
    }

    /// The document that the script changes, if it names exactly one.
    fn only_document(&self) -> Option<OnlyDocument> {
        let (container, name) = match &self.script.steps[..] {
            [Step::Rewrite { container, name, .. }] => (container, name),
            [Step::SetMetadata(request, _)] => (&request.container, &request.name),
            _ => return None,
        };
        Some(OnlyDocument { container: container.clone(), name: name.clone() })
    }

    /// The containers and names of the documents whose existence or version the steps check.
    fn lookups(&self) -> Vec<(String, String)> {
        let lookup = |step: &Step| match step {
            Step::Delete(delete) => Some((delete.container.clone(), delete.name.clone())),
            Step::Put(put) if put.if_version.is_some() || put.overwrite == Some(false) => {
                Some((put.container.clone(), put.name.clone()))
            }
            Step::Put(_) | Step::Execute(_) | Step::Rewrite { .. } | Step::SetMetadata(..) => None,
        };
        self.script.steps.iter().filter_map(lookup).collect()
    }

    /// The commit of an earlier request, with the result that the `extensions` of the call carry.
    fn replay(&self, commit: CommitTransactionResponse, extensions: &Extensions) -> Committed {
        let stored = extensions.get().and_then(|CommitResult(bytes)| ExecuteResponse::decode(&bytes[..]).ok());
        let output = match stored.filter(|message| message.summary.is_some()) {
            Some(message) => Output::Messages(vec![message]),
            None if self.has_result() => Output::Omitted,
            None => Output::None,
        };
        Committed { commit, warnings: warnings_of(&output).to_vec(), output }
    }

    /// Ends an attempt after a failed call. A remote coordinator may have committed it regardless, or may have failed itself.
    async fn abandon(
        &self,
        mut guard: RollbackGuard,
        problem: Problem,
        may_be_remote: bool,
    ) -> Result<Committed, Problem> {
        let transaction_id = guard.transaction_id.clone().unwrap_or_default();
        let client = guard.client.with_more_time(guard.timeout);
        let rollback = client.rollback(transaction_id.clone()).await;
        guard.transaction_id = None;
        // A concurrent attempt with the same write id may have committed, and caused this failure.
        if let Ok(response) = &rollback
            && let Some(commit) = response.get_ref().earlier_commit
        {
            return Ok(self.replay(commit, response.extensions()));
        }
        if !may_be_remote {
            // Without that lookup, the failure may be an effect of such a commit.
            return Err(rollback.err().filter(|_| self.script.write_id.is_some()).map_or(problem, Problem::from));
        }
        if rollback.is_err() {
            let request = GetTransactionRequest { transaction_id: transaction_id.clone(), settle: true };
            let client = client.with_more_time(guard.timeout);
            let settled = client.call(path!("GetTransaction"), request, ForwardingRpc::get_transaction).await;
            let settled = settled.ok().and_then(|response| response.into_inner().transaction);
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

    async fn begin(
        &self,
        client: &Client,
        begin: BeginTransactionRequest,
    ) -> Result<Response<BeginTransactionResponse>, Status> {
        let (mut request, admission) = client.admit(path!("BeginTransaction"), begin).await?;
        if let Some(document) = self.only_document() {
            request.extensions_mut().insert(document);
        }
        let coordinator = for_caller(self.rpc.coordinator(), &request)?;
        let response = answered(&*admission, self.rpc.begin_transaction(request).await).await?;
        if let Some(open) = &response.get_ref().transaction {
            coordinator.look_ahead(TransactionId::parse(&open.transaction_id)?.handle, self.lookups());
        }
        Ok(response)
    }

    /// Leaves its transaction in `begin`, as the predecessor of the next attempt.
    pub(super) async fn run(&self, begin: &mut BeginTransactionRequest) -> Result<Committed, Problem> {
        let script = self.script;
        let client = Client { rpc: self.rpc.clone(), caller: self.caller.clone(), deadline: self.deadline };
        let may_be_remote = begin.at_leader && !begin.retry_of.is_empty();
        let (_, begun, extensions) = self.begin(&client, begin.clone()).await?.into_parts();
        if let Some(commit) = begun.earlier_commit {
            return Ok(self.replay(commit, &extensions));
        }
        let transaction_id = begun.transaction.unwrap_or_default().transaction_id;
        begin.retry_of.clone_from(&transaction_id);
        let mut guard = RollbackGuard {
            client: client.clone(),
            timeout: script.timeout,
            transaction_id: Some(transaction_id.clone()),
        };
        let mut output = if self.has_result() { Output::Omitted } else { Output::None };
        let mut warnings = Vec::new();
        let after = if may_be_remote { AfterQuery::Commit } else { AfterQuery::Anything };
        for (index, step) in script.steps.iter().enumerate().filter(|_| self.plan == Plan::AllSteps) {
            output = match client.take(step, transaction_id.clone(), after).await {
                Ok(output) => output,
                Err(problem) => {
                    let problem = if script.is_batch { problem.with("operation", index) } else { problem };
                    return self.abandon(guard, problem, may_be_remote).await;
                }
            };
            warnings.extend(warnings_of(&output).iter().take(WARNINGS_MAX - warnings.len()).cloned());
        }
        let stores_result = script.write_id.is_some() && self.has_result();
        let stored = stores_result.then(|| to_stored(&output)).flatten();
        if stores_result && stored.is_none() && self.may_skip() {
            let problem = Problem::new(Code::TooLarge, "the result is too long to be stored for retries");
            return self.abandon(guard, problem, may_be_remote).await;
        }
        let request = CommitTransactionRequest { transaction_id: transaction_id.clone() };
        let committed = client.call(path!("CommitTransaction"), request, |rpc, mut request| {
            if let Some(result) = stored {
                request.extensions_mut().insert(result);
            }
            rpc.commit_transaction(request)
        });
        match committed.await.map_err(Problem::from) {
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
            Err(problem) if matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted) => {
                guard.transaction_id = None;
                Err(problem)
            }
            Err(problem) if may_be_remote => self.abandon(guard, problem, true).await,
            Err(problem) => Err(problem),
        }
    }
}
