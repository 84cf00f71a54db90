//! Caches the decoded parts of segments with columns, and records which columns queries want.

use crate::limits::COLUMN_PART_BYTES;
use parking_lot::Mutex;
use phoenixmldb_columns::{DecodedPart, PartKey};
use phoenixmldb_protocol::cache::Cache;
use phoenixmldb_types::{ContainerId, ShardId};
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SegmentKey {
    pub(crate) shard: ShardId,
    pub(crate) container: ContainerId,
    /// The number of the replica's state, which changes when a snapshot replaces it.
    pub(crate) state: u64,
    pub(crate) id: u64,
}

pub struct ColumnCache {
    pub(crate) parts: Cache<(SegmentKey, PartKey), DecodedPart>,
    demand: Mutex<BTreeSet<(ShardId, ContainerId)>>,
}

impl ColumnCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { parts: Cache::new(bytes_max, COLUMN_PART_BYTES), demand: Mutex::default() }
    }

    pub(crate) fn record_demand(&self, shard: ShardId, container: ContainerId) {
        self.demand.lock().insert((shard, container));
    }

    /// Whether a query has had a use for the columns since the last call.
    pub fn take_demand(&self, shard: ShardId, container: ContainerId) -> bool {
        self.demand.lock().remove(&(shard, container))
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.parts.retain(|(segment, _)| !is_deleted(segment.container));
        self.demand.lock().retain(|(_, container)| !is_deleted(*container));
    }
}
