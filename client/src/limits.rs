//! Bounds of the client, each with its unit and reason.

/// Largest message that the client accepts or sends, in bytes: the same as for a node, so that the node is the one to
/// explain a refusal.
pub(crate) const MESSAGE_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);

/// Time that a failed transaction waits for its rollback, in milliseconds. After that, it ends by its timeout.
pub(crate) const ROLLBACK_WAIT_MS: u64 = 1_000;
