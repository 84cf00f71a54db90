//! Runs short work on the thread that has received its request, because a change of threads costs more than a lookup.
//!
//! ```text
//!  has been short lately, and few tasks wait ─► attempt here ─┬─► done
//!                      │ otherwise                            └─ would wait, is large, or uses up its budget ─┐
//!                      └─► a thread of the pool, which measures it ◄──────── starts over ◄────────────────────┘
//! ```
//!
//! An attempt is interrupted by unwinding, so the work needs no error for it, and a query cannot catch it. The work must have no
//! effect before it ends, and must leave shared data valid at each [`checkpoint`](super::checkpoint) and wait, as after a panic.

use crate::limits::{
    INLINE_BACKLOG_US_MAX, INLINE_BUDGET_US, INLINE_CHECKPOINTS_MAX, INLINE_INPUT_BYTES_MAX, INLINE_SKIPS_MAX,
    INLINE_WORK_US_MAX,
};
use parking_lot::Mutex;
use phoenixmldb_xdm::budget::Interruption;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

thread_local! {
    static RUNNING: Cell<Option<Budget>> = const { Cell::new(None) };
    /// A library may catch the unwinding, and report it as an error.
    static IS_INTERRUPTED: Cell<bool> = const { Cell::new(false) };
}

static ATTEMPTS: AtomicU64 = AtomicU64::new(0);
static INTERRUPTIONS: AtomicU64 = AtomicU64::new(0);

/// What an attempt has left.
#[derive(Clone, Copy)]
struct Budget {
    until: Option<Instant>,
    checkpoints: u64,
}

/// The budget that a test has set with `PHOENIXMLDB_SCALE_INLINE`. It changes no result, so optimized builds honor it too.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Forced {
    Zero,
    Unlimited,
    /// From 1 to 256 checkpoints.
    Random,
}

fn forced() -> Option<Forced> {
    static FORCED: LazyLock<Option<Forced>> =
        LazyLock::new(|| match std::env::var("PHOENIXMLDB_SCALE_INLINE").ok()?.as_str() {
            "zero" => Some(Forced::Zero),
            "unlimited" => Some(Forced::Unlimited),
            "random" => Some(Forced::Random),
            _ => None,
        });
    *FORCED
}

/// How long one kind of work, such as the evaluation of one query text, has taken lately.
///
/// Work is attempted only after it has been short on the pool. A report therefore wastes no attempt, and a function that cannot be
/// interrupted holds up no connection when it is first called.
#[derive(Default, Debug)]
pub struct History(Mutex<Recent>);

#[derive(Default, Clone, Copy, Debug)]
struct Recent {
    /// The duration of the last run on the pool, or an average of the attempts since.
    last: Option<Duration>,
    /// The runs that still have to be short on the pool.
    skips: u32,
    /// The skips after the last interruption. It doubles with each, and shrinks with each success.
    penalty: u32,
}

/// The tasks that wait for this thread.
fn backlog() -> usize {
    let Ok(runtime) = Handle::try_current() else { return 0 };
    let metrics = runtime.metrics();
    #[cfg(tokio_unstable)]
    if let Some(worker) = tokio::runtime::worker_index() {
        return metrics.global_queue_depth() + metrics.worker_local_queue_depth(worker);
    }
    metrics.global_queue_depth()
}

impl History {
    /// Whether the last run has ended within `limit`.
    #[must_use]
    pub fn is_within(&self, limit: Duration) -> bool {
        match forced() {
            Some(forced) => forced != Forced::Zero,
            None => self.0.lock().last.is_some_and(|last| last <= limit),
        }
    }

    /// Whether there has been a run, and the last has taken longer than `limit`.
    #[must_use]
    pub fn has_exceeded(&self, limit: Duration) -> bool {
        forced().is_none() && self.0.lock().last.is_some_and(|last| last > limit)
    }

    /// Notes a run that was no attempt.
    pub fn record(&self, elapsed: Duration) {
        let mut recent = self.0.lock();
        recent.last = Some(elapsed);
        recent.skips = recent.skips.saturating_sub(u32::from(elapsed <= Duration::from_micros(INLINE_WORK_US_MAX)));
    }

    /// Runs work on the pool, and notes its duration.
    pub fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let result = work();
        self.record(begun.elapsed());
        result
    }

    /// Whether the work should be attempted now. In a crowd it is not, so that its requests queue at admission, where they can be
    /// rejected, and not ahead of those of other clients.
    #[must_use]
    pub fn is_promising(&self) -> bool {
        if let Some(forced) = forced() {
            return forced != Forced::Zero;
        }
        let Recent { last: Some(last), skips: 0, .. } = *self.0.lock() else { return false };
        last <= Duration::from_micros(INLINE_WORK_US_MAX)
            && last.as_micros() * backlog() as u128 <= u128::from(INLINE_BACKLOG_US_MAX)
    }

    /// Runs work on this thread. `None`: it was interrupted, and has to start over on the pool.
    ///
    /// Within another attempt, the work is part of that one, which is interrupted as a whole.
    pub fn attempt<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        if is_running() {
            return Some(work());
        }
        let number = ATTEMPTS.fetch_add(1, Ordering::Relaxed);
        let begun = Instant::now();
        RUNNING.set(Some(match forced() {
            None | Some(Forced::Zero) => Budget {
                until: Some(begun + Duration::from_micros(INLINE_BUDGET_US)),
                checkpoints: INLINE_CHECKPOINTS_MAX,
            },
            Some(Forced::Unlimited) => Budget { until: None, checkpoints: u64::MAX },
            Some(Forced::Random) => {
                let [digits, value, ..] = xxh3_64(&number.to_le_bytes()).to_le_bytes();
                Budget { until: None, checkpoints: u64::from(value) >> (digits % 8) }
            }
        }));
        let ended = catch_unwind(AssertUnwindSafe(work));
        RUNNING.set(None);
        let is_interrupted = IS_INTERRUPTED.take();
        let mut recent = self.0.lock();
        match ended {
            Ok(result) if !is_interrupted => {
                // One run that was delayed does not send the next to the pool.
                let elapsed = begun.elapsed();
                let last = recent.last.map_or(elapsed, |last| (3 * last + elapsed) / 4);
                *recent = Recent { last: Some(last), penalty: recent.penalty.saturating_sub(1), ..*recent };
                Some(result)
            }
            Err(panic) if !is_interrupted => resume_unwind(panic),
            Ok(_) | Err(_) => {
                INTERRUPTIONS.fetch_add(1, Ordering::Relaxed);
                recent.penalty = INLINE_SKIPS_MAX.min(2 * recent.penalty + 1);
                recent.skips = recent.penalty;
                None
            }
        }
    }
}

/// Whether this thread is within an attempt.
#[must_use]
pub fn is_running() -> bool {
    RUNNING.get().is_some()
}

/// Ends the attempt of this thread, if there is one. Call it before a wait, and before a long step without checkpoints.
pub fn interrupt() {
    if is_running() && !std::thread::panicking() {
        unwind();
    }
}

pub(super) fn unwind() -> ! {
    IS_INTERRUPTED.set(true);
    resume_unwind(Box::new(Interruption))
}

/// Announces input that is decoded or written in one step.
pub fn expect_bytes(bytes: u64) {
    if bytes > INLINE_INPUT_BYTES_MAX {
        interrupt();
    }
}

/// Ends an attempt that has used up its budget.
pub fn checkpoint() {
    let Some(budget) = RUNNING.get() else { return };
    match budget.checkpoints.checked_sub(1).filter(|_| budget.until.is_none_or(|until| Instant::now() < until)) {
        Some(checkpoints) => RUNNING.set(Some(Budget { checkpoints, ..budget })),
        None => interrupt(),
    }
}

/// The attempts since the start of the process, and how many of them were interrupted.
#[must_use]
pub fn attempts_total() -> (u64, u64) {
    (ATTEMPTS.load(Ordering::Relaxed), INTERRUPTIONS.load(Ordering::Relaxed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocking::{catch_panic, run_blocking};
    use crate::threads::{self, Runtime};
    use futures::FutureExt;

    const SHORT: Duration = Duration::from_micros(INLINE_WORK_US_MAX);

    /// The short runs on the pool after which the work is attempted again.
    fn skips(history: &History) -> usize {
        (0..)
            .find(|_| {
                history.is_promising() || {
                    history.record(SHORT);
                    false
                }
            })
            .unwrap()
    }

    #[test]
    fn work_is_attempted_only_after_it_has_been_short() {
        let history = History::default();
        assert_eq!(skips(&history), 1);
        history.record(2 * SHORT);
        assert_eq!((skips(&history), skips(&history)), (1, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn interruptions_make_attempts_rarer_and_successes_make_up_for_them() {
        let history = History::default();
        let fail = || history.attempt(interrupt).is_none().then(|| skips(&history)).unwrap();
        assert_eq!([(); 8].map(|()| fail()), [1, 3, 7, 15, 31, 63, 63, 63]);
        (0..62).for_each(|_| history.attempt(|| ()).unwrap());
        assert_eq!(fail(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_ends_at_a_wait_a_large_input_and_the_end_of_its_budget() {
        let is_done = |work: &dyn Fn()| History::default().attempt(|| catch_panic("testing", work).unwrap()).is_some();
        let steps = |count| (0..count).for_each(|_| threads::checkpoint());
        assert!(is_done(&|| steps(INLINE_CHECKPOINTS_MAX)));
        assert!(!is_done(&|| steps(INLINE_CHECKPOINTS_MAX + 1)));
        assert!(!is_done(&|| {
            tokio::time::advance(Duration::from_micros(INLINE_BUDGET_US)).now_or_never();
            steps(1);
        }));
        assert!(is_done(&|| Runtime::current().block_on(async {})));
        assert!(!is_done(&|| Runtime::current().block_on(std::future::pending())));
        assert!(!is_done(&|| threads::waiting(|| ())));
        assert!(!is_done(&|| run_blocking(usize::MAX, || ())));
        assert!(is_done(&|| expect_bytes(INLINE_INPUT_BYTES_MAX)));
        assert!(!is_done(&|| expect_bytes(INLINE_INPUT_BYTES_MAX + 1)));
        assert!(!is_done(&|| History::default().attempt(interrupt).expect("the outer attempt has ended")));
        assert!(!is_done(&|| drop(catch_unwind(interrupt))));
        assert!(!is_running());
    }

    #[tokio::test]
    async fn nothing_is_attempted_while_a_crowd_waits_for_the_thread() {
        let history = History::default();
        history.record(SHORT);
        let crowd = Vec::from_iter((0..=INLINE_BACKLOG_US_MAX / INLINE_WORK_US_MAX).map(|_| tokio::spawn(async {})));
        assert!(!history.is_promising());
        futures::future::try_join_all(crowd).await.unwrap();
        assert!(history.is_promising());
    }
}
