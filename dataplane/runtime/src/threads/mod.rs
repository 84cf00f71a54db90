//! The threads for CPU work, on which short work goes first.
//!
//! ```text
//!  spawn ─► queue ─► short lane ── has used SHORT_WORK_MS ─► long lane: low priority, one turn at a time ─► end
//!                                  run_in_background ────────┘
//! ```
//!
//! Each lane lets only about as many threads run as there are cores, so that replication always finds a core. Long work also
//! lowers its priority, which needs no privilege, and still has the whole machine when nothing else runs.
//!
//! The right to run is a lease. Work that blocks without saying so, or never reaches a [`checkpoint`], therefore delays others
//! only briefly, and cannot deadlock.
//!
//! The shortest work needs no thread of its own; see [`inline`].

pub mod executor;
mod handle;
pub mod inline;
mod lanes;
pub mod parallel;
mod pool;
mod turn;

use crate::blocking::{is_multi_threaded, run_at_process_priority, run_blocking};
use futures::FutureExt;
use phoenixmldb_memory::Account;
use phoenixmldb_xdm::QueryBudget;
use pool::{Job, POOL};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Builder;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use turn::Turn;

pub use turn::{checkpoint, is_pooled, waiting};

/// Runs work for the current request, or for an account of its own. Must be called within the runtime.
pub fn spawn(work: impl FnOnce() + Send + 'static) {
    JOBS.fetch_add(1, Ordering::Relaxed);
    let account = phoenixmldb_memory::current().unwrap_or_default();
    if let Some(executor) = executor::installed() {
        return executor.spawn(Box::new(move || account.enter(work)));
    }
    // The paused clock of a test stands still only for the runtime's own threads.
    if !is_multi_threaded() {
        return drop(tokio::task::spawn_blocking(move || account.enter(work)));
    }
    let runtime = Handle::current();
    let work = Box::new(move || {
        let _runtime = runtime.enter();
        account.enter(work);
    });
    POOL.submit(Job { work, is_long: turn::is_long() }, turn::serve);
}

/// As [`spawn`], with a result. The work starts at once, and continues if the future is dropped. Error: it has panicked.
pub fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> oneshot::Receiver<T> {
    let (done, result) = oneshot::channel();
    spawn(move || drop(done.send(work())));
    result
}

/// Starts a thread outside the pool, for work that waits for a long time or lowers its priority for good.
pub fn spawn_dedicated(name: String, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    match executor::installed() {
        Some(executor) => executor.start(Box::new(work)),
        None => drop(Builder::new().name(name).spawn(work).inspect_err(|_| note_failed_start())?),
    }
    Ok(())
}

/// Blocks this thread on a future that other threads complete. Unlike [`Runtime::block_on`], it needs no runtime.
pub fn block_on<F: Future>(future: F) -> F::Output {
    inline::interrupt();
    match executor::installed() {
        Some(executor) => executor::block_on(&*executor, future),
        None => futures::executor::block_on(future),
    }
}

/// Does one step of work that no client waits for, or that is known to be long, in the long lane.
pub fn run_in_background<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    inline::interrupt();
    if !is_multi_threaded() {
        return work();
    }
    let runtime = Handle::current();
    let account: Option<Account> = phoenixmldb_memory::current();
    let mut work = Some(work);
    let mut run = || {
        let work = work.take()?;
        Some(match account.clone() {
            Some(account) => account.enter(work),
            None => work(),
        })
    };
    let done = tokio::task::block_in_place(|| {
        // A new thread, because an unprivileged one cannot get its priority back.
        let lowered = || {
            let _runtime = runtime.enter();
            as_background(&mut run)
        };
        let joined =
            waiting(|| std::thread::scope(|scope| Builder::new().spawn_scoped(scope, lowered).map(|it| it.join())));
        joined.unwrap_or_else(|_| {
            note_failed_start();
            Ok(run_at_process_priority(&mut run))
        })
    });
    done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).expect("the work runs on exactly one thread")
}

static JOBS: AtomicU64 = AtomicU64::new(0);

/// The jobs that have been given to the pool.
#[must_use]
pub fn jobs_total() -> u64 {
    JOBS.load(Ordering::Relaxed)
}

static FAILED_STARTS: AtomicU64 = AtomicU64::new(0);

fn note_failed_start() {
    FAILED_STARTS.fetch_add(1, Ordering::Relaxed);
}

/// How often the system has refused to start a thread. The work then waits, or runs on the caller's thread.
#[must_use]
pub fn failed_starts_total() -> u64 {
    FAILED_STARTS.load(Ordering::Relaxed)
}

/// How a step of maintenance competes with queries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Urgency {
    /// No query is the slower for its delay.
    Background,
    /// Every query repeats the work until it is done. In the long lane, these queries would delay it, and so become slower still.
    Prompt,
}

impl Urgency {
    /// The caller limits how many prompt steps run at once.
    pub fn run<T: Send>(self, work: impl FnOnce() -> T + Send) -> T {
        match self {
            Self::Background => run_in_background(work),
            Self::Prompt => run_blocking(usize::MAX, work),
        }
    }
}

/// Moves a thread that was started for this work into the long lane. Its priority stays low afterwards.
pub fn as_background<T>(work: impl FnOnce() -> T) -> T {
    let _turn = executor::installed().is_none().then(|| Turn::begin(POOL.new_lease(), true));
    work()
}

/// A budget that lets other work go first, and ends its evaluation when `is_over` says so.
pub fn yielding_budget(steps_max: u64, is_over: impl Fn() -> bool + Send + Sync + 'static) -> Arc<QueryBudget> {
    let is_over = move || {
        checkpoint();
        is_over()
    };
    Arc::new(QueryBudget::new(steps_max, Some(Box::new(is_over))))
}

/// The threads that have a job, including those that wait for a reader or for another node.
#[must_use]
pub fn busy_threads() -> usize {
    POOL.busy_threads()
}

/// Whether long work has recently had to wait for a core.
#[must_use]
pub fn is_saturated() -> bool {
    POOL.is_saturated()
}

/// Ends most idle threads, because each keeps its stack and the allocator's free lists.
pub fn end_spare_threads() {
    POOL.end_spare_threads();
}

/// The runtime, for a thread that blocks on it. Other work may run while the thread waits.
#[derive(Clone)]
pub struct Runtime(Handle);

impl Runtime {
    /// Must be called within the runtime.
    #[must_use]
    pub fn current() -> Self {
        Self(Handle::current())
    }

    #[must_use]
    pub const fn handle(&self) -> &Handle {
        &self.0
    }

    /// Within an [`inline`] attempt, a future that is not ready is dropped, and the attempt ends.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        if inline::is_running() {
            // The runtime would otherwise make a task yield that has received many messages.
            return tokio::task::unconstrained(future).now_or_never().unwrap_or_else(|| inline::unwind());
        }
        if let Some(executor) = executor::installed() {
            return executor::block_on(&*executor, future);
        }
        let mut future = pin!(future);
        self.0.block_on(std::future::poll_fn(|context| {
            turn::resume();
            let polled = future.as_mut().poll(context);
            if polled.is_pending() {
                turn::pause();
            }
            polled
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicBool;
    use std::sync::{Barrier, mpsc};

    #[tokio::test(flavor = "multi_thread")]
    async fn jobs_that_block_without_saying_so_do_not_deadlock() {
        let jobs = 4 * std::thread::available_parallelism().unwrap().get();
        let all_run = Arc::new(Barrier::new(jobs));
        let (done, ended) = mpsc::channel();
        for _ in 0..jobs {
            let (all_run, done) = (all_run.clone(), done.clone());
            spawn(move || done.send(all_run.wait().is_leader()).unwrap());
        }
        assert_eq!(ended.iter().take(jobs).filter(|is_leader| *is_leader).count(), 1);
    }

    /// Runs again in a process whose threads ask for more stack than any machine has.
    #[test]
    fn background_work_is_done_when_no_thread_can_be_started() {
        let impossible_bytes = (1_u64 << 60).to_string();
        if std::env::var("RUST_MIN_STACK").as_ref() != Ok(&impossible_bytes) {
            let mut again = std::process::Command::new(std::env::current_exe().unwrap());
            again.args(["--test-threads=1", "background_work_is_done_when"]).env("RUST_MIN_STACK", impossible_bytes);
            let output = again.output().unwrap();
            let report = String::from_utf8_lossy(&output.stdout);
            return assert!(report.contains("1 passed"), "{output:?}");
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().thread_stack_size(2 << 20).build().unwrap();
        assert_eq!(runtime.block_on(async { run_in_background(|| 7) }), 7);
        assert_eq!(failed_starts_total(), 1);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(flavor = "multi_thread")]
    async fn long_work_has_a_low_priority_and_later_short_work_has_not() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let lowered = (nice() + crate::limits::LONG_NICE_STEPS_MAX).min(19);
        let (seen, received) = mpsc::channel();
        let is_over = Arc::new(AtomicBool::new(false));
        let (long, over) = (seen.clone(), is_over.clone());
        spawn(move || {
            while !turn::is_long() {
                checkpoint();
            }
            long.send(nice()).unwrap();
            while !over.load(Ordering::Relaxed) {
                checkpoint();
            }
        });
        assert_eq!(received.recv().unwrap(), lowered);
        assert_eq!(run_in_background(nice), lowered);
        is_over.store(true, Ordering::Relaxed);
        spawn(move || seen.send(nice()).unwrap());
        assert_eq!(received.recv().unwrap(), nice());
    }
}
