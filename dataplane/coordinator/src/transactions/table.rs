//! The open transactions of a node, and how the last ones ended. In memory only: what has to survive the node is on the
//! shards.
//!
//! When a transaction ends, its changes are dropped at once. Its handle and its result are remembered for a while, for
//! clients that ask again. If there are too many of them, the oldest are forgotten first.

use crate::limits::{BUFFERED_BYTES_MAX, ENDED_KEPT_MS, ENDED_TRANSACTIONS_MAX, OPEN_TRANSACTIONS_MAX};
use crate::transactions::active::{ActiveTransaction, BeginRequest, Statements};
use crate::transactions::containers::Containers;
use crate::transactions::read_log::ReadLog;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::OpenTransaction;
use phoenixmldb_runtime::memory_pool::MemoryPool;
use phoenixmldb_types::{NodeName, TxnHandle};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Debug)]
pub struct TransactionTable {
    entries: Mutex<Entries>,
    /// Memory for the buffered changes of all transactions.
    memory: Arc<MemoryPool>,
    /// Has one receiver for each open transaction and for each commit in progress.
    unfinished: watch::Sender<()>,
}

impl Default for TransactionTable {
    fn default() -> Self {
        Self {
            entries: Mutex::default(),
            memory: MemoryPool::new("open transactions", BUFFERED_BYTES_MAX),
            unfinished: watch::Sender::new(()),
        }
    }
}

#[derive(Debug, Default)]
struct Entries {
    open: HashMap<TxnHandle, Arc<ActiveTransaction>>,
    ended: HashMap<TxnHandle, Arc<ActiveTransaction>>,
    /// When each transaction of `ended` ended, oldest first.
    ends: VecDeque<(Instant, TxnHandle)>,
    /// The node is shutting down and accepts no new transactions.
    is_closed: bool,
}

impl Entries {
    /// Moves a transaction from the open ones to the ended ones.
    fn end(&mut self, handle: TxnHandle) {
        if let Some(transaction) = self.open.remove(&handle) {
            self.ended.insert(handle, transaction);
            self.ends.push_back((Instant::now(), handle));
        }
        self.forget_old();
    }

    /// Forgets transactions that ended too long ago, and the oldest of too many.
    fn forget_old(&mut self) {
        while let Some((at, handle)) = self.ends.front()
            && (self.ends.len() > ENDED_TRANSACTIONS_MAX || at.elapsed() >= Duration::from_millis(ENDED_KEPT_MS))
        {
            self.ended.remove(handle);
            self.ends.pop_front();
        }
    }
}

impl TransactionTable {
    pub(crate) fn new(buffered_bytes_max: u64) -> Self {
        Self { memory: MemoryPool::new("open transactions", buffered_bytes_max), ..Self::default() }
    }

    /// Adds an open transaction, and ends it when its timeout passes. Error: too many transactions are open, or the
    /// table is closed.
    pub(crate) fn insert(
        self: &Arc<Self>,
        handle: TxnHandle,
        request: BeginRequest,
        owner: Option<String>,
        containers: Containers,
    ) -> Result<Arc<ActiveTransaction>, CoordinatorError> {
        let transaction = Arc::new(ActiveTransaction::new(handle, request, owner, containers.into(), &self.memory));
        let mut entries = self.entries.lock();
        if entries.is_closed {
            return Err(CoordinatorError::ShuttingDown);
        }
        if entries.open.len() >= OPEN_TRANSACTIONS_MAX {
            let what = format!("{OPEN_TRANSACTIONS_MAX} transactions are already open on this node");
            return Err(CoordinatorError::Overloaded { what });
        }
        entries.open.insert(handle, transaction.clone());
        let unfinished = self.delay_shutdown();
        drop(entries);
        let (table, watched) = (Arc::downgrade(self), transaction.clone());
        tokio::spawn(async move {
            drop(tokio::time::timeout(watched.request.timeout, watched.ended.notified()).await);
            // After a timeout this lock ends the transaction, which drops its changes.
            drop(watched.lock().await);
            drop(watched.attempt.lock().take());
            drop(std::mem::take(&mut *watched.statements.lock()));
            watched.read_log.get().inspect(|log| log.close());
            if let Some(table) = table.upgrade() {
                table.entries.lock().end(watched.handle);
            }
            drop(unfinished);
        });
        Ok(transaction)
    }

    /// Lets the commit of a new transaction be chained, and keeps the statements of its client for a replay.
    pub(crate) fn allow_chain(&self, transaction: &ActiveTransaction) {
        transaction.read_log.get_or_init(|| Arc::new(ReadLog::new(transaction.read_ts())));
        *transaction.statements.lock() =
            Statements::OfClient { done: Vec::new(), memory: self.memory.reservation(), is_running: false };
    }

    /// See [`ActiveTransaction::for_replay`]. It is not in the table.
    pub(crate) fn replay_of(
        &self,
        original: &ActiveTransaction,
        log: ReadLog,
        result: Vec<u8>,
    ) -> Arc<ActiveTransaction> {
        Arc::new(original.for_replay(log, result, &self.memory))
    }

    /// Rejects new transactions from now on. Returns whether any are unfinished.
    pub(crate) fn close(&self) -> bool {
        self.entries.lock().is_closed = true;
        !self.unfinished.is_closed()
    }

    pub fn is_closed(&self) -> bool {
        self.entries.lock().is_closed
    }

    /// Keeps [`Self::finished`] pending until the returned value is dropped.
    pub(crate) fn delay_shutdown(&self) -> watch::Receiver<()> {
        self.unfinished.subscribe()
    }

    /// Waits until no transaction is open and no commit is in progress.
    pub(crate) async fn finished(&self) {
        self.unfinished.closed().await;
    }

    /// A transaction that is open, or has ended lately.
    pub(crate) fn get(&self, handle: TxnHandle) -> Option<Arc<ActiveTransaction>> {
        let mut entries = self.entries.lock();
        entries.forget_old();
        entries.open.get(&handle).or_else(|| entries.ended.get(&handle)).cloned()
    }

    /// The open transactions, oldest first.
    pub(crate) fn open(&self, node: &NodeName) -> Vec<OpenTransaction> {
        let entries = self.entries.lock();
        let open = entries.open.values().filter(|transaction| transaction.is_open());
        let mut open: Vec<OpenTransaction> = open.map(|transaction| transaction.describe(node)).collect();
        open.sort_by_key(|open| open.handle);
        open
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::change::{DocumentKey, Write};
    use phoenixmldb_protocol::transport::Isolation;
    use phoenixmldb_shard::{Change, Committed};
    use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, Timestamp};

    fn begin(table: &Arc<TransactionTable>, start_ts: u64, timeout: Duration) -> Arc<ActiveTransaction> {
        let request = BeginRequest { isolation: Isolation::Snapshot, timeout, read_only: false };
        table.insert(TxnHandle(Timestamp(start_ts)), request, None, Containers::default()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_closed_table_rejects_new_transactions_and_drains_open_ones() {
        assert!(!TransactionTable::default().close(), "an idle node has nothing to wait for");
        let table = Arc::new(TransactionTable::default());
        let open = begin(&table, 5, Duration::from_secs(60));
        assert!(table.close());
        let rejected = table.insert(TxnHandle(Timestamp(6)), open.request, None, Containers::default());
        assert!(matches!(rejected, Err(CoordinatorError::ShuttingDown)));
        let finishes = || tokio::time::timeout(Duration::from_secs(1), table.finished());
        assert!(finishes().await.is_err());
        let second_phase = table.delay_shutdown();
        let committed = Committed { commit_ts: Timestamp(7), documents: 0, shards: Vec::new(), result: Vec::new() };
        open.lock_open().await.unwrap().end(Ok(committed));
        assert!(finishes().await.is_err(), "the commit still has locks to release");
        drop(second_phase);
        assert!(finishes().await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_transaction_ends_at_its_timeout() {
        let table = Arc::new(TransactionTable::default());
        let transaction = begin(&table, 5, Duration::from_secs(30));
        drop(transaction.lock_open().await.unwrap());
        tokio::time::advance(Duration::from_secs(31)).await;
        let refused = transaction.lock_open().await.unwrap_err();
        assert!(matches!(refused, CoordinatorError::TransactionTimeout { .. }), "{refused}");
        assert!(table.open(&NodeName::parse("node1").unwrap()).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn an_end_is_remembered_for_ten_minutes_without_the_changes() {
        let table = Arc::new(TransactionTable::default());
        let transaction = begin(&table, 5, Duration::from_secs(60));
        let written = {
            let mut guard = transaction.lock_open().await.unwrap();
            let key = DocumentKey { container: ContainerId(1), name: DocumentName::parse("a").unwrap() };
            let write = Write::new(ContainerName::parse("c").unwrap(), Change::Delete);
            guard.buffer().add(vec![(key, write)], u64::MAX).unwrap();
            Arc::downgrade(&guard.buffer().writes)
        };
        drop(transaction);
        tokio::time::sleep(Duration::from_secs(61)).await;
        assert!(written.upgrade().is_none());
        tokio::time::sleep(Duration::from_secs(590)).await;
        let known = table.get(TxnHandle(Timestamp(5))).expect("the handle is remembered");
        let refused = known.lock_open().await.unwrap_err();
        assert!(matches!(refused, CoordinatorError::TransactionTimeout { .. }), "{refused}");
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert!(table.get(TxnHandle(Timestamp(5))).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn ended_transactions_never_keep_new_ones_out() {
        let table = Arc::new(TransactionTable::default());
        let last = 2 * ENDED_TRANSACTIONS_MAX as u64 + 1;
        for start_ts in 0..=last {
            let transaction = begin(&table, start_ts, Duration::from_secs(60));
            let mut guard = transaction.lock().await;
            guard.end(Ok(Committed {
                commit_ts: Timestamp(start_ts),
                documents: 0,
                shards: Vec::new(),
                result: Vec::new(),
            }));
            drop(guard);
            tokio::task::yield_now().await;
        }
        let known = |start_ts| table.get(TxnHandle(Timestamp(start_ts))).is_some();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(known(last) && known(last + 1 - ENDED_TRANSACTIONS_MAX as u64));
        assert!(!known(last - ENDED_TRANSACTIONS_MAX as u64), "the oldest are forgotten first");
    }
}
