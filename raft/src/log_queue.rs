//! Hands the operations of all groups that run in one turn of the runtime to the log engine together.
//!
//! ```text
//!  a message with five appends ─► five groups submit ─► one write and sync ─► five callbacks in one task ─► one answer
//! ```
//!
//! Submitted one by one, the first append would wake the engine's thread and be synced alone. Likewise, the first callback
//! would wake the runtime, and its answer would leave in a message of its own.
//!
//! Every operation passes here, so this is also where a stalled engine is noticed, whatever it is blocked in.

use crate::log_engine::{Done, LogEngine, LogHead, LogMetrics, LogOp, Submission};
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use phoenixmldb_types::planted::{self, Bug};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

pub(crate) struct LogQueue(Arc<Shared>);

struct Shared {
    engine: Arc<dyn LogEngine>,
    runtime: Handle,
    waiting: Mutex<Vec<Submission>>,
    unfinished: Arc<Mutex<Unfinished>>,
}

/// The operations that the engine has received and not completed.
#[derive(Default)]
struct Unfinished {
    count: usize,
    /// When the oldest of them got its turn. The time in the queue does not count, because a backlog is not a stall.
    since: Option<Instant>,
}

impl Unfinished {
    fn add(&mut self, all: &[Submission], now: Instant) {
        if self.count == 0 {
            let first = all.first().filter(|first| first.op.must_sync() || !planted::on(Bug::TimeOnlySyncs));
            self.since = first.map(|_| now);
        }
        self.count += all.len();
    }

    fn finish_one(&mut self, now: Instant) {
        self.count -= 1;
        self.since = (self.count > 0).then_some(now);
    }
}

/// The results of operations that were submitted together. Their callbacks run once the last one has been added.
struct Completions {
    runtime: Handle,
    results: Mutex<Vec<(Done, io::Result<()>)>>,
}

impl Drop for Completions {
    fn drop(&mut self) {
        let results = std::mem::take(self.results.get_mut());
        if !results.is_empty() {
            self.runtime.spawn(async move { results.into_iter().for_each(|(done, result)| done(result)) });
        }
    }
}

/// A callback that is waiting for its operation.
struct Pending {
    done: Option<Done>,
    completions: Arc<Completions>,
    unfinished: Arc<Mutex<Unfinished>>,
}

impl Pending {
    fn complete(&mut self, result: io::Result<()>) {
        self.completions.results.lock().extend(self.done.take().map(|done| (done, result)));
    }
}

impl Drop for Pending {
    /// The engine runs outside the tasks of the groups, which would otherwise wait for ever after its panic.
    fn drop(&mut self) {
        self.unfinished.lock().finish_one(Instant::now());
        if std::thread::panicking() {
            self.complete(Err(io::Error::other("the Raft log panicked")));
        }
    }
}

impl LogQueue {
    pub(crate) fn new(engine: Arc<dyn LogEngine>, runtime: Handle) -> Self {
        Self(Arc::new(Shared { engine, runtime, waiting: Mutex::default(), unfinished: Arc::default() }))
    }
}

impl Shared {
    fn flush(&self) {
        let completions = Arc::new(Completions { runtime: self.runtime.clone(), results: Mutex::default() });
        let collected = |Submission { group, op, done }| {
            let mut pending =
                Pending { done: Some(done), completions: completions.clone(), unfinished: self.unfinished.clone() };
            Submission { group, op, done: Box::new(move |result| pending.complete(result)) }
        };
        // Locked until the engine has them, so that the next flush cannot overtake this one.
        let mut waiting = self.waiting.lock();
        self.unfinished.lock().add(&waiting, Instant::now());
        self.engine.submit_all(waiting.drain(..).map(collected).collect());
    }
}

impl LogEngine for LogQueue {
    fn submit(&self, group: GroupId, op: LogOp, done: Done) {
        let is_first = {
            let mut waiting = self.0.waiting.lock();
            waiting.push(Submission { group, op, done });
            waiting.len() == 1
        };
        if is_first {
            // The task runs after those that are ready now.
            let shared = self.0.clone();
            self.0.runtime.spawn(async move { shared.flush() });
        }
    }

    fn head(&self, group: GroupId) -> io::Result<LogHead> {
        self.0.engine.head(group)
    }

    fn read(&self, group: GroupId, from: u64, to: u64) -> io::Result<Vec<(u64, Bytes)>> {
        self.0.engine.read(group, from, to)
    }

    fn read_limited(&self, group: GroupId, from: u64, to: u64, bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        self.0.engine.read_limited(group, from, to, bytes)
    }

    fn estimate_bytes(&self, group: GroupId, from: u64, to: u64) -> u64 {
        self.0.engine.estimate_bytes(group, from, to)
    }

    fn reclaim(&self, live_bytes: u64) {
        self.0.engine.reclaim(live_bytes);
    }

    fn erase_purged(&self) -> io::Result<()> {
        self.0.engine.erase_purged()
    }

    fn spool_folder(&self) -> Option<PathBuf> {
        self.0.engine.spool_folder()
    }

    fn blocked_for(&self) -> Duration {
        let since = self.0.unfinished.lock().since;
        self.0.engine.blocked_for().max(since.map_or(Duration::ZERO, |since| since.elapsed()))
    }

    fn metrics(&self) -> LogMetrics {
        self.0.engine.metrics()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_operation_is_timed_from_when_its_turn_comes() {
        let submission = |op| Submission { group: GroupId::CONTROL, op, done: Box::new(|_| ()) };
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut unfinished = Unfinished::default();
        unfinished.add(&[submission(LogOp::Committed(Bytes::new()))], at(1));
        unfinished.add(&[submission(LogOp::Vote(Bytes::new()))], at(2));
        assert_eq!(unfinished.since, Some(at(1)));
        unfinished.finish_one(at(3));
        assert_eq!(unfinished.since, Some(at(3)));
        unfinished.finish_one(at(4));
        assert_eq!(unfinished.since, None);
    }
}
