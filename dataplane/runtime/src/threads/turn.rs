//! What one thread does at a checkpoint and around a wait. On a thread without a job, nothing.

use super::inline;
use super::lanes::LeaseId;
use super::pool::{POOL, Started};
use crate::blocking::set_priority_below_process;
use crate::limits::{LONG_NICE_STEPS_MAX, LONG_TURN_MS, SHORT_WORK_MS};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use tokio::time::Instant;

thread_local! {
    static PROGRESS: Cell<Option<Progress>> = const { Cell::new(None) };
}

#[derive(Clone, Copy)]
struct Progress {
    lease: LeaseId,
    is_leased: bool,
    is_long: bool,
    /// One step that could not be interrupted has been left out of its CPU time.
    is_excused: bool,
    /// The CPU time of the thread before the job.
    earlier: Duration,
    /// When the job has to look at its CPU time, or queue for its next turn.
    until: Instant,
    paused_at: Option<Instant>,
}

fn thread_cpu_time() -> Duration {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

impl Progress {
    fn release(&mut self) {
        match (std::mem::take(&mut self.is_leased), self.is_long) {
            (false, _) => {}
            (true, false) => POOL.release_short(self.lease),
            (true, true) => POOL.release_long(self.lease),
        }
    }

    fn next_long_turn(&mut self, served: Duration) {
        if !self.is_long {
            self.release();
            self.is_long = true;
            set_priority_below_process(LONG_NICE_STEPS_MAX);
        }
        POOL.renew_long(self.lease, served);
        self.is_leased = true;
        self.until = Instant::now() + Duration::from_millis(LONG_TURN_MS);
    }
}

/// Marks the thread as having a job.
pub(super) struct Turn(());

impl Turn {
    pub(super) fn begin(lease: LeaseId, is_long: bool) -> Self {
        let until = Instant::now() + Duration::from_millis(SHORT_WORK_MS);
        let earlier = thread_cpu_time();
        let mut progress =
            Progress { lease, is_leased: true, is_long: false, is_excused: false, earlier, until, paused_at: None };
        if is_long {
            progress.next_long_turn(Duration::ZERO);
        }
        PROGRESS.set(Some(progress));
        Self(())
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        // The pool itself passes a lease of the short lane on to the thread's next job.
        if let Some(mut progress) = PROGRESS.take().filter(|progress| progress.is_long) {
            progress.release();
        }
    }
}

/// Runs a job of the pool, and returns whether the thread has the priority of the process afterwards.
pub(super) fn serve(Started { job, lease }: Started) -> bool {
    let _turn = Turn::begin(lease, job.is_long);
    // A job reports its own panics. The hook has logged this one, and the pool must not lose count of the thread.
    drop(catch_unwind(AssertUnwindSafe(job.work)));
    !is_long() || set_priority_below_process(0)
}

pub(super) fn is_long() -> bool {
    PROGRESS.get().is_some_and(|progress| progress.is_long)
}

/// Whether this thread runs a job of the pool.
#[must_use]
pub fn is_pooled() -> bool {
    PROGRESS.get().is_some()
}

/// Lets other work go first if this work has had its turn. Long loops should call it at least every millisecond.
pub fn checkpoint() {
    inline::checkpoint();
    let Some(mut progress) = PROGRESS.get() else { return };
    let now = Instant::now();
    if now < progress.until {
        return;
    }
    let served = thread_cpu_time().saturating_sub(progress.earlier);
    let short = Duration::from_millis(SHORT_WORK_MS);
    // On a busy machine, short work takes long too.
    match short.checked_sub(served).filter(|_| !progress.is_long) {
        Some(left) => progress.until = now + left,
        // Such a step often prepares what the thread keeps for later jobs, like a schema, and a lowered thread may have to end.
        None if !progress.is_long && !progress.is_excused && served > 2 * short => {
            progress =
                Progress { is_excused: true, earlier: progress.earlier + served, until: now + short, ..progress };
        }
        None => progress.next_long_turn(served),
    }
    PROGRESS.set(Some(progress));
}

pub(super) fn pause() {
    let Some(mut progress) = PROGRESS.get() else { return };
    progress.release();
    progress.paused_at.get_or_insert_with(Instant::now);
    PROGRESS.set(Some(progress));
}

/// The job finishes its turn without queueing. Otherwise, a loop of lookups would queue once for each.
pub(super) fn resume() {
    let Some(mut progress) = PROGRESS.get() else { return };
    progress.until += progress.paused_at.take().map_or(Duration::ZERO, |paused_at| paused_at.elapsed());
    PROGRESS.set(Some(progress));
}

/// Lets other work run while this thread blocks.
pub fn waiting<T>(wait: impl FnOnce() -> T) -> T {
    inline::interrupt();
    pause();
    let result = wait();
    resume();
    result
}
