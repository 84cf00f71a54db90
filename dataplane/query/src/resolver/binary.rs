//! Binary documents in queries. They have no tree, so they are read as bytes, and listed apart from the collection.

use crate::resolver::reader::{ClusterReader, Fetched};
use futures::StreamExt;
use phoenixmldb_coordinator::documents::request::DocumentRef;
use phoenixmldb_coordinator::limits::{FAN_OUT_MAX, PAGE_ENTRIES_MAX};
use phoenixmldb_coordinator::shards::splits::ask_successors;
use phoenixmldb_coordinator::transactions::write_index::written_names;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, PageRequest};
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_protocol::uris::{document_uri, path_of};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, MediaType, ShardId};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Node, Str};
use std::sync::atomic::Ordering;

/// What a name stands for.
enum Found {
    Nothing,
    Tree(Node),
    Binary,
}

/// The content of a binary document.
pub(crate) struct BinaryContent {
    pub(crate) bytes: Vec<u8>,
    pub(crate) media_type: Option<MediaType>,
}

impl ClusterReader {
    /// Whether a name stands for a document of any format.
    pub(crate) async fn has_document(&self, container: &str, name: &str) -> Fetched<bool> {
        Ok(!matches!(self.fetch_any(container, name).await?, Found::Nothing))
    }

    /// As [`Self::fetch_document`], for a document that may be binary.
    async fn fetch_any(&self, container: &str, name: &str) -> Fetched<Found> {
        match self.fetch_document(container, name).await {
            Err(CoordinatorError::BinaryDocument { .. }) => Ok(Found::Binary),
            found => Ok(found?.map_or(Found::Nothing, Found::Tree)),
        }
    }

    /// The content of the binary document at a URI; `None` if there is none. An XML or JSON document stays in memory
    /// for the read that follows. Blocks the thread.
    pub(crate) fn binary_at(&self, uri: &str) -> Result<Option<BinaryContent>> {
        let fetch = Box::pin(async {
            let Some((container, name)) = self.place(uri).await? else { return Fetched::Ok(None) };
            match self.fetch_any(&container, &name).await? {
                Found::Nothing => Ok(None),
                Found::Tree(root) => {
                    self.held.pin(&root);
                    Ok(None)
                }
                Found::Binary => self.fetch_binary(&container, &name).await,
            }
        });
        let Some(content) = self.runtime.block_on(fetch).map_err(|error| self.query_error(error))? else {
            return Ok(None);
        };
        self.has_fetched.store(true, Ordering::Relaxed);
        let bytes = content.to_binary().map_err(|error| self.query_error(unreadable(error)))?;
        Ok(Some(BinaryContent { bytes, media_type: content.media_type }))
    }

    /// All blocks of a document that [`Self::fetch_any`] has found, and has recorded as read.
    async fn fetch_binary(&self, container: &str, name: &str) -> Fetched<Option<EncodedDocument>> {
        let deadline = self.scope.deadline;
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        let name = self.coordinator.meant_name(&container, name, deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let found = match self.scope.writes.get(&document.key()).map(|write| &write.change) {
            Some(Change::Put(put)) => Some((self.coordinator.uncommitted_info(document, put)?, Some(put.clone()))),
            Some(Change::Delete | Change::Expire) => None,
            None => {
                self.coordinator
                    .read_document(document, self.scope.read, ContentWanted::Whole, deadline)
                    .await?
                    .document
            }
        };
        let Some((info, Some(content))) = found.filter(|(info, _)| info.stored.media_type.is_some()) else {
            return Ok(None);
        };
        self.coordinator.whole(&info, content, deadline).await.map(Some)
    }

    /// Adds the binary documents whose names start with `prefix` to the URIs of a collection, which are in name order.
    /// Blocks the thread.
    pub(crate) fn with_binary_uris(&self, container: &str, prefix: &str, mut uris: Vec<Str>) -> Result<Vec<Str>> {
        let names = self.runtime.block_on(Box::pin(self.binary_names(container, prefix)));
        let names = names.map_err(|error| self.query_error(error))?;
        if !names.is_empty() {
            uris.extend(names.iter().map(|name| Str::from(document_uri(container, name.as_str()))));
            uris.sort_by_cached_key(|uri| path_of(uri).map(|path| path.into_owned()));
        }
        Ok(uris)
    }

    async fn binary_names(&self, container: &str, prefix: &str) -> Fetched<Vec<DocumentName>> {
        let container = &self.find_container(&ContainerName::parse(container)?).await?;
        self.coordinator.clear_departed(container, self.scope.read, self.scope.deadline).await?;
        let mut shards = match self.restricted_shard(container)? {
            Some(only) => vec![only],
            None => self.coordinator.router().shards_of(container.id)?,
        };
        shards.retain(|shard| !self.statistics.lock().missing.contains(shard));
        let router = self.coordinator.router();
        let list = &|shard| self.binary_names_on(shard, container, prefix);
        let lists = futures::stream::iter(shards.clone()).map(|shard| ask_successors(router, shard, list));
        let mut names = Vec::new();
        for (_, listed) in lists.buffer_unordered(FAN_OUT_MAX).concat().await {
            names.extend(listed?);
        }
        names.retain(|name| !self.scope.writes.contains_key(&DocumentRef { container, name }.key()));
        for name in written_names(&self.scope.writes, container.id, prefix) {
            let key = DocumentRef { container, name }.key();
            let Change::Put(put) = &self.scope.writes[&key].change else { continue };
            let shard = self.coordinator.router().locate_document(container, &key.name, put)?.id;
            if put.media_type.is_some() && shards.iter().any(|listed| router.are_related(*listed, shard)) {
                names.push(key.name.clone());
            }
        }
        // The key of a binary document is its name.
        names.retain(|name| self.key_in(container).is_none_or(|key| name.as_str() == key));
        Ok(names)
    }

    async fn binary_names_on(
        &self,
        shard: ShardId,
        container: &MapContainer,
        prefix: &str,
    ) -> Fetched<Vec<DocumentName>> {
        let transport = self.coordinator.transport();
        let read = self.scope.read;
        let mut names = Vec::new();
        let mut last: Option<DocumentName> = None;
        loop {
            let after = last.as_ref().map(DocumentName::as_str);
            let request = PageRequest {
                container: container.id,
                visible: &self.coordinator.visibility(container),
                prefix,
                delimiter: "",
                after,
                count: PAGE_ENTRIES_MAX,
                read,
                schema_revision: None,
            };
            let page = self
                .coordinator
                .ask_reader(shard, self.scope.deadline, read, |node, left| async move {
                    transport.list(&node, shard, request, left).await
                })
                .await?;
            last = page.documents.last().filter(|_| page.more).map(|stored| stored.name.clone());
            names.extend(
                page.documents.into_iter().filter(|stored| stored.media_type.is_some()).map(|stored| stored.name),
            );
            if last.is_none() {
                return Ok(names);
            }
        }
    }
}
