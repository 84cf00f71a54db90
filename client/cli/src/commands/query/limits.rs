//! The limits of `query -o table`.

/// Most CSV text that is held back to measure the columns. Later rows are printed as they arrive, so a result of any
/// size needs little memory.
pub(super) const MEASURED_BYTES_MAX: usize = 1024 * 1024;

/// Most characters to which a column is padded, so that one long value does not widen every row.
pub(super) const COLUMN_WIDTH_MAX: usize = 60;
