//! The threads that validate small documents.
//!
//! Each thread compiles its own copy of a small XML Schema, and waits for the threads of a large one. That must not
//! block a worker of the runtime, and the runtime's blocking threads are too many and too short-lived to keep their copies.

use crate::limits::{VALIDATOR_THREADS_MAX, VALIDATOR_THREADS_MIN};
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_runtime::blocking::{catch_panic, run_at_process_priority};
use phoenixmldb_runtime::threads::executor::{self, Work};
use std::sync::{Arc, LazyLock, mpsc};
use tokio::sync::oneshot;

pub(crate) const VALIDATING: &str = "validating a document";

/// Each admitted request waits for its job, which bounds the queue.
static QUEUE: LazyLock<mpsc::Sender<Work>> = LazyLock::new(|| {
    let (sender, receiver) = mpsc::channel::<Work>();
    let receiver = Arc::new(Mutex::new(receiver));
    let cores = phoenixmldb_runtime::sizing::cores();
    for _ in 0..cores.clamp(VALIDATOR_THREADS_MIN, VALIDATOR_THREADS_MAX) {
        let receiver = receiver.clone();
        let jobs = std::iter::from_fn(move || receiver.lock().recv().ok());
        let serve = || run_at_process_priority(|| jobs.for_each(|job| job()));
        #[allow(clippy::disallowed_methods, reason = "a compiled XML Schema cannot leave its thread")]
        if let Err(error) = std::thread::Builder::new().name("validator".to_owned()).spawn(serve) {
            tracing::warn!(%error, "failed to start a thread for validation");
        }
    }
    sender
});

/// Starts the threads now. Started by long work, they would inherit its low priority.
pub fn start() {
    LazyLock::force(&QUEUE);
    phoenixmldb_schema::set_cores(phoenixmldb_runtime::sizing::cores());
    run_at_process_priority(phoenixmldb_schema::set_thread_priority);
}

/// Dropping the future cancels work that has not begun.
pub(crate) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, CoordinatorError> {
    let (sender, receiver) = oneshot::channel();
    let account = phoenixmldb_memory::current().unwrap_or_default();
    let job = Box::new(move || {
        if !sender.is_closed() {
            drop(sender.send(account.enter(|| catch_panic(VALIDATING, work))));
        }
    });
    match executor::installed() {
        Some(executor) => executor.spawn(job),
        // Without a thread the job is dropped, which the receiver reports.
        None => drop(QUEUE.send(job)),
    }
    receiver
        .await
        .map_err(|_| CoordinatorError::Internal { what: VALIDATING, reason: "no thread could be started".to_owned() })?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_job_blocks_neither_the_runtime_nor_other_jobs() {
        let (release, blocked) = mpsc::channel();
        let (slow, quick) = tokio::join!(run(move || blocked.recv()), run(move || release.send(7)));
        assert_eq!((slow.unwrap(), quick.unwrap()), (Ok(7), Ok(())));
    }
}
