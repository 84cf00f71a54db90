//! The statements of a transaction, which its commit repeats on newer data instead of reporting a conflict.

use super::active::{ActiveTransaction, Replay, Statement, Statements};
use super::attempt::Mode;
use crate::coordinator::Coordinator;
use crate::limits::REPLAYED_BYTES_MAX;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::TxnHandle;
use std::sync::Arc;

impl Replay {
    /// Replaces the result that the commit stores under its write ID.
    pub fn store_with_commit(&self, result: Vec<u8>) {
        self.0.store_with_commit(result);
    }
}

impl Statements {
    /// `None` unless a replay can succeed after a change to this document.
    pub(super) fn to_repeat(&self, container: &str, name: &str) -> Option<Vec<Arc<dyn Statement>>> {
        match self {
            Self::OfNode(script) => Some(vec![script.clone()]),
            Self::OfClient { done, is_running: false, .. } => {
                let is_bound_to_differ = done.iter().any(|statement| statement.has_version_of(container, name));
                (!done.is_empty() && !is_bound_to_differ).then(|| done.clone())
            }
            Self::OfClient { .. } | Self::Unknown => None,
        }
    }
}

/// A call of a client. Unless it is finished, its transaction cannot be replayed.
pub struct Recording(Arc<ActiveTransaction>);

impl Recording {
    /// `bytes` is the size of the request and the answer.
    pub fn finish(self, statement: Arc<dyn Statement>, bytes: usize) {
        let mut statements = self.0.statements.lock();
        let Statements::OfClient { done, memory, is_running } = &mut *statements else { return };
        let all_bytes = memory.bytes() + bytes as u64;
        if all_bytes > REPLAYED_BYTES_MAX as u64 || memory.resize(all_bytes).is_err() {
            *statements = Statements::Unknown;
            return;
        }
        done.push(statement);
        *is_running = false;
    }
}

impl Coordinator {
    /// Notes that a call of a client begins. `None` if the transaction will not be replayed.
    #[must_use]
    pub fn record_statement(&self, handle: TxnHandle) -> Option<Recording> {
        let transaction = self.active_transaction(handle).ok()?;
        let mut statements = transaction.statements.lock();
        let Statements::OfClient { is_running, .. } = &mut *statements else { return None };
        // The order in which overlapping calls take effect is not known.
        if std::mem::replace(is_running, true) {
            *statements = Statements::Unknown;
            return None;
        }
        drop(statements);
        Some(Recording(transaction))
    }

    /// For a new transaction whose answers stay on this node until it has committed. With a `script` that repeats all its calls, a first
    /// attempt reads ahead. If any call then fails, ask [`Self::check_snapshot_reads`] before reporting that.
    pub fn run_by_node(&self, handle: TxnHandle, script: Option<Arc<dyn Statement>>) {
        let Ok(transaction) = self.active_transaction(handle) else { return };
        let Some(log) = transaction.read_log.get() else { return };
        let is_first =
            transaction.attempt.lock().as_ref().is_some_and(|own| own.priority.reservation.claim.attempt == 0);
        if is_first && script.is_some() {
            log.allow_proposals();
        }
        *transaction.statements.lock() = script.map_or(Statements::Unknown, Statements::OfNode);
    }

    /// Error: [`CoordinatorError::TransactionConflict`] if the transaction has read ahead, so that none of its answers counts.
    pub fn check_snapshot_reads(&self, handle: TxnHandle) -> Result<(), CoordinatorError> {
        self.active_transaction(handle).map_or(Ok(()), |transaction| self.check_snapshot_reads_of(&transaction))
    }

    pub(super) fn check_snapshot_reads_of(&self, transaction: &ActiveTransaction) -> Result<(), CoordinatorError> {
        let Some(lost) = transaction.read_log.get().and_then(|log| log.ahead_of()) else { return Ok(()) };
        let (container, document) = (self.container_name(lost.key.container), lost.key.name.to_string());
        let conflict = CoordinatorError::TransactionConflict { container, document, winner: None, version: 0 };
        // The commit of a replay belongs to the original transaction, which reports the conflict.
        if !transaction.is_replay {
            let attempt = transaction.attempt.lock();
            self.record_failure(transaction, attempt.as_ref(), &conflict, &[(lost, Mode::Exclusive)], &[]);
        }
        Err(conflict)
    }
}
