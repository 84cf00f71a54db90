//! The safe point: the oldest timestamp at which a shard can be read. Below it, versions may have been removed.
//!
//! ```text
//!  ── newest version of each document ──┤ safe point ├── every version ──┤ resolved ├── new versions ──
//! ```
//!
//! The leader proposes a safe point that is older than every transaction and every query may be (`limits::HISTORY_MS`),
//! so nobody has to count readers. A reader that comes with an older timestamp is refused. So is a transaction that
//! began before the safe point, because the deletion with which it conflicts may have been removed.
//!
//! The safe point never passes the resolved timestamp. So nothing can be committed below it, and no transaction that
//! holds a lock began below it.

use crate::limits::COLLECTED_VERSIONS_MAX;
use crate::meta::{put_timestamp, timestamp};
use crate::retention;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{KvError, Snapshot, version_gc};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};

pub fn get(snapshot: &dyn Snapshot, shard: ShardId) -> Result<Timestamp, KvError> {
    timestamp(snapshot, shard, MetaTag::SafePoint)
}

/// True when a reader at `at` finds everything that it has ever found.
pub fn is_readable(snapshot: &dyn Snapshot, shard: ShardId, at: Timestamp) -> Result<bool, KvError> {
    Ok(at >= get(snapshot, shard)?)
}

/// Raises the safe point, and removes garbage of these documents: at most [`COLLECTED_VERSIONS_MAX`] versions.
pub(crate) fn advance(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    below: Timestamp,
    documents: &[(ContainerId, DocumentName)],
) -> Result<(), KvError> {
    let below = below.min(timestamp(overlay, shard, MetaTag::Resolved)?).max(get(overlay, shard)?);
    put_timestamp(overlay, shard, MetaTag::SafePoint, below);
    let mut left = COLLECTED_VERSIONS_MAX;
    for (container, name) in documents {
        let document = keyspace::document(shard, *container, name);
        let floor = retention::floor(overlay, shard, *container)?;
        left -= version_gc::remove(overlay, &document, floor, left)?;
        if left == 0 {
            break;
        }
    }
    Ok(())
}
