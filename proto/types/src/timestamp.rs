//! Timestamps order everything that is committed in a cluster. The oracle gives them out.
//!
//! A timestamp is a time in milliseconds and a counter, in one 64-bit number. Each is given out once, and a later one
//! is larger. Nodes never compare timestamps with their own clocks: timeouts of transactions and sessions are
//! timestamps too.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A position in the cluster's order of commits: milliseconds since 1970, shifted left by 18 bits, plus a counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Size of the counter in bits: a millisecond has 262,144 timestamps.
    pub const LOGICAL_BITS: u32 = 18;
    /// Smaller than the timestamp of every commit. It often stands for "none".
    pub const ZERO: Self = Self(0);
    /// Larger than the timestamp of every commit. Reading at it gives the newest state.
    pub const MAX: Self = Self(u64::MAX);

    /// The smallest counter that the oracle issues. It leaves a margin, so that neither a version nor the timestamps
    /// just before it are mistaken for [a time of day](Self::is_time_of_day).
    pub const ISSUED_LOGICAL_MIN: u64 = 16;
    const LOGICAL_MAX: u64 = (1 << Self::LOGICAL_BITS) - 1;

    /// The last timestamp of a millisecond since 1970; [`Self::MAX`] if that is too large.
    #[must_use]
    pub const fn end_of_ms(ms: u64) -> Self {
        if ms > Self::MAX.ms() { Self::MAX } else { Self(Self::from_ms(ms).0 | Self::LOGICAL_MAX) }
    }

    /// Whether this is the first or last timestamp of a millisecond. Those are computed from a time of day. The
    /// oracle does not issue them, although old versions of documents may have them.
    #[must_use]
    pub const fn is_time_of_day(self) -> bool {
        matches!(self.logical(), 0 | Self::LOGICAL_MAX)
    }

    /// The first timestamp of a millisecond since 1970.
    #[must_use]
    pub const fn from_ms(ms: u64) -> Self {
        Self(ms << Self::LOGICAL_BITS)
    }

    /// The time in milliseconds since 1970-01-01T00:00:00Z.
    #[must_use]
    pub const fn ms(self) -> u64 {
        self.0 >> Self::LOGICAL_BITS
    }

    /// The counter: the timestamp's place within its millisecond, from 0.
    #[must_use]
    pub const fn logical(self) -> u64 {
        self.0 & Self::LOGICAL_MAX
    }

    /// The next larger timestamp. The caller makes sure that this one is not [`Self::MAX`].
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The next smaller timestamp; [`Self::ZERO`] for `ZERO` itself.
    #[must_use]
    pub const fn prev(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// The timestamp `ms` milliseconds later; [`Self::MAX`] if that is too large.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms << Self::LOGICAL_BITS))
    }

    /// Milliseconds from `earlier` to this timestamp; 0 when `earlier` is the later one.
    #[must_use]
    pub const fn ms_since(self, earlier: Self) -> u64 {
        self.ms().saturating_sub(earlier.ms())
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.ms(), self.logical())
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ts:{self}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_sort_by_time_and_then_by_counter() {
        let a = Timestamp::from_ms(5);
        assert!(a < a.next());
        assert!(a.next() < Timestamp::from_ms(6));
        assert_eq!(Timestamp::from_ms(6).prev().ms(), 5);
        assert_eq!(a.plus_ms(3).ms_since(a), 3);
        assert_eq!(a.ms_since(a.plus_ms(3)), 0);
        assert_eq!(a.next().to_string(), "5.1");
        assert_eq!(Timestamp::end_of_ms(5).next(), Timestamp::from_ms(6));
        assert_eq!(Timestamp::end_of_ms(1 << 50), Timestamp::MAX);
    }
}
