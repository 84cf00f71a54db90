//! The documents of a sort, a grouping or a join table, of which only the first ones stay in memory.
//!
//! The others are known by their addresses. They are read again, at the timestamp of the query, when they are needed.

use super::access::size_bytes;
use crate::limits::{HELD_DOCUMENTS_BYTES_MAX, LARGE_DOCUMENT_BYTES_MIN, RELOADS_MAX};
use crate::shards::{DocumentAddress, Shards};
use hashbrown::HashMap;
use phoenixmldb_xdm::Tree;
use phoenixmldb_xdm::error::Result;
use std::sync::Arc;

enum Entry {
    Held(Arc<Tree>),
    Released { address: DocumentAddress, bytes: u32, reloads: u8 },
}

/// Documents are numbered in the order in which they are added.
pub(super) struct DocumentTable {
    entries: Vec<Entry>,
    held_bytes: u64,
    held_bytes_max: u64,
    /// How much more may be held because it is read again and again.
    popular_bytes_max: u64,
    /// The released documents that the latest call of [`Self::load`] has asked for.
    loaded: HashMap<usize, Arc<Tree>>,
    has_released: bool,
}

impl DocumentTable {
    pub(super) fn new(held_bytes_max: u64, popular_bytes_max: u64) -> Self {
        Self {
            entries: Vec::new(),
            held_bytes: 0,
            held_bytes_max,
            popular_bytes_max,
            loaded: HashMap::new(),
            has_released: false,
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) const fn held_bytes(&self) -> u64 {
        self.held_bytes
    }

    pub(super) const fn has_released(&self) -> bool {
        self.has_released
    }

    /// Returns the number of the document. Without an address, it stays in memory whatever its size.
    pub(super) fn add(&mut self, tree: &Arc<Tree>, address: Option<DocumentAddress>) -> usize {
        let bytes = size_bytes(tree);
        let entry = match address.filter(|_| self.held_bytes + bytes > self.held_bytes_max) {
            Some(address) => {
                self.has_released = true;
                Entry::Released { address, bytes: u32::try_from(bytes).unwrap_or(u32::MAX), reloads: 0 }
            }
            None => {
                self.held_bytes += bytes;
                Entry::Held(tree.clone())
            }
        };
        self.entries.push(entry);
        self.entries.len() - 1
    }

    /// The size of a document, or `None` if the table holds it.
    pub(super) fn released_bytes(&self, number: usize) -> Option<u64> {
        match &self.entries[number] {
            Entry::Held(_) => None,
            Entry::Released { bytes, .. } => Some(u64::from(*bytes)),
        }
    }

    /// `None` if the document has to be loaded first.
    pub(super) fn tree(&self, number: usize) -> Option<&Arc<Tree>> {
        match &self.entries[number] {
            Entry::Held(tree) => Some(tree),
            Entry::Released { .. } => self.loaded.get(&number),
        }
    }

    /// Makes the trees of these distinct documents available, in place of those that were loaded before.
    pub(super) fn load(&mut self, numbers: &[usize], shards: &dyn Shards) -> Result<()> {
        if numbers.iter().all(|number| self.tree(*number).is_some()) {
            return Ok(());
        }
        let mut earlier = std::mem::take(&mut self.loaded);
        self.loaded.extend(numbers.iter().filter_map(|number| earlier.remove_entry(number)));
        drop(earlier);
        let missing = |number: &usize| match &self.entries[*number] {
            Entry::Released { address, .. } if !self.loaded.contains_key(number) => Some((*number, address)),
            Entry::Released { .. } | Entry::Held(_) => None,
        };
        let (missing, addresses): (Vec<usize>, Vec<&DocumentAddress>) = numbers.iter().filter_map(missing).unzip();
        for (number, root) in missing.into_iter().zip(shards.reload(&addresses)?) {
            if self.is_popular(number) {
                self.entries[number] = Entry::Held(root.tree);
            } else {
                self.loaded.insert(number, root.tree);
            }
        }
        Ok(())
    }

    /// Counts a reload. Returns whether the document is held from now on, which bounds the work for one with many tuples.
    fn is_popular(&mut self, number: usize) -> bool {
        let Entry::Released { bytes, reloads, .. } = &mut self.entries[number] else { return false };
        let bytes = u64::from(*bytes);
        *reloads = reloads.saturating_add(1);
        // Reading a large document for each of its keys would take far longer than any other plan.
        let least = if bytes >= LARGE_DOCUMENT_BYTES_MIN { HELD_DOCUMENTS_BYTES_MAX } else { 0 };
        let bytes_max = self.held_bytes_max.saturating_add(self.popular_bytes_max).max(least);
        let is_popular = *reloads >= RELOADS_MAX && self.held_bytes + bytes <= bytes_max;
        if is_popular {
            self.held_bytes += bytes;
        }
        is_popular
    }
}
