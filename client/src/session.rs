//! Numbers the writes of one client, so that a repeated write is applied once.
//!
//! Shards remember the outcome of each number, for repetitions. `acknowledged_below` lets them forget: it is the
//! smallest number that is still in flight. A number leaves flight when its ticket is dropped, also when the caller has
//! given up: nobody will ask for its outcome.

use parking_lot::Mutex;
use phoenixmldb_proto::v1::WriteId;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// The numbering shared by all clones of a client, or by the calls of a transaction.
#[derive(Debug)]
pub(crate) struct Session {
    id: [u8; 16],
    numbers: Mutex<Numbers>,
}

#[derive(Debug)]
struct Numbers {
    next: u64,
    in_flight: BTreeSet<u64>,
}

/// The number of one write, in flight until it is dropped.
pub(crate) struct Ticket {
    session: Arc<Session>,
    sequence: u64,
    begun: Instant,
    begun_wall_ms: u64,
}

impl Session {
    pub(crate) fn random() -> Arc<Self> {
        Arc::new(Self { id: rand::random(), numbers: Mutex::new(Numbers { next: 1, in_flight: BTreeSet::new() }) })
    }

    pub(crate) fn begin(self: &Arc<Self>) -> Ticket {
        let mut numbers = self.numbers.lock();
        let sequence = numbers.next;
        numbers.next += 1;
        numbers.in_flight.insert(sequence);
        Ticket { session: self.clone(), sequence, begun: Instant::now(), begun_wall_ms: SystemClock.wall_ms() }
    }
}

impl Ticket {
    /// What an attempt sends along with the write. It differs between attempts, because the write grows older.
    pub(crate) fn write_id(&self) -> WriteId {
        self.write_id_at(SystemClock.wall_ms())
    }

    fn write_id_at(&self, wall_ms: u64) -> WriteId {
        let numbers = self.session.numbers.lock();
        let acknowledged_below = numbers.in_flight.first().copied().unwrap_or(self.sequence);
        let awake_ms = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        // The monotonic clock stops while the machine sleeps; the wall clock does not, but may be set back.
        let age_ms = awake_ms.max(wall_ms.saturating_sub(self.begun_wall_ms));
        WriteId {
            session: self.session.id.to_vec().into(),
            sequence: self.sequence,
            acknowledged_below,
            age_ms,
            home: None,
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.session.numbers.lock().in_flight.remove(&self.sequence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledged_below_never_passes_a_write_in_flight() {
        let session = Session::random();
        let first = session.begin();
        let second = session.begin();
        assert_eq!(second.write_id().sequence, 2);
        assert_eq!(second.write_id().acknowledged_below, 1);
        drop(first);
        assert_eq!(second.write_id().acknowledged_below, 2);
        drop(second);
        assert_eq!(session.begin().write_id().acknowledged_below, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_never_grows_younger() {
        const HOUR_MS: u64 = 3_600_000;
        let session = Session::random();
        let write = session.begin();
        assert_eq!(write.write_id_at(write.begun_wall_ms + 2 * HOUR_MS).age_ms, 2 * HOUR_MS);
        tokio::time::advance(std::time::Duration::from_secs(1)).await;
        assert_eq!(write.write_id_at(write.begun_wall_ms - HOUR_MS).age_ms, 1_000);
    }
}
