//! Lets a simulation take the place of the operating system's scheduler, so that a seed decides the order of all work.

use std::cell::RefCell;
use std::sync::Arc;
use std::task::{Context, Poll};

pub type Work = Box<dyn FnOnce() + Send>;

/// Runs the blocking work of a runtime instead of the process's threads.
pub trait Executor: Send + Sync {
    /// Runs the work later, because the caller may hold a lock that it needs.
    fn spawn(&self, work: Work);

    /// Starts the work at once, because the caller may block until it has begun.
    fn start(&self, work: Work);

    /// Suspends the calling work until `poll` is ready.
    fn block_on(&self, poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>);
}

thread_local! {
    static INSTALLED: RefCell<Option<Arc<dyn Executor>>> = const { RefCell::new(None) };
}

/// Sends the work that this thread starts from now on to `executor`, or with `None` to the process's threads again.
pub fn install(executor: Option<Arc<dyn Executor>>) {
    INSTALLED.set(executor);
}

/// `None` in a server.
#[must_use]
pub fn installed() -> Option<Arc<dyn Executor>> {
    INSTALLED.with_borrow(Clone::clone)
}

pub(super) fn block_on<F: Future>(executor: &dyn Executor, future: F) -> F::Output {
    let mut future = std::pin::pin!(future);
    let mut output = None;
    executor.block_on(&mut |context| future.as_mut().poll(context).map(|ready| output = Some(ready)));
    output.expect("an executor returns only when the future is ready")
}
