//! Reads documents for a query that runs on this node.
//!
//! All documents are read at the query's timestamp, and the writes of its transaction replace what is stored. This file
//! reads single documents; `requests.rs`, `selection.rs` and `pushdown.rs` read collections.

use crate::compile::compiled::CompiledQuery;
use crate::coordinator::QueryCoordinator;
use crate::explain::statistics::QueryStatistics;
use crate::limits::{KEPT_TREE_BYTES_MIN, MEMORY_PER_SHARED_PARTS_BYTES};
use crate::namespaces::defaults::{DefaultNamespaces, ReadContainers};
use crate::resolver::document_parts::LargeDocument;
use crate::resolver::held_documents::{HeldDocuments, Origin, Retention};
use crate::resolver::module_folders::ModuleFolders;
use crate::resolver::remote_waits::RemoteWaits;
use crate::updates::batch_scope::BatchScope;
use parking_lot::Mutex;
use phoenixmldb_coordinator::Home;
use phoenixmldb_coordinator::change::{DocumentKey, Writes};
use phoenixmldb_coordinator::documents::prefetch::ReadOptions;
use phoenixmldb_coordinator::documents::prefetcher::Prefetcher;
use phoenixmldb_coordinator::documents::request::{DocumentInfo, DocumentRef};
use phoenixmldb_coordinator::transactions::active::ActiveTransaction;
use phoenixmldb_coordinator::transactions::buffer::Reads;
use phoenixmldb_coordinator::transactions::write_index::{WriteIndex, written_names};
use phoenixmldb_protocol::error::{CoordinatorError, byte_offset};
use phoenixmldb_protocol::kept_trees::{KeptTree, KeptTrees};
use phoenixmldb_protocol::transport::{ContentWanted, Read, SelectedDocument, Stored};
use phoenixmldb_protocol::trees::{is_of_container, tree, unreadable};
use phoenixmldb_protocol::uris::{is_absolute, path_of, require_internal};
use phoenixmldb_runtime::threads::{Runtime, inline};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::limits::UNCHANGED_BLOCKS_MIN;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, namespace_of};
use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, MapContainer, ShardId, Timestamp, Violation};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Cause, Error, Location, Result, fail};
use phoenixmldb_xdm::{Node, Tree};
use phoenixmldb_xquery::distribute::projection::TreeProjector;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;

/// The result of work on the cluster, beside [`Result`], which is the engine's.
pub(crate) type Fetched<T> = std::result::Result<T, CoordinatorError>;

/// What a query may read, and how.
#[derive(Clone)]
pub(crate) struct ReadScope {
    /// `None`: the documents are read for a join on this node's shards.
    pub(crate) query: Option<CompiledQuery>,
    /// The container that `collection()` stands for; empty for none.
    pub(crate) default_container: String,
    pub(crate) namespaces: Arc<DefaultNamespaces>,
    /// At a timestamp, strong or stale.
    pub(crate) read: Read,
    pub(crate) deadline: Instant,
    /// The value of `fn:current-dateTime()`.
    pub(crate) current: Moment,
    /// The key to which the client has restricted the containers that have a shard key path.
    pub(crate) shard_key: Option<String>,
    /// The only shard whose documents the collections have, for a join within that shard.
    pub(crate) only_shard: Option<ShardId>,
    /// Collections leave out shards that are out of reach.
    pub(crate) allow_partial: bool,
    pub(crate) transaction: Option<Arc<ActiveTransaction>>,
    /// The writes of the transaction.
    pub(crate) writes: Arc<Writes>,
    pub(crate) write_index: Option<Arc<WriteIndex>>,
    pub(crate) is_updating: bool,
}

impl ReadScope {
    /// All shards, outside of a transaction.
    pub(crate) fn new(read: Read, deadline: Instant) -> Self {
        Self {
            query: None,
            default_container: String::new(),
            namespaces: Arc::default(),
            read,
            deadline,
            current: Moment::DEFAULT,
            shard_key: None,
            only_shard: None,
            allow_partial: false,
            transaction: None,
            writes: Arc::default(),
            write_index: None,
            is_updating: false,
        }
    }
}

pub(crate) struct ClusterReader {
    pub(crate) coordinator: QueryCoordinator,
    pub(crate) scope: ReadScope,
    pub(crate) runtime: Runtime,
    pub(crate) held: HeldDocuments,
    pub(crate) prefetcher: Arc<Prefetcher>,
    pub(crate) waits: RemoteWaits,
    pub(crate) module_folders: ModuleFolders,
    /// Set if the query reads only known parts of the documents in its collections.
    pub(crate) projector: Option<Mutex<TreeProjector>>,
    /// The roots of the documents of the transaction that the query has read from collections.
    pub(crate) written: Mutex<HashMap<DocumentKey, Node>>,
    /// The documents that the shards have sent with the tuples of the last page.
    pub(crate) attached: Mutex<HashMap<DocumentKey, (ShardId, SelectedDocument)>>,
    pub(crate) container_bytes: Mutex<HashMap<String, Option<u64>>>,
    /// The answers of [`Self::has_scalar_keys`].
    pub(crate) scalar_keys: Mutex<HashMap<ContainerId, bool>>,
    /// What a serializable transaction has to check when it commits.
    pub(crate) reads: Mutex<Reads>,
    pub(crate) read_containers: Mutex<ReadContainers>,
    pub(crate) statistics: Mutex<QueryStatistics>,
    /// The common home of the containers that the query has looked up; `None` before the first.
    pub(crate) home: Mutex<Option<Option<Home>>>,
    /// Whether the query has got a document or a collection that it has asked for.
    pub(crate) has_fetched: AtomicBool,
    /// The number of pending updates at which their size is estimated again.
    pub(crate) next_size_check: AtomicU64,
    /// Set for a batch of a bulk update, once its own documents have been fetched.
    pub(crate) batch_scope: OnceLock<BatchScope>,
    /// What schemas have found in the changed documents without rejecting them.
    pub(crate) warnings: Mutex<Vec<Violation>>,
    failure: Mutex<Option<CoordinatorError>>,
}

/// Error: the document is binary, and so has no tree.
pub(crate) fn refuse_binary(info: &DocumentInfo) -> Fetched<()> {
    let Some(media_type) = &info.stored.media_type else { return Ok(()) };
    Err(CoordinatorError::BinaryDocument {
        container: info.container.to_string(),
        document: info.stored.name.to_string(),
        media_type: media_type.to_string(),
    })
}

impl ClusterReader {
    /// Must be called on the runtime.
    pub(crate) fn new(coordinator: QueryCoordinator, scope: ReadScope) -> Self {
        let planned = scope.query.as_ref().map(|query| &query.planned);
        let retention = Retention {
            is_ordered_by_name: planned.is_none_or(|planned| planned.mentions_collections()),
            keeps_all: planned.is_some_and(|planned| planned.generates_ids()),
        };
        let parts = planned.and_then(|planned| planned.collection_parts().cloned());
        Self {
            projector: parts.map(|parts| Mutex::new(TreeProjector::new(parts))),
            held: HeldDocuments::new(retention),
            prefetcher: Arc::default(),
            waits: RemoteWaits::new(),
            module_folders: ModuleFolders::default(),
            coordinator,
            scope,
            runtime: Runtime::current(),
            written: Mutex::default(),
            attached: Mutex::default(),
            container_bytes: Mutex::default(),
            scalar_keys: Mutex::default(),
            reads: Mutex::default(),
            read_containers: Mutex::default(),
            statistics: Mutex::default(),
            home: Mutex::default(),
            has_fetched: AtomicBool::new(false),
            next_size_check: AtomicU64::new(0),
            batch_scope: OnceLock::new(),
            warnings: Mutex::default(),
            failure: Mutex::default(),
        }
    }

    /// Why a document could not be fetched. This error must reach the caller even if the query has caught it.
    pub(crate) fn failure(&self) -> Option<CoordinatorError> {
        self.failure.lock().clone()
    }

    /// Moves what the query has read to the reads of its transaction.
    pub(crate) fn report_reads(&self, reads: &mut Reads) {
        reads.append(std::mem::take(&mut *self.reads.lock()));
    }

    /// For a read without content.
    pub(crate) const fn read_options(&self) -> ReadOptions {
        ReadOptions { read: self.scope.read, content: ContentWanted::Nothing, deadline: self.scope.deadline }
    }

    /// The query's own error for an error of the cluster, which is remembered as the query's failure unless the query
    /// is to blame.
    pub(crate) fn query_error(&self, error: CoordinatorError) -> Box<Error> {
        if matches!(error, CoordinatorError::BinaryDocument { .. }) {
            return fail("FODC0002", format!("{error}; {}", error.help()));
        }
        let mut shown = fail("FODC0002", error.to_string());
        if let CoordinatorError::ContainerNotFound { name } = &error {
            shown = shown.because(Cause::MissingContainer(name.as_str().into()));
        }
        // A wrong name is the query's mistake. But if the client has restricted the query by a key, the container has
        // to exist, or the key names no shard.
        let is_mistake = match &error {
            CoordinatorError::ContainerNotFound { .. } => self.scope.shard_key.is_none(),
            error => matches!(error, CoordinatorError::Name(_)),
        };
        if !is_mistake {
            self.failure.lock().get_or_insert(error);
        }
        shown
    }

    /// An error that a shard has raised, as one that the query can catch. `place` is its line and column, in
    /// `module` if there is one.
    pub(crate) fn placed_error(
        &self,
        mut error: Box<Error>,
        place: Option<(u32, u32)>,
        module: Option<String>,
    ) -> Box<Error> {
        if let Some((module, (line, column))) = module.zip(place) {
            error.location = Some(Location { module: Some(module.into()), line, column });
            return error;
        }
        match place.zip(self.scope.query.as_ref()).map(|(place, query)| byte_offset(&query.text, place)) {
            Some(offset) => error.at(offset, offset + 1),
            None => error,
        }
    }

    pub(crate) async fn find_container(&self, name: &ContainerName) -> Fetched<MapContainer> {
        let container = self.coordinator.find_container_in(self.scope.transaction.as_deref(), name).await?;
        self.coordinator.check_snapshot(&container, self.scope.read, None)?;
        if let Some(batch) = self.batch_scope.get() {
            batch.check_read(&container)?;
        }
        if self.coordinator.visibility(&container).is_restricted {
            self.statistics.lock().is_restricted = true;
        }
        let mut home = self.home.lock();
        if *home != Some(None) {
            let key_hash = self.stored_key_in(&container).map(|key| container.partitioner().hash(&key));
            let own = self.coordinator.home_in(&container, key_hash);
            *home = Some(home.map_or(own, |earlier| self.coordinator.common_home(earlier, own)));
        }
        drop(home);
        Ok(container)
    }

    /// The only shard that the query reads of a container; `None`: all shards.
    pub(crate) fn restricted_shard(&self, container: &MapContainer) -> Fetched<Option<ShardId>> {
        let Some(key) = self.stored_key_in(container) else { return Ok(self.scope.only_shard) };
        Ok(Some(self.coordinator.router().locate_hash(container.partitioner().hash(&key))?.id))
    }

    /// Whether the transaction has written to a folder, or anywhere in the container if `folder` is empty.
    pub(crate) fn is_written(&self, container: &MapContainer, folder: &str) -> bool {
        written_names(&self.scope.writes, container.id, folder).next().is_some()
    }

    /// Fetches one document, and asks only its shard. `None` also if the query is restricted to another key.
    pub(crate) async fn fetch_document(&self, container: &str, name: &str) -> Fetched<Option<Node>> {
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        let name = self.coordinator.meant_name(&container, name, self.scope.deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let key = document.key();
        if self.scope.writes.contains_key(&key) {
            return self.written_document(document).await;
        }
        let first_shard = match self.restricted_shard(&container)? {
            Some(shard) => shard,
            // If a shard key places the document, the shard of the name has only the directory entry.
            None => self.coordinator.router().locate(&container, &name)?.id,
        };
        self.statistics.lock().document_shards.insert(first_shard);
        self.reads.lock().documents.insert(key.clone(), container.name.clone());
        if let Some(known) = self.held.get(&key) {
            return Ok(Some(known));
        }
        if !self.coordinator.router().hosts(first_shard) {
            self.waits.record(self.coordinator.transport().distance());
        }
        self.fetch_stored(document).await
    }

    /// A document as the query's transaction has written it. `None`: it is deleted, or has another key than the query.
    pub(crate) async fn written_document(&self, document: DocumentRef<'_>) -> Fetched<Option<Node>> {
        let key = document.key();
        let Some(Change::Put(written)) = self.scope.writes.get(&key).map(|write| &write.change) else {
            return Ok(None);
        };
        let info = self.coordinator.uncommitted_info(document, written)?;
        if !self.may_see(document.container, &info.stored) {
            return Ok(None);
        }
        refuse_binary(&info)?;
        if let Some(known) = self.held.get(&key) {
            return Ok(Some(known));
        }
        let mut written = written.clone();
        self.coordinator.add_kept(document, &mut written, self.scope.read, self.scope.deadline).await?;
        let written = self.coordinator.whole(&info, written, self.scope.deadline).await?;
        self.decoded(document.container, &info.stored, written)
    }

    /// The root of a stored document: of the tree that the node keeps, or of a new one. That of a large document has only the parts that
    /// the query needs, if they are known.
    async fn fetch_stored(&self, document: DocumentRef<'_>) -> Fetched<Option<Node>> {
        let (DocumentRef { container, name }, key) = (document, document.key());
        let ReadScope { read, deadline, .. } = self.scope;
        let kept = self.kept_trees().and_then(|trees| trees.get(container.id, name));
        let kept = kept.filter(|kept| is_of_container(&kept.tree, container.name.as_str()));
        let shard_key = self.stored_key_in(container);
        // The parts may not include the key.
        let query = self.scope.query.as_ref().filter(|_| shard_key.is_none());
        let mut parts = query.and_then(|query| query.planned.document_parts()).map(|needed| (**needed).clone());
        let mut usable = kept.clone().filter(|kept| kept.has(parts.as_ref()));
        let (stored, root) = loop {
            let wanted = match (&usable, &parts) {
                (Some(_), _) => ContentWanted::Nothing,
                (None, Some(_)) => ContentWanted::Beginning,
                (None, None) => ContentWanted::Whole,
            };
            let answer = match &shard_key {
                Some(key) => Box::pin(self.coordinator.read_by_key(document, key, read, wanted, deadline)).await?,
                None => {
                    let of_transaction = self.scope.transaction.as_ref().map(|transaction| &transaction.prefetcher);
                    of_transaction
                        .filter(|prefetcher| prefetcher.has(&key))
                        .unwrap_or(&self.prefetcher)
                        .read(&self.coordinator, document, ReadOptions { read, content: wanted, deadline })
                        .await?
                }
            };
            let Some((info, content)) = answer.document else { return Ok(None) };
            self.statistics.lock().document_shards.insert(info.shard);
            if !self.may_see(container, &info.stored) {
                return Ok(None);
            }
            refuse_binary(&info)?;
            let text_bytes = info.stored.bytes;
            inline::expect_bytes(text_bytes);
            let Some(content) = content else {
                let Some(kept) = usable.take().filter(|kept| kept.version == info.stored.version) else { continue };
                return Ok(self.sees(container, &kept.tree).then(|| self.register(container, key, &kept.tree)));
            };
            let Some(mut needed) = parts.take().filter(|_| !content.is_whole()) else {
                let content = self.coordinator.whole(&info, content, deadline).await?;
                let Some(root) = self.decoded(container, &info.stored, content)? else { return Ok(None) };
                break (info.stored, root);
            };
            // So that one tree serves all queries of an application, as long as it cannot become too large for this one.
            if let Some(known) = kept
                .as_ref()
                .and_then(|kept| kept.parts.as_ref())
                .filter(|_| text_bytes <= phoenixmldb_memory::request_bytes_max() / MEMORY_PER_SHARED_PARTS_BYTES)
            {
                needed = needed.with(known);
            }
            let large = LargeDocument { container: container.id, info: &info, beginning: &content };
            let tree = Box::pin(self.coordinator.fetch_parts(large, &needed, deadline)).await?;
            parts = Some(needed);
            break (info.stored, self.register(container, key, &tree));
        };
        if let Some(trees) =
            self.kept_trees().filter(|_| stored.bytes >= KEPT_TREE_BYTES_MIN && stored.version != Timestamp::ZERO)
        {
            // A handle of its own does not keep this query's origin alive.
            let tree = root.tree.handle(None, None);
            trees.put(container.id, name, KeptTree { version: stored.version, tree, parts: parts.map(Arc::new) });
        }
        Ok(Some(root))
    }

    /// Trees that earlier queries have made. They are of no use to an update, which needs the blocks too.
    fn kept_trees(&self) -> Option<&dyn KeptTrees> {
        self.coordinator.kept_trees().filter(|_| !self.scope.is_updating)
    }

    /// Makes the tree of a document, and returns its root. `None`: it has another key than the query.
    pub(crate) fn decoded(
        &self,
        container: &MapContainer,
        stored: &Stored,
        content: EncodedDocument,
    ) -> Fetched<Option<Node>> {
        let key = DocumentKey { container: container.id, name: stored.name.clone() };
        inline::expect_bytes(stored.bytes);
        phoenixmldb_memory::expect(stored.bytes)?;
        let tree = tree(container.name.as_str(), stored, &content).map_err(unreadable)?;
        if !self.sees(container, &tree) {
            return Ok(None);
        }
        let content =
            Some(content).filter(|content| self.scope.is_updating && content.blocks.len() >= UNCHANGED_BLOCKS_MIN);
        // What the transaction has written has no version, and says itself which of its blocks the shard has.
        let content = content.map(|content| match stored.version {
            Timestamp::ZERO => content,
            version => content.referring_to(version),
        });
        Ok(Some(self.held.add(&tree, Origin { key, container: container.name.clone(), content })))
    }

    /// Makes a tree that may be shared the one of a document, and returns its root.
    pub(crate) fn register(&self, container: &MapContainer, key: DocumentKey, tree: &Arc<Tree>) -> Node {
        self.held.add(tree, Origin { key, container: container.name.clone(), content: None })
    }

    /// Container and name of the document that a query means by a URI.
    ///
    /// What a stored module calls `orders/o1.xml` arrives resolved against the URI of the module, and so in the container
    /// of modules. Unless there is such a document, it means the same as in a query without modules.
    pub(crate) async fn place(&self, uri: &str) -> Fetched<Option<(String, String)>> {
        let Some((container, name)) = self.split_uri(uri) else { return Ok(None) };
        let may_be_relative = is_absolute(uri) && container == MODULES_CONTAINER && namespace_of(&name).is_none();
        // An endpoint runs its modules for callers and roles that cannot see that container.
        if may_be_relative
            && (self.coordinator.check_may_import().is_err() || !Box::pin(self.is_beside_modules(&name)).await?)
        {
            return Ok(self.split_path(&name));
        }
        Ok(Some((container, name)))
    }

    /// The container that the URI of a collection means, followed by a slash and a folder if it names one.
    pub(crate) fn collection_path(&self, uri: Option<&str>) -> String {
        let path = path_of(uri.unwrap_or(&self.scope.default_container)).unwrap_or_default();
        let path = path.trim_end_matches('/');
        // From a stored module, as in `place`.
        path.strip_prefix(MODULES_CONTAINER).and_then(|path| path.strip_prefix('/')).unwrap_or(path).to_owned()
    }

    /// The prefix of the names in a collection, with its final slash. Empty for a whole container.
    pub(crate) fn folder_of(&self, uri: Option<&str>) -> Fetched<String> {
        let path = self.collection_path(uri);
        let Some((_, folder)) = path.split_once('/') else { return Ok(String::new()) };
        let folder = DocumentName::parse(folder)?;
        Ok(format!("{}/", folder.in_normal_form().unwrap_or(folder)))
    }

    /// Fails if the URI of a collection names a document, which BaseX allows. Here it would be an empty folder. Other
    /// names than those with a usual extension are not worth the read.
    pub(crate) async fn require_folder(&self, container: &str, folder: &str, uri: Option<&str>) -> Fetched<()> {
        let name = folder.trim_end_matches('/');
        let looks_like_document = uri.is_some_and(|uri| [".xml", ".json"].iter().any(|ending| uri.ends_with(ending)));
        if name.is_empty() || !looks_like_document || !self.has_document(container, name).await.unwrap_or(false) {
            return Ok(());
        }
        let message = format!(
            "{container}/{name} is a document, not a folder; read it with doc(), or append a slash to select a folder \
             of that name"
        );
        Err(CoordinatorError::Query { code: "FODC0002".to_owned(), message, place: None, module: None, cause: None })
    }

    /// The name of the container that the URI of a collection means.
    pub(crate) fn container_of(&self, uri: Option<&str>) -> Result<String> {
        require_internal(uri.unwrap_or_default(), "FODC0002")?;
        let path = self.collection_path(uri);
        let name = path.split('/').next().unwrap_or_default();
        if name.is_empty() {
            let message =
                "no default collection is defined; specify a container: collection('orders'), or --container orders";
            return Err(fail("FODC0002", message));
        }
        Ok(name.to_owned())
    }

    /// Container and name of a document's URI. A URI without a slash is a name in the default container.
    fn split_uri(&self, uri: &str) -> Option<(String, String)> {
        self.split_path(&path_of(uri)?)
    }

    /// As [`Self::split_uri`], for a path whose escapes have been replaced already.
    fn split_path(&self, path: &str) -> Option<(String, String)> {
        match path.split_once('/') {
            Some((container, name)) => Some((container.to_owned(), name.to_owned())),
            None if !self.scope.default_container.is_empty() => {
                Some((self.scope.default_container.clone(), path.to_owned()))
            }
            None => None,
        }
    }
}
