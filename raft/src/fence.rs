//! Shuts out the nodes that an operator has declared lost, in case they come back.
//!
//! Together they are still a majority of their old groups, so they could elect a leader and overwrite the logs of the
//! replicas that have continued without them. Their requests are therefore rejected, and the first rejection stops them.

use crate::error::{Fatal, OnFatal};
use crate::rejection::{ABANDONED, Rejection};
use crate::transport::TransportError;
use parking_lot::RwLock;
use phoenixmldb_types::{GroupId, RaftId};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) struct Fence {
    abandoned: RwLock<BTreeSet<RaftId>>,
    on_fatal: OnFatal,
    has_stopped: AtomicBool,
}

impl Fence {
    pub(crate) fn new(on_fatal: OnFatal) -> Self {
        Self { abandoned: RwLock::default(), on_fatal, has_stopped: AtomicBool::new(false) }
    }

    /// Fails if the leader or candidate that has sent a request is abandoned.
    pub(crate) fn admit(&self, sender: u64) -> Result<(), String> {
        if self.abandoned.read().contains(&RaftId(sender)) { Err(ABANDONED.to_owned()) } else { Ok(()) }
    }

    pub(crate) fn shut_out(&self, disks: &BTreeSet<RaftId>) {
        self.abandoned.write().extend(disks);
    }

    /// Stops this process if a peer says that it is abandoned.
    pub(crate) fn note_failure(&self, group: GroupId, error: &TransportError) {
        if matches!(error, TransportError::Refused { reason: Rejection::Abandoned, .. }) {
            self.stop(group);
        }
    }

    pub(crate) fn stop(&self, group: GroupId) {
        if !self.has_stopped.swap(true, Ordering::Relaxed) {
            (self.on_fatal)(group, Fatal::new(ABANDONED));
        }
    }
}
