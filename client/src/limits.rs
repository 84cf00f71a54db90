//! Bounds of the client, each with its unit and reason.

/// Largest message that the client accepts or sends, in bytes: the same as for a node, so that the node is the one to
/// explain a refusal.
pub(crate) const MESSAGE_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);

/// Time that a failed transaction waits for its rollback, in milliseconds. After that, it ends by its timeout.
pub(crate) const ROLLBACK_WAIT_MS: u64 = 1_000;

/// Time that running nodes have to find each other before a read falls back to a stale one, in milliseconds: a few
/// heartbeats. During a partition between them, every read waits this long.
pub(crate) const REJOIN_WAIT_MS: u64 = 500;

/// Time that the timestamp oracle has to elect a leader before a read falls back to a stale one, in milliseconds: several
/// election timeouts.
pub(crate) const ORACLE_ELECTION_WAIT_MS: u64 = 3_000;

/// Wait of a change feed for an event, in milliseconds: well below the idle timeouts of common proxies.
pub(crate) const FEED_WAIT_MS_DEFAULT: u32 = 10_000;

/// Default page of a change feed, in events: a busy cluster resolves about this many at once, and each page costs a request
/// to every shard.
pub(crate) const FEED_PAGE_ENTRIES_DEFAULT: u32 = 5_000;

/// Shortest wait of a change feed, in milliseconds, so that an idle feed is not a busy loop.
pub(crate) const FEED_WAIT_MS_MIN: u32 = 100;

/// Longest wait of a change feed, in milliseconds: the most that nodes accept.
pub(crate) const FEED_WAIT_MS_MAX: u32 = 60_000;

/// First pause of a change feed after a failed request, in milliseconds: shorter than an election.
pub(crate) const FEED_RETRY_MS_MIN: u64 = 100;

/// Longest pause of a change feed during an outage, in milliseconds, so that delivery resumes soon after it.
pub(crate) const FEED_RETRY_MS_MAX: u64 = 1_000;

/// File content in one request of a deployment, in bytes: small enough to repeat after a failure. A single file may
/// exceed it.
pub(crate) const DEPLOY_UPLOAD_BYTES: u64 = 16 << 20;

/// Largest static file of an application, in bytes: the most that nodes accept.
pub(crate) const STATIC_FILE_BYTES_MAX: u64 = 32 << 20;

/// All initial documents of an application, in bytes: the most that nodes accept.
pub(crate) const APPLICATION_DATA_BYTES_MAX: u64 = 16 << 20;

/// All code of an application, in bytes: it has to fit into one request with the data and the largest static file.
pub(crate) const APPLICATION_CODE_BYTES_MAX: u64 = 16 << 20;

/// Files and subfolders in the folder of an application, so that a mistyped path does not read a whole disk.
pub(crate) const APPLICATION_ENTRIES_MAX: usize = 100_000;

/// Kinds of requests whose shard a client remembers, in kinds: the queries of an application for a few hundred shard keys. Forgetting one
/// costs a hop.
pub(crate) const HOMES_MAX: usize = 4_096;
