//! The context and the lifetime of an evaluation.

use crate::request::QueryRequest;
use phoenixmldb_protocol::time::utc;
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::{Item, QueryBudget, Sequence};
use phoenixmldb_xquery::{DynamicContext, Resolver};
use std::sync::Arc;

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
