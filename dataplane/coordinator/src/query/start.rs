//! Starts queries, with or without a transaction.
//!
//! In a transaction a query reads at the transaction's start timestamp, and sees the transaction's own writes. A query
//! that reads a container with such writes, or that updates documents, runs on this node and keeps the lock on the
//! transaction.

use crate::blocking::catch_panic_async;
use crate::coordinator::Coordinator;
use crate::error::CoordinatorError;
use crate::limits::{MAX_RESULTS_DEFAULT, RESULT_PIECES_BUFFERED};
use crate::query::adapt::adapt_to_request;
use crate::query::compiled::CompiledQuery;
use crate::query::evaluate::{RUNNING, run_engine};
use crate::query::explain_indexes::describe_reading;
use crate::query::modules::StoredModules;
use crate::query::plan::{ShardRestriction, compile, compile_key, only_key, requested_key, with_line_ends};
use crate::query::query_run::QueryRun;
use crate::query::request::{QueryRequest, ResultPart, Summary};
use crate::query::results::ResultSender;
use crate::running_queries::{Beginning, RunningQuery};
use crate::shards::transport::ReadConsistency;
use crate::slow_queries::Slow;
use crate::transactions::active::TransactionGuard;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use phoenixmldb_types::{ClusterMap, ContainerName, TxnHandle, boxed};
use phoenixmldb_xquery::distribute::Plan;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

/// The error of an updating query outside a transaction. A call whose answer is lost is repeated, and would update
/// twice.
fn needs_transaction() -> CoordinatorError {
    CoordinatorError::Query {
        code: "XUST0001".to_owned(),
        message: "an updating query requires a transaction: begin one, execute the query in it, and commit".to_owned(),
        place: None,
    }
}

/// A query that this node works on: its place among the queries of the node, and its entry in the list of operators.
struct AdmittedQuery {
    slot: OwnedSemaphorePermit,
    running: RunningQuery,
}

impl Coordinator {
    /// Error: too many queries are open.
    fn admit(
        &self,
        request: &QueryRequest,
        transaction: Option<TxnHandle>,
        limit: Duration,
    ) -> Result<AdmittedQuery, CoordinatorError> {
        let slot = self.queries().admit()?;
        let QueryRequest { text, peer_address, now_ms, .. } = request;
        let begins = Beginning { text, peer_address, transaction, now_ms: *now_ms, limit };
        Ok(AdmittedQuery { slot, running: self.running_queries().begin(&begins) })
    }

    /// The modules that a query can import. Must be called on the runtime.
    pub(super) fn modules(&self, request: &QueryRequest, deadline: Instant) -> StoredModules {
        let (coordinator, runtime) = (self.clone(), Handle::current());
        let (consistency, at) = (request.consistency, request.at);
        StoredModules { coordinator, consistency, at, deadline, runtime, was_asked: AtomicBool::new(false) }
    }

    /// Compiles a query, unless this node has done that before. `map` is what the caller sees. Must be called on the runtime.
    async fn compiled(
        &self,
        request: &QueryRequest,
        map: &ClusterMap,
        deadline: Instant,
    ) -> Result<CompiledQuery, CoordinatorError> {
        let key = compile_key(request, map);
        let compiled = match self.kept_queries().get(&request.text, &key) {
            Some(known) => known,
            None => {
                let (modules, request, key) = (self.modules(request, deadline), request.clone(), key.clone());
                let compile_and_keep = move || {
                    let compiled = compile(&request, &key, &modules)?;
                    // A module may have changed by the next time.
                    if !modules.was_asked.load(Ordering::Relaxed) {
                        modules.coordinator.kept_queries().put(&request.text, key, &compiled);
                    }
                    Ok::<_, CoordinatorError>(compiled)
                };
                run_engine(compile_and_keep).await??
            }
        };
        let compiled = adapt_to_request(compiled, request, map);
        if request.variables.is_empty() || !request.structured_variables.is_empty() || !key.may_restrict(&compiled) {
            return Ok(compiled);
        }
        let request = request.clone();
        Ok(CompiledQuery { only_key: run_engine(move || only_key(&request, &key)).await?, ..compiled })
    }

    /// Describes how a query would run.
    #[boxed]
    pub async fn explain(&self, request: QueryRequest) -> Result<String, CoordinatorError> {
        let request = with_line_ends(request);
        let limit = Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT);
        let map = self.visible_map()?;
        let requested_key = requested_key(&request)?;
        let shards = map.shards.shards.len();
        let mut compiled = self.compiled(&request, &map, Instant::now() + limit).await?;
        self.choose_join(&mut compiled, &request, limit).await;
        let read = compiled.plan.fragments().filter_map(|fragment| ContainerName::parse(&fragment.container).ok());
        for container in read {
            // A plan can be made for a container that does not exist, and so for one that the caller does not see.
            self.call().sees(container.as_str())?;
        }
        let planned = compiled.clone();
        let indexes = run_engine(move || describe_reading(&map, &planned, &request)).await?;
        let on_one_shard = |key: &str, why: &str| {
            let plan = compiled.plan.describe(1) + &indexes;
            format!(
                "restricted to the shard of key {key}{why}\nshards_queried=1 of {shards}, restricted_by=shard_key\n{plan}"
            )
        };
        Ok(match (requested_key, &compiled.only_key) {
            (Some(key), _) => on_one_shard(&key, ""),
            (None, Some((_, key))) => on_one_shard(key, ", derived from the query"),
            (None, None) => compiled.plan.describe(shards) + &indexes,
        })
    }

    /// Runs a query. Static errors are returned at once. The result arrives through the receiver, with the summary as
    /// its last piece. Dropping the receiver stops the work on all shards.
    #[boxed]
    pub async fn query(
        &self,
        mut request: QueryRequest,
        limit: Duration,
    ) -> Result<mpsc::Receiver<Result<ResultPart, CoordinatorError>>, CoordinatorError> {
        if let Some(at) = request.at {
            let this = self.for_reads(request.consistency);
            request.consistency = this.check_given_timestamp(at, request.consistency, limit).await?;
        }
        let admitted = self.admit(&request, None, limit)?;
        self.start_query(request, limit, None, admitted).await
    }

    /// Runs a query in a transaction, as [`Coordinator::query`]. The changes of an updating query become writes of the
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
        request.consistency = ReadConsistency::Strong;
        let mut guard = transaction.lock_open().await?;
        let calls = &mut guard.buffer().calls;
        if calls.is_done(stamp)? {
            return Err(CoordinatorError::OutcomeForgotten);
        }
        // Before the call is marked as done: a query that is not admitted has not run.
        let admitted = self.admit(&request, Some(handle), limit)?;
        calls.mark_done(stamp);
        self.start_query(request, limit, Some(guard), admitted).await
    }

    /// `guard` is the lock on the query's transaction, which the query keeps only if it runs on this node.
    async fn start_query(
        &self,
        request: QueryRequest,
        limit: Duration,
        guard: Option<TransactionGuard>,
        AdmittedQuery { slot, running }: AdmittedQuery,
    ) -> Result<mpsc::Receiver<Result<ResultPart, CoordinatorError>>, CoordinatorError> {
        let started = Instant::now();
        let request = with_line_ends(request);
        let deadline = started + limit;
        let shards_total = self.router().shards()?.len() as u32;
        let transaction = guard.as_ref().map(|guard| guard.transaction.clone());
        let requested_key = requested_key(&request)?;
        let prepared = async {
            let mut compiled = self.compiled(&request, &*self.visible_map()?, deadline).await?;
            // In a transaction a join runs here, where its writes are.
            if guard.is_none() {
                Box::pin(self.choose_join(&mut compiled, &request, limit)).await;
            }
            let guard = self.adapt_to_transaction(&mut compiled, guard).await?;
            Ok::<_, CoordinatorError>((compiled, guard))
        };
        let (mut compiled, guard) = tokio::select! {
            // Without this, each poll draws a random number, and a simulated history depends on when other threads end.
            biased;
            prepared = prepared => prepared?,
            // Fetching a module that the query imports can take long.
            () = running.killed() => return Err(CoordinatorError::QueryKilled { documents_changed: 0 }),
        };
        let (sender, receiver) = mpsc::channel(RESULT_PIECES_BUFFERED);
        let restriction = match (requested_key, compiled.only_key.take()) {
            (Some(key), _) => Some(ShardRestriction { key, container: None }),
            (None, Some((container, key))) => Some(ShardRestriction { key, container: Some(container) }),
            (None, None) => None,
        };
        let restricted_by = if restriction.is_some() { "shard_key" } else { "" };
        let summary = Summary { shards_total, restricted_by, kind: compiled.kind(), ..Summary::default() };
        let items_max = if request.max_results == 0 { MAX_RESULTS_DEFAULT } else { request.max_results };
        let (truncate, form) = (request.truncate, compiled.form.take());
        let sent = running.sent().clone();
        let mut output = ResultSender { sender: sender.clone(), items_max, truncate, form, summary, sent };
        let this = self.for_reads(request.consistency);
        tokio::spawn(async move {
            let _slot = slot;
            let run = QueryRun {
                coordinator: &this,
                request: &request,
                compiled: &compiled,
                restriction,
                deadline,
                transaction,
                guard: tokio::sync::Mutex::new(guard),
            };
            // After a panic the reader has to get an error as the last piece, or an incomplete result would look
            // complete.
            let work = async { catch_panic_async(RUNNING, run.run(&mut output)).await.flatten() };
            let ended = tokio::select! {
                biased;
                ended = tokio::time::timeout_at(deadline, work) => ended,
                () = running.killed() => {
                    Ok(Err(CoordinatorError::QueryKilled { documents_changed: output.summary.documents_changed }))
                }
                // The reader has gone. Dropping the work stops it on all shards.
                () = sender.closed() => return this.log_if_slow(&request, started, &output.summary, "disconnected"),
            };
            let end = match &ended {
                Ok(Ok(())) => "answered",
                Ok(Err(error)) => error.code().name(),
                Err(_) => "timed out",
            };
            this.log_if_slow(&request, started, &output.summary, end);
            let last = match ended {
                Ok(Ok(())) => {
                    output.summary.elapsed_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
                    Ok(ResultPart::Summary(output.summary))
                }
                Ok(Err(error @ CoordinatorError::QueryKilled { .. })) => Err(error),
                // The error of a shard that noticed the deadline a little earlier than this node.
                Ok(Err(_)) if Instant::now() + Duration::from_millis(2) >= deadline => {
                    Err(CoordinatorError::Deadline { limit })
                }
                Ok(Err(error)) => Err(error),
                Err(_) => Err(CoordinatorError::Deadline { limit }),
            };
            // The work has ended, however long a slow reader takes for the rest.
            drop(running);
            // Fails if the reader has gone.
            drop(sender.send(last).await);
        });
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

    /// Adapts the plan to the query's transaction, if there is one. Returns the lock on the transaction if the query
    /// has to keep it, which is the case if the query runs on this node. A serializable transaction remembers the
    /// container that other queries read.
    async fn adapt_to_transaction(
        &self,
        compiled: &mut CompiledQuery,
        guard: Option<TransactionGuard>,
    ) -> Result<Option<TransactionGuard>, CoordinatorError> {
        let is_updating = compiled.query.is_updating();
        let Some(mut guard) = guard else {
            return if is_updating { Err(needs_transaction()) } else { Ok(None) };
        };
        let transaction = guard.transaction.clone();
        if is_updating && transaction.request.read_only {
            return Err(CoordinatorError::TransactionReadOnly { txn: transaction.handle });
        }
        let mut containers = Vec::new();
        for fragment in compiled.plan.fragments() {
            match self.find_collection(Some(&transaction), &fragment.container).await {
                Ok(container) => containers.push(container.id),
                // The query may never come to this aggregate.
                Err(_) if compiled.plan.fragments().count() > 1 => {
                    containers.clear();
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        let buffer = guard.buffer();
        if containers.is_empty() || buffer.writes.keys().any(|written| containers.contains(&written.container)) {
            if compiled.plan.fragment().is_some() {
                compiled.plan = Plan::Here("the transaction has uncommitted writes that the shards cannot see");
            }
            return Ok(Some(guard));
        }
        if transaction.is_serializable() {
            buffer.reads.containers.extend(containers);
        }
        Ok(None)
    }
}
