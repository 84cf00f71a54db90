//! Keeps the covers that a run has come across in the values of postings, so that it need not look up their documents.

use crate::limits::INLINE_COVERS_KEPT_BYTES_MAX;
use phoenixmldb_store::inline_cover;
use phoenixmldb_types::{DocumentName, Timestamp};
use std::collections::HashMap;
use std::ops::Range;

/// Memory of an entry besides its name and its cover, in bytes.
const ENTRY_BYTES: usize = 2 * size_of::<(DocumentName, Range<usize>)>();

#[derive(Default)]
pub(crate) struct InlineCovers {
    /// The reader's timestamp. `None`: the run has no use for covers.
    at: Option<Timestamp>,
    covers: Vec<u8>,
    places: HashMap<DocumentName, Range<usize>>,
    bytes: usize,
}

impl InlineCovers {
    pub(crate) fn new(at: Option<Timestamp>) -> Self {
        Self { at, ..Self::default() }
    }

    /// `value` is that of one of the document's postings.
    pub(crate) fn keep(&mut self, name: &DocumentName, value: &[u8]) {
        let at = self.at.filter(|_| self.bytes < INLINE_COVERS_KEPT_BYTES_MAX);
        let Some(cover) = at.and_then(|at| inline_cover::visible(value, at)) else { return };
        self.bytes += cover.len() + name.as_str().len() + ENTRY_BYTES;
        self.places.insert(name.clone(), self.covers.len()..self.covers.len() + cover.len());
        self.covers.extend_from_slice(cover);
    }

    pub(crate) fn get(&self, name: &DocumentName) -> Option<&[u8]> {
        self.places.get(name).map(|place| &self.covers[place.clone()])
    }
}
