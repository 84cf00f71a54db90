//! Commits transactions: gathers what they touch, and hands that to the [`CommitDriver`].

use crate::change::{DocumentKey, ShardChange, Writes};
use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::limits::{
    COMMITTED_PER_MS_BYTES, COMMITTED_PER_MS_DOCUMENTS, CONTAINER_RETRIES_MIN, FAN_OUT_MAX, LOCAL_CLOCK_MS_MAX,
};
use crate::transactions::active::{ActiveTransaction, TransactionGuard, TransactionState};
use crate::transactions::attempt::{Mode, PlacedDocument};
use crate::transactions::buffer::{Buffer, Reads};
use crate::transactions::plan::Footprint;
use crate::transactions::two_phase::{CommitDriver, Findings};
use crate::value_directories::claims::ValueChanges;
use crate::value_directories::entry::EntryChange;
use futures::{FutureExt, StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_shard::limits::{COMMIT_PHASE_MS, LARGE_STEP_DOCUMENTS_MIN};
use phoenixmldb_shard::txn::reservation::Claim;
use phoenixmldb_shard::{Committed, Outcome, SessionStamp, Written};
use phoenixmldb_store::Placement;
use phoenixmldb_types::{Code, MapContainer, Timestamp, TxnHandle, TxnId, boxed};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long a commit may take before others may abort it. Entries of value directories count as documents. A large one gets more time, because aborting it would only make
/// its client do all the work again. That time ends with the caller's `limit`, because it is also how long the locks of a
/// dead coordinator stay.
fn commit_phase_ms(documents: usize, bytes: u64, limit: Duration) -> u64 {
    let needed_ms = COMMIT_PHASE_MS + documents as u64 / COMMITTED_PER_MS_DOCUMENTS + bytes / COMMITTED_PER_MS_BYTES;
    needed_ms.min(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX)).max(COMMIT_PHASE_MS)
}

fn abort_if_outdated(txn: TxnHandle, error: CoordinatorError) -> CoordinatorError {
    if !matches!(error, CoordinatorError::SchemaChanged) {
        return error;
    }
    let reason = "the schemas or global indexes of a container changed after its writes were validated".to_owned();
    CoordinatorError::TransactionAborted { txn, reason }
}

/// Names are unique across shard keys, so a name that is vacant under one key may be taken under another.
fn check_restrictions(
    writes: &Writes,
    entries: &BTreeMap<DocumentKey, Option<Placement>>,
) -> Result<(), CoordinatorError> {
    for (key, write) in writes {
        if let Some(hash) = write.restricted_to
            && entries.get(key).copied().flatten().is_some_and(|entry| entry.hash != hash)
        {
            let (container, document) = (write.container.to_string(), key.name.to_string());
            return Err(CoordinatorError::DocumentOfOtherKey { container, document });
        }
    }
    Ok(())
}

impl Coordinator {
    /// Commits a transaction. A repeated call gets the first answer.
    #[boxed]
    pub async fn commit(&self, handle: TxnHandle, limit: Duration) -> Result<Committed, CoordinatorError> {
        let guard = self.active_transaction(handle)?.lock().await;
        let buffer = match guard.state() {
            // Cheap, because the changes are shared. The original stays until the commit has begun, because the caller
            // may go away before.
            TransactionState::Open(buffer) => buffer.clone(),
            TransactionState::Ended(Ok(committed)) => return Ok(committed.clone()),
            TransactionState::Ended(Err(CoordinatorError::TransactionUnknown { .. })) => {
                drop(guard);
                return self.outcome_of_lost_commit(handle, limit).await;
            }
            TransactionState::Ended(Err(CoordinatorError::TransactionAborted { reason, .. })) => {
                return Err(CoordinatorError::TransactionAborted { txn: handle, reason: reason.clone() });
            }
            TransactionState::Ended(Err(error)) => return Err(error.clone()),
        };
        self.commit_open(guard, buffer, limit).await
    }

    async fn commit_open(
        &self,
        mut guard: TransactionGuard,
        buffer: Buffer,
        limit: Duration,
    ) -> Result<Committed, CoordinatorError> {
        let transaction = guard.transaction.clone();
        let is_ahead = transaction.read_log.get().is_some_and(|log| log.ahead_of().is_some());
        // With a write id even an empty commit is recorded, or a later attempt could find something to change.
        if buffer.writes.is_empty() && transaction.stamp.get().is_none() && !is_ahead {
            let committed =
                Committed { commit_ts: transaction.read_ts(), documents: 0, shards: Vec::new(), result: Vec::new() };
            guard.end_and_release(Ok(committed.clone())).await;
            return Ok(committed);
        }
        // Rights may have changed since the documents were written.
        self.check_changes(&*buffer.writes).or_else(|error| self.end_if_ahead(&mut guard).and(Err(error)))?;
        if let Err(error @ CoordinatorError::Control { .. }) = self.check_timeline(transaction.read_ts()) {
            guard.end(Err(error.clone()));
            return Err(error);
        }
        let driver = match self.plan_commit(&transaction, &buffer, limit).await {
            Ok(driver) => driver,
            // Nothing has been sent, and the transaction may stay open: the shard map may be there a moment later.
            Err(error) => {
                self.end_if_ahead(&mut guard)?;
                if matches!(
                    error.code(),
                    Code::TxnAborted
                        | Code::UniqueViolation
                        | Code::SchemaViolation
                        | Code::TooLarge
                        | Code::DocumentExists
                ) {
                    guard.end(Err(error.clone()));
                }
                return Err(error);
            }
        };
        self.home_of(&buffer.writes).inspect(|home| _ = transaction.home.set(*home));
        let touched = driver.plan.documents();
        let mut attempt = transaction.attempt.lock().take();
        // The leader turns a chained commit away by itself.
        if let Some(own) = attempt.take_if(|_| driver.chain.is_none()) {
            // Asking first spares the logs a commit that would probably lose. A read is checked without them unless locks precede it.
            let is_at_risk = |(placed, mode): &&(PlacedDocument, Mode)| {
                (buffer.writes.contains_key(&placed.key) || *mode == Mode::Shared && driver.plan.changes.len() > 1)
                    && self.conflicts().is_contended(&placed.key)
                    && own.priority.documents.get(placed) < Some(mode)
            };
            let contended = Vec::from_iter(touched.iter().filter(is_at_risk).cloned());
            attempt =
                Some(Box::pin(self.reserve_at_once(&mut guard, own, &contended, &touched, driver.deadline)).await?);
        }
        let scanned = match &attempt {
            Some(own) if own.priority.reservation.claim.attempt >= CONTAINER_RETRIES_MIN => {
                driver.plan.scanned_containers(&driver.footprint.reads)
            }
            Some(_) | None => Vec::new(),
        };
        // An anchor that commits without preparing releases its reservations itself.
        let released = driver.lets_anchor_commit_last().then_some(driver.plan.anchor);
        transaction.committing.store(true, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        let (documents, shards) = (driver.plan.writes.len() as u64, driver.plan.changes.keys().copied().collect());
        let has_documents = |changes: &&Vec<ShardChange>| !changes.iter().all(ShardChange::is_directory_entry);
        let document_shards = driver.plan.changes.values().filter(has_documents).count() as u64;
        let (this, findings) = (self.clone(), driver.findings.clone());
        let answer = move |result: Result<Timestamp, CoordinatorError>| {
            if let Err(error) = &result {
                this.record_failure(&transaction, attempt.as_ref(), error, &touched, &scanned);
            } else if let Some((attempt, shard)) = attempt.as_mut().zip(released) {
                attempt.releases.remove(&shard);
            }
            let result = result.map_err(|error| abort_if_outdated(transaction.handle, error));
            let documents = findings.replayed_documents.lock().unwrap_or(documents);
            if result.is_ok() && documents > 0 {
                this.shape_statistics().record_commit(&transaction.calls_by_shape.lock(), document_shards);
            }
            let result = result.map(|commit_ts| Committed { commit_ts, documents, shards, result: Vec::new() });
            guard.end(result.clone());
            transaction.committing.store(false, Ordering::Relaxed);
            drop(guard);
            // Fails if the client has gone. The client can commit again, or ask for the outcome.
            drop(sender.send((result, attempt)));
        };
        // The driver releases the locks after it has answered, and a stopping node waits for that.
        let unfinished = self.transactions().delay_shutdown();
        tokio::spawn(driver.run(answer).map(move |()| drop(unfinished)));
        let (result, attempt) = receiver.await.map_err(|_| CoordinatorError::Internal {
            what: "committing",
            reason: "the commit ended without a response".into(),
        })?;
        if let Some(attempt) = attempt {
            attempt.release().await;
        }
        result
    }

    /// Ends a transaction that has read ahead with a conflict, because its failure may be an effect of that.
    fn end_if_ahead(&self, guard: &mut TransactionGuard) -> Result<(), CoordinatorError> {
        self.check_snapshot_reads_of(&guard.transaction).inspect_err(|conflict| guard.end(Err(conflict.clone())))
    }

    /// Works out what each shard has to change and to check.
    pub(super) async fn plan_commit(
        &self,
        transaction: &Arc<ActiveTransaction>,
        buffer: &Buffer,
        limit: Duration,
    ) -> Result<CommitDriver, CoordinatorError> {
        let begun = Instant::now();
        let phase_ms = commit_phase_ms(buffer.writes.len(), buffer.bytes(), limit);
        let deadline = begun + limit.min(Duration::from_millis(phase_ms));
        let start_ts = transaction.read_ts();
        let is_ahead = || transaction.read_log.get().is_some_and(|log| log.ahead_of().is_some());
        let reader = self.reading_for(Some(transaction));
        let validated = match (buffer.writes.is_empty() && !is_ahead(), transaction.validates_reads()) {
            // Without writes, the transaction takes effect at its snapshot.
            (true, _) => Reads::default(),
            (false, true) => buffer.reads.clone(),
            (false, false) => buffer.locked.clone(),
        };
        let only_read = validated.documents.keys().filter(|key| !buffer.writes.contains_key(key));
        let documents = buffer.writes.keys().chain(only_read);
        let entries = reader.directory_entries(documents, start_ts, deadline).await?;
        check_restrictions(&buffer.writes, &entries)?;
        let values = Box::pin(self.value_changes(buffer.writes.iter().collect(), start_ts, deadline)).await;
        let value_entries = values.and_then(ValueChanges::unless_violated);
        let value_entries = value_entries.map_err(|error| abort_if_outdated(transaction.handle, error))?;
        let asked = Instant::now();
        let admitted = self.entry_admission().admit(value_entries.len(), begun + limit).await?;
        let phase_ms = commit_phase_ms(buffer.writes.len() + value_entries.len(), buffer.bytes(), limit);
        let deadline = begun + limit.min(Duration::from_millis(phase_ms) + asked.elapsed());
        let commit_stamp = transaction.stamp.get().copied();
        // The anchor's documents are never locked, so they are free soonest.
        let contended = buffer
            .writes
            .keys()
            .filter_map(|key| Some((self.conflicts().last_lost(key)?, key)))
            .max()
            .map(|(_, key)| key);
        let mut footprint = Footprint {
            start_ts,
            writes: buffer.writes.clone(),
            first_written: contended.or(buffer.first_written.as_ref()).cloned(),
            anchor_hash: None,
            entries,
            reads: validated,
            value_entries,
            admitted: admitted.into(),
        };
        let open_ms = u64::try_from(transaction.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        // This node's clock and the oracle drift apart, and the time of the oracle may have jumped.
        let now = match open_ms < LOCAL_CLOCK_MS_MAX {
            true => start_ts.plus_ms(open_ms),
            false => self.now(limit).await?,
        };
        let mut chain = Box::pin(reader.chain_of(transaction, &footprint, buffer.bytes(), deadline)).await?;
        footprint.anchor_hash = chain.as_ref().map(|chain| chain.hash);
        if let Some(stamp) = transaction.placed_stamp() {
            // A bulk update keeps its progress for longer than a delegation lasts.
            let may_delegate = chain.is_none() && !buffer.writes.is_empty() && !stamp.0.session.is_bulk_update();
            let natural = may_delegate.then(|| self.place(&footprint)).transpose()?;
            let wanted = natural
                .filter(|plan| plan.changes.len() == 1 || plan.reads.is_empty() && contended.is_some())
                .map(|plan| plan.anchor)
                .or(chain.as_ref().map(|chain| chain.shard));
            let hash = Box::pin(self.anchor_hash(transaction, stamp, wanted, now, deadline)).await;
            let aborted = |error: CoordinatorError| CoordinatorError::TransactionAborted {
                txn: transaction.handle,
                reason: error.to_string(),
            };
            footprint.anchor_hash = Some(hash.map_err(aborted)?);
        }
        let plan = self.plan(&footprint, deadline).await?;
        // An earlier attempt may have delegated the write id elsewhere, or the shard may have been split.
        chain.take_if(|chain| chain.shard != plan.anchor);
        if chain.is_none() && is_ahead() {
            let reason = "it has read undecided changes, and needs more than their shard".to_owned();
            return Err(CoordinatorError::TransactionAborted { txn: transaction.handle, reason });
        }
        Ok(CommitDriver {
            chain,
            coordinator: self.clone(),
            txn: TxnId { anchor: plan.anchor, start_ts },
            footprint: Arc::new(footprint),
            plan,
            phase_ms,
            expires: now.plus_ms(phase_ms),
            deadline,
            stamp: None,
            commit_stamp,
            result: std::mem::take(&mut *transaction.result.lock()),
            findings: Arc::default(),
            claim: match &*transaction.attempt.lock() {
                Some(attempt) => Some(attempt.priority.reservation.claim),
                None => transaction.is_exempt.load(Ordering::Relaxed).then_some(Claim::EXEMPT),
            },
        })
    }

    /// The directory entries of documents at a timestamp. Has no key for a document whose container has no directory.
    async fn directory_entries<'a>(
        &self,
        documents: impl Iterator<Item = &'a DocumentKey>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<BTreeMap<DocumentKey, Option<Placement>>, CoordinatorError> {
        let map = self.router().map()?;
        let keyed = documents.filter_map(|key| {
            // A container that was dropped meanwhile is not in the map. The shards refuse writes for it.
            let is_keyed = |container: &&MapContainer| container.id == key.container && container.is_keyed();
            Some((key.clone(), map.containers.iter().find(is_keyed)?.clone()))
        });
        let keyed: Vec<_> = keyed.collect();
        futures::stream::iter(keyed)
            .map(|(key, container)| async move {
                let document = DocumentRef { container: &container, name: &key.name };
                let (entry, _) = self.directory_entry(document, Read::At(at), deadline).await?;
                Ok::<_, CoordinatorError>((key, entry))
            })
            .buffer_unordered(FAN_OUT_MAX)
            .try_collect()
            .await
    }

    /// Commits changes of value directories alone.
    pub(crate) async fn commit_entries(
        &self,
        start_ts: Timestamp,
        value_entries: Vec<EntryChange>,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        if !value_entries.is_empty() {
            self.commit_with_directories(start_ts, &Arc::default(), &[], value_entries, None, deadline).await?;
        }
        Ok(())
    }

    /// Commits a write that may change directories. `entries` has each document of `writes` with its placement at `start_ts`. The commit goes on if the caller goes away. If an earlier
    /// attempt was answered, returns that answer, which covers only the first document.
    ///
    /// Errors: [`CoordinatorError::TransactionConflict`], [`CoordinatorError::TransactionAborted`] and others, after which nothing has happened;
    /// [`CoordinatorError::WriteInDoubt`] if the write may still be carried out.
    pub(crate) async fn commit_with_directories(
        &self,
        start_ts: Timestamp,
        writes: &Arc<Writes>,
        entries: &[(DocumentKey, Option<Placement>)],
        value_entries: Vec<EntryChange>,
        stamp: Option<SessionStamp>,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let map = self.router().map()?;
        // The shards refuse the writes of a container that is no longer in the map.
        let is_by_name =
            |key: &DocumentKey| map.containers.iter().any(|one| one.id == key.container && !one.is_keyed());
        let changes = value_entries.len();
        let admitted = self.entry_admission().admit(changes, deadline).await?;
        let limit = deadline.saturating_duration_since(Instant::now());
        let (phase_ms, begun) = if changes < LARGE_STEP_DOCUMENTS_MIN {
            (COMMIT_PHASE_MS, start_ts)
        } else {
            // Finding so many entries has taken a while, which must not come out of the time for the commit.
            (commit_phase_ms(writes.len() + changes, 0, limit), self.now(limit).await?)
        };
        let footprint = Footprint {
            start_ts,
            writes: writes.clone(),
            first_written: entries.first().map(|(key, _)| key.clone()),
            anchor_hash: None,
            entries: entries.iter().filter(|(key, _)| !is_by_name(key)).cloned().collect(),
            reads: Reads::default(),
            value_entries,
            admitted: admitted.into(),
        };
        let plan = self.plan(&footprint, deadline).await?;
        let anchor = plan.anchor;
        let findings = Arc::new(Findings::default());
        let driver = CommitDriver {
            chain: None,
            coordinator: self.clone(),
            txn: TxnId { anchor, start_ts },
            footprint: Arc::new(footprint),
            plan,
            phase_ms,
            expires: begun.plus_ms(phase_ms),
            deadline: deadline.min(Instant::now() + Duration::from_millis(phase_ms)),
            stamp,
            commit_stamp: None,
            result: Vec::new(),
            findings: findings.clone(),
            claim: Some(Claim::EXEMPT),
        };
        let (sender, receiver) = oneshot::channel();
        // Fails if the caller has gone. The client can repeat the write with the same stamp.
        tokio::spawn(driver.run(move |result| drop(sender.send(result))));
        let error = match receiver.await {
            Ok(Ok(commit_ts)) => {
                let written = entries.iter().map(|(_, entry)| Written {
                    existed: entry.is_some(),
                    created_ts: entry.map_or(commit_ts, |entry| entry.created_ts),
                });
                return Ok(Outcome::Written { commit_ts, changes: written.collect() });
            }
            Ok(Err(error)) => error,
            Err(_) => {
                let tried = "the commit ended without a response".to_owned();
                return Err(CoordinatorError::WriteInDoubt { shard: anchor, tried });
            }
        };
        if let Some(answer) = findings.earlier_answer.lock().take() {
            return Ok(answer);
        }
        Err(match error {
            CoordinatorError::TransactionAborted { .. } => match findings.failure.lock().take() {
                // The shard would name the time that was left for its step.
                Some(CoordinatorError::Deadline { .. }) => {
                    CoordinatorError::Deadline { limit: limit.min(Duration::from_millis(phase_ms)) }
                }
                failure => failure.unwrap_or(error),
            },
            CoordinatorError::TransactionUnknown { reason, .. } => {
                CoordinatorError::WriteInDoubt { shard: anchor, tried: reason }
            }
            error => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_commit_gets_more_time_within_the_limit_of_its_caller() {
        for (documents, bytes, limit_s, expected_ms) in [
            (1, 1_000, 30, COMMIT_PHASE_MS),
            (10_000, 0, 30, COMMIT_PHASE_MS + 5_000),
            (1, 64 << 20, 30, COMMIT_PHASE_MS + 16_384),
            (100_000, 0, 30, 30_000),
            (100_000, 0, 1, COMMIT_PHASE_MS),
        ] {
            assert_eq!(commit_phase_ms(documents, bytes, Duration::from_secs(limit_s)), expected_ms, "{documents}");
        }
    }
}
