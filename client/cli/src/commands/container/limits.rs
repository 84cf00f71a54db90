//! The limits of `container validate --summary`.

/// Most rows of a summary. JSON whose keys are data could otherwise have a row for every violation.
pub(super) const SUMMARY_ROWS_MAX: usize = 1_000;

/// Most characters of a rule or a name in a summary, which keeps its rows small and its columns readable.
pub(super) const SUMMARY_NAME_CHARS_MAX: usize = 60;
