//! Timestamps are unique. Each is larger than all that were given out before it was asked for.

use parking_lot::Mutex;
use std::collections::BTreeMap;

/// All timestamps that the oracle has given out.
#[derive(Default)]
pub struct Grants(Mutex<Granted>);

#[derive(Default)]
struct Granted {
    /// The first and the last timestamp of each grant.
    ranges: BTreeMap<u64, u64>,
    /// The largest timestamp that was given out.
    newest: u64,
}

impl Grants {
    /// Call this before asking for timestamps, and hand its result to [`Grants::record`].
    #[must_use]
    pub fn newest(&self) -> u64 {
        self.0.lock().newest
    }

    /// Records a grant of `count` timestamps from `first` on. Error: the grant breaks the rule.
    pub fn record(&self, begun: u64, first: u64, count: u32) -> Result<(), String> {
        let mut given = self.0.lock();
        let last = first + u64::from(count) - 1;
        if first <= begun {
            return Err(format!("{first} was given out after {begun}"));
        }
        if let Some((other, end)) = given.ranges.range(..=last).next_back().filter(|(_, end)| **end >= first) {
            return Err(format!("{first} to {last} and {other} to {end} were both given out"));
        }
        given.ranges.insert(first, last);
        given.newest = given.newest.max(last);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_past_timestamps_are_found() {
        let grants = Grants::default();
        let begun = grants.newest();
        grants.record(begun, 10, 5).unwrap();
        assert!(grants.record(begun, 5, 5).is_ok(), "both were asked for at the same time");
        assert!(grants.record(begun, 14, 1).is_err());
        assert!(grants.record(begun, 8, 100).is_err());
        assert!(grants.record(grants.newest(), 15, 1).is_ok());
        assert!(grants.record(15, 12, 1).is_err());
    }
}
