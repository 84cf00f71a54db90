//! What the HTTP API tells the coordinator about an idempotent request. Clients cannot set it.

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
