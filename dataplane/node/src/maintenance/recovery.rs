//! Finishes transactions whose coordinators have died or lost touch.
//!
//! ```text
//!  record of a transaction on this shard ─► deadline passed: abort ─► resolve the other shards, then this one
//!  lock here, record on another shard ─► deadline passed: resolve the lock, as a writer that meets it would
//! ```

use super::progress::Cursor;
use crate::error::failed;
use crate::limits::{LOCK_WAIT_MS, LOCKS_RESOLVED_AT_ONCE_MAX, RECOVERED_TRANSACTIONS_MAX, RESOLVE_AFTER_MS};
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use futures::StreamExt;
use parking_lot::Mutex;
use phoenixmldb_coordinator::Coordinator;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, blocking};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::txn::recovery::Requester;
use phoenixmldb_shard::txn::unfinished::{self, UnfinishedTxn};
use phoenixmldb_shard::txn::{Promise, TxnCommand, TxnStatus};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp};
use std::collections::BTreeSet;
use std::time::Duration;

/// Shards that have not answered in this round. They are not asked again, because each question waits for its time
/// limit.
#[derive(Default)]
struct SilentShards(Mutex<BTreeSet<ShardId>>);

impl SilentShards {
    fn contains(&self, shard: ShardId) -> bool {
        self.0.lock().contains(&shard)
    }

    fn add(&self, shard: ShardId, error: &dyn std::fmt::Display) {
        tracing::debug!(%shard, %error, "recovery of transactions that involve this shard failed; will retry");
        self.0.lock().insert(shard);
    }

    /// Runs a step on a shard and returns the transaction's status there. `None`: the shard does not answer.
    async fn run_step(&self, coordinator: &Coordinator, shard: ShardId, step: TxnCommand) -> Option<TxnStatus> {
        if self.contains(shard) {
            return None;
        }
        let answer = coordinator.run_transaction_step(shard, step, Duration::from_millis(LOCK_WAIT_MS)).await;
        answer.inspect_err(|error| self.add(shard, error)).ok()
    }
}

impl Replicas {
    /// Removes the marks of the transactions that all their participants have resolved.
    pub(crate) async fn finish_noted(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        token: LeaderToken,
    ) -> Result<(), TransportError> {
        let starts = self.maintenance().finished_transactions(shard);
        if !starts.is_empty() {
            self.propose(group, token, &ShardCommand::Transaction(TxnCommand::Finish { starts: starts.clone() }))
                .await?;
            self.maintenance().forget_finished(shard, &starts);
        }
        Ok(())
    }

    /// Recovers the unfinished transactions of a shard, several at the same time. Returns how many there were.
    pub(super) async fn recover_transactions(
        &self,
        cursor: &Cursor<'_>,
        group: &RaftGroup,
        token: LeaderToken,
        timestamps: &Timestamps,
    ) -> Result<usize, TransportError> {
        let shard = cursor.shard;
        self.finish_noted(shard, group, token).await?;
        let list = |limit| unfinished::list(&*self.kv().snapshot(), shard, limit).map_err(|error| failed(&error));
        // Most shards have none, which is not worth a switch of threads.
        if list(1)?.is_empty() || planted::on(Bug::ForgetLocks) {
            return Ok(0);
        }
        let open = blocking(|| list(RECOVERED_TRANSACTIONS_MAX))?;
        let count = open.len();
        let now = timestamps.next().await.map_err(TransportError::Clock)?;
        let (coordinator, silent) = (self.coordinator()?, &SilentShards::default());
        futures::stream::iter(open)
            .for_each_concurrent(LOCKS_RESOLVED_AT_ONCE_MAX, |open| async move {
                if self.maintenance().is_finished(shard, open.txn.start_ts) {
                    return;
                }
                if open.txn.anchor == shard {
                    return finish_transaction(coordinator, silent, &open, now).await;
                }
                let TxnStatus::Pending { deadline, .. } = open.status else { return };
                if deadline <= now && !silent.contains(open.txn.anchor) {
                    let promise = Promise { txn: open.txn, deadline };
                    if let Err(error) = self.resolve_promise(shard, group, promise, Requester::Writer, now).await {
                        silent.add(open.txn.anchor, &error);
                    }
                }
            })
            .await;
        Ok(count)
    }
}

/// Finishes a transaction whose record is on this shard, as far as its other shards answer.
async fn finish_transaction(coordinator: &Coordinator, silent: &SilentShards, open: &UnfinishedTxn, now: Timestamp) {
    let txn = open.txn;
    let status = match open.status {
        TxnStatus::Pending { deadline, .. } if now >= deadline => {
            silent.run_step(coordinator, txn.anchor, TxnCommand::Abort { txn, now }).await
        }
        status => Some(status),
    };
    let commit_ts = match status {
        // The coordinator is probably resolving the locks right now.
        Some(TxnStatus::Committed { commit_ts }) if now.ms_since(commit_ts) < RESOLVE_AFTER_MS => return,
        Some(TxnStatus::Committed { commit_ts }) => Some(commit_ts),
        Some(TxnStatus::Aborted) => None,
        Some(TxnStatus::Pending { .. } | TxnStatus::Absent) | None => return,
    };
    let mut others_resolved = true;
    let others =
        open.participants.iter().filter(|shard| **shard != txn.anchor && !coordinator.router().is_discarded(**shard));
    // A participant that was split before it prepared has left its part to its children.
    let successors = |shard: &ShardId| match planted::on(Bug::ResolveRetiredParticipant) {
        true => vec![*shard],
        false => coordinator.router().successors(*shard),
    };
    for participant in others.flat_map(successors) {
        let resolve = TxnCommand::Resolve { txn, commit_ts, last: false };
        others_resolved &= silent.run_step(coordinator, participant, resolve).await.is_some();
    }
    // The record is closed last: while it is open, the other shards can still learn the outcome from it.
    if others_resolved || open.is_promised {
        let resolve = TxnCommand::Resolve { txn, commit_ts, last: others_resolved };
        silent.run_step(coordinator, txn.anchor, resolve).await;
    }
}
