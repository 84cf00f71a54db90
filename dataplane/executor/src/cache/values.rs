//! An in-memory index over the values of one element or attribute in one shard.
//!
//! It only selects documents and never decides a result: the fragment still runs over each document that it names.

use super::container::HeapSize;
use super::value_keys::Keys;
use crate::key_ranges::KeyRanges;
use crate::limits::RECENT_VALUES_DOCUMENTS_MAX;
use crate::scale::scaled;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A large immutable run, and a small one for the documents that have changed since, so that a write costs little.
pub(crate) struct CachedValues {
    base: Arc<SortedRun>,
    recent: SortedRun,
    /// The documents whose entries in `base` no longer count.
    superseded: BTreeSet<DocumentName>,
    /// An estimate of the documents in the shard, including those without a value.
    pub(crate) documents: usize,
    /// The last document that it knows about; `None`: it knows about all.
    pub(crate) last: Option<DocumentName>,
}

/// Keys with their documents. [`SortedRun::finish`] sorts them.
#[derive(Default)]
pub(crate) struct SortedRun {
    documents: Vec<DocumentName>,
    name_bytes: usize,
    keys: Vec<u8>,
    entries: Vec<Entry>,
}

#[derive(Clone, Copy)]
struct Entry {
    key_start: usize,
    key_length: u32,
    /// An index into `documents`.
    document: u32,
}

impl Entry {
    fn key(self, keys: &[u8]) -> &[u8] {
        &keys[self.key_start..][..self.key_length as usize]
    }
}

impl HeapSize for SortedRun {
    fn heap_bytes(&self) -> usize {
        size_of_val(&self.documents[..]) + self.name_bytes + self.keys.len() + size_of_val(&self.entries[..])
    }
}

impl HeapSize for CachedValues {
    fn heap_bytes(&self) -> usize {
        let superseded: usize = self.superseded.iter().map(|name| size_of_val(name) + name.as_str().len()).sum();
        self.base.heap_bytes() + self.recent.heap_bytes() + superseded
    }
}

impl SortedRun {
    /// Adds a document that is not in the run yet.
    pub(crate) fn add(&mut self, name: &DocumentName, keys: &Keys) {
        if !keys.is_empty() {
            let document = self.push_document(name);
            keys.iter().for_each(|key| self.push_entry(key, document));
        }
    }

    fn push_document(&mut self, name: &DocumentName) -> u32 {
        self.name_bytes += name.as_str().len();
        self.documents.push(name.clone());
        u32::try_from(self.documents.len() - 1).expect("a shard has fewer than 2^32 documents")
    }

    fn push_entry(&mut self, key: &[u8], document: u32) {
        let key_length = u32::try_from(key.len()).expect("keys are short");
        self.entries.push(Entry { key_start: self.keys.len(), key_length, document });
        self.keys.extend_from_slice(key);
    }

    /// Sorts the entries, and stores equal keys once.
    fn finish(mut self) -> Self {
        self.entries.sort_by(|one, other| one.key(&self.keys).cmp(other.key(&self.keys)));
        let mut keys = Vec::new();
        for equal in self.entries.chunk_by_mut(|one, other| one.key(&self.keys) == other.key(&self.keys)) {
            let key_start = keys.len();
            keys.extend_from_slice(equal[0].key(&self.keys));
            equal.iter_mut().for_each(|entry| entry.key_start = key_start);
        }
        self.keys = keys;
        self.keys.shrink_to_fit();
        self.entries.shrink_to_fit();
        self.documents.shrink_to_fit();
        self
    }

    /// `new` with the documents of this run that have not been `replaced`.
    fn merged(&self, replaced: &BTreeSet<DocumentName>, mut new: Self) -> Self {
        let renumber = |name: &DocumentName| (!replaced.contains(name)).then(|| new.push_document(name));
        let numbers: Vec<Option<u32>> = self.documents.iter().map(renumber).collect();
        for entry in &self.entries {
            if let Some(document) = numbers[entry.document as usize] {
                new.push_entry(entry.key(&self.keys), document);
            }
        }
        new.finish()
    }

    /// The entries with an accepted key. Entries and ranges leapfrog, so the cost depends on the shorter list.
    fn accepted(&self, ranges: &KeyRanges) -> impl Iterator<Item = &[Entry]> {
        let mut rest = &self.entries[..];
        std::iter::from_fn(move || {
            let range = ranges.at_or_after(rest.first()?.key(&self.keys))?;
            rest = &rest[rest.partition_point(|entry| *entry.key(&self.keys) < *range.start)..];
            let (within, after) = rest.split_at(rest.partition_point(|entry| *entry.key(&self.keys) < *range.end));
            rest = after;
            Some(within)
        })
    }

    fn find(&self, ranges: &KeyRanges) -> impl Iterator<Item = &DocumentName> {
        let mut found: Vec<u32> = self.accepted(ranges).flatten().map(|entry| entry.document).collect();
        found.sort_unstable();
        found.dedup();
        found.into_iter().map(|document| &self.documents[document as usize])
    }
}

impl CachedValues {
    pub(crate) fn new(run: SortedRun, documents: usize, last: Option<DocumentName>) -> Self {
        let base = Arc::new(run.finish());
        Self { base, recent: SortedRun::default(), superseded: BTreeSet::new(), documents, last }
    }

    /// The values after some documents have changed. `new` has those that still exist.
    pub(crate) fn updated(&self, changed: &BTreeSet<DocumentName>, new: SortedRun, documents: usize) -> Self {
        let recent = self.recent.merged(changed, new);
        let superseded = &self.superseded | changed;
        let last = self.last.clone();
        if superseded.len() <= scaled(RECENT_VALUES_DOCUMENTS_MAX) {
            return Self { base: self.base.clone(), recent, superseded, documents, last };
        }
        let base = Arc::new(self.base.merged(&superseded, recent));
        Self { base, recent: SortedRun::default(), superseded: BTreeSet::new(), documents, last }
    }

    /// An upper bound on the documents that [`Self::find`] returns, and a measure of what it costs.
    pub(crate) fn count(&self, ranges: &KeyRanges) -> usize {
        self.base.accepted(ranges).chain(self.recent.accepted(ranges)).map(<[Entry]>::len).sum()
    }

    /// The documents with an accepted key, each once and in no particular order.
    pub(crate) fn find(&self, ranges: &KeyRanges) -> impl Iterator<Item = &DocumentName> {
        self.base.find(ranges).filter(|name| !self.superseded.contains(*name)).chain(self.recent.find(ranges))
    }
}
