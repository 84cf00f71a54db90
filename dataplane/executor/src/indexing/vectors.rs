//! Adds the vectors of a document to a segment. Each indexed node is a text without words, and has a row.

use crate::vectors::{encode, row_bytes};
use phoenixmldb_protocol::indexing::texts::{begin_text, indexed_nodes};
use phoenixmldb_protocol::limits::POSITIONED_TEXT_BYTES_MAX;
use phoenixmldb_store::segments::writer::{ANY_TERM, SegmentWriter};
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::{Item, Node, Sequence, Tree};
use phoenixmldb_xquery::vectors::read;
use std::collections::HashSet;
use std::sync::Arc;

/// The indexed nodes with their rows. `None` if a query has to read the document in order to raise its error: a node has no vector
/// of the right length, or has a sibling with which it would be taken together.
fn rows(index: &DeclaredIndex, dimensions: usize, tree: &Arc<Tree>) -> Option<Vec<(Node, Vec<u8>)>> {
    let mut found = Vec::new();
    let mut places = HashSet::new();
    let mut bytes = 0;
    for node in indexed_nodes(index, tree) {
        bytes += row_bytes(dimensions) + usize::from(tree.level(node.pre));
        let is_alone = places.insert((tree.parent(node.pre), node.name()?.local.clone()));
        (is_alone && bytes <= POSITIONED_TEXT_BYTES_MAX).then_some(())?;
        let vector = read(&Sequence::One(Item::Node(node.clone()))).ok()?;
        vector.as_ref().is_none_or(|vector| vector.len() == dimensions).then_some(())?;
        found.push((node, encode(vector.as_deref(), dimensions)));
    }
    Some(found)
}

/// Without a tree, every search has to read the document.
pub(super) fn add_vectors(
    segment: &mut SegmentWriter,
    index: &DeclaredIndex,
    dimensions: usize,
    document: &DocumentName,
    tree: Option<&Arc<Tree>>,
) {
    let Some(rows) = tree.and_then(|tree| rows(index, dimensions, tree)) else {
        segment.add_inexact(document, std::iter::once(ANY_TERM.to_owned()));
        return segment.add_vector(&encode(None, dimensions));
    };
    for (node, row) in rows {
        begin_text(segment, document, &node);
        segment.add_vector(&row);
    }
}
