//! Fetches documents for a query that runs on this node, and turns the query's updates into writes.
//!
//! All documents are read at the query's timestamp, and the writes of its transaction replace what is stored. Each
//! document is fetched once and has one tree, whichever function of the query asks for it, so that all updates of the
//! document change the same tree.

use crate::change::{DocumentKey, Write, Writes};
use crate::coordinator::Coordinator;
use crate::documents::index_values::with_postings;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::shard_key::with_placement;
use crate::error::CoordinatorError;
use crate::kept_trees::{KeptTree, KeptTrees};
use crate::limits::{FAN_OUT_MAX, FETCHED_BYTES_MAX, KEPT_TREE_BYTES_MIN};
use crate::memory_pool::MemoryReservation;
use crate::query::document_parts::LargeDocument;
use crate::query::filters::{Asking, Filters};
use crate::query::modules::StoredModules;
use crate::query::plan::ShardRestriction;
use crate::query::request::Summary;
use crate::query::results::cut_off;
use crate::query::trees::{tree, unreadable};
use crate::query::uris::{document_uri, is_absolute, path_of};
use crate::shards::transport::{ContentWanted, FragmentSummary, Read, ReadConsistency, Stored};
use crate::transactions::active::ActiveTransaction;
use crate::transactions::buffer::Reads;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::limits::UNCHANGED_BLOCKS_MIN;
use phoenixmldb_store::unchanged::reuse_blocks;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, namespace_of};
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, Metadata, ShardId, Timestamp};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json::JsonWriter;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::serialize::xml::document_to_xml;
use phoenixmldb_xdm::update::{PendingUpdates, Update};
use phoenixmldb_xdm::{Item, Node, NodeKind, ParseOptions, Sequence, Str, Tree, id_declarations};
use phoenixmldb_xquery::Resolver;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// The result of work on the cluster, beside [`Result`], which is the engine's.
type Fetched<T> = std::result::Result<T, CoordinatorError>;

/// What a query may read, and how.
pub(crate) struct ReadScope {
    /// The container that `collection()` stands for; empty for none.
    pub(crate) default_container: String,
    /// At a timestamp, strong or stale.
    pub(crate) read: Read,
    pub(crate) deadline: Instant,
    pub(crate) restriction: Option<ShardRestriction>,
    /// Collections leave out shards that are out of reach.
    pub(crate) allow_partial: bool,
    pub(crate) transaction: Option<Arc<ActiveTransaction>>,
    /// The writes of the transaction.
    pub(crate) writes: Arc<Writes>,
    pub(crate) is_updating: bool,
    /// What the query needs of documents; `None`: perhaps all.
    pub(crate) parts: Option<Arc<Parts>>,
    /// Which documents of its collections it needs.
    pub(crate) filters: Filters,
}

/// The document that a tree belongs to.
#[derive(Clone)]
struct Origin {
    key: DocumentKey,
    container: ContainerName,
    is_json: bool,
    /// The blocks of a long document, for an update that leaves most of them as they are.
    content: Option<Arc<EncodedDocument>>,
}

/// The trees that the query has got.
#[derive(Default)]
struct Trees {
    by_key: HashMap<DocumentKey, Node>,
    /// By the serial numbers of the trees.
    origins: HashMap<u64, Origin>,
    /// The highest of these numbers.
    last_serial: Option<u64>,
}

/// The shards that the query has asked.
#[derive(Default)]
struct AskedShards {
    collections: BTreeSet<ShardId>,
    documents: BTreeSet<ShardId>,
    /// Shards that were out of reach.
    missing: BTreeSet<ShardId>,
    /// What each shard has sent of a whole container.
    scans: Vec<(ShardId, FragmentSummary)>,
}

/// Resolves the URIs in a query to documents of the cluster. Its methods block the query's thread, which is not a
/// thread of the runtime.
pub(crate) struct ClusterResolver {
    coordinator: Coordinator,
    scope: ReadScope,
    runtime: Handle,
    /// Results of `collection()`, by the argument.
    collections: Mutex<HashMap<String, Sequence>>,
    /// Results of `uri-collection()`, by the argument.
    uris: Mutex<HashMap<String, Vec<Str>>>,
    /// Results of `doc()`, by the argument.
    documents: Mutex<HashMap<String, Node>>,
    trees: Mutex<Trees>,
    reads: Mutex<Reads>,
    failure: Mutex<Option<CoordinatorError>>,
    asked: Mutex<AskedShards>,
    /// Memory for the text of the fetched documents.
    memory: Mutex<MemoryReservation>,
}

impl ClusterResolver {
    /// Must be called on the runtime.
    pub(crate) fn new(coordinator: Coordinator, scope: ReadScope) -> Self {
        let memory = Mutex::new(coordinator.queries().reservation());
        Self {
            coordinator,
            scope,
            runtime: Handle::current(),
            collections: Mutex::default(),
            uris: Mutex::default(),
            documents: Mutex::default(),
            trees: Mutex::default(),
            reads: Mutex::default(),
            failure: Mutex::default(),
            asked: Mutex::default(),
            memory,
        }
    }

    /// Why a document could not be fetched. This error must reach the caller even if the query has caught it.
    pub(crate) fn failure(&self) -> Option<CoordinatorError> {
        self.failure.lock().clone()
    }

    /// Whether the query has got a document or a collection that it has asked for.
    pub(crate) fn has_fetched(&self) -> bool {
        !self.documents.lock().is_empty() || !self.collections.lock().is_empty()
    }

    /// Adds the shards that were asked to the summary.
    pub(crate) fn report_shards(&self, summary: &mut Summary) {
        let asked = self.asked.lock();
        summary.shards_queried = asked.collections.union(&asked.documents).count() as u32;
        summary.missing = asked.missing.iter().copied().collect();
        summary.shards.clone_from(&asked.scans);
        if summary.restricted_by.is_empty() && asked.collections.is_empty() && !asked.documents.is_empty() {
            summary.restricted_by = "document";
        }
    }

    /// Moves what the query has read to the reads of its transaction.
    pub(crate) fn report_reads(&self, reads: &mut Reads) {
        let mut own = self.reads.lock();
        reads.documents.append(&mut own.documents);
        reads.containers.append(&mut own.containers);
    }

    /// The query's own error for an error of the cluster, which is remembered as the query's failure unless the query
    /// is to blame.
    fn query_error(&self, error: CoordinatorError) -> Box<phoenixmldb_xdm::Error> {
        let shown = fail("FODC0002", error.to_string());
        // A wrong name is the query's mistake. But if the client has restricted the query by a key, the container has
        // to exist, or the key names no shard.
        let is_mistake = match &error {
            CoordinatorError::ContainerNotFound { .. } => self.scope.restriction.is_none(),
            error => matches!(error, CoordinatorError::Name(_)),
        };
        if !is_mistake {
            self.failure.lock().get_or_insert(error);
        }
        shown
    }

    async fn find_container(&self, name: &ContainerName) -> Fetched<MapContainer> {
        self.coordinator.find_container_in(self.scope.transaction.as_deref(), name).await
    }

    /// The only shard that the query reads of a container; `None`: all shards.
    async fn restricted_shard(&self, container: &ContainerName) -> Fetched<Option<ShardId>> {
        self.coordinator.restricted_shard(container, self.scope.restriction.as_ref()).await
    }

    /// Fetches one document, and asks only its shard. `None` also if the query is restricted to another shard.
    async fn fetch_document(&self, container: &str, name: &str) -> Fetched<Option<Node>> {
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        let name = self.coordinator.meant_name(&container, name, self.scope.deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let only = self.restricted_shard(&container.name).await?;
        let is_excluded = |shard| only.is_some_and(|only| only != shard);
        let key = document.key();
        if let Some(own) = self.scope.writes.get(&key) {
            let Change::Put(written) = &own.change else { return Ok(None) };
            let info = self.coordinator.uncommitted_info(document, written)?;
            if is_excluded(info.shard) {
                return Ok(None);
            }
            let mut written = written.clone();
            if written.metadata.is_none() {
                written.metadata = self.stored_metadata(document).await?;
            }
            let written = self.coordinator.whole(&info, written, self.scope.deadline).await?;
            return self.root(&container, &info.stored, written).map(Some);
        }
        // The shard of the name. If a shard key places the document, this shard has only the directory entry.
        let name_shard = self.coordinator.router().locate(&container.name, &name)?.id;
        if is_excluded(name_shard) && !container.is_keyed() {
            return Ok(None);
        }
        self.asked.lock().documents.insert(name_shard);
        self.reads.lock().documents.insert(key.clone(), container.name.clone());
        let known = self.trees.lock().by_key.get(&key).cloned();
        if known.is_some() {
            return Ok(known);
        }
        self.fetch_stored(document, is_excluded).await
    }

    /// The root of a stored document: of the tree that the node keeps, or of a new one. That of a large document has only the parts that
    /// the query needs, if they are known.
    async fn fetch_stored(
        &self,
        document: DocumentRef<'_>,
        is_excluded: impl Fn(ShardId) -> bool,
    ) -> Fetched<Option<Node>> {
        let (DocumentRef { container, name }, key) = (document, document.key());
        let ReadScope { read, deadline, .. } = self.scope;
        let kept = self.kept_trees().and_then(|trees| trees.get(container.id, name));
        let mut parts = self.scope.parts.as_ref().map(|needed| (**needed).clone());
        // Documents are in the order in which the query asks for them, and trees in the order in which they were made.
        let is_in_order = |kept: &KeptTree| Some(kept.tree.serial()) > self.trees.lock().last_serial;
        let mut usable = kept.clone().filter(|kept| kept.has(parts.as_ref()) && is_in_order(kept));
        let count = |bytes| self.count_text(bytes, &format!("{}/{name}", container.name));
        let (stored, root) = loop {
            let wanted = match (&usable, &parts) {
                (Some(_), _) => ContentWanted::Nothing,
                (None, Some(_)) => ContentWanted::Beginning,
                (None, None) => ContentWanted::Whole,
            };
            let answer = self.coordinator.read_document(document, read, wanted, deadline).await?;
            let Some((info, content)) = answer.document else { return Ok(None) };
            self.asked.lock().documents.insert(info.shard);
            if is_excluded(info.shard) {
                return Ok(None);
            }
            let text_bytes = info.stored.bytes;
            let Some(content) = content else {
                let Some(kept) = usable.take().filter(|kept| kept.version == info.stored.version) else { continue };
                count(if kept.parts.is_some() { text_bytes.min(kept.tree.bytes() as u64) } else { text_bytes })?;
                return Ok(Some(self.register(container, key, &kept.tree, None)));
            };
            let Some(mut needed) = parts.take().filter(|_| !content.is_whole()) else {
                count(text_bytes)?;
                let content = self.coordinator.whole(&info, content, deadline).await?;
                let root = self.root(container, &info.stored, content)?;
                break (info.stored, root);
            };
            // So that one tree serves all queries of an application, as long as it cannot become too large for this one.
            if let Some(known) =
                kept.as_ref().and_then(|kept| kept.parts.as_ref()).filter(|_| text_bytes <= FETCHED_BYTES_MAX)
            {
                needed = needed.with(known);
            }
            let large = LargeDocument { container: container.id, info: &info, beginning: &content };
            if let Some(tree) = Box::pin(self.coordinator.fetch_parts(large, &needed, &count, deadline)).await? {
                parts = Some(needed);
                break (info.stored, self.register(container, key, &tree, None));
            }
        };
        if let Some(trees) = self.kept_trees().filter(|_| stored.bytes >= KEPT_TREE_BYTES_MIN) {
            let (version, tree, parts) = (stored.version, root.tree.clone(), parts.map(Arc::new));
            trees.put(container.id, name, KeptTree { version, tree, parts });
        }
        Ok(Some(root))
    }

    /// Trees that earlier queries have made. They are of no use to an update, which needs the blocks too.
    fn kept_trees(&self) -> Option<&dyn KeptTrees> {
        self.coordinator.kept_trees().filter(|_| !self.scope.is_updating)
    }

    /// The metadata that a document keeps when the query's transaction has put it without metadata.
    async fn stored_metadata(&self, document: DocumentRef<'_>) -> Fetched<Option<Metadata>> {
        self.coordinator.stored_metadata(document, self.scope.read, self.scope.deadline).await
    }

    /// A container, the only shard that the query reads of it if there is one, and all that it reads.
    async fn shards_of(&self, name: &str) -> Fetched<(MapContainer, Option<ShardId>, Vec<ShardId>)> {
        let container = self.find_container(&ContainerName::parse(name)?).await?;
        let only = self.restricted_shard(&container.name).await?;
        let shards = match only {
            Some(shard) => vec![shard],
            None => self.coordinator.router().shards()?,
        };
        Ok((container, only, shards))
    }

    /// `None`: the query goes on without shards that are out of reach, which only a scan does.
    fn asking<'a>(&'a self, container: &'a MapContainer, shards: &'a [ShardId]) -> Option<Asking<'a>> {
        let ReadScope { read, deadline, allow_partial, .. } = self.scope;
        (!allow_partial).then_some(Asking { coordinator: &self.coordinator, container, shards, read, deadline })
    }

    fn is_written(&self, container: &MapContainer) -> bool {
        self.scope.writes.keys().any(|key| key.container == container.id)
    }

    /// The URIs of all documents of a container, in name order. `None`: the shards cannot tell them.
    async fn list_collection(&self, name: &str) -> Fetched<Option<Vec<Str>>> {
        let (container, _, shards) = self.shards_of(name).await?;
        let Some(asking) = self.asking(&container, &shards).filter(|_| !self.is_written(&container)) else {
            return Ok(None);
        };
        let named = asking.all().await?;
        let mut names: Vec<&DocumentName> = named.names.values().flatten().collect();
        names.sort_unstable();
        let uris: Vec<Str> =
            names.iter().map(|name| document_uri(container.name.as_str(), name.as_str()).into()).collect();
        self.count_text(uris.iter().map(|uri| uri.len() as u64).sum(), &format!("uri-collection({name:?})"))?;
        self.reads.lock().containers.insert(container.id);
        let mut asked = self.asked.lock();
        asked.collections.extend(shards);
        asked.scans.extend(named.summaries);
        Ok(Some(uris))
    }

    /// Fetches the documents of a container that the query needs, in name order.
    async fn fetch_collection(&self, name: &str) -> Fetched<Sequence> {
        let (container, only, shards) = self.shards_of(name).await?;
        let mut needed = match self.asking(&container, &shards) {
            Some(asking) => asking.needed(&self.scope.filters, self.is_written(&container)).await?,
            None => None,
        };
        for (shard, mut summary) in needed.iter_mut().flat_map(|needed| needed.summaries.drain(..)) {
            summary.found_by += "; matches sent to the coordinator";
            self.asked.lock().scans.push((shard, summary));
        }
        // What the transaction has put without metadata keeps that of the stored document.
        let keeps_metadata = |write: &Write| matches!(&write.change, Change::Put(put) if put.metadata.is_none());
        let written =
            self.scope.writes.iter().filter(|(key, write)| key.container == container.id && keeps_metadata(write));
        let written = &written.map(|(key, _)| key.name.clone()).collect();
        let (id, scanned, needed) = (container.id, &container, needed.as_ref());
        let scanned = futures::stream::iter(shards).map(|shard| async move {
            (shard, self.scan(shard, scanned, needed.and_then(|needed| needed.of(shard, written))).await)
        });
        let mut scanned = std::pin::pin!(scanned.buffer_unordered(FAN_OUT_MAX));
        let mut found = Vec::new();
        while let Some((shard, documents)) = scanned.next().await {
            match documents {
                Ok(documents) => {
                    found.extend(documents);
                    self.asked.lock().collections.insert(shard);
                }
                Err(error) if self.scope.allow_partial && error.lacks_quorum() => {
                    self.asked.lock().missing.insert(shard);
                }
                Err(error) => return Err(error),
            }
        }
        self.reads.lock().containers.insert(id);
        let mut found = self.replace_written(&container, only, found).await?;
        found.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        let mut items = Vec::with_capacity(found.len());
        for (stored, document) in found {
            items.push(Item::Node(self.root(&container, &stored, document)?));
        }
        Ok(Sequence::from(items))
    }

    /// Replaces stored documents of a container by what the query's transaction has written. `only` is the shard that
    /// the query is restricted to.
    async fn replace_written(
        &self,
        container: &MapContainer,
        only: Option<ShardId>,
        found: Vec<(Stored, EncodedDocument)>,
    ) -> Fetched<Vec<(Stored, EncodedDocument)>> {
        let written = self.scope.writes.iter().filter(|(key, _)| key.container == container.id);
        let written: HashMap<&DocumentName, &Write> = written.map(|(key, write)| (&key.name, write)).collect();
        // A written document hides the stored one, even if the written one is on a shard that the query does not read.
        let (hidden, mut found): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|(stored, _)| written.contains_key(&stored.name));
        let mut hidden_metadata: HashMap<DocumentName, Option<Metadata>> =
            hidden.into_iter().map(|(stored, document)| (stored.name, document.metadata)).collect();
        for (name, write) in written {
            let Change::Put(content) = &write.change else { continue };
            let document = DocumentRef { container, name };
            let info = self.coordinator.uncommitted_info(document, content)?;
            if only.is_some_and(|only| only != info.shard) {
                continue;
            }
            let mut content = self.coordinator.whole(&info, content.clone(), self.scope.deadline).await?;
            if content.metadata.is_none() {
                content.metadata = match hidden_metadata.remove(name) {
                    Some(metadata) => metadata,
                    // The stored document may be on a shard that the query does not read.
                    None if only.is_some() && container.is_keyed() => self.stored_metadata(document).await?,
                    None => None,
                };
            }
            found.push((info.stored, content));
        }
        Ok(found)
    }

    /// Fetches the documents of a container from one shard: all, or at least those with these `names`.
    async fn scan(
        &self,
        shard: ShardId,
        container: &MapContainer,
        names: Option<Vec<DocumentName>>,
    ) -> Fetched<Vec<(Stored, EncodedDocument)>> {
        let names = names.as_deref();
        if names.is_some_and(<[_]>::is_empty) {
            return Ok(Vec::new());
        }
        let (name, container) = (&container.name, container.id);
        let source = format!("collection({:?})", name.as_str());
        let ReadScope { read, deadline, .. } = self.scope;
        let transport = self.coordinator.transport();
        let (begun, found_by) = (Instant::now(), "full scan, sent to the coordinator".to_owned());
        let stream = self.coordinator.ask_reader(shard, deadline, read, |node, left| async move {
            transport
                .scan(&node, shard, container, names, read, left)
                .await
                .map(|stream| (node.name.to_string(), stream))
        });
        let (node, mut stream) = stream.await?;
        let mut summary = FragmentSummary { node, found_by, ..FragmentSummary::default() };
        let mut found = Vec::new();
        loop {
            match stream.try_next().await.map_err(|error| error.for_query(shard, "", None))? {
                Some(Some((stored, content))) => {
                    self.count_text(content.text_bytes, &source)?;
                    (summary.documents, summary.bytes) = (summary.documents + 1, summary.bytes + content.text_bytes);
                    let info = DocumentInfo { container: name.clone(), stored, shard };
                    let content = self.coordinator.whole(&info, content, deadline).await?;
                    found.push((info.stored, content));
                }
                Some(None) => {
                    summary.elapsed_us = u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX);
                    // The filters have told how they found these names.
                    self.asked.lock().scans.extend(names.is_none().then_some((shard, summary)));
                    return Ok(found);
                }
                // The stream ended without its end mark, so documents may be missing.
                None => return Err(cut_off(shard)),
            }
        }
    }

    /// Reserves memory for a document as soon as it arrives. Error: the query has fetched too much; `source` names what
    /// it fetched last.
    fn count_text(&self, text_bytes: u64, source: &str) -> Fetched<()> {
        let memory = self.memory.lock();
        let bytes = memory.bytes().saturating_add(text_bytes);
        if bytes <= FETCHED_BYTES_MAX {
            return memory.resize(bytes);
        }
        let what = format!("fetching {source} exceeds the limit of {FETCHED_BYTES_MAX} bytes per query");
        Err(CoordinatorError::QueryLimit { what })
    }

    /// The root of a document's tree. Makes the tree only the first time.
    fn root(&self, container: &MapContainer, stored: &Stored, content: EncodedDocument) -> Fetched<Node> {
        let key = DocumentKey { container: container.id, name: stored.name.clone() };
        if let Some(root) = self.trees.lock().by_key.get(&key) {
            return Ok(root.clone());
        }
        let tree = tree(container.name.as_str(), stored, &content).map_err(unreadable)?;
        let content =
            Some(content).filter(|content| self.scope.is_updating && content.blocks.len() >= UNCHANGED_BLOCKS_MIN);
        // What the transaction has written has no version, and says itself which of its blocks the shard has.
        let content = content.map(|content| match stored.version {
            Timestamp::ZERO => content,
            version => content.referring_to(version),
        });
        Ok(self.register(container, key, &tree, content))
    }

    /// Remembers which document a tree belongs to, and returns its root.
    fn register(
        &self,
        container: &MapContainer,
        key: DocumentKey,
        tree: &Arc<Tree>,
        content: Option<EncodedDocument>,
    ) -> Node {
        let (root, is_json) = (Node::root_of(tree), tree.facts().is_some_and(|facts| facts.is_json));
        let origin =
            Origin { key: key.clone(), container: container.name.clone(), is_json, content: content.map(Arc::new) };
        let mut trees = self.trees.lock();
        trees.last_serial = trees.last_serial.max(Some(tree.serial()));
        trees.origins.insert(tree.serial(), origin);
        trees.by_key.insert(key, root.clone());
        root
    }

    /// The document that a node belongs to; `None` for a node that the query has constructed.
    fn origin(&self, node: &Node) -> Option<Origin> {
        self.trees.lock().origins.get(&node.tree.serial()).cloned()
    }

    /// Container and name of the document that contains an item; empty for an item that the query has constructed.
    pub(crate) fn document_of(&self, item: &Item) -> String {
        let origin = item.as_node().and_then(|node| self.origin(node));
        origin.map(|Origin { key, container, .. }| format!("{container}/{}", key.name)).unwrap_or_default()
    }

    /// The writes that carry out the updates of a query. Updates of trees that the query has constructed change no
    /// document. Errors: those of applying the updates; FODC0006 if a tree is no longer a document, which is this
    /// engine's use of that code.
    pub(crate) fn changes(&self, updates: &PendingUpdates, inherit: bool) -> Result<Vec<(DocumentKey, Write)>> {
        if updates.is_empty() {
            return Ok(Vec::new());
        }
        let applied = updates.apply(inherit)?;
        let mut changes = Vec::new();
        for (before, after) in &applied.trees {
            let origin = self.trees.lock().origins.get(&before.serial()).cloned();
            let Some(Origin { key, container, is_json, content }) = origin else { continue };
            let name = format!("{container}/{}", key.name);
            let document = encode_node(&Node::root_of(after), Some(before), &name, is_json)?;
            let change = self.put(&container, &key, document, content.as_deref())?;
            changes.push((key, Write { container, change }));
        }
        let deleted = updates.primitives().iter().filter(|primitive| matches!(primitive.update, Update::Delete));
        for root in deleted.map(|primitive| &primitive.target).filter(|node| node.kind() == NodeKind::Document) {
            let Some(Origin { key, container, .. }) = self.origin(root) else { continue };
            changes.retain(|(changed, _)| *changed != key);
            changes.push((key, Write { container, change: Change::Delete }));
        }
        for stored in &applied.stored {
            let (key, container) = self.target(&stored.uri)?;
            // A part of a JSON document is XML.
            let is_json = stored.node.kind() == NodeKind::Document && stored.node.tree.is_json();
            let change = self.put(&container, &key, encode_node(&stored.node, None, &stored.uri, is_json)?, None)?;
            changes.retain(|(changed, _)| *changed != key);
            changes.push((key, Write { container, change }));
        }
        let allowed = self.coordinator.check_changes(changes.iter().map(|(key, write)| (key, write)));
        allowed.map_err(|error| self.query_error(error))?;
        Ok(changes)
    }

    /// The change that stores new content of a document, with its postings and its placement. Blocks of the content
    /// `before` are not written again.
    fn put(
        &self,
        container: &ContainerName,
        key: &DocumentKey,
        content: EncodedDocument,
        before: Option<&EncodedDocument>,
    ) -> Result<Change> {
        let placed = self.coordinator.router().container(container).and_then(|container| {
            let document = DocumentRef { container: &container, name: &key.name };
            let content = with_placement(document, with_postings(&container, content)?)?;
            // With another shard key the document may go to a shard that has none of its blocks.
            let hash = |content: &EncodedDocument| content.placement.map(|placement| placement.hash);
            match before.filter(|before| hash(before) == hash(&content)) {
                Some(before) if self.runtime.block_on(self.coordinator.may_refer_to_blocks(&content))? => {
                    let damaged =
                        |error| CoordinatorError::Internal { what: "comparing blocks", reason: format!("{error}") };
                    reuse_blocks(content, before).map_err(damaged)
                }
                Some(_) | None => Ok(content),
            }
        });
        placed.map(Change::Put).map_err(|error| self.query_error(error))
    }

    /// The document that `fn:put` stores under a URI.
    fn target(&self, uri: &str) -> Result<(DocumentKey, ContainerName)> {
        let invalid =
            |error: &dyn std::fmt::Display| fail("FOUP0002", format!("cannot store a document at {uri}: {error}"));
        let place = self.runtime.block_on(self.place(uri)).map_err(|error| invalid(&error))?;
        let (container, name) = place.ok_or_else(|| invalid(&"the URI is not of the form container/name"))?;
        let container = ContainerName::parse(&container).map_err(|error| invalid(&error))?;
        let found = self.runtime.block_on(async {
            let coordinator = self.coordinator.needing(Permissions::of(&[Permission::Put]));
            let known = coordinator.find_container_in(self.scope.transaction.as_deref(), &container).await?;
            let name = self.coordinator.meant_name(&known, &name, self.scope.deadline).await?;
            Ok::<_, CoordinatorError>(DocumentKey { container: known.id, name })
        });
        match found {
            Err(error @ CoordinatorError::Denied(_)) => Err(self.query_error(error)),
            found => Ok((found.map_err(|error| invalid(&error))?, container)),
        }
    }

    /// Container and name of the document that a query means by a URI.
    ///
    /// What a stored module calls `orders/o1.xml` arrives resolved against the URI of the module, and so in the container
    /// of modules. Unless there is such a document, it means the same as in a query without modules.
    async fn place(&self, uri: &str) -> Fetched<Option<(String, String)>> {
        let Some((container, name)) = self.split_uri(uri) else { return Ok(None) };
        let may_be_relative = is_absolute(uri) && container == MODULES_CONTAINER && namespace_of(&name).is_none();
        if may_be_relative && self.fetch_document(&container, &name).await?.is_none() {
            return Ok(self.split_uri(&name));
        }
        Ok(Some((container, name)))
    }

    /// The name of the container that the URI of a collection means.
    fn container_of(&self, uri: Option<&str>) -> Result<String> {
        let path = path_of(uri.unwrap_or(&self.scope.default_container)).unwrap_or_default();
        let name = path.trim_end_matches('/');
        // From a stored module, as in `place`. No container has a slash in its name.
        let name = name.strip_prefix(MODULES_CONTAINER).and_then(|name| name.strip_prefix('/')).unwrap_or(name);
        if name.is_empty() {
            let message =
                "no default collection is defined; specify a container: collection('orders'), or --container orders";
            return Err(fail("FODC0002", message));
        }
        Ok(name.to_owned())
    }

    /// Container and name of a document's URI. A URI without a slash is a name in the default container.
    fn split_uri(&self, uri: &str) -> Option<(String, String)> {
        let path = path_of(uri)?;
        match path.split_once('/') {
            Some((container, name)) => Some((container.to_owned(), name.to_owned())),
            None if !self.scope.default_container.is_empty() => {
                Some((self.scope.default_container.clone(), path.into_owned()))
            }
            None => None,
        }
    }
}

/// Encodes a node as a document of its own, as a put of its text would. A JSON document must still be JSON after the
/// update. What was declared to be an ID in the tree before the update still is: by the DOCTYPE of the document, or, if
/// there is none because a release that did not keep it has stored the document, by one that is made for this.
fn encode_node(node: &Node, before: Option<&Tree>, uri: &str, is_json: bool) -> Result<EncodedDocument> {
    if is_json {
        let document = EncodedDocument::from_json_tree(node);
        return document
            .map_err(|error| fail("FODC0006", format!("the update would leave {uri} as invalid JSON: {error}")));
    }
    let encoded = if node.tree.doctype().is_some() {
        EncodedDocument::from_xml(document_to_xml(node).as_bytes(), &ParseOptions::default())
    } else {
        let whole = Sequence::from(vec![Item::Node(node.clone())]);
        let text = phoenixmldb_xdm::serialize::sequence(&whole, &Parameters::default())?;
        let trees: Vec<&Tree> = before.into_iter().chain([&*node.tree]).collect();
        EncodedDocument::from_xml_declared(&text, &id_declarations(&trees))
    };
    encoded.map_err(|error| {
        fail("FODC0006", format!("the update would leave {uri} as an invalid document: {}", error.message))
    })
}

impl Resolver for ClusterResolver {
    fn document(&self, uri: &str) -> Result<Node> {
        if let Some(known) = self.documents.lock().get(uri) {
            return Ok(known.clone());
        }
        let place = self.runtime.block_on(self.place(uri)).map_err(|error| self.query_error(error))?;
        let Some((container, name)) = place else {
            let message = format!(
                "{uri:?} is not of the form container/name, and only stored documents can be read; to follow a \
                 link in a document, use doc(resolve-uri(@href, base-uri(.)))"
            );
            return Err(fail("FODC0002", message));
        };
        let found = self.runtime.block_on(self.fetch_document(&container, &name));
        let Some(node) = found.map_err(|error| self.query_error(error))? else {
            let restriction =
                self.scope.restriction.as_ref().map_or_else(String::new, |ShardRestriction { key, .. }| {
                    format!(" in the shard of key {key}, to which the query is restricted")
                });
            return Err(fail("FODC0002", format!("document {container}/{name} does not exist{restriction}")));
        };
        self.documents.lock().insert(uri.to_owned(), node.clone());
        Ok(node)
    }

    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        let name = &self.container_of(uri)?;
        if let Some(known) = self.collections.lock().get(name) {
            return Ok(known.clone());
        }
        let found = self.runtime.block_on(self.fetch_collection(name)).map_err(|error| self.query_error(error))?;
        self.collections.lock().insert(name.to_owned(), found.clone());
        Ok(found)
    }

    fn uri_collection(&self, uri: Option<&str>) -> Result<Vec<Str>> {
        let name = self.container_of(uri)?;
        if let Some(known) = self.uris.lock().get(&name) {
            return Ok(known.clone());
        }
        if let Some(uris) =
            self.runtime.block_on(self.list_collection(&name)).map_err(|error| self.query_error(error))?
        {
            self.uris.lock().insert(name, uris.clone());
            return Ok(uris);
        }
        // A query with this function has no filters.
        let documents = self.collection(uri)?;
        Ok(documents.iter().filter_map(|document| document.as_node()?.tree.document_uri().cloned()).collect())
    }

    /// The text of a document, as it was put. `json-doc()` makes maps and arrays of the text of a JSON document.
    fn text(&self, uri: &str, _: Option<&str>) -> Result<String> {
        let wrong = |error: &dyn std::fmt::Display| fail("FOUT1170", error.to_string());
        let node = self.document(uri).map_err(|error| wrong(&error.message))?;
        if !self.origin(&node).is_some_and(|origin| origin.is_json) {
            return Ok(document_to_xml(&node));
        }
        let mut writer = JsonWriter::default();
        node.send(&mut writer).and_then(|()| writer.into_text()).map_err(|error| wrong(&error))
    }

    fn module(&self, namespace: &str, hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        let (consistency, at) = match self.scope.read {
            Read::Newest => (ReadConsistency::Auto, None),
            Read::At(at) => (ReadConsistency::Strong, Some(at.0)),
            Read::Stale => (ReadConsistency::Stale, None),
            Read::StaleAt(at) => (ReadConsistency::Stale, Some(at.0)),
        };
        let (coordinator, runtime, deadline) = (self.coordinator.clone(), self.runtime.clone(), self.scope.deadline);
        StoredModules { coordinator, consistency, at, deadline, runtime, was_asked: false.into() }
            .module(namespace, hints)
    }

    fn uri_of_name(&self, name: &str) -> Option<String> {
        Some(name.to_owned())
    }

    /// The shards take such a name as it is, too.
    fn is_collection_name(&self, text: &str) -> bool {
        ContainerName::parse(text).is_ok()
    }

    fn accepts_put(&self, uri: &str) -> Result<()> {
        self.target(uri).map(drop)
    }
}
