//! Updates as data: primitives, pending update lists and their conflicts (XQuery Update Facility 3.0 §8).
//!
//! ```text
//!  expressions ─► PendingUpdates ─ check ─► apply (changes.rs, build.rs): one pass per tree ─► a new tree for each old one
//!                       │
//!                       └─► a store: target = (tree, row), content = trees, names and texts
//! ```
//!
//! Independent of the query language, so that a store can keep and send a list. Trees are immutable: applying a list
//! makes new trees, and nodes of the old ones do not change. There is no revalidation, because no node has a schema
//! type.

mod apply;
mod build;
mod changes;
mod documents;
mod json_type;
#[cfg(test)]
mod model_test;

pub use apply::{Applied, Stored};
pub use documents::{DocumentAction, DocumentUpdate};

use crate::Str;
use crate::error::{Result, fail};
use crate::names::{QName, is_xml_id};
use crate::node::Node;
use crate::tree::{NodeKind, Tree};
use hashbrown::{HashMap, HashSet};
use std::sync::Arc;

/// Nodes to insert, other than attributes: the children of the document node of a tree that is used for nothing else.
///
/// Each element at the top declares all namespaces that are in scope for it.
#[derive(Clone, Debug)]
pub struct Content(Arc<Tree>);

impl Content {
    /// Takes the children of the tree's root. Panics if the root is no document node.
    #[must_use]
    pub fn new(tree: Arc<Tree>) -> Self {
        assert_eq!(tree.kind(0), NodeKind::Document, "content is what a document node holds");
        Self(tree)
    }

    /// The tree whose root has the nodes as children.
    #[must_use]
    pub fn tree(&self) -> &Arc<Tree> {
        &self.0
    }

    /// Whether there is nothing to insert.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len() == 1
    }
}

/// An attribute to insert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attribute {
    /// The name. If it is in a namespace and has no prefix, it gets one.
    pub name: QName,
    /// The value, in which nothing is escaped.
    pub value: Str,
}

/// The change that a primitive makes to its target. Numbers are sections of the Update Facility 3.0.
#[derive(Clone, Debug)]
pub enum Update {
    /// `upd:insertBefore` (8.1.1): siblings before the target, which has a parent and is no attribute.
    InsertBefore(Content),
    /// `upd:insertAfter` (8.1.2).
    InsertAfter(Content),
    /// `upd:insertInto` (8.1.3): children of an element or document, here behind those it has.
    InsertInto(Content),
    /// `upd:insertIntoAsFirst` (8.1.4).
    InsertIntoAsFirst(Content),
    /// `upd:insertIntoAsLast` (8.1.5).
    InsertIntoAsLast(Content),
    /// `upd:insertAttributes` (8.1.6): attributes of an element.
    InsertAttributes(Vec<Attribute>),
    /// `upd:delete` (8.1.7): nothing happens to a node without parent.
    Delete,
    /// `upd:replaceNode` (8.1.8) of a node with a parent that is no attribute.
    ReplaceNode(Content),
    /// `upd:replaceNode` (8.1.8) of an attribute with a parent.
    ReplaceAttribute(Vec<Attribute>),
    /// `upd:replaceValue` (8.1.9) of an attribute, text, comment or processing instruction.
    ReplaceValue(Str),
    /// `upd:replaceElementContent` (8.1.10).
    ReplaceElementContent {
        /// The new content: one text, or with the empty string no child.
        text: Str,
        /// Whether the new value is a number, for elements that stand for JSON.
        is_number: bool,
    },
    /// `upd:replaceElementContent` of an element that stands for JSON, which takes the type and content of this element.
    ReplaceJsonValue(Content),
    /// `upd:rename` (8.1.11) of an element, attribute or processing instruction, of which only the local part counts.
    Rename(QName),
    /// `upd:put` (8.1.12): the document or element, as the other updates leave it, is to be stored at an absolute URI.
    Put(Str),
}

/// An update primitive: a change to one node.
#[derive(Clone, Debug)]
pub struct Primitive {
    /// The node that is changed.
    pub target: Node,
    /// What happens to it.
    pub update: Update,
}

/// A pending update list. The primitives keep their order, which only matters for several insertions at one place.
#[derive(Clone, Debug, Default)]
pub struct PendingUpdates {
    primitives: Vec<Primitive>,
    /// Each with its position among all entries, so that one length marks a point in both lists.
    documents: Vec<(usize, DocumentUpdate)>,
}

/// A node as a key of hash tables: the serial number of its tree, and its row.
type Key = (u64, u32);

fn key(node: &Node) -> Key {
    (node.tree.serial(), node.pre)
}

impl PendingUpdates {
    /// Makes an empty list.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Number of entries: primitives and document updates.
    #[must_use]
    pub fn len(&self) -> usize {
        self.primitives.len() + self.documents.len()
    }

    /// Whether the list has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.primitives.is_empty() && self.documents.is_empty()
    }

    /// The primitives in the order in which they were added.
    #[must_use]
    pub fn primitives(&self) -> &[Primitive] {
        &self.primitives
    }

    /// Adds a primitive at the end.
    pub fn push(&mut self, target: Node, update: Update) {
        self.primitives.push(Primitive { target, update });
    }

    /// The document updates in the order in which they were added. [`Self::apply`] leaves them to the caller.
    pub fn documents(&self) -> impl Iterator<Item = &DocumentUpdate> {
        self.documents.iter().map(|(_, update)| update)
    }

    /// Adds a document update at the end.
    pub fn push_document(&mut self, uri: Str, action: DocumentAction) {
        let position = self.len();
        self.documents.push((position, DocumentUpdate { uri, action }));
    }

    /// The number of document updates among the first `len` entries.
    fn documents_before(&self, len: usize) -> usize {
        self.documents.partition_point(|(position, _)| *position < len)
    }

    /// `upd:mergeUpdates` (8.2.2): adds the primitives of another list.
    pub fn merge(&mut self, other: Self) {
        let offset = self.len();
        self.documents.extend(other.documents.into_iter().map(|(position, update)| (offset + position, update)));
        self.primitives.extend(other.primitives);
    }

    /// Removes all entries but the first `len`.
    pub fn truncate(&mut self, len: usize) {
        let documents = self.documents_before(len);
        self.documents.truncate(documents);
        self.primitives.truncate(len - documents);
    }

    /// `upd:compatibilityCheck` (8.2.1) of the primitives from entry `from` on.
    ///
    /// Errors: XUDY0015, XUDY0016, XUDY0017 for a second `rename`, `replace node` or `replace value` of one node;
    /// XUDY0031 for a second `put` at one URI; XUDY0024 when two primitives bind a prefix of one element to different
    /// namespaces.
    pub fn check(&self, from: usize) -> Result<()> {
        let mut renamed: HashSet<Key> = HashSet::new();
        let mut replaced: HashSet<Key> = HashSet::new();
        let mut valued: HashSet<Key> = HashSet::new();
        let mut stored: HashSet<&Str> = HashSet::new();
        let mut bindings: HashMap<(Key, &Str), &Str> = HashMap::new();
        for Primitive { target, update } in &self.primitives[from - self.documents_before(from)..] {
            let twice = |code, what: &str| Err(fail(code, format!("{} is {what} more than once", describe(target))));
            match update {
                Update::Rename(name) => {
                    if !renamed.insert(key(target)) {
                        return twice("XUDY0015", "renamed");
                    }
                    match target.kind() {
                        NodeKind::Element => bind(&mut bindings, target, name)?,
                        NodeKind::Attribute => bind_on_parent(&mut bindings, target, std::slice::from_ref(name))?,
                        NodeKind::Document | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction => {}
                    }
                }
                Update::ReplaceNode(_) if !replaced.insert(key(target)) => return twice("XUDY0016", "replaced"),
                Update::ReplaceAttribute(attributes) => {
                    if !replaced.insert(key(target)) {
                        return twice("XUDY0016", "replaced");
                    }
                    bind_on_parent(&mut bindings, target, attributes.iter().map(|attribute| &attribute.name))?;
                }
                Update::ReplaceValue(_) | Update::ReplaceElementContent { .. } | Update::ReplaceJsonValue(_)
                    if !valued.insert(key(target)) =>
                {
                    return twice("XUDY0017", "assigned a value");
                }
                Update::InsertAttributes(attributes) => {
                    for name in attributes.iter().map(|attribute| &attribute.name).filter(|name| binds(name)) {
                        bind(&mut bindings, target, name)?;
                    }
                }
                Update::Put(uri) if !stored.insert(uri) => {
                    return Err(fail("XUDY0031", format!("more than one node would be stored at {uri}")));
                }
                // The first of its kind for this node, or a primitive that never conflicts.
                Update::ReplaceNode(_)
                | Update::ReplaceValue(_)
                | Update::ReplaceElementContent { .. }
                | Update::ReplaceJsonValue(_)
                | Update::Put(_)
                | Update::InsertBefore(_)
                | Update::InsertAfter(_)
                | Update::InsertInto(_)
                | Update::InsertIntoAsFirst(_)
                | Update::InsertIntoAsLast(_)
                | Update::Delete => {}
            }
        }
        Ok(())
    }

    /// `upd:applyUpdates` (8.2.3): applies all primitives, or none if there is an error.
    ///
    /// With `inherit`, elements below an updated element inherit the namespaces that the update brought to it. Errors:
    /// those of [`Self::check`]; XUDY0021 when an element would have two attributes of one name; XQDY0901, a code of
    /// this engine, when a tree would become too large.
    pub fn apply(&self, inherit: bool) -> Result<Applied> {
        self.check(0)?;
        apply::apply(self, inherit)
    }
}

/// Whether an attribute with this name needs a namespace declaration on its element.
fn binds(name: &QName) -> bool {
    !name.prefix.is_empty() && name.prefix != "xml"
}

fn bind<'a>(bindings: &mut HashMap<(Key, &'a Str), &'a Str>, element: &Node, name: &'a QName) -> Result<()> {
    let before = bindings.insert((key(element), &name.prefix), &name.uri);
    match before.filter(|uri| **uri != name.uri) {
        None => Ok(()),
        Some(uri) => Err(fail(
            "XUDY0024",
            format!(
                "conflicting updates bind prefix {:?} of one element to both {uri:?} and {:?}",
                name.prefix, name.uri
            ),
        )),
    }
}

fn bind_on_parent<'a>(
    bindings: &mut HashMap<(Key, &'a Str), &'a Str>,
    attribute: &Node,
    names: impl IntoIterator<Item = &'a QName>,
) -> Result<()> {
    let Some(parent) = attribute.parent() else { return Ok(()) };
    names.into_iter().filter(|name| binds(name)).try_for_each(|name| bind(bindings, &parent, name))
}

/// Checks that a new name for an element conflicts with no namespace in scope for it. Error: XUDY0023.
pub fn check_element_name(element: &Node, name: &QName) -> Result<()> {
    let bound = element.tree.namespace_of(element.pre, &name.prefix);
    conflict(bound, name)
}

/// Checks that the names of new attributes conflict with no namespace in scope for their element and not with each
/// other. Errors: XUDY0023, XUDY0024.
pub fn check_attribute_names<'a>(element: &Node, names: impl IntoIterator<Item = &'a QName>) -> Result<()> {
    let mut bindings = HashMap::new();
    for name in names.into_iter().filter(|name| binds(name)) {
        conflict(element.tree.namespace_of(element.pre, &name.prefix), name)?;
        bind(&mut bindings, element, name)?;
    }
    Ok(())
}

fn conflict(bound: Option<Str>, name: &QName) -> Result<()> {
    match bound.filter(|uri| *uri != name.uri) {
        None => Ok(()),
        Some(uri) => {
            Err(fail("XUDY0023", format!("{name} requires prefix {:?}, which is already bound to {uri}", name.prefix)))
        }
    }
}

fn describe(node: &Node) -> String {
    let name = node.name().map(QName::lexical).unwrap_or_default();
    match node.kind() {
        NodeKind::Document => "the document".to_owned(),
        NodeKind::Element => format!("element {name}"),
        NodeKind::Attribute => format!("attribute {name}"),
        NodeKind::Text => "a text node".to_owned(),
        NodeKind::Comment => "a comment".to_owned(),
        NodeKind::ProcessingInstruction => format!("processing instruction {name}"),
    }
}

/// Whether an attribute that was renamed or got another value is an ID.
fn stays_id(name: &QName) -> bool {
    is_xml_id(name)
}
