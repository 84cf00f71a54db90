//! Bounds the work on value directories by what it costs: the values that it holds, and the entries that it changes.

use crate::limits::{
    CHANGED_ENTRY_BYTES, ENTRY_MEMORY_SHARE, HELD_VALUES_PER_ENTRY, PAGES_PER_ENTRY_BUDGET,
    VALUE_DIRECTORY_PAGE_ENTRIES, WRITE_ENTRIES_MAX,
};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::Code;

/// What one request may still do.
pub(crate) struct EntryBudget {
    entries_max: usize,
    held: usize,
    changed: usize,
}

impl EntryBudget {
    /// The budget of the current request.
    pub(crate) fn new() -> Self {
        Self::with_memory(phoenixmldb_memory::request_bytes_max())
    }

    fn with_memory(request_bytes_max: u64) -> Self {
        let fitting = request_bytes_max / ENTRY_MEMORY_SHARE / CHANGED_ENTRY_BYTES;
        Self { entries_max: fitting.min(WRITE_ENTRIES_MAX as u64) as usize, held: 0, changed: 0 }
    }

    /// The entries after which a page of a build or a check ends.
    pub(super) fn page_entries(&self) -> usize {
        (self.entries_max / PAGES_PER_ENTRY_BUDGET).clamp(1, VALUE_DIRECTORY_PAGE_ENTRIES)
    }

    /// Counts the values of documents that are kept in memory, and the entries that are put or deleted for them.
    pub(crate) fn spend(&mut self, held: usize, changed: usize) -> Result<(), CoordinatorError> {
        self.held += held;
        self.changed += changed;
        let max = self.entries_max;
        let message = if self.changed > max {
            format!("the write changes more than {max} entries of global and unique indexes")
        } else if self.held > max * HELD_VALUES_PER_ENTRY {
            let max = max * HELD_VALUES_PER_ENTRY;
            format!("the documents of the write have more than {max} values in global and unique indexes")
        } else {
            return Ok(phoenixmldb_memory::check()?);
        };
        Err(CoordinatorError::Control {
            code: Code::TooLarge,
            message: format!("{message}, which is the limit of this node"),
            help: "write fewer documents at a time; an update can run in batches".to_owned(),
        })
    }

    /// Announces the memory of the commit, which nothing can stop once it has begun.
    pub(super) fn announce(&self) -> Result<(), CoordinatorError> {
        Ok(phoenixmldb_memory::expect(self.changed as u64 * CHANGED_ENTRY_BYTES)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_follows_from_memory_and_covers_values_and_entries() {
        let budget = || EntryBudget::with_memory(1_000 * ENTRY_MEMORY_SHARE * CHANGED_ENTRY_BYTES);
        for (held, changed) in [(1, 0), (0, 1)] {
            let mut budget = budget();
            budget.spend(1_000 * HELD_VALUES_PER_ENTRY, 1_000).unwrap();
            assert_eq!(budget.spend(held, changed).unwrap_err().code(), Code::TooLarge);
        }
        assert_eq!(budget().page_entries(), 1_000 / PAGES_PER_ENTRY_BUDGET);
        assert_eq!(EntryBudget::with_memory(u64::MAX).entries_max, WRITE_ENTRIES_MAX);
    }
}
