//! A stored module that calls `doc('orders/1.xml')` means the container `orders`, unless the container of modules has that name.
//! After a few such lookups, one listing shows that it has no folder `orders/` at all.

use crate::limits::{MODULE_FOLDER_LISTING_MS_MAX, MODULE_LOOKUPS_MAX};
use crate::resolver::reader::{ClusterReader, Fetched};
use futures::StreamExt;
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_coordinator::limits::FAN_OUT_MAX;
use phoenixmldb_protocol::transport::PageRequest;
use phoenixmldb_types::xquery_module::MODULES_CONTAINER;
use phoenixmldb_types::{ContainerName, DocumentName};
use std::time::Duration;
use tokio::time::Instant;

impl ClusterReader {
    /// Whether the container of modules has a document with this name.
    pub(crate) async fn is_beside_modules(&self, name: &str) -> Fetched<bool> {
        if let Some(first) = name.split_once('/').and_then(|(first, _)| ContainerName::parse(first).ok()) {
            let mut folder = self.module_folders.count_lookup(&first);
            if folder.lookups == MODULE_LOOKUPS_MAX + 1 {
                folder.is_empty = self.lacks_module_folder(&format!("{first}/")).await?;
                self.module_folders.record(first, folder);
            }
            if folder.is_empty {
                return Ok(false);
            }
        }
        // What a name means belongs to the code, which no commit validates. Otherwise, each would depend on further shards.
        let modules = self.find_container(&ContainerName::parse(MODULES_CONTAINER)?).await?;
        let key = DocumentKey { container: modules.id, name: DocumentName::parse(name)? };
        let was_read = self.reads.lock().documents.contains_key(&key);
        let is_found = self.has_document(MODULES_CONTAINER, name).await?;
        if !(is_found || was_read) {
            self.reads.lock().documents.remove(&key);
        }
        Ok(is_found)
    }

    /// Also false if a shard does not answer soon, because the query may not need that one.
    async fn lacks_module_folder(&self, prefix: &str) -> Fetched<bool> {
        let Self { coordinator, scope, .. } = self;
        let modules = self.find_container(&ContainerName::parse(MODULES_CONTAINER)?).await?;
        if self.is_written(&modules, prefix) {
            return Ok(false);
        }
        let deadline = scope.deadline.min(Instant::now() + Duration::from_millis(MODULE_FOLDER_LISTING_MS_MAX));
        let request = PageRequest {
            container: modules.id,
            visible: &Default::default(),
            prefix,
            delimiter: "",
            after: None,
            count: 1,
            read: scope.read,
            schema_revision: None,
        };
        let list = |shard| {
            coordinator.ask_nearest(shard, deadline, scope.read, move |node, read, left| async move {
                coordinator.transport().list(&node, shard, PageRequest { read, ..request }, left).await
            })
        };
        let pages: Vec<_> = futures::stream::iter(coordinator.router().shards_of(modules.id)?)
            .map(list)
            .buffer_unordered(FAN_OUT_MAX)
            .collect()
            .await;
        Ok(pages.into_iter().all(|page| page.is_ok_and(|page| page.documents.is_empty())))
    }
}
