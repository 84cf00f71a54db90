//! Runs the fragments of one query one after the other on a few threads, instead of each on its own: one pass over the shards of a node.
//!
//! ```text
//!  16 shards, 2 cores    thread 1: shard 0, 2, 5, …
//!                        thread 2: shard 1, 3, 4, …
//! ```
//!
//! Each query has its own pass, so a long one holds up no other. A fragment that has to wait for its reader hands its turn over: the reader
//! may be waiting for the next shard.

use parking_lot::Mutex;
use phoenixmldb_coordinator::run_at_process_priority;
use phoenixmldb_coordinator::transport::FragmentRequest;
use phoenixmldb_types::Timestamp;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What the fragments of one query have in common. Two queries with the same one only share their threads.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct PassKey(u64, Timestamp);

impl PassKey {
    pub(super) fn of(request: &FragmentRequest, read_ts: Timestamp) -> Self {
        Self(xxh3_64_with_seed(request.query.as_bytes(), request.current.instant(0) as u64), read_ts)
    }
}

pub(super) type Job = Box<dyn FnOnce(Arc<Turn>) + Send>;

pub(super) struct Passes {
    turns_max: usize,
    open: Mutex<HashMap<PassKey, Pass>>,
}

#[derive(Default)]
struct Pass {
    turns: usize,
    waiting: VecDeque<Job>,
}

/// The right of a thread to run the jobs of a pass.
pub(super) struct Turn {
    passes: Arc<Passes>,
    key: PassKey,
    is_held: AtomicBool,
}

impl Passes {
    /// `turns_max` jobs of one pass run at the same time.
    pub(super) fn new(turns_max: usize) -> Self {
        Self { turns_max, open: Mutex::default() }
    }

    /// Runs a job on a blocking thread, now or behind others of its pass.
    pub(super) fn run(self: &Arc<Self>, key: PassKey, job: Job) {
        let mut open = self.open.lock();
        let pass = open.entry(key).or_default();
        if pass.turns >= self.turns_max {
            return pass.waiting.push_back(job);
        }
        pass.turns += 1;
        drop(open);
        self.start_thread(key, job);
    }

    fn start_thread(self: &Arc<Self>, key: PassKey, first: Job) {
        let turn = Arc::new(Turn { passes: self.clone(), key, is_held: AtomicBool::new(true) });
        tokio::task::spawn_blocking(move || {
            // Once for all jobs: changing the priority takes as long as a short one.
            run_at_process_priority(|| {
                first(turn.clone());
                while let Some(job) = turn.next_job() {
                    job(turn.clone());
                }
            });
        });
    }
}

impl Turn {
    /// Lets another thread go on with the pass. This one ends with its present job.
    pub(super) fn hand_over(&self) {
        if let Some(job) = self.next_job() {
            self.is_held.store(false, Ordering::Relaxed);
            self.passes.start_thread(self.key, job);
        }
    }

    /// `None` ends the turn.
    fn next_job(&self) -> Option<Job> {
        let mut open = self.passes.open.lock();
        let pass = open.get_mut(&self.key).filter(|_| self.is_held.load(Ordering::Relaxed))?;
        let job = pass.waiting.pop_front();
        if job.is_none() {
            self.is_held.store(false, Ordering::Relaxed);
            pass.turns -= 1;
            if pass.turns == 0 {
                open.remove(&self.key);
            }
        }
        job
    }
}

impl Drop for Turn {
    /// A runtime that shuts down starts no thread. Jobs that wait must not keep their database open then.
    fn drop(&mut self) {
        while self.next_job().is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;
    use std::sync::mpsc::channel;

    const KEY: PassKey = PassKey(1, Timestamp(1));

    #[tokio::test]
    async fn the_shards_of_a_query_share_threads_and_hold_up_no_other() {
        let (passes, (done, ended), gate) = (Arc::new(Passes::new(2)), channel(), Arc::new(Mutex::new(())));
        let closed = gate.lock();
        for _ in 0..16 {
            let (done, gate) = (done.clone(), gate.clone());
            let job = move |_| {
                drop(gate.lock());
                done.send(Some(std::thread::current().id())).unwrap();
            };
            passes.run(KEY, Box::new(job));
        }
        passes.run(PassKey(2, Timestamp(1)), Box::new(move |_| done.send(None).unwrap()));
        assert_eq!(ended.recv(), Ok(None), "the other query is first");
        drop(closed);
        let threads: Vec<_> = ended.iter().collect();
        assert_eq!((threads.len(), threads.iter().collect::<HashSet<_>>().len()), (16, 2));
    }

    #[tokio::test]
    async fn a_fragment_that_waits_for_its_reader_lets_the_next_one_run() {
        let (passes, (go, started), (second, awaited), (done, ended)) =
            (Arc::new(Passes::new(1)), channel(), channel(), channel());
        let first = move |turn: Arc<Turn>| {
            let () = started.recv().unwrap();
            turn.hand_over();
            done.send(awaited.recv()).unwrap();
        };
        passes.run(KEY, Box::new(first));
        passes.run(KEY, Box::new(move |_| second.send("the second has run").unwrap()));
        go.send(()).unwrap();
        assert_eq!(ended.recv(), Ok(Ok("the second has run")));
    }
}
