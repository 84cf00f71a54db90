//! The threads of the process for CPU work, and their leases.
//!
//! They are not the runtime's blocking threads, because a thread that has lowered its priority must never get short work again.

use super::handle::ThreadHandle;
use super::lanes::{LeaseId, Leases, LongLane, Next, Ticket};
use crate::blocking::set_priority_below_process;
use crate::limits::{
    CANCELLATION_POLL_MS, SATURATED_MS, SHORT_JOBS_PER_CORE_MAX, SHORT_WORK_MS, THREAD_IDLE_MS_MAX, THREADS_MAX,
};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Once, mpsc};
use std::thread::{self, ThreadId};
use std::time::Duration;
use tokio::time::Instant;

pub(super) static POOL: LazyLock<Pool> = LazyLock::new(Pool::new);

pub(super) struct Job {
    pub(super) work: Box<dyn FnOnce() + Send>,
    /// It is part of work that has already proved to be long.
    pub(super) is_long: bool,
}

/// A job with its lease of the short lane.
pub(super) struct Started {
    pub(super) job: Job,
    pub(super) lease: LeaseId,
}

struct IdleThread {
    id: ThreadId,
    /// `None` tells the thread to end.
    inbox: mpsc::Sender<Option<Started>>,
}

struct State {
    /// Admission control bounds it.
    queue: VecDeque<Job>,
    short: Leases,
    /// The thread that became idle last has the warmest caches, and is at the end.
    idle: Vec<IdleThread>,
    threads: usize,
    /// The supervisor wakes up by itself when a lease expires.
    is_supervised: bool,
}

pub(super) struct Pool {
    state: Mutex<State>,
    long: Mutex<LongLane<ThreadHandle>>,
    supervisor: Condvar,
    leases: AtomicU64,
    started: Instant,
    saturated_until_ms: AtomicU64,
    cores: usize,
}

/// Runs a job, and returns whether its thread may run another.
pub(super) type Serve = fn(Started) -> bool;

impl Pool {
    fn new() -> Self {
        let cores = crate::sizing::cores();
        let short = Leases::new(cores * SHORT_JOBS_PER_CORE_MAX, Duration::from_millis(SHORT_WORK_MS));
        let state = State { queue: VecDeque::new(), short, idle: Vec::new(), threads: 0, is_supervised: false };
        Self {
            state: Mutex::new(state),
            long: Mutex::new(LongLane::new(cores)),
            supervisor: Condvar::new(),
            leases: AtomicU64::new(0),
            started: Instant::now(),
            saturated_until_ms: AtomicU64::new(0),
            cores,
        }
    }

    pub(super) fn new_lease(&self) -> LeaseId {
        LeaseId(self.leases.fetch_add(1, Ordering::Relaxed))
    }

    pub(super) fn busy_threads(&self) -> usize {
        let state = self.state.lock();
        state.threads - state.idle.len()
    }

    pub(super) fn is_saturated(&self) -> bool {
        // Without the lane's lock, which a thread of low priority may hold.
        self.uptime_ms() < self.saturated_until_ms.load(Ordering::Relaxed)
    }

    fn uptime_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// Keeps as many threads as the short lane can use.
    pub(super) fn end_spare_threads(&self) {
        let mut state = self.state.lock();
        let spare = state.idle.len().saturating_sub(self.cores * SHORT_JOBS_PER_CORE_MAX);
        state.idle.drain(..spare).for_each(|idle| drop(idle.inbox.send(None)));
    }

    pub(super) fn submit(&'static self, job: Job, serve: Serve) {
        static SUPERVISOR: Once = Once::new();
        SUPERVISOR.call_once(|| {
            let started = thread::Builder::new().name("cpu-supervisor".to_owned()).spawn(move || self.supervise(serve));
            started.expect("a process that serves requests can start a thread");
        });
        let mut state = self.state.lock();
        state.queue.push_back(job);
        self.dispatch(&mut state);
    }

    fn next_job(&self, state: &mut State) -> Option<Started> {
        state.queue.front()?;
        let now = Instant::now();
        let job = state.queue.pop_front_if(|_| state.short.busy_until(now).is_none())?;
        let lease = self.new_lease();
        state.short.take(lease, now);
        Some(Started { job, lease })
    }

    /// Hands jobs to idle threads, and leaves the rest to the supervisor.
    fn dispatch(&self, state: &mut State) {
        while !state.idle.is_empty()
            && let Some(started) = self.next_job(state)
        {
            // An idle thread keeps its inbox until it has left the list.
            state.idle.pop().inspect(|idle| drop(idle.inbox.send(Some(started))));
        }
        if !state.queue.is_empty() && (!state.is_supervised || state.short.busy_until(Instant::now()).is_none()) {
            self.supervisor.notify_one();
        }
    }

    /// Starts all threads, since they inherit the priority of their creator, and the jobs for which a lease has expired.
    fn supervise(&'static self, serve: Serve) {
        set_priority_below_process(0);
        let mut state = self.state.lock();
        loop {
            self.dispatch(&mut state);
            if state.idle.is_empty() && state.threads < THREADS_MAX && self.has_startable_job(&mut state) {
                state.threads += 1;
                let thread = thread::Builder::new().name("cpu".to_owned());
                let (ready, is_ready) = mpsc::channel();
                let started = MutexGuard::unlocked(&mut state, || {
                    // One at a time, or each round would start another thread for the same job.
                    thread.spawn(move || self.work(serve, ready)).map(|_| is_ready.recv())
                });
                let Err(error) = started else { continue };
                state.threads -= 1;
                super::note_failed_start();
                tracing::debug!(%error, "failed to start a thread; jobs wait for the existing ones");
            }
            state.is_supervised = !state.queue.is_empty();
            if state.is_supervised {
                self.supervisor.wait_for(&mut state, Duration::from_millis(SHORT_WORK_MS) / 4);
            } else {
                self.supervisor.wait(&mut state);
            }
        }
    }

    fn has_startable_job(&self, state: &mut State) -> bool {
        !state.queue.is_empty() && state.short.busy_until(Instant::now()).is_none()
    }

    /// The life of a thread. `ready` is dropped when it has taken a job or has become idle.
    fn work(&self, serve: Serve, ready: mpsc::Sender<()>) {
        let id = thread::current().id();
        let (inbox, jobs) = mpsc::channel();
        let mut ready = Some(ready);
        let mut state = self.state.lock();
        loop {
            let mut next = self.next_job(&mut state);
            drop(ready.take());
            if next.is_none() {
                state.idle.push(IdleThread { id, inbox: inbox.clone() });
                let idle_max = Duration::from_millis(THREAD_IDLE_MS_MAX);
                next = match MutexGuard::unlocked(&mut state, || jobs.recv_timeout(idle_max)) {
                    Ok(started) => started,
                    Err(_) => jobs.try_recv().ok().flatten(),
                };
            }
            let Some(started) = next else { break };
            let lease = started.lease;
            let may_continue = MutexGuard::unlocked(&mut state, || serve(started));
            state.short.release(lease);
            if !may_continue {
                break;
            }
        }
        state.idle.retain(|idle| idle.id != id);
        state.threads -= 1;
    }

    pub(super) fn release_short(&self, lease: LeaseId) {
        let mut state = self.state.lock();
        state.short.release(lease);
        self.dispatch(&mut state);
    }

    pub(super) fn release_long(&self, lease: LeaseId) {
        let mut lane = self.long.lock();
        lane.release(lease);
        lane.first().inspect(|first| first.unpark());
    }

    /// Gives up the thread's lease of the long lane, and blocks until it has the next, or its request has run out of memory.
    pub(super) fn renew_long(&self, lease: LeaseId, served: Duration) {
        let ticket = Ticket::new(lease, served, Instant::now());
        let mut lane = self.long.lock();
        lane.release(lease);
        lane.first().inspect(|first| first.unpark());
        lane.waiting.insert(ticket, ThreadHandle::current());
        let poll = Duration::from_millis(CANCELLATION_POLL_MS);
        while phoenixmldb_memory::check().is_ok() {
            let now = Instant::now();
            let pause = match lane.next(ticket, now, ThreadHandle::is_runnable) {
                Next::Run => break,
                Next::WaitUntil(until) => until - now,
                Next::Wait => poll,
            };
            self.saturated_until_ms.store(self.uptime_ms() + SATURATED_MS, Ordering::Relaxed);
            MutexGuard::unlocked(&mut lane, || thread::park_timeout(pause));
        }
        lane.waiting.remove(&ticket);
        lane.first().inspect(|first| first.unpark());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::sync::{Arc, Barrier};

    #[test]
    fn spare_threads_end_on_request_and_the_others_keep_serving() {
        thread_local! {
            static HELD: RefCell<Option<Farewell>> = const { RefCell::new(None) };
        }
        struct Farewell(mpsc::Sender<()>);
        impl Drop for Farewell {
            fn drop(&mut self) {
                _ = self.0.send(());
            }
        }
        fn serve(started: Started) -> bool {
            (started.job.work)();
            true
        }
        let pool: &'static Pool = Box::leak(Box::new(Pool::new()));
        let kept = pool.cores * SHORT_JOBS_PER_CORE_MAX;
        thread::spawn(move || pool.supervise(serve));
        let submit = |work| {
            let mut state = pool.state.lock();
            state.queue.push_back(Job { work, is_long: false });
            pool.dispatch(&mut state);
        };
        let all_run = Arc::new(Barrier::new(kept + 4));
        let (farewell, ended) = mpsc::channel();
        for _ in 0..kept + 3 {
            let (all_run, farewell) = (all_run.clone(), farewell.clone());
            submit(Box::new(move || {
                HELD.set(Some(Farewell(farewell)));
                all_run.wait();
            }));
        }
        all_run.wait();
        while pool.busy_threads() > 0 {
            thread::yield_now();
        }
        pool.end_spare_threads();
        assert_eq!(ended.iter().take(3).count(), 3);
        assert_eq!(pool.state.lock().idle.len(), kept);
        let (done, is_done) = mpsc::channel();
        submit(Box::new(move || done.send(()).unwrap()));
        is_done.recv().unwrap();
    }
}
