//! Tells a job that is slow from one that hangs. The job may block its thread, so other tasks watch it through this.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

/// How far the nodes are with their volumes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct VolumeProgress {
    pub(crate) finished: usize,
    pub(crate) all: usize,
    pub(crate) stalled_node: Option<String>,
}

#[derive(Debug)]
struct State {
    advanced_at: Instant,
    documents: u64,
    volumes: VolumeProgress,
}

/// When a job has last made progress, and how far it is. Clones share their state.
#[derive(Clone, Debug)]
pub struct Activity(Arc<Mutex<State>>);

impl Default for Activity {
    fn default() -> Self {
        let state = State { advanced_at: Instant::now(), documents: 0, volumes: VolumeProgress::default() };
        Self(Arc::new(Mutex::new(state)))
    }
}

impl Activity {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a read, a write or a call has ended.
    pub fn advance(&self) {
        self.state().advanced_at = Instant::now();
    }

    /// The time of the last progress, or else of the start.
    #[must_use]
    pub fn advanced_at(&self) -> Instant {
        self.state().advanced_at
    }

    pub(crate) fn add_document(&self) {
        let mut state = self.state();
        state.documents += 1;
        state.advanced_at = Instant::now();
    }

    pub(crate) fn documents(&self) -> u64 {
        self.state().documents
    }

    pub(crate) fn set_volumes(&self, volumes: VolumeProgress) {
        self.state().volumes = volumes;
    }

    pub(crate) fn volumes(&self) -> VolumeProgress {
        self.state().volumes.clone()
    }
}
