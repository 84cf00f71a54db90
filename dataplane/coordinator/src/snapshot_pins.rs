//! Keeps the versions of a snapshot for as long as a backup reads it.
//!
//! Every data node holds the pins in memory, because any of them may come to lead a shard. A pin lapses unless it is renewed. A node that
//! has restarted learns of it again long before its first garbage collection.

use crate::limits::{PIN_LEASE_MS, PINS_MAX};
use parking_lot::Mutex;
use phoenixmldb_types::Timestamp;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The pinned timestamps, and when each lapses.
#[derive(Default)]
pub struct SnapshotPins(Mutex<BTreeMap<Timestamp, Instant>>);

impl SnapshotPins {
    /// When there are too many pins, the newest goes, because the others keep its versions too.
    pub fn renew(&self, at: Timestamp, now: Instant) {
        let mut pins = self.0.lock();
        pins.retain(|_, lapses| *lapses > now);
        pins.insert(at, now + Duration::from_millis(PIN_LEASE_MS));
        if pins.len() > PINS_MAX {
            pins.pop_last();
        }
    }

    /// Ignores the pins below `floor`, whose versions are gone.
    #[must_use]
    pub fn oldest(&self, floor: Timestamp, now: Instant) -> Option<Timestamp> {
        self.0.lock().range(floor..).find(|(_, lapses)| **lapses > now).map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_pins_keeps_the_oldest_until_it_lapses() {
        let pins = SnapshotPins::default();
        let now = Instant::now();
        let lease = Duration::from_millis(PIN_LEASE_MS);
        pins.renew(Timestamp(1), now);
        (2..10 * PINS_MAX as u64).for_each(|at| pins.renew(Timestamp(at), now + lease / 2));
        assert_eq!(pins.0.lock().len(), PINS_MAX);
        let oldest = [lease / 2, lease, lease * 2].map(|elapsed| pins.oldest(Timestamp::ZERO, now + elapsed));
        assert_eq!(oldest, [Some(Timestamp(1)), Some(Timestamp(2)), None]);
    }
}
