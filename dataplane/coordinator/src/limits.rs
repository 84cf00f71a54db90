//! Bounds of the coordinator, each with its unit and reason.

/// How much earlier than this node a shard may notice a deadline, in milliseconds. Its error then counts as that deadline.
pub const DEADLINE_SLACK_MS: u64 = 2;

/// Rows of a CSV result that determine its header, in rows: all rows of a result within the default limit.
pub const CSV_HEADER_ROWS_MAX: usize = 10_000;

/// Memory for those rows, in bytes. They are held back until the header is known.
pub const CSV_HEADER_BYTES_MAX: usize = 8 << 20;

/// Maximum size of a batch once it is encoded, in bytes. Entities and attribute defaults can add megabytes to each
/// document. Sixteen times the text of a batch leaves room for JSON numbers, which grow about eightfold.
pub const BATCH_ENCODED_BYTES_MAX: usize = 256 << 20;

/// Memory of one request for each byte of an encoded batch, in bytes: the batch is copied into log entries and into both databases.
pub const BATCH_COPIES_MAX: u64 = 6;

/// First pause between two rounds over the replicas of a shard without a leader, in milliseconds: a fifth of the
/// shortest default election timeout.
pub const LEADER_POLL_MS: u64 = 25;

/// Longest pause between two such rounds, in milliseconds. When an election takes long, many requests wait for it, and
/// all of them ask the replicas.
pub const LEADER_POLL_MS_MAX: u64 = 250;

/// How long a read waits while a majority of a shard's replicas is silent, in milliseconds: more than three of the
/// longest default election timeouts. Then the read is refused.
pub const READ_QUORUM_WAIT_MS: u64 = 1_000;

/// How long a node remembers that the majority of a shard was silent, in milliseconds, counted from the last request
/// that found it silent.
pub const QUORUM_LOSS_REMEMBERED_MS: u64 = 10_000;

/// Time without an answer after which the other replicas are asked whether one of them leads by now, in milliseconds:
/// an election has most likely ended by then.
pub const SILENT_LEADER_MS: u64 = 500;

/// Longest wait for another replica to say whether it leads, in milliseconds: enough to open a connection.
pub const LEADER_PROBE_MS_MAX: u64 = 300;

/// Longest wait for another node to respond to a ping on a slow network, in milliseconds: a write on the minority side of a
/// partition has to be rejected within a second.
pub const PING_MS_MAX: u64 = 700;

/// Time for which the result of a probe is reused by other requests, in milliseconds: shorter than an election.
pub const PROBE_REUSE_MS: u64 = 100;

/// The same on a node that is cut off, as a multiple of the probe's duration: a probe that has timed out covers the default
/// retries of a client, and one whose connections were refused is soon repeated.
pub const CUT_OFF_PROBE_REUSE_FACTOR_MAX: u32 = 3;

/// Longest page of a listing, in entries.
pub const PAGE_ENTRIES_MAX: u32 = 10_000;

/// Margin above its mean share of a page that each shard is asked for, in standard deviations: about one shard in a
/// thousand holds more, and has to be asked again.
pub const PAGE_SHARE_DEVIATIONS: u32 = 3;

/// Length of a page when the caller names none, in entries.
pub const PAGE_ENTRIES_DEFAULT: u32 = 1_000;

/// Shards asked at the same time for one request, in shards: more would only queue on the other nodes.
pub const FAN_OUT_MAX: usize = 32;

/// Quick reads that one request sends at the same time, in shards: all of the largest cluster, so that each node gets them in one call.
pub const QUICK_FAN_OUT_MAX: usize = 4_096;

/// Longest query accepted, in bytes of text: it has to fit into one message, and every shard gets a copy.
pub const QUERY_BYTES_MAX: usize = 1 << 20;

/// Longest result when the caller names no bound, in items.
pub const MAX_RESULTS_DEFAULT: u64 = 10_000;

/// Pieces of a result that wait for a slow reader, in pieces, each of which may be a document at its bound. Beyond that
/// the shards wait as well.
pub const RESULT_PIECES_BUFFERED: usize = 2;

/// Items in one piece of a result that this node has computed, in items: so many that a message costs little beside them.
pub const RESULT_ITEMS_PER_PIECE: usize = 1_024;

/// Text of the items in one such piece, in bytes: far below the longest message. A single item may be larger.
pub const RESULT_PIECE_BYTES: usize = 128 << 10;

/// How often a query looks whether it waits for its reader, in milliseconds. If it does, it gives its place to another.
pub const SLOW_READER_POLL_MS: u64 = 250;

/// Text that is kept of a running query for operators, in bytes: enough to recognise the query.
pub const QUERY_TEXT_KEPT_BYTES: usize = 1_000;

/// Queries ended by an operator that a node remembers, in queries: a call that is repeated after a lost answer gets the
/// same one.
pub const KILLED_QUERIES_MAX: usize = 1_000;

/// How long another node is asked about its running queries, in milliseconds. Whoever looks for a slow query must not
/// wait for a node that hangs.
pub const QUERIES_ANSWER_MS_MAX: u64 = 2_000;

/// Values of a query's external variables, in bytes of text: every shard gets a copy.
pub const VARIABLES_BYTES_MAX: usize = 1 << 20;

/// The same for an endpoint, in bytes: its largest request body in Base64, with room for the other parameters.
pub const ENDPOINT_VARIABLES_BYTES_MAX: usize = 32 << 20;

/// Containers whose documents are counted at the same time, in containers: each count asks all shards.
pub const CONTAINERS_COUNTED_MAX: usize = 16;

/// Names that one call checks when it repairs a name directory: each may need a transaction, and the call has a deadline.
pub const DIRECTORY_REPAIR_PAGE_ENTRIES: u32 = 500;

/// Shortest timeout of a transaction, in milliseconds: with 0 it could never do anything.
pub const TRANSACTION_TIMEOUT_MS_MIN: u64 = 1;

/// Timeout of a transaction when its client names none, in milliseconds: the documented default.
pub const TRANSACTION_TIMEOUT_MS_DEFAULT: u64 = 60_000;

/// Longest timeout of a transaction, in milliseconds: the versions of its snapshot are kept that long.
pub const TRANSACTION_TIMEOUT_MS_MAX: u64 = 600_000;

/// Buffered changes of all open transactions of a node together, in bytes: sixteen transactions at the bound of one.
pub const BUFFERED_BYTES_MAX: u64 = 16 * phoenixmldb_types::limits::TRANSACTION_BYTES_MAX;

/// Age of a transaction up to which the deadline of its commit is computed from the start timestamp and this node's
/// clock, in milliseconds. For an older transaction the clock group is asked, because the two clocks drift apart.
pub const LOCAL_CLOCK_MS_MAX: u64 = 1_000;

/// Documents for which a commit gets another millisecond beyond `COMMIT_PHASE_MS`, in documents: a busy node prepares
/// several times as many.
pub const COMMITTED_PER_MS_DOCUMENTS: u64 = 2;

/// Changes for which a commit gets another millisecond, in bytes: 4 MB per second, which a slow network still replicates.
pub const COMMITTED_PER_MS_BYTES: u64 = 4 << 10;

/// Open transactions of a node, in transactions.
pub const OPEN_TRANSACTIONS_MAX: usize = 100_000;

/// How long a node remembers how a transaction ended, in milliseconds: a person who types commands may come back after
/// the timeout. A program repeats a commit much sooner; later the shards are asked.
pub const ENDED_KEPT_MS: u64 = 600_000;

/// Ended transactions that a node remembers, in transactions of about half a kilobyte. At a thousand transactions in a
/// second that is most of a minute, in which a commit can be repeated.
pub const ENDED_TRANSACTIONS_MAX: usize = 50_000;

/// Pause between two looks at a transaction whose outcome is awaited, in milliseconds.
pub const OUTCOME_POLL_MS: u64 = 100;

/// How long a single write is attempted again after conflicts, in milliseconds: longer than `COMMIT_PHASE_MS`, after
/// which the locks of a dead transaction can be removed.
pub const CONFLICT_MS_MAX: u64 = 10_000;

/// Part of a single write's time in which it is attempted again, in percent. The rest is for storing the answer that
/// the write was given up, which takes an entry of the shard's log, and for sending that answer.
pub const CONFLICT_TIME_PERCENT: u32 = 75;

/// Mean pause after the first conflict of a write, in milliseconds: about the time of one commit. It doubles
/// with each conflict.
pub const CONFLICT_PAUSE_MS_MIN: u64 = 4;

/// Longest mean pause between two attempts of a write, in milliseconds: a document is free soon after its lock
/// is gone.
pub const CONFLICT_PAUSE_MS_MAX: u64 = 250;

/// Time from which a query is logged as slow, in milliseconds, unless an operator sets another: people notice a second.
pub const SLOW_QUERY_MS_DEFAULT: u64 = 1_000;

/// Time after which the log tells of the same slow shape again, in milliseconds: programs repeat a query many times a second.
pub const SLOW_SHAPE_REPEATED_AFTER_MS: u64 = 60_000;

/// Most slow shapes that the log tells of within that time, in shapes: more than anybody reads.
pub const SLOW_SHAPES_MAX: usize = 100;

/// Longest shape of a query in the log and in statistics, in bytes: enough to recognise it.
pub const SHAPE_BYTES_MAX: usize = 1_000;

/// The part of a query that determines its shape, in bytes: rejecting a query of any size has to be cheap.
pub const SHAPE_SOURCE_BYTES_MAX: usize = 64 << 10;

/// Shapes of which a node keeps statistics, in shapes: more than an application has, in about a megabyte.
pub const STATISTICS_SHAPES_MAX: usize = 1_000;

/// Documents whose conflicts a node counts, in documents: contention that matters is on a few.
pub const CONTENDED_DOCUMENTS_MAX: usize = 100;

/// Rows that a full table of statistics evicts at once, in percent: ranking them for each new row would be too slow.
pub const STATISTICS_EVICTED_PERCENT: usize = 10;

/// What an attempt adds to the usage of its row besides its time, in milliseconds: a rejected query takes no time.
pub const STATISTICS_USAGE_PER_CALL_MS: u64 = 1;

/// Shapes to which a transaction attributes its conflict, in shapes: only generated queries have more.
pub const TRANSACTION_SHAPES_MAX: usize = 64;

/// Blocks of an upload in one entry of the log, in bytes: other writes of the shard wait behind each.
pub const UPLOAD_ENTRY_BYTES: usize = 2 << 20;

/// Blocks that are asked for at a time, in blocks: about two megabytes.
pub const BLOCKS_PER_REQUEST_MAX: usize = 128;

/// How long a replica is waited for when it is asked for blocks, in milliseconds: the others have the same ones.
pub const BLOCKS_WAIT_MS_MAX: u64 = 10_000;

/// Time for telling a shard that an upload has ended, in milliseconds. A shard that does not hear of it finds out by itself.
pub const UPLOAD_CANCEL_MS_MAX: u64 = 5_000;

/// Text of a document from which on its tree is kept for later queries on this node, in bytes: a smaller one is decoded in less time
/// than it takes to ask for its version.
pub const KEPT_TREE_BYTES_MIN: u64 = 64 << 10;

/// Blocks that are asked for at a time when most may be left out, in blocks: their stand-ins take some hundred kilobytes.
pub const OUTLINED_BLOCKS_PER_REQUEST_MAX: usize = 4_096;

/// Memory for the compiled queries of a node, and as much for compiled fragments, in bytes: about a thousand typical queries.
pub const QUERY_CACHE_BYTES: u64 = 32 << 20;

/// Memory for the compiled stylesheets of a node, in bytes: room for several as large as those of DocBook.
pub const STYLESHEET_CACHE_BYTES: u64 = 64 << 20;

/// The expected size of a compiled stylesheet, in bytes, which decides how many evicted keys the cache remembers.
pub const STYLESHEET_TYPICAL_BYTES: u64 = 64 << 10;

/// Longest query that is cached, in bytes of text. Longer ones are generated by programs, and rarely come twice.
pub const CACHED_QUERY_BYTES_MAX: usize = 128 << 10;

/// Estimated memory of a compiled query for each byte of its text, in bytes: a token becomes a node of the plan.
pub const COMPILED_PER_TEXT_BYTES: usize = 24;

/// Lowest estimate for the memory of a compiled query, in bytes: a short text may import modules.
pub const COMPILED_BYTES_MIN: usize = 32 << 10;

/// Memory of a sorted result or of partial groups from which they are spilled or folded, in bytes: small enough for many
/// queries at once, and large enough that a gigabyte makes only a few runs.
pub const SORT_MEMORY_BYTES_MAX: u64 = 64 << 20;

/// Partitions of spilled groups, of which a query holds one in memory at a time: enough for groups that are 256 times as
/// large as that memory, and few enough that each still gets a large write.
pub const GROUP_PARTITIONS_MAX: usize = 256;

/// Memory of one request per byte of partial groups or sorted rows that it keeps in memory, in bytes: the engine needs several
/// times their size to finish them, and other queries run beside it.
pub const QUERY_MEMORY_PER_GROUP_BYTES: u64 = 16;

/// Items in one record of a spilled run, in bytes: the merge holds a record and a read buffer of this size for each run.
pub const SPILL_RECORD_BYTES: usize = 64 << 10;

/// Smallest run that is spilled because the node is small or short of memory, in bytes: merging smaller ones would need
/// more memory than it frees.
pub const SPILL_RUN_BYTES_MIN: u64 = 4 << 20;

/// Temporary files of all sorts on a node together, in bytes: more takes longer to sort than a query may run.
pub const SPILLED_BYTES_MAX: u64 = 32 << 30;

/// Part of the disk that sorts leave free, in percent: more than twice the reserve at which a node stops writing.
pub const SPILL_FREE_PERCENT: u64 = 5;

/// Least space that sorts leave free, in bytes: four times the smallest reserve of a node.
pub const SPILL_FREE_BYTES_MIN: u64 = 128 << 20;

/// Most space that sorts leave free, in bytes: four times the largest reserve of a node.
pub const SPILL_FREE_BYTES_MAX: u64 = 4 << 30;

/// Entries of automatic indexes in one transaction, in bytes. They do not count against its limit, and twice as much still
/// fits into a log entry beside it. Further documents become candidates for every condition on those indexes.
pub const TRANSACTION_AUTOMATIC_POSTING_BYTES_MAX: u64 = 6 << 20;

/// Memory of one request for each byte of text that an operator holds, in bytes. A tree takes up to seven times its text, so the
/// operators of several queries fit side by side.
pub const MEMORY_PER_HELD_BYTES: u64 = 96;

/// Memory of one request for each byte of text that is broadcast for one join, in bytes. That is more text than an operator
/// holds, because all shards of a node share it.
pub const MEMORY_PER_BROADCAST_BYTES: u64 = 24;

/// Smallest document that is projected for the coordinator, in nodes: a smaller one would hardly shrink.
pub const PROJECTED_NODES_MIN: u64 = 64;

/// Largest document that is projected for the coordinator, in bytes of its text: a larger one is faster to query through
/// the path summary of its cached tree.
pub const PROJECTED_BYTES_MAX: u64 = 256 << 10;

/// Released documents that are read again with one request to each shard, in documents: they arrive unprojected.
pub const RELOADED_DOCUMENTS_MAX: usize = 256;

/// Documents from `doc()` that a query keeps although it no longer refers to them, in bytes of their trees. A loop often
/// asks for the same ones again.
pub const PINNED_DOCUMENTS_BYTES_MAX: u64 = 512 << 20;

/// Memory of one request for each byte of those documents, in bytes: the query needs most of it for other things.
pub const MEMORY_PER_PINNED_BYTES: u64 = 8;

/// Memory of one request for each byte of a document of which it also fetches the parts that other queries have needed, in
/// bytes: even the whole tree is then likely to fit.
pub const MEMORY_PER_SHARED_PARTS_BYTES: u64 = 4;

/// Aggregates of one query for which its evaluation is suspended and replayed, in requests. Each replay repeats the
/// evaluation so far, so later ones block their thread instead.
pub const REPLAYS_MAX: usize = 4;

/// Work that a replay may repeat, in steps of the evaluator: a fraction of a millisecond.
pub const REPLAYED_STEPS_MAX: u64 = 10_000;

/// How long `explain` waits for the estimates of the shards, in milliseconds. A plan without them is still of use.
pub const ESTIMATE_MS_MAX: u64 = 2_000;

/// Expected documents from which a plan says why they are read, in documents: a smaller container may have no columns.
pub const EXPLAINED_DOCUMENTS_MIN: u64 = 5_000;

/// Cost of a shard's work on columns from which a plan advises an index, in documents read: an index slows down every write, and
/// saves too little below it.
pub const ADVISED_COLUMN_COST_MIN: u64 = 128;

/// Hints for one query, in hints: the first mistakes often cause the others.
pub const HINTS_MAX: usize = 5;

/// Longest query that gets hints, in bytes: longer ones are generated.
pub const HINTED_QUERY_BYTES_MAX: usize = 64 << 10;

/// Collections and documents of one query that hints cover, in sources: each needs a summary.
pub const HINTED_SOURCES_MAX: usize = 4;

/// Names that a hint lists, in names: they fit on a line.
pub const HINTED_NAMES_MAX: usize = 8;

/// Longest part of a query that a hint repeats, in bytes: it fits on a line too.
pub const HINTED_EXPRESSION_BYTES_MAX: usize = 80;

/// Deepest expression that hints cover, in levels: the analysis is recursive.
pub const HINT_DEPTH_MAX: usize = 48;

/// Work of the analysis of one query, in paths visited: it runs while the client waits.
pub const HINT_STEPS_MAX: usize = 1_000_000;

/// How long the summary of a result with items waits for hints, in milliseconds: a person hardly notices it.
pub const HINT_WAIT_MS: u64 = 250;

/// Time for summarizing a source for hints, and the wait after an error or an empty result, in milliseconds: nobody has asked for
/// a scan of a large container.
pub const OUTLINE_MS_MAX: u64 = 2_000;

/// Sources that a node summarizes for hints at the same time, in sources: hints must not compete with queries.
pub const OUTLINES_AT_ONCE_MAX: usize = 2;

/// Size from which the outline of a source is cached, in documents: a few more documents rarely change it then.
pub const CACHED_OUTLINE_DOCUMENTS_MIN: u64 = 200;

/// Cost from which the outline of a smaller source is cached, in milliseconds: every query would be noticeably slower.
pub const CACHED_OUTLINE_MS_MIN: u64 = 100;

/// Shortest life of a cached outline, in milliseconds: that of a series of attempts at one query.
pub const OUTLINE_LIFETIME_MS_MIN: u64 = 60_000;

/// Life of a cached outline, as a multiple of its cost: renewing it takes a negligible share of the time.
pub const OUTLINE_LIFETIME_FACTOR: u32 = 300;

/// Memory of the cached outlines, in bytes: several with the most paths fit.
pub const OUTLINE_CACHE_BYTES: u64 = 16 << 20;

/// Expected size of an outline, in bytes: about a hundred paths.
pub const OUTLINE_TYPICAL_BYTES: u64 = 16 << 10;

/// Partial results of a group that are combined at once, in values: each combination costs as much as keeping several.
pub const COMBINED_VALUES_MIN: usize = 4;

/// Depth of a page from which each shard is first asked for only its share, in items: fewer cost less than a second request.
pub const SHARED_PAGE_ITEMS_MIN: u64 = 256;

/// What a shard is asked for beyond its expected share of a page, in standard deviations: by chance, a second request is
/// practically never needed.
pub const SHARED_PAGE_DEVIATION_FACTOR: u64 = 6;

/// Documents of an update from which on its size is estimated before it is applied, in documents: eight times the sample,
/// which then adds little work.
pub const UPDATE_SAMPLED_DOCUMENTS_MIN: usize = 8 * UPDATE_SAMPLE_DOCUMENTS;

/// Documents that are encoded for that estimate, in documents: a few hundredths of a second.
pub const UPDATE_SAMPLE_DOCUMENTS: usize = 512;

/// The largest documents of that sample, which count as empty, in documents: the margin for an unlucky sample.
pub const UPDATE_SAMPLE_IGNORED_DOCUMENTS: usize = UPDATE_SAMPLE_DOCUMENTS / 8;

/// Assumed size of a change with its index entries, as a multiple of the document's text. An update that fits even then
/// needs no estimate.
pub const UPDATE_GROWTH_FACTOR: u64 = 4;

/// Largest batch of a bulk update when its caller names none, in documents: enough that the log entries of a commit cost
/// little beside its documents, and few enough that they are locked only briefly.
pub const BULK_BATCH_DOCUMENTS_DEFAULT: u32 = 1_000;

/// Largest batch that a caller can ask for, in documents: a larger one is not faster, and meets more conflicts.
pub const BULK_BATCH_DOCUMENTS_MAX: u32 = 10_000;

/// Size to which the batches of a bulk update grow, in bytes: an eighth of a transaction, because the next documents may
/// be larger than the last ones.
pub const BULK_BATCH_BYTES: u64 = 8 << 20;

/// The first batch of a bulk update, in documents: few enough to fit into memory even if they are large.
pub const BULK_FIRST_BATCH_DOCUMENTS: usize = 16;

/// Growth from one batch to the next, as a multiple: the fourth batch has the default size.
pub const BULK_BATCH_GROWTH_FACTOR: usize = 4;

/// Selected names that a bulk update writes to its temporary file at a time, in bytes: about ten batches.
pub const BULK_NAMES_PAGE_BYTES: usize = 256 << 10;

/// Longest time between two progress messages of a bulk update, in milliseconds: a person sees that it is alive.
pub const BULK_PROGRESS_MS: u64 = 1_000;

/// Shortest pause before the child of a split is asked again whether it is open, in milliseconds: about one log entry.
pub(crate) const OPENING_POLL_MS: u64 = 4;

/// Longest wait of a change feed for its first event, in milliseconds: proxies commonly end a silent request after that.
pub const FEED_WAIT_MS_MAX: u64 = 60_000;

/// Pause of a waiting change feed, in milliseconds: a quarter of the time between two resolved timestamps.
pub const FEED_POLL_MS: u64 = 250;

/// How long a change feed retries a shard, in milliseconds: an election, and the first resolved timestamp after it.
pub const FEED_RETRY_MS_MAX: u64 = 3_000;

/// Documents after which a page of a change feed ends if it has to read them, in bytes: such a page usually fits into the
/// 4 MiB that gRPC libraries accept by default.
pub const FEED_PAGE_BYTES: u64 = 2 << 20;

/// Longest error of a filter in an event, in bytes: `fn:error` can raise one of any length for each event of a page.
pub const FEED_FILTER_ERROR_BYTES_MAX: usize = 1 << 10;

/// Largest document whose content a change feed includes, in bytes: larger ones are better read as a stream.
pub const FEED_CONTENT_BYTES_MAX: u64 = 16 << 20;

/// Documents after which such a page ends while the node is short of memory, in bytes: about what its connection takes anyway.
/// Consumers that keep up are thus not held back by those that do not.
pub const FEED_SHORTENED_PAGE_BYTES: u64 = 256 << 10;

/// How often a bundle of schemas is stored, in documents. Their names hash independently, so the loss of one shard is
/// unlikely to stop the writes to all others.
pub const STORED_BUNDLE_DOCUMENTS: u32 = 3;

/// Size from which a document is validated on a thread of its own, in bytes: it would hold up the small ones.
pub const LARGE_VALIDATION_BYTES_MIN: usize = 1 << 20;

/// Most schema violations in the response to a batch, in violations. Beyond that, a document reports only its first.
pub const BATCH_VIOLATIONS_MAX: usize = 1_000;

/// Most stored documents that one call validates, in documents: their reports have to fit into a response.
pub const VALIDATION_PAGE_DOCUMENTS: u32 = 256;

/// Time after which such a call begins no further document, in milliseconds, so that its client can show progress.
pub const VALIDATION_PAGE_MS: u64 = 2_000;

/// Fewest threads that validate small documents, in threads: one slow schema must not hold up other containers.
pub const VALIDATOR_THREADS_MIN: usize = 4;

/// Most such threads, in threads: each holds its own copy of every small XML Schema in use.
pub const VALIDATOR_THREADS_MAX: usize = 16;

/// Longest time for loading a container's schemas ahead of its writes, in milliseconds: other containers wait for their turn.
pub const SCHEMA_PRELOAD_MS_MAX: u64 = 10_000;

/// Longest pause before schemas that could not be loaded are tried again, in milliseconds.
pub const SCHEMA_PRELOAD_PAUSE_MS_MAX: u64 = 1_000;

/// Text from which a batch is encoded at a low priority, in bytes: an import of small documents sends as much in one call, and
/// encoding it takes some milliseconds.
pub const BACKGROUND_BATCH_BYTES_MIN: usize = 64 << 10;

/// Time after which a stale read asks the next replica as well, in milliseconds: a connection and a read.
pub const STALE_HEDGE_MS: u64 = 600;

/// Wait of a stale read for a node that is known to be down, in milliseconds: enough for a nearby one that has just returned.
pub const DOWN_NODE_WAIT_MS: u64 = 30;

/// Most attempts at repairing one name of a directory, in transactions: one for each duplicate, and some for conflicts.
pub const NAME_REPAIRS_MAX: usize = 16;

/// Remote reads of one snapshot from which its further reads use the followers on this node, in reads: preparing those costs as
/// much as two.
pub const REMOTE_READS_MAX: u32 = 3;

/// Snapshots whose remote reads are counted, in snapshots: more than a node serves at once.
pub const COUNTED_SNAPSHOTS_MAX: usize = 4_096;

/// Longest preparation of followers, in milliseconds: a round trip, and the leader's wait for its writes in flight.
pub const LOCAL_READ_PREPARATION_MS_MAX: u64 = 1_000;

/// Shortest life of a reservation, in milliseconds: an ordinary transaction between continents. Writers wait this long for a client
/// that has died.
pub const RESERVATION_MS_MIN: u64 = 2_000;

/// Oldest request to the oracle whose spare timestamp a retry uses, in milliseconds: a round trip between distant regions. The
/// deadline of a commit is computed from its snapshot, and comes this much earlier.
pub const SPARE_TIMESTAMP_AGE_MS_MAX: u64 = 250;

/// Longest wait for a release, in milliseconds: a round trip. The reservation expires anyway.
pub const RELEASE_WAIT_MS_MAX: u64 = 500;

/// Failures after which a retry reserves all its documents firmly, in attempts: that takes a round trip for each shard, and
/// most transactions have only one contended document.
pub const FIRM_ATTEMPTS_MIN: u64 = 2;

/// Retries after whose failure a transaction reserves a whole container, in attempts: that delays its other writers, so
/// occasional conflicts must not lead to it.
pub const CONTAINER_RETRIES_MIN: u64 = 3;

/// Largest commit that a leader holds, in bytes of encoded documents: no request is charged for them meanwhile, and the entries
/// of a two-phase commit add little to the cost of a larger one.
pub const HELD_BYTES_MAX: usize = 1 << 20;

/// Documents that a retry reserves, in documents: a larger change belongs in a bulk update.
pub const RETRY_DOCUMENTS_MAX: usize = 10_000;

/// Time after a conflict for which a document counts as contended, in milliseconds: longer than one turn in its queue.
pub const CONTENDED_MS: u64 = 2_000;

/// Memory for what failed attempts leave to their retries, and again for the contended documents, in bytes: thousands of each.
pub const CONTENTION_BYTES_MAX: u64 = 8 << 20;

/// Expected size of one such entry, in bytes.
pub const CONTENTION_ENTRY_BYTES: u64 = 1_024;

/// Round trip from which indexed lookups run on the followers of this node, in milliseconds: more than such a query takes.
pub const LOCAL_LOOKUP_DISTANCE_MS_MIN: u64 = 10;

/// Age at which a commit renews the delegation of its write id, in milliseconds: the delegation then outlasts the hour for which the
/// request may be repeated.
pub const DELEGATION_AGE_MS_MAX: u64 = 10_000;

/// Queries of a serializable transaction that are validated by their conditions, in bytes of text and values: hundreds of lookups.
/// The commit sends them to every shard.
pub const SELECTIONS_BYTES_MAX: usize = 256 << 10;

/// Prefetched documents of a query or transaction that it has not used yet, in documents: a long page.
pub const PREFETCHED_DOCUMENTS_MAX: usize = 128;

/// Largest document that is kept after a prefetch, in bytes: all of them together then take a few megabytes.
pub const PREFETCHED_BYTES_MAX: usize = 64 << 10;

/// Prefetches that may turn out too large before a query stops prefetching, in documents: each is transferred twice.
pub const DISCARDED_PREFETCHES_MAX: u32 = 16;

/// Consecutive calls of a scout that name no new document, in calls. A scout that follows the links of its stand-in never ends.
pub const SCOUT_REPEATS_MAX: u32 = 2_000;

/// Reads without a local replica from which a query may get a scout, in reads: one is no sign of a loop.
pub const SCOUTED_READS_MIN: u32 = 2;

/// Time that those reads must have spent on the network, in milliseconds: more than a scout costs for a short query.
pub const SCOUTED_WAIT_MS_MIN: u64 = 5;

/// The query's time so far for each part of that wait, as a factor. The scout repeats the rest of its work.
pub const SCOUTED_WAIT_PART_MAX: u32 = 4;

/// Names in one folder of the container of modules that a query looks up singly, in names: a listing asks every shard.
pub const MODULE_LOOKUPS_MAX: u64 = 3;

/// Longest wait for that listing, in milliseconds: two round trips between continents.
pub const MODULE_FOLDER_LISTING_MS_MAX: u64 = 500;

/// Time for which a node that has kept a request waiting is asked last, in milliseconds: asking it last costs little, and
/// asking it first costs a hedge. A replica that names it as the leader overrides this.
pub const SILENCE_REMEMBERED_MS: u64 = 60_000;

/// Documents of a container that a transaction may have changed for its queries to still run on the shards, in documents: each
/// shard looks up all their names.
pub const HIDDEN_DOCUMENTS_MAX: usize = 1_000;

/// Entries after which a page of a build or a check of a value directory ends, in entries: enough to share the log entries of many
/// shards, and few enough that applying them delays other writes by milliseconds. It also limits the documents of a page.
pub const VALUE_DIRECTORY_PAGE_ENTRIES: usize = 4_096;

/// Text of the documents of such a page, in bytes: it is read within a second.
pub const VALUE_DIRECTORY_PAGE_BYTES: u64 = 16 << 20;

/// Text that such a page reads at a time, in bytes: what lies beyond its last entry is read again by the next page.
pub const VALUE_DIRECTORY_READ_BYTES: u64 = 256 << 10;

/// How often failures halve such a page, in times: that leaves one document.
pub const BUILD_HALVINGS_MAX: u32 = VALUE_DIRECTORY_PAGE_ENTRIES.ilog2();

/// Memory of a changed entry of a value directory during its commit, in bytes: it is copied into a log entry for each step, and
/// into both databases.
pub const CHANGED_ENTRY_BYTES: u64 = 6 << 10;

/// Part of a request's memory that the changed entries of its commit may take, as a divisor: its documents need the rest.
pub const ENTRY_MEMORY_SHARE: u64 = 2;

/// Most entries that one commit changes on any node, in entries: as many claims fill a transaction of the largest size.
pub const WRITE_ENTRIES_MAX: usize = 1 << 18;

/// Old and new values that a commit may hold for each entry that it may change, in values: one takes a tenth of the memory.
pub const HELD_VALUES_FACTOR: usize = 4;

/// Pages of a build that fit into the entries of one commit, in pages: a node also applies those of the other nodes.
pub const PAGE_BUDGET_FACTOR: usize = 4;

/// Entries from which they are read in batches, in entries: a single read can be served by a follower.
pub const BATCHED_ENTRY_READS_MIN: usize = 8;

/// Rejected documents that the listing of a failed index names, in documents: enough to show what is wrong.
pub const BUILD_FAILURE_EXAMPLES_MAX: usize = 10;

/// Part of a request's time that a listing spends on finding those documents, as a divisor: the search reads the container,
/// and the listing must still arrive in time.
pub const FAILURE_SEARCH_SHARE: u32 = 5;

/// Documents with one value that a lookup reads from a value directory, in entries. More of them are on most shards anyway.
pub const LOOKUP_ENTRIES_MAX: u32 = 256;

/// Hash ranges on which a serializable transaction is validated, in ranges. With more, it is validated on all shards.
pub const VALIDATED_RANGES_MAX: usize = 1_024;

/// Attempts of a stale read with the timestamp of only some shards, in attempts: one finds a directory, the next finds the
/// documents, and the third reads them.
pub const NARROW_STALE_ATTEMPTS_MAX: usize = 3;

/// Time between the progress reports of a build, in milliseconds. Each sends all nodes a new cluster map.
pub const BUILD_REPORT_MS: u64 = 5_000;

/// Nodes that may each report so often, in nodes. More nodes wait longer.
pub const BUILD_REPORTING_NODES_MAX: u64 = 4;

/// Longest time between the reports of one node, in milliseconds: below the time for which a client waits for progress.
pub const BUILD_REPORT_MS_MAX: u64 = 20_000;

/// Size up to which a container is advised to be compact, in bytes: one shard then scans it faster than many can be asked.
pub const COMPACT_ADVICE_BYTES_MAX: u64 = 4 << 20;

/// Time for which a pin lasts without a renewal, in milliseconds: a backup outlives a failover of its node, and a dead one costs little.
pub const PIN_LEASE_MS: u64 = 300_000;

/// Pinned snapshots that a node remembers, in pins: far more than backups run at once.
pub const PINS_MAX: usize = 256;

/// Longest wait for a node to take note of a pin, in milliseconds: a silent one must not delay the backup.
pub const PIN_ANSWER_MS_MAX: u64 = 1_000;

/// A setting needs confirmation if it deletes existing data within this time, in milliseconds: too soon for anybody to notice the
/// mistake. It exceeds the time for which every version is retained, so that turning history off always counts.
pub const UNCONFIRMED_LOSS_MS: u64 = 30 * 60_000;

/// Most pages of documents or versions that are searched for what a setting deletes, in pages: the operator is waiting.
pub const LOSS_PAGES_MAX: usize = 100;

/// How long a node may search a container for shard keys that are arrays or objects, in milliseconds: as long as the longest query.
pub const KEY_SURVEY_MS_MAX: u64 = 600_000;

/// Pause before such a search is repeated, in milliseconds. Each is a scan, and only an operator's correction changes its result.
pub const KEY_SURVEY_PAUSE_MS: u64 = 60_000;
