//! Turns the pending updates of a query into writes of its transaction.
//!
//! ```text
//!  conditions ─► updates of nodes and metadata ─► deletions ─► puts and copies, which read what the second step leaves
//! ```

use crate::resolver::held_documents::Origin;
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::updates::addresses::Address;
use crate::updates::documents::{DocumentUpdates, MetadataChange, Source};
use phoenixmldb_coordinator::change::{DocumentKey, Write};
use phoenixmldb_coordinator::documents::blocks::may_refer_to_blocks;
use phoenixmldb_coordinator::documents::request::DocumentRef;
use phoenixmldb_coordinator::documents::shard_key::with_placement;
use phoenixmldb_coordinator::documents::validation::add_warnings;
use phoenixmldb_coordinator::transactions::work::check_version;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::indexer::with_postings;
use phoenixmldb_protocol::transport::ContentWanted;
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::unchanged::reuse_blocks;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{MediaType, Metadata, Timestamp, content_type};
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::json::to_json;
use phoenixmldb_xdm::json_keys::{DuplicateKey, added_duplicate, added_to_copy};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::serialize::xml::document_to_xml;
use phoenixmldb_xdm::update::{PendingUpdates, Stored, Update};
use phoenixmldb_xdm::{Item, Node, NodeKind, ParseOptions, Sequence, Tree, id_declarations};
use std::collections::{BTreeMap, BTreeSet};

/// A document whose nodes the query has updated.
struct Edited<'a> {
    content: EncodedDocument,
    /// The blocks of its stored version, if they are worth reusing.
    before: Option<&'a EncodedDocument>,
}

/// Collects the changes of one query.
struct ChangeSet<'a> {
    reader: &'a ClusterReader,
    updates: &'a DocumentUpdates<'a>,
    edited: BTreeMap<Address, Edited<'a>>,
    deleted: BTreeSet<Address>,
    changes: BTreeMap<Address, Change>,
    /// The size of `changes`, so that a query fails before it has fetched more than its transaction can hold.
    bytes: u64,
}

fn has_json_extension(address: &Address) -> bool {
    address.key.name.as_str().rsplit_once('.').is_some_and(|(_, end)| end.eq_ignore_ascii_case("json"))
}

impl ChangeSet<'_> {
    fn fetched<T>(&self, result: Fetched<T>) -> Result<T> {
        result.map_err(|error| self.reader.query_error(error))
    }

    fn validated(&self, address: &Address, content: EncodedDocument) -> Result<EncodedDocument> {
        let ClusterReader { coordinator, runtime, scope, warnings, .. } = self.reader;
        let container = &self.fetched(self.reader.container_at(address))?;
        let validation = self.fetched(runtime.block_on(coordinator.validation(container, scope.deadline)))?;
        let document = DocumentRef { container, name: &address.key.name };
        let admitted = self.fetched(runtime.block_on(validation.check(document, content, None)))?;
        add_warnings(&mut warnings.lock(), admitted.warnings);
        Ok(admitted.encoded)
    }

    fn check_conditions(&self) -> Fetched<()> {
        let reader = self.reader;
        for (address, expected) in &self.updates.required_versions {
            let actual = reader.existing(address, ContentWanted::Nothing)?.map(|(info, _)| info.stored.version.0);
            let container = reader.container_at(address)?;
            check_version(DocumentRef { container: &container, name: &address.key.name }, *expected, actual)?;
        }
        Ok(())
    }

    fn add_deletions(&mut self) -> Fetched<()> {
        let mut later = self.updates.deleted.keys().skip(1).peekable();
        for (address, if_exists) in &self.updates.deleted {
            self.reader.look_ahead(&mut later);
            if self.reader.visible(address, ContentWanted::Nothing)?.is_some() {
                self.deleted.insert(address.clone());
            } else if !*if_exists {
                return Err(address.not_found());
            }
        }
        for address in &self.deleted {
            // After a rename, a put under the new name would be a second change of the same document.
            self.reader.container_at(address)?;
            self.changes.insert(address.clone(), Change::Delete);
        }
        Ok(())
    }

    fn add(&mut self, address: &Address, change: Change) -> Result<()> {
        if let Change::Put(content) = &change {
            let bytes = content.encoded_bytes() as u64;
            let max = self.reader.coordinator.transaction_bytes_max();
            self.bytes += bytes;
            if self.bytes > max {
                return self.fetched(Err(CoordinatorError::TransactionTooLarge { bytes: self.bytes, max }));
            }
            self.fetched(phoenixmldb_memory::check().map_err(CoordinatorError::from))?;
        }
        self.changes.insert(address.clone(), change);
        Ok(())
    }

    /// Adds the documents that are put or copied. A change of metadata at such a name applies to the new document.
    fn add_stored(&mut self) -> Result<()> {
        let updates = self.updates;
        for (address, source) in &updates.stored {
            let mut content = match source {
                Source::Node(stored) => self.of_node(address, stored)?,
                Source::Json(text) => Self::of_json(address, text)?,
                Source::Binary { bytes, media_type } => Self::of_bytes(address, bytes, *media_type)?,
                Source::Document { address: source, overwrite } => {
                    if !*overwrite {
                        self.fetched(self.check_vacant(address))?;
                    }
                    let content = self.fetched(self.copy_of(source))?;
                    let mut metadata = self.carried_metadata(source, content.metadata.clone().unwrap_or_default())?;
                    if content.media_type.is_none() {
                        metadata = content_type::carried(metadata, source.key.name.as_str(), address.key.name.as_str());
                    }
                    EncodedDocument { metadata: Some(metadata), ..content }
                }
            };
            // Without metadata of its own, the document would keep that of the one that was deleted or moved away.
            if updates.deleted.contains_key(address) {
                content.metadata.get_or_insert_with(Metadata::default);
            }
            if let Some(change) = updates.metadata.get(address) {
                let before = match content.metadata.take() {
                    None if change.replacement.is_none() => self.metadata_at(address)?,
                    given => given.unwrap_or_default(),
                };
                content.metadata = Some(change.apply(self.reader, before)?);
            }
            let change = self.reader.put(address, self.validated(address, content)?, None)?;
            self.add(address, change)?;
        }
        Ok(())
    }

    /// Adds the documents that stay where they are, with new content or new metadata.
    fn add_updated(&mut self) -> Result<()> {
        let updates = self.updates;
        for (address, Edited { mut content, before }) in std::mem::take(&mut self.edited) {
            if self.changes.contains_key(&address) {
                continue;
            }
            if let Some(change) = updates.metadata.get(&address) {
                content.metadata = Some(change.apply(self.reader, self.metadata_at(&address)?)?);
            }
            let change = self.reader.put(&address, self.validated(&address, content)?, before)?;
            self.add(&address, change)?;
        }
        for (address, change) in &updates.metadata {
            if !self.changes.contains_key(address) {
                let content = self.with_changed_metadata(address, change)?;
                self.add(address, Change::Put(content))?;
            }
        }
        Ok(())
    }

    fn check_vacant(&self, address: &Address) -> Fetched<()> {
        if self.deleted.contains(address) || self.reader.existing(address, ContentWanted::Nothing)?.is_none() {
            return Ok(());
        }
        let container = address.container.to_string();
        Err(CoordinatorError::DocumentExists { container, document: address.key.name.to_string() })
    }

    /// The metadata at a name before the query; empty if there is no document.
    fn metadata_at(&self, address: &Address) -> Result<Metadata> {
        let found = self.fetched(self.reader.existing(address, ContentWanted::Beginning))?;
        Ok(found.and_then(|(_, content)| content?.metadata).unwrap_or_default())
    }

    /// The metadata that a copy takes along: that of its source, with the query's changes to it.
    fn carried_metadata(&self, source: &Address, before: Metadata) -> Result<Metadata> {
        match self.updates.metadata.get(source).filter(|_| !self.updates.stored.contains_key(source)) {
            Some(change) => change.apply(self.reader, before),
            None => Ok(before),
        }
    }

    /// All blocks of a document after the updates of its nodes, with its metadata before the query. The copy has other
    /// keys, and perhaps another shard, so it can share no blocks.
    fn copy_of(&self, source: &Address) -> Fetched<EncodedDocument> {
        let reader = self.reader;
        if let Some(edited) = self.edited.get(source) {
            let (_, stored) = reader.required(source, ContentWanted::Beginning)?;
            return Ok(EncodedDocument { metadata: stored.metadata, label: stored.label, ..edited.content.clone() });
        }
        let (info, content) = reader.required(source, ContentWanted::Whole)?;
        if !content.is_whole() && info.stored.bytes > DOCUMENT_BYTES_MAX as u64 {
            let bytes = usize::try_from(info.stored.bytes).unwrap_or(usize::MAX);
            return Err(CoordinatorError::TooLarge { what: "the document to copy", bytes, max: DOCUMENT_BYTES_MAX });
        }
        let content = reader.runtime.block_on(reader.coordinator.whole(&info, content, reader.scope.deadline))?;
        Ok(EncodedDocument { references: None, placement: None, ..content })
    }

    fn of_node(&self, address: &Address, stored: &Stored) -> Result<EncodedDocument> {
        let root = &stored.node;
        if root.kind() == NodeKind::Element && root.tree.has_structured(&[root.pre]) {
            check_keys(added_to_copy(&stored.original.tree, &root.tree), &stored.uri)?;
            let invalid = || fail("FODC0006", format!("the update would leave {address} as invalid JSON"));
            return Self::of_json(address, &to_json(root).ok_or_else(invalid)?);
        }
        if root.kind() == NodeKind::Element && root.tree.is_json_row(root.pre) && has_json_extension(address) {
            let advice = "put it into one, as in map { 'value': $value }";
            return Err(fail(
                "FODC0006",
                format!("cannot store {address}: the JSON value is not an object or an array; {advice}"),
            ));
        }
        let is_json = self.fetched(self.is_json(address, &stored.node))?;
        // An unchanged stored document is copied as it is.
        if is_json && stored.node.tree.facts().is_none() {
            check_keys(added_to_copy(&stored.original.tree, &root.tree), &stored.uri)?;
        }
        let content = encode_node(&stored.node, None, &stored.uri, is_json)?;
        let original = &stored.original;
        let source = Address::of(&original.tree).filter(|_| original.kind() == NodeKind::Document);
        let Some((source, facts)) = source.zip(original.tree.facts()) else { return Ok(content) };
        let values = facts.metadata.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        let mut metadata =
            self.carried_metadata(&source, self.fetched(Metadata::stored(values).map_err(unreadable))?)?;
        let label = metadata.take_label();
        // Like any put without metadata, that of a document that has none keeps the metadata at the destination.
        Ok(EncodedDocument {
            metadata: Some(metadata).filter(|metadata| !metadata.values().is_empty()),
            label,
            ..content
        })
    }

    /// Whether a node is stored as JSON: a JSON document is, and so is a `map` or `array` element that is given a name
    /// with the extension `.json` or that replaces a JSON document.
    fn is_json(&self, address: &Address, node: &Node) -> Fetched<bool> {
        if node.kind() == NodeKind::Document && node.tree.is_json() {
            return Ok(true);
        }
        let mut rows = (0..node.tree.len()).map(|pre| Node { tree: node.tree.clone(), pre });
        let root = rows.find(|row| row.kind() == NodeKind::Element);
        let name = root.as_ref().and_then(Node::name);
        if !name.is_some_and(|name| name.uri.is_empty() && matches!(&*name.local, "map" | "array")) {
            return Ok(false);
        }
        if has_json_extension(address) {
            return Ok(true);
        }
        let replaced = self.reader.existing(address, ContentWanted::Beginning)?.and_then(|(_, content)| content);
        replaced.map_or(Ok(false), |content| content.is_json().map_err(unreadable))
    }

    fn of_json(address: &Address, text: &str) -> Result<EncodedDocument> {
        EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default())
            .map_err(|error| fail("FODC0006", format!("cannot store {address} as JSON: {}", error.message)))
    }

    fn of_bytes(address: &Address, bytes: &[u8], media_type: Option<&str>) -> Result<EncodedDocument> {
        let media_type = MediaType::parse(media_type.unwrap_or(MediaType::UNKNOWN))
            .map_err(|error| fail("FORG0001", format!("cannot store {address}: {error}")))?;
        Ok(EncodedDocument::from_binary(bytes, media_type))
    }

    /// The write that changes only the metadata of a document. It refers to the blocks that the shard has.
    fn with_changed_metadata(&self, address: &Address, change: &MetadataChange<'_>) -> Result<EncodedDocument> {
        let ClusterReader { coordinator, runtime, scope, .. } = self.reader;
        let (info, mut content) = self.fetched(self.reader.required(address, ContentWanted::Whole))?;
        content.metadata = Some(change.apply(self.reader, content.metadata.take().unwrap_or_default())?);
        let container = self.fetched(self.reader.container_at(address))?;
        let indexed = coordinator.with_fetched_postings(&container, &info, content, scope.deadline);
        let content = self.fetched(runtime.block_on(indexed))?;
        let is_stored = info.stored.version != Timestamp::ZERO && content.is_whole();
        if is_stored && may_refer_to_blocks(&content) {
            return Ok(content.referring_to(info.stored.version).without_referred_blocks());
        }
        Ok(content)
    }
}

impl ClusterReader {
    /// The writes that carry out the updates of a query. Updates of trees that the query has constructed change no
    /// document. Errors: those of applying the updates; FODC0006 if a tree is no longer a document, which is this
    /// engine's use of that code; those of [`DocumentUpdates::new`]; a condition does not hold.
    pub(crate) fn changes(&self, updates: &PendingUpdates, inherit: bool) -> Result<Vec<(DocumentKey, Write)>> {
        if updates.is_empty() {
            return Ok(Vec::new());
        }
        self.check_update_size(updates)?;
        self.check_written_namespaces(updates)?;
        let applied = updates.apply(inherit)?;
        let documents = DocumentUpdates::new(self, updates, &applied.stored)?;
        let mut edited = BTreeMap::new();
        for (before, after) in &applied.trees {
            let Some((address, origin)) = Address::of(before).zip(Origin::of(before)) else { continue };
            let is_json = before.facts().is_some_and(|facts| facts.is_json);
            if is_json {
                check_keys(added_duplicate(Some(before), after), &address.to_string())?;
            }
            let content = encode_node(&Node::root_of(after), Some(before), &address.to_string(), is_json)?;
            edited.insert(address, Edited { content, before: origin.content.as_ref() });
        }
        let deleted = updates.primitives().iter().filter(|primitive| matches!(primitive.update, Update::Delete));
        let roots = deleted.map(|primitive| &primitive.target).filter(|node| node.kind() == NodeKind::Document);
        let mut set = ChangeSet {
            reader: self,
            updates: &documents,
            edited,
            deleted: roots.filter_map(|root| Address::of(&root.tree)).collect(),
            changes: BTreeMap::new(),
            bytes: 0,
        };
        set.check_conditions().map_err(|error| self.query_error(error))?;
        set.add_deletions().map_err(|error| self.query_error(error))?;
        set.add_stored()?;
        set.add_updated()?;
        let write = |(address, change): (Address, Change)| {
            let restricted_to = self.restriction_of(&address, documents.stored.contains_key(&address))?;
            Ok((address.key, Write { restricted_to, ..Write::new(address.container, change) }))
        };
        let changes: Fetched<Vec<_>> = set.changes.into_iter().map(write).collect();
        let changes = changes.map_err(|error| self.query_error(error))?;
        let allowed = self.coordinator.check_changes(changes.iter().map(|(key, write)| (key, write)));
        allowed.map_err(|error| self.query_error(error))?;
        Ok(changes)
    }

    /// See [`Write::restricted_to`]. The commit looks the name up anyway, so only the transaction's own writes are checked here.
    fn restriction_of(&self, address: &Address, is_put: bool) -> Fetched<Option<u64>> {
        let own = self.scope.writes.get(&address.key);
        if !is_put || self.scope.shard_key.is_none() {
            return Ok(own.and_then(|own| own.restricted_to));
        }
        let container = self.container_at(address)?;
        let hash = self.stored_key_in(&container).map(|key| container.partitioner().hash(&key));
        let Some(own) = own else { return Ok(hash) };
        if let Change::Put(EncodedDocument { placement: Some(placement), .. }) = &own.change
            && hash.is_some_and(|hash| hash != placement.hash)
        {
            let (container, document) = (address.container.to_string(), address.key.name.to_string());
            return Err(CoordinatorError::DocumentOfOtherKey { container, document });
        }
        Ok(own.restricted_to)
    }

    /// The change that stores new content of a document, with its postings and its placement. Blocks of the content
    /// `before` are not written again.
    pub(crate) fn put(
        &self,
        address: &Address,
        content: EncodedDocument,
        before: Option<&EncodedDocument>,
    ) -> Result<Change> {
        let placed = self.container_at(address).and_then(|container| {
            let document = DocumentRef { container: &container, name: &address.key.name };
            let content = with_placement(document, with_postings(&container, content)?, false)?;
            // With another shard key the document may go to a shard that has none of its blocks.
            let hash = |content: &EncodedDocument| content.placement.map(|placement| placement.hash);
            match before.filter(|before| hash(before) == hash(&content)) {
                Some(before) if may_refer_to_blocks(&content) => {
                    let damaged =
                        |error| CoordinatorError::Internal { what: "comparing blocks", reason: format!("{error}") };
                    reuse_blocks(content, before).map_err(damaged)
                }
                Some(_) | None => Ok(content),
            }
        });
        placed.map(Change::Put).map_err(|error| self.query_error(error))
    }
}

/// Checks that an update adds no duplicate key to a JSON document. Error: FODC0006.
fn check_keys(added: Option<DuplicateKey>, uri: &str) -> Result<()> {
    let Some(DuplicateKey { path, key }) = added else { return Ok(()) };
    let message = format!(
        "the update would leave {uri} with the duplicate key {} in {}: replace the existing member, or delete it in \
         the same update",
        quoted(&key),
        quoted(&path)
    );
    Err(fail("FODC0006", message))
}

/// Encodes a node as a document of its own, as a put of its text would. A JSON document must still be JSON after the
/// update. What was declared to be an ID in the tree before the update still is: by the DOCTYPE of the document, or, if
/// there is none because a release that did not keep it has stored the document, by one that is made for this.
pub(crate) fn encode_node(node: &Node, before: Option<&Tree>, uri: &str, is_json: bool) -> Result<EncodedDocument> {
    if is_json {
        let document = EncodedDocument::from_json_tree(node);
        return document
            .map_err(|error| fail("FODC0006", format!("the update would leave {uri} as invalid JSON: {error}")));
    }
    let encoded = if node.tree.doctype().is_some() {
        let options = ParseOptions { has_stored_doctype: true, ..ParseOptions::default() };
        EncodedDocument::from_xml(document_to_xml(node).as_bytes(), &options)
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
