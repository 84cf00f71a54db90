//! Bounds of the function library, each with its unit and reason.

/// Deepest recursion of a match with back-references, in frames of about 500 bytes. Enough for some 100,000 characters.
pub const REGEX_DEPTH_MAX: usize = 400_000;

/// Deepest nesting of groups and subtractions in a regular expression, in levels. Compiling is recursive.
pub const REGEX_NESTING_MAX: usize = 200;

/// Largest compiled regular expression, in bytes. Nested counted repetitions multiply its size.
pub const REGEX_SIZE_BYTES_MAX: usize = 32 << 20;

/// Number of compiled regular expressions that a query keeps. More than any query contains, but few enough to bound the
/// memory of a query that computes them.
pub const REGEXES_KEPT_MAX: usize = 64;

/// Number of full-text searches that a query keeps, as for regular expressions.
pub const SEARCHES_KEPT_MAX: usize = 64;

/// Estimated memory of the regular expressions that a query keeps, in bytes, and the same for its full-text searches:
/// room for a few of the largest.
pub const KEPT_BYTES_MAX: usize = 4 * REGEX_SIZE_BYTES_MAX;

/// Size limits with which compiling a regular expression is attempted in turn, in bytes. The library does not report
/// the size of its result, so the first limit that suffices stands for it.
pub const REGEX_SIZE_STEPS_BYTES: [usize; 3] = [256 << 10, 4 << 20, REGEX_SIZE_BYTES_MAX];

/// Memory for compiling one byte of a regular expression, in bytes: three syntax trees, built before any size limit applies.
pub const REGEX_BYTES_PER_BYTE: usize = 512;

/// The same for an escape such as `\w`, in bytes: it stands for up to 800 ranges of characters.
pub const REGEX_BYTES_PER_ESCAPE: usize = 8 << 10;

/// Memory of one word or operator in a compiled full-text search, in bytes: its nodes in the selection and in the search.
pub const SEARCH_BYTES_PER_WORD: usize = 768;
