//! Bounds the work on value directories by what it costs: the values that it holds, and the entries that it changes.

use crate::limits::{
    CHANGED_ENTRY_BYTES, ENTRY_MEMORY_SHARE, HELD_VALUES_FACTOR, PAGE_BUDGET_FACTOR, VALUE_DIRECTORY_PAGE_ENTRIES,
    WRITE_ENTRIES_MAX,
};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::limits::LARGE_STEP_DOCUMENTS_MIN;
use phoenixmldb_types::Code;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Lets the large commits of a node run only while their entries together fit into the budget of one. Most of their memory is
/// allocated by replication, which no account covers.
pub(crate) struct EntryAdmission(Arc<Semaphore>);

impl Default for EntryAdmission {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(WRITE_ENTRIES_MAX)))
    }
}

impl EntryAdmission {
    /// Hold the result until the commit has released its locks. A small commit never waits.
    pub(crate) async fn admit(
        &self,
        entries: usize,
        deadline: Instant,
    ) -> Result<Option<OwnedSemaphorePermit>, CoordinatorError> {
        if entries < LARGE_STEP_DOCUMENTS_MIN {
            return Ok(None);
        }
        let share = (entries * WRITE_ENTRIES_MAX / EntryBudget::new().entries_max.max(1)).min(WRITE_ENTRIES_MAX);
        let admitted = tokio::time::timeout_at(deadline, self.0.clone().acquire_many_owned(share as u32)).await;
        admitted.map(Result::ok).map_err(|_| CoordinatorError::Overloaded {
            what: "other writes that change many entries of global indexes have kept this one waiting".to_owned(),
        })
    }
}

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
        (self.entries_max / PAGE_BUDGET_FACTOR).clamp(1, VALUE_DIRECTORY_PAGE_ENTRIES)
    }

    /// Counts the values of documents that are kept in memory, and the entries that are put or deleted for them.
    pub(crate) fn spend(&mut self, held: usize, changed: usize) -> Result<(), CoordinatorError> {
        self.held += held;
        self.changed += changed;
        let max = self.entries_max;
        let message = if self.changed > max {
            format!("the write changes more than {max} entries of global and unique indexes")
        } else if self.held > max * HELD_VALUES_FACTOR {
            let max = max * HELD_VALUES_FACTOR;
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

    #[tokio::test]
    async fn large_commits_take_turns_and_small_ones_do_not() {
        let (admission, now) = (EntryAdmission::default(), Instant::now());
        let first = admission.admit(WRITE_ENTRIES_MAX, now).await.unwrap();
        admission.admit(1, now).await.unwrap();
        assert_eq!(admission.admit(WRITE_ENTRIES_MAX, now).await.unwrap_err().code(), Code::Overloaded);
        drop(first);
        admission.admit(WRITE_ENTRIES_MAX, now).await.unwrap();
    }

    #[test]
    fn the_budget_follows_from_memory_and_covers_values_and_entries() {
        let budget = || EntryBudget::with_memory(1_000 * ENTRY_MEMORY_SHARE * CHANGED_ENTRY_BYTES);
        for (held, changed) in [(1, 0), (0, 1)] {
            let mut budget = budget();
            budget.spend(1_000 * HELD_VALUES_FACTOR, 1_000).unwrap();
            assert_eq!(budget.spend(held, changed).unwrap_err().code(), Code::TooLarge);
        }
        assert_eq!(budget().page_entries(), 1_000 / PAGE_BUDGET_FACTOR);
        assert_eq!(EntryBudget::with_memory(u64::MAX).entries_max, WRITE_ENTRIES_MAX);
    }
}
