//! Converts between JSON trees, which hold any character, and their XML form with [escapes](crate::json_escapes).

use crate::TreeBuilder;
use crate::events::{EventSink, SinkError};
use crate::json_escapes::{ESCAPED, escaped, is_marker, unescaped};
use crate::names::{QName, find_non_xml_char};
use crate::node::Node;
use crate::tree::{NodeKind, Tree};
use std::borrow::Cow;
use std::sync::Arc;

/// Escapes the strings of a JSON tree while it is copied.
struct Escaping {
    out: TreeBuilder,
    /// The innermost element has neither content nor the marker yet.
    can_mark: bool,
}

impl EventSink for Escaping {
    fn start_document(&mut self) -> Result<(), SinkError> {
        self.out.start_document()
    }

    fn end_document(&mut self) -> Result<(), SinkError> {
        self.out.end_document()
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.can_mark = true;
        self.out.start_element(name)
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        self.out.namespace(prefix, uri)
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        self.can_mark &= name.local != ESCAPED;
        self.out.attribute(name, value, is_id)
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.can_mark = false;
        self.out.end_element()
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        let can_mark = std::mem::take(&mut self.can_mark);
        let Some(escaped) = escaped(text).filter(|_| can_mark) else { return self.out.text(text) };
        self.out.attribute(&QName::local(ESCAPED), "true", false)?;
        self.out.text(&escaped)
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        self.can_mark = false;
        self.out.comment(text)
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        self.can_mark = false;
        self.out.processing_instruction(target, data)
    }
}

/// A node as XML can hold it: the node itself, or a copy with escapes if it is a JSON value that needs them.
#[must_use]
pub fn with_escapes(node: &Node) -> Cow<'_, Node> {
    let is_value = node.tree.is_json_row(node.pre) && matches!(node.kind(), NodeKind::Document | NodeKind::Element);
    if !is_value || find_non_xml_char(node.string_value()).is_none() {
        return Cow::Borrowed(node);
    }
    let mut sink = Escaping { out: TreeBuilder::default(), can_mark: false };
    match node.send(&mut sink) {
        Ok(()) => Cow::Owned(Node::root_of(&sink.out.finish())),
        // The copy exceeds the size of a tree. Serializers and parsers refuse the characters of the original.
        Err(_) => Cow::Borrowed(node),
    }
}

/// Resolves the escapes of the elements that an update has inserted into a JSON tree. Invalid escapes stay, and are
/// refused when the tree is stored.
pub(crate) fn without_escapes(tree: Arc<Tree>) -> Result<Arc<Tree>, SinkError> {
    if !tree.is_json() || tree.names().find(&QName::local(ESCAPED)).is_none() {
        return Ok(tree);
    }
    let is_invalid = |row: u32| {
        let is_marked = tree.kind(row) == NodeKind::Attribute
            && tree.names().get(tree.name_id(row)).is_some_and(|name| is_marker(name, tree.string_value(row)));
        is_marked && tree.parent(row).and_then(|owner| unescaped(tree.string_value(owner))).is_none()
    };
    if (0..tree.len()).any(is_invalid) {
        return Ok(tree);
    }
    let mut out =
        TreeBuilder::new(tree.document_uri().cloned()).with_base_uri(tree.base_uri().cloned()).with_json(true);
    out.begin_json();
    Node::root_of(&tree).send(&mut out)?;
    Ok(out.finish())
}
