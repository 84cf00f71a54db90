//! The revisions that tell a query whether it may use a cached stylesheet.
//!
//! All callers share the cache. Each reads the revision of every module in its own snapshot and with its own permissions,
//! so an entry gives it nothing that it could not have compiled itself.

use crate::compile::stylesheet_cache::{CompiledStylesheet, Entry};
use crate::resolver::reader::ClusterReader;
use futures::StreamExt;
use parking_lot::Mutex;
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_coordinator::documents::request::DocumentRef;
use phoenixmldb_coordinator::limits::FAN_OUT_MAX;
use phoenixmldb_protocol::transport::{ContentWanted, Stored};
use phoenixmldb_types::ContainerName;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

struct Revision {
    text: String,
    key: DocumentKey,
    container: ContainerName,
}

/// One query's use of the cache. Its methods block the thread.
#[derive(Default)]
pub(crate) struct Stylesheets {
    /// By URI. They cannot change within a snapshot.
    revisions: Mutex<HashMap<String, Option<Revision>>>,
    /// The URIs that the engine has asked about since it last looked up a stylesheet.
    requested: Mutex<BTreeSet<String>>,
}

impl Stylesheets {
    pub(crate) fn get(&self, reader: &ClusterReader, key: &str) -> Option<CompiledStylesheet> {
        self.requested.lock().clear();
        let entry = reader.coordinator.stylesheet_cache().get(key)?;
        // The engine asks for one module after the other, which would take a round trip each.
        self.read_revisions(reader, entry.modules.iter().map(String::as_str));
        Some(entry.stylesheet)
    }

    pub(crate) fn put(&self, reader: &ClusterReader, key: &str, stylesheet: CompiledStylesheet, size_bytes: usize) {
        let modules = Arc::new(std::mem::take(&mut *self.requested.lock()));
        reader.coordinator.stylesheet_cache().put(key, Entry { stylesheet, modules }, size_bytes);
    }

    pub(crate) fn revision(&self, reader: &ClusterReader, uri: &str) -> Option<String> {
        self.requested.lock().insert(uri.to_owned());
        self.read_revisions(reader, std::iter::once(uri));
        let revisions = self.revisions.lock();
        let Revision { text, key, container } = revisions.get(uri)?.as_ref()?;
        // A serializable transaction depends on the module even if it never fetches it.
        reader.reads.lock().documents.insert(key.clone(), container.clone());
        Some(text.clone())
    }

    fn read_revisions<'a>(&self, reader: &ClusterReader, uris: impl Iterator<Item = &'a str>) {
        let unknown: Vec<&str> = uris.filter(|uri| !self.revisions.lock().contains_key(*uri)).collect();
        if unknown.is_empty() {
            return;
        }
        let read = |uri: &'a str| async move { (uri.to_owned(), Box::pin(read_revision(reader, uri)).await) };
        let reads = futures::stream::iter(unknown).map(read).buffer_unordered(FAN_OUT_MAX);
        let found: Vec<_> = reader.runtime.block_on(reads.collect());
        self.revisions.lock().extend(found);
    }
}

/// Reads no content. Errors are dropped, because the engine then fetches the module, which reports them.
async fn read_revision(reader: &ClusterReader, uri: &str) -> Option<Revision> {
    let ClusterReader { coordinator, scope, .. } = reader;
    let (container, name) = reader.place(uri).await.ok()??;
    let container = reader.find_container(&ContainerName::parse(&container).ok()?).await.ok()?;
    let name = coordinator.meant_name(&container, &name, scope.deadline).await.ok()?;
    let document = DocumentRef { container: &container, name: &name };
    let key = document.key();
    // An uncommitted write has no version, and must not reach other callers. Only the content tells whether the query sees a keyed one.
    if scope.writes.contains_key(&key) || reader.key_in(&container).is_some() || !coordinator.keep_snapshot() {
        return None;
    }
    let answer = coordinator.read_document(document, scope.read, ContentWanted::Nothing, scope.deadline).await;
    let (info, _) = answer.ok()?.document?;
    // A relative URI can mean another document in another query, and one transaction gives many the same version.
    let Stored { version, content_hash, .. } = info.stored;
    let text = format!("{}/{name} {} {} {content_hash}", container.name, container.id.0, version.0);
    Some(Revision { text, key, container: container.name.clone() })
}
