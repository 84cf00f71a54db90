//! Queues transactions for contended documents.
//!
//! ```text
//!  first attempt   snapshot ─► work ─► conflict
//!  retry           wait for the contended documents ─► snapshot ─► work ─► commit ─► release
//! ```
//!
//! A transaction that has its snapshot never waits, because whoever it waited for would change the document.

use crate::change::DocumentKey;
use crate::coordinator::Coordinator;
use crate::limits::{FAN_OUT_MAX, RELEASE_WAIT_MS_MAX, RETRY_PREFETCHES_MAX};
use crate::transactions::active::{ActiveTransaction, TransactionGuard};
use crate::transactions::attempt::{Attempt, Mode, NextAttempt, PlacedDocument, Priority};
use futures::{FutureExt, StreamExt};
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::limits::CONTAINER_WAIT_MS_MAX;
use phoenixmldb_shard::txn::reservation::ReservationCommand;
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_types::{ContainerId, DocumentName, Feature, ShardId, Timestamp, TxnHandle};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Those of some containers in which the caller may delay other writers.
    pub(super) fn writable(&self, mut containers: BTreeSet<ContainerId>) -> BTreeSet<ContainerId> {
        let may = |name: &str, needed: Permission| {
            matches!(self.call().caller.check_container(name, Permissions::of(&[needed])), Ok(true))
        };
        containers.retain(|id| {
            [Permission::Put, Permission::Delete].into_iter().any(|needed| may(&self.container_name(*id), needed))
        });
        containers
    }

    async fn ask_for_reservation(
        &self,
        shard: ShardId,
        request: ReservationCommand,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        self.send_as_read(shard, &ShardCommand::Reservation(request), deadline).await
    }

    /// Reserves sorted documents. A request that may wait goes to one shard after the other, which rules out deadlocks. A shard that does
    /// not answer is left to the commit, which validates anyway.
    async fn reserve(
        &self,
        attempt: &mut Attempt,
        documents: &[(PlacedDocument, Mode)],
        snapshot: Option<Timestamp>,
        deadline: Instant,
    ) -> Option<Refusal> {
        let reservation = attempt.priority.reservation;
        let may_share = self.require(Feature::ChainedCommits).is_ok();
        let mut requests = Vec::new();
        for on_shard in documents.chunk_by(|one, other| one.0.shard == other.0.shard) {
            let shard = on_shard[0].0.shard;
            let this = self.clone();
            let release = async move {
                let deadline = Instant::now() + Duration::from_millis(RELEASE_WAIT_MS_MAX);
                drop(this.ask_for_reservation(shard, ReservationCommand::Release(reservation.claim), deadline).await);
            };
            attempt.releases.insert(shard, release.boxed());
            let (mut documents, mut shared) = (Vec::new(), Vec::new());
            for (PlacedDocument { key, .. }, mode) in on_shard {
                let list = if may_share && *mode == Mode::Shared { &mut shared } else { &mut documents };
                list.push((key.container, key.name.clone()));
            }
            let request = ReservationCommand::Reserve { reservation, documents, shared, snapshot };
            requests.push(self.ask_for_reservation(shard, request, deadline).map(move |answer| (shard, answer)));
        }
        let at_once = if snapshot.is_some() { FAN_OUT_MAX } else { 1 };
        let mut first = None;
        for (shard, answer) in futures::stream::iter(requests).buffered(at_once).collect::<Vec<_>>().await {
            if let Ok(Outcome::Refused(refusal)) = answer {
                // A refusal releases the shard.
                attempt.releases.remove(&shard);
                first.get_or_insert(refusal);
            }
        }
        first
    }

    /// What a failed attempt of the same caller has left on this node.
    pub(super) fn next_attempt(&self, failed: TxnHandle) -> Option<NextAttempt> {
        self.conflicts().retry(failed).filter(|next| self.call().caller.owns(next.owner.as_deref()))
    }

    /// Waits for the documents that a failed attempt has lost.
    pub(super) async fn queue(&self, priority: Priority, deadline: Instant) -> Attempt {
        let mut attempt = Attempt::new(priority);
        let writable = self.writable(attempt.priority.documents.keys().map(|placed| placed.key.container).collect());
        attempt.priority.documents.retain(|placed, _| writable.contains(&placed.key.container));
        let documents = Vec::from_iter(attempt.priority.documents.clone());
        self.reserve(&mut attempt, &documents, None, deadline).await;
        attempt
    }

    /// Reserves sorted documents for an open transaction, which has `touched` some others. Error: one of them is taken or has
    /// changed, and the transaction has ended.
    pub(crate) async fn reserve_at_once(
        &self,
        guard: &mut TransactionGuard,
        mut attempt: Attempt,
        documents: &[(PlacedDocument, Mode)],
        touched: &[(PlacedDocument, Mode)],
        deadline: Instant,
    ) -> Result<Attempt, CoordinatorError> {
        let transaction = guard.transaction.clone();
        attempt.priority.add(documents.iter().cloned());
        let refusal = self.reserve(&mut attempt, documents, Some(transaction.read_ts()), deadline).await;
        let Some(conflict) = refusal.and_then(|refusal| self.conflict_of(&refusal)) else { return Ok(attempt) };
        self.record_failure(&transaction, Some(&attempt), &conflict, &[documents, touched].concat(), &[]);
        guard.end(Err(conflict.clone()));
        attempt.release().await;
        Err(conflict)
    }

    /// The client's error for a refusal that another writer has caused.
    pub(crate) fn conflict_of(&self, refusal: &Refusal) -> Option<CoordinatorError> {
        let conflict = |container: &ContainerId, name: &DocumentName, winner: Option<TxnHandle>, version: u64| {
            // What a query has read conflicts with hidden documents too.
            let map = self.router().map().ok();
            if map.iter().flat_map(|map| &map.containers).any(|it| it.id == container.base() && self.lacks_labels(it)) {
                let (container, document) = (self.container_name(*container), "(a document)".to_owned());
                return CoordinatorError::TransactionConflict { container, document, winner: None, version: 0 };
            }
            CoordinatorError::TransactionConflict {
                container: self.container_name(*container),
                document: if container.holds_values() {
                    self.describe_entry(*container, name)
                } else {
                    name.to_string()
                },
                winner,
                version,
            }
        };
        if let Refusal::Locked { container, name, holder } = refusal {
            return Some(conflict(container, name, Some(holder.handle()).filter(|it| it.0 != Timestamp::ZERO), 0));
        }
        let Refusal::Conflict { container, name, version, writer } = refusal else { return None };
        let winner = (writer != version && *writer != Timestamp::ZERO).then_some(TxnHandle(*writer));
        Some(conflict(container, name, winner, version.0))
    }

    /// If a transaction has failed by a conflict, records that for the statistics and for its retry. If it has lost to a
    /// document that only a query would find, the retry reserves those of the `scanned` keys that stand for its container.
    pub(crate) fn record_failure(
        &self,
        transaction: &ActiveTransaction,
        attempt: Option<&Attempt>,
        error: &CoordinatorError,
        touched: &[(PlacedDocument, Mode)],
        scanned: &[PlacedDocument],
    ) {
        let CoordinatorError::TransactionConflict { container, document, .. } = error else { return };
        self.shape_statistics().record_lost_calls(&transaction.calls_by_shape.lock());
        self.shape_statistics().record_contention(container, document);
        let is_lost =
            |key: &DocumentKey| key.name.as_str() == document && self.container_name(key.container) == *container;
        let documents = || touched.iter().map(|(placed, _)| placed);
        documents()
            .filter(|placed| is_lost(&placed.key))
            .for_each(|placed| self.conflicts().record_document(&placed.key));
        let mut priority =
            attempt.map_or_else(|| Priority::of_first(transaction.handle), |attempt| attempt.priority.clone());
        priority.add(touched.iter().filter(|(placed, _)| self.conflicts().is_contended(&placed.key)).cloned());
        let took = transaction.begun.elapsed();
        if took < Duration::from_millis(CONTAINER_WAIT_MS_MAX) && !documents().any(|placed| is_lost(&placed.key)) {
            let is_of_container = |placed: &&PlacedDocument| self.container_name(placed.key.container) == *container;
            priority.add(scanned.iter().filter(is_of_container).map(|placed| (placed.clone(), Mode::Exclusive)));
        }
        let priority = priority.next(took, touched.iter().cloned());
        let is_document = |placed: &&PlacedDocument| !placed.key.container.is_directory();
        let mut shards = documents().filter(is_document).chain(priority.documents.keys()).map(|placed| placed.shard);
        let shard = shards.next().filter(|first| shards.all(|other| other == *first));
        let expected = documents().filter(is_document).take(RETRY_PREFETCHES_MAX).cloned().collect();
        let next = NextAttempt { owner: transaction.owner.clone(), priority, shard, expected };
        self.conflicts().record_retry(transaction.handle, next);
    }
}
