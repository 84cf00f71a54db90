//! Limits how many fragments and scans are open on a node, and how many of them use a processor at the same time.
//!
//! A fragment that waits for its reader gives its processor to others. Otherwise one slow reader would hold up the
//! queries of all others, and a merge, which waits for one shard after the other, could wait for ever.

use crate::limits::{FRAGMENTS_OPEN_MAX, FRAGMENTS_RUNNING_MAX};
use phoenixmldb_coordinator::transport::TransportError;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// A permit to use a processor. Never `None`: the semaphore is never closed.
pub(crate) type CpuPermit<'a> = Option<SemaphorePermit<'a>>;

pub(crate) struct FragmentSlots {
    open: Arc<Semaphore>,
    running: Semaphore,
}

impl Default for FragmentSlots {
    fn default() -> Self {
        let open = Arc::new(Semaphore::new(FRAGMENTS_OPEN_MAX));
        Self { open, running: Semaphore::new(FRAGMENTS_RUNNING_MAX) }
    }
}

impl FragmentSlots {
    /// A slot for a new fragment or scan; hold it until the fragment ends. Error: too many are open.
    pub(crate) fn open(&self) -> Result<OwnedSemaphorePermit, TransportError> {
        let refused = |_| {
            TransportError::Overloaded(format!("{FRAGMENTS_OPEN_MAX} query fragments are already open on this node"))
        };
        self.open.clone().try_acquire_owned().map_err(refused)
    }

    /// Free slots, and free permits to use a processor.
    #[cfg(test)]
    pub(crate) fn free(&self) -> (usize, usize) {
        (self.open.available_permits(), self.running.available_permits())
    }

    /// Blocks this thread until it may use a processor. Drop the permit before waiting for a reader.
    pub(crate) fn cpu_permit(&self) -> CpuPermit<'_> {
        futures::executor::block_on(self.running.acquire()).ok()
    }
}
