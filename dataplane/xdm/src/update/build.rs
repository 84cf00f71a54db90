//! Builds the new tree that results from the changes to an old one.
//!
//! Subtrees without changes are copied as column ranges. All other rows are visited in order, with a list of the open
//! elements, so that no depth of the data can exhaust the stack. The namespace declarations of open elements are
//! tracked, so that the names of inserted and renamed nodes keep their meaning at their new place.

use super::changes::{Changes, Final, TreeChanges, name_of};
use super::{Content, json_type, stays_id};
use crate::builder::text_tree;
use crate::error::{Result, fail};
use crate::events::{EventSink, SinkError};
use crate::json_markup::without_escapes;
use crate::limits::{XML_ATTRIBUTES_MAX, XML_NAMESPACES_MAX};
use crate::names::QName;
use crate::tree::{NodeKind, Tree};
use crate::{Str, TreeBuilder};
use std::sync::Arc;

/// An element or document whose content is being built.
struct Open {
    /// Its row in the old tree, and the last row below it.
    row: u32,
    last: u32,
    element: Element,
    is_document: bool,
}

/// What an element changes for the elements below it.
#[derive(Default)]
struct Element {
    /// Number of namespace bindings around the element.
    outer_bindings: usize,
    /// Whether names without a prefix may have changed their meaning. The elements below are then visited one by one.
    careful: bool,
    /// Prefixes that an update bound here, and that the elements below do not inherit.
    hidden: Vec<Str>,
}

/// The state while one tree is built.
struct Pass<'a> {
    changes: &'a TreeChanges<'a>,
    root: u32,
    out: TreeBuilder,
    /// Namespace declarations of the open elements, the innermost last.
    bindings: Vec<(Str, Str)>,
    open: Vec<Open>,
    /// While the replacement of a JSON list or object is built: name and kind of the replaced element.
    replaced: Option<(&'a QName, &'static str)>,
    inherit: bool,
}

/// Builds the subtree at row `root` with the changes applied.
pub(super) fn build(changes: &TreeChanges<'_>, root: u32, inherit: bool) -> Result<Arc<Tree>> {
    let tree = changes.tree;
    if tree.kind(root) == NodeKind::Text {
        let value = changes.by_row.get(&root).and_then(|changes| changes.value);
        return Ok(text_tree(value.map_or(tree.string_value(root), |value| value)));
    }
    let uri = if root == 0 { tree.document_uri().cloned() } else { None };
    let out = TreeBuilder::new(uri).with_base_uri(tree.base_uri().cloned()).with_json(tree.is_json());
    let mut pass = Pass { changes, root, out, bindings: Vec::new(), open: Vec::new(), replaced: None, inherit };
    pass.run().map_err(|error| fail("XQDY0901", error.to_string()))?;
    if root == 0 {
        pass.out.keep_doctype(tree);
    }
    without_escapes(pass.out.finish()).map_err(|error| fail("XQDY0901", error.to_string()))
}

impl<'a> Pass<'a> {
    fn run(&mut self) -> std::result::Result<(), SinkError> {
        let end = self.root + self.changes.tree.size(self.root);
        let mut row = self.root;
        loop {
            while self.open.last().is_some_and(|open| open.last < row) {
                self.close()?;
            }
            if row > end {
                return Ok(());
            }
            row = self.visit(row)?;
        }
    }

    /// Builds what replaces a row. Returns the next row to visit.
    fn visit(&mut self, row: u32) -> std::result::Result<u32, SinkError> {
        let tree: &Tree = self.changes.tree;
        let behind = row + tree.size(row) + 1;
        if let Some(stop) = self.untouched_until(row) {
            self.out.copy_rows(tree, row, stop - 1)?;
            return Ok(stop);
        }
        let changes = self.changes.by_row.get(&row);
        if let Some(changes) = changes.filter(|_| row != self.root) {
            self.insert(&changes.before)?;
            if changes.replacement.is_some() || changes.delete {
                self.replaced = self.changes.replaced(row);
                self.insert(changes.replacement.as_slice())?;
                self.replaced = None;
                self.insert(&changes.after)?;
                return Ok(behind);
            }
        }
        let value = changes.and_then(|changes| changes.value).map_or(tree.string_value(row), |value| value.as_str());
        match tree.kind(row) {
            NodeKind::Document => {
                self.out.start_document()?;
                return self.descend(row, row + 1, Element::default(), true);
            }
            NodeKind::Element if let Some(Changes { json_value: Some(value), name, .. }) = changes => {
                self.json_value(name.unwrap_or_else(|| name_of(tree, row)), value.tree())?;
            }
            NodeKind::Element => {
                let name = changes.and_then(|changes| changes.name).unwrap_or_else(|| name_of(tree, row));
                let mut attributes = self.changes.attributes(row);
                self.changes.adapt_json_type(row, &mut attributes);
                let hidden = self.open.last().map(|open| open.element.hidden.clone()).unwrap_or_default();
                let element = self.start(tree, row, name, &attributes, &hidden)?;
                let content = (row + 1..behind).find(|row| tree.kind(*row) != NodeKind::Attribute).unwrap_or(behind);
                return self.descend(row, content, element, false);
            }
            NodeKind::Attribute => {
                let name = changes.and_then(|changes| changes.name).unwrap_or_else(|| name_of(tree, row));
                self.out.attribute(name, value, stays_id(name) || changes.is_none() && tree.is_id(row))?;
            }
            NodeKind::Text => self.out.text(value)?,
            NodeKind::Comment => self.out.comment(value)?,
            NodeKind::ProcessingInstruction => {
                let name = changes.and_then(|changes| changes.name).unwrap_or_else(|| name_of(tree, row));
                self.out.processing_instruction(&name.local, value)?;
            }
        }
        if let Some(changes) = changes.filter(|_| row != self.root) {
            self.insert(&changes.after)?;
        }
        Ok(behind)
    }

    /// Builds an element with the attributes and the content of the root element of `value`.
    fn json_value(&mut self, name: &QName, value: &Tree) -> std::result::Result<(), SinkError> {
        self.out.start_element(name)?;
        let mut row = 2;
        while row < value.len() && value.kind(row) == NodeKind::Attribute {
            self.out.attribute(name_of(value, row), value.string_value(row), false)?;
            row += 1;
        }
        if row < value.len() {
            self.out.copy_rows(value, row, value.len() - 1)?;
        }
        self.out.end_element()
    }

    /// The row behind the siblings, from `row` on, that can be copied unchanged; `None` when `row` itself cannot.
    fn untouched_until(&self, row: u32) -> Option<u32> {
        let parent = self.open.last()?;
        if parent.element.careful || !parent.element.hidden.is_empty() {
            return None;
        }
        let tree = self.changes.tree;
        let Some(mut touched) = self.changes.next_in(row, parent.last) else { return Some(parent.last + 1) };
        while tree.parent(touched) != Some(parent.row) {
            touched = tree.parent(touched)?;
        }
        Some(touched).filter(|touched| *touched > row)
    }

    /// Enters an element or document, and builds what is inserted before its children. Returns the row of its first
    /// child.
    fn descend(
        &mut self,
        row: u32,
        content: u32,
        element: Element,
        is_document: bool,
    ) -> std::result::Result<u32, SinkError> {
        let last = row + self.changes.tree.size(row);
        self.open.push(Open { row, last, element, is_document });
        let Some(changes) = self.changes.by_row.get(&row) else { return Ok(content) };
        match changes.content {
            Some(text) => {
                self.out.text(text)?;
                Ok(last + 1)
            }
            None => {
                self.insert(&changes.first)?;
                Ok(content)
            }
        }
    }

    /// Ends the innermost element or document. Builds what is inserted behind its children and behind itself.
    fn close(&mut self) -> std::result::Result<(), SinkError> {
        let row = self.open.last().expect("called when something is open").row;
        let changes = self.changes.by_row.get(&row);
        if let Some(changes) = changes.filter(|changes| changes.content.is_none()) {
            self.insert(&changes.into)?;
            self.insert(&changes.last)?;
        }
        let open = self.open.pop().expect("it is open still");
        if open.is_document {
            return self.out.end_document();
        }
        self.out.end_element()?;
        self.bindings.truncate(open.element.outer_bindings);
        match changes.filter(|_| row != self.root) {
            Some(changes) => self.insert(&changes.after),
            None => Ok(()),
        }
    }

    fn insert(&mut self, contents: &[&Content]) -> std::result::Result<(), SinkError> {
        let hidden = if self.inherit { Vec::new() } else { self.prefixes_in_scope() };
        for tree in contents.iter().map(|content| &**content.tree()) {
            let mut row = 1;
            while row < tree.len() {
                self.graft(tree, row, &hidden)?;
                row += tree.size(row) + 1;
            }
        }
        Ok(())
    }

    fn prefixes_in_scope(&self) -> Vec<Str> {
        let mut prefixes: Vec<Str> = self.bindings.iter().map(|(prefix, _)| prefix.clone()).collect();
        prefixes.sort_unstable();
        prefixes.dedup();
        prefixes.retain(|prefix| !self.bound(prefix).is_empty());
        prefixes
    }

    /// Inserts a subtree of another tree.
    fn graft(&mut self, tree: &Tree, top: u32, hidden: &[Str]) -> std::result::Result<(), SinkError> {
        let last = top + tree.size(top);
        let mut open: Vec<(u32, Element)> = Vec::new();
        let mut row = top;
        loop {
            while open.last().is_some_and(|(end, _)| *end < row) {
                let (_, element) = open.pop().expect("there is one");
                self.bindings.truncate(element.outer_bindings);
                self.out.end_element()?;
            }
            if row > last {
                return Ok(());
            }
            match open.last() {
                Some((end, element)) if !element.careful => {
                    self.out.copy_rows(tree, row, *end)?;
                    row = end + 1;
                }
                _ if tree.kind(row) == NodeKind::Element => {
                    let end = row + tree.size(row);
                    let owned = (row + 1..=end).take_while(|row| tree.kind(*row) == NodeKind::Attribute);
                    let mut attributes: Vec<Final<'_>> = owned
                        .map(|row| {
                            let (name, value, is_id) = (name_of(tree, row), tree.string_value(row), tree.is_id(row));
                            Final { name, value, is_id }
                        })
                        .collect();
                    let content = row + 1 + u32::try_from(attributes.len()).expect("they are rows of the tree");
                    let name = name_of(tree, row);
                    if row == top && content > end {
                        let emptied = self.replaced.filter(|(replaced, _)| *replaced == name);
                        json_type::keep(emptied.map(|(_, kind)| kind), &mut attributes);
                    }
                    let hidden = if row == top { hidden } else { &[] };
                    let element = self.start(tree, row, name, &attributes, hidden)?;
                    open.push((end, element));
                    row = content;
                }
                _ => {
                    self.out.copy_rows(tree, row, row)?;
                    row += 1;
                }
            }
        }
    }

    /// The namespace that a prefix is bound to; empty when there is none.
    fn bound(&self, prefix: &str) -> Str {
        let found = self.bindings.iter().rev().find(|(known, _)| known == prefix);
        found.map(|(_, uri)| uri.clone()).unwrap_or_default()
    }

    fn declare(&mut self, prefix: &Str, uri: &Str) -> std::result::Result<(), SinkError> {
        if self.bound(prefix) == *uri {
            return Ok(());
        }
        self.bindings.push((prefix.clone(), uri.clone()));
        if self.bindings.len() > XML_NAMESPACES_MAX {
            let what = "the number of in-scope namespace declarations of an element";
            return Err(SinkError::TooLarge { what, max: XML_NAMESPACES_MAX });
        }
        self.out.namespace(prefix, uri)
    }

    /// Begins an element with its attributes. `row` is the element's place in `tree`; `hidden` prefixes are not
    /// inherited.
    fn start(
        &mut self,
        tree: &Tree,
        row: u32,
        name: &QName,
        attributes: &[Final<'_>],
        hidden: &[Str],
    ) -> std::result::Result<Element, SinkError> {
        if attributes.len() > XML_ATTRIBUTES_MAX {
            return Err(SinkError::TooLarge {
                what: "the number of attributes of an element",
                max: XML_ATTRIBUTES_MAX,
            });
        }
        let outer_bindings = self.bindings.len();
        self.out.start_element(name)?;
        let around;
        let declared = if self.open.is_empty() && row != 0 {
            around = tree.namespaces_in_scope(row);
            &around[..]
        } else {
            tree.declarations(row)
        };
        for prefix in hidden {
            let is_used = declared.iter().any(|(known, _)| known == prefix)
                || name.prefix == *prefix
                || attributes.iter().any(|attribute| binds_prefix(attribute.name, prefix));
            if !is_used {
                self.declare(prefix, &Str::default())?;
            }
        }
        for (prefix, uri) in declared {
            // An element that was moved out of its namespace cannot keep the declaration of its prefix.
            if *prefix != name.prefix || *uri == name.uri {
                self.declare(prefix, uri)?;
            }
        }
        if name.prefix != "xml" {
            self.declare(&name.prefix, &name.uri)?;
        }
        let mut prefixed = Vec::with_capacity(attributes.len());
        for attribute in attributes {
            prefixed.push(self.attribute_name(attribute.name, name, outer_bindings)?);
        }
        for (attribute, name) in attributes.iter().zip(&prefixed) {
            self.out.attribute(name.as_ref().unwrap_or(attribute.name), attribute.value, attribute.is_id)?;
        }
        let before = |prefix: &str| tree.namespace_of(row, prefix).unwrap_or_default();
        let careful = self.bound("") != before("");
        let hidden = if self.inherit {
            Vec::new()
        } else {
            let bound = self.bindings[outer_bindings..].iter();
            let new = bound.filter(|(prefix, uri)| !uri.is_empty() && before(prefix) != *uri);
            new.map(|(prefix, _)| prefix.clone()).collect()
        };
        Ok(Element { outer_bindings, careful, hidden })
    }

    /// Declares the prefix of an attribute. Returns the name with another prefix if its own is taken.
    fn attribute_name(
        &mut self,
        name: &QName,
        element: &QName,
        outer_bindings: usize,
    ) -> std::result::Result<Option<QName>, SinkError> {
        if name.uri.is_empty() || name.uri == crate::names::XML_NAMESPACE {
            return Ok(None);
        }
        let taken = |pass: &Self, prefix: &str| {
            let here = pass.bindings[outer_bindings..].iter().any(|(known, _)| known == prefix);
            pass.bound(prefix) != name.uri && (here || element.prefix == prefix)
        };
        if !name.prefix.is_empty() && !taken(self, &name.prefix) {
            self.declare(&name.prefix, &name.uri)?;
            return Ok(None);
        }
        let known = self.bindings.iter().rev().map(|(prefix, _)| prefix.clone());
        let mut known = known.filter(|prefix| !prefix.is_empty() && self.bound(prefix) == name.uri);
        let prefix = known.next().unwrap_or_else(|| {
            let free = |prefix: &Str| self.bound(prefix).is_empty() && !taken(self, prefix);
            (0_u32..)
                .map(|number| Str::from(format!("ns{number}")))
                .find(free)
                .expect("there are more numbers than prefixes")
        });
        self.declare(&prefix, &name.uri)?;
        Ok(Some(QName::new(prefix, name.uri.clone(), name.local.clone())))
    }
}

fn binds_prefix(name: &QName, prefix: &Str) -> bool {
    !name.prefix.is_empty() && name.prefix == *prefix
}
