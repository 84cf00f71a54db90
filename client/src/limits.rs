//! Bounds of the client, each with its unit and reason.

/// Largest message that the client accepts or sends, in bytes: the same as for a node, so that the node is the one to
/// explain a refusal.
pub(crate) const MESSAGE_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);
