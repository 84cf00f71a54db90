//! Divides the memory of this process among queries, caches and writes.

use crate::limits::{
    FEED_WINDOWS_BYTES_MAX, PUT_COPIES_MAX, PUTS_BYTES_MAX, REQUEST_BODIES_BYTES_MAX, REQUEST_BYTES_MAX,
    REQUEST_MEMORY_PERCENT,
};
use phoenixmldb_coordinator::limits::BUFFERED_BYTES_MAX;
use phoenixmldb_raft::host::memory_bytes;
use phoenixmldb_runtime::sizing;

/// The memory left for requests and query caches. `None` if the system does not report its memory.
fn spare_bytes() -> Option<u64> {
    memory_bytes().map(sizing::spare_bytes)
}

/// Bytes that one request may have allocated at one time.
#[must_use]
pub(crate) fn request_bytes_max() -> u64 {
    spare_bytes()
        .map_or(REQUEST_BYTES_MAX, |bytes| REQUEST_BYTES_MAX.min(bytes.saturating_mul(REQUEST_MEMORY_PERCENT) / 100))
}

/// Bytes of the keys that are kept for change feeds that catch up: at most a sixteenth of the spare memory.
#[must_use]
pub(crate) fn feed_windows_bytes_max() -> usize {
    spare_bytes().map_or(FEED_WINDOWS_BYTES_MAX, |bytes| FEED_WINDOWS_BYTES_MAX.min(bytes / 16)) as usize
}

/// Bytes that all puts in progress may hold together: at most half of the spare memory.
#[must_use]
pub(crate) fn puts_bytes_max() -> u64 {
    spare_bytes().map_or(PUTS_BYTES_MAX, |bytes| PUTS_BYTES_MAX.min(bytes / 2))
}

/// Bytes that the bodies of all HTTP requests may hold together: at most half of the spare memory.
#[must_use]
pub fn request_bodies_bytes_max() -> u64 {
    spare_bytes().map_or(REQUEST_BODIES_BYTES_MAX, |bytes| REQUEST_BODIES_BYTES_MAX.min(bytes / 2))
}

/// The largest put, batch or transaction that fits into memory when it is written as a whole, in bytes.
#[must_use]
pub(crate) fn write_bytes_max() -> u64 {
    puts_bytes_max() / PUT_COPIES_MAX
}

/// Bytes of changes that all open transactions may buffer together: at most a quarter of the spare memory.
#[must_use]
pub(crate) fn buffered_bytes_max() -> u64 {
    spare_bytes().map_or(BUFFERED_BYTES_MAX, |bytes| BUFFERED_BYTES_MAX.min(bytes / 4))
}
