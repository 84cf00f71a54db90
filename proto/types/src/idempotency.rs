//! Extensions of the in-process calls that a node makes for idempotent requests. Clients cannot set them.

use std::time::Instant;

/// Says that the write id of a call stands for an `Idempotency-Key`. Unlike a client library, which numbers its writes,
/// an application may reuse a key by mistake, and may be unable to choose a new one after a conflict.
#[derive(Clone, Copy, Debug)]
pub struct IdempotencyKey {
    /// When the HTTP request reached this node.
    pub arrived: Instant,
    /// The body names the documents, so two requests with one key need not have a shard in common.
    pub is_bulk_load: bool,
}

/// The encoded result of a request. A commit stores it under its write id, and a replayed commit returns it.
#[derive(Clone, Debug, Default)]
pub struct CommitResult(pub Vec<u8>);

/// The only document that every attempt of a transaction changes. Its shard can then keep the write id, as it does for a put.
#[derive(Clone, Debug)]
pub struct OnlyDocument {
    /// The name of its container.
    pub container: String,
    /// Its name in that container.
    pub name: String,
}
