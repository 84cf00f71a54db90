//! Reads documents of one snapshot before they are needed, so that their round trips overlap.
//!
//! A prefetch has no effect of its own: whoever takes it checks permissions and records the read, and repeats it if it has failed.

use super::prefetcher::{Prefetch, Prefetcher};
use super::request::{DocumentRef, ReadAnswer};
use crate::change::DocumentKey;
use crate::coordinator::Coordinator;
use crate::limits::{DISCARDED_PREFETCHES_MAX, PREFETCHED_BYTES_MAX};
use futures::FutureExt;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read};
use phoenixmldb_types::{DocumentName, MapContainer};
use std::collections::hash_map::Entry;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

#[derive(Clone, Copy)]
pub struct ReadOptions {
    pub read: Read,
    pub content: ContentWanted,
    pub deadline: Instant,
}

impl Prefetcher {
    /// Starts a read, after waiting until few enough are untaken. Returns whether the document is new to the prefetcher, or
    /// `None` once that is closed.
    pub async fn request(
        &self,
        coordinator: &Coordinator,
        container: MapContainer,
        name: DocumentName,
        options: ReadOptions,
    ) -> Option<bool> {
        let slot = self.slots.clone().acquire_owned().await.ok()?;
        if let Entry::Vacant(entry) =
            self.documents.lock().entry(DocumentKey { container: container.id, name: name.clone() })
        {
            let ReadOptions { read, content, deadline } = options;
            let (coordinator, visible) = (coordinator.clone(), coordinator.visibility(&container));
            let slots = self.slots.clone();
            let discarded = self.discarded.clone();
            let fetch = async move {
                let answer = coordinator
                    .read_document(DocumentRef { container: &container, name: &name }, read, content, deadline)
                    .await
                    .ok()?;
                let is_large = matches!(&answer.document, Some((_, Some(content))) if content.encoded_bytes() > PREFETCHED_BYTES_MAX);
                if is_large && discarded.fetch_add(1, Ordering::Relaxed) >= DISCARDED_PREFETCHES_MAX {
                    slots.close();
                }
                (!is_large).then_some(answer)
            };
            let (task, answer) = fetch.boxed().remote_handle();
            tokio::spawn(task);
            entry.insert(Some(Prefetch { answer, content, visible, _slot: slot }));
            return Some(true);
        }
        Some(false)
    }

    /// As [`Coordinator::read_document`], which it calls unless the document has been prefetched with enough content.
    pub async fn read(
        &self,
        coordinator: &Coordinator,
        document: DocumentRef<'_>,
        options: ReadOptions,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let ReadOptions { read, content, deadline } = options;
        if let Some(prefetch) = self.take(document)
            && prefetch.visible == coordinator.visibility(document.container)
            && let Some(mut answer) = prefetch.answer.await
            && (prefetch.content == content
                || answer
                    .document
                    .as_ref()
                    .is_none_or(|(_, found)| found.as_ref().is_some_and(|found| found.is_whole())))
        {
            if let (ContentWanted::Nothing, Some((_, found))) = (content, &mut answer.document) {
                *found = None;
            }
            return Ok(answer);
        }
        coordinator.read_document(document, read, content, deadline).await
    }
}
