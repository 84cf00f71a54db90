//! Runs the engine's work on this node. It may take long, fail, or panic, and none of that must harm other requests.

use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads;

/// What error messages call the work of a query in which the program has a fault.
pub const RUNNING: &str = "running a query";

/// Runs engine work on a thread that may block. A panic becomes an error of this query.
pub async fn run_engine<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, CoordinatorError> {
    let done = threads::run(|| catch_panic(RUNNING, work)).await;
    done.unwrap_or_else(|error| Err(CoordinatorError::Internal { what: RUNNING, reason: error.to_string() }))
}
