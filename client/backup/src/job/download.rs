//! Reads documents from a cluster in bounded memory, for `backup` and `restore`.

use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::streams::DocumentReader;
use phoenixmldb_client::{Client, ClientError, Code};

/// Largest document that is read in one message, in bytes of text: several are in memory at once.
pub(crate) const MESSAGE_DOCUMENT_BYTES_MAX: u64 = 8 << 20;

/// Room in such a message for metadata and escapes, in bytes. A document that needs more is streamed.
const MESSAGE_SLACK_BYTES: u64 = 1 << 20;

/// The largest response to accept for a document of this size, in bytes.
pub(crate) fn message_bytes_max(document_bytes: u64) -> usize {
    (document_bytes.min(MESSAGE_DOCUMENT_BYTES_MAX) + MESSAGE_SLACK_BYTES) as usize
}

/// Reads a document in small chunks. Nodes of the first release cannot stream, and send it whole.
pub(crate) async fn in_chunks(
    client: &Client,
    container: &str,
    name: &str,
    options: ReadOptions,
) -> Result<DocumentReader, ClientError> {
    match Box::pin(client.stream_document(container, name, options.clone())).await {
        Err(error) if error.code() == Some(Code::TooLarge) => {
            Box::pin(client.read_document(container, name, options)).await
        }
        opened => opened,
    }
}
