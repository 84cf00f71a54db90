//! Shares the items of one computation with other threads of the pool.

use super::{block_on, checkpoint, inline, spawn, waiting};
use crate::sizing::cores;
use futures::channel::oneshot::{self, Canceled};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

type Queue<T, R> = Mutex<VecDeque<(T, oneshot::Sender<R>)>>;

/// Returns false if no item is left, or nobody waits for the results any more.
fn run_next<T, R>(queue: &Queue<T, R>, work: fn(T) -> R) -> bool {
    let next = queue.lock().pop_front().filter(|(_, done)| !done.is_canceled());
    next.is_some_and(|(item, done)| done.send(work(item)).is_ok())
}

/// The result of `work` for each item, or an error if it has panicked on another thread.
///
/// This thread takes items too, and calls `check` before each. It waits only for items that others have begun, so a busy pool merely
/// leaves it all the work. `threads` is how many the work is worth.
pub fn map<T: Send + 'static, R: Send + 'static, E>(
    items: Vec<T>,
    threads: usize,
    work: fn(T) -> R,
    mut check: impl FnMut() -> Result<(), E>,
) -> Result<Vec<Result<R, Canceled>>, E> {
    let helpers = threads.min(cores()).min(items.len()).saturating_sub(1);
    let (senders, results): (Vec<_>, Vec<_>) = items.iter().map(|_| oneshot::channel()).unzip();
    let queue = Arc::new(Mutex::new(items.into_iter().zip(senders).collect()));
    for _ in 0..helpers {
        inline::interrupt();
        let queue = queue.clone();
        spawn(move || {
            while run_next(&queue, work) {
                checkpoint();
            }
        });
    }
    while check().map(|()| run_next(&queue, work))? {}
    let wait = |mut result: oneshot::Receiver<R>| {
        result.try_recv().transpose().unwrap_or_else(|| waiting(|| block_on(result)))
    };
    Ok(results.into_iter().map(wait).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;

    #[tokio::test(flavor = "multi_thread")]
    async fn items_run_at_once_and_keep_their_order() {
        let all_run = Arc::new(Barrier::new(cores()));
        let items = Vec::from_iter((0..cores()).map(|number| (number, all_run.clone())));
        let work = |(number, all_run): (usize, Arc<Barrier>)| (all_run.wait(), number).1;
        let found = super::super::run(move || map(items, usize::MAX, work, || Ok::<_, ()>(()))).await.unwrap();
        assert_eq!(found, Ok((0..cores()).map(Ok).collect()));
    }

    #[test]
    fn a_failed_check_ends_the_work() {
        let mut left = 2_u32;
        let check = || left.checked_sub(1).map(|rest| left = rest).ok_or("canceled");
        assert_eq!(map(vec![1, 2, 0], 1, |divisor| 2 / divisor, check), Err("canceled"));
    }
}
