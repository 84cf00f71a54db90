//! Ranges of keys in which a reader has found only deleted documents or retired postings, so that later readers can jump over them.
//!
//! Such keys stay until no snapshot needs them. Without this, a queue would step over all its finished jobs to find the first one.

use crate::kv::{Cf, Scan, Snapshot};
use crate::limits::{DEAD_KEYS_MIN, DEAD_RANGES_MAX};
use crate::posting_values::is_retired;
use phoenixmldb_types::Timestamp;
use rangemap::RangeSet;
use std::ops::Range;
use std::sync::Arc;

/// What holds at one timestamp, and the run of dead keys that a scan is passing. A clone shares the ranges.
#[derive(Clone, Debug, Default)]
pub struct DeadRanges {
    known: Arc<RangeSet<Vec<u8>>>,
    run: Range<Vec<u8>>,
    run_steps: usize,
}

/// Extends a key past all keys that begin with it: the versions of a document, or nothing more for a posting.
fn past(key: &[u8]) -> Vec<u8> {
    [key, &[u8::MAX; size_of::<u64>() + 1]].concat()
}

impl DeadRanges {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.known.iter().map(|range| 2 * size_of_val(range) + range.start.len() + range.end.len()).sum()
    }

    /// Excludes a posting or a document that may be alive.
    pub fn revive(&mut self, key: &[u8]) {
        let keys = key.to_vec()..past(key);
        if self.known.overlaps(&keys) {
            let known = Arc::make_mut(&mut self.known);
            known.remove(keys);
            if let Some(last) = known.last().filter(|_| known.len() > DEAD_RANGES_MAX).cloned() {
                known.remove(last);
            }
        }
    }

    /// Adds a dead posting or document to the run, whose last key it has to follow or precede directly. Returns the known range
    /// around it, over which the scan has to jump.
    pub fn pass(&mut self, key: &[u8]) -> Option<&Range<Vec<u8>>> {
        let key = key.to_vec();
        let known = self.known.get(&key);
        let Range { start, end } = known.cloned().unwrap_or_else(|| Range { end: past(&key), start: key });
        if self.run_steps == 0 || start < self.run.start {
            self.run.start = start;
        }
        if self.run_steps == 0 || end > self.run.end {
            self.run.end = end;
        }
        // A run that touches a known range always extends it.
        self.run_steps += if known.is_some() { DEAD_KEYS_MIN - 1 } else { 1 };
        known
    }

    /// Call it at a live key, and whenever the scan moves elsewhere.
    pub fn end_run(&mut self) {
        if std::mem::take(&mut self.run_steps) >= DEAD_KEYS_MIN
            && (self.known.len() < DEAD_RANGES_MAX || self.known.overlaps(&self.run))
        {
            Arc::make_mut(&mut self.known).insert(self.run.clone());
        }
    }
}

/// The postings of one index that a reader at `at` has to consider.
#[derive(Clone, Copy)]
pub struct CurrentPostings<'a> {
    pub snapshot: &'a dyn Snapshot,
    pub at: Timestamp,
    pub dead: &'a std::cell::RefCell<DeadRanges>,
}

impl<'a> CurrentPostings<'a> {
    pub fn scan(self, mut keys: Range<Vec<u8>>, is_descending: bool) -> Scan<'a> {
        let open = move |keys: &Range<Vec<u8>>| -> Scan<'a> {
            match is_descending {
                _ if keys.is_empty() => Box::new(std::iter::empty()),
                true => self.snapshot.scan_backwards(Cf::Index, keys.clone()),
                false => self.snapshot.scan(Cf::Index, keys.clone()),
            }
        };
        let mut postings = open(&keys);
        Box::new(std::iter::from_fn(move || {
            let mut dead = self.dead.borrow_mut();
            loop {
                match postings.next() {
                    Some(Ok((key, value))) if is_retired(&value, self.at) => {
                        let Some(known) = dead.pass(&key) else { continue };
                        if is_descending {
                            keys.end.clone_from(&known.start)
                        } else {
                            keys.start.clone_from(&known.end)
                        }
                        postings = open(&keys);
                    }
                    other => {
                        dead.end_run();
                        return other;
                    }
                }
            }
        }))
    }
}
