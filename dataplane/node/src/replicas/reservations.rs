//! Lets writers wait for the [reservations](phoenixmldb_shard::txn::reservation) of a shard.

use parking_lot::Mutex;
use phoenixmldb_shard::limits::{CONTAINER_WAIT_MS_MAX, RESERVATION_MS_MAX};
use phoenixmldb_shard::txn::reservation::{Claim, DocumentId, Mode, Reservation, ReservationTable, Taken};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

#[derive(Default)]
pub(crate) struct Reservations {
    table: Mutex<ReservationTable>,
    changed: Notify,
    epoch: OnceLock<Instant>,
}

/// A place in the queue of a document, which is given up even if the request is canceled.
pub(crate) struct Waiter<'a> {
    reservations: &'a Reservations,
    document: DocumentId,
    claim: Claim,
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.reservations.table.lock().leave(&self.document, self.claim);
        self.reservations.changed.notify_waiters();
    }
}

/// The reservations of a write outside of transactions. Drop it once the write has its latches.
pub(crate) struct WriteTurn<'a> {
    reservations: &'a Reservations,
    claim: Claim,
}

impl Drop for WriteTurn<'_> {
    fn drop(&mut self) {
        self.reservations.release(self.claim);
    }
}

impl Reservations {
    fn now_ms(&self) -> u64 {
        self.epoch.get_or_init(Instant::now).elapsed().as_millis() as u64
    }

    pub(crate) fn try_acquire(&self, document: &DocumentId, wanted: Reservation, mode: Mode) -> Result<(), Taken> {
        self.table.lock().acquire(document, wanted, mode, self.now_ms())
    }

    /// Waits behind the holder and all older claims. Cancel safe.
    pub(crate) async fn acquire(&self, document: &DocumentId, wanted: Reservation, mode: Mode) {
        let mut waiter = None;
        loop {
            let changed = self.changed.notified();
            let Err(Taken { expires_ms, .. }) = self.try_acquire(document, wanted, mode) else { return };
            match mode {
                Mode::Shared => self.table.lock().enqueue_reader(document, wanted),
                Mode::Exclusive => self.table.lock().enqueue(document, wanted.claim),
            }
            waiter.get_or_insert_with(|| Waiter {
                reservations: self,
                document: document.clone(),
                claim: wanted.claim,
            });
            let wait_ms = expires_ms.map_or(RESERVATION_MS_MAX, |expires_ms| expires_ms.saturating_sub(self.now_ms()));
            drop(timeout(Duration::from_millis(wait_ms), changed).await);
        }
    }

    pub(crate) fn release(&self, claim: Claim) {
        if self.table.lock().release(claim, self.now_ms()) {
            self.changed.notify_waiters();
        }
    }

    /// The first document for which a commit has to yield, and to whom.
    pub(crate) fn rival<'d>(&self, documents: &'d [DocumentId], own: Option<Claim>) -> Option<(&'d DocumentId, Claim)> {
        let table = self.table.lock();
        let now_ms = self.now_ms();
        documents.iter().find_map(|document| Some((document, table.rival(document, own, now_ms)?)))
    }

    /// Waits briefly for the transaction that has reserved a container of these sorted documents. The next one cannot reserve it
    /// until the result is dropped, so drop it once the write has its latches. Cancel safe.
    pub(crate) async fn wait_for_container(&self, documents: &[DocumentId], own: Option<Claim>) -> Option<Waiter<'_>> {
        let (waiter, taken) = {
            let mut table = self.table.lock();
            let (document, taken) = table.container_holder(documents, own, self.now_ms())?;
            let claim = table.first_claim();
            table.enqueue(&document, claim);
            (Waiter { reservations: self, document, claim }, taken)
        };
        let released = async {
            loop {
                let changed = self.changed.notified();
                let holder = self.table.lock().container_holder(documents, own, self.now_ms());
                if holder.is_none_or(|(_, now)| now.by != taken.by) {
                    return;
                }
                changed.await;
            }
        };
        let left_ms = taken.expires_ms.map_or(0, |expires_ms| expires_ms.saturating_sub(self.now_ms()));
        drop(Box::pin(timeout(Duration::from_millis(left_ms.min(CONTAINER_WAIT_MS_MAX)), released)).await);
        Some(waiter)
    }

    /// Waits behind the transactions that want one of these sorted documents, but no longer than one of them may take.
    pub(crate) async fn turn_of_write(&self, documents: &[DocumentId]) -> Option<WriteTurn<'_>> {
        let claim = self.table.lock().claim_for_write(documents, self.now_ms())?;
        let turn = WriteTurn { reservations: self, claim };
        let all = async {
            for document in documents {
                if !self.table.lock().is_wanted(document) {
                    continue;
                }
                self.acquire(
                    document,
                    Reservation { claim, hold_ms: RESERVATION_MS_MAX, is_firm: false },
                    Mode::Exclusive,
                )
                .await;
            }
        };
        drop(Box::pin(timeout(Duration::from_millis(RESERVATION_MS_MAX), all)).await);
        Some(turn)
    }
}
