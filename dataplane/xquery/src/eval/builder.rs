//! Builds or writes one tree: elements with their namespaces, copies of nodes, values as content.
//!
//! `construct.rs` evaluates constructors and sends their results here. The builder tracks the namespaces in scope, so
//! that every name has its declaration, copies bring along the declarations of their ancestors, and nested constructors
//! do not see namespaces that they do not inherit (XQuery 3.1 §3.9.1.3, §3.9.4).

use crate::compile::plan::Construct;
use crate::context::StaticContext;
use crate::web::is_own_response;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::limits::{XML_ATTRIBUTES_MAX, XML_NAMESPACES_MAX};
use phoenixmldb_xdm::names::{XML_NAMESPACE, is_xml_id};
use phoenixmldb_xdm::{
    EventSink, Flattened, Function, Item, Node, NodeKind, QName, QueryBudget, Sequence, SinkError, Str,
};
use std::borrow::Cow;

/// An element whose content is being built.
#[derive(Default)]
pub(super) struct Open {
    /// Namespace declarations of the element.
    namespaces: Vec<(Str, Str)>,
    /// Namespaces that the element binds, with and without a declaration of its own.
    bindings: Vec<Binding>,
    /// Prefixes of the surroundings that the element does not inherit. They are undeclared when its content begins,
    /// unless it binds them.
    unseen: Vec<Str>,
    /// The start tag, while it is not sent: a namespace node may still force other prefixes.
    held: Option<Box<StartTag>>,
    /// Index of the element's first attribute in [`Builder::attributes`].
    attributes_from: usize,
    /// Whether content has begun, so that attributes come too late.
    pub(super) has_content: bool,
    /// Prefix and namespace of the element's name.
    name: Option<(Str, Str)>,
    pub(super) is_document: bool,
}

impl Open {
    /// The state for a document node.
    pub(super) fn document() -> Self {
        Self { is_document: true, ..Self::default() }
    }
}

/// A namespace binding of one element.
struct Binding {
    prefix: Str,
    uri: Str,
    reason: Reason,
    /// Whether the binding is new here, not inherited.
    is_new: bool,
}

impl Binding {
    /// Whether direct constructors between the tags of the element see the binding.
    fn is_written(&self) -> bool {
        matches!(self.reason, Reason::Written | Reason::Around)
    }
}

/// The reason why an element binds a prefix.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// A declaration attribute. Nested direct constructors see it.
    Written,
    /// A declaration attribute of an enclosing direct constructor. Nested constructors see it, and a namespace node
    /// overrides it.
    Around,
    /// A namespace node.
    Node,
    /// The name of the element or of an attribute uses the prefix. The prefix may be replaced by another one.
    Name,
}

/// A start tag that has not been sent yet.
struct StartTag {
    name: QName,
    namespaces: Vec<(Str, Str)>,
    attributes: Vec<(QName, Str)>,
}

/// Builds a tree, or writes one, depending on its sink.
pub(super) struct Builder<S> {
    pub(super) sink: S,
    pub(super) open: Vec<Open>,
    /// Names of the attributes of all open elements.
    attributes: Vec<QName>,
    /// Number of namespace declarations on all open elements.
    declared: usize,
    /// Bytes of the sink that the budget has been charged for.
    counted_bytes: usize,
    /// Whether the last thing added was an atomic value. Another one is then separated by a space.
    pub(super) after_atomic: bool,
    /// Whether the last outermost element is a `rest:response` that code has constructed.
    pub(super) has_own_response: bool,
    copy_preserve: bool,
    copy_inherit: bool,
}

pub(super) fn sink(result: std::result::Result<(), SinkError>) -> Result<()> {
    result.map_err(|error| fail("XQDY0901", error.to_string()))
}

impl<S: EventSink> Builder<S> {
    /// Makes a builder that sends its events to a sink.
    pub(super) fn over(sink: S, context: &StaticContext) -> Self {
        let (copy_preserve, copy_inherit) = context.copy_namespaces;
        let counted_bytes = sink.held_bytes();
        Self {
            sink,
            open: Vec::new(),
            attributes: Vec::new(),
            declared: 0,
            counted_bytes,
            after_atomic: false,
            has_own_response: false,
            copy_preserve,
            copy_inherit,
        }
    }

    /// Bytes that the sink has grown by since the last call.
    pub(super) fn grown_bytes(&mut self) -> u64 {
        let now = self.sink.held_bytes();
        now.saturating_sub(std::mem::replace(&mut self.counted_bytes, now)) as u64
    }

    /// Whether the next node will have no parent element.
    pub(super) fn is_outermost(&self) -> bool {
        self.open.last().is_none_or(|open| open.is_document)
    }

    /// Returns the sink, when everything is sent.
    pub(super) fn finish(self) -> S {
        self.sink
    }

    /// Whether copies keep all namespaces and inherit those around them, as if they were built in place.
    pub(super) fn keeps_namespaces(&self) -> bool {
        self.copy_preserve && self.copy_inherit
    }

    /// Whether a constructor may write to a sink that receives other results, too.
    pub(super) fn can_stream(construct: &Construct) -> bool {
        matches!(construct, Construct::Element { .. })
    }

    /// The namespace that a prefix is bound to at the current place; empty when there is none.
    fn namespace_of(&self, prefix: &str) -> Option<Str> {
        if prefix == "xml" {
            return Some(Str::from(XML_NAMESPACE));
        }
        namespace_among(&self.open, prefix)
    }

    /// Binds the prefix of a name that the open element uses.
    fn declare(&mut self, prefix: &str, uri: &str) -> Result<()> {
        self.bind(prefix, uri, Reason::Name)
    }

    pub(super) fn bind(&mut self, prefix: &str, uri: &str, reason: Reason) -> Result<()> {
        let is_known = self.namespace_of(prefix).unwrap_or_default() == uri;
        if !is_known && self.declared >= XML_NAMESPACES_MAX {
            let what = "the number of in-scope namespace declarations of an element";
            return sink(Err(SinkError::TooLarge { what, max: XML_NAMESPACES_MAX }));
        }
        if let Some(open) = self.open.last_mut() {
            let unseen = open.unseen.iter().position(|unseen| unseen == prefix);
            if let Some(at) = unseen {
                open.unseen.swap_remove(at);
            }
            let is_new = !is_known || unseen.is_some();
            if is_new || matches!(reason, Reason::Written | Reason::Node) {
                open.bindings.push(Binding { prefix: prefix.into(), uri: uri.into(), reason, is_new });
            }
            if !is_known {
                open.namespaces.push((prefix.into(), uri.into()));
                self.declared += 1;
            }
            if let (Some(held), false) = (&mut open.held, is_known) {
                held.namespaces.push((prefix.into(), uri.into()));
                return Ok(());
            }
        }
        if is_known { Ok(()) } else { sink(self.sink.namespace(prefix, uri)) }
    }

    pub(super) fn start_element(&mut self, name: &QName) -> Result<()> {
        self.content()?;
        sink(self.sink.start_element(name))?;
        let name = Some((name.prefix.clone(), name.uri.clone()));
        self.open.push(Open { name, attributes_from: self.attributes.len(), ..Open::default() });
        Ok(())
    }

    /// Whether the name of the open element uses this prefix for another namespace.
    pub(super) fn is_named_otherwise(&self, prefix: &str, uri: &str) -> bool {
        let name = self.open.last().and_then(|open| open.name.as_ref());
        name.is_some_and(|(own, its)| own == prefix && its != uri)
    }

    /// Begins an element. Its start tag is sent when its content begins.
    pub(super) fn hold_element(&mut self, name: QName) -> Result<()> {
        self.content()?;
        let own = (name.prefix.clone(), name.uri.clone());
        let held = Some(Box::new(StartTag { name, namespaces: Vec::new(), attributes: Vec::new() }));
        self.open.push(Open { name: Some(own), held, attributes_from: self.attributes.len(), ..Open::default() });
        Ok(())
    }

    /// Says that the open element stands between the tags of a direct constructor. It is then not a copy, and inherits
    /// only the namespaces that the surrounding constructors declare by attributes (XQuery 3.1 §3.9.1.3, rule 1c, and
    /// §3.9.4).
    pub(super) fn nest(&mut self) {
        if let [.., around, open] = &mut self.open[..] {
            let unseen = around.bindings.iter().filter(|binding| binding.is_new && !binding.is_written());
            open.unseen.extend(unseen.map(|binding| binding.prefix.clone()));
        }
    }

    pub(super) fn end_element(&mut self) -> Result<()> {
        self.start_tag()?;
        if let Some(open) = self.open.pop() {
            self.declared -= open.namespaces.len();
            self.attributes.truncate(open.attributes_from);
        }
        self.after_atomic = false;
        sink(self.sink.end_element())
    }

    /// Says that content of the open element begins.
    pub(super) fn content(&mut self) -> Result<()> {
        self.after_atomic = false;
        if let Some(open) = self.open.last_mut() {
            open.has_content = true;
        }
        self.start_tag()
    }

    /// Sends the part of the open element's start tag that has not been sent yet.
    fn start_tag(&mut self) -> Result<()> {
        let Some(open) = self.open.last_mut() else { return Ok(()) };
        if open.held.is_none() && open.unseen.is_empty() {
            return Ok(());
        }
        let unseen = std::mem::take(&mut open.unseen);
        if let Some(tag) = open.held.take() {
            sink(self.sink.start_element(&tag.name))?;
            for (prefix, uri) in &tag.namespaces {
                sink(self.sink.namespace(prefix, uri))?;
            }
            for (name, value) in &tag.attributes {
                sink(self.sink.attribute(name, value, is_xml_id(name)))?;
            }
        }
        for prefix in unseen {
            if self.namespace_of(&prefix).is_some_and(|uri| !uri.is_empty()) {
                self.declared += 1;
                sink(self.sink.namespace(&prefix, ""))?;
                if let Some(open) = self.open.last_mut() {
                    open.namespaces.push((prefix, Str::default()));
                }
            }
        }
        Ok(())
    }

    /// Declares the namespace of the open element's own name, if necessary.
    pub(super) fn declare_own_name(&mut self) -> Result<()> {
        let Some((prefix, uri)) = self.open.last().and_then(|open| open.name.as_ref()) else { return Ok(()) };
        // While nothing is declared, a name in no namespace needs no declaration.
        if self.declared == 0 && prefix.is_empty() && uri.is_empty() || prefix == "xml" {
            return Ok(());
        }
        let (prefix, uri) = (prefix.clone(), uri.clone());
        self.declare(&prefix, &uri)
    }

    pub(super) fn text(&mut self, text: &str) -> Result<()> {
        if !text.is_empty() {
            self.content()?;
            sink(self.sink.text(text))?;
        }
        Ok(())
    }

    /// Adds an attribute. Errors: XQTY0024 after content, XPTY0004 in a document, XQDY0025 for a second attribute with
    /// the name.
    pub(super) fn attribute(&mut self, name: &QName, value: &str) -> Result<()> {
        self.after_atomic = false;
        let normal = if is_xml_id(name) { Cow::Owned(collapse(value)) } else { Cow::Borrowed(value) };
        let Some(open) = self.open.last_mut() else {
            return sink(self.sink.attribute(name, &normal, is_xml_id(name)));
        };
        if open.is_document {
            return Err(fail("XPTY0004", format!("attribute {name} cannot be a child of a document node")));
        }
        if open.has_content {
            return Err(fail("XQTY0024", format!("attribute {name} must precede all other content of the element")));
        }
        if self.attributes[open.attributes_from..].contains(name) {
            return Err(fail("XQDY0025", format!("duplicate attribute {name}")));
        }
        if self.attributes.len() - open.attributes_from >= XML_ATTRIBUTES_MAX {
            return sink(Err(SinkError::TooLarge {
                what: "the number of attributes of an element",
                max: XML_ATTRIBUTES_MAX,
            }));
        }
        self.attributes.push(name.clone());
        let name = self.attribute_prefix(name)?;
        if let Some(held) = self.open.last_mut().and_then(|open| open.held.as_mut()) {
            held.attributes.push((name, Str::from(&*normal)));
            return Ok(());
        }
        sink(self.sink.attribute(&name, &normal, is_xml_id(&name)))
    }

    /// The name of an attribute with a prefix that is bound to its namespace. Declares a prefix if necessary.
    fn attribute_prefix(&mut self, name: &QName) -> Result<QName> {
        if name.uri.is_empty() || name.uri == XML_NAMESPACE {
            return Ok(name.clone());
        }
        let mut prefix = name.prefix.clone();
        let conflicts = |this: &Self, prefix: &str| {
            this.open.last().is_some_and(|open| {
                open.bindings.iter().any(|known| known.prefix == prefix && known.uri != name.uri)
                    || open.name.as_ref().is_some_and(|(own, uri)| own == prefix && *uri != name.uri)
            })
        };
        let mut number = 0;
        while prefix.is_empty() || conflicts(self, &prefix) {
            prefix = numbered_prefix(number);
            number += 1;
        }
        self.declare(&prefix, &name.uri)?;
        Ok(QName::new(prefix, name.uri.clone(), name.local.clone()))
    }

    /// Adds a namespace node to the open element. Errors: XQTY0024, XPTY0004 in a document, XQDY0102.
    pub(super) fn namespace_node(&mut self, prefix: &str, uri: &str) -> Result<()> {
        self.after_atomic = false;
        let Some(open) = self.open.last() else { return Ok(()) };
        if open.is_document {
            return Err(fail(
                "XPTY0004",
                format!("a namespace node for prefix {prefix:?} cannot be a child of a document node"),
            ));
        }
        if open.has_content {
            return Err(fail("XQTY0024", "a namespace node must precede all other content of the element"));
        }
        let other = |binding: &&Binding| binding.prefix == prefix && binding.uri != uri;
        let is_fixed = |binding: &Binding| matches!(binding.reason, Reason::Written | Reason::Node);
        let is_fixed = open.bindings.iter().filter(other).any(is_fixed);
        let own = open.name.as_ref().filter(|(own, its)| own == prefix && its != uri);
        let is_used = own.is_some()
            || self.attributes[open.attributes_from..].iter().any(|name| name.prefix == prefix && name.uri != uri)
            || open.bindings.iter().any(|binding| other(&binding));
        // A name in no namespace cannot have a prefix.
        if is_fixed || own.is_some_and(|(_, its)| its.is_empty()) || is_used && open.held.is_none() {
            return Err(fail("XQDY0102", format!("prefix {prefix:?} is bound to two namespaces on one element")));
        }
        if is_used {
            self.give_up_prefix(prefix)?;
        }
        if prefix == "xml" { Ok(()) } else { self.bind(prefix, uri, Reason::Node) }
    }

    /// Gives other prefixes to the names in the held start tag that use `prefix`, because a namespace node needs it.
    fn give_up_prefix(&mut self, prefix: &str) -> Result<()> {
        let is_free = |candidate: &Str| self.namespace_of(candidate).is_none();
        let new = (0..).map(numbered_prefix).find(is_free).expect("numbers do not end before prefixes do");
        let Some(open) = self.open.last_mut() else { return Ok(()) };
        let Some(tag) = &mut open.held else { return Ok(()) };
        let attributes = tag.attributes.iter_mut().map(|(name, _)| name);
        let names = std::iter::once(&mut tag.name).chain(attributes).filter(|name| name.prefix == prefix);
        let mut uri = Str::default();
        let mut is_used = false;
        for name in names {
            name.prefix = new.clone();
            uri = name.uri.clone();
            is_used = true;
        }
        open.name = Some((tag.name.prefix.clone(), tag.name.uri.clone()));
        tag.namespaces.retain(|(known, _)| known != prefix);
        let before = open.namespaces.len();
        open.namespaces.retain(|(known, _)| known != prefix);
        self.declared -= before - open.namespaces.len();
        open.bindings.retain(|binding| binding.prefix != prefix);
        if is_used { self.declare(&new, &uri) } else { Ok(()) }
    }

    /// Copies a node. Of a document its children are copied.
    fn copy(&mut self, node: &Node) -> Result<()> {
        match node.kind() {
            NodeKind::Attribute if node.is_namespace() => {
                let prefix = node.name().expect("namespace nodes have names").local.clone();
                return self.namespace_node(&prefix, node.string_value());
            }
            NodeKind::Attribute => {
                let name = node.name().expect("attributes have names").clone();
                return self.attribute(&name, node.string_value());
            }
            NodeKind::Document => {
                let mut rows = Vec::new();
                let (axis, any) = (phoenixmldb_xdm::axes::Axis::Child, phoenixmldb_xdm::axes::NodeTest::Any);
                phoenixmldb_xdm::axes::step(&node.tree, node.pre, axis, any, &mut rows);
                return rows.into_iter().try_for_each(|pre| self.copy(&Node { tree: node.tree.clone(), pre }));
            }
            NodeKind::Element | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction => {}
        }
        // The copy is XML, in which a JSON string may need escapes.
        let escaped = phoenixmldb_xdm::json_markup::with_escapes(node);
        let node = &*escaped;
        let tree = &node.tree;
        self.content()?;
        if self.declared == 0 && tree.declares_nothing() && node.kind() != NodeKind::Text {
            return sink(self.sink.subtree(tree, node.pre));
        }
        let around = self.open.len();
        let last = node.pre + tree.size(node.pre);
        // Last rows of the open elements in the copy.
        let mut ends: Vec<u32> = Vec::new();
        for pre in node.pre..=last {
            while ends.last().is_some_and(|end| *end < pre) {
                ends.pop();
                self.end_element()?;
            }
            let value = tree.string_value(pre);
            let name = tree.names().get(tree.name_id(pre));
            match (tree.kind(pre), name) {
                (NodeKind::Element, Some(name)) => {
                    self.start_element(name)?;
                    self.copy_namespaces(node, pre, name, around)?;
                    ends.push(pre + tree.size(pre));
                }
                (NodeKind::Attribute, Some(name)) => {
                    if !name.prefix.is_empty() && name.prefix != "xml" {
                        self.declare(&name.prefix, &name.uri)?;
                    }
                    sink(self.sink.attribute(name, value, tree.is_id(pre)))?;
                }
                (NodeKind::Text, _) => self.text(value)?,
                (NodeKind::Comment, _) => {
                    self.content()?;
                    sink(self.sink.comment(value))?;
                }
                (NodeKind::ProcessingInstruction, Some(name)) => {
                    self.content()?;
                    sink(self.sink.processing_instruction(&name.local, value))?;
                }
                _ => {}
            }
        }
        for _ in ends {
            self.end_element()?;
        }
        Ok(())
    }

    /// Declares the namespaces of a copied element: its own ones and, at the top of the copy, those of its ancestors.
    /// `around` is the number of open elements around the copy.
    fn copy_namespaces(&mut self, node: &Node, pre: u32, name: &QName, around: usize) -> Result<()> {
        let tree = &node.tree;
        let top = pre == node.pre;
        let own = top || !tree.declarations(pre).is_empty();
        if top && !self.copy_inherit {
            // Namespaces declared around the copy must not be visible in it.
            let declared: Vec<Str> =
                self.open.iter().flat_map(|open| open.namespaces.iter().map(|(prefix, _)| prefix.clone())).collect();
            for prefix in declared {
                let needed = tree.namespace_of(pre, &prefix);
                if needed.is_none() && !prefix.is_empty() {
                    self.declare(&prefix, "")?;
                }
            }
        }
        if self.copy_preserve && own {
            let mut at = Some(pre);
            let mut seen: Vec<Str> = Vec::new();
            while let Some(row) = at {
                for (prefix, uri) in tree.declarations(row) {
                    if seen.contains(prefix) {
                        continue;
                    }
                    seen.push(prefix.clone());
                    if uri.is_empty() && !prefix.is_empty() && self.copy_inherit {
                        // Prefixes that the original does not bind are inherited from the surroundings of the copy.
                        let inherited = namespace_among(&self.open[..around], prefix).unwrap_or_default();
                        self.declare(prefix, &inherited)?;
                    } else {
                        self.declare(prefix, uri)?;
                    }
                }
                at = if top { tree.parent(row) } else { None };
            }
        }
        if name.prefix != "xml" { self.declare(&name.prefix, &name.uri) } else { Ok(()) }
    }

    /// Adds a node of a content expression. An empty text node disappears, but separates the values before and after
    /// it.
    pub(super) fn node(&mut self, node: &Node) -> Result<()> {
        if node.kind() == NodeKind::Text {
            self.after_atomic = false;
            return self.text(node.string_value());
        }
        if self.is_outermost() && matches!(node.kind(), NodeKind::Element | NodeKind::Document) {
            self.has_own_response = is_own_response(node);
        }
        self.copy(node)
    }

    /// Adds the items of a content expression (§3.9.1.3). Error: XQTY0105 for functions.
    pub(super) fn items(&mut self, value: &Sequence, budget: &QueryBudget) -> Result<()> {
        for item in value {
            match &item {
                Item::Function(Function::Array(_)) => {
                    Flattened::new(Sequence::One(item)).try_for_each(|item| self.item(&item, budget))?;
                }
                item => self.item(item, budget)?,
            }
        }
        Ok(())
    }

    pub(super) fn item(&mut self, item: &Item, budget: &QueryBudget) -> Result<()> {
        match item {
            Item::Node(node) => self.node(node)?,
            Item::Atomic(atomic) => {
                let text = budget.text_of(atomic)?;
                if self.after_atomic {
                    self.text(" ")?;
                }
                self.text(&text)?;
                if text.is_empty()
                    && let Some(open) = self.open.last_mut()
                {
                    open.has_content |= open.is_document;
                }
                self.after_atomic = true;
            }
            Item::Function(_) => return Err(fail("XQTY0105", "element content must not contain a function item")),
        }
        Ok(())
    }
}

/// The namespace that the innermost of some open elements binds a prefix to; empty when that undeclares the prefix.
fn namespace_among(open: &[Open], prefix: &str) -> Option<Str> {
    let declared = open.iter().rev().flat_map(|open| open.namespaces.iter().rev());
    declared.into_iter().find(|(known, _)| known == prefix).map(|(_, uri)| uri.clone())
}

/// A generated prefix, for names that have no usable one.
fn numbered_prefix(number: u32) -> Str {
    Str::from(format!("ns{number}"))
}

pub(super) fn collapse(text: &str) -> String {
    text.split([' ', '\t', '\n', '\r']).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}
