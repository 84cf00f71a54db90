//! Estimates where the bytes of a log are. A log of few entries can have many bytes, and then it has to be purged all
//! the same.
//!
//! ```text
//!   entries  ──┬────────┬──┬─┬──────────┬───►        marks, each with the bytes appended up to it
//!              └ purged ┘  └── stays ───┘
//! ```

use crate::limits::{LOG_MARK_BYTES, PURGE_BATCH_ENTRIES};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(crate) struct LogSize {
    total: u64,
    /// The part of the total that has been purged.
    purged: u64,
    /// Pairs of an index and the bytes appended up to the end of that entry, ascending.
    marks: VecDeque<(u64, u64)>,
    /// The total when a snapshot was last requested.
    asked: u64,
}

impl LogSize {
    pub(crate) fn append(&mut self, index: u64, bytes: u64) {
        self.total += bytes;
        let is_far =
            |(at, total): &(u64, u64)| index >= at + PURGE_BATCH_ENTRIES || self.total >= total + LOG_MARK_BYTES;
        if self.marks.back().is_none_or(is_far) {
            self.marks.push_back((index, self.total));
        }
    }

    /// Removes the entries from this index on. Their bytes still count.
    pub(crate) fn truncate(&mut self, from: u64) {
        self.marks.truncate(self.marks.partition_point(|(index, _)| *index < from));
    }

    pub(crate) fn purge(&mut self, upto: u64) {
        // The last of these marks says how many bytes lie before the next entry.
        self.marks.drain(..self.marks.partition_point(|(index, _)| *index <= upto).saturating_sub(1));
        if let Some((_, total)) = self.marks.front().filter(|(index, _)| *index <= upto) {
            self.purged = *total;
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.total - self.purged
    }

    /// The first index whose purge leaves at most `bytes`, as far as the marks allow; 0 if the log has no more than that.
    pub(crate) fn shrinks_at(&self, bytes: u64) -> u64 {
        if self.bytes() <= bytes {
            return 0;
        }
        let first = self.marks.partition_point(|(_, total)| self.total - total > bytes);
        self.marks.get(first).or(self.marks.back()).map_or(0, |(index, _)| *index)
    }

    /// The last index that can be purged if about `bytes` stay; 0 if the log has no more than that.
    pub(crate) fn purgeable_upto(&self, bytes: u64) -> u64 {
        let before = self.marks.partition_point(|(_, total)| total + bytes <= self.total);
        before.checked_sub(1).map_or(0, |last| self.marks[last].0)
    }

    /// Whether more than `bytes` were appended since the snapshot at this index, and since a snapshot was last
    /// requested.
    pub(crate) fn needs_snapshot(&mut self, snapshot: u64, bytes: u64) -> bool {
        let before = self.marks.partition_point(|(index, _)| *index <= snapshot);
        let since = before.checked_sub(1).map_or(0, |last| self.marks[last].1).max(self.asked);
        let wants = self.total - since > bytes;
        if wants {
            self.asked = self.total;
        }
        wants
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_a_log_counts_bytes_and_not_entries() {
        let mut log_size = LogSize::default();
        (1..=10).for_each(|index| log_size.append(index, LOG_MARK_BYTES));
        assert_eq!([0, 1, 3, 9, 10].map(|kept| log_size.purgeable_upto(kept * LOG_MARK_BYTES)), [10, 9, 7, 1, 0]);
        log_size.purge(7);
        assert_eq!([3, 4].map(|kept| log_size.purgeable_upto(kept * LOG_MARK_BYTES)), [7, 0]);
        log_size.truncate(9);
        log_size.append(9, 1);
        assert_eq!(log_size.purgeable_upto(2 * LOG_MARK_BYTES + 1), 8, "what was cut off still counts");

        let mut log_size = LogSize::default();
        (1..=1_000).for_each(|index| log_size.append(index, 10));
        let kept = 1_000 - log_size.purgeable_upto(5_000);
        assert!((500..500 + PURGE_BATCH_ENTRIES).contains(&kept), "{kept}");
    }

    #[test]
    fn shrinking_a_log_removes_an_entry_larger_than_the_limit() {
        let mut log_size = LogSize::default();
        log_size.append(1, 10);
        log_size.append(2, 50 << 20);
        log_size.append(3, 10);
        assert_eq!([0, 1 << 20, 60 << 20].map(|bytes| log_size.shrinks_at(bytes)), [2, 2, 0]);
        log_size.purge(2);
        assert_eq!(log_size.bytes(), 10);
    }

    #[test]
    fn a_snapshot_is_requested_once_per_number_of_bytes() {
        let mut log_size = LogSize::default();
        log_size.append(1, 100);
        assert!(!log_size.needs_snapshot(0, 100));
        log_size.append(2, 1);
        assert_eq!([0, 0].map(|snapshot| log_size.needs_snapshot(snapshot, 100)), [true, false]);
        log_size.append(70, 101);
        assert!(!log_size.needs_snapshot(70, 100), "there is one of all that");
        assert!(log_size.needs_snapshot(1, 100));
    }
}
