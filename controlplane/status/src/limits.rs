//! Thresholds of the assessment, each with its unit and reason.

/// Wait of a node's oldest queued query from which the queue is reported, in milliseconds: a burst clears sooner, and users
/// notice half a second.
pub(crate) const LONG_QUEUE_WAIT_MS: u64 = 500;

/// Most members of a list within one line, in names: the first few show the pattern, and `shards` lists all.
pub(crate) const LISTED_NAMES_MAX: usize = 16;

/// Most findings of one kind in `status`, in lines: a fault that many nodes share must not hide the others.
pub(crate) const FINDINGS_PER_KIND_MAX: usize = 16;

/// Most nodes that `status` lists without also counting their states, in nodes: they fit on one screen.
pub(crate) const UNCOUNTED_NODES_MAX: usize = 16;
