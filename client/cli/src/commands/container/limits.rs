//! The limits of `container validate --summary`.

/// Most rows of a summary. JSON whose keys are data could otherwise have a row for every violation.
pub(super) const SUMMARY_ROWS_MAX: usize = 1_000;

/// Most characters of a rule or a name in a summary, which keeps its rows small and its columns readable.
pub(super) const SUMMARY_NAME_CHARS_MAX: usize = 60;

/// Width of a description by element name, in columns: that of a usual terminal window.
pub(super) const LINE_COLUMNS_MAX: usize = 120;

/// Width of the attributes in that description, in columns: it leaves more to the children.
pub(super) const ATTRIBUTES_COLUMNS_MAX: usize = 22;

/// Deepest indentation in that description, in levels: deeper names would push the other columns out of the line.
pub(super) const INDENT_LEVELS_MAX: usize = 8;
