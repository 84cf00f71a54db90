//! Resolves the URIs in a query to documents of the cluster. Its methods block the query's thread, or end an attempt on a
//! thread of the runtime.

use crate::compile::modules::StoredModules;
use crate::compile::stylesheet_cache::CompiledStylesheet;
use crate::coordinator::QueryCoordinator;
use crate::explain::statistics::QueryStatistics;
use crate::fragments::operators::ClusterShards;
use crate::request::QueryRequest;
use crate::resolver::application_files::ApplicationFiles;
use crate::resolver::binary::BinaryContent;
use crate::resolver::held_documents::Origin;
use crate::resolver::history::timestamp_of;
use crate::resolver::reader::{ClusterReader, Fetched, ReadScope};
use crate::resolver::scout::Scout;
use crate::resolver::stylesheets::Stylesheets;
use parking_lot::Mutex;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::transport::{Output, Read, ReadConsistency};
use phoenixmldb_protocol::uris::{document_uri, require_internal};
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_schema::QuerySchemas;
use phoenixmldb_types::{ContainerName, MediaType, content_type};
use phoenixmldb_xdm::error::{Cause, Result, fail};
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::json::JsonWriter;
use phoenixmldb_xdm::serialize::xml::document_to_xml;
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{Atomic, Item, Node, Sequence, Str, Tree};
use phoenixmldb_xquery::approval::{Role, UNAPPROVED_CODE};
use phoenixmldb_xquery::context::{NodeSource, StaticContext};
use phoenixmldb_xquery::distribute::documents_variable;
use phoenixmldb_xquery::shards::{ShardRequest, Shards};
use phoenixmldb_xquery::web::{Invocation, Request, SessionEdit};
use phoenixmldb_xquery::{DynamicContext, Resolver};
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, Weak};

pub(crate) struct ClusterResolver {
    pub(crate) shards: ClusterShards,
    /// Whole collections, by path. Only calls that the planner cannot see ask for them.
    collections: Mutex<HashMap<String, Sequence>>,
    /// Results of `uri-collection()`, by path.
    uris: Mutex<HashMap<String, Vec<Str>>>,
    /// Results of `doc()`, by the argument.
    documents: Mutex<HashMap<String, Weak<Tree>>>,
    /// The result of `dbxml:containers()`, which has to be stable.
    containers: Mutex<Option<Vec<Str>>>,
    stylesheets: Stylesheets,
    /// The schemas of `dbxml:validate()`.
    schemas: QuerySchemas,
    /// Set if the query runs as an HTTP endpoint.
    invocation: Option<Arc<Invocation>>,
    files: Option<ApplicationFiles>,
    role: Option<Role>,
    /// The size and the media type of the last result of `dbxml:binary-doc()`.
    last_binary: Mutex<Option<(usize, String)>>,
    scout: Option<Scout>,
}

/// The request for all documents of a collection. Operators are numbered from 1.
fn whole_collection(uri: Option<&str>) -> ShardRequest {
    ShardRequest {
        operator: 0,
        collection: uri.map(str::to_owned),
        fragment: None,
        variables: Vec::new(),
        key_joins: Vec::new(),
    }
}

/// Container and name of the document that contains an item; empty for an item that the query has constructed.
pub(crate) fn document_of(item: &Item) -> String {
    let origin = item.as_node().and_then(|node| Origin::of(&node.tree));
    origin.map(|Origin { key, container, .. }| format!("{container}/{}", key.name)).unwrap_or_default()
}

impl ClusterResolver {
    /// Must be called on the runtime.
    pub(crate) fn new(coordinator: QueryCoordinator, scope: ReadScope) -> Self {
        let shards = ClusterShards::new(ClusterReader::new(coordinator, scope));
        Self {
            shards,
            collections: Mutex::default(),
            uris: Mutex::default(),
            documents: Mutex::default(),
            containers: Mutex::default(),
            stylesheets: Stylesheets::default(),
            schemas: QuerySchemas::default(),
            invocation: None,
            files: None,
            role: None,
            last_binary: Mutex::default(),
            scout: None,
        }
    }

    pub(crate) fn for_endpoint(self, request: &QueryRequest) -> Self {
        let invocation = request.invocation.clone();
        let files = invocation.as_ref().and_then(|invocation| invocation.code.files.clone()).map(ApplicationFiles::new);
        let role = self.reader().coordinator.lent_role(request);
        Self { invocation, files, role, ..self }
    }

    /// A resolver that knows nothing of an interrupted evaluation. `statistics` are those from before it.
    pub(crate) fn restarted(&self, request: &QueryRequest, statistics: QueryStatistics) -> Self {
        let old = self.reader();
        let new = Self::new(old.coordinator.clone(), old.scope.clone()).for_endpoint(request);
        new.shards.take_answers_of(&self.shards);
        *new.reader().statistics.lock() = statistics;
        old.report_reads(&mut new.reader().reads.lock());
        new
    }

    fn files_for(&self, uri: &str) -> Option<&ApplicationFiles> {
        self.files.as_ref().filter(|_| uri.starts_with("file:"))
    }

    /// Starts with the documents that the query has already read.
    pub(crate) fn scouting_for(self, query: &Self, scout: Scout) -> Self {
        query.reader().held.pinned().iter().for_each(|root| scout.remember(root));
        Self { documents: Mutex::new(query.documents.lock().clone()), scout: Some(scout), ..self }
    }

    /// What a result says about the source of an item: its document, or the media type of the bytes of an endpoint.
    pub(crate) fn source_of(&self, item: &Item) -> String {
        match item {
            Item::Atomic(Atomic::Base64Binary(bytes)) if self.invocation.is_some() => {
                let last = self.last_binary.lock().clone();
                last.filter(|(size, _)| *size == bytes.len()).map(|(_, media_type)| media_type).unwrap_or_default()
            }
            Item::Atomic(_) | Item::Node(_) | Item::Function(_) => document_of(item),
        }
    }

    pub(crate) const fn reader(&self) -> &ClusterReader {
        &self.shards.reader
    }

    /// `None` unless the URI is that of a binary document.
    fn binary_at(&self, uri: &str) -> Result<Option<BinaryContent>> {
        let has_tree = self.documents.lock().get(uri).is_some_and(|tree| tree.strong_count() > 0);
        if has_tree { Ok(None) } else { self.reader().binary_at(uri) }
    }

    /// The URIs of all documents of a collection, in name order. The shards read documents only to check a shard key.
    /// `None`: they do not know all of them.
    async fn list_collection(&self, container: &str, uri: Option<&str>) -> Fetched<Option<Vec<Str>>> {
        let reader = self.reader();
        let Some(target) = reader.pushed_target(container, &whole_collection(uri)).await? else { return Ok(None) };
        let mut request = reader.fragment_request(&target, Output::Keys, None);
        if target.request.fragment.is_none() {
            request.query = format!("${} ! 1", documents_variable());
        }
        let tuples = reader.ranked_tuples(&target, request).await?;
        Ok(Some(tuples.iter().map(|tuple| document_uri(container, &tuple.document).into()).collect()))
    }
}

impl Resolver for ClusterResolver {
    fn document(&self, uri: &str) -> Result<Node> {
        if let Some(files) = self.files_for(uri) {
            return files.document(self.reader(), uri);
        }
        if let Some(known) = self.documents.lock().get(uri).and_then(Weak::upgrade) {
            return Ok(Node::root_of(&known));
        }
        require_internal(uri, "FODC0002")?;
        let reader = self.reader();
        let place = reader.runtime.block_on(reader.place(uri)).map_err(|error| reader.query_error(error))?;
        let Some((container, name)) = place else {
            let message = format!(
                "{uri:?} is not of the form container/name, and only stored documents can be read; to follow a \
                 link in a document, use doc(resolve-uri(@href, base-uri(.)))"
            );
            return Err(fail("FODC0002", message));
        };
        if let Some(stand_in) =
            self.scout.as_ref().and_then(|scout| reader.runtime.block_on(scout.skip(reader, &container, &name)))
        {
            return Ok(stand_in);
        }
        let found = reader.runtime.block_on(reader.fetch_document(&container, &name));
        let Some(node) = found.map_err(|error| reader.query_error(error))? else {
            let map = reader.coordinator.router().map().ok();
            let known = map.as_ref().and_then(|map| map.containers.iter().find(|it| it.name.as_str() == container));
            let restriction = known
                .and_then(|known| reader.key_in(known))
                .map_or_else(String::new, |key| format!(" with the shard key {key}, to which the query is restricted"));
            let address = format!("{container}/{name}");
            let error = fail("FODC0002", format!("document {address} does not exist{restriction}"));
            return Err(error.because(Cause::MissingDocument(address.into())));
        };
        self.scout.iter().for_each(|scout| scout.remember(&node));
        reader.held.pin(&node);
        reader.has_fetched.store(true, Ordering::Relaxed);
        self.documents.lock().insert(uri.to_owned(), Arc::downgrade(&node.tree));
        Ok(node)
    }

    fn document_at(&self, uri: &str, at: &Atomic) -> Result<Node> {
        require_internal(uri, "FODC0002")?;
        self.reader().document_at(uri, timestamp_of(at)?)
    }

    fn note_missing_version(&self) {
        self.reader().coordinator.keep_snapshot();
    }

    fn is_stored(&self, document: &Node) -> bool {
        Origin::of(&document.tree).is_some()
    }

    fn record_source(&self, source: NodeSource<'_>, context: &StaticContext) {
        self.reader().record_source(source, context);
    }

    fn shards(&self) -> Option<&dyn Shards> {
        Some(&self.shards)
    }

    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        require_internal(uri.unwrap_or_default(), "FODC0002")?;
        let name = self.reader().collection_path(uri);
        if let Some(known) = self.collections.lock().get(&name) {
            return Ok(known.clone());
        }
        let mut stream = self.shards.select(&whole_collection(uri))?;
        let roots = std::iter::from_fn(|| stream.next().transpose()).map(|root| root.map(Item::Node));
        let found = Sequence::from(roots.collect::<Result<Vec<_>>>()?);
        self.collections.lock().insert(name, found.clone());
        Ok(found)
    }

    fn uri_collection(&self, uri: Option<&str>) -> Result<Vec<Str>> {
        let reader = self.reader();
        let container = reader.container_of(uri)?;
        let name = reader.collection_path(uri);
        if let Some(known) = self.uris.lock().get(&name) {
            return Ok(known.clone());
        }
        let uris = match reader
            .runtime
            .block_on(self.list_collection(&container, uri))
            .map_err(|error| reader.query_error(error))?
        {
            Some(uris) => uris,
            None => {
                let mut stream = self.shards.select(&whole_collection(uri))?;
                let uri_of = |root: Node| root.tree.document_uri().cloned().unwrap_or_default();
                std::iter::from_fn(|| stream.next().transpose()).map(|root| root.map(uri_of)).collect::<Result<_>>()?
            }
        };
        let folder = reader.folder_of(uri).map_err(|error| reader.query_error(error))?;
        let uris = reader.with_binary_uris(&container, &folder, uris)?;
        reader.has_fetched.store(true, Ordering::Relaxed);
        self.uris.lock().insert(name, uris.clone());
        Ok(uris)
    }

    fn is_database(&self) -> bool {
        true
    }

    /// The text of a document, as it was put. `json-doc()` makes maps and arrays of the text of a JSON document.
    fn text(&self, uri: &str, encoding: Option<&str>) -> Result<String> {
        if let Some(files) = self.files_for(uri) {
            return decode_text(&files.bytes(self.reader(), uri, "FOUT1170")?, encoding);
        }
        let wrong = |error: &dyn std::fmt::Display| fail("FOUT1170", error.to_string());
        if let Some(binary) = self.binary_at(uri).map_err(|error| wrong(&error.message))? {
            // The encoding that is known for a resource takes precedence over the argument (F&O 3.1, 14.6.5).
            return decode_text(&binary.bytes, binary.media_type.as_ref().and_then(MediaType::charset).or(encoding));
        }
        let node = self.document(uri).map_err(|error| wrong(&error.message))?;
        if !node.tree.facts().is_some_and(|facts| facts.is_json) {
            return Ok(document_to_xml(&node));
        }
        let mut writer = JsonWriter::default();
        node.send(&mut writer).and_then(|()| writer.into_text()).map_err(|error| wrong(&error))
    }

    /// For an XML or JSON document: its text in UTF-8.
    fn binary(&self, uri: &str) -> Result<Vec<u8>> {
        if let Some(files) = self.files_for(uri) {
            return files.bytes(self.reader(), uri, "FODC0002");
        }
        let (bytes, media_type) = match self.binary_at(uri)? {
            Some(binary) => (binary.bytes, binary.media_type.map(|media_type| media_type.to_string())),
            None => {
                // Held, so that `text` does not fetch it again.
                let node = self.document(uri)?;
                let text = self.text(uri, None).map_err(|error| fail("FODC0002", error.message))?;
                let served = node.tree.facts().map(|facts| {
                    let stored = facts.metadata.iter().find(|(key, _)| key.as_str() == content_type::KEY);
                    content_type::served(&facts.name, facts.is_json, stored.map(|(_, value)| value.as_str()))
                });
                (text.into_bytes(), served)
            }
        };
        *self.last_binary.lock() = media_type.map(|media_type| (bytes.len(), media_type));
        Ok(bytes)
    }

    fn revision(&self, uri: &str) -> Option<String> {
        if let Some(files) = self.files_for(uri) {
            return files.revision(uri);
        }
        self.stylesheets.revision(self.reader(), uri)
    }

    fn cached_stylesheet(&self, key: &str) -> Option<CompiledStylesheet> {
        self.stylesheets.get(self.reader(), key).or_else(|| {
            inline::interrupt();
            None
        })
    }

    fn cache_stylesheet(&self, key: &str, stylesheet: CompiledStylesheet, size_bytes: usize) {
        // A scout may have compiled stand-ins.
        if self.scout.is_none() {
            self.stylesheets.put(self.reader(), key, stylesheet, size_bytes);
        }
    }

    fn validate(&self, node: &Node, schema: &Item, ignored: &[Str], context: &DynamicContext) -> Result<Sequence> {
        // Validators are cached for all queries too.
        if self.scout.is_some() {
            return Ok(Sequence::Empty);
        }
        inline::interrupt();
        self.schemas.validate(self.reader().coordinator.validators(), node, schema, ignored, context)
    }

    fn request(&self) -> Option<&Request> {
        self.invocation.as_ref().map(|invocation| &invocation.request)
    }

    fn application_files(&self) -> Option<&BTreeMap<String, String>> {
        self.files.as_ref().map(|files| &*files.documents)
    }

    fn edit_session(&self, edit: SessionEdit) {
        if let Some(invocation) = self.invocation.as_ref().filter(|_| self.scout.is_none()) {
            invocation.session_change.lock().unwrap_or_else(PoisonError::into_inner).record(edit);
        }
    }

    fn shows_authors(&self, container: &str) -> bool {
        self.reader().coordinator.caller().sees_authors(container)
    }

    fn user(&self) -> Option<&str> {
        self.reader().coordinator.user()
    }

    fn role(&self) -> Option<&Role> {
        self.role.as_ref()
    }

    fn held_role(&self, name: &str) -> Result<Role> {
        // Whoever stores an endpoint could otherwise approve anything in the name of its callers.
        if self.invocation.is_some() {
            return Err(fail(UNAPPROVED_CODE, "an endpoint cannot approve code; call dbxml:approve() in a query"));
        }
        self.reader().held_role(name)
    }

    fn module(&self, namespace: &str, hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        inline::interrupt();
        if let Some(role) = &self.role {
            let code = self.invocation.as_ref().map(|invocation| &*invocation.code);
            return Ok(vec![self.reader().approved_module(role, code, namespace)?]);
        }
        let (consistency, at) = match self.reader().scope.read {
            Read::Newest => (ReadConsistency::Strong, None),
            Read::At(at) | Read::Snapshot(at) => (ReadConsistency::Strong, Some(at.0)),
            Read::Stale => (ReadConsistency::Stale, None),
            Read::StaleAt(at) => (ReadConsistency::Stale, Some(at.0)),
        };
        let ClusterReader { coordinator, runtime, scope, .. } = self.reader();
        let (coordinator, runtime) = (coordinator.clone(), runtime.clone());
        let deadline = scope.deadline;
        let (versions, failure) = Default::default();
        let modules =
            StoredModules { coordinator, consistency, at, deadline, runtime, versions, failure, endpoint_code: None };
        let found = modules.module(namespace, hints);
        modules.failure.into_inner().map_or(found, |error| Err(self.reader().query_error(error)))
    }

    fn new_uuid(&self) -> Result<String> {
        Ok(uuid::Uuid::new_v4().to_string())
    }

    fn uri_of_name(&self, name: &str) -> Option<String> {
        Some(name.to_owned())
    }

    /// The shards take such a name as it is, too.
    fn is_collection_name(&self, text: &str) -> bool {
        ContainerName::parse(text).is_ok()
    }

    fn containers(&self) -> Result<Vec<Str>> {
        let reader = self.reader();
        let mut known = self.containers.lock();
        if let Some(names) = &*known {
            return Ok(names.clone());
        }
        // A container may just have been created through another node.
        if !reader.scope.read.is_stale() {
            // Like the list of containers in the API, this one remains available without a control leader.
            drop(reader.runtime.block_on(reader.coordinator.control().refresh()));
        }
        let map = reader.coordinator.needing(Permissions::of(&[])).visible_map();
        let map = map.map_err(|error| reader.query_error(error))?;
        let shown = map.containers.iter().filter(|container| {
            map.atomic_restore(&container.name).is_none()
                && phoenixmldb_coordinator::restores::check_snapshot(container, reader.scope.read).is_ok()
        });
        let mut names: Vec<Str> = shown.map(|container| Str::from(container.name.as_str())).collect();
        names.sort();
        *known = Some(names.clone());
        Ok(names)
    }

    fn accepts_put(&self, uri: &str) -> Result<()> {
        self.reader().address(uri, Permission::Put).map(drop)
    }

    fn accepts_updates(&self, updates: &PendingUpdates) -> Result<()> {
        self.reader().check_growing_update(updates)
    }
}
