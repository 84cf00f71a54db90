//! The workers of a large XML Schema, which can take seconds to compile.
//!
//! The first is ready when the schema is. Others are added in the background when all are busy, and get documents only once they
//! are ready. A document waits for a copy only if all workers of its schema have been evicted.

use super::original::{Original, copies_bytes_max};
use super::run::Terms;
use super::worker::Worker;
use crate::error::SchemaError;
use crate::findings::Findings;
use crate::limits::{INTERNED_BYTES_MAX, SCHEMA_WORKERS_MAX, WORKER_INTERNED_BYTES_MAX, WORKERS_MAX};
use parking_lot::Mutex;
use phoenixmldb_memory::holders::{self, Holder};
use phoenixmldb_xdm::EventSink;
use phoenixmldb_xdm::events::Discard;
use std::sync::{Arc, OnceLock, Weak, mpsc};

struct Member {
    pool: Weak<Pool>,
    worker: Arc<Worker>,
    bytes: usize,
}

/// The workers of all schemas, with the most recently used last. One that is removed still finishes its documents.
static MEMBERS: Mutex<Vec<Member>> = Mutex::new(Vec::new());

/// Alive while a copy is made in the background. That cannot be interrupted, so only one is made at a time.
static BACKGROUND_COPY: Mutex<Weak<()>> = Mutex::new(Weak::new());

static CORES: OnceLock<usize> = OnceLock::new();

/// Limits the threads of each large XML Schema to the cores for which the process is sized. Call it before compiling any schema.
pub fn set_cores(cores: usize) {
    CORES.get_or_init(|| cores);
}

fn cores() -> usize {
    *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from))
}

fn total_bytes(members: &[Member]) -> usize {
    members.iter().map(|member| member.bytes).sum()
}

fn retire(worker: &Weak<Worker>) {
    MEMBERS.lock().retain(|member| Arc::as_ptr(&member.worker) != worker.as_ptr());
}

pub(super) struct Pool {
    original: Arc<Original>,
    /// Held while the first worker starts, so that concurrent documents share it.
    starting: Mutex<()>,
}

/// The workers end when the cache of schemas evicts theirs.
impl Holder for Pool {
    fn bytes(&self) -> u64 {
        MEMBERS.lock().iter().filter(|member| self.owns(member)).map(|member| member.bytes as u64).sum()
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        MEMBERS.lock().retain(|member| member.pool.strong_count() > 0);
    }
}

impl Pool {
    pub(super) fn start(original: Arc<Original>) -> Result<Arc<Self>, SchemaError> {
        let pool = Arc::new(Self { original, starting: Mutex::default() });
        pool.first_worker()?;
        holders::register("schema_workers", &pool);
        Ok(pool)
    }

    pub(super) fn validate<T>(
        self: &Arc<Self>,
        terms: Terms,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> (T, Result<Findings, SchemaError>) {
        let worker = match self.least_busy().map_or_else(|| self.first_worker(), Ok) {
            Ok(worker) => worker,
            Err(error) => return (send(&mut Discard), Err(error)),
        };
        if worker.pending_batches() > 0 && self.may_grow() {
            self.add_in_background(Weak::new());
        }
        let (sent, outcome) = worker.validate(terms, send);
        let interned_bytes = outcome.as_ref().map_or(usize::MAX, |outcome| outcome.interned_bytes);
        if interned_bytes > WORKER_INTERNED_BYTES_MAX {
            retire(&Arc::downgrade(&worker));
        } else if interned_bytes > INTERNED_BYTES_MAX
            && MEMBERS.lock().iter().any(|member| Arc::ptr_eq(&member.worker, &worker))
        {
            self.add_in_background(Arc::downgrade(&worker));
        }
        (sent, outcome.map(|outcome| outcome.findings).ok_or_else(|| self.without_thread()))
    }

    fn owns(&self, member: &Member) -> bool {
        std::ptr::eq(member.pool.as_ptr(), self)
    }

    /// Among equals it takes the one used last, whose copy is most likely in the CPU's cache.
    fn least_busy(&self) -> Option<Arc<Worker>> {
        let mut members = MEMBERS.lock();
        let own = (0..members.len()).rev().filter(|at| self.owns(&members[*at]));
        let at = own.min_by_key(|at| members[*at].worker.pending_batches())?;
        members[at..].rotate_left(1);
        members.last().map(|member| member.worker.clone())
    }

    /// An additional worker must not evict that of another schema.
    fn may_grow(&self) -> bool {
        let members = MEMBERS.lock();
        members.iter().filter(|member| self.owns(member)).count() < SCHEMA_WORKERS_MAX.min(cores())
            && members.len() < WORKERS_MAX
            && total_bytes(&members) + self.original.bytes <= copies_bytes_max()
    }

    fn first_worker(self: &Arc<Self>) -> Result<Arc<Worker>, SchemaError> {
        let _turn = self.starting.lock();
        if let Some(worker) = self.least_busy() {
            return Ok(worker);
        }
        let (sender, started) = mpsc::channel();
        Worker::start(self.original.clone(), move |worker| drop(sender.send(worker)));
        Ok(self.add(started.recv().map_err(|_| self.without_thread())??, &Weak::new()))
    }

    fn add_in_background(self: &Arc<Self>, replaced: Weak<Worker>) {
        let mut current = BACKGROUND_COPY.lock();
        if current.strong_count() > 0 {
            return;
        }
        let (turn, pool) = (Arc::new(()), Arc::downgrade(self));
        *current = Arc::downgrade(&turn);
        Worker::start(self.original.clone(), move |worker| {
            if let Some((pool, worker)) = pool.upgrade().zip(worker.ok()) {
                pool.add(worker, &replaced);
            }
            drop(turn);
        });
    }

    fn add(self: &Arc<Self>, worker: Worker, replaced: &Weak<Worker>) -> Arc<Worker> {
        let worker = Arc::new(worker);
        let mut members = MEMBERS.lock();
        members.retain(|member| Arc::as_ptr(&member.worker) != replaced.as_ptr());
        members.push(Member { pool: Arc::downgrade(self), worker: worker.clone(), bytes: self.original.bytes });
        // The newest stays even if it exceeds the limit, because every document would otherwise make a copy.
        while members.len() > WORKERS_MAX || (members.len() > 1 && total_bytes(&members) > copies_bytes_max()) {
            let is_surplus = |at: &usize| members[at + 1..].iter().any(|other| other.pool.ptr_eq(&members[*at].pool));
            let evicted = (0..members.len()).find(is_surplus).unwrap_or(0);
            members.remove(evicted);
        }
        worker
    }

    fn without_thread(&self) -> SchemaError {
        let message = "the thread for this schema has failed or could not be started; try again";
        SchemaError::new(self.original.documents.uri(), None, SchemaError::FAULT, message)
    }
}
