//! The documents that have been written or deleted since their words were last put into a segment.
//!
//! Entries are numbered, so a reader starts behind the tombstones of those that are done.

use super::keys::IndexKeys;
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use phoenixmldb_types::DocumentName;
use std::collections::BTreeSet;
use std::ops::Range;

/// The sequence numbers of the entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Journal {
    pub start: u64,
    pub end: u64,
}

impl Journal {
    #[must_use]
    pub const fn entries(self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    pub(crate) fn append(&mut self, overlay: &mut Overlay<'_>, keys: &IndexKeys, name: &DocumentName) {
        overlay.put(Cf::Index, keys.journal(self.end), name.as_str().into());
        self.end += 1;
    }

    /// Removes the entries below a sequence number.
    pub(super) fn truncate(&mut self, overlay: &mut Overlay<'_>, keys: &IndexKeys, below: u64) {
        while self.start < below.min(self.end) {
            overlay.delete(Cf::Index, keys.journal(self.start));
            self.start += 1;
        }
    }
}

pub fn names(
    snapshot: &dyn Snapshot,
    keys: &IndexKeys,
    entries: Range<u64>,
) -> Result<BTreeSet<DocumentName>, KvError> {
    if entries.is_empty() {
        return Ok(BTreeSet::new());
    }
    let pairs = snapshot.scan(Cf::Index, keys.journal(entries.start)..keys.journal(entries.end));
    pairs.map(|pair| parse_name(&pair?.1)).collect()
}

pub(super) fn parse_name(bytes: &[u8]) -> Result<DocumentName, KvError> {
    let name = std::str::from_utf8(bytes).ok().and_then(|name| DocumentName::parse(name).ok());
    name.ok_or_else(|| KvError::damaged("text index", "a document name is invalid"))
}
