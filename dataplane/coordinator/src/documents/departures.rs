//! An earlier version needs the current label of its document. With a shard key, that label can be on another shard, so a shard hides
//! every document that has left it, unless the coordinator has found its label and cleared it.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::documents::shard_pages::merge_pages;
use crate::limits::{DEPARTED_DOCUMENTS_MAX, FAN_OUT_MAX};
use crate::shards::splits::follow_splits;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{PageRequest, Read, ShardVersionsRequest, Stored, Version, VersionScope};
use phoenixmldb_types::{
    Code, ContainerId, Departed, DocumentName, HashRange, Label, MapContainer, Timestamp, Visibility, boxed,
};
use tokio::time::Instant;

/// Names in one request for departed documents: as many as in the usual page of a listing.
const PAGE_ENTRIES: u32 = 1_000;

/// Whether shards may be hiding documents that the reader is entitled to.
pub(super) fn needs_clearing(container: &MapContainer, visible: &Visibility) -> bool {
    container.is_keyed() && visible.is_past && visible.is_restricted
}

impl Coordinator {
    /// The two newest versions that the shard of a hash has of a name.
    async fn newest_versions(
        &self,
        (container, hash): (ContainerId, u64),
        name: &DocumentName,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<Version>, CoordinatorError> {
        let scope = VersionScope::Document(name.clone());
        let wanted =
            &ShardVersionsRequest { container, visible: Visibility::ALL, scope, at, is_stale: false, count: 2 };
        let ask = || async { self.call_leader(self.router().locate_hash(hash)?.id, wanted, deadline).await };
        Ok(follow_splits(ask).await?.versions)
    }

    /// The label of a document, or that of its deletion. `None`: nothing is known of it any more.
    async fn current_label(
        &self,
        document: DocumentRef<'_>,
        now: Timestamp,
        deadline: Instant,
    ) -> Result<Option<Label>, CoordinatorError> {
        let DocumentRef { container, name } = document;
        let entries =
            self.newest_versions((container.id.directory(), document.name_hash()), name, now, deadline).await?;
        // The content hash of an entry is the placement hash of its document.
        let Some(entry) = entries.iter().find_map(Version::as_put) else { return Ok(None) };
        let versions = self.newest_versions((container.id, entry.content_hash), name, now, deadline).await?;
        Ok(versions
            .into_iter()
            .next()
            .map(|(Version::Put(Stored { label, .. }) | Version::Delete { label, .. })| label))
    }

    /// The same visibility, in which those of these documents are cleared whose current labels it has.
    #[boxed]
    pub(super) async fn clearing(
        &self,
        container: &MapContainer,
        visible: &Visibility,
        names: Vec<DocumentName>,
        deadline: Instant,
    ) -> Result<Visibility, CoordinatorError> {
        let mut cleared = Vec::new();
        if !names.is_empty() {
            let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
            let check = |name: DocumentName| async move {
                let label = self.current_label(DocumentRef { container, name: &name }, now, deadline).await?;
                Ok::<_, CoordinatorError>(label.filter(|label| visible.labels.covers(label)).map(|_| name))
            };
            let checked: Vec<_> = futures::stream::iter(names).map(check).buffered(FAN_OUT_MAX).try_collect().await?;
            cleared.extend(checked.into_iter().flatten());
        }
        let departed = if cleared.is_empty() { Departed::Hidden } else { Departed::Cleared(cleared.into()) };
        Ok(Visibility { departed, ..visible.clone() })
    }

    /// What the request may read of the documents that have this prefix and follow `after`.
    #[boxed]
    pub(super) async fn visibility_within(
        &self,
        container: &MapContainer,
        (prefix, after): (&str, Option<&str>),
        read: Read,
        deadline: Instant,
    ) -> Result<Visibility, CoordinatorError> {
        let visible = self.visibility(container);
        if !needs_clearing(container, &visible) {
            return Ok(visible);
        }
        let only = &Visibility { departed: Departed::Only, ..visible.clone() };
        let mut names: Vec<DocumentName> = Vec::new();
        while names.len() <= DEPARTED_DOCUMENTS_MAX {
            let (after, count) = (names.last().map(DocumentName::as_str).or(after), PAGE_ENTRIES);
            let request = PageRequest {
                container: container.id,
                visible: only,
                prefix,
                delimiter: "",
                after,
                count,
                read,
                schema_revision: None,
            };
            let pages = self.pages_within(request, HashRange::ALL, deadline).await?;
            let (found, has_more) = merge_pages(&container.name, container.id, pages, usize::MAX);
            names.extend(found.into_iter().map(|document| document.stored.name));
            if !has_more {
                return self.clearing(container, &visible, names, deadline).await;
            }
        }
        Err(CoordinatorError::Control {
            code: Code::Refused,
            message: format!(
                "more than {DEPARTED_DOCUMENTS_MAX} documents of {} have been deleted or moved since that time",
                container.name
            ),
            help: "read at a later time, or with a role that has all labels of the container".to_owned(),
        })
    }

    /// Makes [`Self::visibility`] exact for the rest of a query that reads a collection.
    pub async fn clear_departed(
        &self,
        container: &MapContainer,
        read: Read,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        if let Some(known) = self.departures().filter(|known| !known.lock().contains_key(&container.id)) {
            let departed = self.visibility_within(container, ("", None), read, deadline).await?.departed;
            known.lock().insert(container.id, departed);
        }
        Ok(())
    }
}
