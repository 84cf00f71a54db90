//! One attempt at a transaction that may be retried, and what it leaves to the next one.

use crate::change::DocumentKey;
use crate::limits::{
    CONTENDED_MS, CONTENTION_BYTES_MAX, CONTENTION_ENTRY_BYTES, FIRM_ATTEMPTS_MIN, RESERVATION_MS_MIN,
    RETRY_DOCUMENTS_MAX,
};
use futures::future::BoxFuture;
use phoenixmldb_memory::cache::Cache;
pub(crate) use phoenixmldb_shard::txn::reservation::Mode;
use phoenixmldb_shard::txn::reservation::{Claim, Reservation};
use phoenixmldb_types::{ShardId, TxnHandle};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// What the client does about conflicts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retry {
    /// Its next attempt, if any, will not name this one.
    Unannounced,
    /// This is its first attempt, which the next one will name.
    Announced,
    /// This attempt follows one that has lost a conflict.
    Of(TxnHandle),
}

/// Sorted in the order in which documents are reserved.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct PlacedDocument {
    pub(crate) shard: ShardId,
    pub(crate) key: DocumentKey,
}

/// The place of an attempt in the queues, and the documents that it reserves.
#[derive(Clone, Debug)]
pub(crate) struct Priority {
    pub(crate) reservation: Reservation,
    pub(crate) documents: BTreeMap<PlacedDocument, Mode>,
}

impl Priority {
    pub(crate) const fn of_first(handle: TxnHandle) -> Self {
        let claim = Claim { age: handle.0, attempt: 0 };
        Self {
            reservation: Reservation { claim, hold_ms: RESERVATION_MS_MIN, is_firm: false },
            documents: BTreeMap::new(),
        }
    }

    /// A document that any attempt has written stays exclusive.
    pub(crate) fn add(&mut self, documents: impl IntoIterator<Item = (PlacedDocument, Mode)>) {
        for (document, mode) in documents {
            let known = self.documents.entry(document).or_insert(mode);
            *known = mode.max(*known);
        }
    }

    /// That of the next attempt, after one that has run for `took`, and has `touched` these documents.
    pub(crate) fn next(mut self, took: Duration, touched: impl IntoIterator<Item = (PlacedDocument, Mode)>) -> Self {
        let Reservation { claim, hold_ms, is_firm } = &mut self.reservation;
        claim.attempt += 1;
        *hold_ms = (*hold_ms).max(2 * took.as_millis() as u64);
        if claim.attempt >= FIRM_ATTEMPTS_MIN {
            *is_firm = true;
            self.add(touched.into_iter().take(RETRY_DOCUMENTS_MAX.saturating_sub(self.documents.len())));
        }
        self
    }
}

/// What a failed attempt leaves to its retry.
#[derive(Clone, Debug)]
pub(crate) struct NextAttempt {
    pub(crate) owner: Option<String>,
    pub(crate) priority: Priority,
    /// Set if all documents of the failed attempt were on one shard.
    pub(crate) shard: Option<ShardId>,
    /// Some of those documents, which the retry will probably read again.
    pub(crate) expected: Vec<PlacedDocument>,
}

/// Dropping it releases its reservations in the background.
pub(crate) struct Attempt {
    pub(crate) priority: Priority,
    /// For each shard that may have reservations, the unsent request that releases them.
    pub(crate) releases: BTreeMap<ShardId, BoxFuture<'static, ()>>,
}

impl Attempt {
    pub(crate) const fn new(priority: Priority) -> Self {
        Self { priority, releases: BTreeMap::new() }
    }

    /// Waits for the release, so that the client's next transaction does not meet these reservations. Cancel safe.
    pub(crate) async fn release(mut self) {
        if !self.releases.is_empty() {
            drop(tokio::spawn(self.take_releases()).await);
        }
    }

    fn take_releases(&mut self) -> impl Future<Output = Vec<()>> + use<> {
        futures::future::join_all(std::mem::take(&mut self.releases).into_values())
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if !self.releases.is_empty()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(self.take_releases());
        }
    }
}

impl std::fmt::Debug for Attempt {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.priority.fmt(formatter)
    }
}

/// What the transactions of this node have lost lately. Forgetting it costs another attempt.
pub(crate) struct RecentConflicts {
    retries: Cache<TxnHandle, NextAttempt>,
    documents: Cache<DocumentKey, Instant>,
}

impl Default for RecentConflicts {
    fn default() -> Self {
        Self {
            retries: Cache::new("contention", CONTENTION_BYTES_MAX, CONTENTION_ENTRY_BYTES),
            documents: Cache::new("contention", CONTENTION_BYTES_MAX, CONTENTION_ENTRY_BYTES),
        }
    }
}

impl RecentConflicts {
    pub(crate) fn record_document(&self, key: &DocumentKey) {
        self.documents.insert(key.clone(), Instant::now(), key.name.as_str().len());
    }

    /// When a transaction last lost the document, if that was recently.
    pub(crate) fn last_lost(&self, key: &DocumentKey) -> Option<Instant> {
        self.documents.get(key).filter(|lost| lost.elapsed() < Duration::from_millis(CONTENDED_MS))
    }

    pub(crate) fn is_contended(&self, key: &DocumentKey) -> bool {
        self.last_lost(key).is_some()
    }

    pub(crate) fn record_retry(&self, failed: TxnHandle, next: NextAttempt) {
        let bytes = next
            .priority
            .documents
            .keys()
            .chain(&next.expected)
            .map(|placed| size_of::<PlacedDocument>() + placed.key.name.as_str().len())
            .sum();
        self.retries.insert(failed, next, bytes);
    }

    pub(crate) fn retry(&self, failed: TxnHandle) -> Option<NextAttempt> {
        self.retries.peek(&failed)
    }

    pub(crate) fn forget_retry(&self, failed: TxnHandle) {
        self.retries.remove(&failed);
    }
}
