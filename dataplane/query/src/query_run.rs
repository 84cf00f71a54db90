//! What a query has while it runs. `run.rs` runs it, and `here.rs` evaluates it on this node.

use crate::compile::compiled::CompiledQuery;
use crate::coordinator::QueryCoordinator;
use crate::request::QueryRequest;
use phoenixmldb_coordinator::transactions::active::{ActiveTransaction, TransactionGuard};
use std::sync::Arc;
use tokio::time::Instant;

pub(crate) struct QueryRun<'a> {
    pub(crate) coordinator: &'a QueryCoordinator,
    pub(crate) request: &'a QueryRequest,
    pub(crate) compiled: &'a CompiledQuery,
    pub(crate) deadline: Instant,
    pub(crate) transaction: Option<Arc<ActiveTransaction>>,
    /// The lock on the transaction.
    pub(crate) guard: tokio::sync::Mutex<Option<TransactionGuard>>,
}
