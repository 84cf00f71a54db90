//! What both ends of a multiplexed stream agree on: the calls that it carries, and the size of their messages.

use crate::v1::MultiplexedMethod;
use prost::bytes::{BufMut, Bytes, BytesMut};

/// The path of the call that opens a stream.
pub const PATH: &str = "/phoenixmldb.v1.MultiplexService/Multiplex";

/// Largest request or response on a stream, in bytes. A larger one would delay the other calls, and gains nothing.
pub const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// Length of the prefix of a gRPC message, in bytes: a compression flag and a big-endian length.
pub const PREFIX_BYTES: usize = 5;

const METHODS: [(MultiplexedMethod, &str); 10] = [
    (MultiplexedMethod::PutDocument, "/phoenixmldb.v1.DocumentService/PutDocument"),
    (MultiplexedMethod::GetDocument, "/phoenixmldb.v1.DocumentService/GetDocument"),
    (MultiplexedMethod::DocumentExists, "/phoenixmldb.v1.DocumentService/DocumentExists"),
    (MultiplexedMethod::DeleteDocument, "/phoenixmldb.v1.DocumentService/DeleteDocument"),
    (MultiplexedMethod::BeginTransaction, "/phoenixmldb.v1.TransactionService/BeginTransaction"),
    (MultiplexedMethod::TransactionGet, "/phoenixmldb.v1.TransactionService/TransactionGet"),
    (MultiplexedMethod::TransactionPut, "/phoenixmldb.v1.TransactionService/TransactionPut"),
    (MultiplexedMethod::TransactionDelete, "/phoenixmldb.v1.TransactionService/TransactionDelete"),
    (MultiplexedMethod::CommitTransaction, "/phoenixmldb.v1.TransactionService/CommitTransaction"),
    (MultiplexedMethod::RollbackTransaction, "/phoenixmldb.v1.TransactionService/RollbackTransaction"),
];

impl MultiplexedMethod {
    /// The method with this gRPC path; `None` if a stream cannot carry it.
    #[must_use]
    pub fn of_path(path: &str) -> Option<Self> {
        METHODS.iter().find(|(_, known)| *known == path).map(|(method, _)| *method)
    }

    /// The gRPC path of the unary call.
    #[must_use]
    pub fn path(self) -> Option<&'static str> {
        METHODS.iter().find(|(known, _)| *known == self).map(|(_, path)| *path)
    }

    /// Whether the response has a document, and so may be too large for a stream.
    #[must_use]
    pub fn returns_document(self) -> bool {
        matches!(self, Self::GetDocument | Self::TransactionGet)
    }
}

/// The body of a unary request or response with this message.
#[must_use]
pub fn with_prefix(message: &[u8]) -> Bytes {
    let mut body = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    body.put_u8(0);
    body.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    body.put_slice(message);
    body.freeze()
}

/// The message of a unary request or response; `None` unless the body is exactly one uncompressed message.
#[must_use]
pub fn without_prefix(body: &Bytes) -> Option<Bytes> {
    let ([0, length @ ..], message) = body.split_first_chunk::<PREFIX_BYTES>()? else { return None };
    (u32::from_be_bytes(*length) as usize == message.len()).then(|| body.slice(PREFIX_BYTES..))
}
