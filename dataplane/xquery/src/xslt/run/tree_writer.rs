//! Builds one tree by the rules of XSLT 3.0 §5.7: a later attribute replaces an earlier one, and namespaces are fixed
//! up when a start tag is complete.

use crate::web::{is_own_response, marked};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::limits::{XML_ATTRIBUTES_MAX, XML_NAMESPACES_MAX};
use phoenixmldb_xdm::names::is_xml_id;
use phoenixmldb_xdm::{EventSink, Node, NodeKind, QName, SinkError, Str, TreeBuilder};
use std::ops::Range;

pub(super) fn sink(result: std::result::Result<(), SinkError>) -> Result<()> {
    result.map_err(|error| fail("XQDY0901", error.to_string()))
}

struct Open {
    /// The length of [`TreeWriter::scope`] outside of the element.
    outer_bindings: usize,
    passes_namespaces_on: bool,
}

struct Attribute {
    name: QName,
    value: Range<usize>,
    is_id: bool,
}

#[derive(Default)]
pub(super) struct TreeWriter {
    pub(super) builder: TreeBuilder,
    open: Vec<Open>,
    /// The declarations of the open elements, the innermost last.
    scope: Vec<(Str, Str)>,
    /// The element whose start tag is incomplete. The next three fields belong to it.
    pending: Option<QName>,
    namespaces: Vec<(Str, Str)>,
    attributes: Vec<Attribute>,
    values: String,
    /// What the builder stores without counting it.
    declared_bytes: usize,
    /// Whether the last outermost element is a `rest:response` that code has constructed.
    has_own_response: bool,
}

fn bound<'a>(bindings: &'a [(Str, Str)], prefix: &str) -> Option<&'a Str> {
    bindings.iter().rev().find(|(known, _)| known == prefix).map(|(_, uri)| uri)
}

/// Makes the prefix of a name agree with the namespaces of its element.
fn fix_up(name: &mut QName, needs_prefix: bool, namespaces: &mut Vec<(Str, Str)>) {
    if !(needs_prefix && name.prefix.is_empty()) {
        match bound(namespaces, &name.prefix) {
            _ if name.prefix == "xml" => return,
            Some(uri) if *uri == name.uri => return,
            Some(_) => {}
            None => return namespaces.push((name.prefix.clone(), name.uri.clone())),
        }
    }
    if let Some((prefix, _)) = namespaces.iter().find(|(prefix, uri)| !prefix.is_empty() && *uri == name.uri) {
        name.prefix = prefix.clone();
        return;
    }
    let stem = if name.prefix.is_empty() { "ns".to_owned() } else { format!("{}_", name.prefix) };
    let taken = namespaces.iter().filter(|(prefix, _)| prefix.starts_with(&stem)).count();
    let unused = (taken..).map(|number| format!("{stem}{number}")).find(|prefix| bound(namespaces, prefix).is_none());
    name.prefix = unused.expect("an element has finitely many prefixes").into();
    namespaces.push((name.prefix.clone(), name.uri.clone()));
}

impl TreeWriter {
    pub(super) fn new(base_uri: Option<Str>) -> Self {
        Self { builder: TreeBuilder::new(None).with_base_uri(base_uri), ..Self::default() }
    }

    pub(super) fn is_in_element(&self) -> bool {
        !self.open.is_empty()
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.builder.held_bytes() + self.values.len() + self.declared_bytes
    }

    pub(super) fn start_element(
        &mut self,
        name: QName,
        namespaces: &[(Str, Str)],
        passes_namespaces_on: bool,
    ) -> Result<()> {
        self.content()?;
        self.has_own_response &= self.is_in_element();
        self.open.push(Open { outer_bindings: self.scope.len(), passes_namespaces_on });
        self.pending = Some(name);
        self.namespaces.extend_from_slice(namespaces);
        Ok(())
    }

    /// Lets the element that has just been started control a response, unless it has a parent element.
    pub(super) fn mark_response(&mut self) {
        self.has_own_response |= self.open.len() == 1;
    }

    pub(super) fn end_element(&mut self) -> Result<()> {
        sink(self.content()?.end_element())?;
        let open = self.open.pop().expect("instructions end the elements that they start");
        self.scope.truncate(open.outer_bindings);
        Ok(())
    }

    /// A writer that accepts the same attributes and namespaces as the open element.
    pub(super) fn scratch_element(&self) -> Result<Self> {
        let mut scratch = Self::new(None);
        let name = self.pending.clone().unwrap_or_else(|| QName::new("", "", "scratch"));
        scratch.start_element(name, &self.namespaces, true)?;
        if self.pending.is_none() {
            scratch.content()?;
        }
        Ok(scratch)
    }

    fn misplaced(&self, what: &str) -> Result<()> {
        Err(match self.is_in_element() {
            true => fail("XTDE0410", format!("{what} follows the content of its element; create it first")),
            false => {
                fail("XTDE0420", format!("{what} has no element; create it inside one, or declare a type with as"))
            }
        })
    }

    pub(super) fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<()> {
        if self.pending.is_none() {
            return self.misplaced(&format!("attribute {}", name.lexical()));
        }
        let from = self.values.len();
        self.values.push_str(if is_xml_id(name) { value.trim_ascii() } else { value });
        let attribute =
            Attribute { name: name.clone(), value: from..self.values.len(), is_id: is_id || is_xml_id(name) };
        match self.attributes.iter().position(|known| known.name == *name) {
            Some(index) => self.attributes[index] = attribute,
            None if self.attributes.len() == XML_ATTRIBUTES_MAX => {
                return sink(Err(SinkError::TooLarge {
                    what: "the number of attributes of an element",
                    max: XML_ATTRIBUTES_MAX,
                }));
            }
            None => self.attributes.push(attribute),
        }
        Ok(())
    }

    pub(super) fn namespace(&mut self, prefix: &str, uri: &str) -> Result<()> {
        let Some(element) = &self.pending else { return self.misplaced("a namespace node") };
        if prefix.is_empty() && element.uri.is_empty() {
            return Err(fail(
                "XTDE0440",
                format!("element {element} is in no namespace, so it cannot declare a default namespace"),
            ));
        }
        match bound(&self.namespaces, prefix) {
            Some(known) if known != uri => {
                return Err(fail("XTDE0430", format!("prefix {prefix:?} is bound to both {known} and {uri}")));
            }
            None if prefix != "xml" => self.namespaces.push((prefix.into(), uri.into())),
            Some(_) | None => {}
        }
        check_namespaces(self.namespaces.len())
    }

    /// Completes the start tag, and returns the sink for the content.
    #[inline]
    pub(super) fn content(&mut self) -> Result<&mut TreeBuilder> {
        if let Some(name) = self.pending.take() {
            self.start_tag(name)?;
        }
        Ok(&mut self.builder)
    }

    fn start_tag(&mut self, mut name: QName) -> Result<()> {
        if !name.uri.is_empty() || !self.scope.is_empty() {
            fix_up(&mut name, false, &mut self.namespaces);
        }
        for attribute in self.attributes.iter_mut().filter(|attribute| !attribute.name.uri.is_empty()) {
            fix_up(&mut attribute.name, true, &mut self.namespaces);
            check_namespaces(self.namespaces.len())?;
        }
        if let [.., Open { passes_namespaces_on: false, .. }, _] = self.open[..] {
            for (prefix, _) in &self.scope {
                if bound(&self.namespaces, prefix).is_none() {
                    self.namespaces.push((prefix.clone(), Str::new()));
                }
            }
        }
        sink(self.builder.start_element(&name))?;
        for (prefix, uri) in self.namespaces.drain(..) {
            if bound(&self.scope, &prefix).map_or(!uri.is_empty(), |known| *known != uri) {
                sink(self.builder.namespace(&prefix, &uri))?;
                self.declared_bytes += size_of::<(Str, Str)>() + prefix.len() + uri.len();
                self.scope.push((prefix, uri));
            }
        }
        for Attribute { name, value, is_id } in self.attributes.drain(..) {
            sink(self.builder.attribute(&name, &self.values[value], is_id))?;
        }
        self.values.clear();
        check_namespaces(self.scope.len())
    }

    pub(super) fn text(&mut self, text: &str) -> Result<()> {
        if text.is_empty() { Ok(()) } else { sink(self.content()?.text(text)) }
    }

    /// Copies a node with its descendants. A document is replaced by its children.
    pub(super) fn copy(&mut self, node: &Node, copies_namespaces: bool) -> Result<()> {
        let is_outermost = !self.is_in_element() && matches!(node.kind(), NodeKind::Element | NodeKind::Document);
        let is_response = is_outermost && is_own_response(node);
        let node = phoenixmldb_xdm::json_markup::with_escapes(node);
        let tree = &*node.tree;
        let mut ends: Vec<u32> = Vec::new();
        let mut pre = node.pre;
        while pre <= node.pre + tree.size(node.pre) {
            let value = || tree.string_value(pre);
            match (tree.kind(pre), tree.names().get(tree.name_id(pre))) {
                (NodeKind::Attribute, Some(name)) if node.is_namespace() => self.namespace(&name.local, value())?,
                (NodeKind::Attribute, Some(name)) => self.attribute(name, value(), tree.is_id(pre))?,
                (NodeKind::Element, Some(name)) => {
                    self.content()?;
                    // Rows can be copied as they are if unprefixed names keep their meaning.
                    let default =
                        || tree.parent(pre).and_then(|parent| tree.namespace_of(parent, "")).unwrap_or_default();
                    let is_verbatim = tree.declares_nothing() && self.scope.is_empty()
                        || copies_namespaces
                            && !ends.is_empty()
                            && bound(&self.scope, "").map_or("", Str::as_str) == default();
                    if is_verbatim {
                        sink(self.builder.copy_rows(tree, pre, pre + tree.size(pre)))?;
                        pre += tree.size(pre);
                    } else {
                        let namespaces = if copies_namespaces { tree.namespaces_in_scope(pre) } else { Vec::new() };
                        self.start_element(name.clone(), &namespaces, true)?;
                        ends.push(pre + tree.size(pre));
                    }
                }
                (NodeKind::Text, _) => self.text(value())?,
                (NodeKind::Comment, _) => sink(self.content()?.comment(value()))?,
                (NodeKind::ProcessingInstruction, Some(name)) => {
                    sink(self.content()?.processing_instruction(&name.local, value()))?
                }
                (NodeKind::Document, _) | (_, None) => {}
            }
            pre += 1;
            while ends.pop_if(|end| *end < pre).is_some() {
                self.end_element()?;
            }
        }
        if is_outermost {
            self.has_own_response = is_response;
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Node {
        Node { tree: marked(self.builder.finish(), self.has_own_response), pre: 0 }
    }
}

fn check_namespaces(count: usize) -> Result<()> {
    if count <= XML_NAMESPACES_MAX {
        return Ok(());
    }
    sink(Err(SinkError::TooLarge {
        what: "the number of in-scope namespace declarations of an element",
        max: XML_NAMESPACES_MAX,
    }))
}
