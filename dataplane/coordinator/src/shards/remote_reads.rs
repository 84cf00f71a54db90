//! Counts the reads that each recent snapshot has sent to other nodes.

use crate::limits::{COUNTED_SNAPSHOTS_MAX, REMOTE_READS_MAX};
use parking_lot::Mutex;
use phoenixmldb_types::Timestamp;
use std::collections::{HashMap, VecDeque};
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct RemoteReads {
    counts: Mutex<Counts>,
    /// Some followers on this node have caught up with a snapshot.
    pub(crate) prepared: Notify,
}

#[derive(Default)]
struct Counts {
    by_snapshot: HashMap<Timestamp, u32>,
    oldest_first: VecDeque<Timestamp>,
}

impl RemoteReads {
    /// Returns whether the followers should be prepared now. If that fails, it is repeated ever more rarely.
    pub(crate) fn record(&self, at: Timestamp) -> bool {
        let Counts { by_snapshot, oldest_first } = &mut *self.counts.lock();
        let count = by_snapshot.entry(at).or_insert_with(|| {
            oldest_first.push_back(at);
            0
        });
        *count = count.saturating_add(1);
        let is_due = *count >= REMOTE_READS_MAX && REMOTE_READS_MAX.pow(count.ilog(REMOTE_READS_MAX)) == *count;
        if oldest_first.len() > COUNTED_SNAPSHOTS_MAX
            && let Some(oldest) = oldest_first.pop_front()
        {
            by_snapshot.remove(&oldest);
        }
        is_due
    }
}
