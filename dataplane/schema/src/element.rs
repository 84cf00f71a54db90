//! An element of a schema document, which knows its module and line.

use crate::error::SchemaError;
use crate::limits::SCHEMA_DEPTH_MAX;
use crate::text::Lines;
use phoenixmldb_xdm::{Node, NodeKind, ParseOptions, QName, Str, Tree, parse_xml};
use std::fmt::Display;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Element {
    pub(crate) node: Node,
    /// The line of each row of the tree.
    lines: Arc<[Option<u32>]>,
}

pub(crate) enum Content<'a> {
    Element(Element),
    Text(&'a str),
}

/// The rows of the attributes and children of a node.
pub(crate) fn child_rows(tree: &Tree, parent: u32) -> impl Iterator<Item = u32> {
    let within = move |row: u32| Some(row).filter(|row| *row <= parent + tree.size(parent));
    std::iter::successors(within(parent + 1), move |row| within(row + tree.size(*row) + 1))
}

/// The number of elements before a row.
pub(crate) fn elements_before(tree: &Tree, row: u32) -> usize {
    (0..row).filter(|row| tree.kind(*row) == NodeKind::Element).count()
}

impl Element {
    /// Parses a document, and returns its root element.
    pub(crate) fn parse(uri: &str, bytes: &[u8]) -> Result<Self, SchemaError> {
        let options = ParseOptions { document_uri: Some(uri.into()), ..ParseOptions::default() };
        let tree = parse_xml(bytes, &options)
            .map_err(|error| SchemaError::new(uri, Some(error.line), SchemaError::MALFORMED, error.message))?;
        let by_element = Lines::of(bytes, elements_before(&tree, tree.len()));
        Self::root_of(&tree, |element| by_element.get(element))
    }

    /// The root element of a tree with a document URI. `line_of` takes the number of an element in document order.
    pub(crate) fn root_of(tree: &Arc<Tree>, line_of: impl Fn(usize) -> Option<u32>) -> Result<Self, SchemaError> {
        let mut lines = vec![None; tree.len() as usize];
        for (element, row) in (0..tree.len()).filter(|row| tree.kind(*row) == NodeKind::Element).enumerate() {
            lines[row as usize] = line_of(element);
        }
        let document = Self { node: Node::root_of(tree), lines: lines.into() };
        if let Some(deep) = document.subtree().find(|each| usize::from(tree.level(each.node.pre)) > SCHEMA_DEPTH_MAX) {
            return Err(deep.too_deep("elements"));
        }
        Ok(document.children().next().expect("a well-formed document has a root element"))
    }

    fn at(&self, pre: u32) -> Option<Self> {
        (self.node.tree.kind(pre) == NodeKind::Element)
            .then(|| Self { node: Node { tree: self.node.tree.clone(), pre }, lines: self.lines.clone() })
    }

    pub(crate) fn uri(&self) -> &Str {
        self.node.tree.document_uri().expect("set when it was parsed")
    }

    pub(crate) fn line(&self) -> Option<u32> {
        self.lines[self.node.pre as usize]
    }

    pub(crate) fn name(&self) -> &QName {
        self.node.name().expect("an element has a name")
    }

    /// The local name, which is empty if the element is in another namespace.
    pub(crate) fn name_in(&self, namespace: &str) -> &str {
        if self.name().uri == namespace { &self.name().local } else { "" }
    }

    pub(crate) fn attributes(&self) -> impl Iterator<Item = (&QName, &str)> {
        let tree = &*self.node.tree;
        child_rows(tree, self.node.pre)
            .take_while(|row| tree.kind(*row) == NodeKind::Attribute)
            .filter_map(|row| Some((tree.names().get(tree.name_id(row))?, tree.string_value(row))))
    }

    pub(crate) fn attribute(&self, local: &str) -> Option<&str> {
        self.attributes().find(|(name, _)| name.uri.is_empty() && name.local == local).map(|(_, value)| value)
    }

    pub(crate) fn required(&self, local: &str) -> Result<&str, SchemaError> {
        self.attribute(local)
            .ok_or_else(|| self.invalid(format!("<{}> needs the attribute {local}", self.name().lexical())))
    }

    pub(crate) fn content(&self) -> impl Iterator<Item = Content<'_>> {
        let tree = &*self.node.tree;
        child_rows(tree, self.node.pre).filter_map(|row| {
            let text = (tree.kind(row) == NodeKind::Text).then(|| Content::Text(tree.string_value(row)));
            text.or_else(|| self.at(row).map(Content::Element))
        })
    }

    pub(crate) fn parent(&self) -> Option<Self> {
        self.at(self.node.parent()?.pre)
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = Self> {
        child_rows(&self.node.tree, self.node.pre).filter_map(|row| self.at(row))
    }

    /// The element and its descendants.
    pub(crate) fn subtree(&self) -> impl Iterator<Item = Self> {
        (self.node.pre..=self.node.pre + self.node.tree.size(self.node.pre)).filter_map(|row| self.at(row))
    }

    /// The size of all names and values in the subtree, which entities can make larger than its text.
    pub(crate) fn content_bytes(&self) -> usize {
        let of_tag = |each: Self| {
            let attributes: usize = each.attributes().map(|(name, value)| name.local.len() + value.len()).sum();
            "</>".len() + each.name().local.len() + attributes
        };
        self.node.string_value().len() + self.subtree().map(of_tag).sum::<usize>()
    }

    pub(crate) fn error(&self, code: &str, message: impl Display) -> SchemaError {
        SchemaError::new(self.uri(), self.line(), code, message)
    }

    pub(crate) fn invalid(&self, message: impl Display) -> SchemaError {
        self.error(SchemaError::INVALID, message)
    }

    pub(crate) fn too_deep(&self, what: &str) -> SchemaError {
        self.error(SchemaError::LIMIT, format!("{what} are nested more than {SCHEMA_DEPTH_MAX} levels deep"))
    }
}
