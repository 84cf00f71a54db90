//! Runs blocking work, such as the query engine, in an order that the seed decides.
//!
//! Each job has a thread, and a task that stands for it. The thread runs only while the task is being polled, and the runtime
//! waits for it. When the job blocks on a future, it polls that with the task's waker and hands control back. So exactly one
//! thread of a run is running at any time, and no simulated time passes while a job computes.

use phoenixmldb_runtime::threads::executor::{self, Executor, Work};
use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Waker};
use std::thread::JoinHandle;
use tokio::runtime::Handle;

/// The job's ends of the channels to its task.
struct Turns {
    resumed: Receiver<Waker>,
    suspended: Sender<()>,
    waker: Waker,
}

thread_local! {
    static TURNS: RefCell<Option<Turns>> = const { RefCell::new(None) };
}

#[derive(Clone)]
pub(crate) struct Lockstep {
    runtime: Handle,
    on_thread_start: Arc<dyn Fn() + Send + Sync>,
}

/// Takes the blocking work of this thread until it is dropped.
pub(crate) struct Installed(());

impl Drop for Installed {
    fn drop(&mut self) {
        executor::install(None);
    }
}

impl Lockstep {
    pub(crate) fn install(runtime: Handle, on_thread_start: Arc<dyn Fn() + Send + Sync>) -> Installed {
        executor::install(Some(Arc::new(Self { runtime, on_thread_start })));
        Installed(())
    }

    fn job(&self, work: Work) -> Job {
        let (resume, resumed) = channel();
        let (suspended, is_suspended) = channel();
        let this = self.clone();
        let thread = std::thread::spawn(move || {
            (this.on_thread_start)();
            let Ok(waker) = resumed.recv() else { return };
            TURNS.set(Some(Turns { resumed, suspended, waker }));
            executor::install(Some(Arc::new(this.clone())));
            // This seeds the thread's random numbers, by which `select!` chooses, from those of the runtime.
            this.runtime.block_on(tokio::task::coop::unconstrained(async { work() }));
        });
        Job { resume: Some(resume), is_suspended, thread: Some(thread) }
    }
}

impl Executor for Lockstep {
    fn spawn(&self, work: Work) {
        self.runtime.spawn(self.job(work));
    }

    fn start(&self, work: Work) {
        let job = self.job(work);
        if job.run(Waker::noop()).is_pending() {
            self.runtime.spawn(job);
        }
    }

    fn block_on(&self, poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>) {
        let waker = TURNS.with_borrow(|turns| turns.as_ref().map(|turns| turns.waker.clone()));
        let mut waker = waker.expect("only jobs block, and never the runtime's own thread");
        while poll(&mut Context::from_waker(&waker)).is_pending() {
            let Some(next) = TURNS.with_borrow_mut(|turns| turns.as_mut()?.suspend()) else {
                // The run is over. Unlike a panic, this is not reported.
                std::panic::resume_unwind(Box::new(()));
            };
            waker = next;
        }
    }
}

impl Turns {
    /// Hands control back, and waits for the next turn. `None`: there will be none.
    fn suspend(&mut self) -> Option<Waker> {
        self.suspended.send(()).ok()?;
        self.waker = self.resumed.recv().ok()?;
        Some(self.waker.clone())
    }
}

/// The task of a job.
struct Job {
    resume: Option<Sender<Waker>>,
    /// Closed when the thread ends.
    is_suspended: Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

impl Job {
    /// Lets the thread run until it blocks or ends.
    fn run(&self, waker: &Waker) -> Poll<()> {
        let is_resumed = self.resume.as_ref().is_some_and(|resume| resume.send(waker.clone()).is_ok());
        if is_resumed && self.is_suspended.recv().is_ok() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl Future for Job {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.run(context.waker())
    }
}

impl Drop for Job {
    /// The thread's destructors can wake tasks, so they too have to finish before the runtime continues.
    fn drop(&mut self) {
        self.resume = None;
        // The panic hook has already reported a panic.
        drop(self.thread.take().map(JoinHandle::join));
    }
}

#[cfg(test)]
mod tests {
    use crate::in_simulated_time;
    use parking_lot::Mutex;
    use phoenixmldb_runtime::threads::{self, Runtime};
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::time::{Instant, sleep};

    /// The order in which eight jobs take their steps. Each pauses for a time that `select!` chooses.
    fn steps(seed: u64) -> Vec<(u64, Duration)> {
        in_simulated_time(seed, async {
            let started = Instant::now();
            let steps = Arc::new(Mutex::new(Vec::new()));
            let job = |number: u64| {
                let steps = steps.clone();
                threads::run(move || {
                    for _ in 0..8 {
                        Runtime::current().block_on(async {
                            let pause_ms = tokio::select! { () = async {} => 1, () = async {} => 2 };
                            sleep(Duration::from_millis(pause_ms)).await;
                        });
                        steps.lock().push((number, started.elapsed()));
                    }
                })
            };
            futures::future::try_join_all((0..8).map(job)).await.unwrap();
            std::mem::take(&mut *steps.lock())
        })
    }

    #[test]
    fn the_seed_decides_the_order_of_jobs_that_wait_for_the_runtime() {
        assert_eq!(steps(1).len(), 64);
        assert_eq!(steps(1), steps(1));
        assert_ne!(steps(1), steps(2));
    }

    #[test]
    fn a_job_that_still_waits_ends_with_its_run() {
        let held = Arc::new(());
        let in_job = held.clone();
        in_simulated_time(1, async {
            threads::spawn(move || {
                let _held = in_job;
                threads::block_on(std::future::pending::<()>());
            });
            sleep(Duration::from_secs(1)).await;
            assert_eq!(Arc::strong_count(&held), 2);
        });
        assert_eq!(Arc::strong_count(&held), 1);
        assert_eq!(crate::panics::take(), [""; 0]);
    }
}
