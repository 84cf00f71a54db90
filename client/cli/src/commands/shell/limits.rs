//! The limits of `shell`.

/// Most text that waits for the end of a statement. A cluster rejects longer queries.
pub(super) const STATEMENT_BYTES_MAX: usize = 1024 * 1024;

/// Most statements in the history, whose file is read at every start.
pub(super) const HISTORY_ENTRIES_MAX: usize = 1_000;

/// Longest statement in the history. Longer ones are pasted documents, which would fill its file.
pub(super) const HISTORY_ENTRY_BYTES_MAX: usize = 16 * 1024;

/// Wait for further input after a failure, in tenths of a second: an editor may send its text line by line.
pub(super) const INPUT_WAIT_DS: u8 = 1;

/// Pause that ends the input that is being discarded, in tenths of a second. A long paste arrives in pieces, with a
/// round trip between them on a remote connection.
pub(super) const PASTE_PAUSE_DS: u8 = 5;

/// Longest line that Linux keeps when it edits the input itself, in bytes. It silently drops the rest of the line.
pub(super) const PLAIN_LINE_BYTES_MAX: usize = 4095;

/// Longest wait for a rollback that the user has not asked for. If it is lost, the transaction expires instead.
pub(super) const ROLLBACK_WAIT_MS: u64 = 5_000;
