//! Sizes and times of requests, each with its unit and reason.

/// Size of the first parts of an upload, in bytes. S3 requires 5 MiB of every part but the last.
pub(crate) const PART_BYTES_MIN: usize = 16 << 20;

/// Parts that have this size, in parts. It covers 31 GiB on services that accept only equal parts.
pub(crate) const EQUAL_PARTS: usize = 2_000;

/// Parts after which the size doubles from then on, in parts. The last ones have 4 GiB, below the 5 GiB of S3.
pub(crate) const PARTS_PER_DOUBLING: usize = 1_000;

/// Most parts of an upload, in parts: the limit of S3. Together they hold 8 TiB.
pub(crate) const PARTS_MAX: usize = 10_000;

/// Parts in flight while the next one is filled, in bytes: two small parts hide the latency. A larger one is alone.
pub(crate) const UPLOADING_BYTES_MAX: usize = 2 * PART_BYTES_MIN;

/// Range that is requested after a seek, in bytes: it covers a small archive, or a header and its encryption.
pub(crate) const RANGE_BYTES_MIN: u64 = 256 << 10;

/// Range that sequential reads grow to, in bytes: its transfer takes longer than the latency of a request.
pub(crate) const RANGE_BYTES_MAX: u64 = 4 << 20;

/// Length that is read back from each end of a new object, in bytes: one request each.
pub(crate) const SAMPLE_BYTES: usize = RANGE_BYTES_MIN as usize;

/// Recent ranges that are kept, in bytes. A member of an archive is verified before it is used, and fits in here.
pub(crate) const CACHE_BYTES_MAX: usize = 64 << 20;

/// Small objects that are read at once, in requests: enough to hide the latency of a long listing.
pub(crate) const READS_MAX: usize = 32;

/// Longest attempt at a request, in seconds: a part at 140 kB a second. `AWS_TIMEOUT` overrides it.
pub(crate) const ATTEMPT_S: u64 = 120;

/// Longest time in which a request is retried, in seconds: a longer outage is reported, whatever `--timeout` is.
pub(crate) const RETRY_S_MAX: u64 = 240;

/// First pause between two attempts, in milliseconds: most failures affect only one request.
pub(crate) const BACKOFF_MS_MIN: u64 = 100;

/// Longest pause between two attempts, in seconds: a restarted server is noticed soon.
pub(crate) const BACKOFF_S_MAX: u64 = 3;

/// Longest wait for the abort of an upload, in seconds: the command has failed already.
pub(crate) const ABORT_S_MAX: u64 = 3;

/// Time between two checks for an interruption, in milliseconds: unnoticeable at a terminal.
pub(crate) const INTERRUPTION_POLL_MS: u64 = 100;

/// Most of a server's response that an error repeats, in characters: a proxy may answer with a whole page.
pub(crate) const REASON_CHARACTERS_MAX: usize = 300;

/// Longest key, in bytes: the limit of S3.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;
