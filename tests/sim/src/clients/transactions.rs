//! The steps of a transaction, as clients take them, and what clients know of its outcome.
//!
//! All transactions of a run have the same isolation, which the seed decides.

use super::{Clients, counter_name};
use crate::world::CONTAINER;
use parking_lot::Mutex;
use phoenixmldb_checker::history::Outcome;
use phoenixmldb_checker::register::Op;
use phoenixmldb_coordinator::{
    BeginRequest, Coordinator, CoordinatorError, Isolation, PutRequest, Retry, TransactionOutcome,
};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::{NodeName, TxnHandle};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// Longest step of a transaction, in milliseconds, as for attempts of other clients.
pub(crate) const STEP_MS: u64 = 2_000;

/// Longest wait of a client that gives up early during its commit, in milliseconds.
const BROKEN_MS_MAX: u64 = 400;

/// Wait of a client that waits long for its commit, in milliseconds: beyond the time at which others may abort it.
const PATIENT_MS: u64 = 8_000;

/// Time limit of a transaction, in milliseconds.
const OPEN_MS: u64 = 10_000;

pub struct Transactions {
    pub(crate) isolation: Isolation,
    committed: AtomicU64,
    /// How a transaction begins that follows no conflict.
    first_attempt: Retry,
    /// The last conflict on each node. Its next transaction inherits the reservations, whichever documents it goes on to use.
    lost: Mutex<BTreeMap<NodeName, TxnHandle>>,
}

impl Transactions {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let isolation = if seed.is_multiple_of(2) { Isolation::Serializable } else { Isolation::Snapshot };
        let first_attempt = if seed.is_multiple_of(3) { Retry::Unannounced } else { Retry::Announced };
        Self { isolation, committed: AtomicU64::new(0), first_attempt, lost: Mutex::default() }
    }

    /// The number of commits.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.committed.load(Ordering::Relaxed)
    }
}

/// What a client knows after its commit failed.
fn outcome_of(error: &CoordinatorError) -> Outcome {
    match error {
        CoordinatorError::TransactionConflict { .. }
        | CoordinatorError::TransactionAborted { .. }
        | CoordinatorError::TransactionTimeout { .. } => Outcome::Aborted,
        _ => Outcome::Unknown,
    }
}

/// Awaits one step of a transaction. `None`: it failed or took too long.
async fn step<T>(call: impl Future<Output = Result<T, CoordinatorError>>) -> Option<T> {
    timeout(Duration::from_millis(STEP_MS), call).await.ok()?.ok()
}

/// An open transaction, on the node that coordinates it.
pub(crate) struct ClientTransaction<'a> {
    pub(crate) coordinator: &'a Coordinator,
    pub(crate) handle: TxnHandle,
}

impl ClientTransaction<'_> {
    /// Parses the numbers in a document's text.
    pub(crate) fn numbers(xml: &str) -> Option<Vec<i64>> {
        let text = xml.strip_prefix("<v>")?.strip_suffix("</v>")?;
        text.split(' ').map(|number| number.parse().ok()).collect()
    }

    /// The numbers in a document. Empty if there is no document.
    pub(crate) async fn get(&self, container: &str, name: &str) -> Option<Vec<i64>> {
        let limit = Duration::from_millis(STEP_MS);
        let answer = step(self.coordinator.get_in(self.handle, container, name, limit)).await?;
        let Some((_, content)) = answer.document else { return Some(Vec::new()) };
        Self::numbers(&content?.to_xml().ok()?)
    }

    /// Rolls back. A failure does not matter, because the reservations of an open transaction expire.
    pub(crate) async fn give_up(&self) {
        drop(timeout(Duration::from_millis(STEP_MS), self.coordinator.rollback(self.handle)).await);
    }

    pub(crate) async fn put(&self, container: &str, name: &str, numbers: &[i64]) -> Option<()> {
        let text: Vec<String> = numbers.iter().map(i64::to_string).collect();
        let content = format!("<v>{}</v>", text.join(" "));
        let (content, overwrite) = (content.as_bytes(), true);
        let request = PutRequest {
            container,
            name,
            content,
            media_type: None,
            content_type: None,
            overwrite,
            if_version: None,
            metadata: None,
            stamp: None,
        };
        step(self.coordinator.put_in(self.handle, request, Duration::from_millis(STEP_MS))).await.map(drop)
    }
}

impl Clients {
    pub(crate) async fn begin<'a>(
        &self,
        coordinator: &'a Coordinator,
        read_only: bool,
    ) -> Option<ClientTransaction<'a>> {
        let isolation = self.transactions.isolation;
        let request = BeginRequest { isolation, timeout: Duration::from_millis(OPEN_MS), read_only };
        let lost = self.transactions.lost.lock().remove(coordinator.router().own());
        let retry = lost.map_or(self.transactions.first_attempt, Retry::Of);
        let open = step(coordinator.begin_attempt(request, retry, Duration::from_millis(STEP_MS))).await?;
        Some(ClientTransaction { coordinator, handle: open.handle })
    }

    /// Commits, and returns the outcome as far as the client knows it. A client that has lost the answer usually asks
    /// another node at once, while the commit may still be in progress.
    pub(crate) async fn commit(&self, dice: &mut Dice, txn: &ClientTransaction<'_>) -> Outcome {
        let patience_ms = match dice.between(0, 9) {
            0 | 1 => dice.between(0, BROKEN_MS_MAX),
            2 | 3 => PATIENT_MS,
            _ => STEP_MS,
        };
        let limit = Duration::from_millis(patience_ms.max(STEP_MS));
        let commit = txn.coordinator.commit(txn.handle, limit);
        let answer = timeout(Duration::from_millis(patience_ms), commit).await;
        if matches!(answer, Ok(Err(CoordinatorError::TransactionConflict { .. }))) {
            self.transactions.lost.lock().insert(txn.coordinator.router().own().clone(), txn.handle);
        }
        let (outcome, told) = match answer {
            Ok(Ok(done)) => (Outcome::Committed, format!("at {} on {} shards", done.commit_ts, done.shards.len())),
            Ok(Err(error)) => (outcome_of(&error), error.to_string()),
            Err(_) => (Outcome::Unknown, "no answer".to_owned()),
        };
        self.history.note(&format!("transaction {} is {outcome:?}: {told}", txn.handle));
        let outcome = match outcome {
            Outcome::Unknown if dice.chance(700) => self.ask_outcome(dice, txn.handle).await,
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
    async fn ask_outcome(&self, dice: &mut Dice, handle: TxnHandle) -> Outcome {
        let Some(coordinator) = self.random_coordinator(dice) else { return Outcome::Unknown };
        let outcome = match step(coordinator.outcome(handle, true, Duration::from_millis(STEP_MS))).await {
            Some(TransactionOutcome::Committed { .. }) => Outcome::Committed,
            Some(TransactionOutcome::Aborted { .. }) => Outcome::Aborted,
            Some(TransactionOutcome::Open(_) | TransactionOutcome::Pending { .. }) | None => Outcome::Unknown,
        };
        self.history.note(&format!("transaction {handle} is {outcome:?}, says {}", coordinator.router().own()));
        outcome
    }

    /// Increments each of these shared counters.
    pub(crate) async fn add_in_transaction(&self, dice: &mut Dice, numbers: &[u64]) {
        let Some(coordinator) = self.random_coordinator(dice) else { return };
        let Some(txn) = self.begin(&coordinator, false).await else { return };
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
