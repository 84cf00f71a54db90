//! Bounds of a data node, each with its unit and reason.

pub use phoenixmldb_executor::limits::RECENT_COMMITS_BYTES_MAX;

/// Attempts of one write whose timestamp was overtaken, in attempts. The latch makes even a second attempt rare.
pub const SUPERSEDED_ATTEMPTS_MAX: u32 = 8;

/// Pause between two comparisons of the open replicas with the cluster map, in milliseconds.
pub const RECONCILE_MS: u64 = 200;

/// Time between two resolved timestamps of a shard, in milliseconds: a stale read is about that old.
pub const RESOLVED_INTERVAL_MS: u64 = 1_000;

/// How long a shard is led here after the second failover before its preferred replica leads it again, in milliseconds.
/// Doubles with each further failover, because what overloads a node rarely passes sooner.
pub const FAILBACK_DELAY_MS: u64 = 5_000;

/// Longest such delay, in milliseconds: leaders are spread again soon after the trouble is over.
pub const FAILBACK_DELAY_MS_MAX: u64 = 300_000;

/// Quiet time after which the delay starts from zero again, in multiples of the last delay.
pub const FAILBACK_QUIET_DELAYS_MAX: u32 = 10;

/// Callers that wait for a timestamp on one node, in callers. All share one request, so more than this means that the
/// oracle does not answer.
pub const TIMESTAMP_WAITERS_MAX: usize = 16_384;

/// Longest wait for the oracle while no majority of it answers, and for one round of attempts, in milliseconds.
/// Callers must not notice an election, and a node without the others has to refuse writes within a second.
pub const ORACLE_WAIT_MS: u64 = 800;

/// Longest wait for the oracle while a majority of it answers, in milliseconds: a busy machine may need several
/// elections.
pub const ORACLE_ELECTIONS_MS_MAX: u64 = 10_000;

/// Pause after a failed attempt at the oracle, in milliseconds: much shorter than an election.
pub const ORACLE_PAUSE_MS: u64 = 20;

/// Silence of a member of the oracle after which the next one is asked as well, in milliseconds: less than an
/// election takes. On a slower network it costs only a second request.
pub const ORACLE_HEDGE_MS: u64 = 100;

/// Longest wait for a quorum of the timestamp oracle during an inventory, in milliseconds: several round trips between
/// regions, and less than the caller waits.
pub const INVENTORY_QUORUM_MS_MAX: u64 = 1_000;

/// Time for which timestamps are requested through another member before the leader is tried directly again, in
/// milliseconds: each attempt delays one request by [`ORACLE_HEDGE_MS`] while the link is still down.
pub const ORACLE_RELAY_MS: u64 = 3_000;

/// Time between two keep-alive pings on a connection to another node, in milliseconds; the same as on Raft's
/// connections.
pub const KEEP_ALIVE_MS: u64 = phoenixmldb_raft::limits::KEEP_ALIVE_MS;

/// Longest wait for the answer to a keep-alive ping, in milliseconds; the same as on Raft's connections. Coordinators
/// give up a silent leader sooner, as soon as another replica leads.
pub const KEEP_ALIVE_TIMEOUT_MS: u64 = phoenixmldb_raft::limits::KEEP_ALIVE_TIMEOUT_MS;

/// How long a forwarded transaction call waits before each ping of the transaction's node, and for the ping's response, in
/// milliseconds: far longer than a loaded node needs, and short enough to retry the transaction within a client's deadline.
pub const FORWARD_PING_MS: u64 = 1_000;

/// Connections to another node for scans and other long calls of their own, in connections. Some hundred may be open, and
/// a connection that breaks ends all of its calls.
pub const BULK_CONNECTIONS_MAX: usize = 3;

/// Largest request or piece of a reply on a lasting stream, in bytes: half a millisecond at a gigabit, for which it delays others.
pub const STREAM_PIECE_BYTES_MAX: usize = 64 << 10;

/// Most reads in one round, in reads: with the usual prefixes, they fit into one piece of a lasting stream.
pub const ROUND_READS_MAX: usize = 256;

/// Time after which a round is answered without its unfinished reads, in milliseconds: one shard must not hold up the others for long.
pub const ROUND_MS_MAX: u64 = 250;

/// Size from which the response to a round takes no more answers, in bytes: several full pages of a listing.
pub const ROUND_BYTES_MAX: usize = 1 << 20;

/// Pieces of replies that wait for a lasting stream, in pieces: enough to fill its packets. A new reply queues behind them.
pub const STREAM_PIECES_QUEUED_MAX: usize = 16;

/// Frames that wait for a lasting stream, in frames. Further calls are made on their own, where a caller that gives up leaves
/// nothing behind.
pub const STREAM_FRAMES_QUEUED_MAX: usize = 1_024;

/// Bytes that may be on their way to a node on a lasting stream: a gigabit for 60 ms, as on Raft's streams.
pub const LANE_WINDOW_BYTES: u32 = 8 << 20;

/// Time without a new call after which a lasting stream is closed, in milliseconds: most pairs of nodes in a large cluster
/// talk more often than that, and would otherwise keep connecting.
pub const STREAM_IDLE_MS_MAX: u64 = 300_000;

/// Pause after a lasting stream could not be opened, in milliseconds. Calls are made on their own meanwhile.
pub const STREAM_REOPEN_MS: u64 = 1_000;

/// Time for which a closing stream still serves new calls, in milliseconds: several round trips, after which its caller knows.
pub const STREAM_CLOSE_MS_MAX: u64 = 1_000;

/// Unread bytes that another node may send of one answer, in bytes: a few parts of a fragment's result.
pub const STREAM_WINDOW_BYTES: u32 = 256 << 10;

/// Unread bytes that another node may send for one shard of a fragment request, in bytes: as much as for a request of its own.
pub const SHARD_WINDOW_BYTES: u64 = STREAM_WINDOW_BYTES as u64;

/// What a part takes of that window beyond its encoded size, in bytes: its memory in a queue. Both nodes have to agree on it.
pub const PART_OVERHEAD_BYTES: u64 = 256;

/// Unread bytes of all answers on one connection, in bytes: room for every fragment that may be open there. With less,
/// answers that wait to be merged would keep out the one answer that the merge needs next.
pub const CONNECTION_WINDOW_BYTES: u32 = 512 * STREAM_WINDOW_BYTES;

/// Largest message on either port, in bytes: the largest document, encoded, and its frame.
pub const MESSAGE_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);

/// Memory of a put for each byte of its text, in bytes: until the put is answered, its document is in the request, the
/// Raft log and the database, each time with a replica or two.
pub const PUT_COPIES_MAX: u64 = 8;

/// Memory of all puts in progress on a large node, in bytes: eight of the largest documents.
pub const PUTS_BYTES_MAX: u64 = 8 * PUT_COPIES_MAX * phoenixmldb_types::limits::DOCUMENT_BYTES_MAX as u64;

/// Memory of all HTTP request bodies on a large node, in bytes: five of the longest lines of a bulk load, with their replicas.
pub const REQUEST_BODIES_BYTES_MAX: u64 = 2 << 30;

/// Fewest puts that must fit into the memory for puts together, in puts. A larger document is stored in pieces, like a
/// stream.
pub const WHOLE_PUTS_MIN: u64 = 4;

/// Memory of a put that is stored in pieces, in bytes: the receive window, and one log entry with its replicas.
pub const UPLOAD_MEMORY_BYTES: u64 = 24 << 20;

/// Size from which a request reserves its memory before it is received, in bytes: above a piece of a stream.
pub const ADMITTED_MESSAGE_BYTES_MIN: u64 = 2 << 20;

/// Part of the spare memory that one request may allocate, in percent: the rest is for caches and for small requests.
pub const REQUEST_MEMORY_PERCENT: u64 = 75;

/// Most memory of one request on a large node, in bytes: room for the tree of the largest document and a query over it.
pub const REQUEST_BYTES_MAX: u64 = 8 << 30;

/// Time between two checks for deleted containers and replicas, in milliseconds: an operator may be waiting for space.
pub const RECLAIM_INTERVAL_MS: u64 = 2_000;

/// Time before deleted data that a compaction left behind is compacted again, in milliseconds: the disk may have had
/// too little space.
pub const RECLAIM_RETRY_MS: u64 = 10_000;

/// Smallest deleted range that is compacted, in bytes: estimates of sizes are only accurate to a block or two.
pub const RECLAIMED_BYTES_MIN: u64 = 64 << 10;

/// Time for which caches are swept after a container was deleted, in milliseconds: running queries may still add to them.
pub const CACHE_SWEEP_MS: u64 = 60_000;

/// Time after which a replica that is not the preferred leader initialises a group that has never had a leader, in
/// milliseconds.
pub const INITIALISE_AFTER_MS: u64 = 1_000;

/// Time after a short request for which bulk work holds back, in milliseconds: it covers the gaps of a light load.
pub const FOREGROUND_MS: u64 = 1_000;

/// Smallest write to one shard that counts as bulk work, in documents: fewer are applied in a fraction of a millisecond.
pub const BULK_WRITE_DOCUMENTS_MIN: usize = 8;

/// Text of the bulk writes that a node replicates at once beside short requests, in bytes: some milliseconds on each replica.
pub const BULK_WINDOW_BYTES: u32 = 192 << 10;

/// Longest wait of a bulk write for its turn, in milliseconds: far below the timeout of a batch.
pub const BULK_WAIT_MS_MAX: u64 = 3_000;

/// How much smaller the entries of an index build are beside short requests, as a factor: each then takes a few milliseconds.
pub const YIELDING_PAGE_FACTOR: usize = 8;

/// Longest pause after such an entry, in milliseconds. An entry that has taken longer was waiting, and not being applied.
pub const YIELDING_PAUSE_MS_MAX: u64 = 50;

/// Documents whose values for a new index travel in one log entry, in documents: applying them takes some milliseconds.
pub const INDEXED_PAGE_DOCUMENTS: usize = 1_024;

/// Postings in one such entry, in postings: a text index has dozens for each document, and writes wait while they are applied.
pub const INDEXED_PAGE_ENTRIES: usize = 16_384;

/// Documents that are read for one such entry, in bytes: beyond it the entry ends earlier.
pub const INDEXED_PAGE_BYTES: usize = 4 << 20;

/// Window over which the load of a node is measured, in milliseconds: long enough for a percentile, short enough to
/// follow.
pub const LOAD_WINDOW_MS: u64 = 10_000;

/// Shortest time between two counts of a shard's documents, in milliseconds: short enough for somebody who watches the
/// dashboard.
pub const COUNT_INTERVAL_MS_MIN: u64 = 2_000;

/// Pause after counting a shard, in multiples of the time that counting all shards takes: it uses at most a twentieth of a thread.
pub const COUNT_PAUSE_MAX: u32 = 20;

/// How long a call to another node may go on after this node's own replica has lost touch with the shard's group, in
/// milliseconds: one connection. A refusal has to arrive within a second.
pub const CUT_OFF_GRACE_MS: u64 = 300;

/// Pause between two checks whether the own replica has lost touch with its group, in milliseconds: one heartbeat.
pub const CUT_OFF_POLL_MS: u64 = 50;

/// Longest wait for a stale read from a node that sends no heartbeats and ignores a ping, in milliseconds: a connection and a
/// read. Other replicas can answer as well.
pub const STALE_WAIT_MS: u64 = 600;

/// Rows of query statistics unless the caller asks for another number, in rows: they fit on a screen.
pub const STATISTICS_ROWS_DEFAULT: usize = 20;

/// Most rows of query statistics in one response, in rows: with the longest shapes they fit into one message.
pub const STATISTICS_ROWS_MAX: usize = 10_000;

/// Chunks of a snapshot that are read ahead of the connection, in chunks of a MiB each.
pub const SNAPSHOT_CHUNKS_BUFFERED_MAX: usize = 1;

/// Rest after each piece of a received snapshot that was written to the disk, in percent of the time that this took. The Raft log
/// is on the same disk, and waits for all that is on its way there: without rests one sync in a hundred takes 50 ms, with them 7.
pub const SNAPSHOT_WRITE_REST_PERCENT: u32 = 200;

/// First wait for the record of a transaction whose lock is in the way, in milliseconds. A reader must not notice an
/// election of the record's shard.
pub const LOCK_WAIT_MS: u64 = 2_000;

/// Time after which a request that waits for a lock looks at it again without being woken, in milliseconds: an ordinary commit has
/// resolved its locks by then.
pub const LOCK_POLL_MS: u64 = 20;

/// Time for which a strong get waits for a transaction that has locked its document, before it pushes the transaction
/// above itself, in milliseconds: far longer than a commit takes, and short enough if its coordinator has failed.
pub const DECISION_WAIT_MS_MAX: u64 = 200;

/// Age of a commit up to which snapshot readers and queued writers wait for its decision, in milliseconds: its round trips between
/// continents. An older one has probably lost its coordinator.
pub const PREPARED_WAIT_MS_MAX: u64 = 1_000;

/// Longest wait for the read index of one shard, and for a follower to apply it, in milliseconds: a write in flight between
/// continents. The leader serves the reads of a slower shard.
pub const READ_INDEX_WAIT_MS_MAX: u64 = 500;

/// Requests for timestamps that overlap the first if the oracle is distant, in requests: a caller then waits for a small part of a
/// round trip.
pub const OVERLAPPING_GRANTS_MAX: u32 = 8;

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

/// Pages of sessions searched in one round, in pages of `SESSIONS_FORGOTTEN_MAX`: every idempotency key is a session, so this
/// keeps up with about two thousand keys a second on each shard.
pub const SESSION_PAGES_MAX: usize = 512;

/// Locks and records of one shard that a list of transactions shows, in entries.
pub const UNFINISHED_SHOWN_MAX: usize = 10_000;

/// Versions that one step of garbage collection reads, in versions: some ten milliseconds of a thread.
pub const GC_VERSIONS_READ_MAX: usize = 20_000;

/// Steps of garbage collection in one round, in steps. With the pause until the next round, a shard uses only a part of
/// a thread.
pub const GC_STEPS_MAX: usize = 8;

pub use phoenixmldb_query::limits::SLOW_QUERY_MS_DEFAULT;

/// Blocks in one answer to another node, in bytes; the last one may go beyond it.
pub const BLOCKS_ANSWER_BYTES: usize = 4 << 20;

/// Documents that clients are putting as streams through a node at the same time, in streams: each has a thread, and some ten
/// megabytes.
pub const UPLOADS_MAX: usize = 8;

/// Largest stored document that the HTTP API gets in one message instead of a stream, in bytes: its text then nearly always
/// fits into the part of a response that is held back.
pub const INLINE_DOCUMENT_BYTES_MAX: usize = 32 << 10;

/// Longest wait for the next piece of such a stream, in milliseconds: a client that stands still must not keep its place.
pub const UPLOAD_SILENCE_MS_MAX: u64 = 60_000;

/// Replicas that a node seeds from a staged backup at a time: one waits for the network while another writes.
pub const SEEDS_RUNNING_MAX: usize = 2;

/// Longest pause within a seed transfer, in milliseconds: a side that hangs must not hold the other's database view.
pub const SEED_IDLE_MS_MAX: u64 = 30_000;

/// Longest search for the leader that seeds a replica, in milliseconds: enough for several elections.
pub const SEED_LEADER_SEARCH_MS: u64 = 5_000;

/// How long a staged backup is kept without being used, in milliseconds: its command may have been interrupted, but
/// replicas are assigned a few at a time.
pub const STAGED_BACKUP_IDLE_MS_MAX: u64 = 600_000;

/// Expired documents that are deleted at the same time in a container with a global index, in documents: each can release a
/// thousand entries.
pub const EXPIRY_INDEXED_DOCUMENTS: usize = 8;

/// Disk space that the build of a global index takes for a document with one value, in bytes: its entry and its posting, each in
/// the log and in the database.
pub const BUILD_DISK_BYTES_PER_DOCUMENT: u64 = 512;

/// Free space beyond the reserve with which any such build goes on, in bytes: it pauses before it has used that up.
pub const BUILD_DISK_BYTES_MAX: u64 = 64 << 20;

/// Longest repair of one page of a name directory, in milliseconds: within a client's default timeout.
pub const DIRECTORY_REPAIR_PAGE_MS_MAX: u64 = 25_000;

/// Time between two reviews of the conditions that queries have used, in milliseconds: short beside an index build.
pub const INDEX_REVIEW_INTERVAL_MS: u64 = 200;

/// Fewest uses of a condition that justify an automatic index, in uses: one or two may be someone exploring.
pub const AUTOMATIC_INDEX_USES_MIN: u64 = 3;

/// Smallest scan that an automatic index replaces, in documents: a smaller one takes only a few milliseconds.
pub const AUTOMATIC_INDEX_SCAN_DOCUMENTS_MIN: u64 = 1_000;

/// Scans that the uses of a condition must add up to before it is indexed, in documents: the smaller a container, the more
/// uses it takes to justify slower writes.
pub const AUTOMATIC_INDEX_SAVED_DOCUMENTS_MIN: u64 = 30_000;

/// Text that counts as one more document in the cost of a scan, in bytes: decoding it takes as long as finding a document.
pub const SCAN_DOCUMENT_BYTES: u64 = 4 << 10;

/// Most documents that a condition may select to be indexed, in percent: reading more one by one saves little.
pub const AUTOMATIC_INDEX_SELECTED_PERCENT_MAX: u64 = 10;

/// Estimated size up to which an automatic index may be larger than its container, in bytes: the entries of short
/// documents are, until they are compressed.
pub const AUTOMATIC_INDEX_SMALL_BYTES_MAX: u64 = 256 << 20;

/// Candidates on a shard up to which a query that used an index needs no further one, in documents: about a millisecond.
pub const WELL_INDEXED_DOCUMENTS_MAX: u64 = 64;

/// Conditions whose uses a node counts, in conditions: the least recently used one makes room.
pub const TRACKED_CONDITIONS_MAX: usize = 1_024;

/// Time without a use after which a condition's count is forgotten, in milliseconds: daily queries still add up.
pub const TRACKED_CONDITION_IDLE_MS_MAX: u64 = 36 * 3_600_000;

/// Recent uses of a condition whose values are kept, in uses: a single one may be atypical.
pub const CONDITION_EXAMPLES_MAX: usize = 4;

/// Values kept of one such use, in ranges: a batch of join keys has thousands, each as selective as the next.
pub const EXAMPLE_RANGES_MAX: usize = 8;

/// Text of the values kept of one such use, in bytes: an index stores only the start of a value.
pub const EXAMPLE_BYTES_MAX: usize = 4 << 10;

/// Documents sampled to estimate selectivity and index size, in documents: the standard error is then about 2 in 100.
pub const SAMPLED_DOCUMENTS_MAX: usize = 256;

/// Smallest sample that supports an estimate, in documents: with fewer, any condition may look selective.
pub const SAMPLED_DOCUMENTS_MIN: u64 = 8;

/// Text of the sampled documents, in bytes: decoding it takes a fraction of a second.
pub const SAMPLED_BYTES_MAX: u64 = 16 << 20;

/// Shortest time between two samples for one condition, in milliseconds: a container that is being loaded changes quickly.
pub const SAMPLE_PAUSE_MS_MIN: u64 = 2_000;

/// Pause after a sample, in multiples of the time that it took: unselective conditions cost a two-hundredth of a thread.
pub const SAMPLE_PAUSE_MAX: u64 = 200;

/// Longest wait for the control plane to record automatic indexes, in milliseconds: longer than an election.
pub const INDEX_REPORT_MS_MAX: u64 = 5_000;

/// Time between two checks for outdated indexes and columns, in milliseconds: long enough for the cluster map
/// to show a rebuild that was requested.
pub const MIGRATION_INTERVAL_MS: u64 = 2_000;

/// Time for which a round of writes holds up the next one on a node without load, in milliseconds: a shard without a
/// quorum or a slow link then delays other writes only a little.
pub const ROUND_WAIT_MS_MIN: u64 = 10;

/// The same under the heaviest load, in milliseconds: longer than a full round takes on a small machine.
pub const ROUND_WAIT_MS_MAX: u64 = 100;

/// Share of the recent writers for which a round waits under load, in percent: their number varies, so waiting for all
/// would often run into the limit.
pub const ROUND_FILL_PERCENT: usize = 90;

/// Longest wait for them, in milliseconds: a client that is just answered needs less to send its next write.
pub const ROUND_LINGER_MS_MAX: u64 = 10;

/// Rounds of which the fastest counts as free of load, in rounds: some seconds of a busy node.
pub const PACED_ROUNDS_MAX: usize = 256;

/// Rounds of which the median counts as typical, in rounds: few, so that waiting ends soon after the load.
pub const TYPICAL_ROUNDS_MAX: usize = 7;

/// Most writes in one round, in writes: they are proposed without a pause, and need one grant of timestamps.
pub const ROUND_WRITES_MAX: usize = 1_024;

/// Smallest write whose stored answer is always looked up before it is proposed, in bytes of documents: proposing a smaller
/// retry again costs less than a lookup for every write.
pub const RECALLED_WRITE_BYTES_MIN: u64 = 16 << 10;

/// Longest time between two rounds of a leader's background work on a shard that has not changed, in milliseconds: only
/// work that becomes due with time waits for it.
pub const IDLE_ROUND_INTERVAL_MS: u64 = 10_000;

/// Most transactions that one log entry marks as finished, in transactions: more than a shard commits in a second.
pub const FINISHED_TRANSACTIONS_MAX: usize = 20_000;

/// Time after which a replica that has voted in a new group stops waiting for the first entry, and writes it itself, in
/// milliseconds: longer than the slowest election.
pub const FIRST_ENTRY_WAIT_MS: u64 = 10_000;

/// Time that a page of a change feed spans at least on a single node, in milliseconds: a tenth of the delay in a cluster.
pub const FEED_BATCH_MS: u64 = 100;

/// How long a pass of a split may take for the seal to follow it, in milliseconds. The last pass, during which the shard
/// is unavailable, takes about as long.
pub const SPLIT_LAST_PASS_MS: u64 = 100;

/// The same for passes that have stopped getting shorter, in milliseconds: with the drain, still under a second.
pub const SPLIT_LAST_PASS_MS_MAX: u64 = 500;

/// How long a split holds new commits back while it waits for unfinished ones, in milliseconds: many times what a healthy
/// commit takes, and short enough that the held ones are only delayed.
pub const SPLIT_DRAIN_MS_MAX: u64 = 300;

/// Pause between two looks at the unfinished commits of a draining shard, in milliseconds: about one log entry.
pub const SPLIT_DRAIN_POLL_MS: u64 = 2;

/// Pause before a blocked split checks its obstacle again, in milliseconds: short, so that few writes accumulate meanwhile.
pub const SPLIT_OBSTACLE_POLL_MS: u64 = 100;

/// Pause after a drain that failed, in milliseconds: commits are then held back less than a quarter of the time.
pub const SPLIT_RETRY_MS: u64 = 1_000;

/// How long a split postpones its seal for streamed puts, which fail if it interrupts them, in milliseconds: enough for
/// the largest document on a slow link. A shard that always has such a put must still be split.
pub const SPLIT_UPLOAD_WAIT_MS_MAX: u64 = 30_000;

/// How long one import waits for its child, in milliseconds: several elections. Then the split reports why and retries.
pub const SPLIT_IMPORT_MS_MAX: u64 = 5_000;

/// Pause before an import is sent again, in milliseconds: short, because the parent may be sealed.
pub const SPLIT_IMPORT_RETRY_MS: u64 = 50;

/// How often a scanning split logs its position, in milliseconds: a new leader repeats at most this much work.
pub const SPLIT_RECORD_INTERVAL_MS: u64 = 1_000;

/// Undecided writes on a node from which a scanning split pauses, in writes: more than a light load has at once.
pub const SPLIT_YIELD_WRITES_MIN: u64 = 8;

/// Longest such pause, in multiples of the time that the last page took: a split must also finish on a busy node.
pub const SPLIT_YIELD_FACTOR_MAX: u32 = 3;

/// How long the replica of a shard that was split stays at least, in milliseconds: it tells nodes that have missed the
/// newest map where to go.
pub const RETIRED_KEPT_MS_MIN: u64 = 2_000;

/// How long that replica stays for queries that are still reading it, in milliseconds: the longest deadline of a query.
pub const RETIRED_KEPT_MS_MAX: u64 = 600_000;

/// Pause after measuring the shards with their history, in multiples of the time that it took: a hundredth of one thread.
pub const SIZE_PAUSE_MAX: u32 = 100;

/// Part of its size that has to be written to a shard before it is measured again, in bytes of the shard for each one written: a
/// split then begins at most that late.
pub const SIZE_WRITTEN_PART_MIN: u64 = 64;

/// Shortest time between two such measurements of a shard with fewer writes, in milliseconds: that of garbage collection.
pub const SIZE_IDLE_INTERVAL_MS: u64 = 300_000;

/// Memory for the keys of change feeds that catch up, in bytes: one scan of a container then serves over a million events.
pub const FEED_WINDOWS_BYTES_MAX: u64 = 128 << 20;

/// Content in one page of a change feed, in bytes: a full page and the largest document that is included.
pub const FEED_RESPONSE_BYTES_MAX: usize = 20 << 20;

/// Longest time between two searches of a container for expired documents, in milliseconds: each reads all its keys.
pub const EXPIRY_INTERVAL_MS_MAX: u64 = 300_000;

/// How often a short expiry is enforced, or an idle history is trimmed, in times per period: at most a tenth late.
pub const SWEEPS_PER_PERIOD_MIN: u64 = 10;

/// Expired documents that are deleted together, in documents: enough to share syncs, and a short delay for other writes.
pub const EXPIRY_BATCH_DOCUMENTS: usize = 100;

/// How long the deletion of an expired document may take, in milliseconds: an election. The next sweep retries it.
pub const EXPIRY_DELETE_MS_MAX: u64 = 5_000;

/// Time between two checks whether the scrub has work, in milliseconds: other periodic tasks wake at the same moments.
pub const SCRUB_POLL_MS: u64 = 1_000;

/// What the scrub reads between two pauses, in bytes: about a millisecond of work, so that no request waits for it.
pub const SCRUB_SLICE_BYTES: u64 = 256 << 10;

/// The least that a key counts for in the scrub's rate, in bytes: stepping over a key costs as much as reading this.
pub const SCRUB_KEY_BYTES_MIN: u64 = 256;

/// Longest step of verifying table files, in milliseconds: obsolete files are not deleted during a step, and a restart
/// repeats it.
pub const SCRUB_STEP_MS_MAX: u64 = 10_000;

/// How long a replica holds a view for a comparison that nobody asks for, in milliseconds: the request follows the log
/// entry at once, unless the entry is being replayed.
pub const SCRUB_VIEW_HELD_MS: u64 = 20_000;

/// Views of one shard that wait for their request, in views: each has a thread, and a replayed log may ask for many.
pub const SCRUB_VIEWS_MAX: usize = 3;

/// Longest wait for a replica to apply the entry of a comparison, or for another short step, in milliseconds: a replica
/// that lags further is not fit to be compared or copied.
pub const SCRUB_CALL_MS_MAX: u64 = 10_000;

/// Longest wait for the digest of a shard, in milliseconds: a day covers a very large shard at the lowest rate. A peer
/// that has failed is noticed much earlier, by its connection.
pub const SCRUB_DIGEST_MS_MAX: u64 = 86_400_000;

/// First pause after a failed attempt at a repair or a step of a pass, in milliseconds: enough for an election.
pub const SCRUB_RETRY_MS_MIN: u64 = 2_000;

/// Longest such pause, in milliseconds: an attempt may read every shard of the node on its peers.
pub const SCRUB_RETRY_MS_MAX: u64 = 600_000;

/// Most repairs of a node within [`SCRUB_REPAIR_WINDOW_MS`], in repairs: a disk that needs more is failing, and each
/// repair lowers the redundancy for a while.
pub const SCRUB_REPAIRS_MAX: usize = 3;

/// Most repairs that a node remembers, in repairs: that many for each of several hundred replicas.
pub const SCRUB_REMEMBERED_REPAIRS_MAX: usize = 2_000;

/// The period in which repairs are counted, in milliseconds: a week spans several passes at the default interval.
pub const SCRUB_REPAIR_WINDOW_MS: u64 = 7 * 86_400_000;

/// How long `status` mentions a repair, in milliseconds: an operator who looks once a day sees it.
pub const SCRUB_NOTICE_MS: u64 = 86_400_000;

/// Longest wait for other replicas to take over before damaged ones are discarded, in milliseconds: after that an
/// election is quicker.
pub const DISCARD_HAND_OVER_MS_MAX: u64 = 3_000;

/// How often the time limit of an internal call doubles while its node is alive but slow, in doublings: the last attempt then
/// outlasts most requests.
pub const PATIENCE_DOUBLINGS_MAX: u32 = 3;

/// Longest pause after the repair of a loss of data has failed, in milliseconds: it usually waits for another shard to return.
pub const LOSS_REPAIR_PAUSE_MS_MAX: u64 = 8_000;

/// Memory for the shards on which kinds of updates have their documents, in bytes: thousands of queries and shard keys.
pub const HOMES_BYTES_MAX: u64 = 2 << 20;

/// Size of one such entry, in bytes.
pub const HOME_ENTRY_BYTES: u64 = 64;

/// Time over which the leader of the oracle compares the writes of the nodes, in milliseconds: longer than a burst of a few requests.
pub const ORACLE_FOLLOW_MS: u64 = 2_000;

/// Fewest writes that draw the oracle to their node, in log entries per second: below that, a change of leaders costs more than it saves.
pub const ORACLE_FOLLOW_ENTRIES_PER_S_MIN: u64 = 20;

/// Smallest share of all writes that draws the oracle to a node, in percent: balanced leaders never reach it.
pub const ORACLE_FOLLOW_PERCENT_MIN: u64 = 75;

/// Documents of a container on a shard from which it gets columns, in documents: fewer are read in about a millisecond.
pub const COLUMN_DOCUMENTS_MIN: usize = 256;

/// Size from which fewer documents get columns too, in bytes of text: reading it takes about ten milliseconds.
pub const COLUMN_TEXT_BYTES_MIN: u64 = 4 << 20;

/// The same for any number of documents with a text index, in bytes of text: scoring it without columns takes milliseconds, and each
/// write is tokenized anyway.
pub const COLUMN_SEARCHED_BYTES_MIN: u64 = 64 << 10;

/// Fewest documents that get columns by their size, in documents: each write to fewer would replace much of a segment.
pub const COLUMN_LARGE_DOCUMENTS_MIN: u64 = 16;

/// Changed documents of a shard from which a pause of the writes has its columns brought up to date, in documents: the next query
/// reads fewer in about a millisecond.
pub const COLUMN_JOURNAL_ENTRIES_MIN: u64 = 64;

/// Time without a write after which columns are brought up to date, in milliseconds: just under one round.
pub const COLUMN_QUIET_MS_MIN: u64 = 700;

/// Longest that continuous writes postpone this while no query uses the columns, in milliseconds: a load fills whole segments
/// meanwhile, which need no merge. A failed build is retried after the same time.
pub const COLUMN_DELAY_MS_MAX: u64 = 30_000;

/// How long a replica whose columns are all current is not searched for outdated ones, in milliseconds. The search reads every
/// manifest. A lagging replica can still receive outdated segments, which queries ignore meanwhile.
pub const COLUMN_FORMAT_CHECK_MS: u64 = 300_000;

/// Interval at which a queued step checks whether queries have begun to use its columns, in milliseconds: well within one round.
pub const COLUMN_URGENCY_POLL_MS: u64 = 250;

/// Largest segment that is replicated while the next shard builds its own, in bytes: a second of heavy writes to one shard.
pub const OVERLAPPED_SEGMENT_BYTES_MAX: usize = 256 << 10;

/// The pause after a round of erasure, as a multiple of its duration. However frequent purges are, they take a tenth of a core.
pub const ERASURE_PAUSE_FACTOR: u32 = 9;

/// Longest such pause, in milliseconds: an erasure has to end within hours, even on a large node.
pub const ERASURE_PAUSE_MS_MAX: u64 = 3_600_000;

/// How long shards that are ready for erasure wait for the others, in milliseconds, so that one compaction serves them all.
pub const ERASURE_GATHERING_MS: u64 = 10_000;

/// Largest column family that an erasure compacts as a whole, in bytes. Its few files span many shards, and would otherwise
/// be rewritten once for each.
pub const ERASED_AT_ONCE_BYTES_MAX: u64 = 256 << 20;

/// Largest result of an update in its own transaction, in bytes. It stays in memory until the commit.
pub const UPDATE_RESULT_BYTES_MAX: usize = 16 << 20;

/// Largest result that is stored with a commit for retries, in bytes. It passes through the log, and is kept for an hour.
pub const STORED_RESULT_BYTES_MAX: usize = 64 << 10;

/// Modules of an endpoint whose retry moves to another node, in bytes of text: two milliseconds at a gigabit, which is what moving
/// saves.
pub const FORWARDED_CODE_BYTES_MAX: usize = 256 << 10;

/// Size below which the block cache is not shrunk, in bytes: every read needs the indexes and filters in it.
pub const BLOCK_CACHE_KEPT_BYTES_MIN: u64 = 64 << 20;

/// Time from one round of a standby to the next, in milliseconds. Its lag is between one round trip and this much more, and each
/// round costs the primary a read on every shard.
pub const STANDBY_ROUND_MS: u64 = 1_000;

/// Shards that pull at the same time, in shards: each holds two pages in memory, on both sites.
pub const STANDBY_FAN_OUT_MAX: usize = 32;

/// How long a shard pulls before it reports to the driver, in milliseconds. Users and revocations are copied in between.
pub const PULL_SLICE_MS: u64 = 2_000;

/// How long a shard drains or reverts before it reports to the driver, in milliseconds.
pub const ROLE_WAIT_MS_MAX: u64 = 2_000;

/// Longest wait of the driver for one shard, in milliseconds: a slice, and calls to two addresses that hang.
pub const STANDBY_STEP_MS_MAX: u64 = PULL_SLICE_MS + 2 * SITE_CALL_MS_MAX + 3_000;

/// Longest call to the other cluster, in milliseconds: it outlasts an election there, and carries a page of every shard over a
/// link of 20 megabits per second.
pub const SITE_CALL_MS_MAX: u64 = 10_000;

/// For how long an address of the other cluster that has failed is tried last, in milliseconds.
pub const SITE_ADDRESS_REST_MS: u64 = 30_000;

/// Most connections to other clusters that a node keeps, in connections: several times the addresses of one.
pub const SITE_CHANNELS_MAX: usize = 256;

/// How long an export waits for the locks below its timestamp, in milliseconds. A commit holds them for a few round trips.
pub const EXPORT_LOCK_WAIT_MS_MAX: u64 = 1_000;

/// Time between two looks at those locks, in milliseconds.
pub const EXPORT_LOCK_POLL_MS: u64 = 10;

/// Longest round after which a standby is ready for a switchover, in milliseconds. Writes pause for about two such rounds.
pub const SWITCHOVER_ROUND_MS_MAX: u64 = 3_000;

/// Pause between two rounds during a switchover, in milliseconds.
pub const SWITCHOVER_POLL_MS: u64 = 50;

/// How long rounds have to fail before operators are told why, in milliseconds: longer than an election.
pub const TROUBLE_INTERVAL_MS: u64 = 3_000;

/// Time between the attempts of a promoted cluster to reach the former primary, in milliseconds. That one may accept writes for
/// as long after its return.
pub const DEPOSE_INTERVAL_MS: u64 = 1_000;
