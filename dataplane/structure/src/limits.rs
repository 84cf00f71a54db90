//! Bounds of a summary, each with its unit and reason.

/// Paths of a summary, in paths: a large TEI corpus has some thousand, and their description has to fit into one message.
pub const PATHS_MAX: usize = 8_000;

/// Different names of the child elements, or of the attributes, of one path, in names: more are data rather than a vocabulary,
/// and become one wildcard.
pub const NAMES_MAX: usize = 256;

/// What [`NAMES_MAX`] is lowered to before deep paths of JSON documents are omitted, in names: few records have more members.
pub const NAMES_MIN: usize = 64;

/// Element names, and pairs of an element and an attribute or child, that are kept of the omitted paths, in entries: each costs as
/// much as a path.
pub const OMITTED_ENTRIES_MAX: usize = 8_000;

/// Element names whose documents are counted, in names: the largest vocabularies have some hundred.
pub const COUNTED_NAMES_MAX: usize = 4_000;

/// Siblings that are known to precede a path, in names: an element rarely follows more optional ones.
pub const PREDECESSORS_MAX: usize = 32;

/// Paths above which a description by name is preferred, in paths: more do not fit on a few screens.
pub const READABLE_PATHS_MAX: usize = 300;

/// Deepest path, in levels: summaries are merged and encoded recursively.
pub const DEPTH_MAX: usize = 64;

/// Longest name with its namespace, in bytes: a longer one is data, and turns its siblings into a wildcard.
pub const NAME_BYTES_MAX: usize = 512;

/// Longest path in a description, in bytes: each repeats the names of its ancestors.
pub const PATH_BYTES_MAX: usize = 1_024;

/// Longest value that is examined, in bytes: columns store no longer one. Longer values are only counted.
pub const VALUE_BYTES_MAX: usize = 128;

/// Different values of one path that are counted exactly, in values: code lists fit, and a summary stays small.
pub const COUNTED_VALUES_MAX: usize = 128;

/// Frequent values of one path in a description, in values: as many as a reader takes in.
pub const LISTED_VALUES_MAX: usize = 10;

/// Span of a histogram in a summary, in buckets: it leaves at least 20 after the width has grown tenfold.
pub const COUNTED_BUCKETS_MAX: i128 = 200;

/// Span of a histogram in a description, in buckets: it fits into a cell of a table.
pub const LISTED_BUCKETS_MAX: i128 = 12;
