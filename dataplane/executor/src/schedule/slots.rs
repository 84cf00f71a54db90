//! Limits how many fragments and scans are open on a node, and how many of them use a processor at the same time.

use crate::error::Result;
use crate::limits::{FRAGMENTS_OPEN_MAX, FRAGMENTS_RUNNING_MAX};
use phoenixmldb_protocol::transport::TransportError;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) struct Slots {
    open: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            open: Arc::new(Semaphore::new(FRAGMENTS_OPEN_MAX)),
            running: Arc::new(Semaphore::new(FRAGMENTS_RUNNING_MAX)),
        }
    }
}

impl Slots {
    /// A slot for a new fragment or scan; hold it until the fragment ends. Error: too many are open.
    pub(crate) fn open(&self) -> Result<OwnedSemaphorePermit> {
        let refused = |_| {
            TransportError::Overloaded(format!("{FRAGMENTS_OPEN_MAX} query fragments are already open on this node"))
        };
        self.open.clone().try_acquire_owned().map_err(refused)
    }

    pub(crate) fn open_count(&self) -> usize {
        FRAGMENTS_OPEN_MAX - self.open.available_permits()
    }

    /// Blocks this thread until it may use a processor. Never `None`, because the semaphore is never closed.
    pub(crate) fn processor(&self) -> Option<OwnedSemaphorePermit> {
        futures::executor::block_on(self.running.clone().acquire_owned()).ok()
    }

    /// Whether other fragments may be waiting for a processor.
    pub(crate) fn is_saturated(&self) -> bool {
        self.running.available_permits() == 0
    }
}
