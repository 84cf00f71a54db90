//! Turns the pending updates of a query into writes of its transaction.

use crate::change::{DocumentKey, Write};
use crate::documents::index_values::with_postings;
use crate::documents::request::DocumentRef;
use crate::documents::shard_key::with_placement;
use crate::error::CoordinatorError;
use crate::query::held_documents::Origin;
use crate::query::reader::ClusterReader;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::unchanged::reuse_blocks;
use phoenixmldb_types::ContainerName;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::json_keys::{DuplicateKey, added_duplicate};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::serialize::xml::document_to_xml;
use phoenixmldb_xdm::update::{PendingUpdates, Update};
use phoenixmldb_xdm::{Item, Node, NodeKind, ParseOptions, Sequence, Tree, id_declarations};
use std::sync::Arc;

impl ClusterReader {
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
            let Some(Origin { key, container, content, .. }) = Origin::of(before) else { continue };
            let is_json = before.facts().is_some_and(|facts| facts.is_json);
            let name = format!("{container}/{}", key.name);
            if is_json {
                check_keys(Some(before), after, &name)?;
            }
            let document = encode_node(&Node::root_of(after), Some(before), &name, is_json)?;
            let change = self.put(container, key, document, content.as_ref())?;
            changes.push((key.clone(), Write { container: container.clone(), change }));
        }
        let deleted = updates.primitives().iter().filter(|primitive| matches!(primitive.update, Update::Delete));
        for root in deleted.map(|primitive| &primitive.target).filter(|node| node.kind() == NodeKind::Document) {
            let Some(Origin { key, container, .. }) = Origin::of(&root.tree) else { continue };
            changes.retain(|(changed, _)| changed != key);
            changes.push((key.clone(), Write { container: container.clone(), change: Change::Delete }));
        }
        for stored in &applied.stored {
            let (key, container) = self.put_target(&stored.uri)?;
            // A part of a JSON document is XML.
            let is_json = stored.node.kind() == NodeKind::Document && stored.node.tree.is_json();
            // An unchanged stored document is copied as it is.
            if is_json && stored.node.tree.facts().is_none() {
                check_keys(None, &stored.node.tree, &stored.uri)?;
            }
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
    pub(crate) fn put_target(&self, uri: &str) -> Result<(DocumentKey, ContainerName)> {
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
}

/// Checks that an update adds no duplicate key to a JSON document. Error: FODC0006.
fn check_keys(before: Option<&Arc<Tree>>, after: &Arc<Tree>, uri: &str) -> Result<()> {
    let Some(DuplicateKey { path, key }) = added_duplicate(before, after) else { return Ok(()) };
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
fn encode_node(node: &Node, before: Option<&Tree>, uri: &str, is_json: bool) -> Result<EncodedDocument> {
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
