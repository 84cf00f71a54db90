//! Caches the decoded parts of segments with columns, and records which columns queries want.

use super::segments::SegmentKey;
use crate::limits::{COLUMN_DEMAND_MS, COLUMN_PART_BYTES};
use parking_lot::Mutex;
use phoenixmldb_columns::{DecodedPart, PartKey};
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_types::{ContainerId, ShardId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

pub struct ColumnCache {
    pub(crate) parts: Cache<(SegmentKey, PartKey), DecodedPart>,
    /// When a query last had a use for the columns.
    demand: Mutex<BTreeMap<(ShardId, ContainerId), Instant>>,
}

impl ColumnCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { parts: Cache::new("columns", bytes_max, COLUMN_PART_BYTES), demand: Mutex::default() }
    }

    pub(crate) fn record_demand(&self, shard: ShardId, container: ContainerId, now: Instant) {
        self.demand.lock().insert((shard, container), now);
    }

    /// Whether a query has recently had a use for the columns.
    pub fn is_in_demand(&self, shard: ShardId, container: ContainerId, now: Instant) -> bool {
        self.demand
            .lock()
            .get(&(shard, container))
            .is_some_and(|last| now < *last + Duration::from_millis(COLUMN_DEMAND_MS))
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.parts.retain(|(segment, _)| !is_deleted(segment.container));
        self.demand.lock().retain(|(_, container), _| !is_deleted(*container));
    }
}
