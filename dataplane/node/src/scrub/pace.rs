//! Limits the rate at which the scrub reads.

use crate::limits::{SCRUB_KEY_BYTES_MIN, SCRUB_SLICE_BYTES};
use parking_lot::Mutex;
use phoenixmldb_runtime::threads;
use std::sync::Arc;
use std::time::Duration;

/// Readers take turns to rest, so the rate applies to all readers of a node together.
#[derive(Default)]
pub(crate) struct Throttle(Arc<Mutex<()>>);

impl Throttle {
    /// The pace of one reader. A rate of 0 is unlimited.
    pub(crate) fn pace(&self, bytes_per_s: u64) -> Pace {
        Pace { turn: self.0.clone(), bytes_per_s, slice_bytes: 0 }
    }
}

pub(crate) struct Pace {
    turn: Arc<Mutex<()>>,
    bytes_per_s: u64,
    slice_bytes: u64,
}

impl Pace {
    /// Counts an entry. If it completes a slice, returns the rest that is due.
    fn count(&mut self, bytes: usize) -> Option<Duration> {
        self.slice_bytes += (bytes as u64).max(SCRUB_KEY_BYTES_MIN);
        (self.slice_bytes >= SCRUB_SLICE_BYTES).then(|| {
            let read = std::mem::take(&mut self.slice_bytes);
            Duration::from_micros((read * 1_000_000).checked_div(self.bytes_per_s).unwrap_or(0))
        })
    }

    /// Counts an entry, and blocks for as long as the rate requires. Returns whether a slice has ended, which is the
    /// time to check whether the work is still wanted.
    pub(crate) fn after_entry(&mut self, bytes: usize) -> bool {
        let Some(rest) = self.count(bytes) else { return false };
        if !rest.is_zero() {
            threads::waiting(|| {
                let _turn = self.turn.lock();
                std::thread::sleep(rest);
            });
        }
        threads::checkpoint();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rest_ms(bytes_per_s: u64, entries: usize, bytes: usize) -> u128 {
        let mut pace = Throttle::default().pace(bytes_per_s);
        (0..entries).filter_map(|_| pace.count(bytes)).sum::<Duration>().as_millis()
    }

    #[test]
    fn rests_follow_the_rate_and_small_entries_are_not_free() {
        assert_eq!(rest_ms(1 << 20, 2_048, 1_024), 2_000);
        assert_eq!(rest_ms(1 << 20, 4_096, 8), 1_000);
        assert_eq!(rest_ms(0, 2_048, 1_024), 0);
    }
}
