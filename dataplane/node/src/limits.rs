//! Bounds of a data node, each with its unit and reason.

/// Attempts of one write whose timestamp was overtaken, in attempts. The latch makes even a second attempt rare.
pub const SUPERSEDED_ATTEMPTS_MAX: u32 = 8;

/// Pause between two comparisons of the open replicas with the cluster map, in milliseconds.
pub const RECONCILE_MS: u64 = 200;

/// Time between two resolved timestamps of a shard, in milliseconds: a stale read is about that old.
pub const RESOLVED_INTERVAL_MS: u64 = 1_000;

/// How long a shard is led here after the second failover before its preferred copy leads it again, in milliseconds.
/// Doubles with each further failover, because what overloads a node rarely passes sooner.
pub const FAILBACK_DELAY_MS: u64 = 5_000;

/// Longest such delay, in milliseconds: leaders are spread again soon after the trouble is over.
pub const FAILBACK_DELAY_MS_MAX: u64 = 300_000;

/// Quiet time after which the delay starts from zero again, in multiples of the last delay.
pub const FAILBACK_QUIET_DELAYS_MAX: u32 = 10;

/// Callers that wait for a timestamp on one node, in callers. All share one request, so more than this means that the
/// clock group does not answer.
pub const TIMESTAMP_WAITERS_MAX: usize = 16_384;

/// Longest wait for the clock group while no majority of it answers, and for one round of attempts, in milliseconds.
/// Callers must not notice an election, and a node without the others has to refuse writes within a second.
pub const CLOCK_WAIT_MS: u64 = 800;

/// Longest wait for the clock group while a majority of it answers, in milliseconds: a busy machine may need several
/// elections.
pub const CLOCK_ELECTIONS_MS_MAX: u64 = 10_000;

/// Pause after a failed attempt at the clock group, in milliseconds: much shorter than an election.
pub const CLOCK_PAUSE_MS: u64 = 20;

/// Longest wait for a connection to another node, in milliseconds.
pub const CONNECT_TIMEOUT_MS: u64 = 300;

/// Time between two keep-alive pings on a connection to another node, in milliseconds; the same as on Raft's
/// connections.
pub const KEEP_ALIVE_MS: u64 = phoenixmldb_raft::limits::KEEP_ALIVE_MS;

/// Longest wait for the answer to a keep-alive ping, in milliseconds; the same as on Raft's connections. Coordinators
/// give up a silent leader sooner, as soon as another replica leads.
pub const KEEP_ALIVE_TIMEOUT_MS: u64 = phoenixmldb_raft::limits::KEEP_ALIVE_TIMEOUT_MS;

/// How long a forwarded transaction call waits before each ping of the transaction's node, and for the ping's response, in
/// milliseconds: far longer than a loaded node needs, and short enough to retry the transaction within a client's deadline.
pub const FORWARD_PING_MS: u64 = 1_000;

/// Connections to another node for fragments and scans, in connections. Older releases accept 200 calls on each
/// connection, and up to `FRAGMENTS_OPEN_MAX` calls may be open there.
pub const QUERY_CONNECTIONS_MAX: usize = 4;

/// Unread bytes that another node may send of one answer, in bytes: a few parts of a fragment's result.
pub const STREAM_WINDOW_BYTES: u32 = 256 << 10;

/// Unread bytes of all answers on one connection, in bytes: room for every fragment that may be open there. With less,
/// answers that wait to be merged would keep out the one answer that the merge needs next.
pub const CONNECTION_WINDOW_BYTES: u32 = 512 * STREAM_WINDOW_BYTES;
const _: () = assert!(CONNECTION_WINDOW_BYTES as usize / STREAM_WINDOW_BYTES as usize > FRAGMENTS_OPEN_MAX);

/// Largest message on either port, in bytes: the largest document, encoded, and its frame.
pub const MESSAGE_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);

/// Memory of a put for each byte of its text, in bytes: until the put is answered, its document is in the request, the
/// Raft log and the database, each time with a copy or two.
pub const PUT_COPIES_MAX: u64 = 8;

/// Memory of all puts in progress on a large node, in bytes: eight of the largest documents.
pub const PUTS_BYTES_MAX: u64 = 8 * PUT_COPIES_MAX * phoenixmldb_types::limits::DOCUMENT_BYTES_MAX as u64;

/// Fewest puts that must fit into the memory for puts together, in puts. A larger document is stored in pieces, like a
/// stream.
pub const WHOLE_PUTS_MIN: u64 = 4;

/// Memory of a put that is stored in pieces, in bytes: the receive window, and one log entry with its copies.
pub const UPLOAD_MEMORY_BYTES: u64 = 24 << 20;

/// Size from which a request reserves its memory before it is received, in bytes: above a piece of a stream.
pub const ADMITTED_MESSAGE_BYTES_MIN: u64 = 2 << 20;

/// Memory that is set aside before requests and query caches get their shares, in bytes: the program, its connections,
/// and the buffers of both databases on a small node.
pub const BASE_MEMORY_BYTES: u64 = 256 << 20;

/// Largest block cache of the document database, in bytes: the page cache of the kernel holds the rest.
pub const BLOCK_CACHE_BYTES_MAX: u64 = 256 << 20;

/// Memory for each byte of the block cache, in bytes: a small node needs most of it for requests.
pub const MEMORY_PER_BLOCK_CACHE_BYTES: u64 = 16;

/// Time between two checks for deleted containers and replicas, in milliseconds: an operator may be waiting for space.
pub const RECLAIM_INTERVAL_MS: u64 = 2_000;

/// Time before deleted data that a compaction left behind is compacted again, in milliseconds: the disk may have had
/// too little space.
pub const RECLAIM_RETRY_MS: u64 = 10_000;

/// Smallest deleted range that is compacted, in bytes: estimates of sizes are only accurate to a block or two.
pub const RECLAIMED_BYTES_MIN: u64 = 64 << 10;

/// Time for which caches are swept after a container was deleted, in milliseconds: running queries may still add to them.
pub const CACHE_SWEEP_MS: u64 = 60_000;

/// Items of a query result in one message, in items: large enough to cost little, small enough to stream.
pub const QUERY_ITEMS_PER_MESSAGE: usize = 256;

/// Time after which a replica that is not the preferred leader initialises a group that has never had a leader, in
/// milliseconds.
pub const INITIALISE_AFTER_MS: u64 = 1_000;

/// Unsent results of one fragment, or unsent documents of one scan, in bytes; beyond it the thread waits. Multiplied by
/// the shards of a query, this is the memory that a slow reader occupies. One item may be larger.
pub const FRAGMENT_BYTES_BUFFERED: usize = 1 << 20;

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

/// Postings read to select documents, in postings: beyond it, evaluating all documents costs little more.
pub const POSTINGS_READ_MAX: usize = 50_000;

/// Documents whose values for a new index travel in one log entry, in documents: applying them takes some milliseconds.
pub const INDEXED_PAGE_DOCUMENTS: usize = 256;

/// Documents that are read for one such entry, in bytes: beyond it the entry ends earlier.
pub const INDEXED_PAGE_BYTES: usize = 4 << 20;

/// Commits that a replica remembers, in bytes: some thousands, so that a query after an import looks through the keys of the
/// container instead.
pub const RECENT_COMMITS_BYTES_MAX: usize = 512 << 10;

/// Part of the documents up to which a query looks for them one by one, in documents of a container for each of them: reading all
/// in their order costs less beyond it.
pub const SELECTED_PART_MAX: usize = 4;

/// Part of the documents from which a repeated query runs over a projection although an index names them, in documents of a container
/// for each of them: looking at a document costs about as much as passing a hundred in a projection.
pub const PROJECTED_PART_MIN: u64 = 100;

/// Part of its time that a query may spend on a projection that it can do without, in milliseconds left for each that it spends: the
/// rest is for its answer.
pub const PROJECTING_TIME_PART_MAX: u32 = 3;

/// Documents that a query looks for one by one in any container, in documents.
pub const SELECTED_DOCUMENTS_MIN: usize = 64;

/// Memory of decoded documents for each byte of the values that queries have compared, in bytes: the values of one element take a
/// hundredth of what its documents take.
pub const DECODED_PER_VALUE_BYTES: u64 = 8;

/// Memory of decoded documents for each byte of projections, in bytes. Most queries look at a tenth of their documents.
pub const DECODED_PER_PROJECTION_BYTES: u64 = 4;

/// Tree of one segment of a projection, in bytes: thousands of small documents. What a query holds while it runs over one is a small
/// multiple, and a changed document has it copied.
pub const PROJECTION_SEGMENT_BYTES: usize = 1 << 20;

/// Memory of a segment with the paths and values that queries look up in it, in multiples of its tree.
pub const PROJECTION_SUMMARY_FACTOR: usize = 2;

/// Time after which a projection that was too large is tried again, in milliseconds. It takes reading documents in vain.
pub const PROJECTION_RETRIED_MS: u64 = 600_000;

/// Elements and attributes whose values one query notes for later ones, in names: few queries compare more, and every document
/// is searched for each.
pub const NOTED_CONDITIONS_MAX: usize = 4;

/// Changed documents up to which a kept count is corrected, in documents; beyond it all keys are counted again.
pub const COUNT_CORRECTED_MAX: usize = 1_000;

/// Containers whose number of documents is kept, in containers and shards: some ten thousand containers on sixteen
/// shards, in a few megabytes.
pub const COUNTS_KEPT_MAX: usize = 1 << 17;

/// Decoded documents that are kept when the size of the memory is not known, in bytes: a sixteenth of a small server.
pub const DECODED_BYTES_DEFAULT: u64 = 256 << 20;

/// Memory that a decoded document takes for each name of its elements and attributes, in bytes: the name itself, and its
/// entries in two hash tables.
pub const DECODED_NAME_BYTES: u64 = 200;

/// Memory of a large decoded document with the summary of its paths and values, in multiples of the document alone.
pub const DECODED_SUMMARY_FACTOR: u64 = 3;

/// Tables of names that decoded documents share, in tables: some for each of a thousand kinds of documents.
pub const NAME_TABLES_MAX: usize = 4_096;

/// How often a large decoded document is served before it is decoded anew, in times. Each query may add values of other
/// paths to its summary, which would grow without a bound.
pub const DECODED_USES_MAX: u32 = 100;

/// Memory for counters that tell which decoded documents are asked for often, in bytes, one for each counter: enough for a
/// hundred thousand documents, and little beside them.
pub const FREQUENCY_BYTES: usize = 1 << 17;

/// Fragments and scans that use a processor at the same time on a node, in threads; the others wait.
pub const FRAGMENTS_RUNNING_MAX: usize = 16;

/// Open fragments and scans on a node, in threads; more are refused. Most of them wait for their readers. The runtime
/// has 512 threads for blocking work, and other work needs some of them.
pub const FRAGMENTS_OPEN_MAX: usize = 384;

/// Window over which the load of a node is measured, in milliseconds: long enough for a percentile, short enough to
/// follow.
pub const LOAD_WINDOW_MS: u64 = 10_000;

/// Shortest time between two counts of a shard's documents, in milliseconds: short enough for somebody who watches the
/// dashboard.
pub const COUNT_INTERVAL_MS_MIN: u64 = 2_000;

/// Pause after counting a shard, in multiples of the time that counting took: it uses at most a twentieth of a thread.
pub const COUNT_PAUSE_MAX: u32 = 20;

/// How long a call to another node may go on after this node's own replica has lost touch with the shard's group, in
/// milliseconds: one connection. A refusal has to arrive within a second.
pub const CUT_OFF_GRACE_MS: u64 = 300;

/// Pause between two checks whether the own replica has lost touch with its group, in milliseconds: one heartbeat.
pub const CUT_OFF_POLL_MS: u64 = 50;

/// Longest wait for a stale read from another node, in milliseconds: a connection and a read. Other replicas can answer
/// as well.
pub const STALE_WAIT_MS: u64 = 600;

/// Chunks of a snapshot that are read ahead of the connection, in chunks of a MiB each.
pub const SNAPSHOT_CHUNKS_BUFFERED_MAX: usize = 1;

/// Rest after each piece of a received snapshot that was written to the disk, in percent of the time that this took. The Raft log
/// is on the same disk, and waits for all that is on its way there: without rests one sync in a hundred takes 50 ms, with them 7.
pub const SNAPSHOT_WRITE_REST_PERCENT: u32 = 200;

/// Longest wait for the record of a transaction whose lock is in the way, in milliseconds. A reader must not notice an
/// election of the record's shard.
pub const LOCK_WAIT_MS: u64 = 2_000;

/// Transactions whose locks are resolved at the same time, in transactions.
pub const LOCKS_RESOLVED_AT_ONCE_MAX: usize = 16;

/// Unfinished transactions that one round of recovery reads of a shard, in transactions. It is the number that one node
/// can have open, so that transactions which wait for a lost shard never keep others from being recovered.
pub const RECOVERED_TRANSACTIONS_MAX: usize = phoenixmldb_coordinator::limits::OPEN_TRANSACTIONS_MAX;

/// Age of a decision after which recovery resolves the transaction's locks, in milliseconds. A coordinator that lives
/// does it at once.
pub const RESOLVE_AFTER_MS: u64 = 500;

/// Time between two searches for transactions and sessions to forget, in milliseconds.
pub const FORGET_INTERVAL_MS: u64 = 60_000;

/// Commands that forget finished transactions in one round, in commands of `FORGOTTEN_ENTRIES_MAX` transactions each:
/// enough for ten thousand transactions a second.
pub const FORGET_STEPS_MAX: usize = 60;

/// Pages of sessions searched in one round, in pages of `SESSIONS_FORGOTTEN_MAX`: a million sessions in an hour.
pub const SESSION_PAGES_MAX: usize = 64;

/// Locks and records of one shard that a list of transactions shows, in entries.
pub const UNFINISHED_SHOWN_MAX: usize = 10_000;

/// Versions that one step of garbage collection reads, in versions: some ten milliseconds of a thread.
pub const GC_VERSIONS_READ_MAX: usize = 20_000;

/// Steps of garbage collection in one round, in steps. With the pause until the next round, a shard uses only a part of
/// a thread.
pub const GC_STEPS_MAX: usize = 8;

pub use phoenixmldb_coordinator::limits::SLOW_QUERY_MS_DEFAULT;

/// Blocks in one answer to another node, in bytes; the last one may go beyond it.
pub const BLOCKS_ANSWER_BYTES: usize = 4 << 20;

/// Documents that clients are putting as streams through a node at the same time, in streams: each has a thread, and some ten
/// megabytes.
pub const UPLOADS_MAX: usize = 8;

/// Longest wait for the next piece of such a stream, in milliseconds: a client that stands still must not keep its place.
pub const UPLOAD_SILENCE_MS_MAX: u64 = 60_000;

/// Memory that a query reserves for a document too large for one message, in bytes for each byte of its text: the blocks, and the tree.
pub const RESERVED_PER_TEXT_BYTES: u64 = 3;

/// Different paths in the summary of a container on one shard, in paths. Where keys of objects are data there are more, and a summary
/// would be as large as the documents.
pub const SUMMARY_PATHS_MAX: usize = 16_384;

/// Longest value of which a path summary notes whether it is a number, in bytes: longer ones are taken for none.
pub const SUMMARY_NUMBER_BYTES_MAX: usize = 40;

/// Memory of decoded documents for each byte of path summaries, in bytes: most have a few kilobytes.
pub const DECODED_PER_SUMMARY_BYTES: u64 = 32;

/// Memory of decoded documents for each byte of the outlines of blocks, in bytes: an outline takes a fiftieth of its block.
pub const DECODED_PER_OUTLINE_BYTES: u64 = 16;

/// Fewest blocks of a document for a fragment to keep their outlines, in blocks: of fewer it would seldom leave one out.
pub const OUTLINED_BLOCKS_MIN: usize = 16;

/// Documents that a fragment takes from the end of an index, beside twice as many as it wants items, in documents: enough for the values of a
/// day or a status. Beyond it the kept parts are faster.
pub const ORDERED_DOCUMENTS_MAX: usize = 256;

/// Part of a projection that a fragment takes in the order of its values, in rows of the projection for each of them: one document after
/// the other takes about ten times as long as all together.
pub const ORDERED_PART_MAX: usize = 16;

/// Rows that a fragment may take in that order from any projection, in rows: they take a millisecond.
pub const ORDERED_ROWS_MIN: usize = 256;

/// Orders of values that a segment of a projection keeps, in orders: few applications sort the same parts by more keys. Each takes a tenth
/// of the segment at most.
pub const SORTED_COLUMNS_MAX: usize = 4;

/// Replicas that a node seeds from a staged backup at a time: one waits for the network while another writes.
pub const SEEDS_RUNNING_MAX: usize = 2;

/// Longest pause within a seed transfer, in milliseconds: a side that hangs must not hold the other's database view.
pub const SEED_IDLE_MS_MAX: u64 = 30_000;

/// Longest search for the leader that seeds a replica, in milliseconds: enough for several elections.
pub const SEED_LEADER_SEARCH_MS: u64 = 5_000;

/// How long a staged backup is kept without being used, in milliseconds: its command may have been interrupted, but
/// replicas are assigned a few at a time.
pub const STAGED_BACKUP_IDLE_MS_MAX: u64 = 600_000;

/// Longest repair of one page of a name directory, in milliseconds: within a client's default timeout.
pub const DIRECTORY_REPAIR_PAGE_MS_MAX: u64 = 25_000;

/// Time between two probes of peers while the cluster map has no generation, in milliseconds: less than an operator
/// takes between the nodes of a rolling upgrade.
pub const GENERATION_PROBE_INTERVAL_MS: u64 = 250;
