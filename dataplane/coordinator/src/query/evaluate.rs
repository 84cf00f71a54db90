//! The engine's work on this node: it may take long, fail, or panic, and none of that must harm other requests.

use crate::query::request::QueryRequest;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::time::utc;
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads;
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::{Item, QueryBudget, Sequence};
use phoenixmldb_xquery::{DynamicContext, Resolver};
use std::sync::Arc;

/// What error messages call the work of a query in which the program has a fault.
pub(crate) const RUNNING: &str = "running a query";

/// Runs engine work on a thread that may block. A panic becomes an error of this query.
pub(crate) async fn run_engine<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, CoordinatorError> {
    let done = threads::run(|| catch_panic(RUNNING, work)).await;
    done.unwrap_or_else(|error| Err(CoordinatorError::Internal { what: RUNNING, reason: error.to_string() }))
}

/// The dynamic context of a request, with its external variables.
pub(crate) fn dynamic_context(request: &QueryRequest, resolver: Arc<dyn Resolver>) -> DynamicContext {
    let sequence = |values: &[Atomic]| values.iter().cloned().map(Item::Atomic).collect::<Sequence>();
    let mut context = DynamicContext::new(utc(request.now_ms), resolver);
    context.variables = request.variables.iter().map(|(name, values)| (name.clone(), sequence(values))).collect();
    context.variables.extend(request.structured_variables.iter().cloned());
    context
}

/// Cancels an evaluation when its caller goes away.
pub(crate) struct CancelOnDrop(pub(crate) Arc<QueryBudget>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}
