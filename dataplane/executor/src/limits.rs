//! Bounds of the executor, each with its unit and reason.

pub use phoenixmldb_columns::limits::SHREDDED_BYTES_MAX;

/// Unsent results of one fragment, or unsent documents of one scan, in bytes; beyond it the thread waits. Multiplied by
/// the shards of a query, this is the memory that a slow reader occupies. One item may be larger.
pub const FRAGMENT_BYTES_BUFFERED: usize = 1 << 20;

/// One piece of the summary of a shard's paths, in bytes: several fit into the buffer.
pub const STRUCTURE_PART_BYTES_MAX: usize = 128 << 10;

/// Text of the items in one part of a fragment's result, in bytes: several parts fit into the buffer. One item may be
/// larger.
pub const FRAGMENT_PART_BYTES: usize = 128 << 10;

/// Documents that an aggregate evaluates together, in documents: enough that starting the evaluation costs little.
pub const AGGREGATED_DOCUMENTS_MAX: usize = 256;

/// Text of the documents that an aggregate evaluates together, in bytes. Multiplied by the fragments that run at the
/// same time, this is the memory of all aggregates. One document may be larger.
pub const AGGREGATED_BYTES_MAX: u64 = 1 << 20;

/// Values that a fragment remembers to send each one once, in values. The coordinator removes what comes twice after that.
pub const DISTINCT_REMEMBERED_MAX: usize = 100_000;

/// Fewest tuples that a fragment keeps before it looks for those that it can leave out, in tuples: sorting them takes
/// less time than finding them.
pub const FIRST_TUPLES_KEPT_MIN: usize = 1_000;

/// Documents and results that a fragment keeps while it looks for the first ones, in bytes. Multiplied by the fragments
/// that run at the same time, this is the memory of all such queries.
pub const FIRST_BYTES_KEPT_MAX: u64 = 32 << 20;

/// Documents that a scan lists at once, in documents. A view of the database lives that long.
pub const SCAN_PAGE_DOCUMENTS: usize = 256;

/// Documents that a sweep reads through the cache of the database, in documents. Later ones would only displace other data.
pub const SWEPT_CACHED_DOCUMENTS_MAX: usize = 1_024;

/// Documents that a sweep reads through the same cursors after that, in documents: some tens of milliseconds, during which the
/// database keeps its old files and write buffers.
pub const SWEPT_PAGE_DOCUMENTS: usize = 32_768;

/// Documents that a scan filters behind its first match before it evaluates the matches, in documents: a page of results. The
/// number doubles with each turn.
pub const FILTERED_DOCUMENTS_MIN: usize = 16;

/// The most that this number grows to, in documents: some milliseconds of work.
pub const FILTERED_DOCUMENTS_MAX: usize = 8_192;

/// Memory that is announced for a document too large for one message, in bytes for each byte of its text: the blocks, and the tree.
/// Decoding cannot be interrupted.
pub const ANNOUNCED_PER_TEXT_BYTES: u64 = 3;

/// Postings read to select documents, in postings: beyond it, evaluating all documents costs little more.
pub const POSTINGS_READ_MAX: usize = 50_000;

/// Postings of a condition that are read for a folder of any size, in postings. They cost about as much as a few documents.
pub(crate) const FOLDER_POSTINGS_MIN: usize = 256;

/// Most postings of a condition that are read for each document of a folder, in postings. Beyond that, scanning the folder
/// is no slower.
pub(crate) const POSTINGS_PER_FOLDER_DOCUMENT_MAX: usize = 8;

/// Documents that a query looks for one by one in any container, in documents.
pub const SELECTED_DOCUMENTS_MIN: usize = 64;

/// Part of the documents up to which a query looks for them one by one, in documents of a container for each of them: reading all
/// in their order costs less beyond it.
pub const SELECTED_PART_MAX: u64 = 4;

/// Part of the documents from which a repeated query runs over a projection although an index names them, in documents of a container
/// for each of them: looking at a document costs about as much as passing a hundred in a projection.
pub const PROJECTED_PART_MIN: u64 = 100;

/// Part of its time that a query may spend on word positions that it can do without, in milliseconds left for each that it
/// spends: the rest is for its answer.
pub const POSITIONS_TIME_PART_MAX: u32 = 3;

/// Time that a query must have left to build a cache that it can do without, in milliseconds: a small container is read in
/// less.
pub const OPTIONAL_BUILD_MS_MIN: u64 = 2_000;

/// Largest tree of one segment of a projection, in bytes: thousands of small documents. What a query holds while it runs over one
/// is a small multiple, and a changed document has it copied.
pub const PROJECTION_SEGMENT_BYTES_MAX: u64 = 1 << 20;

/// Fewest segments into which the cache of projections is divided, in segments: each shard has to be able to keep some.
pub const PROJECTION_SEGMENTS_MIN: u64 = 128;

/// Partial groups or distinct values that a fragment holds before it sends them, in rows. Until then, it can still change its
/// access path.
pub const PROJECTED_ROWS_HELD_MAX: usize = 16_384;

/// Values from columns that a fragment holds in order to send them in the order of their documents, in items: about a megabyte.
pub const COLUMN_VALUES_HELD_MAX: usize = 8_192;

/// Names that it reads ahead in each segment meanwhile, in documents: a few pages.
pub const COLUMN_NAMES_AHEAD_MAX: usize = 256;

/// Length from which a summary takes no further reason for reading documents, in bytes: two lines of a terminal.
pub const READ_REASON_BYTES_MAX: usize = 200;

/// Memory of a segment with the paths and values that queries look up in it, in multiples of its tree.
pub const PROJECTION_SUMMARY_FACTOR: usize = 2;

/// Time after which word positions that were too large are tried again, in milliseconds. It takes reading documents in vain.
pub const POSITIONS_RETRIED_MS: u64 = 600_000;

/// Documents that a fragment takes from the end of an index, beside twice as many as it wants items, in documents: enough for the values of a
/// day or a status. Beyond it the kept parts are faster.
pub const ORDERED_DOCUMENTS_MAX: usize = 256;

/// Fewest documents that are evaluated together on the way to a deep page, in documents: fewer are faster from their cached trees.
pub const ORDERED_BATCH_DOCUMENTS_MIN: usize = 16;

/// Fewest blocks of a document for a fragment to keep their outlines, in blocks: of fewer it would seldom leave one out.
pub const OUTLINED_BLOCKS_MIN: usize = 16;

/// Commits that a replica remembers, in bytes: some thousands, so that a query after an import looks through the keys of the
/// container instead.
pub const RECENT_COMMITS_BYTES_MAX: usize = 512 << 10;

/// Changed documents up to which a kept count is corrected, in documents; beyond it all keys are counted again.
pub const COUNT_CORRECTED_MAX: usize = 1_000;

/// Memory that a decoded document takes for each name of its elements and attributes, in bytes: the name itself, and its
/// entries in two hash tables.
pub const DECODED_NAME_BYTES: usize = 200;

/// Memory of a large decoded document with the summary of its paths and values, in multiples of the document alone.
pub const DECODED_SUMMARY_FACTOR: usize = 3;

/// How often a large decoded document is served before it is decoded anew, in times. Each query may add values of other
/// paths to its summary, which would grow without a bound.
pub const DECODED_USES_MAX: u32 = 100;

/// Tables of names that decoded documents share, in tables: some for each of a thousand kinds of documents.
pub const NAME_TABLES_MAX: usize = 4_096;

/// Memory of decoded documents for each byte of the values that queries have compared, in bytes: the values of one element take a
/// hundredth of what its documents take.
pub const DECODED_PER_VALUE_BYTES: u64 = 8;

/// Memory of decoded documents for each byte of projections, in bytes. Most queries look at a tenth of their documents.
pub const DECODED_PER_PROJECTION_BYTES: u64 = 2;

/// Memory of decoded documents for each byte of the positions of words, in bytes. Positions take about as much as their
/// text, and the text a third of its decoded document.
pub const DECODED_PER_POSITION_BYTES: u64 = 2;

/// Part of their cache that the positions of one path in one shard may take, in bytes of the cache for each of theirs.
pub const POSITIONS_PART_MAX: u64 = 4;

/// Memory of decoded documents for each byte of decoded columns, in bytes: with 2 GiB, two columns of a million unique values fit.
pub const DECODED_PER_COLUMN_BYTES: u64 = 3;

/// Memory of decoded documents for each byte of selections, in bytes: a condition on a million documents takes 125 KB.
pub const DECODED_PER_SELECTION_BYTES: u64 = 32;

/// Expected size of the selection in one segment, in bytes.
pub const SELECTION_BYTES: u64 = 1 << 10;

/// Most values of a condition whose selection is shared, in values: the choices of a form. The keys of a join are not used again.
pub const SHARED_CONDITION_VALUES_MAX: usize = 32;

/// Expected size of a decoded part of a column, in bytes.
pub const COLUMN_PART_BYTES: u64 = 8 << 10;

/// Documents of a segment that the scrub compares with their columns, in documents: a fault of the writer affects many.
pub const CHECKED_COLUMN_DOCUMENTS_MAX: usize = 32;

/// Part of the documents from which columns are preferred to an index, in documents of a container for each one that the index
/// names: reading a document costs about as much as passing so many in a column.
pub const COLUMNAR_PART_MIN: u64 = 512;

/// Part of the documents up to which an index narrows a scan of columns, in documents of a container for each one that the index
/// names: finding the number of a document costs as much as evaluating several.
pub const NAMED_PART_MAX: usize = 16;

/// Documents that a run over columns reads in any container, in bytes of text: that takes about ten milliseconds.
pub const UNDECIDED_BYTES_MIN: u64 = 4 << 20;

/// Documents outside the segments of a shard up to which queries cache their trees, in documents: a second of some thousand writes
/// on 16 shards. More would displace the rest of the cache.
pub const TAIL_DOCUMENTS_MAX: usize = 256;

/// Largest of these documents, in bytes of text. Of a larger one, each query reads only the parts that it needs.
pub const TAIL_DOCUMENT_BYTES_MAX: u64 = 32 << 10;

/// Memory for the versions of such documents, in bytes: the longest tails of some dozen shards.
pub const TAILS_BYTES: u64 = 2 << 20;

/// Longest journal that waits while values are erased from segments, in entries: some seconds of steady writes.
pub const COMPACTION_JOURNAL_ENTRIES_MAX: u64 = 4_096;

/// Memory of decoded documents for each byte of the outlines of blocks, in bytes: an outline takes a fiftieth of its block.
pub const DECODED_PER_OUTLINE_BYTES: u64 = 16;

/// Memory of decoded documents for each byte of a container that counts as small, in bytes: its trees then fit.
pub const DECODED_PER_SMALL_CONTAINER_BYTES: u64 = 4;

/// Largest container that counts as small, in bytes of text on one node: reading all of it for a cache takes under a second.
pub const SMALL_CONTAINER_BYTES_MAX: u64 = 128 << 20;

/// Expected size of a tree for each byte of its text, in bytes.
pub const TREE_PER_TEXT_BYTES: u64 = 2;

/// Part of a cache that the entries of one query may fill on all shards together, in percent: the rest absorbs their growth,
/// and keeps the entries of small containers.
pub const CONTAINER_CACHE_PERCENT_MAX: usize = 70;

/// Memory for the document counts of containers, in bytes: some thousand containers on sixteen shards.
pub const COUNT_CACHE_BYTES: u64 = 8 << 20;

/// Expected size of a decoded document, in bytes. Like the next two, it only sets how many evicted keys a cache remembers,
/// which should be fewer than it holds, so that a repeated scan of a larger container does not evict everything.
pub const DECODED_DOCUMENT_BYTES: u64 = 16 << 10;

/// Expected size of the values or the projection of a container in one shard, in bytes.
pub const CONTAINER_ENTRY_BYTES: u64 = 64 << 10;

/// Expected size of the outline of a block, in bytes.
pub const OUTLINE_BYTES: u64 = 1 << 10;

/// Items, tuples or documents in one part of a fragment's result, in items: enough to cost little, and few enough to stream.
pub const FRAGMENT_PART_ITEMS: usize = 256;

/// Selected documents in the first part of a response, in documents: a page of results.
pub const SELECTED_PART_DOCUMENTS_MIN: usize = 16;

/// Size of a part whose documents go to a coordinator on the same node, in bytes of their rows and text. Such a part needs
/// no message, and each shard has up to four in memory, with a name table for each tree.
pub const SELECTED_TREES_PART_BYTES: usize = 32 << 10;

/// Documents without a match after which selected ones are sent although their part is not full, in documents: some
/// milliseconds of work.
pub const SELECTED_PART_DELAY_DOCUMENTS: usize = 4_096;

/// Time after which a request that is still running gets another thread, in milliseconds: waking one costs a few percent
/// of that.
pub const RECRUIT_INTERVAL_MS: u64 = 1;

/// Time for which a shard with streamed results may keep the other shards of its request waiting, in milliseconds: the
/// reader needs the first result of each.
pub const STREAMING_TURN_MS: u64 = 20;

/// Memory of a scanning thread that the allocator does not report, in bytes: its stack, its free lists and RocksDB's read-ahead.
pub const THREAD_OVERHEAD_BYTES: i64 = 256 << 10;

/// Candidates from which further conditions are looked up, in documents: reading one document costs about as much as a lookup.
pub const CANDIDATES_NARROWED_MIN: usize = 2;

/// Entries that are read to check a further condition, for each candidate, in entries: reading a cached document costs about
/// as much.
pub const ENTRIES_PER_CANDIDATE_MAX: usize = 16;

/// Postings that a lookup of many values passes over before it seeks, in postings: a seek costs about as much.
pub const POSTINGS_SKIPPED_MAX: usize = 8;

/// Conditions whose values one scan caches, in conditions: few queries have more, and each is checked for every node.
pub const LEARNED_CONDITIONS_MAX: usize = 4;

/// Keys of one document in the cached values of one name, in keys. A document with more is a candidate for every condition.
pub const CACHED_VALUES_PER_DOCUMENT_MAX: usize = 50_000;

/// Prefix of a text that cached values keep in order, in bytes: longer than most keys and search prefixes. A hash stands for
/// the rest.
pub const CACHED_TEXT_BYTES_MAX: usize = 48;

/// Changed documents whose cached values are kept apart before all are merged, in documents: each write copies that many.
pub const RECENT_VALUES_DOCUMENTS_MAX: usize = 256;

/// Largest document that an index build decodes at once, in bytes. A larger one is read block by block.
pub const INDEXED_WHOLE_BYTES_MAX: usize = 4 << 20;

/// Size at which a segment ends, in bytes: about a million words or nodes. It travels in one log entry.
pub const SEGMENT_BYTES_MAX: u64 = 3 << 20;

/// Documents at which it ends, in documents: a search that hits a segment decodes the lengths of all its texts.
pub const SEGMENT_DOCUMENTS_MAX: u64 = 32_768;

/// Text of the documents at which it ends, in bytes: they are read in about a second.
pub const SEGMENT_READ_BYTES_MAX: u64 = 64 << 20;

/// Share of these limits from which columns also end once they are out of paths, in parts per million: without it, documents
/// with thousands of different names would get a segment each.
pub const SEGMENT_FILL_PPM_MIN: u32 = 62_500;

/// Part of an overlong journal that is processed in name order, in entries. The more, the closer together the documents of a
/// segment are on disk, but each segment scans all these entries.
pub const JOURNAL_WINDOW_ENTRIES_MAX: u64 = 16 * SEGMENT_DOCUMENTS_MAX;

/// Time after a query for which its columns are kept current, in milliseconds: occasional queries then find a short journal too.
pub const COLUMN_DEMAND_MS: u64 = 300_000;

/// Segments of similar size that are merged, in segments. With fewer, documents would be tokenized more often.
pub const MERGED_SEGMENTS_MIN: usize = 4;

/// Documents that segments may lack for a query to use them, in documents: the query reads these itself.
pub const STALE_DOCUMENTS_MAX: usize = 50_000;

/// Memory for the positions of their words, in bytes: that of the most stale documents with some dozen words each.
pub const STALE_POSITIONS_BYTES_MAX: u64 = 32 << 20;

/// Hits in a text index that a shard lists, in hits: some 20 MB. With more, the search streams all documents.
pub const LISTED_HITS_MAX: usize = 200_000;

/// Growth of the number of best hits that a ranking looks at when other conditions have rejected too many, as a factor.
pub const RANKED_HITS_GROWTH_FACTOR: usize = 8;

/// Containers for which a replica remembers how far its list of recent commits reaches, in containers: more than are written
/// to at one time.
pub const EVICTED_CONTAINERS_MAX: usize = 256;

/// How long the result of a change feed's scan is kept unused, in milliseconds: longer than a consumer takes for a page.
pub const FEED_WINDOW_IDLE_MS: u64 = 60_000;

/// Scans for change feeds that run on a node at once, in scans: each takes a thread, and the memory of its result.
pub const FEED_SCANS_MAX: usize = 2;

/// Results of such scans that a node keeps, in windows: 16 consumers that catch up on 256 shards.
pub const FEED_WINDOWS_MAX: usize = 4_096;

/// Postings of earlier versions that count as one hit towards the cost of an index lookup, in postings: skipping them
/// takes about as long as reading one document.
pub const RETIRED_POSTINGS_PER_HIT_MAX: usize = 64;

/// Changed documents that a shard examines for one container of a serializable commit, in bytes of text: a few seconds, which is
/// most of the time that a commit has. Further changes count as conflicts.
pub const VALIDATED_BYTES_MAX: u64 = 256 << 20;

/// Largest changed document on which a serializable commit evaluates its queries, in bytes of text: no request is charged for the
/// tree. Only their conditions can rule out a larger one.
pub const VALIDATED_TREE_BYTES_MAX: u64 = 8 << 20;

/// Memory for the known ranges of dead keys, in bytes: tens of thousands of ranges.
pub const DEAD_RANGES_BYTES: u64 = 4 << 20;

/// Purged documents that a replica remembers, in documents: enough for the single purges during a long transaction. Older
/// snapshots are checked against the stored tombstones instead.
pub const REMEMBERED_ERASURES_MAX: usize = 1_024;

/// Views for which a shard uses the snapshot that its request shares, in views: a lookup or a page takes fewer.
pub const SHARED_VIEWS_MAX: u64 = 8;

/// Documents of a shard that a short request seeks with its shared cursor, in documents. For more, it pays to open a cursor that steps
/// from one to the next.
pub const SOUGHT_DOCUMENTS_MAX: usize = 16;

/// Trees that a walk along an index keeps for the evaluation of its documents, in bytes: pages of thousands of small documents.
pub const OPENED_TREES_BYTES_MAX: usize = 4 << 20;

/// Documents of each shard that a filtered walk along an index may read in place of its columns, in documents: opening and
/// scanning even small columns costs about as much.
pub const FILTERED_WALK_DOCUMENTS_MIN: usize = 32;

/// Text of the documents that a node sends along with the sort keys of a page, in bytes: more would cost more than asking for the
/// winners afterwards.
pub const ATTACHED_DOCUMENTS_BYTES_MAX: u64 = 128 << 10;

/// Steps that a serializable commit evaluates for one of its queries on the changed documents of a shard, in steps: about a
/// second. Further changes count as conflicts.
pub const VALIDATED_STEPS_MAX: u64 = 64_000_000;

/// Memory for the recent durations of fragments, in bytes: it has room for more fragments than the cache of their plans.
pub const FRAGMENT_HISTORIES_BYTES: u64 = 1 << 20;

/// Memory for those of one fragment, in bytes: with its key and its place in the cache.
pub const FRAGMENT_HISTORY_BYTES: u64 = 160;

/// Memory of decoded documents for each byte of the names of segments, of their texts, and of their shared documents, in bytes.
/// A document takes some dozen bytes in each.
pub const DECODED_PER_SEGMENT_TABLE_BYTES: u64 = 8;

/// Expected size of one of these tables, in bytes.
pub const SEGMENT_TABLE_BYTES: u64 = 8 << 10;

/// Memory for the rows of vector indexes for each byte of decoded documents, in bytes: a quarter of the spare memory. Every search
/// reads all rows, so those that do not fit are read from the disk each time.
pub const VECTORS_PER_DECODED_BYTES: u64 = 2;

/// Rows of a vector index that are worth another thread, in bytes: scanning them takes a few times as long as waking it.
pub const SCANNED_BYTES_PER_THREAD_MIN: usize = 2 << 20;

/// Documents that a vector search reads in vain before the columns evaluate its filter for all, in documents: half a millisecond.
pub const REJECTED_NEIGHBORS_MIN: usize = 16;

/// Size of the documents for which the thresholds in documents are meant, in bytes of text. Reading any document costs about as
/// much as decoding so much.
pub const SMALL_DOCUMENT_BYTES: u64 = 2 << 10;

/// Hits of a search that a shard reads although columns could evaluate them, in small documents: scoring one takes as long as
/// opening the columns.
pub const SEARCHED_DOCUMENTS_MIN: usize = 2;

/// Documents of an index's segment for each that it shares with a segment of the columns, up to which a table maps between them.
/// The table then takes at most four times the memory of the list.
pub const UNSHARED_PER_PAIR_MAX: usize = 8;

/// Usual size of the cached set of a segment's documents that a reader may not see, in bytes: a bit for each of a few thousand.
pub const HIDDEN_DOCUMENTS_BYTES: u64 = 1_024;
