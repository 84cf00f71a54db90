//! Lets a test scale a node down, so that a hundred documents take the access paths of millions.
//!
//! `PHOENIXMLDB_SCALE_DOWN` sets the size of the document cache in bytes, and lowers every threshold that is read through
//! [`scaled`]. Optimized builds honor it too, because it changes no result, and long runs need their speed.

use std::sync::LazyLock;

/// The size of the document cache, if a test has scaled this process down.
#[must_use]
pub fn scaled_cache_bytes() -> Option<u64> {
    static BYTES: LazyLock<Option<u64>> = LazyLock::new(|| std::env::var("PHOENIXMLDB_SCALE_DOWN").ok()?.parse().ok());
    *BYTES
}

/// The effective value of a threshold that decides how a query runs, but never what it returns. Scaling takes the
/// logarithm, which brings thresholds of any magnitude within reach and keeps their order.
#[must_use]
pub fn scaled(threshold: usize) -> usize {
    if scaled_cache_bytes().is_some() { threshold.max(2).ilog2() as usize } else { threshold }
}

/// The documents from which a shard gets columns, if a test has set `PHOENIXMLDB_SCALE_COLUMNS`. It is a separate setting, because
/// columns displace most other access paths.
#[must_use]
pub fn scaled_column_documents() -> Option<usize> {
    std::env::var("PHOENIXMLDB_SCALE_COLUMNS").ok()?.parse().ok()
}
