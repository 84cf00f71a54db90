//! A number that a leader announces to its followers outside the log, so that an idle group needs no entries.
//!
//! A watermark is a statement about the state from one log index on, and only grows. Shards use it for their resolved
//! timestamp. An announcement may be lost; the next one replaces it.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Watermark {
    /// The value holds on replicas that have applied this entry.
    pub index: u64,
    pub value: u64,
}

/// The watermarks that a replica has heard of.
#[derive(Debug, Default)]
pub(crate) struct Watermarks {
    reached: Watermark,
    /// Waits for its index to be applied.
    pending: Option<Watermark>,
}

impl Watermarks {
    /// A pending watermark is not replaced, or a replica that always lags a little would never reach one.
    pub(crate) fn offer(&mut self, offered: Watermark, applied: u64) {
        self.reach(applied);
        if offered.value > self.reached.value {
            self.pending.get_or_insert(offered);
        }
    }

    /// The newest watermark that will hold once `index` is applied.
    pub(crate) fn newest_upto(&self, index: u64) -> Watermark {
        self.pending.filter(|pending| pending.index <= index).unwrap_or(self.reached)
    }

    /// The newest watermark that holds at `applied`.
    pub(crate) fn reach(&mut self, applied: u64) -> Watermark {
        if let Some(pending) = self.pending.take_if(|pending| pending.index <= applied) {
            self.reached = pending;
        }
        self.reached
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watermark_counts_once_its_entry_is_applied_and_never_falls() {
        let mut known = Watermarks::default();
        known.offer(Watermark { index: 10, value: 100 }, 9);
        known.offer(Watermark { index: 20, value: 200 }, 9);
        assert_eq!(known.reach(9).value, 0);
        assert_eq!(known.reach(10).value, 100);
        known.offer(Watermark { index: 5, value: 50 }, 10);
        assert_eq!(known.reach(30).value, 100);
    }
}
