//! Bounds of a shard, each with its unit and reason.

/// How long the outcomes of an unused session are kept, in milliseconds: as long as a write may be repeated, and ten
/// minutes more for the last attempt itself, which is the longest deadline of a request.
pub const SESSION_LIFETIME_MS: u64 = REPEATED_AFTER_MS_MAX + 600_000;

/// How long after its first attempt a client may repeat a write, in milliseconds: an hour, which is far beyond the
/// longest deadline of a request.
pub const REPEATED_AFTER_MS_MAX: u64 = 3_600_000;

/// How long a bulk update can run and be resumed, in milliseconds: a week, so that one that fails before a holiday can
/// be continued after it. Its session is kept this much longer than others.
pub const BULK_UPDATE_LIFETIME_MS: u64 = 7 * 86_400_000;

/// Most sessions that one command forgets, in sessions: applying the command must not hold up the writes behind it.
pub const SESSIONS_FORGOTTEN_MAX: usize = 256;

/// Most outcomes that a shard keeps of one session, in writes. Clients acknowledge outcomes as they receive them, so
/// only a faulty client gets here. It loses the oldest ones.
pub const SESSION_OUTCOMES_MAX: u64 = 10_000;

/// By how much the oracle raises its bound at a time, in milliseconds: seldom enough that most requests for
/// timestamps need no consensus. After a change of leader, timestamps may be ahead of the wall clock by as much.
pub const ORACLE_WINDOW_MS: u64 = 3_000;

/// Step of the time of day that counts as a jump, in milliseconds: twice the difference that is tolerated between a
/// node's clock and the others.
pub const CLOCK_JUMP_MS: u64 = 2_000;

/// How far timestamps may be ahead of the time of day without a jump before they no longer stand for it, in
/// milliseconds: more than three changes of leader in a row add.
pub const CLOCK_AHEAD_MS_MAX: u64 = 10_000;

/// Most timestamps in one request, in timestamps: a tenth of what one millisecond has.
pub const GRANT_MAX: u32 = 26_000;

/// Size at which a chunk of a snapshot ends, in bytes. The last key and value may go beyond it, and the chunk still
/// fits into one message.
pub const SNAPSHOT_CHUNK_BYTES: usize = 512 * 1024;

/// Most finished transactions that one command forgets, in entries: applying the command must not hold up the writes
/// behind it.
pub const FORGOTTEN_ENTRIES_MAX: usize = 10_000;

/// How long a client can ask for the outcome of a transaction, in milliseconds: a day, for people who come back
/// tomorrow.
pub const OUTCOME_LIFETIME_MS: u64 = 86_400_000;

/// How long shards keep the outcome of a transaction, in milliseconds: ten minutes longer than a client can ask for it,
/// so that it is still there when the last question reaches the last shard.
pub const OUTCOME_KEPT_MS: u64 = OUTCOME_LIFETIME_MS + 600_000;

/// How long a commit over several shards may take before others may abort it, in milliseconds: long enough for several
/// elections, and short enough that the locks of a dead coordinator are gone after ten seconds.
pub const COMMIT_PHASE_MS: u64 = 6_000;

/// Documents from which a step of a transaction is long work, in documents: checking or applying it takes several
/// milliseconds, for which heartbeats and other shards must not wait.
pub const LARGE_STEP_DOCUMENTS_MIN: usize = 256;

/// How far back a shard can be read, in milliseconds: the longest timeout of a transaction, and the longest deadline of
/// a query that the transaction starts in its last moment.
pub const HISTORY_MS: u64 = 1_200_000;

/// Most documents whose old versions one command removes, in documents: applying the command must not hold up the
/// writes behind it.
pub const COLLECTED_DOCUMENTS_MAX: usize = 256;

/// Most versions that one command removes, in versions; for the same reason.
pub const COLLECTED_VERSIONS_MAX: usize = 1_024;

/// How long the blocks of an upload wait for the write that refers to them, in milliseconds: twice the longest deadline of a
/// request.
pub const UPLOAD_LIFETIME_MS: u64 = 1_200_000;

/// Most uploads that one command forgets, in uploads: applying the command must not hold up the writes behind it.
pub const UPLOADS_FORGOTTEN_MAX: usize = 1_024;

/// Size at which a page of a split ends, in bytes for one child. Applying it must not hold up other shards for long.
pub const SPLIT_CHUNK_BYTES: usize = 256 * 1024;

/// Most keys that one page of a split looks at, in keys: a page of small documents ends after some milliseconds too.
pub const SPLIT_PAGE_KEYS_MAX: usize = 1_024;

/// Memory for the keys that are written while a shard is copied, in bytes: about half a million keys. Beyond it the
/// leader scans the shard for newer versions instead.
pub const SPLIT_DIRTY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Step of the timestamps beyond the monotonic clock that is recorded as a gap, in milliseconds: more than reading two
/// clocks takes, and well below the shortest expiry.
pub const CLOCK_GAP_MS_MIN: u64 = 250;

/// Gaps that the oracle keeps apart, in gaps: each adds about ten bytes to its log entries.
pub const CLOCK_GAPS_MAX: usize = 32;

/// Reserved documents of a shard, in documents: a few megabytes. Further ones are written without a reservation.
pub const RESERVED_DOCUMENTS_MAX: usize = 20_000;

/// Longest life of a reservation, in milliseconds: a put that waits for it still has most of its default deadline left.
pub const RESERVATION_MS_MAX: u64 = 10_000;

/// Longest wait of a write for the reservation of its whole container, in milliseconds: most of the commit phase remains. A
/// transaction that takes longer reserves no container.
pub const CONTAINER_WAIT_MS_MAX: u64 = 2_000;

/// Longest time for which a leader holds a commit, in milliseconds: two round trips between distant regions. The readers of the
/// shard wait this long for a coordinator that has died.
pub const HOLD_MS_MAX: u64 = 250;

/// Containers whose purges a shard tells apart, in containers. A replica that has missed more compacts the whole shard.
pub const ERASED_CONTAINERS_MAX: usize = 64;

/// Stored outcomes that one step of an erasure looks at, in outcomes. It bounds the log entry that drops their results.
pub const SEARCHED_OUTCOMES_MAX: usize = 4_096;

/// Size at which a page for a standby ends, in bytes: with 16 shards and 50 ms between the sites, more than a gigabit per second.
pub const STANDBY_PAGE_BYTES: usize = 512 * 1024;

/// Most keys that one page for a standby, or one step of a revert, looks at, in keys: some tens of milliseconds.
pub const STANDBY_PAGE_KEYS_MAX: usize = 65_536;

/// How long before the last copy of the sessions one may have been used and still be copied again, in milliseconds. A delegation is
/// stored some time after its timestamp was taken.
pub const SESSION_OVERLAP_MS: u64 = 30_000;
