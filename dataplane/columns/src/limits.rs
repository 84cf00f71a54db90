//! Bounds of columns, each with its unit and reason. A document beyond any of them is read from its blocks.

/// Longest value in a column, in bytes: keys, names, dates and most URIs fit, whereas prose would double the size of the data.
pub const VALUE_BYTES_MAX: usize = 128;

/// Beginning of a longer value that a column keeps, in bytes: enough to tell most URIs and sentences apart.
pub const PREFIX_BYTES_MAX: usize = 48;

/// By how much the stored values of a document's mixed content may exceed its text, in bytes: nested elements repeat the same
/// text at every level.
pub const REPEATED_BYTES_MAX: usize = 64 << 10;

/// Paths of one segment, in paths: a large TEI corpus needs some hundred, but JSON that is keyed by identifiers has no bound.
pub const PATHS_MAX: usize = 4_096;

/// Paths from which every new name goes to a wildcard, in paths: the rest is left for the wildcards themselves.
pub const NAMED_PATHS_MAX: usize = 3_072;

/// Different children from which an element may count as wide, in paths: fewer are the fields of a record, however much is
/// below them.
pub const WIDE_CHILDREN_MIN: usize = 32;

/// Longest name with its prefix and namespace, in bytes: a segment may store it once for each path.
pub const NAME_BYTES_MAX: usize = 512;

/// Deepest path, in levels: a step to descendants passes through every level in between.
pub const PATH_DEPTH_MAX: usize = 64;

/// Largest document that gets columns, in bytes of text: with it, a segment still fits into one log entry.
pub const SHREDDED_BYTES_MAX: u64 = 2 << 20;

/// Largest such document, in nodes: entities can expand a small text.
pub const SHREDDED_NODES_MAX: u64 = 1 << 19;

/// Nodes of one path in a stored segment, in rows: several times what fits, so that a damaged count reserves little memory.
pub const ROWS_MAX: u32 = 1 << 23;

/// Sparseness up to which the children of each parent are found in a table, in parent rows for each child: a table for a rarer
/// path would be much larger than its column.
pub const DENSE_PARENTS_MAX: usize = 16;

/// Work on one document, and work after which a batch ends, in items: some milliseconds. Beyond it, the joins of the engine win.
pub const BATCH_WORK_MAX: usize = 1 << 20;

/// Work for each node of an average document up to which columns are faster than trees, in items. Joins within a document and
/// steps to thousands of rare paths exceed it.
pub const WORK_PER_NODE_MAX: usize = 32;

/// Groups at which a batch ends, in groups: each shard holds that many while it waits for its reader.
pub const BATCH_GROUPS_MAX: usize = 8_192;

/// Remembered results of the engine at which a batch ends, in bytes: each thread that runs a fragment holds them. A single
/// document may take as much again.
pub const BATCH_MEMO_BYTES_MAX: usize = 4 << 20;

/// Longest result of the engine that an evaluation takes, in items: the tokens of a value fit, and a loop over more is a join.
pub const CALL_ITEMS_MAX: usize = 64;

/// Size from which a dictionary gets a Bloom filter, in entries: a smaller one is read about as fast as its filter.
pub const FILTERED_ENTRIES_MIN: u32 = 512;

/// Size of a Bloom filter for each entry, in bytes: about one lookup in a thousand then opens the dictionary in vain.
pub const FILTER_ENTRY_BYTES: usize = 2;
