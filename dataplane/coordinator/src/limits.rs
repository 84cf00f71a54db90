//! Bounds of the coordinator, each with its unit and reason.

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
/// clock, in milliseconds. For an older transaction the oracle is asked, because the two clocks drift apart.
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

/// Blocks of an upload in one entry of the log, in bytes: other writes of the shard wait behind each.
pub const UPLOAD_ENTRY_BYTES: usize = 2 << 20;

/// Blocks that are asked for at a time, in blocks: about two megabytes.
pub const BLOCKS_PER_REQUEST_MAX: usize = 128;

/// How long a replica is waited for when it is asked for blocks, in milliseconds: the others have the same ones.
pub const BLOCKS_WAIT_MS_MAX: u64 = 10_000;

/// Time for telling a shard that an upload has ended, in milliseconds. A shard that does not hear of it finds out by itself.
pub const UPLOAD_CANCEL_MS_MAX: u64 = 5_000;

/// Entries of automatic indexes in one transaction, in bytes. They do not count against its limit, and twice as much still
/// fits into a log entry beside it. Further documents become candidates for every condition on those indexes.
pub const TRANSACTION_AUTOMATIC_POSTING_BYTES_MAX: u64 = 6 << 20;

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

/// Replays of one transaction, in replays: the second reserves all its documents, and later ones follow failures of their predecessors.
pub const REPLAYS_MAX: u32 = 4;

/// Longest transaction that is replayed, and the time for one replay, in milliseconds: several fit into the time of a commit, and a
/// longer one gains little from it.
pub const REPLAY_MS_MAX: u64 = 1_000;

/// The requests and answers of a client's transaction that are kept for a replay, in bytes: dozens of statements on small documents.
pub const REPLAYED_BYTES_MAX: usize = 128 << 10;

/// Documents that a retry reads before it is asked for them, in documents: an order with its lines.
pub const RETRY_PREFETCHES_MAX: usize = 32;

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

/// Time for which a node that has kept a request waiting is asked last, in milliseconds: asking it last costs little, and
/// asking it first costs a hedge. A replica that names it as the leader overrides this.
pub const SILENCE_REMEMBERED_MS: u64 = 60_000;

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

/// Hash ranges on which a serializable transaction is validated, in ranges. With more, it is validated on all shards.
pub const VALIDATED_RANGES_MAX: usize = 1_024;

/// Time between the progress reports of a build, in milliseconds. Each sends all nodes a new cluster map.
pub const BUILD_REPORT_MS: u64 = 5_000;

/// Nodes that may each report so often, in nodes. More nodes wait longer.
pub const BUILD_REPORTING_NODES_MAX: u64 = 4;

/// Longest time between the reports of one node, in milliseconds: below the time for which a client waits for progress.
pub const BUILD_REPORT_MS_MAX: u64 = 20_000;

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

/// Attempts of a stale read with the timestamp of only some shards, in attempts: one finds a directory, the next finds the
/// documents, and the third reads them.
pub const NARROW_STALE_ATTEMPTS_MAX: usize = 3;

/// Most documents that may have been deleted or moved since the time at which a restricted caller reads a container with a shard key.
/// Each costs two reads, and every shard is sent their names.
pub const DEPARTED_DOCUMENTS_MAX: usize = 100_000;

/// For how long after a switchover the former primary tells clients to wait, in milliseconds: a load balancer needs a few health
/// checks to notice.
pub const ROLE_CHANGE_MS: u64 = 15_000;
