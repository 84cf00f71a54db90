//! Runs the shards of one request on as few threads as possible.
//!
//! One thread takes the shards in turn, which is fastest for a lookup. A shard with much work recruits more threads, up
//! to the number of cores. Each request has its own workers, so a long query holds up no other.
//!
//! The thread that starts a short request takes its shards itself, as an [`inline`] attempt. If that is interrupted, the pool
//! repeats the shard that was running, and takes the remaining ones.

use crate::limits::THREAD_OVERHEAD_BYTES;
use parking_lot::Mutex;
use phoenixmldb_memory::Account;
use phoenixmldb_runtime::threads;
use phoenixmldb_runtime::threads::inline::{self, History};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// It runs again only if it was interrupted.
pub(crate) type Job = Box<dyn FnMut(&Turn) + Send>;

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
    is_started: bool,
    /// The time of all jobs that the pool has finished. `None` until it has been given one.
    pooled: Option<Duration>,
}

/// The right of a thread to take jobs.
pub(crate) struct Turn {
    workers: Arc<Workers>,
    /// It is the only one of its request, and sends nothing before a job has ended.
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
    /// Jobs only queue until [`Self::start`], so that a quick worker does not run out of them and end.
    pub(crate) fn new(threads_max: usize, history: Arc<History>) -> Arc<Self> {
        Arc::new(Self {
            threads_max,
            account: phoenixmldb_memory::current().unwrap_or_default(),
            history,
            queue: Mutex::default(),
        })
    }

    pub(crate) fn submit(self: &Arc<Self>, job: Job) {
        self.queue.lock().jobs.push_back(job);
        self.dispatch();
    }

    pub(crate) fn start(self: &Arc<Self>) {
        self.queue.lock().is_started = true;
        self.dispatch();
    }

    fn dispatch(self: &Arc<Self>) {
        let mut queue = self.queue.lock();
        if !queue.is_started || queue.jobs.is_empty() {
            return;
        }
        if queue.pooled.is_none() && (inline::is_running() || self.history.is_promising()) {
            let mut jobs = std::mem::take(&mut queue.jobs);
            drop(queue);
            self.account.enter(|| self.attempt(&mut jobs));
            queue = self.queue.lock();
            queue.jobs.append(&mut jobs);
        }
        drop(queue);
        self.add_thread_below(1);
    }

    /// Runs jobs on this thread, and removes those that have ended.
    fn attempt(self: &Arc<Self>, jobs: &mut VecDeque<Job>) {
        let turn = Turn::new(self.clone(), true);
        self.history.attempt(|| {
            while let Some(job) = jobs.front_mut() {
                job(&turn);
                jobs.pop_front();
                turn.send_unsent();
            }
        });
    }

    fn add_thread_below(self: &Arc<Self>, threads: usize) {
        let mut queue = self.queue.lock();
        if !queue.is_started || queue.jobs.is_empty() || queue.threads >= threads {
            return;
        }
        queue.threads += 1;
        queue.pooled.get_or_insert_default();
        drop(queue);
        let workers = self.clone();
        let take_jobs = move || {
            let turn = Turn::new(workers, false);
            while let Some(mut job) = turn.next_job() {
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
        if !self.is_inline {
            self.send_unsent();
        }
    }

    fn send_unsent(&self) {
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
        if !self.is_inline && self.is_held.replace(false) {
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
        for done in std::iter::repeat_n(done, 16) {
            workers.submit(Box::new(move |_| done.send(std::thread::current().id()).unwrap()));
        }
        workers.start();
        let threads: Vec<_> = ended.iter().collect();
        assert_eq!((threads.len(), threads.iter().collect::<HashSet<_>>().len()), (16, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn the_pool_repeats_an_interrupted_job_and_no_message_is_sent_twice() {
        let history = Arc::new(History::default());
        history.record(Duration::ZERO);
        let workers = Workers::new(1, history);
        let (sent, received) = channel();
        let here = std::thread::current().id();
        for (number, sent) in std::iter::repeat_n(sent, 3).enumerate() {
            workers.submit(Box::new(move |turn| {
                let (sent, is_here) = (sent.clone(), std::thread::current().id() == here);
                turn.send_soon(move || sent.send((number, is_here)).unwrap());
                turn.flush();
                if number == 1 {
                    threads::waiting(|| ());
                }
            }));
        }
        workers.start();
        assert_eq!(Vec::from_iter(received), [(0, true), (1, false), (2, false)]);
    }

    #[tokio::test]
    async fn a_job_that_recruits_or_hands_over_lets_the_next_one_run() {
        for (threads_max, make_room) in [(2, Turn::recruit as fn(&Turn)), (1, Turn::hand_over)] {
            let workers = Workers::new(threads_max, Arc::default());
            let (second, awaited) = channel();
            let (done, ended) = channel();
            workers.submit(Box::new(move |turn| {
                make_room(turn);
                done.send(awaited.recv()).unwrap();
            }));
            workers.submit(Box::new(move |_| second.send("the second has run").unwrap()));
            workers.start();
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
