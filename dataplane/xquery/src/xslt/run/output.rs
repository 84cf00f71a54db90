//! The destination of instructions: a document, a sequence of items, or the string value of a node.

use super::state::Retained;
use super::tree_writer::{TreeWriter, sink};
use crate::limits::OUTPUT_UNCHARGED_BYTES_MAX;
use crate::web::{is_own_response, marked};
use phoenixmldb_xdm::builder::{namespace_tree, text_document, text_tree};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::names::is_xml_id;
use phoenixmldb_xdm::serialize::UNESCAPED_TARGET;
use phoenixmldb_xdm::{
    EventSink, Flattened, Function, Item, Node, NodeKind, QName, QueryBudget, Sequence, SinkError, Str, TreeBuilder,
    size,
};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Document,
    Items,
    SimpleContent,
}

/// What was written last, which decides whether a separator is due.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Last {
    Nothing,
    Text,
    Item,
}

/// Marks a text node without a parent, on its way to the serializer.
struct Unescaped;

pub(super) struct Output {
    target: Target,
    /// The document, or an element without a parent while it is open. A document that has only text needs none.
    writer: Option<Box<TreeWriter>>,
    text: String,
    items: Vec<Item>,
    /// The base URI of a document, or the separator of simple content.
    label: Option<Str>,
    last: Last,
    after_atomic: bool,
    /// Whether the document goes straight to a serializer that writes markup.
    pub(super) is_serialized: bool,
    item_bytes: u64,
    retained: Retained,
}

/// Charges for a new tree for as long as any of its nodes is in use.
pub(super) fn tracked(node: &Node, budget: &Arc<QueryBudget>) -> Result<Node> {
    let is_response = is_own_response(node);
    if node.tree.owner().is_some() && !is_response {
        return Ok(node.clone());
    }
    let mut retained = Retained::default();
    retained.grow(budget, node.tree.bytes() as u64)?;
    budget.charge(retained.bytes() / crate::limits::WRITTEN_BYTES_PER_STEP)?;
    Ok(Node { tree: marked(node.tree.handle(None, Some(Arc::new(retained))), is_response), pre: node.pre })
}

impl Output {
    fn new(target: Target, label: Option<Str>) -> Self {
        Self {
            target,
            writer: None,
            text: String::new(),
            items: Vec::new(),
            label,
            last: Last::Nothing,
            after_atomic: false,
            is_serialized: false,
            item_bytes: 0,
            retained: Retained::default(),
        }
    }

    pub(super) fn document(base_uri: Option<Str>) -> Self {
        Self::new(Target::Document, base_uri)
    }

    pub(super) fn items() -> Self {
        Self::new(Target::Items, None)
    }

    pub(super) fn simple_content(separator: Str) -> Self {
        Self::new(Target::SimpleContent, Some(separator))
    }

    /// Whether nodes become part of a tree, and so are copied.
    #[inline]
    pub(super) fn is_in_tree(&self) -> bool {
        self.writer.is_some() || self.target == Target::Document
    }

    fn held_bytes(&self) -> u64 {
        self.item_bytes + (self.text.len() + self.writer.as_ref().map_or(0, |writer| writer.held_bytes())) as u64
    }

    /// Charges the budget for what has been written, until the output is dropped.
    #[inline]
    pub(super) fn account(&mut self, budget: &Arc<QueryBudget>) -> Result<()> {
        let grown = self.held_bytes().saturating_sub(self.retained.bytes());
        if grown <= OUTPUT_UNCHARGED_BYTES_MAX {
            return Ok(());
        }
        budget.charge(grown / crate::limits::WRITTEN_BYTES_PER_STEP)?;
        self.retained.grow(budget, grown)
    }

    /// Records the memory of items that are about to be added without being copied.
    pub(super) fn adopt(&mut self, bytes: u64) {
        if self.target == Target::Items && self.writer.is_none() {
            self.item_bytes += bytes;
        }
    }

    /// The tree that is being built. There must be one.
    pub(super) fn tree(&mut self) -> Result<&mut TreeWriter> {
        self.after_atomic = false;
        if self.writer.is_none() {
            let mut writer = Box::new(TreeWriter::new(self.label.take()));
            sink(writer.builder.start_document())?;
            writer.text(&std::mem::take(&mut self.text))?;
            self.writer = Some(writer);
        }
        Ok(self.writer.as_mut().expect("created above"))
    }

    fn separate(&mut self, next: Last) {
        let last = std::mem::replace(&mut self.last, next);
        if last == Last::Item || last == Last::Text && next == Last::Item {
            self.text.push_str(self.label.as_deref().unwrap_or_default());
        }
    }

    /// Adds a text node.
    pub(super) fn text(&mut self, text: &str) -> Result<()> {
        self.after_atomic = false;
        match (&mut self.writer, self.target) {
            (Some(writer), _) => return writer.text(text),
            (None, Target::Items) => return self.new_node(Node { tree: text_tree(text), pre: 0 }),
            (None, Target::SimpleContent) if !text.is_empty() => self.separate(Last::Text),
            (None, Target::SimpleContent | Target::Document) => {}
        }
        self.text.push_str(text);
        Ok(())
    }

    pub(super) fn unescaped_text(&mut self, text: &str) -> Result<()> {
        if self.is_serialized && !self.is_in_tree() {
            return self.new_node(Node { tree: text_tree(text).handle(None, Some(Arc::new(Unescaped))), pre: 0 });
        }
        if self.is_serialized && !text.is_empty() {
            return self.leaf(|builder| builder.processing_instruction(UNESCAPED_TARGET, text));
        }
        self.text(text)
    }

    pub(super) fn start_element(
        &mut self,
        name: QName,
        namespaces: &[(Str, Str)],
        inherits: bool,
        base_uri: impl FnOnce() -> Option<Str>,
    ) -> Result<()> {
        if !self.is_in_tree() {
            self.writer = Some(Box::new(TreeWriter::new(base_uri())));
        }
        self.tree()?.start_element(name, namespaces, inherits)
    }

    pub(super) fn end_element(&mut self, budget: &Arc<QueryBudget>) -> Result<()> {
        self.tree()?.end_element()?;
        match self.writer.take_if(|writer| self.target != Target::Document && !writer.is_in_element()) {
            Some(writer) => {
                self.retained.shrink_to(self.held_bytes());
                self.new_tree(&writer.finish(), budget)
            }
            None => Ok(()),
        }
    }

    pub(super) fn attribute(&mut self, name: &QName, value: &str) -> Result<()> {
        if self.is_in_tree() {
            return self.tree()?.attribute(name, value, false);
        }
        let prefix = if name.prefix.is_empty() && !name.uri.is_empty() { "ns0".into() } else { name.prefix.clone() };
        self.leaf(|builder| builder.attribute(&QName { prefix, ..name.clone() }, value, is_xml_id(name)))
    }

    pub(super) fn namespace(&mut self, prefix: &str, uri: &str) -> Result<()> {
        self.new_node(Node { tree: namespace_tree(prefix, uri), pre: 0 })
    }

    /// Adds a node without children.
    pub(super) fn leaf(
        &mut self,
        send: impl FnOnce(&mut TreeBuilder) -> std::result::Result<(), SinkError>,
    ) -> Result<()> {
        if self.is_in_tree() {
            return sink(send(self.tree()?.content()?));
        }
        let mut writer = TreeWriter::default();
        sink(send(&mut writer.builder))?;
        self.new_node(writer.finish())
    }

    pub(super) fn new_tree(&mut self, node: &Node, budget: &Arc<QueryBudget>) -> Result<()> {
        self.item(Item::Node(tracked(node, budget)?))
    }

    pub(super) const fn item_count(&self) -> usize {
        self.items.len()
    }

    /// Takes over up to `bytes` from variables that go out of scope, for the items from index `first` on.
    pub(super) fn adopt_variables(&mut self, first: usize, bytes: u64) {
        if bytes > 0 && first < self.items.len() {
            let below = |sum: u64, item| Some(sum + size::ITEM_BYTES + size::of_item(item)).filter(|sum| *sum < bytes);
            self.item_bytes += self.items[first..].iter().try_fold(0, below).unwrap_or(bytes);
        }
    }

    fn new_node(&mut self, node: Node) -> Result<()> {
        self.adopt(node.tree.bytes() as u64);
        self.item(Item::Node(node))
    }

    pub(super) fn copy(&mut self, node: &Node, copies_namespaces: bool) -> Result<()> {
        let tree = &node.tree;
        if node.pre == 0 && tree.owner().is_some_and(|owner| owner.is::<Unescaped>()) {
            return self.unescaped_text(node.string_value());
        }
        let is_text = match node.kind() {
            NodeKind::Document => tree.len() == 1 || tree.len() == 2 && tree.kind(1) == NodeKind::Text,
            kind => kind == NodeKind::Text,
        };
        if is_text { self.text(node.string_value()) } else { self.tree()?.copy(node, copies_namespaces) }
    }

    fn item(&mut self, item: Item) -> Result<()> {
        match (item, self.is_in_tree()) {
            (item, false) if self.target == Target::Items => {
                self.item_bytes += size::ITEM_BYTES;
                self.items.push(item);
            }
            (Item::Node(node), true) => self.copy(&node, true)?,
            (Item::Node(node), false) if node.kind() == NodeKind::Text => self.text(node.string_value())?,
            (Item::Node(node), false) => {
                self.separate(Last::Item);
                self.text.push_str(node.string_value());
            }
            (Item::Atomic(value), true) => {
                if self.after_atomic {
                    self.text(" ")?;
                }
                self.text(&value.to_str())?;
                self.after_atomic = true;
            }
            (Item::Atomic(value), false) => {
                self.separate(Last::Item);
                value.write_to(&mut self.text);
            }
            (Item::Function(_), true) => {
                let is_result = self.is_serialized && !self.tree()?.is_in_element();
                return Err(fail(
                    if is_result { "SENR0001" } else { "XTDE0450" },
                    "a map or function cannot be added to a tree; declare a type with as, or use the json output method",
                ));
            }
            (Item::Function(_), false) => return Err(fail("FOTY0013", "a map or function has no string value")),
        }
        Ok(())
    }

    pub(super) fn sequence(&mut self, value: &Sequence, budget: &Arc<QueryBudget>) -> Result<()> {
        let add = |output: &mut Self, item: Item| {
            budget.charge(1)?;
            item.as_atomic().map_or(Ok(()), |value| budget.charge_number(value))?;
            output.item(item)?;
            output.account(budget)
        };
        for item in value {
            if matches!(item, Item::Function(Function::Array(_))) && (self.is_in_tree() || self.target != Target::Items)
            {
                Flattened::new(Sequence::One(item)).try_for_each(|item| add(self, item))?;
            } else {
                add(self, item)?;
            }
        }
        Ok(())
    }

    /// Raises the error that adding a value to the open element would raise, without adding any of it.
    pub(super) fn check(&self, value: &Sequence, budget: &Arc<QueryBudget>) -> Result<()> {
        let Some(writer) = self.writer.as_ref().filter(|writer| writer.is_in_element()) else { return Ok(()) };
        let can_fail = |item: Item| {
            matches!(item, Item::Function(_)) || item.as_node().is_some_and(|node| node.kind() == NodeKind::Attribute)
        };
        if matches!(value, Sequence::Range(..)) || !value.iter().any(can_fail) {
            return Ok(());
        }
        let writer = Some(Box::new(writer.scratch_element()?));
        Self { writer, after_atomic: self.after_atomic, ..Self::items() }.sequence(value, budget)
    }

    /// Returns the items, whose memory is then held like that of any value, or the document.
    pub(super) fn finish(mut self, budget: &Arc<QueryBudget>) -> Result<Sequence> {
        self.retained = Retained::default();
        let bytes = self.held_bytes();
        if let Some(mut writer) = self.writer {
            sink(writer.builder.end_document())?;
            return tracked(&writer.finish(), budget).map(Sequence::from);
        }
        if self.target == Target::Items {
            return budget.hold(bytes).map(|()| self.items.into());
        }
        let document = Node { tree: text_document(self.text, self.label), pre: 0 };
        if bytes > OUTPUT_UNCHARGED_BYTES_MAX {
            return tracked(&document, budget).map(Sequence::from);
        }
        budget.hold(document.tree.bytes() as u64).map(|()| document.into())
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }
}
