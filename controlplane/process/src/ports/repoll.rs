//! Polls a task of a connection again if it has woken itself, as hyper's tasks do for every request with a body.
//!
//! The runtime takes such a task for one that yields, and wakes another thread to share the work. On a quiet node, that doubles the
//! thread switches of a request.

use crate::limits::REPOLLS_MAX;
use futures::task::AtomicWaker;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

const IDLE: u8 = 0;
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

#[derive(Default)]
struct Wakes {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(WOKEN, Ordering::AcqRel) & POLLING == 0 {
            self.task.wake();
        }
    }
}

/// A future that yields with [`tokio::task::yield_now`], or has used up its budget, is woken only after its poll, and still yields.
pub(super) fn repolling<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let mut future = Box::pin(future);
    let wakes = Arc::new(Wakes::default());
    let waker = Waker::from(wakes.clone());
    std::future::poll_fn(move |context| {
        wakes.task.register(context.waker());
        for _ in 0..=REPOLLS_MAX {
            wakes.state.swap(POLLING, Ordering::AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready() || wakes.state.swap(IDLE, Ordering::AcqRel) & WOKEN == 0 {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;

    #[derive(Default)]
    struct Counter(AtomicUsize);

    impl Wake for Counter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Polls once, and returns whether the future is ready and how often its task has been woken after `then`.
    fn poll_once(future: impl Future, then: impl FnOnce()) -> (bool, usize) {
        let counter = Arc::new(Counter::default());
        let mut future = pin!(repolling(future));
        let is_ready = future.as_mut().poll(&mut Context::from_waker(&counter.clone().into())).is_ready();
        then();
        (is_ready, counter.0.load(Ordering::Relaxed))
    }

    fn waking_itself(mut times: usize) -> impl Future {
        std::future::poll_fn(move |context| {
            let Some(left) = times.checked_sub(1) else { return Poll::Ready(()) };
            times = left;
            context.waker().wake_by_ref();
            Poll::Pending
        })
    }

    #[test]
    fn only_a_few_wakes_during_a_poll_are_kept_from_the_runtime() {
        assert_eq!(poll_once(waking_itself(REPOLLS_MAX), || ()), (true, 0));
        assert_eq!(poll_once(waking_itself(REPOLLS_MAX + 1), || ()), (false, 1));
        let (sender, receiver) = tokio::sync::oneshot::channel();
        assert_eq!(poll_once(receiver, || sender.send(()).unwrap()), (false, 1));
    }
}
