//! Single steps of a transaction on one shard. Every step may be repeated.

use crate::coordinator::Coordinator;
use crate::shards::splits::follow_splits;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::txn::{TxnCommand, TxnStatus};
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::{ShardId, Timestamp, TxnId, boxed};
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Has a shard carry out a step that answers with the status of the transaction.
    pub(crate) async fn status_step(
        &self,
        shard: ShardId,
        step: TxnCommand,
        deadline: Instant,
    ) -> Result<TxnStatus, CoordinatorError> {
        match self.send_idempotent(shard, &ShardCommand::Transaction(step), deadline).await? {
            Outcome::Transaction(status) => Ok(status),
            outcome @ (Outcome::Written { .. }
            | Outcome::Refused(_)
            | Outcome::Done
            | Outcome::Prepared
            | Outcome::Reply(_)
            | Outcome::Committed(_)) => Err(unexpected_outcome(&outcome)),
        }
    }

    /// `Coordinator::status_step` for the recovery of transactions that other nodes have begun.
    #[boxed]
    pub async fn run_transaction_step(
        &self,
        shard: ShardId,
        step: TxnCommand,
        limit: Duration,
    ) -> Result<TxnStatus, CoordinatorError> {
        self.status_step(shard, step, Instant::now() + limit).await
    }

    /// Aborts the transaction of a single write unless it is decided, and then removes its locks from one shard.
    pub(crate) async fn finish_transaction(
        &self,
        shard: ShardId,
        txn: TxnId,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let abort = TxnCommand::Abort { txn, now: Timestamp::MAX };
        let commit_ts = match self.status_step(txn.anchor, abort, deadline).await? {
            TxnStatus::Committed { commit_ts } => Some(commit_ts),
            TxnStatus::Aborted | TxnStatus::Pending { .. } | TxnStatus::Absent => None,
        };
        self.status_step(shard, TxnCommand::Resolve { txn, commit_ts, last: false }, deadline).await.map(drop)
    }

    /// The newest status of a transaction on one shard, and its participants where the shard knows them.
    pub(crate) async fn status_on_shard(
        &self,
        shard: ShardId,
        txn: TxnId,
        deadline: Instant,
    ) -> Result<(TxnStatus, Vec<ShardId>), CoordinatorError> {
        self.call_leader(shard, &txn, deadline).await
    }

    /// What a transaction had become when its anchor was sealed. Every child has inherited that.
    pub(crate) async fn inherited_status(&self, txn: TxnId, deadline: Instant) -> Result<TxnStatus, CoordinatorError> {
        follow_splits(|| async {
            let heir = self.router().successors(txn.anchor).first().copied().unwrap_or(txn.anchor);
            Ok(self.status_on_shard(heir, txn, deadline).await?.0)
        })
        .await
    }

    /// The status in the record of a transaction, for a request that has met one of its locks. A lock whose anchor has been
    /// split is never committed: the transaction has to give it a new anchor first.
    #[boxed]
    pub async fn transaction_status(&self, txn: TxnId, limit: Duration) -> Result<TxnStatus, CoordinatorError> {
        if self.router().is_discarded(txn.anchor) {
            return Ok(TxnStatus::Aborted);
        }
        match self.status_on_shard(txn.anchor, txn, Instant::now() + limit).await {
            Err(CoordinatorError::ShardSplit { .. }) => Ok(TxnStatus::Absent),
            answer => Ok(answer?.0),
        }
    }
}

/// The error for an outcome that a shard never gives to this step.
pub(crate) fn unexpected_outcome(outcome: &Outcome) -> CoordinatorError {
    CoordinatorError::Internal { what: "committing", reason: format!("unexpected response from a shard: {outcome:?}") }
}
