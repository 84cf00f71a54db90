//! Bounds that coordinators and shards share, each with its unit and reason.

/// Encoded size of a document beyond which `doc()` reads only the parts that its query needs, in bytes: a smaller one is decoded in a few
/// milliseconds, and then serves every query.
pub const PROJECTED_DOCUMENT_BYTES_MIN: usize = 1 << 20;

/// Longest number that an index takes for a valid decimal without casting it, in bytes. Queries read the documents with
/// longer ones.
pub const DECIMAL_TEXT_BYTES_MAX: usize = 40;

/// Indexed text of a document up to which a text index stores the positions of its words, in bytes: more than the longest
/// novels, and a single log entry has to hold them. Of a longer one, it stores only the words.
pub const POSITIONED_TEXT_BYTES_MAX: usize = 4 << 20;

/// Postings of a document in one index, in postings. A document with more is a candidate for every condition on that
/// index.
pub const INDEXED_VALUES_MAX: usize = 1_000;

/// Nodes of a document at one path of a compound unique index, and combinations of them that are examined. Repeated values count
/// each time, so this is far above [`INDEXED_VALUES_MAX`]. Each takes about 100 bytes while the document is examined.
pub const PAIRED_NODES_MAX: usize = 100_000;

/// The beginning of a value that a violation of a unique index shows, in characters: enough for an e-mail address or a URL.
pub const SHOWN_VALUE_CHARS_MAX: usize = 100;

/// The end of a path that such a violation shows, in bytes. Every claimed value carries it.
pub const SHOWN_PATH_BYTES_MAX: usize = 200;

/// Combinations of values that a query looks up in a compound index. Each takes a seek on every shard, so a query with more
/// is served by other indexes or by columns.
pub const COMPOUND_GROUPS_MAX: usize = 10_000;

/// Different words of a document in one index of texts, in words, as above: a novel has as many.
pub const INDEXED_WORDS_MAX: usize = 10_000;

/// How long requests with an idempotency key get the conflict of an earlier one, in milliseconds. A duplicate that the
/// network has delayed arrives sooner, and must not be applied after its sender was told that nothing was written.
pub const CONFLICT_REPLAYED_MS: u64 = 10_000;

/// Text of the containers that each node fetches for a join, in bytes. Every shard builds its own table of them.
pub const JOINED_BYTES_MAX: u64 = 128 << 20;

/// Values that one fragment looks up in a value directory, in buckets. Each costs a call, so asking all shards soon costs less.
pub const DIRECTORY_BUCKETS_MAX: usize = 64;
