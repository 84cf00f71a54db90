//! When the free space that a node reports makes it read-only.

use crate::limits::{DISK_FULL_BYTES_MAX, DISK_FULL_BYTES_MIN, DISK_FULL_PERCENT};
use phoenixmldb_proto::admin::NodeLoad;

/// Free bytes of a disk, and all that it has for programs. Blocks that are reserved for the system count as used, as in
/// `df`. `None`: the node does not say.
pub(crate) fn room(load: &NodeLoad) -> Option<(u64, u64)> {
    let free = load.disk_free_bytes;
    (load.disk_total_bytes > 0).then_some((free, load.disk_used_bytes + free))
}

/// Whether a node has to stop writing, because its disk is nearly full. One that `was_full` needs twice as much room.
#[must_use]
pub fn is_disk_full(load: &NodeLoad, was_full: bool) -> bool {
    let factor = if was_full { 2 } else { 1 };
    room(load).is_some_and(|(free, all)| free < reserve(all) * factor)
}

/// Whether half of the room is gone that is left on a full disk.
#[must_use]
pub fn is_disk_exhausted(load: &NodeLoad) -> bool {
    room(load).is_some_and(|(free, all)| free < reserve(all) / 2)
}

/// What is to stay free of a disk, in bytes.
#[must_use]
pub fn reserve(all: u64) -> u64 {
    (all / 100 * DISK_FULL_PERCENT).clamp(DISK_FULL_BYTES_MIN, DISK_FULL_BYTES_MAX)
}
