//! The prefetches of one query or transaction that it has not used yet.

use super::request::{DocumentRef, ReadAnswer};
use crate::change::DocumentKey;
use crate::limits::PREFETCHED_DOCUMENTS_MAX;
use futures::future::RemoteHandle;
use parking_lot::Mutex;
use phoenixmldb_protocol::transport::ContentWanted;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Dropping it cancels the read.
#[derive(Debug)]
pub(super) struct Prefetch {
    pub(super) answer: RemoteHandle<Option<ReadAnswer>>,
    pub(super) content: ContentWanted,
    /// The calls of one transaction can have different labels.
    pub(super) visible: phoenixmldb_types::Visibility,
    pub(super) _slot: OwnedSemaphorePermit,
}

#[derive(Debug)]
pub struct Prefetcher {
    /// `None` for a document that has been read, so that a late request for it takes no slot.
    pub(super) documents: Mutex<HashMap<DocumentKey, Option<Prefetch>>>,
    pub(super) slots: Arc<Semaphore>,
    pub(super) discarded: Arc<AtomicU32>,
}

impl Default for Prefetcher {
    fn default() -> Self {
        Self {
            documents: Mutex::default(),
            slots: Arc::new(Semaphore::new(PREFETCHED_DOCUMENTS_MAX)),
            discarded: Arc::default(),
        }
    }
}

impl Prefetcher {
    pub(super) fn take(&self, document: DocumentRef<'_>) -> Option<Prefetch> {
        let mut documents = self.documents.lock();
        if documents.is_empty() { None } else { documents.insert(document.key(), None).flatten() }
    }

    /// Whether a read of the document has been started, and not been taken yet.
    pub fn has(&self, key: &DocumentKey) -> bool {
        self.documents.lock().get(key).is_some_and(Option::is_some)
    }

    pub fn close(&self) {
        self.slots.close();
        *self.documents.lock() = HashMap::new();
    }
}
