//! The engine's work on this node: it may take long, fail, or panic, and none of that must harm other requests.

use crate::blocking::{catch_panic, run_at_process_priority};
use crate::error::{CoordinatorError, engine_error};
use crate::query::compiled::CompiledQuery;
use crate::query::request::QueryRequest;
use crate::shards::items::{ResultItem, serialize};
use crate::time::utc;
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::{Item, QName, QueryBudget, Sequence};
use phoenixmldb_xquery::distribute::joins::{compile_fragment, fragment_variables};
use phoenixmldb_xquery::distribute::{Plan, SortKeys};
use phoenixmldb_xquery::{DynamicContext, NoResolver};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::Instant;

/// What error messages call the work of a query in which the program has a fault.
pub(crate) const RUNNING: &str = "running a query";

/// Runs engine work on a thread that may block. A panic becomes an error of this query.
pub(crate) async fn run_engine<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, CoordinatorError> {
    let done = tokio::task::spawn_blocking(|| run_at_process_priority(|| catch_panic(RUNNING, work))).await;
    done.unwrap_or_else(|error| Err(CoordinatorError::Internal { what: RUNNING, reason: error.to_string() }))
}

/// The values of external variables in the engine's type.
pub(crate) fn bindings(variables: &[(QName, Vec<Atomic>)]) -> HashMap<QName, Sequence> {
    let sequence = |values: &[Atomic]| Sequence::from(values.iter().cloned().map(Item::Atomic).collect::<Vec<_>>());
    variables.iter().map(|(name, values)| (name.clone(), sequence(values))).collect()
}

/// Cancels an evaluation when its caller goes away.
pub(crate) struct CancelOnDrop(pub(crate) Arc<QueryBudget>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// The result of a query of which the shards have computed a part.
pub(crate) fn finish_partial_results(
    compiled: &CompiledQuery,
    partial: Vec<SortKeys>,
    request: &QueryRequest,
    budget: Arc<QueryBudget>,
) -> Result<Vec<ResultItem>, CoordinatorError> {
    let Plan::Partial(_, finish) = &compiled.plan else { return Ok(Vec::new()) };
    let mut context = DynamicContext::new(utc(request.now_ms), Arc::new(NoResolver));
    context.variables = bindings(&request.variables);
    context.budget = budget;
    let items = finish.run(partial, context).and_then(|result| {
        let parameters = request.style.parameters(&compiled.query, &NoResolver)?;
        result.iter().map(|item| serialize(&item, &parameters)).collect()
    });
    items.map_err(|error| engine_error(&error, &request.text, None))
}

/// The result of an aggregate: the partial results of the shards combined. Without any partial result, the query is
/// evaluated over no documents instead.
pub(crate) fn combine_partial_results(
    compiled: &CompiledQuery,
    partial: Vec<Atomic>,
    request: &QueryRequest,
    deadline: Instant,
) -> Result<Vec<ResultItem>, CoordinatorError> {
    let Plan::Aggregate { combine, of_nothing, .. } = &compiled.plan else { return Ok(Vec::new()) };
    let current = utc(request.now_ms);
    let result = if partial.is_empty() {
        compile_fragment(&of_nothing.text).and_then(|query| {
            let mut context = DynamicContext::new(current, Arc::new(NoResolver));
            context.variables = bindings(&request.variables);
            context.variables.extend(fragment_variables().into_iter().map(|name| (name, Sequence::Empty)));
            let is_over = move || Instant::now() >= deadline;
            context.budget = Arc::new(QueryBudget::new(u64::MAX, Some(Box::new(is_over))));
            query.run(&context)
        })
    } else {
        combine.apply(partial, current)
    };
    let serialized = result.and_then(|result| {
        let parameters = request.style.parameters(&compiled.query, &NoResolver)?;
        result.iter().map(|item| serialize(&item, &parameters)).collect()
    });
    serialized.map_err(|error| engine_error(&error, &request.text, Some(of_nothing)))
}
