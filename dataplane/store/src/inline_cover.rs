//! The values of postings. Release 0.4 puts a *cover*, a copy of the indexed nodes, into them. This release neither makes nor
//! reads covers, but must store them identically while it shares a shard with that one.
//!
//! ```text
//!  value of a posting = nothing, or commit timestamp (u64) | cover, or the timestamp (u64) at which it was retired
//! ```
//!
//! A posting has a cover only while the newest version of its document has that posting, and the cover is that version's.
//! Whatever replaces the version therefore rewrites or retires its postings. Readers skip those that were retired before
//! their timestamp, so a long history adds no candidates. An empty value is always correct.

use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::limits::{INLINE_COVER_BYTES_MAX, INLINE_COVERS_BYTES_MAX};
use crate::posting::{Attachment, Posting, Postings};
use phoenixmldb_types::Timestamp;

/// Whether the value of a posting shows that the version which a reader at `at` sees does not have it.
#[must_use]
pub fn is_retired(value: &[u8], at: Timestamp) -> bool {
    value.try_into().is_ok_and(|retired| u64::from_be_bytes(retired) <= at.0)
}

/// Stores the entries and the cover of a version.
pub(crate) fn put_entries(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    commit_ts: Timestamp,
    postings: &Postings,
    is_newest: bool,
) {
    let is_small = |cover: &&Vec<u8>| {
        cover.len() <= INLINE_COVER_BYTES_MAX && cover.len() * postings.entries.len() <= INLINE_COVERS_BYTES_MAX
    };
    let inline = postings.cover.as_ref().filter(is_small).filter(|_| is_newest);
    let value = inline.map(|cover| [&commit_ts.0.to_be_bytes(), cover.as_slice()].concat()).unwrap_or_default();
    for posting in &postings.entries {
        overlay.put(Cf::Index, posting.key(document), value.clone());
    }
    if let Some(cover) = &postings.cover {
        overlay.put(Cf::Index, Attachment::Cover.key(document, commit_ts), cover.clone());
    }
}

/// Removes the covers of postings. `retired_at` is the commit from which no version has them, if that is known.
pub(crate) fn clear<'a>(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    postings: impl Iterator<Item = &'a Posting>,
    retired_at: Option<Timestamp>,
) -> Result<(), KvError> {
    let cleared = retired_at.map(|at| at.0.to_be_bytes().to_vec()).unwrap_or_default();
    for key in postings.map(|posting| posting.key(document)) {
        // The posting of a dropped index must not come back.
        if overlay.get(Cf::Index, &key)?.is_some_and(|value| value != cleared) {
            overlay.put(Cf::Index, key, cleared.clone());
        }
    }
    Ok(())
}
