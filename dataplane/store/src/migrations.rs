//! Replay: the *covers* of release 0.4.0, which are copies of the indexed nodes of a version.
//!
//! Nothing makes or reads covers. Logs and the versions that a split transfers may still have them, and the scrub compares replicas
//! byte for byte, so they are stored as that release stored them. Nothing here may change without a feature gate.
//!
//! ```text
//!  value of a posting with a cover = commit timestamp (u64) | cover
//! ```
//!
//! A posting has a cover only while the newest version of its document has that posting, and the cover is that version's.

use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::limits::{INLINE_COVER_BYTES_MAX, INLINE_COVERS_BYTES_MAX};
use crate::posting::{Attachment, Postings};
use crate::{columns, keyspace};
use phoenixmldb_types::Timestamp;

/// Stores the cover of a version, if it has one. Returns the value for its postings.
pub(crate) fn put_cover(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    commit_ts: Timestamp,
    postings: &Postings,
    is_newest: bool,
) -> Vec<u8> {
    let Some(cover) = &postings.cover else { return Vec::new() };
    overlay.put(Cf::Index, Attachment::Cover.key(document, commit_ts), cover.clone());
    let is_small =
        cover.len() <= INLINE_COVER_BYTES_MAX && cover.len() * postings.entries.len() <= INLINE_COVERS_BYTES_MAX;
    if is_small && is_newest { [&commit_ts.0.to_be_bytes(), cover.as_slice()].concat() } else { Vec::new() }
}

/// Whether the postings of a version are retired when it is replaced. The first releases retired none, and a log entry must have the
/// same effect in every release. Covers, retention and columns each show that those releases did not apply the entry.
pub(crate) fn retires_postings(view: &dyn Snapshot, document: &[u8], commit_ts: Timestamp) -> Result<bool, KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    Ok(view.get(Cf::Index, &Attachment::Cover.key(document, commit_ts))?.is_some()
        || view.get(Cf::Meta, &keyspace::retention(shard, container))?.is_some()
        || columns::get(view, shard, container)?.is_some())
}
