//! One attempt of `runner.rs`: begins a transaction, takes the steps of the script, and commits.

use super::context::RequestContext;
use super::forwarding::{
    AfterQuery, BEGIN, COMMIT, DELETE, EXECUTE, ForwardingRpc, GET, PUT, ROLLBACK, SET_METADATA, SHOW,
    TransactionMethod,
};
use super::transaction_id::TransactionId;
use super::transactions::Recalled;
use crate::limits::{STORED_RESULT_BYTES_MAX, UPDATE_RESULT_BYTES_MAX};
use phoenixmldb_proto::call_outcome::leaves_open;
use phoenixmldb_proto::local::{Admission, AdmittedMessages, Caller, Committed, Output, Script, Step, answered};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, CommitTransactionResponse, ExecuteResponse, GetTransactionRequest,
    RollbackTransactionResponse, SchemaViolation, TransactionDeleteRequest, TransactionExecuteRequest,
    TransactionExecuteResponse, TransactionGetRequest, TransactionPutRequest, TransactionSetMetadataRequest,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::{REQUEST_DEADLINE_MS_MAX, WARNINGS_MAX};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Extensions, Status};

/// Has each call of a script admitted, audited and counted like that of a client.
#[derive(Clone)]
pub(super) struct Calls {
    pub(super) rpc: Arc<ForwardingRpc>,
    pub(super) caller: Arc<dyn Caller>,
    /// The timeout of the script.
    pub(super) timeout: Duration,
    pub(super) deadline: Instant,
}

impl Calls {
    async fn admit(&self, method: TransactionMethod) -> Result<(RequestContext, Arc<dyn Admission>), Status> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        let timeout = left.clamp(Duration::from_millis(1), Duration::from_millis(REQUEST_DEADLINE_MS_MAX));
        let mut extensions = Extensions::new();
        let admission = self.caller.admit(method.path, &mut extensions).await?;
        Ok((RequestContext::new(self.rpc.coordinator(), &extensions, Some(timeout))?, admission))
    }

    async fn make<T, F: Future<Output = Result<T, Status>> + Send>(
        &self,
        method: TransactionMethod,
        work: impl FnOnce(RequestContext) -> F,
    ) -> Result<T, Status> {
        let (context, admission) = self.admit(method).await?;
        Ok(answered(&*admission, self.rpc.count(method, Box::pin(work(context))).await).await?.into_inner())
    }

    async fn put(&self, request: TransactionPutRequest) -> Result<Output, Problem> {
        let put = self.make(PUT, |context| self.rpc.put(context, request)).await?;
        Ok(Output::Warnings(put.document.unwrap_or_default().warnings))
    }

    async fn execute(&self, request: TransactionExecuteRequest, after: AfterQuery) -> Result<Output, Problem> {
        let (context, admission) = self.admit(EXECUTE).await?;
        let started = self.rpc.count(EXECUTE, Box::pin(self.rpc.execute(context, request, after))).await;
        let response = answered(&*admission, started).await?;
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
                self.make(DELETE, |context| self.rpc.delete(context, request)).await?;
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
                let set = self.make(SET_METADATA, |context| self.rpc.set_metadata(context, request)).await?;
                Ok(Output::Metadata(set.metadata.unwrap_or_default()))
            }
            Step::Rewrite { container, name, rewrite, .. } => {
                let (container, name) = (container.clone(), name.clone());
                let read = TransactionGetRequest { transaction_id, container, name, ..Default::default() };
                let content = rewrite(self.make(GET, |context| self.rpc.get(context, read.clone())).await?)?;
                let TransactionGetRequest { transaction_id, container, name, .. } = read;
                self.put(TransactionPutRequest { transaction_id, container, name, content, ..Default::default() }).await
            }
        }
    }

    /// The attempt may have failed because its time is up.
    fn with_more_time(&self) -> Self {
        Self { deadline: Instant::now() + self.timeout, ..self.clone() }
    }

    async fn rollback(self, transaction_id: String) -> Recalled<RollbackTransactionResponse> {
        self.make(ROLLBACK, |context| self.rpc.rollback(context, transaction_id)).await
    }
}

/// Rolls a transaction back if the client disconnects before it has ended.
struct RollbackGuard<'a> {
    calls: &'a Calls,
    transaction_id: Option<String>,
}

impl Drop for RollbackGuard<'_> {
    fn drop(&mut self) {
        if let (Some(id), Ok(runtime)) = (self.transaction_id.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(self.calls.with_more_time().rollback(id));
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
fn to_stored(output: &Output) -> Option<Vec<u8>> {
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
    Some(whole.encode_to_vec())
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
    pub(super) calls: Calls,
    pub(super) script: &'a Script,
    pub(super) plan: Plan,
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
    fn only_document(&self) -> Option<(&str, &str)> {
        let (container, name) = match &self.script.steps[..] {
            [Step::Rewrite { container, name, .. }] => (container, name),
            [Step::SetMetadata(request, _)] => (&request.container, &request.name),
            _ => return None,
        };
        Some((container, name))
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

    /// The commit of an earlier request, with the result that it has stored.
    fn replay(&self, commit: CommitTransactionResponse, result: Option<&[u8]>) -> Committed {
        let stored = result.and_then(|bytes| ExecuteResponse::decode(bytes).ok());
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
        mut guard: RollbackGuard<'_>,
        problem: Problem,
        may_be_remote: bool,
    ) -> Result<Committed, Problem> {
        let transaction_id = guard.transaction_id.clone().unwrap_or_default();
        let rollback = self.calls.with_more_time().rollback(transaction_id.clone()).await;
        guard.transaction_id = None;
        // A concurrent attempt with the same write id may have committed, and caused this failure.
        if let Ok((RollbackTransactionResponse { earlier_commit: Some(commit), .. }, result)) = &rollback {
            return Ok(self.replay(*commit, result.as_deref()));
        }
        if !may_be_remote {
            // Without that lookup, the failure may be an effect of such a commit.
            return Err(rollback.err().filter(|_| self.script.write_id.is_some()).map_or(problem, Problem::from));
        }
        if rollback.is_err() {
            let request = GetTransactionRequest { transaction_id: transaction_id.clone(), settle: true };
            let calls = self.calls.with_more_time();
            let settled = calls.make(SHOW, |context| calls.rpc.show(context, request)).await;
            if settled.ok().and_then(|settled| settled.transaction).is_none_or(|info| info.state != "aborted") {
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
    pub(super) async fn run(&self, begin: &mut BeginTransactionRequest) -> Result<Committed, Problem> {
        let Self { calls, script, .. } = self;
        let may_be_remote = begin.at_leader && !begin.retry_of.is_empty();
        let (context, admission) = calls.admit(BEGIN).await?;
        let coordinator = context.coordinator.clone();
        let begun = calls.rpc.count(BEGIN, Box::pin(calls.rpc.begin(context, begin.clone(), self.only_document())));
        let (begun, result) = answered(&*admission, begun.await).await?.into_inner();
        if let Some(commit) = begun.earlier_commit {
            return Ok(self.replay(commit, result.as_deref()));
        }
        let transaction_id = begun.transaction.unwrap_or_default().transaction_id;
        coordinator.look_ahead(TransactionId::parse(&transaction_id)?.handle, self.lookups());
        begin.retry_of.clone_from(&transaction_id);
        let mut guard = RollbackGuard { calls, transaction_id: Some(transaction_id.clone()) };
        let mut output = if self.has_result() { Output::Omitted } else { Output::None };
        let mut warnings = Vec::new();
        let after = if may_be_remote { AfterQuery::Commit } else { AfterQuery::Anything };
        for (index, step) in script.steps.iter().enumerate().filter(|_| self.plan == Plan::AllSteps) {
            output = match calls.take(step, transaction_id.clone(), after).await {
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
        let committed = calls.make(COMMIT, |context| calls.rpc.commit(context, transaction_id.clone(), stored)).await;
        match committed.map_err(Problem::from) {
            Ok((commit, result)) => {
                guard.transaction_id = None;
                Ok(if commit.replayed {
                    self.replay(commit, result.as_deref())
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
