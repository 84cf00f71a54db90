//! How far this node has got with erasing purged data.

use crate::limits::{ERASURE_PAUSE_FACTOR, ERASURE_PAUSE_MS_MAX};
use parking_lot::Mutex;
use phoenixmldb_types::{ShardId, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Erasures {
    /// For each shard, the last request whose data has left the files of this node.
    pub(crate) erased: Mutex<BTreeMap<ShardId, Timestamp>>,
    /// When the leader of each shard may next rewrite derived data.
    pub(crate) next_settlements: Mutex<BTreeMap<ShardId, Instant>>,
}

impl Erasures {
    pub(crate) fn erased(&self, shard: ShardId) -> Timestamp {
        self.erased.lock().get(&shard).copied().unwrap_or_default()
    }
}

/// When work that began at `begun` and has just ended may be repeated, so that it takes a small share of the node's time.
pub(crate) fn next_turn(begun: Instant) -> Instant {
    Instant::now() + (begun.elapsed() * ERASURE_PAUSE_FACTOR).min(Duration::from_millis(ERASURE_PAUSE_MS_MAX))
}
