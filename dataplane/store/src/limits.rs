//! Bounds of the store, each with its unit and reason.

/// Size at which the encoder ends a block, in bytes: large enough to scan fast, small enough to check and read one
/// alone. Offsets in stored binary documents depend on it, so it cannot change.
pub const BLOCK_BYTES: usize = 16 * 1024;

/// Longest piece of text in one event of a block, in bytes. A longer text is cut into pieces, so that no block grows
/// much beyond twice `BLOCK_BYTES`.
pub const VALUE_PIECE_BYTES_MAX: usize = 16 * 1024;

/// Longest document type declaration, in bytes. It comes with every read of its document, and a DTD that is written out
/// in a document takes hundreds of kilobytes.
pub const DOCTYPE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Length up to which an index tells texts apart, in bytes: the text is part of a key, and keys have to stay short.
pub const POSTED_TEXT_BYTES_MAX: usize = 64;

/// Longest page of a listing, in entries: one page has to fit into one message.
pub const LIST_ENTRIES_MAX: usize = 10_000;

/// Fewest blocks of a document for an update to look for unchanged ones, in blocks: writing fewer costs less than comparing them.
pub const UNCHANGED_BLOCKS_MIN: usize = 4;

/// Largest document whose blocks are read through the block cache, in bytes of text: the size of the largest cache. Reading a
/// larger one would evict everything else, and its own first blocks too.
pub const CACHED_DOCUMENT_BYTES_MAX: u64 = 256 << 20;

/// Distance between the blocks of a larger document that are cached anyway, in bytes: only a cached read keeps the index and filter of
/// its table file in the cache, and without them every read would load both.
pub const CACHED_BLOCK_DISTANCE_BYTES: usize = 1 << 20;

/// Memory for the resident keys of one replica, in bytes: its metadata, its locks and several hundred sessions, and at most 64 MiB
/// on a node with 256 shards.
pub const RESIDENT_SHARD_BYTES_MAX: usize = 256 << 10;

/// Largest region of resident keys, in bytes: a few hundred locks or outcomes. A larger one is read from the database.
pub const RESIDENT_REGION_BYTES_MAX: usize = 64 << 10;

/// Keys that a cursor steps over before it seeks, in keys: a seek costs about as much as a dozen steps.
pub const CURSOR_STEPS_MAX: usize = 10;

/// The same among blocks, where a step may read a page: enough to pass the metadata and the postings of a document.
pub const CURSOR_BLOCK_STEPS_MAX: usize = 4;

/// Name tables that a thread remembers, in tables: each block is compared with all of them.
pub const REMEMBERED_TABLES_MAX: usize = 8;

/// Largest name table that a thread remembers, in bytes: about a hundred names with long namespaces.
pub const REMEMBERED_TABLE_BYTES_MAX: usize = 4 << 10;

/// Names that a thread remembers, in names: the vocabulary of a large schema. It then starts again.
pub const REMEMBERED_NAMES_MAX: usize = 512;

/// Longest name that a thread remembers, in bytes, including its namespace.
pub const REMEMBERED_NAME_BYTES_MAX: usize = 160;

/// Names of a block that the encoder finds by comparing, in names: hashing is faster only for more.
pub const SEARCHED_NAMES_MAX: usize = 32;

/// Documents on one page of a segment of a text index, in documents: a page is read to name one hit. Stored segments
/// depend on it, so it cannot change.
pub const PAGE_DOCUMENTS: usize = 128;

/// Largest part of a column that shares its key with others, in bytes: a key costs as much to write, compact and delete as some
/// hundred bytes, and a small segment of varied documents has hundreds of tiny parts.
pub const BUNDLED_PART_BYTES_MAX: usize = 256;

/// Neighboring parts that may share a key, in parts: reading one of them costs at most 16 KiB. Stored segments depend on it, so it
/// cannot change.
pub const BUNDLE_PARTS_MAX: u8 = 64;

/// Size at which a block of terms ends, in bytes: a block is read to find one term.
pub const TERM_BLOCK_BYTES: usize = 4 << 10;

/// Texts of a segment that a reader accepts, in texts: several times what the largest segment has.
pub const SEGMENT_TEXTS_MAX: usize = 16 << 20;

/// Largest cover that postings carry, in bytes: a handful of short values. Replicas have to agree on it, so it cannot change
/// without a feature gate. The same holds for the next limit.
pub const INLINE_COVER_BYTES_MAX: usize = 256;

/// All such copies of one version together, in bytes: every write stores them.
pub const INLINE_COVERS_BYTES_MAX: usize = 2 << 10;

/// Consecutive dead keys from which their range is remembered, in keys: stepping over fewer costs no more than a seek.
pub const DEAD_KEYS_MIN: usize = 16;

/// Dead ranges that are remembered for one container or index of a shard, in ranges: a reader that changes them copies all.
pub const DEAD_RANGES_MAX: usize = 256;
