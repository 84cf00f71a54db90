//! The work of a query after its start. A short one is done by the task of its caller, which saves two changes of tasks.

use futures::FutureExt;
use futures::future::BoxFuture;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

static SPAWNED: AtomicU64 = AtomicU64::new(0);

/// The queries that have needed a task of their own since the process started.
#[must_use]
pub fn query_tasks_total() -> u64 {
    SPAWNED.load(Ordering::Relaxed)
}

/// Unfinished work gets a task when this is dropped, so that it also records its end if the caller has gone.
pub(crate) struct QueryTask(Option<BoxFuture<'static, ()>>);

impl QueryTask {
    pub(crate) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(work.boxed()))
    }

    pub(crate) fn spawn(self) {
        drop(self);
    }

    /// Does the work until it ends, or waits with a part of its result ready. The caller may then be slow to read that, while the
    /// deadline of the query still has to be observed.
    pub(crate) async fn until_result<T>(mut self, result: &mpsc::Receiver<T>) {
        std::future::poll_fn(|context| {
            self.0 = self.0.take().and_then(|mut work| work.poll_unpin(context).is_pending().then_some(work));
            if self.0.is_some() && result.is_empty() { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }
}

impl Drop for QueryTask {
    fn drop(&mut self) {
        if let Some(work) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            SPAWNED.fetch_add(1, Ordering::Relaxed);
            runtime.spawn(work);
        }
    }
}
