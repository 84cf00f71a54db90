//! The transaction of a shell, and what the user is told when it ends without a commit.

use super::commands::Begin;
use super::limits::ROLLBACK_WAIT_MS;
use crate::commands::txn::Isolation;
use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_client::{Client, ClientError, Code, Transaction, TransactionOptions};
use phoenixmldb_types::units::period_text;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub(super) enum State {
    #[default]
    Autocommit,
    Open(Box<Open>),
    /// The transaction has been rolled back. Until the user ends it too, queries are rejected: the rest of its updates
    /// would otherwise commit one by one.
    Failed,
}

pub(super) struct Open {
    transaction: Transaction,
    begun: Instant,
}

/// Whether a transaction cannot continue after a statement with this error, or may or may not contain its changes.
pub(super) fn is_fatal(error: &ClientError) -> bool {
    let ending = [Code::TxnConflict, Code::TxnAborted, Code::TxnTimeout, Code::TxnNotFound, Code::NotLeader];
    error.leaves_open() || error.code().is_some_and(|code| ending.contains(&code))
}

/// The reason for a rollback. A node forgets an expired transaction, so its error may not mention the expiry.
fn reason(error: ClientError, timeout_ms: u64, begun: Instant) -> CliError {
    let is_late = begun.elapsed() >= Duration::from_millis(timeout_ms);
    let has_expired = is_late || error.code() == Some(Code::TxnTimeout);
    let mut error = CliError::from(error);
    if has_expired {
        error.why = format!("the transaction expired after {}", period_text(timeout_ms));
    }
    CliError { why: format!("{}; none of its changes were committed", error.why), ..error }
}

fn none_is_open() -> CliError {
    CliError::usage("no transaction is open, so every update has committed on its own").next("\\begin starts one")
}

fn has_failed() -> CliError {
    CliError::new(Exit::Failed, "the transaction has failed, and none of its changes were committed")
}

impl State {
    /// The transaction in which the next query runs. Error: it has failed.
    pub(super) fn current(&self) -> Result<Option<&Transaction>, CliError> {
        match self {
            Self::Autocommit => Ok(None),
            Self::Open(open) => Ok(Some(&open.transaction)),
            Self::Failed => Err(has_failed().next("\\rollback")),
        }
    }

    pub(super) async fn begin(&mut self, client: &Client, begin: Begin, default: Isolation) -> Result<(), CliError> {
        if self.current()?.is_some() {
            return Err(CliError::usage("a transaction is already open").next("\\commit or \\rollback"));
        }
        let Begin { isolation, open_for, read_only } = begin;
        let isolation = isolation.unwrap_or(default).into();
        let options = TransactionOptions { isolation, timeout: Some(open_for), read_only, ..Default::default() };
        let transaction = client.begin(options).await?;
        *self = Self::Open(Box::new(Open { transaction, begun: Instant::now() }));
        Ok(())
    }

    pub(super) async fn commit(&mut self) -> Result<(), CliError> {
        let again = "repeat the transaction from \\begin";
        let Open { transaction, begun } = match std::mem::take(self) {
            Self::Autocommit => return Err(none_is_open()),
            Self::Open(open) => *open,
            Self::Failed => return Err(has_failed().next(again)),
        };
        let timeout_ms = transaction.info().timeout_ms;
        transaction.commit().await.map(drop).map_err(|error| match error.code() {
            Some(Code::TxnConflict | Code::TxnAborted | Code::TxnTimeout) => {
                reason(error, timeout_ms, begun).next(again)
            }
            // Any other error speaks for itself, and may leave the outcome unknown.
            _ => error.into(),
        })
    }

    pub(super) async fn rollback(&mut self) -> Result<(), CliError> {
        if matches!(self, Self::Autocommit) {
            return Err(none_is_open());
        }
        self.abandon().await;
        *self = Self::Autocommit;
        Ok(())
    }

    /// Rolls an open transaction back, and leaves it failed.
    pub(super) async fn abandon(&mut self) {
        if matches!(self, Self::Open(_))
            && let Self::Open(open) = std::mem::replace(self, Self::Failed)
        {
            // The outcome does not matter: only this shell would commit the transaction.
            drop(tokio::time::timeout(Duration::from_millis(ROLLBACK_WAIT_MS), open.transaction.rollback()).await);
        }
    }

    /// Abandons the transaction after an error for which [`is_fatal`] holds.
    pub(super) async fn fail(&mut self, error: ClientError) -> CliError {
        let Self::Open(open) = self else { return error.into() };
        let error = reason(error, open.transaction.info().timeout_ms, open.begun);
        self.abandon().await;
        error.next("\\rollback, then repeat the transaction from \\begin")
    }
}
