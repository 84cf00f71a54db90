//! Transactions: atomic changes to multiple documents, across any shards.
//!
//! ```no_run
//! # async fn example(client: phoenixmldb_client::Client) -> Result<(), phoenixmldb_client::ClientError> {
//! client
//!     .transaction(|txn| async move {
//!         txn.put("orders", "o1.xml", "<order status='paid'/>").await?;
//!         txn.put("inventory", "i1.xml", "<item left='11'/>").await
//!     })
//!     .await?;
//! let txn = client.begin(Default::default()).await?;
//! txn.put("orders", "o2.xml", "<order/>").await?;
//! txn.commit().await?; // dropping an uncommitted transaction rolls it back
//! # Ok(()) }
//! ```
//!
//! The node that begins a transaction coordinates it and receives all of its requests. If a response is lost, reads and
//! writes are retried; sequence numbers let the coordinator deduplicate the writes. If the response to a commit is
//! lost, the client asks the cluster for the outcome.

mod calls;

use crate::leader_cache::RequestKind;
use crate::limits::{MESSAGE_BYTES_MAX, ROLLBACK_WAIT_MS};
use crate::query::QueryResult;
use crate::retry::Backoff;
use crate::session::Session;
use crate::sign_in::Channel;
use crate::{Client, ClientError, Code, Retry};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, CommitTransactionRequest, CommitTransactionResponse, GetTransactionRequest, Isolation,
    ListTransactionsRequest, ListTransactionsResponse, QueryOptions, RollbackTransactionRequest, TransactionInfo,
    Variable,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Transaction options. The default is a read-write transaction with serializable isolation and a 60-second timeout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionOptions {
    /// The isolation level; serializable if unspecified. Serializable transactions behave as if they ran one at a time.
    /// With snapshot isolation, a commit fails only if another transaction has written the same document, so two
    /// transactions can each change what the other has read.
    pub isolation: Isolation,
    /// Time after which the transaction is rolled back if it is still open: 1 ms to 10 minutes, 60 s by default.
    pub timeout: Option<Duration>,
    /// Whether writes are rejected.
    pub read_only: bool,
    /// How many times [`Client::transaction`] retries after a conflict. The default is 20 retries over about 7 seconds.
    /// Other failures are retried according to [`crate::RetryPolicy`].
    pub max_retries: Option<u32>,
    /// The shard key of the documents that [`Client::transaction_with`] changes. The transaction then begins on the leader of their
    /// shard, once one with the same closure and key has committed. It may still use any other document.
    pub shard_key: Option<String>,
}

/// An open transaction. If it is dropped before [`Transaction::commit`], it is rolled back in the background.
#[derive(Debug)]
pub struct Transaction {
    client: Client,
    info: TransactionInfo,
    /// Numbers the writes of this transaction.
    session: Arc<Session>,
    /// Whether dropping rolls back.
    open: AtomicBool,
}

fn begin_request(options: &TransactionOptions) -> BeginTransactionRequest {
    // Release 0.6.0 takes an unspecified level for snapshot isolation.
    let isolation = match options.isolation {
        Isolation::Unspecified | Isolation::Serializable => Isolation::Serializable,
        Isolation::Snapshot => Isolation::Snapshot,
    };
    BeginTransactionRequest {
        isolation: isolation.into(),
        timeout_ms: options.timeout.map(|timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)),
        read_only: options.read_only,
        ..BeginTransactionRequest::default()
    }
}

fn transactions(channel: Channel) -> TransactionServiceClient<Channel> {
    TransactionServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Begins a transaction on any node, which becomes its coordinator.
    ///
    /// Errors: `INVALID_ARGUMENT` if the timeout is out of range.
    pub async fn begin(&self, options: TransactionOptions) -> Result<Transaction, ClientError> {
        self.begin_on(None, begin_request(&options)).await
    }

    /// Like [`Client::begin`], after the transaction `failed_id` has lost a conflict. Waits for the documents that it has lost.
    pub async fn begin_retry(&self, failed_id: &str, options: TransactionOptions) -> Result<Transaction, ClientError> {
        self.begin_on(None, BeginTransactionRequest { retry_of: failed_id.to_owned(), ..begin_request(&options) }).await
    }

    /// Like [`Client::begin`], on the leader of a document's shard if the client knows it. That saves a network hop for
    /// every read and write on that shard. The document need not exist.
    pub async fn begin_near(
        &self,
        container: &str,
        name: &str,
        options: TransactionOptions,
    ) -> Result<Transaction, ClientError> {
        self.begin_on(self.leader_of(container, name).as_deref(), begin_request(&options)).await
    }

    async fn begin_on(&self, node: Option<&str>, message: BeginTransactionRequest) -> Result<Transaction, ClientError> {
        let info = self
            .run(node, |channel| {
                let request = self.request(message.clone());
                async move { Ok(transactions(channel).begin_transaction(request).await?.into_inner().transaction) }
            })
            .await?;
        Ok(Transaction::new(self.clone(), info.unwrap_or_default(), true))
    }

    /// Resumes a transaction begun elsewhere, given its [`Transaction::transaction_id`]. Dropping the returned handle
    /// does not roll the transaction back.
    #[must_use]
    pub fn resume(&self, transaction_id: &str) -> Transaction {
        let info = TransactionInfo {
            id: transaction_id.split('@').next().unwrap_or_default().to_owned(),
            transaction_id: transaction_id.to_owned(),
            ..TransactionInfo::default()
        };
        Transaction::new(self.clone(), info, false)
    }

    /// Runs `work` in a transaction and commits it. After a conflict, or if the coordinator fails before the commit,
    /// `work` runs again in a new transaction, so it must have no side effects outside the transaction. A retry waits
    /// for its turn at the contended documents.
    ///
    /// If `work` returns an error, the transaction is rolled back. Use [`ClientError::custom`] to return an application
    /// error:
    ///
    /// ```no_run
    /// # use phoenixmldb_client::{Client, ClientError};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let bought = client
    ///     .transaction(|txn| async move {
    ///         let left = txn.execute("string(doc('inventory/i1.xml')/item/@left)").await?;
    ///         if left.items[0].text == "0" {
    ///             return Err(ClientError::custom("sold out"));
    ///         }
    ///         let take = "let $i := doc('inventory/i1.xml')/item return replace value of node $i/@left with $i/@left - 1";
    ///         txn.execute(take).await?;
    ///         txn.put("orders", "o1.xml", "<order item='i1'/>").await
    ///     })
    ///     .await;
    /// match bought {
    ///     Err(ClientError::Custom(why)) => println!("rolled back: {why}"),
    ///     bought => println!("{} bytes", bought?.bytes),
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// Use `why.downcast_ref` to recover a typed error.
    ///
    /// Errors: any error from `work`; `TXN_CONFLICT` when the retries are exhausted; `OUTCOME_UNKNOWN` if the commit
    /// response was lost and the outcome could not be determined.
    pub async fn transaction<T, F, Fut>(&self, work: F) -> Result<T, ClientError>
    where
        F: FnMut(Arc<Transaction>) -> Fut,
        Fut: Future<Output = Result<T, ClientError>>,
    {
        self.transaction_with(TransactionOptions::default(), work).await
    }

    /// Like [`Client::transaction`], with options.
    pub async fn transaction_with<T, F, Fut>(&self, options: TransactionOptions, work: F) -> Result<T, ClientError>
    where
        F: FnMut(Arc<Transaction>) -> Fut,
        Fut: Future<Output = Result<T, ClientError>>,
    {
        // The closures of one function share a name, but rarely a size.
        let kind = RequestKind::of((std::any::type_name::<F>(), size_of::<Fut>(), &options.shard_key));
        self.run_transaction(kind, options, work).await
    }

    /// Begins where the last transaction of this kind had its documents.
    async fn run_transaction<T, F, Fut>(
        &self,
        kind: RequestKind,
        options: TransactionOptions,
        mut work: F,
    ) -> Result<T, ClientError>
    where
        F: FnMut(Arc<Transaction>) -> Fut,
        Fut: Future<Output = Result<T, ClientError>>,
    {
        let mut after_conflicts = Backoff::after_conflicts(options.max_retries);
        let mut after_failures = Backoff::new(&self.options().retry_policy);
        let mut begin = BeginTransactionRequest {
            will_retry: options.max_retries != Some(0),
            at_leader: true,
            ..begin_request(&options)
        };
        let mut has_lost = false;
        // Another node would forward a retry to the one that knows its conflict.
        let mut coordinator = None::<String>;
        loop {
            let node = coordinator.take().map(Arc::from).or_else(|| self.home_leader(kind));
            let txn = Arc::new(self.begin_on(node.as_deref(), begin.clone()).await?);
            let address = txn.node().map(str::to_owned);
            let transaction_id = txn.info.transaction_id.clone();
            let ended = match work(txn.clone()).await {
                Ok(value) => match txn.end().await {
                    // The outcome is forgotten, because the transaction is too old. It may have been committed.
                    Err(error) if error.code() == Some(Code::TxnNotFound) => return Err(error),
                    Ok(commit) if commit.documents > 0 => {
                        self.inner.leaders.learn_home(kind, commit.home);
                        Ok(value)
                    }
                    ended => ended.map(|_| value),
                },
                Err(error) => {
                    // A program that exits on this error would not send a rollback that was left to the background.
                    if let Some(txn) = Arc::into_inner(txn).filter(|_| !is_open_question(&error)) {
                        drop(tokio::time::timeout(Duration::from_millis(ROLLBACK_WAIT_MS), txn.rollback()).await);
                    }
                    Err(error)
                }
            };
            let error = match ended {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            let lost = error.code() == Some(Code::TxnConflict);
            let is_first_conflict = lost && !std::mem::replace(&mut has_lost, true);
            coordinator = address.filter(|_| lost);
            begin.retry_of = if lost { transaction_id } else { String::new() };
            let backoff = if lost { &mut after_conflicts } else { &mut after_failures };
            let lacks_quorum =
                matches!(&error, ClientError::Refused { error, .. } if crate::retry::is_from_minority(error));
            let again = begins_again(&error) && (self.retries_without_quorum || !lacks_quorum);
            let wait = if again { backoff.next_wait() } else { None };
            let Some(wait) = wait else { return Err(error) };
            // The first retry waits in the queue of the contended documents instead.
            if !is_first_conflict {
                tokio::time::sleep(wait.max(error.overload_delay())).await;
            }
        }
    }

    /// Runs an updating query in its own serializable transaction, with the retries of [`Client::transaction`].
    /// [`QueryResult::summary`] reports the number of changed documents.
    pub async fn execute(&self, query: &str) -> Result<QueryResult, ClientError> {
        self.execute_with(query, Vec::new(), QueryOptions::default()).await
    }

    /// Like [`Client::execute`], with query variables and options. To set transaction options as well, call
    /// [`Transaction::execute_with`] inside [`Client::transaction_with`].
    pub async fn execute_with(
        &self,
        query: &str,
        variables: Vec<Variable>,
        options: QueryOptions,
    ) -> Result<QueryResult, ClientError> {
        self.run_transaction(RequestKind::of_query(query, &options), TransactionOptions::default(), |txn| {
            let (variables, options) = (variables.clone(), options.clone());
            async move { txn.execute_with(query, variables, options).await }
        })
        .await
    }

    /// Returns the state of a transaction: `open`, `committing`, `pending`, `committed` or `aborted`. Outcomes are
    /// retained for 24 hours.
    ///
    /// With `settle`, a transaction that is neither open nor committed is permanently aborted, so that the result is
    /// final.
    ///
    /// Errors: `TXN_NOT_FOUND`.
    pub async fn get_transaction(&self, transaction_id: &str, settle: bool) -> Result<TransactionInfo, ClientError> {
        let asked = self.ask_transaction(transaction_id.to_owned(), settle).await;
        match (&asked, transaction_id.split_once('@')) {
            // The transaction's node cannot answer. Without the node's name, any node asks the shards.
            (Err(_), Some((id, _))) => self.ask_transaction(id.to_owned(), settle).await,
            _ => asked,
        }
    }

    async fn ask_transaction(&self, transaction_id: String, settle: bool) -> Result<TransactionInfo, ClientError> {
        let message = GetTransactionRequest { transaction_id, settle };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move {
                Ok(transactions(channel).get_transaction(request).await?.into_inner().transaction.unwrap_or_default())
            }
        })
        .await
    }

    /// Lists open transactions, and finished ones that still hold locks. With `stuck`, lists only expired transactions
    /// that still hold locks.
    pub async fn list_transactions(&self, stuck: bool) -> Result<ListTransactionsResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListTransactionsRequest { stuck });
            async move { Ok(transactions(channel).list_transactions(request).await?.into_inner()) }
        })
        .await
    }
}

/// Whether the work of a transaction may run again: the failed one has changed nothing, and will not.
fn begins_again(error: &ClientError) -> bool {
    match error {
        ClientError::Refused { error, .. } => {
            let lost_node = error.code == Code::NotLeader || error.code == Code::TxnNotFound;
            error.code.retry() == Retry::WholeTransaction || lost_node || crate::retry::is_retryable(error)
        }
        ClientError::Unreachable { .. } => true,
        ClientError::Timeout { .. } | ClientError::Options(_) | ClientError::Custom(_) => false,
    }
}

impl Transaction {
    fn new(client: Client, info: TransactionInfo, open: bool) -> Self {
        Self { client, info, session: Session::random(), open: AtomicBool::new(open) }
    }

    /// Returns the ID used in conflict messages. It is unique within the cluster.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.info.id
    }

    /// Returns the ID qualified by the coordinator's name, `id@node`, for [`Client::resume`] and `phoenixmldb-cluster
    /// txn`.
    #[must_use]
    pub fn transaction_id(&self) -> &str {
        &self.info.transaction_id
    }

    /// Returns the response to [`Client::begin`], including the snapshot timestamp. After [`Client::resume`], only the
    /// IDs are set.
    #[must_use]
    pub fn info(&self) -> &TransactionInfo {
        &self.info
    }

    /// The address of the transaction's node, if it is known.
    fn node(&self) -> Option<&str> {
        Some(self.info.address.as_str()).filter(|address| !address.is_empty())
    }

    /// Commits the transaction atomically. If the response is lost, the client asks the cluster for the outcome.
    ///
    /// Errors: `TXN_CONFLICT`, `TXN_ABORTED` and `TXN_TIMEOUT`, which mean that nothing was changed; `OUTCOME_UNKNOWN`
    /// if no node could report the outcome in time.
    pub async fn commit(self) -> Result<CommitTransactionResponse, ClientError> {
        self.end().await
    }

    async fn end(&self) -> Result<CommitTransactionResponse, ClientError> {
        self.open.store(false, Ordering::Relaxed);
        let message = CommitTransactionRequest { transaction_id: self.info.transaction_id.clone() };
        let committed = self
            .client
            .run(self.node(), |channel| {
                let request = self.client.request(message.clone());
                async move { Ok(transactions(channel).commit_transaction(request).await?.into_inner()) }
            })
            .await;
        let error = match committed {
            Ok(done) => return Ok(done),
            Err(error) => error,
        };
        if !is_open_question(&error) {
            return Err(error);
        }
        let refused = |code: Code, message: String, help: String| {
            let error = PublicError::new(code, message).help(help).with("transaction", self.id());
            ClientError::Refused { error: Box::new(error), node: self.info.node.clone(), attempts: 1 }
        };
        let mut known = self.client.get_transaction(self.transaction_id(), true).await;
        if matches!(&known, Ok(info) if info.state == "open") {
            // The request was lost on its way. After the rollback it cannot commit any more.
            drop(self.roll_back().await);
            known = self.client.get_transaction(self.transaction_id(), true).await;
        }
        match known {
            Ok(info) if info.state == "committed" => Ok(CommitTransactionResponse {
                commit_timestamp: info.commit_timestamp,
                documents: 0,
                replayed: false,
                home: None,
                shards: info.shards.len() as u32,
            }),
            Ok(info) if info.state == "aborted" => {
                let is_lost = matches!(error.code(), Some(Code::NotLeader | Code::TxnNotFound));
                let lost = || "its node is unreachable or no longer knows the transaction".to_owned();
                let why = if is_lost { lost() } else { error.to_string() };
                let message = format!("transaction {} was rolled back: {why}", self.id());
                Err(refused(Code::TxnAborted, message, "retry the transaction".to_owned()))
            }
            // The outcome is forgotten, because the transaction is too old.
            Err(error) if error.code() == Some(Code::TxnNotFound) => Err(error),
            Ok(_) | Err(_) if error.code() == Some(Code::OutcomeUnknown) => Err(error),
            Ok(_) | Err(_) => {
                let message = format!("the outcome of transaction {} is not known yet: {error}", self.id());
                Err(refused(Code::OutcomeUnknown, message, format!("phoenixmldb-cluster txn show {}", self.id())))
            }
        }
    }

    /// Rolls back the transaction. Returns false if it had already ended.
    pub async fn rollback(self) -> Result<bool, ClientError> {
        self.open.store(false, Ordering::Relaxed);
        self.roll_back().await
    }

    /// Leaves the transaction open, for [`Client::resume`].
    pub fn keep(self) {
        self.open.store(false, Ordering::Relaxed);
    }

    async fn roll_back(&self) -> Result<bool, ClientError> {
        let message = RollbackTransactionRequest { transaction_id: self.info.transaction_id.clone() };
        self.client
            .run(self.node(), |channel| {
                let request = self.client.request(message.clone());
                async move { Ok(transactions(channel).rollback_transaction(request).await?.into_inner().rolled_back) }
            })
            .await
    }
}

/// Whether a commit with this error may have happened, or may still happen.
fn is_open_question(error: &ClientError) -> bool {
    match error {
        ClientError::Unreachable { .. } | ClientError::Timeout { .. } => true,
        ClientError::Refused { error, .. } => match error.code {
            // NotLeader and TxnNotFound: the transaction's node is gone, or has forgotten it after a commit.
            Code::OutcomeUnknown | Code::NotLeader | Code::TxnNotFound | Code::DeadlineExceeded | Code::Cancelled => {
                true
            }
            code => matches!(code.retry(), Retry::After { .. } | Retry::Elsewhere),
        },
        ClientError::Options(_) | ClientError::Custom(_) => false,
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if !*self.open.get_mut() {
            return;
        }
        let left = Self::new(self.client.clone(), self.info.clone(), false);
        // Without a runtime no call can be made. The transaction then ends by its timeout. Until a commit it has no
        // locks.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { drop(left.roll_back().await) });
        }
    }
}

#[cfg(test)]
#[path = "transaction_test.rs"]
mod tests;
