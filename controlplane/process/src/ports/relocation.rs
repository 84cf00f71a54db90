//! Moves a connection from the runtime of Raft to that of requests. Only its first request tells whether it belongs there.

use super::repoll::repolling;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// Starts the tasks of one connection.
#[derive(Clone)]
pub(super) struct Relocation(Arc<Shared>);

struct Shared {
    destination: Handle,
    is_wanted: AtomicBool,
    wanted: Notify,
    has_moved: Arc<AtomicBool>,
}

impl Relocation {
    pub(super) fn to(destination: Handle) -> Self {
        Self(Arc::new(Shared {
            destination,
            is_wanted: AtomicBool::new(false),
            wanted: Notify::new(),
            has_moved: Arc::default(),
        }))
    }

    /// Takes effect for the task of the current request, too.
    pub(super) fn begin(&self) {
        if !self.0.is_wanted.swap(true, Ordering::Relaxed) {
            self.0.wanted.notify_one();
        }
    }

    /// The socket watches this flag, because it has to register with the reactor of its new runtime.
    pub(super) fn has_moved(&self) -> Arc<AtomicBool> {
        self.0.has_moved.clone()
    }

    /// Drives the connection here, until it has to move. Dropping the future closes it.
    pub(super) async fn drive(&self, connection: impl Future<Output = ()> + Send + 'static) {
        let mut connection = Box::pin(repolling(connection));
        tokio::select! {
            biased;
            () = self.0.wanted.notified() => self.0.has_moved.store(true, Ordering::Relaxed),
            () = &mut connection => return,
        }
        let mut moved = JoinSet::new();
        moved.spawn_on(connection, &self.0.destination);
        moved.join_next().await;
    }
}

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Relocation {
    fn execute(&self, task: F) {
        let task = repolling(task);
        if self.0.is_wanted.load(Ordering::Relaxed) {
            self.0.destination.spawn(task);
        } else {
            tokio::spawn(task);
        }
    }
}
