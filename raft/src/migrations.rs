//! Reads what earlier releases have stored in a Raft log, and returns today's values.
//!
//! Two more traces need no code of their own, because a damaged disk can look the same: a log that was purged beyond the
//! stored state (`lost_entries.rs`), and a database without a sync mark.

use crate::format::Format;
use crate::type_config::LogId;
use crate::watermark::Watermark;

/// The commit index of a group and its watermark, which early releases did not store.
pub(crate) fn decode_committed(bytes: &[u8]) -> std::io::Result<(LogId, Watermark)> {
    let (committed, watermark) = LogId::decode_more("committed position", bytes)?;
    Ok((committed, watermark.unwrap_or_default()))
}
