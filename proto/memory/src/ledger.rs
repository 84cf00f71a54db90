//! The memory of all requests of this process, and what its governor has decided about it.
//!
//! It is global because the allocator is. Without a governor, nothing is limited.

use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::thread::Thread;

static REQUESTS_BYTES: AtomicI64 = AtomicI64::new(0);
static REQUEST_BYTES_MAX: AtomicU64 = AtomicU64::new(u64::MAX);
static REQUESTS_BYTES_MAX: AtomicU64 = AtomicU64::new(u64::MAX);
static WAKE_AT_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);
static IS_SHORT: AtomicBool = AtomicBool::new(false);
static IS_CONGESTED: AtomicBool = AtomicBool::new(false);
static CANCELED_REQUESTS: AtomicU64 = AtomicU64::new(0);
static GOVERNOR: OnceLock<Thread> = OnceLock::new();

/// What the governor tells requests until it looks again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outlook {
    /// What all requests may hold before one is canceled.
    pub requests_bytes_max: u64,
    /// The governor is woken when they hold this much.
    pub wake_at_bytes: u64,
    /// New work that needs much memory has to wait.
    pub is_short: bool,
    /// Memory or threads are needed, so responses that nobody reads have to give up theirs.
    pub is_congested: bool,
}

/// Sets the limit of each request from now on, and the thread to unpark when requests grow.
pub fn govern(request_bytes_max: u64, governor: Thread) {
    REQUEST_BYTES_MAX.store(request_bytes_max, Relaxed);
    GOVERNOR.get_or_init(|| governor);
}

/// Replaces the previous outlook.
pub fn publish(outlook: Outlook) {
    REQUESTS_BYTES_MAX.store(outlook.requests_bytes_max, Relaxed);
    WAKE_AT_BYTES.store(outlook.wake_at_bytes, Relaxed);
    IS_SHORT.store(outlook.is_short, Relaxed);
    IS_CONGESTED.store(outlook.is_congested, Relaxed);
}

/// What all open accounts hold.
#[must_use]
pub fn requests_bytes() -> u64 {
    REQUESTS_BYTES.load(Relaxed).try_into().unwrap_or(0)
}

/// Whether the governor last decided that new work with a large need of memory has to wait.
#[must_use]
pub fn is_short() -> bool {
    IS_SHORT.load(Relaxed)
}

/// Whether the governor last decided that unread responses have to give up their memory and threads.
#[must_use]
pub fn is_congested() -> bool {
    IS_CONGESTED.load(Relaxed)
}

/// The requests that have been canceled because the node lacked memory.
#[must_use]
pub fn canceled_requests() -> u64 {
    CANCELED_REQUESTS.load(Relaxed)
}

pub(crate) fn count_cancellation() {
    CANCELED_REQUESTS.fetch_add(1, Relaxed);
}

pub(crate) fn request_bytes_max() -> u64 {
    REQUEST_BYTES_MAX.load(Relaxed)
}

pub(crate) fn has_room(bytes: u64) -> bool {
    requests_bytes().saturating_add(bytes) <= REQUESTS_BYTES_MAX.load(Relaxed)
}

/// Called by the allocator, so it must not allocate.
pub(crate) fn add(bytes: i64) {
    let total = REQUESTS_BYTES.fetch_add(bytes, Relaxed).wrapping_add(bytes);
    if bytes > 0 && u64::try_from(total).is_ok_and(|total| total >= WAKE_AT_BYTES.load(Relaxed)) {
        WAKE_AT_BYTES.store(u64::MAX, Relaxed);
        GOVERNOR.get().inspect(|governor| governor.unpark());
    }
}
