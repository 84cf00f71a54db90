//! The values of postings: nothing, or the timestamp (u64) at which the posting was retired.
//!
//! Whatever replaces a version rewrites or retires its postings. Readers skip those that were retired before their timestamp, so a
//! long history adds no candidates. An empty value is always correct, and a [longer one](crate::migrations) means the same.

use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::migrations;
use crate::posting::{Posting, Postings};
use phoenixmldb_types::Timestamp;

/// Whether the value of a posting shows that the version which a reader at `at` sees does not have it.
#[must_use]
pub fn is_retired(value: &[u8], at: Timestamp) -> bool {
    value.try_into().is_ok_and(|retired| u64::from_be_bytes(retired) <= at.0)
}

/// Stores the entries of a version.
pub(crate) fn put_entries(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    commit_ts: Timestamp,
    postings: &Postings,
    is_newest: bool,
) {
    let value = migrations::put_cover(overlay, document, commit_ts, postings, is_newest);
    for posting in &postings.entries {
        overlay.put(Cf::Index, posting.key(document), value.clone());
    }
}

/// Resets the values of postings. `retired_at` is the commit from which no version has them, if that is known.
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
