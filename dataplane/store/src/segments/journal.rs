//! The documents that have been written or deleted since their words were last put into a segment.
//!
//! Entries are numbered, so a reader starts behind the tombstones of those that are done.

use super::keys::IndexKeys;
use crate::kv::{Caching, Cf, KvError, Overlay, Snapshot};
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
    first_names(snapshot, keys, entries, None, usize::MAX)
}

/// The lowest `count` names behind `after`. The memory does not depend on the number of entries.
pub fn first_names(
    snapshot: &dyn Snapshot,
    keys: &IndexKeys,
    entries: Range<u64>,
    after: Option<&DocumentName>,
    count: usize,
) -> Result<BTreeSet<DocumentName>, KvError> {
    let mut names: BTreeSet<DocumentName> = BTreeSet::new();
    if entries.is_empty() {
        return Ok(names);
    }
    let first = keys.journal(entries.start);
    let mut cursor = snapshot.cursor(Cf::Index, first.clone()..keys.journal(entries.end), Caching::Keep);
    cursor.seek(&first);
    while let Some((_, name)) = cursor.entry()? {
        if after.is_none_or(|after| name > after.as_str().as_bytes())
            && (names.len() < count || names.last().is_some_and(|last| name < last.as_str().as_bytes()))
            && names.insert(parse_name(name)?)
            && names.len() > count
        {
            names.pop_last();
        }
        cursor.advance();
    }
    Ok(names)
}

pub(super) fn parse_name(bytes: &[u8]) -> Result<DocumentName, KvError> {
    let name = std::str::from_utf8(bytes).ok().and_then(|name| DocumentName::parse(name).ok());
    name.ok_or_else(|| KvError::damaged("text index", "a document name is invalid"))
}
