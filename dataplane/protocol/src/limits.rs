//! Bounds that coordinators and shards share, each with its unit and reason.

/// Input from which on parsing and encoding counts as blocking work, in bytes: it takes a millisecond, which is more
/// than it costs to move the thread's other tasks away.
pub const BLOCKING_BYTES_MIN: usize = 256 << 10;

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

/// CPU time up to which work counts as short, in milliseconds: far more than a lookup takes, and little enough that a
/// request hardly notices waiting behind one such job.
pub const SHORT_WORK_MS: u64 = 10;

/// Short jobs that run at once for each core, in jobs: the second uses the core while the first waits for the disk.
pub const SHORT_JOBS_PER_CORE_MAX: usize = 2;

/// One turn of long work, in milliseconds: long enough that switching threads costs nothing.
pub const LONG_TURN_MS: u64 = 20;

/// Longest turn of a thread that waits for a core or cannot be interrupted, in milliseconds: a busy kernel runs even a thread of
/// low priority in that time, and other long work is not held up much longer.
pub const LONG_TURN_MS_MAX: u64 = 500;

/// Time for which the cores count as saturated after long work has waited for one, in milliseconds: it bridges the gap between
/// two scans.
pub const SATURATED_MS: u64 = 1_000;

/// Steps of `nice` by which long work is below the process. It then gets a tenth of a contested core: enough that it releases
/// its locks soon, and finishes on a machine that is never idle.
pub const LONG_NICE_STEPS_MAX: i32 = 10;

/// Part of its CPU time so far for which long work lets younger work pass, in percent.
pub const LONG_WAIT_PERCENT: u32 = 25;

/// Longest such time, in milliseconds: an index build or a report still advances under a constant load of smaller scans.
pub const LONG_WAIT_MS_MAX: u64 = 250;

/// How often waiting work looks whether its request has been canceled for lack of memory, in milliseconds: the node needs
/// that memory soon.
pub const CANCELLATION_POLL_MS: u64 = 50;

/// Threads for CPU work, in threads. Nearly all of them would be waiting for slow readers, which are disconnected long before.
/// Further jobs stay in the queue.
pub const THREADS_MAX: usize = 2_048;

/// Time after which an idle thread ends, in milliseconds: it outlasts the gaps between the requests of a busy client.
pub const THREAD_IDLE_MS_MAX: u64 = 10_000;

/// Part of its size to which a cache shrinks at most, in percent: its most useful entries cost little.
pub const CACHE_SHRUNK_PERCENT_MIN: u64 = 6;

/// Values that one fragment looks up in a value directory, in buckets. Each costs a call, so asking all shards soon costs less.
pub const DIRECTORY_BUCKETS_MAX: usize = 64;
