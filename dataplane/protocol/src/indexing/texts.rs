//! Finds the nodes of a text index in a tree, and adds their words to a segment with the positions that a search sees.

use crate::indexing::values::{IndexTerms, is_at};
use crate::limits::POSITIONED_TEXT_BYTES_MAX;
use phoenixmldb_store::segments::texts::{PathStep, ROOT_PATH};
use phoenixmldb_store::segments::writer::SegmentWriter;
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::axes::{Axis, NodeTest, step};
use phoenixmldb_xdm::{Node, NodeKind, QName, Tree};
use phoenixmldb_xquery::fulltext::searched_text;
use phoenixmldb_xquery::fulltext::words::words;
use std::collections::HashSet;
use std::iter::successors;
use std::sync::Arc;

fn name_at(tree: &Tree, row: u32) -> Option<&QName> {
    let has_name = matches!(tree.kind(row), NodeKind::Element | NodeKind::Attribute);
    has_name.then(|| tree.names().get(tree.name_id(row)))?
}

fn is_indexed(index: &DeclaredIndex, tree: &Tree, row: u32) -> bool {
    let Some(name) = name_at(tree, row) else { return false };
    let is_attribute = tree.kind(row) == NodeKind::Attribute;
    let around = || successors(tree.parent(row), |row| tree.parent(*row)).filter_map(|row| name_at(tree, row));
    index.definition.paths().iter().any(|path| is_at(path, name, is_attribute, around()))
}

/// The nodes of a document that an index has, in document order.
pub fn indexed_nodes<'a>(index: &'a DeclaredIndex, tree: &'a Arc<Tree>) -> impl Iterator<Item = Node> + 'a {
    (1..tree.len()).filter(|row| is_indexed(index, tree, *row)).map(|row| Node { tree: tree.clone(), pre: row })
}

/// Begins the text of a node, with its path.
pub fn begin_text(segment: &mut SegmentWriter, document: &DocumentName, field: &Node) {
    let tree = &field.tree;
    let mut rows: Vec<u32> = successors(Some(field.pre), |row| tree.parent(*row)).collect();
    rows.reverse();
    let path = rows.iter().fold(ROOT_PATH, |parent, row| {
        let is_attribute = tree.kind(*row) == NodeKind::Attribute;
        name_at(tree, *row).map_or(parent, |name| segment.path(PathStep { parent, is_attribute, name: name.clone() }))
    });
    segment.begin_text(document, path, &rows);
}

/// Adds the texts of a document. Returns false, and adds nothing, if their positions would take too much space.
pub fn add_texts(
    segment: &mut SegmentWriter,
    index: &DeclaredIndex,
    document: &DocumentName,
    tree: &Arc<Tree>,
) -> bool {
    let mut fields = Vec::new();
    let mut bytes = 0;
    for field in indexed_nodes(index, tree) {
        bytes += field.string_value().len() + usize::from(tree.level(field.pre)) + 1;
        if bytes > POSITIONED_TEXT_BYTES_MAX {
            return false;
        }
        fields.push(field);
    }
    let terms = IndexTerms::of(index);
    let add_word = |segment: &mut SegmentWriter, word: &str| {
        terms.each(word, |term| segment.add_term(term));
        segment.end_word();
    };
    for field in &fields {
        begin_text(segment, document, field);
        let text = searched_text(field);
        words(&text).for_each(|word| add_word(segment, word));
        let fragments = word_fragments(field, &text);
        if !fragments.is_empty() {
            segment.begin_text(document, ROOT_PATH, &[]);
            fragments.into_iter().for_each(|word| add_word(segment, word));
        }
    }
    true
}

/// The words of an element's text children that are not words of the element, as `har` in `har<b>b</b>our`. A search of
/// `text()` finds them.
fn word_fragments<'a>(element: &'a Node, whole: &str) -> Vec<&'a str> {
    let tree = &*element.tree;
    let mut children = Vec::new();
    step(tree, element.pre, Axis::Child, NodeTest::Kind(NodeKind::Text), &mut children);
    children.retain(|child| tree.string_value(*child) != whole);
    if children.is_empty() {
        return Vec::new();
    }
    let known: HashSet<&str> = words(whole).collect();
    children
        .into_iter()
        .flat_map(|child| words(tree.string_value(child)))
        .filter(|word| !known.contains(word))
        .collect()
}
