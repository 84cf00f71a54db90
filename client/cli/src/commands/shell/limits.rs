//! The limits of `shell`.

/// Most text that waits for the end of a statement. A cluster rejects longer queries.
pub(super) const STATEMENT_BYTES_MAX: usize = 1024 * 1024;

/// Most statements in the history, whose file is read at every start.
pub(super) const HISTORY_ENTRIES_MAX: usize = 1_000;

/// Longest statement in the history. Longer ones are pasted documents, which would fill its file.
pub(super) const HISTORY_ENTRY_BYTES_MAX: usize = 16 * 1024;

/// Longest wait for a rollback that the user has not asked for. If it is lost, the transaction expires instead.
pub(super) const ROLLBACK_WAIT_MS: u64 = 5_000;
