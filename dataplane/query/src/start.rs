//! Starts queries, with or without a transaction.
//!
//! In a transaction a query reads at the transaction's start timestamp, and sees the transaction's own writes. It keeps the
//! lock on the transaction while its plan is evaluated.

use crate::compile::compiled::{CompiledQuery, plan, with_line_ends};
use crate::compile::literals::as_written;
use crate::compile::modules::StoredModules;
use crate::coordinator::QueryCoordinator;
use crate::endpoint::{is_single_json, not_single};
use crate::explain::tree::explain;
use crate::fragments::pruning::requested_key;
use crate::limits::{
    DEADLINE_SLACK_MS, MAX_RESULTS_DEFAULT, RESULT_PIECES_BUFFERED, SLOW_READER_POLL_MS, TASKLESS_QUERY_MS_MAX,
};
use crate::monitoring::running_queries::{Beginning, RunningQuery};
use crate::monitoring::slow_queries::Slow;
use crate::query_run::QueryRun;
use crate::request::{Explanation, QueryRequest, ResultPart, Summary};
use crate::results::merge::ResultSender;
use crate::task::QueryTask;
use phoenixmldb_coordinator::engine::{RUNNING, run_engine};
use phoenixmldb_coordinator::transactions::active::TransactionGuard;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::items::OutputForm;
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_runtime::admission::Slot;
use phoenixmldb_runtime::blocking::catch_panic_async;
use phoenixmldb_runtime::query_shape::QueryShape;
use phoenixmldb_runtime::threads::Runtime;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use phoenixmldb_types::{Code, TxnHandle, boxed};
use phoenixmldb_xquery::functions::parsing::has_parameter_document;
use phoenixmldb_xquery::{NoResolver, Options, Sources};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A query that this node works on: its place among the queries of the node, and its entry in the list of operators.
struct AdmittedQuery {
    slot: Slot,
    running: RunningQuery,
    /// Before it waited for its place.
    started: Instant,
}

/// Holds a query's place until the query is found waiting for its reader, so that slow readers keep out nobody. Never returns.
async fn hold_while_working<T>(slot: Slot, result: &mpsc::Sender<T>) -> ! {
    loop {
        tokio::time::sleep(Duration::from_millis(SLOW_READER_POLL_MS)).await;
        if result.capacity() == 0 {
            break;
        }
    }
    drop(slot);
    std::future::pending().await
}

/// Functions and validators may wrap the error of a canceled request in one of their own, which clients would not retry.
fn with_cancellation(error: CoordinatorError) -> CoordinatorError {
    phoenixmldb_memory::cancellation().map_or(error, CoordinatorError::from)
}

impl QueryCoordinator {
    /// Error: the query has waited too long for a place.
    async fn admit_query(
        &self,
        request: &QueryRequest,
        transaction: Option<TxnHandle>,
        limit: Duration,
    ) -> Result<AdmittedQuery, CoordinatorError> {
        let started = Instant::now();
        let slot = self.admit(&request.text, limit).await.inspect_err(|error| self.record_rejection(request, error))?;
        let QueryRequest { text, peer_address, now_ms, .. } = request;
        let begins = Beginning { text, peer_address, transaction, now_ms: *now_ms, limit };
        Ok(AdmittedQuery { slot, running: self.running_queries().begin(&begins), started })
    }

    /// The modules that a query can import. Must be called on the runtime.
    pub(crate) fn modules(&self, request: &QueryRequest, deadline: Instant) -> StoredModules {
        // Compiled code is cached, so it must not come from undecided changes.
        let (coordinator, runtime) = (self.with(self.reading_for(None)), Runtime::current());
        let (consistency, at) = (request.consistency, request.at);
        let endpoint_code = request.invocation.as_ref().map(|invocation| invocation.code.clone());
        let (versions, failure) = Default::default();
        StoredModules { coordinator, consistency, at, deadline, runtime, versions, failure, endpoint_code }
    }

    /// Compiles a query, unless this node has done so with the same versions of its modules. Must be called on the runtime.
    /// `written` is its text as the client has sent it.
    pub(crate) async fn compiled(
        &self,
        request: &QueryRequest,
        written: &str,
        deadline: Instant,
    ) -> Result<CompiledQuery, CoordinatorError> {
        if let Some(invocation) = &request.invocation {
            Box::pin(self.check_invocation(invocation, request, deadline)).await?;
        }
        let modules = self.modules(request, deadline);
        let endpoint_code = modules.endpoint_code.as_ref().map(|code| code.digest);
        let defaults = self.default_namespaces(request).await?;
        let key = defaults.cache_key(&request.text);
        let options = Options {
            main_namespaces: defaults.bindings.clone(),
            default_collation: request.collation.as_deref().map(Into::into),
            optimize: !request.skips_optimizer,
            ..Options::default()
        };
        // The cache knows a query by its text and namespaces alone.
        let is_cacheable = options.optimize && options.default_collation.is_none();
        if is_cacheable
            && let Some(known) = self.compiled_queries().get(&key)
            && known.namespaces.bindings == defaults.bindings
            && known.endpoint_code == endpoint_code
            && modules.are_current(&known.modules).await
        {
            // Equal bindings can come from different containers.
            return Ok(CompiledQuery { namespaces: defaults.into(), ..known });
        }
        let (text, shape) = (request.text.clone(), QueryShape::of(written));
        let compile = move || {
            let planned = plan(&text, &options, &modules).map_err(|error| defaults.explain(modules.explain(error)))?;
            Ok::<_, CoordinatorError>(CompiledQuery {
                shape,
                text: text.into(),
                planned,
                modules: modules.versions.into_inner().into(),
                endpoint_code,
                namespaces: defaults.into(),
                histories: Arc::default(),
            })
        };
        self.count_compilation();
        let compiled = run_engine(compile).await??;
        if is_cacheable {
            self.compiled_queries().put(&key, &compiled);
        }
        Ok(compiled)
    }

    /// Describes how a query would run.
    #[boxed]
    pub async fn explain(&self, request: QueryRequest) -> Result<Explanation, CoordinatorError> {
        let request = with_line_ends(request);
        requested_key(&request)?;
        let deadline = Instant::now() + Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT);
        let compiled = self.compiled(&request, &request.text, deadline).await?;
        let plan = explain(self, &compiled, &request).await?;
        Ok(Explanation { plan, is_updating: compiled.planned.query().is_updating() })
    }

    /// Runs a query. Static errors are returned at once. The result arrives through the receiver, with the summary as
    /// its last piece. Dropping the receiver stops the work on all shards.
    #[boxed]
    pub async fn query(
        &self,
        request: QueryRequest,
        limit: Duration,
    ) -> Result<mpsc::Receiver<Result<ResultPart, CoordinatorError>>, CoordinatorError> {
        if let Some(at) = request.at.filter(|at| *at != 0) {
            self.check_given_timestamp(at, request.consistency, limit).await?;
        }
        let admitted = self.admit_query(&request, None, limit).await?;
        self.clone().with_given_timestamp(request.at).start_query(request, limit, None, admitted).await
    }

    /// Runs a query in a transaction, as [`QueryCoordinator::query`]. The changes of an updating query become writes of the
    /// transaction; the summary counts the changed documents. With a stamp the call works once.
    ///
    /// Error: [`CoordinatorError::OutcomeForgotten`] for a repeated call, because results are not kept.
    #[boxed]
    pub async fn query_in(
        &self,
        handle: TxnHandle,
        mut request: QueryRequest,
        stamp: Option<SessionStamp>,
        limit: Duration,
    ) -> Result<mpsc::Receiver<Result<ResultPart, CoordinatorError>>, CoordinatorError> {
        let transaction = self.active_transaction(handle)?;
        // A result without some shards is no snapshot, and neither is a stale result.
        if request.allow_partial || request.at.is_some() || request.consistency == ReadConsistency::Stale {
            let rule = "a transaction reads its own snapshot of all shards".to_owned();
            return Err(CoordinatorError::Field { field: "options", rule });
        }
        request.at = Some(transaction.read_ts().0);
        let mut guard = transaction.lock_open().await?;
        // The shards know nothing about the writes of an open transaction.
        request.hints &= guard.buffer().writes.is_empty();
        let calls = &mut guard.buffer().calls;
        if calls.is_done(stamp)? {
            return Err(CoordinatorError::OutcomeForgotten);
        }
        // Before the call is marked as done: a query that is not admitted has not run.
        let admitted = self.admit_query(&request, Some(handle), limit).await?;
        calls.mark_done(stamp);
        self.start_query(request, limit, Some(guard), admitted).await
    }

    /// `guard` is the lock on the query's transaction.
    async fn start_query(
        &self,
        request: QueryRequest,
        limit: Duration,
        guard: Option<TransactionGuard>,
        AdmittedQuery { slot, running, started }: AdmittedQuery,
    ) -> Result<mpsc::Receiver<Result<ResultPart, CoordinatorError>>, CoordinatorError> {
        let mut request = with_line_ends(request);
        let deadline = started + limit;
        let shards_total = self.router().shards()?.len() as u32;
        let transaction = guard.as_ref().map(|guard| guard.transaction.clone());
        requested_key(&request)?;
        // A query that reads no data reports this timestamp, and its next page passes it back.
        let zero = request.at.take_if(|at| *at == 0);
        let compiled = tokio::select! {
            // Without this, each poll draws a random number, and a simulated history depends on when other threads end.
            biased;
            compiled = self.compiled_with_parameters(&mut request, deadline) => compiled,
            // Fetching a module that the query imports can take long.
            () = running.killed() => return Err(CoordinatorError::QueryKilled { documents_changed: 0 }),
        };
        let (compiled, substitution) = compiled.inspect_err(|error| self.record_rejection(&request, error))?;
        if let Some(at) = zero.filter(|_| compiled.planned.sources() != Sources::None) {
            self.check_given_timestamp(at, request.consistency, limit).await?;
        }
        let query = compiled.planned.query();
        if query.is_updating() {
            let transaction = transaction.as_ref().filter(|_| !request.is_read_only);
            let transaction = transaction.ok_or(CoordinatorError::UpdateInRead)?;
            if transaction.request.read_only {
                return Err(CoordinatorError::TransactionReadOnly { txn: transaction.handle });
            }
        }
        // A parameter document is read when the query runs.
        let parameters =
            (!has_parameter_document(query.static_context())).then(|| request.style.parameters(query, &NoResolver));
        let parameters = parameters.transpose().map_err(|error| engine_error(&error, &compiled.text));
        let parameters = parameters.map_err(|error| as_written(error, substitution.as_ref(), &request))?;
        let (sender, receiver) = mpsc::channel(RESULT_PIECES_BUFFERED);
        let summary = Summary { shards_total, kind: "here", ..Summary::default() };
        let items_max = if request.max_results == 0 { MAX_RESULTS_DEFAULT } else { request.max_results };
        // Without a `rest:response`, the shards may deliver the result, and only its length shows that it is not one value.
        let is_single = request.needs_single_json()
            && !compiled.planned.may_respond()
            && parameters.as_ref().is_some_and(is_single_json);
        let items_max = if is_single { 1 } else { items_max };
        let (truncate, form) = (request.truncate, parameters.as_ref().and_then(OutputForm::of));
        let sent = running.sent().clone();
        let mut output = ResultSender {
            sender: sender.clone(),
            items_max,
            truncate,
            form,
            csv: None,
            summary,
            is_zero: false,
            sent,
        };
        let this = self.clone();
        // A query that another node has forwarded has no account yet.
        let account = phoenixmldb_memory::current().unwrap_or_default();
        let is_short = compiled.histories.whole.is_within(Duration::from_millis(TASKLESS_QUERY_MS_MAX));
        let run = QueryTask::new(account.scope(async move {
            let run = QueryRun {
                coordinator: &this,
                request: &request,
                compiled: &compiled,
                deadline,
                transaction,
                guard: tokio::sync::Mutex::new(guard),
            };
            // After a panic the reader has to get an error as the last piece, or an incomplete result would look
            // complete.
            let work = async {
                catch_panic_async(RUNNING, run.run(&mut output)).await.flatten().map_err(with_cancellation)?;
                output.end().await
            };
            let ended = tokio::select! {
                biased;
                ended = tokio::time::timeout_at(deadline, work) => ended,
                () = running.killed() => {
                    Ok(Err(CoordinatorError::QueryKilled { documents_changed: output.summary.documents_changed }))
                }
                // The reader has gone. Dropping the work stops it on all shards.
                () = sender.closed() => {
                    run.record(started, &output.summary, None);
                    return this.log_if_slow(&request, started, &output.summary, "disconnected");
                }
                never = hold_while_working(slot, &sender) => match never {},
            };
            compiled.histories.whole.record(started.elapsed());
            let end = match &ended {
                Ok(Ok(())) => "answered",
                Ok(Err(error)) => error.code().name(),
                Err(_) => "timed out",
            };
            let error = ended
                .as_ref()
                .map_or(Some(Code::DeadlineExceeded), |ended| ended.as_ref().err().map(CoordinatorError::code));
            run.record(started, &output.summary, error);
            this.log_if_slow(&request, started, &output.summary, end);
            let last = match ended {
                Ok(Ok(())) => {
                    output.summary.elapsed_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
                    Ok(ResultPart::Summary(output.summary))
                }
                Ok(Err(error @ CoordinatorError::QueryKilled { .. })) => Err(error),
                Ok(Err(CoordinatorError::TooManyResults { .. })) if is_single => Err(engine_error(&not_single(), "")),
                // The error of a shard that noticed the deadline a little earlier than this node.
                Ok(Err(_)) if Instant::now() + Duration::from_millis(DEADLINE_SLACK_MS) >= deadline => {
                    Err(CoordinatorError::Deadline { limit })
                }
                Ok(Err(error)) => Err(as_written(error, substitution.as_ref(), &request)),
                Err(_) => Err(CoordinatorError::Deadline { limit }),
            };
            // The work has ended, however long a slow reader takes for the rest.
            drop(running);
            let last = if request.hints { Box::pin(run.with_hints(last, output.is_zero)).await } else { last };
            // Fails if the reader has gone.
            drop(sender.send(last).await);
        }));
        if is_short {
            run.until_result(&receiver).await;
        } else {
            run.spawn();
        }
        Ok(receiver)
    }

    /// `end` says how the query has ended.
    fn log_if_slow(&self, request: &QueryRequest, started: Instant, summary: &Summary, end: &str) {
        let Some(Slow { shape, times, longest }) =
            self.slow_queries().ended(&request.text, started.elapsed(), Instant::now())
        else {
            return;
        };
        let documents: u64 = summary.shards.iter().map(|(_, shard)| shard.documents).sum();
        let (longest_ms, user, from) = (longest.as_millis(), self.user().unwrap_or_default(), &request.peer_address);
        tracing::warn!(
            times,
            longest_ms,
            ?shape,
            runs = summary.kind,
            documents,
            items = summary.items,
            end,
            user,
            from,
            "slow query"
        );
    }
}
