//! One attempt of `runner.rs`: begins a transaction, takes the steps of the script, and commits.

use super::context::RequestContext;
use super::forwarding::{BEGIN, COMMIT, DELETE, EXECUTE, GET, PUT, ROLLBACK, SET_METADATA, TransactionMethod};
use super::transaction_id::TransactionId;
use super::transactions::{Recalled, TransactionRpc};
use crate::limits::{STORED_RESULT_BYTES_MAX, UPDATE_RESULT_BYTES_MAX};
use futures::TryFutureExt;
use parking_lot::Mutex;
use phoenixmldb_access::{Need, Permissions, need};
use phoenixmldb_coordinator::{Replay, Statement};
use phoenixmldb_proto::call_outcome::leaves_open;
use phoenixmldb_proto::local::{
    Admission, AdmittedMessages, Caller, Committed, Output, Pending, Script, Step, answered,
};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, CommitTransactionResponse, ExecuteResponse, RollbackTransactionResponse, SchemaViolation,
    TransactionDeleteRequest, TransactionExecuteRequest, TransactionExecuteResponse, TransactionGetRequest,
    TransactionPutRequest, TransactionSetMetadataRequest, WriteId,
};
use phoenixmldb_types::limits::{REQUEST_DEADLINE_MS_MAX, WARNINGS_MAX};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Code, TxnHandle};
use phoenixmldb_xquery::web::Invocation;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Extensions, Response, Status};

/// Who has sent a script.
#[derive(Clone)]
pub(super) enum Source {
    /// Each call is admitted, audited and counted like that of a client.
    Gate(Arc<dyn Caller>),
    /// The node that has forwarded the script does all of that.
    Peer(Box<RequestContext>),
}

struct Unaudited;

impl Admission for Unaudited {
    fn revocation(&self) -> Option<Status> {
        None
    }

    fn answered(&self, error: Option<Status>) -> Pending<'_, Option<Status>> {
        Box::pin(async { error })
    }

    fn ended(&self, _: Option<Code>) {}
}

#[derive(Clone)]
pub(super) struct Calls {
    pub(super) rpc: TransactionRpc,
    source: Source,
    replay: Option<Replay>,
    /// The timeout of the script.
    timeout: Duration,
    pub(super) deadline: Instant,
}

impl Calls {
    pub(super) async fn admit(
        &self,
        method: TransactionMethod,
    ) -> Result<(RequestContext, Arc<dyn Admission>), Status> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        let timeout = Some(left.clamp(Duration::from_millis(1), Duration::from_millis(REQUEST_DEADLINE_MS_MAX)));
        let (context, admission): (_, Arc<dyn Admission>) = match &self.source {
            Source::Gate(caller) => {
                let mut extensions = Extensions::new();
                let admission = caller.admit(method.path, &mut extensions).await?;
                (RequestContext::new(&self.rpc.coordinator, &extensions, timeout)?, admission)
            }
            Source::Peer(context) => {
                let needed = if let Need::Container(needed) = need(method.path) { needed } else { Permissions::NONE };
                let coordinator = context.coordinator.needing(needed);
                (RequestContext { coordinator, timeout, ..(**context).clone() }, Arc::new(Unaudited))
            }
        };
        Ok((self.replay.iter().fold(context, |context, replay| context.in_replay(replay)), admission))
    }

    pub(super) fn invocation(&self) -> Option<Arc<Invocation>> {
        match &self.source {
            Source::Gate(caller) => {
                let mut extensions = Extensions::new();
                caller.describe(&mut extensions);
                extensions.remove()
            }
            Source::Peer(context) => context.invocation.clone(),
        }
    }

    pub(super) async fn count<T>(
        &self,
        method: TransactionMethod,
        work: Pending<'_, Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let work = work.map_ok(Response::new);
        match self.source {
            Source::Gate(_) => self.rpc.counters.observe(method.counted_as, work).await,
            Source::Peer(_) => work.await,
        }
    }

    async fn make<T, F: Future<Output = Result<T, Status>> + Send>(
        &self,
        method: TransactionMethod,
        work: impl FnOnce(RequestContext) -> F,
    ) -> Result<T, Status> {
        let (context, admission) = self.admit(method).await?;
        Ok(answered(&*admission, self.count(method, Box::pin(work(context))).await).await?.into_inner())
    }

    async fn put(&self, request: TransactionPutRequest) -> Result<Output, Problem> {
        let put = self.make(PUT, |context| async move { self.rpc.put(&context, request).await }).await?;
        Ok(Output::Warnings(put.document.unwrap_or_default().warnings))
    }

    async fn execute(&self, request: TransactionExecuteRequest) -> Result<Output, Problem> {
        let (context, admission) = self.admit(EXECUTE).await?;
        let started = self.count(EXECUTE, Box::pin(self.rpc.execute(context, request))).await;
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

    async fn take(&self, step: &Step, transaction_id: String) -> Result<Output, Problem> {
        match step {
            Step::Put(request) => self.put(TransactionPutRequest { transaction_id, ..request.clone() }).await,
            Step::Delete(request) => {
                let request = TransactionDeleteRequest { transaction_id, ..request.clone() };
                self.make(DELETE, |context| async move { self.rpc.delete(&context, request).await }).await?;
                Ok(Output::None)
            }
            Step::Execute(request) => {
                self.execute(TransactionExecuteRequest { transaction_id, ..request.clone() }).await
            }
            Step::SetMetadata(request, precondition) => {
                // Any other write to the document since the transaction began makes the commit fail.
                if let Some(precondition) = precondition {
                    (precondition.check)().await?;
                }
                let request = TransactionSetMetadataRequest { transaction_id, ..request.clone() };
                let set = self
                    .make(SET_METADATA, |context| async move { self.rpc.set_metadata(&context, request).await })
                    .await?;
                Ok(Output::Metadata(set.metadata.unwrap_or_default()))
            }
            Step::Rewrite { container, name, rewrite, .. } => {
                let (container, name) = (container.clone(), name.clone());
                let read = TransactionGetRequest { transaction_id, container, name, ..Default::default() };
                let get = read.clone();
                let content =
                    rewrite(self.make(GET, |context| async move { self.rpc.get(&context, get).await }).await?)?;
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
        let rpc = &self.rpc;
        self.make(ROLLBACK, |context| async move { rpc.rollback(&context, &transaction_id).await }).await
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

pub(super) fn warnings_of(output: &Output) -> &[SchemaViolation] {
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

#[derive(Clone)]
pub(super) struct Attempt {
    pub(super) calls: Calls,
    pub(super) script: Arc<Script>,
    /// That of the script, or one that this node has given to it.
    pub(super) write_id: Option<WriteId>,
    pub(super) plan: Plan,
}

/// What the steps of a script have returned.
struct Taken {
    output: Output,
    warnings: Vec<SchemaViolation>,
}

/// Repeats the steps of an attempt for its commit. Nothing has left the node, so any answers will do.
struct Repetition {
    attempt: Attempt,
    transaction_id: String,
    last: Mutex<Option<Taken>>,
}

#[phoenixmldb_types::boxed]
impl Statement for Repetition {
    async fn repeat(&self, replay: &Replay) -> bool {
        let calls = Calls { replay: Some(replay.clone()), ..self.attempt.calls.clone() };
        let Ok((taken, stored)) = self.attempt.take_steps(&calls, &self.transaction_id).await else { return false };
        replay.store_with_commit(stored.unwrap_or_default());
        *self.last.lock() = Some(taken);
        true
    }
}

impl Attempt {
    pub(super) fn new(rpc: TransactionRpc, source: Source, script: Script) -> Self {
        let calls =
            Calls { rpc, source, replay: None, timeout: script.timeout, deadline: Instant::now() + script.timeout };
        Self { calls, write_id: script.write_id.clone(), script: Arc::new(script), plan: Plan::AllSteps }
    }

    /// Whether the response has the items of a query.
    fn has_result(&self) -> bool {
        self.script.query().is_some()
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

    /// Ends an attempt after a failed call.
    async fn abandon(&self, mut guard: RollbackGuard<'_>, problem: Problem) -> Result<Committed, Problem> {
        let transaction_id = guard.transaction_id.clone().unwrap_or_default();
        let rollback = self.calls.with_more_time().rollback(transaction_id).await;
        guard.transaction_id = None;
        // A concurrent attempt with the same write id may have committed, and caused this failure.
        if let Ok((RollbackTransactionResponse { earlier_commit: Some(commit), .. }, result)) = &rollback {
            return Ok(self.replay(*commit, result.as_deref()));
        }
        // Without that lookup, the failure may be an effect of such a commit.
        Err(rollback.err().filter(|_| self.write_id.is_some()).map_or(problem, Problem::from))
    }

    /// Also returns the result that the commit has to store under the write ID.
    async fn take_steps(&self, calls: &Calls, transaction_id: &str) -> Result<(Taken, Option<Vec<u8>>), Problem> {
        let mut output = if self.has_result() { Output::Omitted } else { Output::None };
        let mut warnings = Vec::new();
        for (index, step) in self.script.steps.iter().enumerate().filter(|_| self.plan == Plan::AllSteps) {
            let taken = calls.take(step, transaction_id.to_owned()).await;
            output = taken
                .map_err(|problem| if self.script.is_batch { problem.with("operation", index) } else { problem })?;
            warnings.extend(warnings_of(&output).iter().take(WARNINGS_MAX - warnings.len()).cloned());
        }
        let stores_result = self.write_id.is_some() && self.has_result();
        let stored = stores_result.then(|| to_stored(&output)).flatten();
        if stores_result && stored.is_none() && self.may_skip() {
            return Err(Problem::new(Code::TooLarge, "the result is too long to be stored for retries"));
        }
        Ok((Taken { output, warnings }, stored))
    }

    /// A precondition holds only if any later write to its document makes the commit fail.
    fn may_repeat(&self) -> bool {
        !self.script.steps.iter().any(|step| matches!(step, Step::SetMetadata(_, Some(_))))
    }

    /// Leaves its transaction in `begin`, as the predecessor of the next attempt.
    pub(super) async fn run(&self, begin: &mut BeginTransactionRequest) -> Result<Committed, Problem> {
        let calls = &self.calls;
        let (context, admission) = calls.admit(BEGIN).await?;
        let begun = calls.count(BEGIN, Box::pin(calls.rpc.begin(&context, begin.clone(), self.only_document())));
        let (begun, result) = answered(&*admission, begun.await).await?.into_inner();
        if let Some(commit) = begun.earlier_commit {
            return Ok(self.replay(commit, result.as_deref()));
        }
        let transaction_id = begun.transaction.unwrap_or_default().transaction_id;
        let (coordinator, handle): (_, TxnHandle) =
            (&context.coordinator, TransactionId::parse(&transaction_id)?.handle);
        let repetition = Arc::new(Repetition {
            attempt: self.clone(),
            transaction_id: transaction_id.clone(),
            last: Mutex::default(),
        });
        coordinator.run_by_node(handle, self.may_repeat().then(|| repetition.clone() as _));
        coordinator.look_ahead(handle, self.lookups());
        begin.retry_of.clone_from(&transaction_id);
        let mut guard = RollbackGuard { calls, transaction_id: Some(transaction_id.clone()) };
        let (taken, stored) = match self.take_steps(calls, &transaction_id).await {
            Ok(taken) => taken,
            Err(problem) => {
                let conflict = coordinator.check_snapshot_reads(handle).err();
                let conflict = conflict.filter(|_| !planted::on(Bug::ChainReportsEarlyError));
                return self.abandon(guard, conflict.map_or(problem, |it| crate::error::status(it).into())).await;
            }
        };
        let id = transaction_id.as_str();
        let committed = calls.make(COMMIT, |context| async move { calls.rpc.commit(&context, id, stored).await }).await;
        match committed.map_err(Problem::from) {
            Ok((mut commit, result)) => {
                guard.transaction_id = None;
                if commit.replayed {
                    return Ok(self.replay(commit, result.as_deref()));
                }
                // Another call of the same query may have another key.
                let has_key =
                    self.script.query().is_some_and(|it| it.options.as_ref().is_some_and(|it| it.shard_key.is_some()));
                commit
                    .home
                    .take_if(|_| !has_key && coordinator.home_of_commit(handle).is_some_and(|home| home.is_by_key));
                let Taken { output, warnings } = repetition.last.lock().take().unwrap_or(taken);
                Ok(Committed { commit, output, warnings })
            }
            Err(problem) if leaves_open(problem.error.code) => Err(unknown_outcome(&problem, &transaction_id)),
            // Both mean that it has ended.
            Err(problem) if matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted) => {
                guard.transaction_id = None;
                Err(problem)
            }
            Err(problem) => Err(problem),
        }
    }
}
