//! Bounds of the query engine, each with its unit and reason.

/// Deepest nesting of expressions, in levels. Queries written by people stay under 100. The bound protects the native
/// stack when the tree is dropped.
pub const QUERY_DEPTH_MAX: usize = 2_000;

/// Highest syntax tree, in levels. Chains of operators, calls or clauses make a tree as high as they are long.
pub const QUERY_CHAIN_MAX: usize = 4_000;

/// Longest text of a module, in bytes: offsets are stored in 32 bits.
pub const QUERY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Stack that has to be left before an expression is evaluated, in bytes. With less, evaluation continues on a new
/// segment.
pub const STACK_RED_ZONE_BYTES: usize = 128 * 1024;

/// Size of a stack segment, in bytes.
pub const STACK_SEGMENT_BYTES: usize = 4 * 1024 * 1024;

/// Stack that has to be left before a whole tree is parsed, compiled or dropped, in bytes. These walks are recursive
/// and take a few KiB for each of the levels that [`QUERY_DEPTH_MAX`] and [`QUERY_CHAIN_MAX`] allow.
pub const TREE_RED_ZONE_BYTES: usize = 32 * 1024 * 1024;

/// Size of the stack segment for such walks, in bytes. Only pages that are used take memory.
pub const TREE_SEGMENT_BYTES: usize = 64 * 1024 * 1024;

/// Steps that an evaluation collects before it charges the shared budget. They take a few microseconds.
pub const CHARGE_STEPS_MAX: usize = 1_024;

/// Bytes of text whose writing counts as one step. A long text may be that of a number, which takes long to write.
pub const WRITTEN_BYTES_PER_STEP: u64 = 256;

/// Widest output that a picture of `fn:format-*` may ask for, in characters. No value has as many digits, and a short
/// picture must not make a huge text.
pub const PICTURE_WIDTH_MAX: usize = 4_096;

/// Items of a sorted result that each shard keeps until it has seen all its documents, in items. A query that wants more
/// has all results sorted by the coordinator.
pub const FIRST_ITEMS_MAX: u64 = 1_000;

/// Other containers that the shards get for one join, in containers: each node fetches all of them.
pub const JOINED_CONTAINERS_MAX: usize = 4;

/// Steps of a path that a shard looks up in its path summary, in steps: each is one bit of a word.
pub const SUMMARY_STEPS_MAX: usize = 63;

/// Aggregates or document filters of one query that the shards run, in fragments: each is a call to every shard, one after the other.
pub const FRAGMENTS_MAX: usize = 64;

/// Values of one condition that an index looks up, in values: each is a search, and each document may be compared with all.
pub const CONDITION_VALUES_MAX: usize = 1_000;

/// Highest plan that inlining a variable may produce, in levels. Inlining adds up heights that [`QUERY_CHAIN_MAX`] limits
/// only one by one.
pub const INLINED_HEIGHT_MAX: usize = 4_000;

/// Deepest nesting of sequence types, in levels. Real types have a few. Matching and printing a type recurse on the
/// stack of the evaluation.
pub const TYPE_DEPTH_MAX: usize = 64;

/// Longest word with wildcards, in characters and wildcards. Matching takes this many passes over a word.
pub const WILDCARD_PIECES_MAX: usize = 1_000;

/// Values that the search for index conditions copies from variables, in bytes. Every reference copies them again.
/// Later references give no condition.
pub const CONDITION_COPIES_BYTES_MAX: usize = 16 << 20;

/// Longest full-text search for which an index is considered, in bytes. Planning has no memory budget, and a compiled
/// search is a hundred times as large as its text.
pub const CONDITION_SEARCH_BYTES_MAX: usize = 64 << 10;

/// Ancestors that an index condition names, in elements. Each step of a path copies them.
pub const CONDITION_PARENTS_MAX: usize = 64;

/// Memory charged for a module that is loaded at run time, in bytes for each byte of its text: about the size of its plan.
pub const LOADED_BYTES_PER_TEXT_BYTE: u64 = 32;
