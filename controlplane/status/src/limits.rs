//! Thresholds of the assessment, each with its unit and reason.

/// Wait of a node's oldest queued query from which the queue is reported, in milliseconds: a burst clears sooner, and users
/// notice half a second.
pub(crate) const LONG_QUEUE_WAIT_MS: u64 = 500;
