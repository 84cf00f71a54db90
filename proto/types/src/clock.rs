//! The only place that reads the machine's clocks. All other code takes a [`Clock`], so that tests can decide what time
//! it is.
//!
//! Programs use [`SystemClock`], tests and the simulation [`ManualClock`].

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A source of wall-clock and monotonic time.
pub trait Clock: Send + Sync + 'static {
    /// Milliseconds since 1970-01-01T00:00:00Z. May jump forwards and backwards, because an operator or a time server
    /// sets it.
    fn wall_ms(&self) -> u64;
    /// Time since a fixed moment of this process. Never goes back, and means nothing to other processes.
    fn monotonic(&self) -> Duration;

    /// The time of day for decisions that cannot be undone, given the current reading of [`Clock::monotonic`]. `None`:
    /// this clock has yet to be compared with others.
    fn agreed_ms(&self, _monotonic: Duration) -> Option<u64> {
        Some(self.wall_ms())
    }
}

/// A time of day minus a reading of the monotonic clock, in milliseconds. It changes only when the clock jumps.
#[must_use]
pub fn offset_ms(wall_ms: u64, monotonic: Duration) -> i64 {
    let monotonic_ms = i64::try_from(monotonic.as_millis()).unwrap_or(i64::MAX);
    i64::try_from(wall_ms).unwrap_or(i64::MAX) - monotonic_ms
}

/// The operating system's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[allow(clippy::disallowed_methods)] // this is the one reader
    fn wall_ms(&self) -> u64 {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        since.map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
    }

    #[allow(clippy::disallowed_methods)] // this is the one reader
    fn monotonic(&self) -> Duration {
        use std::sync::OnceLock;
        static START: OnceLock<std::time::Instant> = OnceLock::new();
        START.get_or_init(std::time::Instant::now).elapsed()
    }
}

/// A clock that moves only when a test moves it.
#[derive(Debug, Default)]
pub struct ManualClock {
    wall_ms: AtomicU64,
    monotonic_us: AtomicU64,
}

impl ManualClock {
    /// A clock whose wall clock shows `wall_ms`, in milliseconds since 1970, and whose monotonic clock shows 0.
    #[must_use]
    pub fn at(wall_ms: u64) -> Self {
        Self { wall_ms: AtomicU64::new(wall_ms), monotonic_us: AtomicU64::new(0) }
    }

    /// Moves both clocks forward.
    pub fn advance(&self, by: Duration) {
        let us = u64::try_from(by.as_micros()).unwrap_or(u64::MAX);
        self.monotonic_us.fetch_add(us, Ordering::Relaxed);
        self.wall_ms.fetch_add(us / 1000, Ordering::Relaxed);
    }

    /// Sets the wall clock, in milliseconds since 1970. The monotonic clock does not change.
    pub fn jump_to(&self, wall_ms: u64) {
        self.wall_ms.store(wall_ms, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    fn wall_ms(&self) -> u64 {
        self.wall_ms.load(Ordering::Relaxed)
    }

    fn monotonic(&self) -> Duration {
        Duration::from_micros(self.monotonic_us.load(Ordering::Relaxed))
    }
}
