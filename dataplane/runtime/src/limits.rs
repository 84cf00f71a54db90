//! Bounds of threads, admission and memory, each with its unit and reason.

/// Input from which on parsing and encoding counts as blocking work, in bytes: it takes a millisecond, which is more
/// than it costs to move the thread's other tasks away.
pub const BLOCKING_BYTES_MIN: usize = 256 << 10;

/// CPU time up to which work counts as short, in milliseconds: far more than a lookup takes, and little enough that a
/// request hardly notices waiting behind one such job.
pub const SHORT_WORK_MS: u64 = 10;

/// Time within which work must have ended to be attempted on a thread that serves connections, in microseconds: a page of an
/// application fits on a slow machine.
pub const INLINE_WORK_US_MAX: u64 = 4_000;

/// Time after which such an attempt is interrupted, in microseconds: work at that limit varies, and should rarely be repeated.
pub const INLINE_BUDGET_US: u64 = 2 * INLINE_WORK_US_MAX;

/// The same in checkpoints, which bounds it in a simulation too, whose clock stands still: several for each document of a page.
pub const INLINE_CHECKPOINTS_MAX: u64 = 2_000;

/// Largest document or variable that such work reads, in bytes: decoding or writing it takes a fraction of the budget.
pub const INLINE_INPUT_BYTES_MAX: u64 = 128 << 10;

/// Time for which the waiting tasks of a thread may keep it if they all do such work, in microseconds: it is less than the delay at
/// which admission closes places.
pub const INLINE_BACKLOG_US_MAX: u64 = 10_000;

/// Most runs that go to the pool after an interruption, in runs: work that is always interrupted then wastes under 2% of its time.
pub const INLINE_SKIPS_MAX: u32 = 63;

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

/// Queries that a node runs at once for each of its cores, in queries. They mostly wait for other nodes: so many keep a core busy
/// over round trips of 30 ms.
pub const RUNNING_QUERIES_PER_CORE_MAX: usize = 32;

/// Queries that wait for each one that may run, in queries: what the node answers within the longest wait if they are lookups.
pub const WAITING_PER_RUNNING_QUERY_MAX: usize = 64;

/// Longest wait for admission, in milliseconds: it absorbs a burst, and a person has not given up yet.
pub const ADMISSION_WAIT_MS_MAX: u64 = 5_000;

/// Part of its timeout that a query may wait for admission, in percent: one that is admitted must have time to finish.
pub const ADMISSION_WAIT_PERCENT: u32 = 50;

/// Shortest delay that a rejected query is asked for, in milliseconds: that of any other overload.
pub const RETRY_AFTER_MS_MIN: u64 = 100;

/// Longest such delay, in milliseconds: a few retries still fit into the default timeout.
pub const RETRY_AFTER_MS_MAX: u64 = 2_000;

/// Part of its timeout after which a query on saturated cores shows that too many like it run, in percent: twice as many would
/// all fail.
pub const LATE_QUERY_PERCENT: u32 = 50;

/// Shortest query that can keep its shape restricted for lack of CPU time, in milliseconds: no lookup takes that long.
pub const HEAVY_QUERY_MS_MIN: u64 = 1_000;

/// Time for which only a few queries of a shape run at once, after one of them has lacked memory or CPU time, in
/// milliseconds: the default timeout, within which their clients retry.
pub const RESTRICTED_MS: u64 = 30_000;

/// Most queries that such a restriction allows, in queries. Smaller ones were not what filled the memory.
pub const RESTRICTED_QUERIES_MAX: u64 = 16;

/// Most query shapes that count as heavy, in shapes: far more than run at once. Admitting a query looks at all of its user's.
pub const HEAVY_SHAPES_MAX: usize = 256;

/// Memory that is set aside before requests and query caches get their shares, in bytes: the program, its connections,
/// and the buffers of both databases on a small node.
pub const BASE_MEMORY_BYTES: u64 = 256 << 20;

/// Use of the memory limit from which caches shrink, in percent: above what a node with full caches needs at rest.
pub const SHRINK_MEMORY_PERCENT: u64 = 70;

/// Use from which no query is admitted, in percent: the running ones can still grow a little.
pub const PAUSE_MEMORY_PERCENT: u64 = 78;

/// Use from which the largest requests are canceled, in percent. The rest is for replication, the program's code, the kernel's
/// buffers, and what requests allocate until they stop.
pub const CANCEL_MEMORY_PERCENT: u64 = 85;

/// Part of the memory limit that requests must hold together to be held back, in percent: with less, that frees nothing.
pub const SIGNIFICANT_REQUESTS_PERCENT: u64 = 3;

/// Queries that a node runs at once for each core however busy it is, in queries: enough to keep it busy on a local network.
pub const RUNNING_QUERIES_PER_CORE_MIN: usize = 4;

/// Time between two adjustments of that number, in milliseconds: it reaches its maximum within a third of a second.
pub const CONCURRENCY_ROUND_MS: u64 = 10;

/// Delay of the runtimes beyond which fewer queries run, in milliseconds. A request for a timestamp meets it several times, and
/// has to be answered within the `ORACLE_HEDGE_MS` of a node.
pub const RUNTIME_LAG_MS_MAX: u64 = 25;

/// Time after a lack of memory for which that number grows slowly, in milliseconds: the crowd that caused it is still retrying.
pub const MEMORY_RECOVERY_MS: u64 = 10_000;

/// Time between two of those slow steps, in milliseconds: about what a scan takes to fill its buffers on a busy node.
pub const MEMORY_RECOVERY_STEP_MS: u64 = 500;

/// Growth of the requests that wakes the governor, in percent of the memory limit: a small part of the reserve.
pub const GOVERNOR_STEP_PERCENT: u64 = 1;

/// Pause of the governor while queries run or memory is high, in milliseconds: a core touches about 20 MB of new memory in that time.
pub const GOVERNOR_BUSY_MS: u64 = 20;

/// Its pause otherwise, in milliseconds: an idle node should stay idle.
pub const GOVERNOR_IDLE_MS: u64 = 1_000;

/// Time of moderate use after which shrunken caches double, in milliseconds: longer than the gaps of a steady load.
pub const CACHE_REGROWTH_MS: u64 = 5_000;

/// Smallest request that is canceled for its memory, in bytes: gets and puts of ordinary documents are never affected.
pub const CANCELED_BYTES_MIN: u64 = 512 << 10;

/// Time that canceled requests get to free their memory before others are canceled, in milliseconds: several checkpoints.
pub const CANCELED_MS_MAX: u64 = 200;

/// Busy threads from which responses that nobody reads are given up, in threads: a quarter of all that there can be.
pub const CONGESTED_THREADS_MIN: usize = 512;

/// Time between two warnings about memory, in milliseconds: a shortage comes and goes many times a second.
pub const MEMORY_WARNING_INTERVAL_MS: u64 = 60_000;

/// Memory for each byte of the block cache, in bytes: a small node needs most of it for requests.
pub const MEMORY_PER_BLOCK_CACHE_BYTES: u64 = 16;

/// Time between two readings of the memory limit, in milliseconds: it changes only when a container is resized.
pub const MEMORY_LIMIT_CHECK_MS: u64 = 5_000;

/// Memory that a node assumes if the system does not report it, in bytes: that of a modest server.
pub const ASSUMED_MEMORY_BYTES: u64 = 4 << 30;

/// Spare memory for each byte of decoded documents, in bytes: the other caches of queries are sized from that one.
pub const SPARE_PER_DOCUMENT_CACHE_BYTES: u64 = 8;

/// Most threads of Raft's runtime, in threads: they share one writer of the log, which more could not keep busier.
pub const RAFT_THREADS_MAX: usize = 32;

/// Fewest compaction jobs, in jobs: a flush must not wait for a compaction.
pub const COMPACTION_JOBS_MIN: usize = 2;

/// Most compaction jobs, in jobs: the database has few column families and levels to compact at once.
pub const COMPACTION_JOBS_MAX: usize = 16;

/// Cores for each compaction job, in cores: most of the machine is left to requests.
pub const CORES_PER_COMPACTION_JOB_MIN: usize = 4;

/// Memory for each compaction job, in bytes: its buffers are small beside that, and no request accounts for them.
pub const MEMORY_PER_COMPACTION_JOB_BYTES: u64 = 512 << 20;

/// Most builders of indexes, in builders: their output passes through the same logs as the writes of clients.
pub const BUILDERS_MAX: usize = 8;

/// Cores for each builder, in cores: builds yield to requests anyway, but their log entries do not.
pub const CORES_PER_BUILDER_MIN: usize = 8;

/// Memory for each builder, in bytes: it holds a whole segment and its replicated copies.
pub const MEMORY_PER_BUILDER_BYTES: u64 = 2 << 30;

/// Expired documents that a node deletes for each core, in documents per second: they share its write rounds with clients.
pub const EXPIRED_PER_CORE_AND_S: u32 = 500;

/// The same for the smallest node, in documents per second.
pub const EXPIRED_PER_S_MIN: u32 = 1_000;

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
