//! The counters of one request. They outlive it as long as a block or a cache entry refers to them.

use crate::ledger;
use crate::limits::{ALONE_PERCENT, ANNOUNCED_BYTES_MIN};
use crate::shortage::Shortage;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// The bytes of a request that has ended. Later changes leave the value far below that of any open one.
const CLOSED: i64 = i64::MIN / 2;

#[derive(Debug)]
pub(crate) struct Balance {
    bytes: AtomicI64,
    peak_bytes: AtomicU64,
    bytes_max: u64,
    /// Set when the request may have to end, so that the usual check reads nothing else.
    is_alarmed: AtomicBool,
    cancellation: OnceLock<Shortage>,
    waiters: Notify,
    /// The clones of its [`Account`](crate::Account).
    pub(crate) holders: AtomicUsize,
}

/// Observes the memory of a request without keeping the request open.
#[derive(Clone, Debug)]
pub struct Meter(pub(crate) Arc<Balance>);

impl Meter {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self(Arc::new(Balance {
            bytes: AtomicI64::new(0),
            peak_bytes: AtomicU64::new(0),
            bytes_max,
            is_alarmed: AtomicBool::new(false),
            cancellation: OnceLock::new(),
            waiters: Notify::new(),
            holders: AtomicUsize::new(1),
        }))
    }

    /// What the request holds now; 0 after its end.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed).try_into().unwrap_or(0)
    }

    /// The most that the request has held at one time.
    #[must_use]
    pub fn peak_bytes(&self) -> u64 {
        self.0.peak_bytes.load(Relaxed)
    }

    /// The most that the request may hold.
    #[must_use]
    pub fn bytes_max(&self) -> u64 {
        self.0.bytes_max
    }

    /// Charges or credits memory that does not come from the allocator, such as a stack.
    pub fn add(&self, bytes: i64) {
        let before = self.0.bytes.fetch_add(bytes, Relaxed);
        if before < CLOSED / 2 {
            return;
        }
        ledger::add(bytes);
        if let Ok(held) = u64::try_from(before.wrapping_add(bytes)) {
            self.0.peak_bytes.fetch_max(held, Relaxed);
            if held > self.0.bytes_max {
                self.0.is_alarmed.store(true, SeqCst);
            }
        }
    }

    pub(crate) fn close(&self) {
        ledger::add(-self.0.bytes.swap(CLOSED, Relaxed));
    }

    /// Whether [`Self::check`] may fail. It is cheap enough for every step of a loop.
    #[inline]
    #[must_use]
    pub fn is_alarmed(&self) -> bool {
        self.0.is_alarmed.load(Relaxed)
    }

    /// Fails if the request has been canceled, and for as long as it exceeds its limit.
    #[inline]
    pub fn check(&self) -> Result<(), Shortage> {
        if self.is_alarmed() { self.check_alarm() } else { Ok(()) }
    }

    #[cold]
    fn check_alarm(&self) -> Result<(), Shortage> {
        // Cleared first, so that an alarm that is raised meanwhile stays.
        self.0.is_alarmed.swap(false, SeqCst);
        let too_large = (self.bytes() > self.0.bytes_max).then_some(self.too_large());
        let Some(shortage) = self.cancellation().or(too_large) else { return Ok(()) };
        self.0.is_alarmed.store(true, SeqCst);
        Err(shortage)
    }

    fn too_large(&self) -> Shortage {
        Shortage::TooLarge { limit_bytes: self.0.bytes_max }
    }

    /// Announces an allocation that cannot be interrupted. Fails as [`Self::check_room`], or if it would exceed the limit.
    pub fn expect(&self, bytes: u64) -> Result<(), Shortage> {
        if self.bytes().saturating_add(bytes) > self.0.bytes_max {
            return Err(self.too_large());
        }
        self.check_room(bytes)
    }

    /// As [`Self::check`], but first cancels the request if other requests have left no room for so many more bytes.
    #[inline]
    pub fn check_room(&self, bytes: u64) -> Result<(), Shortage> {
        if bytes >= ANNOUNCED_BYTES_MIN && !ledger::has_room(bytes) && !self.is_alone() {
            self.cancel();
        }
        self.check()
    }

    fn is_alone(&self) -> bool {
        let others_bytes = ledger::requests_bytes().saturating_sub(self.bytes());
        others_bytes < ANNOUNCED_BYTES_MIN || self.bytes() >= ledger::requests_bytes() / 100 * ALONE_PERCENT
    }

    /// Makes every further check fail, because the node lacks memory.
    pub fn cancel(&self) {
        let held_bytes = self.bytes();
        // With less, something other than requests has taken the memory, and is likely to give it back.
        let is_hopeless = self.is_alone() && held_bytes >= self.0.bytes_max / 2;
        let shortage =
            if is_hopeless { Shortage::TooLarge { limit_bytes: held_bytes } } else { Shortage::Crowded { held_bytes } };
        if self.0.cancellation.set(shortage).is_ok() {
            ledger::count_cancellation();
        }
        self.0.is_alarmed.store(true, SeqCst);
        self.0.waiters.notify_waiters();
    }

    /// Makes every further check fail with the shortage that one has found.
    pub(crate) fn abandon(&self, shortage: Shortage) {
        self.0.cancellation.get_or_init(|| shortage);
        self.0.is_alarmed.store(true, SeqCst);
    }

    /// Waits until the request is canceled. A request that waits for something else reaches no check, and would keep its memory.
    pub async fn canceled(&self) -> Shortage {
        loop {
            let notified = self.0.waiters.notified();
            match self.cancellation() {
                Some(shortage) => return shortage,
                None => notified.await,
            }
        }
    }

    /// Why the request was canceled, if it was.
    #[must_use]
    pub fn cancellation(&self) -> Option<Shortage> {
        self.0.cancellation.get().copied()
    }
}
