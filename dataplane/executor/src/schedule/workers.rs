//! Runs the shards of one request on as few threads as possible.
//!
//! One thread takes the shards in turn, which is fastest for a lookup. A shard with much work recruits more threads, up
//! to the number of cores. Each request has its own workers, so a long query holds up no other.
//!
//! The thread that starts a short request takes its shards itself, as one [`inline`] attempt without jobs.

use crate::limits::{RECRUIT_INTERVAL_MS, THREAD_OVERHEAD_BYTES};
use parking_lot::Mutex;
use phoenixmldb_memory::Account;
use phoenixmldb_runtime::threads;
use phoenixmldb_runtime::threads::inline::{self, History};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) type Job = Box<dyn FnOnce(&Turn) + Send>;

pub(crate) struct Workers {
    threads_max: usize,
    /// That of the query if this node coordinates it.
    account: Account,
    history: Arc<History>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Threads of the pool that take the next job when theirs is done.
    threads: usize,
    /// The time of all jobs that the pool has finished. `None` until it has been given one.
    pooled: Option<Duration>,
}

/// The right of a thread to take jobs.
pub(crate) struct Turn {
    workers: Arc<Workers>,
    /// It belongs to an attempt, which has no jobs to pass on.
    is_inline: bool,
    is_held: Cell<bool>,
    pub(crate) started: Instant,
    /// Each message would wake the reader, so those of quick jobs are sent together.
    unsent: RefCell<Vec<Box<dyn FnOnce()>>>,
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.queue.get_mut().pooled.into_iter().for_each(|elapsed| self.history.record(elapsed));
    }
}

impl Workers {
    pub(crate) fn new(threads_max: usize, history: Arc<History>) -> Arc<Self> {
        Arc::new(Self {
            threads_max,
            account: phoenixmldb_memory::current().unwrap_or_default(),
            history,
            queue: Mutex::default(),
        })
    }

    /// Jobs that are ready together should be submitted together, so that a quick worker does not run out of them and end.
    pub(crate) fn submit(self: &Arc<Self>, jobs: impl IntoIterator<Item = Job>) {
        self.queue.lock().jobs.extend(jobs);
        self.add_thread_below(1);
        if self.is_worth_threads() {
            self.add_thread_below(self.threads_max);
        }
    }

    /// A query that has moved to the pool gains little from saving a further change of threads, and much from idle cores.
    fn is_worth_threads(&self) -> bool {
        threads::is_pooled()
            && self.history.has_exceeded(Duration::from_millis(RECRUIT_INTERVAL_MS))
            && !threads::is_saturated()
    }

    /// Runs work on this thread until it ends or is interrupted, unless the request is unlikely to be short.
    pub(crate) fn attempt(self: &Arc<Self>, work: impl FnOnce(&Turn)) {
        let is_pooled = self.queue.lock().pooled.is_some();
        if !is_pooled && (inline::is_running() || self.history.is_promising() && !self.is_worth_threads()) {
            self.account.enter(|| self.history.attempt(|| work(&Turn::new(self.clone(), true))));
        }
    }

    fn add_thread_below(self: &Arc<Self>, threads: usize) {
        let mut queue = self.queue.lock();
        if queue.jobs.is_empty() || queue.threads >= threads {
            return;
        }
        queue.threads += 1;
        queue.pooled.get_or_insert_default();
        drop(queue);
        let workers = self.clone();
        let take_jobs = move || {
            let turn = Turn::new(workers, false);
            while let Some(job) = turn.next_job() {
                job(&turn);
            }
            *turn.workers.queue.lock().pooled.get_or_insert_default() += turn.started.elapsed();
        };
        self.account.enter(|| threads::spawn(take_jobs));
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.flush();
        if !self.is_held.get() {
            self.workers.account.add(-THREAD_OVERHEAD_BYTES);
        }
    }
}

impl Turn {
    fn new(workers: Arc<Workers>, is_inline: bool) -> Self {
        Self { workers, is_inline, is_held: Cell::new(true), started: Instant::now(), unsent: RefCell::default() }
    }

    /// Puts off sending a message until the next [`Self::flush`], at the latest until this thread has no more jobs.
    pub(crate) fn send_soon(&self, send: impl FnOnce() + 'static) {
        self.unsent.borrow_mut().push(Box::new(send));
    }

    pub(crate) fn flush(&self) {
        self.unsent.borrow_mut().drain(..).for_each(|send| send());
    }

    /// Starts another thread if jobs are waiting and a core is left.
    pub(crate) fn recruit(&self) {
        if !self.is_inline {
            self.workers.add_thread_below(self.workers.threads_max);
        }
    }

    /// Lets another thread take the remaining jobs. This one ends with its current job.
    ///
    /// A request can so come to have a thread for each shard, and is therefore charged for them.
    pub(crate) fn hand_over(&self) {
        if self.is_held.replace(false) {
            self.workers.account.add(THREAD_OVERHEAD_BYTES);
            self.workers.queue.lock().threads -= 1;
            self.recruit();
        }
    }

    fn next_job(&self) -> Option<Job> {
        if !self.is_held.get() {
            return None;
        }
        let mut queue = self.workers.queue.lock();
        let job = queue.jobs.pop_front();
        queue.threads -= usize::from(job.is_none());
        job
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;
    use std::sync::mpsc::channel;

    #[tokio::test]
    async fn short_jobs_share_one_thread() {
        let workers = Workers::new(4, Arc::default());
        let (done, ended) = channel();
        let job = |done: std::sync::mpsc::Sender<_>| {
            Box::new(move |_: &Turn| done.send(std::thread::current().id()).unwrap()) as Job
        };
        workers.submit(std::iter::repeat_n(done, 16).map(job));
        let threads: Vec<_> = ended.iter().collect();
        assert_eq!((threads.len(), threads.iter().collect::<HashSet<_>>().len()), (16, 1));
    }

    #[tokio::test]
    async fn a_job_that_recruits_or_hands_over_lets_the_next_one_run() {
        for (threads_max, make_room) in [(2, Turn::recruit as fn(&Turn)), (1, Turn::hand_over)] {
            let workers = Workers::new(threads_max, Arc::default());
            let (second, awaited) = channel();
            let (done, ended) = channel();
            let first: Job = Box::new(move |turn| {
                make_room(turn);
                done.send(awaited.recv()).unwrap();
            });
            workers.submit([first, Box::new(move |_| second.send("the second has run").unwrap())]);
            assert_eq!(ended.recv(), Ok(Ok("the second has run")));
        }
    }

    #[test]
    fn a_thread_that_stays_with_one_shard_is_charged_until_it_ends() {
        let workers = Workers::new(1, Arc::default());
        workers.queue.lock().threads = 1;
        let turn = Turn::new(workers.clone(), false);
        turn.hand_over();
        turn.hand_over();
        assert_eq!(workers.account.bytes(), THREAD_OVERHEAD_BYTES as u64);
        drop(turn);
        assert_eq!(workers.account.bytes(), 0);
    }
}
