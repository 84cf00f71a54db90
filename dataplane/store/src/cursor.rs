//! Reads many keys in ascending order through one iterator of the database, instead of looking each one up.

use crate::kv::{Caching, Cf, Cursor, Entry, KvError, Scan, Snapshot};
use crate::limits::{CURSOR_BLOCK_STEPS_MAX, CURSOR_STEPS_MAX};
use bytes::Bytes;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// Finds keys in any order, and is fastest when each closely follows the one before.
pub struct ForwardCursor<'a> {
    cursor: Box<dyn Cursor + 'a>,
    /// The cursor is at the first key at or after this one. Empty until it has been positioned.
    floor: Vec<u8>,
    steps_max: usize,
}

impl<'a> ForwardCursor<'a> {
    #[must_use]
    pub fn new(snapshot: &'a dyn Snapshot, cf: Cf, range: Range<Vec<u8>>, caching: Caching) -> Self {
        let steps_max = if cf == Cf::Block { CURSOR_BLOCK_STEPS_MAX } else { CURSOR_STEPS_MAX };
        Self { cursor: snapshot.cursor(cf, range, caching), floor: Vec::new(), steps_max }
    }

    /// The first entry at or after a key.
    pub fn at_or_after(&mut self, key: &[u8]) -> Result<Option<Entry<'_>>, KvError> {
        let is_ahead = !self.floor.is_empty() && *self.floor <= *key;
        if !(is_ahead && self.step_to(key)) {
            self.cursor.seek(key);
        }
        key.clone_into(&mut self.floor);
        self.cursor.entry()
    }

    /// False if the key is too far away, or the cursor has failed. A seek recovers from a corrupt page.
    fn step_to(&mut self, key: &[u8]) -> bool {
        for step in 0..=self.steps_max {
            match self.cursor.key().map(|current| current.is_some_and(|current| current < key)) {
                Ok(true) if step < self.steps_max => self.cursor.advance(),
                Ok(is_before) => return !is_before,
                Err(_) => break,
            }
        }
        false
    }
}

/// A view that serves the lookups within one range of some families from cursors.
pub struct ReadAhead<'a> {
    base: &'a dyn Snapshot,
    range: Range<Vec<u8>>,
    caching: Caching,
    /// Each is opened by the first lookup, because a scan often needs only one of them.
    cursors: Vec<(Cf, Mutex<Option<ForwardCursor<'a>>>)>,
}

impl<'a> ReadAhead<'a> {
    #[must_use]
    pub fn new(base: &'a dyn Snapshot, families: &[Cf], range: Range<Vec<u8>>, caching: Caching) -> Self {
        Self { base, range, caching, cursors: families.iter().map(|cf| (*cf, Mutex::default())).collect() }
    }
}

impl Snapshot for ReadAhead<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let is_within = *self.range.start <= *key && *key < *self.range.end;
        let Some((_, cursor)) = self.cursors.iter().find(|(family, _)| *family == cf && is_within) else {
            return self.base.get(cf, key);
        };
        let mut cursor = cursor.lock().unwrap_or_else(PoisonError::into_inner);
        let cursor = cursor.get_or_insert_with(|| ForwardCursor::new(self.base, cf, self.range.clone(), self.caching));
        match cursor.at_or_after(key) {
            Ok(entry) => Ok(entry.filter(|(found, _)| *found == key).map(|(_, value)| Bytes::copy_from_slice(value))),
            // The corrupt page may belong to a neighboring key.
            Err(_) => self.base.get(cf, key),
        }
    }

    fn get_uncached(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.base.get_uncached(cf, key)
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.base.scan(cf, range)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, Kv, MemoryKv};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn reading_ahead_finds_what_lookups_find_in_any_order(
            stored in prop::collection::btree_set(0u8..60, 0..40),
            mut wanted in prop::collection::vec(0u8..60, 0..40),
            is_sorted: bool,
        ) {
            let kv = MemoryKv::default();
            let mut batch = Batch::default();
            stored.iter().for_each(|key| batch.put(Cf::Index, vec![*key], vec![*key, 1]));
            kv.write(batch).unwrap();
            if is_sorted {
                wanted.sort_unstable();
            }
            let base = kv.snapshot();
            let ahead = ReadAhead::new(&*base, &[Cf::Index], vec![5]..vec![50], Caching::Keep);
            for key in wanted {
                prop_assert_eq!(ahead.get(Cf::Index, &[key]), base.get(Cf::Index, &[key]));
            }
        }
    }
}
