//! Restores the invariant of a name directory (see `keyed`) after shards have restarted empty.
//!
//! A document and its directory entry are usually on different shards, so the loss of a shard leaves documents without
//! an entry, and entries without a document. The first pass writes the former again, which enters them. The second
//! removes the latter.

use crate::coordinator::Coordinator;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::shard_pages::merge_pages;
use crate::documents::write::SingleWrite;
use crate::limits::{DIRECTORY_REPAIR_PAGE_ENTRIES, FAN_OUT_MAX};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, PageRequest, Read};
use phoenixmldb_shard::Precondition;
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, ShardId, Timestamp, boxed};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// A page token is one of these passes, a slash, and the last name that the pass has seen.
const DOCUMENTS: &str = "documents";
const ENTRIES: &str = "entries";

#[derive(Debug, Default)]
pub struct RepairedPage {
    /// Documents that were on the lost shards.
    pub lost: Vec<DocumentName>,
    /// The token of the next page; empty after the last.
    pub next: String,
}

impl Coordinator {
    /// Repairs one page of a container's directory. Changes nothing where the directory is intact.
    #[boxed]
    pub async fn repair_directory<'a>(
        &'a self,
        container: &'a str,
        lost: &'a BTreeSet<ShardId>,
        token: &'a str,
        limit: Duration,
    ) -> Result<RepairedPage, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = &self.seeing_restores().find_container(&ContainerName::parse(container)?).await?;
        let (pass, after) = match token.split_once('/') {
            Some((pass @ (DOCUMENTS | ENTRIES), after)) => (pass, after),
            None if token.is_empty() => (DOCUMENTS, ""),
            Some(_) | None => {
                let rule = format!("{token:?} is not a valid page token; omit it to start from the first page");
                return Err(CoordinatorError::Field { field: "page_token", rule });
            }
        };
        if !container.is_keyed() {
            return Ok(RepairedPage::default());
        }
        let request = PageRequest {
            container: if pass == DOCUMENTS { container.id } else { container.id.directory() },
            prefix: "",
            delimiter: "",
            after: Some(after).filter(|after| !after.is_empty()),
            count: DIRECTORY_REPAIR_PAGE_ENTRIES,
            read: self.strong_point(None, limit).await?.read,
        };
        let pages = self.pages(request, deadline).await?;
        let (listed, more) = merge_pages(&container.name, container.id, pages, DIRECTORY_REPAIR_PAGE_ENTRIES as usize);
        let next = match listed.last().filter(|_| more) {
            Some(last) => format!("{pass}/{}", last.stored.name),
            None if pass == DOCUMENTS => format!("{ENTRIES}/"),
            None => String::new(),
        };
        let repair = |info: DocumentInfo| async move {
            match pass {
                DOCUMENTS => self.enter_if_missing(container, &info, lost, deadline).await.map(|()| None),
                _ => self.remove_if_dangling(container, &info, lost, deadline).await,
            }
        };
        let removed: Vec<Option<DocumentName>> =
            futures::stream::iter(listed).map(repair).buffered(FAN_OUT_MAX).try_collect().await?;
        Ok(RepairedPage { lost: removed.into_iter().flatten().collect(), next })
    }

    async fn enter_if_missing(
        &self,
        container: &MapContainer,
        info: &DocumentInfo,
        lost: &BTreeSet<ShardId>,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let document = DocumentRef { container, name: &info.stored.name };
        let Some(hash) = info.stored.placed_by else { return Ok(()) };
        if !lost.contains(&self.router().locate_hash(document.name_hash())?.id)
            || self.directory_entry(document, Read::Newest, deadline).await?.0.is_some()
        {
            return Ok(());
        }
        let found = self.read_at_hash(hash, document, Read::Newest, ContentWanted::Whole, deadline).await?.document;
        let Some((info, Some(content))) = found else { return Ok(()) };
        let Some(placement) = content.placement else { return Ok(()) };
        let content = self.with_fetched_postings(container, &info, content, deadline).await?;
        let write = SingleWrite { document, precondition: Precondition::Absent, stamp: None };
        match self.put_keyed(write, content, placement, deadline).await {
            // A client has written the document in the meantime.
            Ok(_) | Err(CoordinatorError::DocumentExists { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the name if its entry was removed.
    async fn remove_if_dangling(
        &self,
        container: &MapContainer,
        entry: &DocumentInfo,
        lost: &BTreeSet<ShardId>,
        deadline: Instant,
    ) -> Result<Option<DocumentName>, CoordinatorError> {
        // The content hash of an entry is the placement hash of its document.
        if !lost.contains(&self.router().locate_hash(entry.stored.content_hash)?.id) {
            return Ok(None);
        }
        let document = DocumentRef { container, name: &entry.stored.name };
        // Version zero is that of a missing document, so a document that exists is left alone.
        let write = SingleWrite { document, precondition: Precondition::Version(Timestamp::ZERO), stamp: None };
        match self.delete_keyed(write, deadline).await {
            Ok(_) => Ok(Some(entry.stored.name.clone())),
            Err(CoordinatorError::VersionConflict { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
