//! Runs CPU work that would hold up other requests on the same thread, and keeps a panic within the request that caused
//! it.

use crate::limits::BLOCKING_BYTES_MIN;
use crate::threads::inline;
use futures::FutureExt;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::panic_message::panic_message;
use phoenixmldb_xdm::budget::Interruption;
use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Runs CPU work that may take long at the priority of the process. Threads that answer requests may have a higher one,
/// and many queries at once must not take the time of writes and elections.
pub fn run_at_process_priority<T>(work: impl FnOnce() -> T) -> T {
    // On other systems these calls would change the whole process.
    #[cfg(target_os = "linux")]
    let _restored = {
        use rustix::process::{getpid, getpriority_process};
        let priorities = getpriority_process(None).ok().zip(getpriority_process(Some(getpid())).ok());
        priorities.filter(|(thread, process)| thread < process).map(|(thread, process)| {
            set_priority(process);
            Restored(thread)
        })
    };
    work()
}

/// The priority that the thread gets back, also after a panic.
#[cfg(target_os = "linux")]
struct Restored(i32);

#[cfg(target_os = "linux")]
impl Drop for Restored {
    fn drop(&mut self) {
        set_priority(self.0);
    }
}

/// Sets the priority of this thread. A lower one is always allowed, and the old one was, when the thread got it.
#[cfg(target_os = "linux")]
fn set_priority(nice: i32) {
    if let Err(error) = rustix::process::setpriority_process(None, nice) {
        tracing::debug!(%error, nice, "failed to change thread priority");
    }
}

/// Gives this thread the priority of the process, less so many steps of `nice`. Returns false if that would raise it, and the
/// process lacks the privilege.
#[cfg(target_os = "linux")]
pub(crate) fn set_priority_below_process(steps: i32) -> bool {
    use rustix::process::{getpid, getpriority_process, setpriority_process};
    getpriority_process(Some(getpid())).and_then(|process| setpriority_process(None, process + steps)).is_ok()
}

/// On other systems, the call would change the whole process.
#[cfg(not(target_os = "linux"))]
pub(crate) fn set_priority_below_process(_steps: i32) -> bool {
    true
}

/// The simulation has a runtime with a single thread, which has no other thread to move tasks to.
pub(crate) fn is_multi_threaded() -> bool {
    Handle::try_current().is_ok_and(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Runs CPU work on `bytes` of input. If that is much, the runtime first moves this thread's other tasks to another
/// thread.
pub fn run_blocking<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    inline::expect_bytes(bytes as u64);
    if bytes >= BLOCKING_BYTES_MIN && is_multi_threaded() {
        return tokio::task::block_in_place(|| run_at_process_priority(work));
    }
    work()
}

/// Runs a scan that belongs to no request on a blocking thread of the runtime, at the priority of the process.
pub fn spawn_scan<T: Send + 'static>(scan: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    if is_multi_threaded() {
        return tokio::task::spawn_blocking(|| run_at_process_priority(scan));
    }
    tokio::spawn(async { scan() })
}

/// Runs work on data from outside. A panic becomes an error of this request, is logged with its place, and the node
/// goes on. Data that the work was changing when it panicked must either be thrown away, or be valid after every step.
pub fn catch_panic<T>(what: &'static str, work: impl FnOnce() -> T) -> Result<T, CoordinatorError> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panic_error(what, panic))
}

/// [`catch_panic`] for asynchronous work.
pub fn catch_panic_async<T>(
    what: &'static str,
    work: impl Future<Output = T>,
) -> impl Future<Output = Result<T, CoordinatorError>> {
    // Not an `async fn`: its future would be twice as large, because it holds the argument and the running work.
    AssertUnwindSafe(work).catch_unwind().map(move |done| done.map_err(|panic| panic_error(what, panic)))
}

fn panic_error(what: &'static str, panic: Box<dyn Any + Send>) -> CoordinatorError {
    let panic = Interruption::pass_on(panic);
    let reason = format!("internal error on this node: {}", panic_message(&*panic));
    CoordinatorError::Internal { what, reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_long_document_does_not_hold_up_other_tasks() {
        let (sender, receiver) = mpsc::channel();
        let worker = tokio::spawn(async move {
            // This task is in the worker's own queue: nobody runs it while the worker's thread is blocked.
            let _other = tokio::spawn(async move { sender.send(()) });
            run_blocking(BLOCKING_BYTES_MIN, || receiver.recv())
        });
        assert_eq!(worker.await.unwrap(), Ok(()));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn long_work_runs_at_the_priority_of_the_process() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let process = nice();
        std::thread::spawn(move || {
            // Raising a priority needs a right that tests may lack.
            let raised = rustix::process::setpriority_process(None, process - 1).map_or(process, |()| process - 1);
            assert_eq!((run_at_process_priority(nice), nice()), (process, raised));
            set_priority(process + 1);
            assert_eq!(run_at_process_priority(nice), nice(), "long work keeps its low priority");
        })
        .join()
        .unwrap();
    }

    #[tokio::test]
    async fn a_panic_becomes_an_error_with_its_message() {
        let (number, index, one) = (7, 3, Vec::from([1]));
        for failed in [
            catch_panic("counting", || panic!("there is no {number}")).unwrap_err(),
            catch_panic("counting", || one[index]).unwrap_err(),
            catch_panic_async("counting", async { panic!("nothing") }).await.unwrap_err(),
        ] {
            assert_eq!(failed.code(), phoenixmldb_types::Code::Internal);
            assert!(failed.to_string().starts_with("counting: internal error on this node: "), "{failed}");
            assert!(failed.help().contains("report this bug"));
        }
        assert!(catch_panic("counting", || one[index]).unwrap_err().to_string().contains("the index is 3"));
        assert_eq!(catch_panic("counting", || 1).unwrap(), 1);
    }
}
