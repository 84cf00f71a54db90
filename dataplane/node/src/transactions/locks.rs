//! Resolves locks of other transactions that are in the way of a reader, a writer or recovery.
//!
//! ```text
//!  lock found ─► ask the anchor shard for the transaction's record ─► decide ─┬─ ignore, conflict: done
//!                    ▲                                                        ├─ commit, roll back: on this shard, done
//!                    └────────────────────────────────────────────────────────┴─ push, abort: on the anchor shard
//! ```
//!
//! `phoenixmldb_shard::txn::recovery` decides, this file carries out the decision through the logs of the shards, and
//! only then the caller reads or writes. A reader looks for locks after its timestamp was given out: a lock that
//! appears later commits above the reader's timestamp.

use crate::error::failed;
use crate::limits::{
    DECISION_WAIT_MS_MAX, LOCK_POLL_MS, LOCK_WAIT_MS, LOCKS_RESOLVED_AT_ONCE_MAX, PATIENCE_DOUBLINGS_MAX,
    PREPARED_WAIT_MS_MAX,
};
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::RaftGroup;
use phoenixmldb_shard::limits::{COMMIT_PHASE_MS, LARGE_STEP_DOCUMENTS_MIN};
use phoenixmldb_shard::txn::lock::Locked;
use phoenixmldb_shard::txn::recovery::{LockAction, Requester, action_on_lock};
use phoenixmldb_shard::txn::{Lock, NameRange, Promise, TxnCommand, TxnStatus, lock, participant};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_store::keyspace;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, TxnId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Whose locks are in the way.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LockScope<'a> {
    Document(ContainerId, &'a DocumentName),
    Documents(ContainerId, &'a [DocumentName]),
    /// All documents of a container whose names begin with the text.
    Names(ContainerId, &'a str),
}

fn record_unreachable(txn: TxnId, error: &CoordinatorError) -> TransportError {
    TransportError::Unreachable(format!("blocked by transaction {txn}, whose record is unavailable: {error}"))
}

/// Asks for a transaction record, with twice the time whenever the time has run out. A shard without a quorum fails much
/// sooner, so that one is only busy.
async fn patiently<T, Fut>(ask: impl Fn(Duration) -> Fut) -> Result<T, CoordinatorError>
where
    Fut: Future<Output = Result<T, CoordinatorError>>,
{
    let mut limit = Duration::from_millis(LOCK_WAIT_MS);
    for _ in 0..PATIENCE_DOUBLINGS_MAX {
        let begun = Instant::now();
        match ask(limit).await {
            Err(_) if begun.elapsed() >= limit * 9 / 10 => limit *= 2,
            answer => return answer,
        }
    }
    ask(limit).await
}

impl Replicas {
    /// Waits until a resolution has made `is_locked` false, or until the deadline. Returns whether the locks are gone.
    pub(super) async fn wait_resolved(
        &self,
        shard: ShardId,
        deadline: Instant,
        is_locked: impl Fn() -> Result<bool, TransportError>,
    ) -> Result<bool, TransportError> {
        let in_flight = self.in_flight(shard);
        loop {
            let resolved = in_flight.resolved.notified();
            if !is_locked()? {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            // Nobody announces a resolution whose request was canceled, or that an earlier leader has proposed.
            let look_again = Instant::now() + Duration::from_millis(LOCK_POLL_MS);
            drop(tokio::time::timeout_at(deadline.min(look_again), resolved).await);
        }
    }

    /// Whether the transaction has resolved its locks on this shard.
    fn has_resolved(&self, shard: ShardId, txn: TxnId) -> Result<bool, TransportError> {
        participant::has_finished(&*self.kv().latest(), shard, txn).map_err(|error| failed(&error))
    }

    pub(crate) fn locks_in(&self, shard: ShardId, scope: LockScope<'_>) -> Result<Vec<Locked>, TransportError> {
        let view = self.kv().latest();
        let on = |container, name: &DocumentName| {
            let lock = lock::on(&*view, &keyspace::document(shard, container, name)).transpose()?;
            Some(lock.map(|lock| (container, name.clone(), lock)))
        };
        let found = match scope {
            LockScope::Document(container, name) => on(container, name).into_iter().collect(),
            LockScope::Documents(container, names) => names.iter().filter_map(|name| on(container, name)).collect(),
            LockScope::Names(container, prefix) => lock::in_container(&*view, shard, container, prefix),
        };
        found.map_err(|error| failed(&error))
    }

    /// Resolves the locks that may hide versions from a reader at `at`; [`Timestamp::MAX`] stands for the newest
    /// versions. It waits for an undecided transaction only briefly.
    pub(crate) async fn resolve_locks_for_reader(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        scope: LockScope<'_>,
        at: Timestamp,
    ) -> Result<(), TransportError> {
        let locks = self.locks_in(shard, scope)?.into_iter();
        let by_txn: BTreeMap<TxnId, Promise> = locks.map(|(_, _, lock)| (lock.txn, lock.promise())).collect();
        if by_txn.is_empty() || planted::on(Bug::ReadPastLocks) {
            return Ok(());
        }
        // All we know of the time is that it is past the reader's timestamp. Locks that expired later are left to
        // writers and recovery.
        let (requester, now) = match (at, scope) {
            (Timestamp::MAX, LockScope::Document(..)) => (Requester::Get, Timestamp::ZERO),
            (Timestamp::MAX, LockScope::Documents(..) | LockScope::Names(..)) => {
                (Requester::LatestReader, Timestamp::ZERO)
            }
            (at, _) => (Requester::ReaderAt(at), at),
        };
        futures::stream::iter(by_txn.into_values())
            .map(|promise| async move { self.resolve_promise(shard, group, promise, requester, now).await.map(drop) })
            .buffer_unordered(LOCKS_RESOLVED_AT_ONCE_MAX)
            .try_collect::<()>()
            .await
    }

    /// Resolves the locks on documents that a writer is about to change. Returns the first lock that stays, as a
    /// refusal. Locks of the transaction `own` are ignored.
    pub(crate) async fn resolve_locks_for_writer(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        documents: &[(ContainerId, DocumentName)],
        own: Option<TxnId>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        for (checked, (container, name)) in documents.iter().enumerate() {
            // Without locks this loop never waits, and a large commit would keep the thread to itself.
            if (checked + 1).is_multiple_of(LARGE_STEP_DOCUMENTS_MIN) {
                tokio::task::yield_now().await;
            }
            for (_, _, lock) in self.locks_in(shard, LockScope::Document(*container, name))? {
                let found = (*container, name, &lock);
                if let Some(refusal) = self.resolve_lock(shard, group, found, own, timestamps).await? {
                    return Ok(Some(refusal));
                }
            }
        }
        Ok(None)
    }

    /// As [`Replicas::resolve_locks_for_writer`], for all documents of a container or folder.
    pub(super) async fn resolve_locks_in_range(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        range: &NameRange,
        own: TxnId,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        for (container, name, lock) in self.locks_in(shard, LockScope::Names(range.container, &range.prefix))? {
            let found = (container, &name, &lock);
            if let Some(refusal) = self.resolve_lock(shard, group, found, Some(own), timestamps).await? {
                return Ok(Some(refusal));
            }
        }
        Ok(None)
    }

    async fn resolve_lock(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        (container, name, lock): (ContainerId, &DocumentName, &Lock),
        own: Option<TxnId>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        // The anchor may differ: a transaction gets a new one when the old one is split.
        if own.is_some_and(|own| own.start_ts == lock.txn.start_ts) {
            return Ok(None);
        }
        let now = timestamps.next().await.map_err(TransportError::Clock)?;
        if self.resolve_promise(shard, group, lock.promise(), Requester::Writer, now).await? {
            return Ok(None);
        }
        Ok(Some(Refusal::Locked { container, name: name.clone(), holder: lock.txn }))
    }

    /// Does what [`action_on_lock`] decides until the transaction's locks on this shard are out of the way. Returns
    /// false if the transaction is alive and its locks stay.
    pub(crate) async fn resolve_promise(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        promise: Promise,
        mut requester: Requester,
        mut now: Timestamp,
    ) -> Result<bool, TransportError> {
        let txn = promise.txn;
        // The transaction commits above this reader, whatever its record says.
        if let Requester::ReaderAt(at) = requester
            && txn.start_ts >= at
        {
            return Ok(true);
        }
        let coordinator = self.coordinator()?;
        let mut status = patiently(|limit| coordinator.transaction_status(txn, limit))
            .await
            .map_err(|error| record_unreachable(txn, &error))?;
        // The deadline of an ordinary commit tells when it began. A large one has a later deadline, and is not waited for.
        let left_ms = promise.deadline.ms_since(now);
        let mut patience_ms = Some((left_ms + PREPARED_WAIT_MS_MAX).saturating_sub(COMMIT_PHASE_MS))
            .filter(|wait_ms| *wait_ms <= 2 * PREPARED_WAIT_MS_MAX)
            .map_or(0, |wait_ms| wait_ms.min(PREPARED_WAIT_MS_MAX));
        loop {
            let step = match action_on_lock(promise, status, requester, now) {
                LockAction::Ignore => return Ok(true),
                LockAction::AwaitDecision if planted::on(Bug::GetPastDecision) => return Ok(true),
                LockAction::AwaitDecision => {
                    now = patiently(|limit| coordinator.now(limit))
                        .await
                        .map_err(|error| TransportError::Clock(error.to_string()))?;
                    requester = Requester::ReaderAt(now);
                    let Some(decided) = self.await_decision(shard, txn, DECISION_WAIT_MS_MAX).await? else {
                        return Ok(true);
                    };
                    status = decided;
                    patience_ms = 0;
                    continue;
                }
                LockAction::Conflict if planted::on(Bug::TakeLiveLock) => {
                    return self.resolve_on_shard(shard, group, txn, None).await;
                }
                LockAction::Conflict => return Ok(false),
                LockAction::Push(_) if patience_ms > 0 => {
                    let wait_ms = std::mem::take(&mut patience_ms);
                    let Some(decided) = self.await_decision(shard, txn, wait_ms).await? else { return Ok(true) };
                    status = decided;
                    continue;
                }
                LockAction::Push(min_commit_ts) => TxnCommand::Push { txn, min_commit_ts },
                LockAction::Abort => TxnCommand::Abort { txn, now },
                LockAction::Commit(commit_ts) => {
                    let shared = self.in_flight(shard).resolution(txn);
                    return shared
                        .get_or_try_init(|| Box::pin(self.resolve_on_shard(shard, group, txn, Some(commit_ts))))
                        .await
                        .copied();
                }
                LockAction::RollBack => {
                    return self.resolve_on_shard(shard, group, txn, None).await;
                }
            };
            status = match patiently(|limit| coordinator.run_transaction_step(txn.anchor, step.clone(), limit)).await {
                // A sealed anchor commits nothing more, and has left no committed transaction with locks.
                Err(CoordinatorError::ShardSplit { .. }) if now >= promise.deadline => TxnStatus::Aborted,
                Err(CoordinatorError::ShardSplit { .. }) => TxnStatus::Absent,
                answer => answer.map_err(|error| record_unreachable(txn, &error))?,
            };
        }
    }

    /// The status of a transaction once it is decided, or after `wait_ms`; `None` if its locks here are gone. Pushing it at once would be
    /// correct too, but a stream of readers could then keep it from ever committing.
    async fn await_decision(
        &self,
        shard: ShardId,
        txn: TxnId,
        wait_ms: u64,
    ) -> Result<Option<TxnStatus>, TransportError> {
        let coordinator = self.coordinator()?;
        let begun = Instant::now();
        let deadline = begun + Duration::from_millis(wait_ms);
        loop {
            // The record is needed only if the coordinator is slow to resolve, or has failed.
            let ask_at = Instant::now() + (begun.elapsed() / 4).max(Duration::from_millis(LOCK_POLL_MS));
            if self.wait_resolved(shard, deadline.min(ask_at), || Ok(!self.has_resolved(shard, txn)?)).await? {
                return Ok(None);
            }
            let asked = patiently(|limit| coordinator.transaction_status(txn, limit)).await;
            let status = asked.map_err(|error| record_unreachable(txn, &error))?;
            if !matches!(status, TxnStatus::Pending { .. }) || Instant::now() >= deadline {
                return Ok(Some(status));
            }
        }
    }

    /// Turns the transaction's locks on this shard into versions, or removes them if `commit_ts` is `None`. Returns
    /// once that is applied; false if the locks have got another anchor meanwhile, and stay.
    async fn resolve_on_shard(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        txn: TxnId,
        commit_ts: Option<Timestamp>,
    ) -> Result<bool, TransportError> {
        if self.has_resolved(shard, txn)? {
            return Ok(true);
        }
        let step = TxnCommand::Resolve { txn, commit_ts, last: false };
        self.check_step(shard, &step)?;
        let step = ShardCommand::Transaction(step);
        let Some(token) = group.leadership() else { return Err(TransportError::NotLeader { leader: None }) };
        let outcome = self.propose(group, token, &step).await?;
        self.in_flight(shard).resolved.notify_waiters();
        match outcome {
            Outcome::Transaction(_) => Ok(true),
            Outcome::Refused(Refusal::Locked { holder, .. }) if holder.start_ts == txn.start_ts => Ok(false),
            other => Err(failed(&format!("unexpected response while resolving {txn} on shard {shard}: {other:?}"))),
        }
    }
}
