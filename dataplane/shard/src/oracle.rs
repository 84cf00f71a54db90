//! The rules of the oracle, the cluster's timestamp oracle: timestamps are unique and always grow.
//!
//! The group replicates one number, an upper bound. Its leader gives out timestamps below the bound from memory, and
//! raises the bound through Raft before it reaches it. A new leader starts at the bound, which is above every timestamp
//! that earlier leaders can have given out.
//!
//! Timestamps follow the time of day that the leader is given, which is the one that most nodes agree on. If it jumps
//! ahead, so do the timestamps. If it is behind the last timestamp, because it jumped back or because the leader changed,
//! timestamps go on growing with the monotonic clock, but a tenth slower, until the time of day has caught up. They never
//! stand still, because deadlines of transactions are timestamps too.
//!
//! Around a jump, timestamps do not tell when a write happened. The group records how far that *distortion* reaches, so
//! that reads at such a time of day can be refused.

use crate::age::Gaps;
use crate::limits::{CLOCK_AHEAD_MS_MAX, CLOCK_GAP_MS_MIN, CLOCK_JUMP_MS, GRANT_MAX, ORACLE_WINDOW_MS};
use crate::migrations;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::clock::offset_ms;
use phoenixmldb_types::planted::{self, Bug};
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OracleState {
    /// Every timestamp that was ever given out is smaller.
    pub bound: Timestamp,
    /// Smaller timestamps may not match the time of day at which they were given out. Zero if there was no distortion.
    pub distorted_below: Timestamp,
    pub gaps: Gaps,
}

const ENCODING: u8 = 1;

impl OracleState {
    /// The log entry that raises a replica to this state.
    #[must_use]
    pub fn to_command(&self) -> Vec<u8> {
        Writer::new().u8(ENCODING).u64(self.bound.0).u64(self.distorted_below.0).raw(&self.gaps.to_bytes()).finish()
    }

    /// Applies a log entry of [`OracleState::to_command`].
    pub fn apply(&mut self, command: &[u8]) -> Result<(), KvError> {
        let mut reader = Reader::new("clock command", command);
        reader.version(ENCODING)?;
        let bound = Timestamp(reader.u64()?);
        let distorted_below = migrations::read_distorted_below(&mut reader)?;
        self.raise(Self { bound, distorted_below, gaps: Gaps::from_bytes(reader.rest())? });
        Ok(())
    }

    /// Neither timestamp ever falls.
    fn raise(&mut self, to: Self) {
        if to.bound >= self.bound && !to.gaps.is_empty() {
            self.gaps = to.gaps;
        }
        self.bound = self.bound.max(to.bound);
        self.distorted_below = self.distorted_below.max(to.distorted_below);
    }
}

/// The answer to a request for timestamps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Grant {
    /// The first of the requested timestamps. The others follow without a gap.
    Given(Timestamp),
    /// The leader has to replicate this state first, and then ask again.
    RaiseTo(OracleState),
}

/// Gives out timestamps on the leader. It exists in memory only, as long as the leadership.
#[derive(Clone, Debug)]
pub struct TimestampAllocator {
    next: Timestamp,
    state: OracleState,
    /// The last time that the wall clock has set (at first the bound), in milliseconds, and the monotonic clock at that
    /// moment. While the wall clock is behind, time is counted from there.
    reference: (u64, Duration),
    /// The wall clock minus the monotonic clock at the last request.
    offset_ms: Option<i64>,
    /// A distortion has begun, and the wall clock has not caught up since.
    is_distorted: bool,
    /// What [`OracleState::distorted_below`] must reach before the next timestamp is given out.
    distorted_below: Timestamp,
    /// The same for [`OracleState::gaps`].
    gaps: Gaps,
    /// The time of the last timestamp minus the monotonic clock.
    issued_offset_ms: Option<i64>,
}

impl TimestampAllocator {
    /// Begins above everything that earlier leaders can have given out.
    #[must_use]
    pub fn new(state: OracleState, monotonic: Duration) -> Self {
        let start = if planted::on(Bug::ClockBelowBound) { Timestamp::ZERO } else { state.bound };
        Self {
            next: start,
            reference: (start.ms(), monotonic),
            offset_ms: None,
            is_distorted: state.distorted_below == state.bound,
            distorted_below: state.distorted_below,
            gaps: state.gaps.clone(),
            issued_offset_ms: None,
            state,
        }
    }

    /// The group has agreed on a higher state.
    pub fn raised(&mut self, state: OracleState) {
        self.state.raise(state);
    }

    /// Gives out `count` timestamps (1 to [`GRANT_MAX`]), or says which state has to be replicated first.
    pub fn grant(&mut self, count: u32, wall_ms: u64, monotonic: Duration) -> Grant {
        let count = u64::from(count.clamp(1, GRANT_MAX));
        let (then_ms, then) = self.reference;
        let passed_ms = u64::try_from(monotonic.saturating_sub(then).as_millis()).unwrap_or(u64::MAX);
        let steady_ms = then_ms.saturating_add(passed_ms - passed_ms / 10);
        // The reference stays while the wall clock is behind. If every request moved it, every request would lose a
        // part of a millisecond, and time would slow down.
        if wall_ms > steady_ms {
            self.reference = (wall_ms, monotonic);
        }
        let now_ms = wall_ms.max(steady_ms).max(self.next.ms());
        let first = self.next.max(Timestamp(Timestamp::from_ms(now_ms).0 + Timestamp::ISSUED_LOGICAL_MIN));
        let after = Timestamp(first.0 + count);
        self.track_distortion(offset_ms(wall_ms, monotonic), now_ms - wall_ms, after);
        self.track_gaps(now_ms, now_ms - wall_ms, monotonic);
        let is_recorded = self.distorted_below <= self.state.distorted_below;
        if after > self.state.bound || !is_recorded || self.gaps != self.state.gaps {
            let bound = after.plus_ms(ORACLE_WINDOW_MS).max(self.state.bound);
            let distorted_below = if is_recorded { self.state.distorted_below } else { bound };
            return Grant::RaiseTo(OracleState { bound, distorted_below, gaps: self.gaps.clone() });
        }
        self.next = after;
        Grant::Given(first)
    }

    fn track_gaps(&mut self, now_ms: u64, ahead_ms: u64, monotonic: Duration) {
        let unrecorded_ms = migrations::unrecorded_gap_ms(&self.state.gaps, ahead_ms);
        let offset = offset_ms(now_ms, monotonic);
        let length_ms = match self.issued_offset_ms.replace(offset) {
            Some(last) => u64::try_from(offset.saturating_sub(last)).unwrap_or(0),
            None if self.state.bound == Timestamp::ZERO => 0,
            // The last time that the previous leader is known to have measured.
            None => now_ms.saturating_sub(self.state.bound.ms().saturating_sub(ORACLE_WINDOW_MS)) + unrecorded_ms,
        };
        if length_ms >= CLOCK_GAP_MS_MIN {
            self.gaps.record(now_ms, length_ms);
        }
    }

    /// A jump in either direction means that the clock was wrong before it or is wrong after it.
    fn track_distortion(&mut self, offset_ms: i64, ahead_ms: u64, after: Timestamp) {
        let has_jumped = self.offset_ms.replace(offset_ms).is_some_and(|last| last.abs_diff(offset_ms) > CLOCK_JUMP_MS);
        let tolerated_ms = if self.is_distorted { 0 } else { CLOCK_AHEAD_MS_MAX };
        self.is_distorted = has_jumped || ahead_ms > tolerated_ms;
        if self.is_distorted {
            self.distorted_below = after;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn timestamps_grow_over_leaders_and_jumps(
            steps in prop::collection::vec((0u8..4, 0u64..100_000, 1u32..50), 1..200)
        ) {
            let mut state = OracleState::default();
            let mut allocator = TimestampAllocator::new(state.clone(), Duration::ZERO);
            let mut last = Timestamp::ZERO;
            let (mut now, mut monotonic) = (50_000u64, Duration::ZERO);
            for (kind, number, count) in steps {
                match kind {
                    // A new leader, whose wall clock shows another time.
                    0 => {
                        allocator = TimestampAllocator::new(state.clone(), monotonic);
                        now = number;
                    }
                    1 => now = number,
                    _ => {
                        now += number % 100;
                        monotonic += Duration::from_millis(number % 100);
                        let first = match allocator.grant(count, now, monotonic) {
                            Grant::Given(first) => first,
                            Grant::RaiseTo(raised) => {
                                state.apply(&raised.to_command()).unwrap();
                                allocator.raised(state.clone());
                                let Grant::Given(first) = allocator.grant(count, now, monotonic) else {
                                    panic!("a raised bound is enough");
                                };
                                first
                            }
                        };
                        prop_assert!(first > last && !first.is_time_of_day() && !first.prev().is_time_of_day());
                        last = Timestamp(first.0 + u64::from(count) - 1);
                        prop_assert!(last < state.bound);
                    }
                }
            }
        }
    }

    /// A leader whose log commits at once.
    struct Leader {
        state: OracleState,
        allocator: TimestampAllocator,
    }

    impl Leader {
        fn new(state: OracleState) -> Self {
            Self { state: state.clone(), allocator: TimestampAllocator::new(state, Duration::ZERO) }
        }

        fn at_bound(ms: u64) -> Self {
            Self::new(OracleState { bound: Timestamp::from_ms(ms), ..OracleState::default() })
        }

        /// The time of a new timestamp.
        fn ask(&mut self, wall_ms: u64, monotonic: Duration) -> u64 {
            loop {
                match self.allocator.grant(1, wall_ms, monotonic) {
                    Grant::Given(first) => return first.ms(),
                    Grant::RaiseTo(raised) => self.state.apply(&raised.to_command()).unwrap(),
                }
                self.allocator.raised(self.state.clone());
            }
        }

        fn is_distorted(&self, wall_ms: u64) -> bool {
            Timestamp::end_of_ms(wall_ms) < self.state.distorted_below
        }
    }

    #[test]
    fn time_goes_on_when_the_wall_clock_jumps_back() {
        let mut leader = Leader::at_bound(20_000_000);
        let mut ask = |wall_ms, seconds| leader.ask(wall_ms, Duration::from_secs(seconds));
        // A new leader's clock is hours behind the bound.
        assert_eq!([ask(1_000, 0), ask(2_000, 1), ask(9_000, 8)], [20_000_000, 20_000_900, 20_007_200]);
        assert_eq!(ask(30_000_000, 9), 30_000_000, "timestamps follow a clock that is ahead");
        assert_eq!(
            [ask(5_000, 10), ask(6_000, 11)],
            [30_000_900, 30_001_800],
            "they do not follow a clock that jumps back"
        );
        assert_eq!(ask(30_002_100, 12), 30_002_700);
        assert_eq!(ask(30_032_100, 42), 30_032_100, "the clock has caught up");
    }

    #[test]
    fn time_keeps_its_pace_under_frequent_requests() {
        let mut leader = Leader::at_bound(20_000);
        // One request every 1.5 ms, for three seconds, while the wall clock is behind.
        for step in 1..=2_000 {
            leader.ask(0, Duration::from_micros(step * 1_500));
        }
        assert_eq!(leader.ask(0, Duration::from_secs(3)), 22_700);
    }

    const START_MS: u64 = 1_800_000_000_000;

    #[test]
    fn a_failover_is_not_a_distortion() {
        let mut leader = Leader::at_bound(START_MS + ORACLE_WINDOW_MS);
        for second in 0..60 {
            leader.ask(START_MS + second * 1_000, Duration::from_secs(second));
        }
        assert_eq!(leader.state.distorted_below, Timestamp::ZERO);
    }

    #[test]
    fn every_time_of_day_that_a_jump_has_displaced_is_recorded() {
        for jump_ms in [5_000, 60_000, -5_000, -60_000] {
            let mut leader = Leader::at_bound(START_MS);
            let mut displaced = Vec::new();
            for second in 0..1_000 {
                let true_ms = START_MS + second * 1_000;
                let error_ms = if (100..130).contains(&second) { jump_ms } else { 0 };
                if leader.ask(true_ms.saturating_add_signed(error_ms), Duration::from_secs(second)) != true_ms {
                    displaced.push(true_ms);
                }
            }
            assert!(!displaced.is_empty() && displaced.iter().all(|ms| leader.is_distorted(*ms)), "{jump_ms}");
            assert!(!leader.is_distorted(START_MS + 800_000), "{jump_ms}: the clock has caught up");
        }
    }

    #[test]
    fn a_leader_that_begins_far_ahead_of_the_clock_records_it() {
        let mut leader = Leader::at_bound(START_MS + 60_000);
        leader.ask(START_MS, Duration::ZERO);
        assert!(leader.is_distorted(START_MS));
    }

    #[test]
    fn a_jump_under_an_earlier_release_does_not_count_as_age() {
        const DAY_MS: u64 = 86_400_000;
        let wall_ms = 1_000 * DAY_MS;
        let mut leader = Leader::at_bound(wall_ms + 365 * DAY_MS);
        let now = Timestamp::from_ms(leader.ask(wall_ms, Duration::ZERO));
        let ages = crate::age::Ages { now, gaps: leader.state.gaps };
        assert!(ages.older_than(30 * DAY_MS).ms() <= wall_ms - 30 * DAY_MS);
    }

    #[test]
    fn a_bound_never_falls_and_damage_is_an_error() {
        let mut state = OracleState::default();
        let high = OracleState { bound: Timestamp(9), distorted_below: Timestamp(7), gaps: Gaps::default() };
        state.apply(&high.to_command()).unwrap();
        // A command may end with its bound.
        state.apply(&[1, 0, 0, 0, 0, 0, 0, 0, 4]).unwrap();
        assert_eq!(state, high);
        assert!(state.apply(&[1, 2]).is_err());
        assert!(state.apply(&[9, 0, 0, 0, 0, 0, 0, 0, 0]).is_err());
    }
}
