//! The size up to which `backup` and `restore` read a document in one message instead of streaming it.

/// Largest document that is read in one message, in bytes of text: several are in memory at once.
pub(crate) const MESSAGE_DOCUMENT_BYTES_MAX: u64 = 8 << 20;

/// Room in such a message for metadata and escapes, in bytes. A document that needs more is streamed.
const MESSAGE_SLACK_BYTES: u64 = 1 << 20;

/// The largest response to accept for a document of this size, in bytes.
pub(crate) fn message_bytes_max(document_bytes: u64) -> usize {
    (document_bytes.min(MESSAGE_DOCUMENT_BYTES_MAX) + MESSAGE_SLACK_BYTES) as usize
}
