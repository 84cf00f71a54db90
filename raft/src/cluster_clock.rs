//! The time of day that most nodes agree on. A process uses it in place of its system clock, so that one wrong clock
//! moves neither timestamps nor the dates of certificates.
//!
//! Clocks are compared as *offsets*: the time of day minus the monotonic clock of this process, in milliseconds. The
//! offset of a healthy clock is constant, so an agreement stays usable between comparisons and while no node responds.
//! `clock_comparison.rs` collects the readings.

use crate::limits::{CLOCK_DISPUTE_MS, CLOCK_TOLERANCE_MS};
use phoenixmldb_types::clock::{Clock, offset_ms};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

/// In place of an offset: no comparison has succeeded yet.
const UNKNOWN: i64 = i64::MIN;
/// In place of an offset: the system clock applies, including its jumps.
const SYSTEM: i64 = i64::MIN + 1;

/// What another node responded when asked for its time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Reading {
    Told {
        /// The offset of its system clock lies in this range, whose width is the round-trip time.
        earliest: i64,
        latest: i64,
        /// The offset that the node has itself agreed on.
        agreed: Option<i64>,
    },
    Silent,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Agreement {
    offset: i64,
    /// False for a best guess, which only the timestamp oracle uses.
    is_confirmed: bool,
}

/// Derives the time from the offset of this node's system clock and the readings of the others. `previous` is the last
/// confirmed offset. `None`: nothing new is known.
fn agree(own: i64, readings: &[Reading], previous: Option<i64>, is_sole_oracle: bool) -> Option<Agreement> {
    let mut votes = vec![own];
    let mut previous = previous;
    let mut silent = 0;
    for reading in readings {
        match *reading {
            Reading::Told { earliest, latest, agreed } => {
                votes.push(own.clamp(earliest, latest));
                previous = previous.or(agreed);
            }
            Reading::Silent => silent += 1,
        }
    }
    if votes.len() == 1 && silent == 0 {
        return Some(Agreement { offset: SYSTEM, is_confirmed: true });
    }
    if let Some(previous) = previous {
        // Silent nodes and ties count against a change, so a jump needs more than half of all clocks.
        let is_even = (votes.len() + silent).is_multiple_of(2);
        votes.extend(std::iter::repeat_n(previous, silent + usize::from(is_even)));
    }
    votes.sort_unstable();
    match votes[..] {
        // An oracle with one replica has a quorum without any other node, and must not wait for one.
        [_] => is_sole_oracle.then_some(Agreement { offset: SYSTEM, is_confirmed: false }),
        // Timestamps can catch up with a later time, but never return to an earlier one.
        [earlier, later] => {
            Some(Agreement { offset: earlier, is_confirmed: later.abs_diff(earlier) <= CLOCK_DISPUTE_MS })
        }
        _ => Some(Agreement { offset: votes[(votes.len() - 1) / 2], is_confirmed: true }),
    }
}

/// A [`Clock`] whose time of day is that of most nodes. Until other nodes have confirmed a time, it is the system clock.
pub struct ClusterClock {
    system: Arc<dyn Clock>,
    offset: AtomicI64,
    /// Set after `offset`, and never cleared.
    is_confirmed: AtomicBool,
}

impl ClusterClock {
    #[must_use]
    pub fn new(system: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { system, offset: AtomicI64::new(UNKNOWN), is_confirmed: AtomicBool::new(false) })
    }

    /// The time of day, if other nodes have confirmed it or there are none to ask.
    #[must_use]
    pub fn confirmed_ms(&self) -> Option<u64> {
        self.is_confirmed.load(Ordering::Acquire).then(|| self.agreed_ms(self.monotonic()))?
    }

    pub(crate) fn system_ms(&self) -> u64 {
        self.system.wall_ms()
    }

    /// Takes in one comparison. `is_sole_oracle`: this node is the only voter of the timestamp oracle.
    pub(crate) fn update(&self, readings: &[Reading], is_sole_oracle: bool) {
        let now = self.monotonic();
        let own = offset_ms(self.system_ms(), now);
        let confirmed = self.is_confirmed.load(Ordering::Acquire).then(|| self.offset.load(Ordering::Relaxed));
        let previous = confirmed.map(|offset| if offset == SYSTEM { own } else { offset });
        if let Some(agreement) = agree(own, readings, previous, is_sole_oracle) {
            self.offset.store(agreement.offset, Ordering::Relaxed);
            self.is_confirmed.fetch_or(agreement.is_confirmed, Ordering::Release);
        }
    }
}

impl Clock for ClusterClock {
    fn wall_ms(&self) -> u64 {
        self.confirmed_ms().unwrap_or_else(|| self.system_ms())
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }

    fn agreed_ms(&self, monotonic: Duration) -> Option<u64> {
        let system_ms = self.system_ms();
        match self.offset.load(Ordering::Relaxed) {
            UNKNOWN => None,
            SYSTEM => Some(system_ms),
            offset => {
                let error_ms = offset.saturating_sub(offset_ms(system_ms, monotonic));
                let is_right = error_ms.unsigned_abs() <= CLOCK_TOLERANCE_MS;
                Some(if is_right { system_ms } else { system_ms.saturating_add_signed(error_ms) })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Reading::Silent;
    use super::*;
    use phoenixmldb_types::clock::ManualClock;

    const RIGHT: i64 = 1_800_000_000_000;
    const AHEAD: i64 = RIGHT + 86_400_000;
    const BEHIND: i64 = RIGHT - 86_400_000;

    fn told(offset: i64) -> Reading {
        Reading::Told { earliest: offset, latest: offset, agreed: None }
    }

    fn confirmed(offset: i64) -> Option<Agreement> {
        Some(Agreement { offset, is_confirmed: true })
    }

    #[test]
    fn a_jump_needs_more_than_half_of_the_clocks() {
        for wrong in [AHEAD, BEHIND] {
            let cases = [
                (wrong, vec![told(RIGHT), told(RIGHT)], RIGHT),
                (RIGHT, vec![told(wrong), told(RIGHT)], RIGHT),
                (wrong, vec![told(RIGHT), Silent], RIGHT),
                (wrong, vec![Silent, Silent], RIGHT),
                (wrong, vec![told(RIGHT)], RIGHT),
                (wrong, vec![told(wrong), told(RIGHT), Silent, Silent], RIGHT),
                (wrong, vec![told(wrong)], wrong),
                (RIGHT, vec![told(wrong), told(wrong)], wrong),
                (wrong, vec![told(wrong), Silent], wrong),
                (wrong, vec![], SYSTEM),
            ];
            for (own, readings, expected) in cases {
                assert_eq!(agree(own, &readings, Some(RIGHT), false), confirmed(expected), "{own} {readings:?}");
            }
        }
    }

    #[test]
    fn a_starting_node_does_not_rely_on_one_clock() {
        let guess = |offset| Some(Agreement { offset, is_confirmed: false });
        let experienced = Reading::Told { earliest: RIGHT, latest: RIGHT, agreed: Some(RIGHT) };
        let slow = Reading::Told { earliest: RIGHT - 2_000, latest: RIGHT + 500, agreed: None };
        let cases = [
            (AHEAD, vec![Silent, Silent], None),
            (AHEAD, vec![told(RIGHT), told(RIGHT)], confirmed(RIGHT)),
            (AHEAD, vec![told(RIGHT), Silent], guess(RIGHT)),
            (RIGHT, vec![told(BEHIND), Silent], guess(BEHIND)),
            (BEHIND, vec![experienced, Silent], confirmed(RIGHT)),
            (RIGHT, vec![slow, Silent], confirmed(RIGHT)),
        ];
        for (own, readings, expected) in cases {
            assert_eq!(agree(own, &readings, None, false), expected, "{own} {readings:?}");
        }
        assert_eq!(agree(RIGHT, &[Silent], None, true), guess(SYSTEM));
    }

    #[test]
    fn a_jump_between_comparisons_has_no_effect() {
        let right_ms = RIGHT.unsigned_abs();
        let system = Arc::new(ManualClock::at(right_ms));
        let clock = ClusterClock::new(system.clone());
        assert_eq!((clock.wall_ms(), clock.agreed_ms(Duration::ZERO)), (right_ms, None));
        clock.update(&[told(RIGHT + 20), told(RIGHT + 30)], false);
        assert_eq!(clock.confirmed_ms(), Some(right_ms), "a system clock within the tolerance is used as it is");
        for wrong in [AHEAD, BEHIND] {
            system.jump_to(wrong.unsigned_abs());
            assert_eq!(clock.wall_ms(), right_ms + 20);
        }
        system.advance(Duration::from_secs(5));
        assert_eq!(clock.wall_ms(), right_ms + 5_020);
    }
}
