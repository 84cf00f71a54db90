//! One transaction on the node that coordinates it: its state, and the lock that lets its calls work one after another.

use crate::change::Home;
use crate::documents::prefetcher::Prefetcher;
use crate::transactions::attempt::Attempt;
use crate::transactions::buffer::Buffer;
use crate::transactions::containers::Containers;
use crate::transactions::read_log::ReadLog;
use async_trait::async_trait;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Isolation, OpenTransaction};
use phoenixmldb_runtime::memory_pool::{MemoryPool, MemoryReservation};
use phoenixmldb_shard::Delegation;
use phoenixmldb_shard::{Committed, SessionStamp};
use phoenixmldb_types::{NodeName, ShardId, Timestamp, TxnHandle};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BeginRequest {
    pub isolation: Isolation,
    /// How long the transaction may stay open.
    pub timeout: Duration,
    pub read_only: bool,
}

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "every transaction begins as the larger variant")]
pub enum TransactionState {
    Open(Buffer),
    /// The result, which is also the answer to a repeated commit.
    Ended(Result<Committed, CoordinatorError>),
}

/// What others may see of a transaction's writes while a call works on the transaction.
#[derive(Debug, Default)]
struct WriteSummary {
    documents: u64,
    shards: BTreeSet<ShardId>,
}

#[derive(Debug)]
pub struct ActiveTransaction {
    pub handle: TxnHandle,
    pub request: BeginRequest,
    /// The user who has begun it; `None`: a caller without a login.
    pub owner: Option<String>,
    /// The write id under which the commit is recorded. Set before the client learns of the transaction.
    pub stamp: OnceLock<SessionStamp>,
    /// The home that this write id names.
    pub(crate) home_hash: OnceLock<u64>,
    /// Where that write id is known to be delegated.
    pub(crate) delegation: Mutex<Option<Delegation>>,
    pub prefetcher: Prefetcher,
    /// What the commit stores under the write id.
    pub result: Mutex<Vec<u8>>,
    pub begun: Instant,
    pub(crate) containers: Arc<Containers>,
    /// Set if its commit may be chained.
    pub(crate) read_log: OnceLock<Arc<ReadLog>>,
    pub(crate) statements: Mutex<Statements>,
    /// It stands in for the transaction with the same handle.
    pub(crate) is_replay: bool,
    /// Set by the commit.
    pub(crate) home: OnceLock<Home>,
    /// Set if it yields to reservations, or has some. The call that has the lock may take it.
    pub(crate) attempt: Mutex<Option<Attempt>>,
    /// Its commit ignores all reservations.
    pub is_exempt: AtomicBool,
    /// How many queries of each shape it has run, for the statistics of a conflict.
    pub calls_by_shape: Mutex<BTreeMap<u64, u64>>,
    state: Arc<tokio::sync::Mutex<TransactionState>>,
    written: Mutex<WriteSummary>,
    /// The commit has begun.
    pub(crate) committing: AtomicBool,
    /// Wakes the task that removes the transaction from the table of open ones.
    pub ended: Notify,
}

/// The lock on a transaction: while a call has it, other calls of the transaction wait.
#[derive(Debug)]
pub struct TransactionGuard {
    pub transaction: Arc<ActiveTransaction>,
    state: OwnedMutexGuard<TransactionState>,
}

impl TransactionGuard {
    pub fn state(&self) -> &TransactionState {
        &self.state
    }

    /// The buffer of an open transaction. Panics if the transaction has ended.
    pub fn buffer(&mut self) -> &mut Buffer {
        match &mut *self.state {
            TransactionState::Open(buffer) => buffer,
            TransactionState::Ended(_) => unreachable!("the caller has checked that the transaction is open"),
        }
    }

    /// As [`Self::end`], and waits until other writers can have its documents.
    pub(crate) async fn end_and_release(&mut self, result: Result<Committed, CoordinatorError>) {
        let attempt = self.transaction.attempt.lock().take();
        self.end(result);
        if let Some(attempt) = attempt {
            attempt.release().await;
        }
    }

    /// Ends the transaction. Its buffer is dropped; its handle and the result are remembered for a while.
    pub fn end(&mut self, result: Result<Committed, CoordinatorError>) {
        *self.state = TransactionState::Ended(result);
        self.transaction.prefetcher.close();
        self.transaction.ended.notify_one();
    }
}

impl ActiveTransaction {
    /// An open transaction, whose buffer takes its memory from a pool.
    pub(crate) fn new(
        handle: TxnHandle,
        request: BeginRequest,
        owner: Option<String>,
        containers: Arc<Containers>,
        pool: &Arc<MemoryPool>,
    ) -> Self {
        let state = TransactionState::Open(Buffer::new(pool));
        Self {
            handle,
            request,
            owner,
            stamp: OnceLock::new(),
            home_hash: OnceLock::new(),
            delegation: Mutex::default(),
            prefetcher: Prefetcher::default(),
            result: Mutex::default(),
            begun: Instant::now(),
            containers,
            read_log: OnceLock::new(),
            statements: Mutex::default(),
            is_replay: false,
            home: OnceLock::new(),
            attempt: Mutex::default(),
            is_exempt: AtomicBool::new(false),
            calls_by_shape: Mutex::default(),
            state: Arc::new(tokio::sync::Mutex::new(state)),
            written: Mutex::default(),
            committing: AtomicBool::new(false),
            ended: Notify::new(),
        }
    }

    /// The same transaction before its first statement. Its commit stores `result`, unless a statement replaces that.
    pub(crate) fn for_replay(&self, log: ReadLog, result: Vec<u8>, pool: &Arc<MemoryPool>) -> Self {
        Self {
            stamp: self.stamp.clone(),
            home_hash: self.home_hash.clone(),
            delegation: Mutex::new(*self.delegation.lock()),
            result: Mutex::new(result),
            begun: self.begun,
            read_log: Arc::new(log).into(),
            is_replay: true,
            ..Self::new(self.handle, self.request, self.owner.clone(), self.containers.clone(), pool)
        }
    }

    /// Publishes how many documents the transaction has written so far, and adds the shards of the newest writes.
    pub(crate) fn publish_writes(&self, documents: usize, shards: Vec<ShardId>) {
        let mut written = self.written.lock();
        written.documents = documents as u64;
        written.shards.extend(shards);
    }

    /// Shards of the documents written so far.
    pub(crate) fn written_shards(&self) -> Vec<ShardId> {
        self.written.lock().shards.iter().copied().collect()
    }

    /// The timestamp of the transaction's snapshot.
    pub fn read_ts(&self) -> Timestamp {
        self.handle.0
    }

    /// Whether its reads are recorded for the commit. A transaction that cannot write takes effect at its snapshot.
    pub fn validates_reads(&self) -> bool {
        self.request.isolation == Isolation::Serializable && !self.request.read_only
    }

    fn has_expired(&self) -> bool {
        self.begun.elapsed() >= self.request.timeout
    }

    /// Waits for the lock, whatever the state of the transaction. An open transaction whose timeout has passed ends
    /// here.
    pub async fn lock(self: &Arc<Self>) -> TransactionGuard {
        let mut state = self.state.clone().lock_owned().await;
        if matches!(*state, TransactionState::Open(_)) && self.has_expired() {
            let (txn, timeout) = (self.handle, self.request.timeout);
            *state = TransactionState::Ended(Err(CoordinatorError::TransactionTimeout { txn, timeout }));
        }
        TransactionGuard { transaction: self.clone(), state }
    }

    /// Waits for the lock on an open transaction. Error: the transaction has ended.
    pub async fn lock_open(self: &Arc<Self>) -> Result<TransactionGuard, CoordinatorError> {
        let guard = self.lock().await;
        match guard.state() {
            TransactionState::Open(_) => Ok(guard),
            TransactionState::Ended(result) => Err(error_after_end(self.handle, result)),
        }
    }

    /// The lock, if no call has it now.
    pub fn try_lock(self: &Arc<Self>) -> Option<TransactionGuard> {
        let state = self.state.clone().try_lock_owned().ok()?;
        Some(TransactionGuard { transaction: self.clone(), state })
    }

    /// The transaction is open, or a call works on it.
    pub fn is_open(&self) -> bool {
        match self.state.try_lock() {
            Ok(state) => matches!(*state, TransactionState::Open(_)) && !self.has_expired(),
            Err(_) => true,
        }
    }

    /// What others may know of the transaction.
    pub fn describe(&self, node: &NodeName) -> OpenTransaction {
        OpenTransaction {
            handle: self.handle,
            node: node.clone(),
            isolation: self.request.isolation,
            read_only: self.request.read_only,
            timeout: self.request.timeout,
            age: self.begun.elapsed(),
            writes: self.written.lock().documents,
            committing: self.committing.load(Ordering::Relaxed),
            owner: self.owner.clone(),
        }
    }
}

/// The error of a call that comes after the transaction has ended with `result`.
fn error_after_end(txn: TxnHandle, result: &Result<Committed, CoordinatorError>) -> CoordinatorError {
    match result {
        Ok(committed) => {
            let reason = format!("it was committed at {}", committed.commit_ts.0);
            CoordinatorError::TransactionOver { txn, reason }
        }
        Err(error @ (CoordinatorError::TransactionTimeout { .. } | CoordinatorError::TransactionUnknown { .. })) => {
            error.clone()
        }
        Err(CoordinatorError::TransactionAborted { reason, .. }) => {
            CoordinatorError::TransactionAborted { txn, reason: reason.clone() }
        }
        Err(error) => CoordinatorError::TransactionAborted { txn, reason: error.to_string() },
    }
}

/// A call of a transaction, with the answer that its client has received.
#[async_trait]
pub trait Statement: Send + Sync {
    /// Makes the call again, through a coordinator that is [in the replay](crate::Coordinator::in_replay). False if the transaction must not
    /// go on.
    async fn repeat(&self, replay: &Replay) -> bool;

    /// Whether the answer names the version of this document, and so differs after any change to it.
    fn has_version_of(&self, _container: &str, _name: &str) -> bool {
        false
    }
}

/// Stands in for a transaction while its statements are repeated.
#[derive(Clone)]
pub struct Replay(pub(crate) Arc<ActiveTransaction>);

#[derive(Default)]
pub(crate) enum Statements {
    /// The transaction cannot be replayed.
    #[default]
    Unknown,
    OfClient {
        done: Vec<Arc<dyn Statement>>,
        memory: MemoryReservation,
        /// A call has begun, and has not given its whole answer.
        is_running: bool,
    },
    /// All steps of a request that the node runs.
    OfNode(Arc<dyn Statement>),
}

impl std::fmt::Debug for Statements {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Statements")
    }
}
