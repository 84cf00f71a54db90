//! Writes of one shard that are not decided yet, and latches on its documents. In memory, on the leader.
//!
//! A write registers before it asks for its timestamp. A reader that got its own timestamp afterwards waits until every
//! registered write either has a larger timestamp or is decided. After that no write can commit at or below the
//! reader's timestamp. A read by name waits only for the writes to its document.

use super::proposals::Proposals;
use super::reservations::Reservations;
use futures::FutureExt;
use futures::future::Either;
use parking_lot::Mutex;
use phoenixmldb_raft::LeaderToken;
use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::limits::HOLD_MS_MAX;
use phoenixmldb_shard::txn::Intent;
use phoenixmldb_shard::txn::reservation::Claim;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, Timestamp, TxnId};
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, OnceCell, OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock, RwLockWriteGuard};

/// Chained commits share the latch of a document, and any other write has it alone. It is granted in the order of arrival.
type LatchLock = Arc<RwLock<()>>;

type LatchGuard = Either<OwnedRwLockWriteGuard<()>, OwnedRwLockReadGuard<()>>;

/// A document that is being written.
#[derive(Default)]
struct LatchedDocument {
    lock: LatchLock,
    /// The number of the last write to it that has registered, apart from chained commits.
    write: Option<u64>,
}

/// The writes of one shard.
#[derive(Default)]
pub(crate) struct InFlight {
    writes: Mutex<Writes>,
    changed: Notify,
    latches: Mutex<HashMap<(ContainerId, DocumentName), LatchedDocument>>,
    waiting_for_latch: AtomicU64,
    /// A split locks this for writing while it waits for the unfinished transactions.
    admission: RwLock<()>,
    pub(crate) reservations: Reservations,
    pub(crate) proposals: Proposals,
    /// Notified when this leader has resolved the locks of a transaction.
    pub(crate) resolved: Notify,
    /// The commits that wait for their confirmation, by timestamp.
    unconfirmed: Mutex<BTreeMap<Timestamp, HeldCommit>>,
    resolutions: Mutex<BTreeMap<TxnId, Weak<OnceCell<bool>>>>,
}

#[derive(Default)]
struct Writes {
    next: u64,
    /// Undecided writes by number; `None` until the write has its timestamp.
    open: BTreeMap<u64, Option<Timestamp>>,
    /// The start timestamps of the transactions that some of these writes commit.
    commits: BTreeMap<u64, Timestamp>,
    /// Those of these writes that are held, or have been until their confirmation.
    held: BTreeMap<u64, Arc<HeldWrite>>,
}

impl Writes {
    /// Whether one of these writes is undecided, and has either no timestamp or one up to `at`.
    fn may_commit_until(&self, numbers: &[u64], at: Timestamp) -> bool {
        numbers.iter().filter_map(|number| self.open.get(number)).any(|ts| ts.is_none_or(|ts| ts <= at))
    }
}

/// A commit that has its latches and its timestamp, and waits for its confirmation.
pub(crate) struct HeldCommit {
    /// A leader of another term may have served reads above the timestamp.
    pub(crate) token: LeaderToken,
    pub(crate) verb: &'static str,
    pub(crate) entry: Entry,
    pub(crate) latches: Vec<Latch>,
    pub(crate) ticket: Ticket,
    pub(crate) claim: Option<Claim>,
}

/// What a held commit will change, so that the validation of another one need not wait to find out.
pub(crate) struct HeldWrite {
    pub(crate) start_ts: Timestamp,
    pub(crate) commit_ts: Timestamp,
    pub(crate) intents: Vec<Intent>,
}

/// A registered write. Drop it when the write is decided.
pub(crate) struct Ticket {
    shard: Arc<InFlight>,
    number: u64,
}

/// The right to write one document. Dropping it lets the next write go on.
pub(crate) struct Latch {
    shard: Arc<InFlight>,
    key: (ContainerId, DocumentName),
    guard: Option<LatchGuard>,
    /// Another write held the latch when this one asked for it.
    pub(crate) was_contended: bool,
}

impl InFlight {
    /// Writes that wait for a latch, and undecided writes.
    #[must_use]
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.waiting_for_latch.load(Ordering::Relaxed), self.writes.lock().open.len() as u64)
    }

    /// The result of resolving the locks of a committed transaction, shared by the requests that are waiting for it.
    pub(crate) fn resolution(&self, txn: TxnId) -> Arc<OnceCell<bool>> {
        let mut resolutions = self.resolutions.lock();
        resolutions.retain(|_, shared| shared.strong_count() > 0);
        let shared = resolutions.get(&txn).and_then(Weak::upgrade).unwrap_or_default();
        resolutions.insert(txn, Arc::downgrade(&shared));
        shared
    }

    /// Holds back the steps that would leave another transaction unfinished, until the guard is dropped.
    pub(crate) async fn hold_transactions(&self) -> RwLockWriteGuard<'_, ()> {
        self.admission.write().await
    }

    /// Waits while such steps are held back. Cancel safe.
    pub(crate) async fn admit_transaction(&self) {
        if self.admission.try_read().is_err() {
            drop(self.admission.read().await);
        }
    }

    /// Registers a write to the documents of `latches`. Call it before asking for the write's timestamp.
    #[must_use]
    pub(crate) fn register(self: &Arc<Self>, latches: &[Latch]) -> Ticket {
        let number = {
            let mut writes = self.writes.lock();
            let number = writes.next;
            writes.next += 1;
            writes.open.insert(number, None);
            number
        };
        let mut documents = self.latches.lock();
        for latch in latches {
            if let Some(document) = documents.get_mut(&latch.key) {
                document.write = Some(number);
            }
        }
        Ticket { shard: self.clone(), number }
    }

    /// The numbers of the writes to these documents that may be undecided.
    fn writes_to(&self, container: ContainerId, names: &[DocumentName]) -> Vec<u64> {
        let documents = || names.iter().map(|name| (container, name.clone()));
        let mut numbers = Vec::new();
        let latches = self.latches.lock();
        // Every write in flight has latches.
        if latches.is_empty() {
            return numbers;
        }
        numbers.extend(documents().filter_map(|document| latches.get(&document)?.write));
        drop(latches);
        let proposals = self.proposals.lock();
        for document in documents().take_while(|_| !proposals.is_empty()) {
            numbers.extend(proposals.of(&document).iter().map(|proposal| proposal.write));
        }
        numbers
    }

    /// As [`InFlight::wait_decided`], for the writes to some documents. Later ones get timestamps above every one that was given out
    /// before this call. Cancel safe.
    pub(crate) async fn wait_documents_decided(&self, container: ContainerId, names: &[DocumentName], at: Timestamp) {
        let numbers = self.writes_to(container, names);
        let bug = if at == Timestamp::MAX { Bug::GetPastWrites } else { Bug::ReadPastWrites };
        if !numbers.is_empty() && !planted::on(bug) {
            self.wait_while(|writes| writes.may_commit_until(&numbers, at)).await;
        }
    }

    /// Waits until a new snapshot includes the writes to a document that have arrived so far. Cancel safe.
    pub(crate) async fn wait_timestamped(self: &Arc<Self>, document @ (container, name): &(ContainerId, DocumentName)) {
        let (is_shared, only_write) = match self.latches.lock().get(document) {
            None => return,
            // The table and the holder own the lock, and so would a waiting write.
            Some(latched) => {
                (latched.lock.try_read().is_ok(), latched.write.filter(|_| Arc::strong_count(&latched.lock) == 2))
            }
        };
        if is_shared {
            let numbers = self.writes_to(*container, std::slice::from_ref(name));
            self.wait_while(|writes| writes.may_commit_until(&numbers, Timestamp::ZERO)).await;
        } else if !only_write.is_some_and(|number| matches!(self.writes.lock().open.get(&number), Some(Some(_)))) {
            drop(self.latch(*container, name).await);
        }
    }

    /// Waits until no registered write can commit the transaction that began at `start_ts`. Cancel safe.
    pub(crate) async fn wait_commit_decided(&self, start_ts: Timestamp) {
        let registered = self.writes.lock().next;
        self.wait_while(|writes| writes.commits.range(..registered).any(|(_, start)| *start == start_ts)).await;
    }

    /// Waits until no write can commit at or below `at`. Call it after `at` was given out. Cancel safe.
    pub(crate) async fn wait_decided(&self, at: Timestamp) {
        self.wait_decided_except(|_, _| false, at).await;
    }

    /// As [`InFlight::wait_decided`], for a write that is registered itself. Two such writes never wait for each other,
    /// because each waits for smaller timestamps only.
    pub(crate) async fn wait_others_decided(&self, own: &Ticket, at: Timestamp) {
        self.wait_decided_except(|_, number| number == own.number, at).await;
    }

    /// As [`InFlight::wait_decided`], but does not wait for held writes. Cancel safe.
    pub(crate) async fn wait_unheld_decided(&self, at: Timestamp) {
        self.wait_decided_except(|writes, number| writes.held.contains_key(&number), at).await;
    }

    /// Keeps a commit until it is confirmed or canceled, or its time is up.
    pub(crate) fn keep_held(self: &Arc<Self>, commit_ts: Timestamp, held: HeldCommit) {
        self.unconfirmed.lock().insert(commit_ts, held);
        let shard = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(HOLD_MS_MAX)).await;
            drop(shard.take_held(commit_ts));
        });
    }

    pub(crate) fn take_held(&self, commit_ts: Timestamp) -> Option<HeldCommit> {
        self.unconfirmed.lock().remove(&commit_ts)
    }

    /// The held writes that can commit at or below `at`.
    pub(crate) fn held_until(&self, at: Timestamp) -> Vec<Arc<HeldWrite>> {
        self.writes.lock().held.values().filter(|held| held.commit_ts <= at).cloned().collect()
    }

    /// As [`InFlight::wait_timestamped`], for all documents of a container.
    pub(crate) async fn wait_container_timestamped(self: &Arc<Self>, container: ContainerId) {
        let mut documents = Vec::from_iter(self.latches.lock().keys().filter(|key| key.0 == container).cloned());
        documents.sort();
        for document in &documents {
            self.wait_timestamped(document).await;
        }
    }

    async fn wait_decided_except(&self, is_ignored: impl Fn(&Writes, u64) -> bool, at: Timestamp) {
        // Writes that register from now on get larger timestamps. Waiting for them as well might never end.
        let registered = self.writes.lock().next;
        self.wait_while(|writes| {
            let mut open = writes.open.range(..registered);
            open.any(|(number, ts)| ts.is_none_or(|ts| ts <= at) && !is_ignored(writes, *number))
                && !planted::on(Bug::ReadPastWrites)
        })
        .await;
    }

    async fn wait_while(&self, must_wait: impl Fn(&Writes) -> bool) {
        loop {
            // Created before the check, so that it receives a `notify_waiters` between the check and the wait.
            let changed = self.changed.notified();
            if !must_wait(&self.writes.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// Waits for the right to write these documents, which are sorted: all writers latch in the same order, so that they
    /// cannot deadlock. Cancel safe.
    pub(crate) async fn latch_all(self: &Arc<Self>, documents: &[(ContainerId, DocumentName)]) -> Vec<Latch> {
        let mut latches = Vec::with_capacity(documents.len());
        for (container, name) in documents {
            latches.push(self.latch(*container, name).await);
        }
        latches
    }

    /// As [`Self::latch_all`], for a chained commit.
    pub(crate) async fn share_latches(self: &Arc<Self>, documents: &[(ContainerId, DocumentName)]) -> Vec<Latch> {
        let mut latches = Vec::with_capacity(documents.len());
        for document in documents {
            latches.push(self.acquire(document.clone(), |lock| lock.read_owned().map(Either::Right)).await);
        }
        latches
    }

    /// Waits for the right to write a document. Cancel safe.
    pub(crate) async fn latch(self: &Arc<Self>, container: ContainerId, name: &DocumentName) -> Latch {
        self.acquire((container, name.clone()), |lock| lock.write_owned().map(Either::Left)).await
    }

    async fn acquire<F: Future<Output = LatchGuard>>(
        self: &Arc<Self>,
        key: (ContainerId, DocumentName),
        lock: impl FnOnce(LatchLock) -> F,
    ) -> Latch {
        // It exists first, so that a write which is canceled while it waits leaves no entry behind.
        let mut latch = Latch { shard: self.clone(), key, guard: None, was_contended: false };
        let shared = self.latches.lock().entry(latch.key.clone()).or_default().lock.clone();
        let mut locking = std::pin::pin!(tokio::task::coop::unconstrained(lock(shared)));
        latch.guard = (&mut locking).now_or_never();
        if latch.guard.is_none() {
            let _waiting = CountedWaiter::new(&self.waiting_for_latch);
            latch.was_contended = true;
            latch.guard = Some(locking.await);
        }
        latch
    }
}

/// Counts as one waiter until it is dropped, also if its task is cancelled.
struct CountedWaiter<'a>(&'a AtomicU64);

impl<'a> CountedWaiter<'a> {
    fn new(waiting: &'a AtomicU64) -> Self {
        waiting.fetch_add(1, Ordering::Relaxed);
        Self(waiting)
    }
}

impl Drop for CountedWaiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Ticket {
    pub(crate) const fn number(&self) -> u64 {
        self.number
    }

    /// Notes that the write commits a transaction. Call it before asking for the write's timestamp.
    pub(crate) fn set_transaction(&self, start_ts: Timestamp) {
        self.shard.writes.lock().commits.insert(self.number, start_ts);
    }

    /// As [`Ticket::set_timestamp`], for a held write.
    pub(crate) fn hold(&self, write: HeldWrite) {
        let commit_ts = write.commit_ts;
        self.shard.writes.lock().held.insert(self.number, Arc::new(write));
        self.set_timestamp(commit_ts);
    }

    pub(crate) fn set_timestamp(&self, ts: Timestamp) {
        self.shard.writes.lock().open.insert(self.number, Some(ts));
        self.shard.changed.notify_waiters();
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut writes = self.shard.writes.lock();
        writes.open.remove(&self.number);
        writes.commits.remove(&self.number);
        writes.held.remove(&self.number);
        drop(writes);
        self.shard.changed.notify_waiters();
    }
}

impl Drop for Latch {
    fn drop(&mut self) {
        let mut latches = self.shard.latches.lock();
        self.guard.take();
        // The table owns the lock, and so does every other holder or waiting write. Without them the entry can go.
        if latches.get(&self.key).is_some_and(|document| Arc::strong_count(&document.lock) == 1) {
            latches.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn a_reader_waits_only_for_writes_that_may_commit_below_it() {
        let shard = Arc::new(InFlight::default());
        let at = Timestamp(10);
        assert!(shard.wait_decided(at).now_or_never().is_some());
        let first = shard.register(&[]);
        assert!(shard.wait_decided(at).now_or_never().is_none(), "its timestamp is not known");
        first.set_timestamp(Timestamp(11));
        assert!(shard.wait_decided(at).now_or_never().is_some(), "it commits above the reader");
        let second = shard.register(&[]);
        second.set_timestamp(Timestamp(10));
        let waiting = tokio::spawn({
            let shard = shard.clone();
            async move { shard.wait_decided(at).await }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        let _later = shard.register(&[]);
        drop(second);
        waiting.await.unwrap();
    }

    #[tokio::test]
    async fn waiting_writers_never_deadlock() {
        let shard = Arc::new(InFlight::default());
        let (first, second) = (shard.register(&[]), shard.register(&[]));
        first.set_timestamp(Timestamp(10));
        assert!(
            shard.wait_others_decided(&first, Timestamp(10)).now_or_never().is_none(),
            "the other write may commit below"
        );
        second.set_timestamp(Timestamp(11));
        assert!(shard.wait_others_decided(&first, Timestamp(10)).now_or_never().is_some());
        assert!(shard.wait_others_decided(&second, Timestamp(11)).now_or_never().is_none());
        drop(first);
        assert!(shard.wait_others_decided(&second, Timestamp(11)).now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_get_waits_only_for_a_registered_write_to_its_document() {
        let shard = Arc::new(InFlight::default());
        let name = |text: &str| DocumentName::parse(text).unwrap();
        let must_wait = |text: &str| {
            shard.wait_documents_decided(ContainerId(1), &[name(text)], Timestamp::MAX).now_or_never().is_none()
        };
        let latches = [shard.latch(ContainerId(1), &name("a")).await];
        assert!(!must_wait("a"), "the write cannot have a timestamp yet");
        let ticket = shard.register(&latches);
        assert!(must_wait("a") && !must_wait("b"));
        drop(ticket);
        assert!(!must_wait("a"));
    }

    #[tokio::test]
    async fn no_commit_joins_a_chain_before_a_write_that_waits_for_it() {
        let shard = Arc::new(InFlight::default());
        let documents = [(ContainerId(1), DocumentName::parse("a").unwrap())];
        let chain = [shard.share_latches(&documents).await, shard.share_latches(&documents).await];
        let mut put = Box::pin(shard.latch_all(&documents));
        assert!((&mut put).now_or_never().is_none());
        assert!(shard.share_latches(&documents).now_or_never().is_none());
        drop(chain);
        drop(put.await);
        assert!(shard.latches.lock().is_empty());
    }

    #[tokio::test]
    async fn latches_order_the_writes_of_one_document_only() {
        let shard = Arc::new(InFlight::default());
        let name = |text: &str| DocumentName::parse(text).unwrap();
        let held = shard.latch(ContainerId(1), &name("a")).await;
        assert!(shard.latch(ContainerId(1), &name("a")).now_or_never().is_none());
        assert_eq!(shard.counts(), (0, 0), "a write that was cancelled no longer waits");
        assert!(shard.latch(ContainerId(1), &name("b")).now_or_never().is_some());
        assert!(shard.latch(ContainerId(2), &name("a")).now_or_never().is_some());
        drop(held);
        drop(shard.latch(ContainerId(1), &name("a")).await);
        assert!(shard.latches.lock().is_empty(), "no entry is left for documents that nobody writes");
    }
}
