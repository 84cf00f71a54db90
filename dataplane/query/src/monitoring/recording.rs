//! Adds queries to the statistics of their shapes.
//!
//! An attempt that its caller is expected to repeat does not count as a call, so a retried query counts once.

use crate::coordinator::QueryCoordinator;
use crate::limits::TRANSACTION_SHAPES_MAX;
use crate::query_run::QueryRun;
use crate::request::{QueryRequest, Summary};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::query_totals::QueryCosts;
use phoenixmldb_runtime::query_shape::QueryShape;
use phoenixmldb_runtime::shape_statistics::Advice;
use phoenixmldb_types::Code;
use phoenixmldb_xquery::web::OUTDATED_CODE;
use std::time::Duration;
use tokio::time::Instant;

/// Stands for all texts that do not compile, because nothing tells their names from their data.
const INVALID_SHAPE: &str = "(: invalid query :)";

fn endpoint(request: &QueryRequest) -> &str {
    // The last name includes that of the application.
    request.endpoint.as_ref().and_then(|endpoint| endpoint.names.last()).map_or("", String::as_str)
}

fn attempt(error: Option<Code>, elapsed: Duration) -> QueryCosts {
    let time_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
    let costs = QueryCosts { total_time_us: time_us, max_time_us: time_us, ..QueryCosts::default() };
    match error {
        None => QueryCosts { calls: 1, ..costs },
        Some(Code::Overloaded) => QueryCosts { overloaded: 1, ..costs },
        Some(Code::TxnConflict) => QueryCosts { conflicts: 1, ..costs },
        Some(_) => QueryCosts { calls: 1, errors: 1, ..costs },
    }
}

impl QueryRun<'_> {
    /// Records a query that has run. `error` is `None` if it has succeeded, or if its reader has left.
    pub(crate) fn record(&self, started: Instant, summary: &Summary, error: Option<Code>) {
        let peak_memory_bytes = phoenixmldb_memory::current().map_or(0, |account| account.peak_bytes());
        let now = Instant::now();
        let documents_read = summary.shards.iter().map(|(_, shard)| shard.documents).sum();
        let costs = QueryCosts {
            documents_read,
            shards_visited: summary.shards_queried.into(),
            peak_memory_bytes,
            ..attempt(error, now - started)
        };
        let shape = Some(&*self.compiled.shape.text);
        let advise = summary.spread_read.as_ref().map(|read| move || self.coordinator.advice_for_shape(read, shape));
        let advice = match &advise {
            Some(advise) => Advice::Renew(advise),
            None if error.is_none() => Advice::Withdraw,
            None => Advice::Keep,
        };
        let statistics = self.coordinator.shape_statistics();
        let id = statistics.record_advised(endpoint(self.request), &self.compiled.shape, &costs, now, advice);
        if let Some(transaction) = self.transaction.as_ref().filter(|_| error.is_none()) {
            let mut calls = transaction.calls_by_shape.lock();
            if calls.len() < TRANSACTION_SHAPES_MAX || calls.contains_key(&id) {
                *calls.entry(id).or_default() += 1;
            }
        }
    }
}

impl QueryCoordinator {
    /// Records a query that was not admitted, or that could not be compiled.
    pub(crate) fn record_rejection(&self, request: &QueryRequest, error: &CoordinatorError) {
        // The HTTP server reads the new code, and calls again.
        if matches!(error, CoordinatorError::Query { code, .. } if code == OUTDATED_CODE) {
            return;
        }
        let code = error.code();
        let is_invalid = matches!(code, Code::QueryStatic | Code::TooLarge);
        let shape = if is_invalid { QueryShape::named(INVALID_SHAPE) } else { QueryShape::of(&request.text) };
        self.shape_statistics().record(endpoint(request), &shape, &attempt(Some(code), Duration::ZERO), Instant::now());
    }
}
