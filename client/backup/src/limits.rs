//! Bounds of an archive, each with its unit and reason. What a cluster holds stays below them; an archive beyond them
//! is no backup, or was made to exhaust its reader.

use phoenixmldb_types::limits::RESTORED_DOCUMENT_BYTES_MAX;

/// Size of the lines after which a file of documents ends, in bytes: large enough to compress well, and small enough to
/// be assembled in memory.
pub const PART_BYTES: u64 = 32 << 20;

/// Longest line that is read into memory, in bytes. Everything but the content has to fit: 1 MiB of metadata, in which
/// JSON may turn each byte into six.
pub const LINE_BYTES_MAX: u64 = 8 << 20;

/// How much of a longer line or of a file is processed at a time, in bytes: enough that the edges cost nothing.
pub const CHUNK_BYTES: u64 = 256 << 10;

/// Size up to which temporary data stays in memory, in bytes: a file of documents that ends with a line of
/// [`LINE_BYTES_MAX`].
pub const SCRATCH_BYTES_MAX: usize = (PART_BYTES + LINE_BYTES_MAX) as usize;

/// Largest file of documents, compressed or not, in bytes: [`PART_BYTES`], and one more line with the largest document,
/// in which JSON escapes every character.
pub const PART_BYTES_MAX: u64 = PART_BYTES + LINE_BYTES_MAX + 2 * RESTORED_DOCUMENT_BYTES_MAX as u64;

/// Largest manifest, in bytes: it has about 200 bytes for each [`PART_BYTES`], so this one belongs to 40 TiB.
pub const MANIFEST_BYTES_MAX: u64 = 256 << 20;

/// Most files in an archive, in files: as many as the largest manifest can list.
pub const FILES_MAX: usize = 2_000_000;

/// Most layers of a container, in layers of files: one line of each is in memory. A backup that needs as many does not
/// keep up with the cluster's writes.
pub const LAYERS_MAX: usize = 16;

/// Memory that makes a key of a passphrase, in KiB: what RFC 9106 recommends where gigabytes are too much.
pub const SECRETS_KIB_DEFAULT: u32 = 64 << 10;

/// How often that memory is gone through, in passes: from the same recommendation.
pub const SECRETS_PASSES_DEFAULT: u32 = 3;

/// Most memory that an archive may ask for, in KiB: room for later releases, within what a restore may use.
pub const SECRETS_KIB_MAX: u32 = 256 << 10;

/// Most passes that an archive may ask for: with the most memory they take some seconds.
pub const SECRETS_PASSES_MAX: u32 = 12;

/// Incremental backups that are merged at a time, in archives: each needs a decoder of a few MiB and an open file.
pub const MERGED_ARCHIVES_MAX: usize = 16;

/// Longest chain in a repository, in backups: one a minute for a week, with room for retries. A restore opens each.
pub const CHAIN_BACKUPS_MAX: usize = 12_000;

/// Full backups that retention always keeps, with their incremental ones, in backups: one may turn out to be damaged.
pub const FULL_BACKUPS_MIN: usize = 2;

/// Largest record of a repository, in bytes: it has about 100 bytes for each container.
pub const RECORD_BYTES_MAX: u64 = 16 << 20;

/// Largest file of keys, in bytes: hundreds of post-quantum keys.
pub const KEY_FILE_BYTES_MAX: u64 = 1 << 20;

/// Most attempts at one volume, in attempts: enough for a rolling restart, in which several nodes give it up in turn.
pub const VOLUME_ATTEMPTS_MAX: u32 = 5;

/// Storage failures and stalls in a row before a node gets no more tasks, in failures: a single one may be chance. Unless the
/// location is full, they also have to span the timeout, because a brief outage hits all nodes.
pub const NODE_FAILURES_MIN: u32 = 2;

/// Further time that a stalled task gets in a bucket, in milliseconds: a slow link takes that long for two parts of an upload, and
/// a request that hangs ends by itself.
pub const BUCKET_STALL_MS: u64 = 240_000;

/// Time without progress after which a task is given up, in timeouts. Another node repeats it after the first, but slow storage
/// gets longer, in case no other node does better.
pub const STALL_TIMEOUTS_MAX: u32 = 3;

/// Data after which a file is synced, in bytes: one sync of a whole volume could take long enough to look like a stall.
pub const UNSYNCED_BYTES_MAX: u64 = 64 << 20;

/// Age at which unfinished files count as abandoned where no lock can tell, in milliseconds: longer than a backup takes.
pub const ABANDONED_AFTER_MS: u64 = 24 * 3_600_000;

/// For how long a node gets no task after it has failed or turned one away, in milliseconds: the others go first.
pub const NODE_REST_MS: u64 = 1_000;

/// Time without a leader of the control group that a backup or restore waits out, in milliseconds: a restart and a few elections.
pub const CONTROL_LEADER_WAIT_MS: u64 = 10_000;
