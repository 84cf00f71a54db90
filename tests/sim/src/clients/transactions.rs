//! The steps of a transaction, as clients take them, and what clients know of its outcome.
//!
//! All transactions of a run have the same isolation, which the seed decides.

use super::{Clients, counter_name};
use crate::api::{Api, CALL_LIMIT};
use crate::world::CONTAINER;
use parking_lot::Mutex;
use phoenixmldb_checker::history::Outcome;
use phoenixmldb_checker::register::Op;
use phoenixmldb_proto::v1::{BeginTransactionRequest, Isolation, ResultItem, TransactionInfo};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::{Code, NodeName};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// Transactions in a thousand whose steps go to another node than the one that began them, as behind a load balancer.
const FORWARDED_PERMILLE: u64 = 300;

/// Longest wait of a client that gives up early during its commit, in milliseconds.
const BROKEN_MS_MAX: u64 = 400;

/// Wait of a client that waits long for its commit, in milliseconds: beyond the time at which others may abort it.
const PATIENT_MS: u64 = 8_000;

/// Time limit of a transaction, in milliseconds.
const OPEN_MS: u64 = 10_000;

pub struct Transactions {
    pub(crate) isolation: Isolation,
    committed: AtomicU64,
    /// Whether transactions announce that they will be retried after a conflict.
    will_retry: bool,
    /// The last conflict on each node. Its next transaction inherits the reservations, whichever documents it goes on to use.
    lost: Mutex<BTreeMap<NodeName, String>>,
}

impl Transactions {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let isolation = if seed.is_multiple_of(2) { Isolation::Serializable } else { Isolation::Snapshot };
        Self { isolation, committed: AtomicU64::new(0), will_retry: !seed.is_multiple_of(3), lost: Mutex::default() }
    }

    /// The number of commits.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.committed.load(Ordering::Relaxed)
    }
}

/// What a client knows after its commit failed.
fn outcome_of(code: Code) -> Outcome {
    match code {
        Code::TxnConflict | Code::TxnAborted | Code::TxnTimeout => Outcome::Aborted,
        _ => Outcome::Unknown,
    }
}

/// Settles a transaction through a node.
pub(super) async fn settle(api: &Api, transaction_id: &str) -> Outcome {
    match api.settle(transaction_id).await.as_deref() {
        Ok("committed") => Outcome::Committed,
        Ok("aborted") => Outcome::Aborted,
        Ok(_) | Err(_) => Outcome::Unknown,
    }
}

/// An open transaction. Its steps return `None` if they fail or take too long.
pub(crate) struct ClientTransaction {
    /// The node to which the steps go.
    pub(crate) api: Api,
    pub(crate) id: String,
    pub(crate) start_timestamp: u64,
}

impl ClientTransaction {
    pub(crate) fn new(api: Api, info: TransactionInfo) -> Self {
        Self { api, id: info.transaction_id, start_timestamp: info.start_timestamp }
    }

    /// Parses the numbers in a document's text.
    pub(crate) fn numbers(xml: &str) -> Option<Vec<i64>> {
        let text = xml.split_once('>')?.1.strip_suffix("</v>")?;
        text.split(' ').map(|number| number.parse().ok()).collect()
    }

    /// The numbers in a document. Empty if there is no document.
    pub(crate) async fn get(&self, container: &str, name: &str) -> Option<Vec<i64>> {
        let found = self.api.get_in(&self.id, container, name).await.ok()?;
        found.map_or(Some(Vec::new()), |found| Self::numbers(&found.text))
    }

    pub(crate) async fn query(&self, query: &str) -> Option<Vec<ResultItem>> {
        self.api.query_in(&self.id, query).await.ok()
    }

    /// Rolls back. A failure does not matter, because the reservations of an open transaction expire.
    pub(crate) async fn give_up(&self) {
        drop(self.api.rollback(&self.id).await);
    }

    pub(crate) async fn put(&self, container: &str, name: &str, numbers: &[i64]) -> Option<()> {
        let text: Vec<String> = numbers.iter().map(i64::to_string).collect();
        let kind = if container == crate::world::LISTS_CONTAINER {
            format!(" kind=\"list\" direction=\"1 {}\"", numbers.len())
        } else {
            String::new()
        };
        self.api.put_in(&self.id, container, name, &format!("<v{kind}>{}</v>", text.join(" "))).await.ok()
    }
}

impl Clients {
    pub(crate) async fn begin(&self, dice: &mut Dice, api: &Api, read_only: bool) -> Option<ClientTransaction> {
        let request = BeginTransactionRequest {
            isolation: self.transactions.isolation.into(),
            timeout_ms: Some(OPEN_MS),
            read_only,
            will_retry: self.transactions.will_retry,
            retry_of: self.transactions.lost.lock().remove(api.node()).unwrap_or_default(),
            ..BeginTransactionRequest::default()
        };
        let info = api.begin(request).await.ok()?.transaction?;
        let other = if dice.chance(FORWARDED_PERMILLE) { self.random_node(dice) } else { None };
        Some(ClientTransaction::new(other.unwrap_or_else(|| api.clone()), info))
    }

    /// Commits, and returns the outcome as far as the client knows it. A client that has lost the answer usually asks
    /// another node at once, while the commit may still be in progress.
    pub(crate) async fn commit(&self, dice: &mut Dice, txn: &ClientTransaction) -> Outcome {
        let patience = match dice.between(0, 9) {
            0 | 1 => Duration::from_millis(dice.between(0, BROKEN_MS_MAX)),
            2 | 3 => Duration::from_millis(PATIENT_MS),
            _ => CALL_LIMIT,
        };
        let answer = timeout(patience, txn.api.within(patience.max(CALL_LIMIT)).commit(&txn.id)).await;
        if matches!(&answer, Ok(Err(error)) if error.code == Code::TxnConflict) {
            self.transactions.lost.lock().insert(txn.api.node().clone(), txn.id.clone());
        }
        let (outcome, told) = match answer {
            Ok(Ok(done)) => (Outcome::Committed, format!("at {} on {} shards", done.commit_timestamp, done.shards)),
            Ok(Err(error)) => (outcome_of(error.code), error.message),
            Err(_) => (Outcome::Unknown, "no answer".to_owned()),
        };
        self.history.note(&format!("transaction {} is {outcome:?}: {told}", txn.id));
        let outcome = match outcome {
            Outcome::Unknown if dice.chance(700) => self.ask_outcome(dice, &txn.id).await,
            known => known,
        };
        if outcome == Outcome::Committed {
            self.transactions.committed.fetch_add(1, Ordering::Relaxed);
        }
        if outcome != Outcome::Unknown {
            self.answered.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }

    /// Asks a random node for the outcome of a transaction.
    async fn ask_outcome(&self, dice: &mut Dice, id: &str) -> Outcome {
        let Some(api) = self.random_node(dice) else { return Outcome::Unknown };
        let outcome = settle(&api, id).await;
        self.history.note(&format!("transaction {id} is {outcome:?}, says {}", api.node()));
        outcome
    }

    /// Increments each of these shared counters.
    pub(crate) async fn add_in_transaction(&self, dice: &mut Dice, numbers: &[u64]) {
        let Some(api) = self.random_node(dice) else { return };
        let Some(txn) = self.begin(dice, &api, false).await else { return };
        let mut held = Vec::new();
        for number in numbers {
            let name = counter_name(*number);
            let Some(numbers) = txn.get(CONTAINER, &name).await else { return txn.give_up().await };
            let value = numbers.first().copied().unwrap_or(0);
            if txn.put(CONTAINER, &name, &[value + 1]).await.is_none() {
                return txn.give_up().await;
            }
            held.push(value.unsigned_abs());
        }
        numbers.iter().for_each(|number| self.counters.begun(*number));
        let invoked = self.calls.begin();
        let outcome = self.commit(dice, &txn).await;
        for (number, held) in numbers.iter().zip(held) {
            let (name, added) = (counter_name(*number), Op::Cas(held, held + 1, true));
            match outcome {
                Outcome::Committed => {
                    self.counters.added(*number);
                    self.calls.answered(&name, invoked, added);
                }
                Outcome::Aborted => self.counters.refused(*number),
                Outcome::Unknown => self.calls.lost(&name, invoked, added),
            }
        }
    }
}
