//! The limits of `support-bundle`.

/// Longest wait for each of the two rounds of calls, in milliseconds: enough for a node to give up its search for a
/// control leader, while a node that hangs does not hold up the bundle.
pub(super) const CALL_MS_MAX: u64 = 5_000;
