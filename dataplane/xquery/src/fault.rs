//! Turns a panic in the engine into an error of one query.

use phoenixmldb_xdm::budget::Interruption;
use phoenixmldb_xdm::error::{Error, ErrorCode, Result};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Code of errors that are faults of the engine and not of the query. They should be reported.
pub const ENGINE_FAULT: ErrorCode = ErrorCode("PXIE0001");

/// Runs a part of the engine. A panic in it ends this query with [`ENGINE_FAULT`], but neither the thread nor other
/// queries on it.
pub(crate) fn guarded<T>(part: impl FnOnce() -> Result<T>) -> Result<T> {
    // Unwinding is safe here: values are immutable, and the state of the evaluation is dropped.
    catch_unwind(AssertUnwindSafe(part)).unwrap_or_else(|panic| {
        let panic = Interruption::pass_on(panic);
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let reason = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("unknown cause");
        let message = format!("internal error in the query engine; please report it: {reason}");
        Err(Box::new(Error::new(ENGINE_FAULT, message)))
    })
}
