//! Bounds of the client, each with its unit and reason.

/// Largest message that the client accepts or sends, in bytes: the same as for a node, so that the node is the one to
/// explain a refusal.
pub(crate) const MESSAGE_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);

/// Time that a failed transaction waits for its rollback, in milliseconds. After that, it ends by its timeout.
pub(crate) const ROLLBACK_WAIT_MS: u64 = 1_000;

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
