//! Reduces the tree of a document to the parts that a query reads, so that a query can hold many more documents.

use super::usage::Parts;
use crate::limits::PROJECTED_NAME_TABLES_MAX;
use phoenixmldb_xdm::names::NameTable;
use phoenixmldb_xdm::{EventSink, NodeKind, QName, SinkError, Tree, TreeBuilder};
use std::sync::Arc;

/// Projects the documents of one query. Equal trees always give the same rows.
#[derive(Debug)]
pub struct TreeProjector {
    parts: Arc<Parts>,
    /// The name table of a projected tree takes more memory than its nodes, and most trees have the same one.
    name_tables: Vec<Arc<NameTable>>,
}

/// Builds a projection from the rows that are kept, in document order.
struct Copying<'t> {
    source: &'t Tree,
    builder: TreeBuilder,
    /// The rows of the elements that have been started and not ended.
    open: Vec<u32>,
}

fn name_of(tree: &Tree, row: u32) -> &QName {
    tree.names().get(tree.name_id(row)).expect("elements and attributes have names")
}

impl Copying<'_> {
    /// Ends the open elements that precede row `next`, and starts those down to `element`, which may be the document node.
    fn enter(&mut self, element: u32, next: u32) -> Result<(), SinkError> {
        let source = self.source;
        while self.open.pop_if(|open| *open + source.size(*open) < next).is_some() {
            self.builder.end_element()?;
        }
        let depth = self.open.len();
        let innermost = self.open.last().copied().unwrap_or(0);
        let ancestors = std::iter::successors(Some(element), |row| source.parent(*row));
        self.open.extend(ancestors.take_while(|row| *row > innermost));
        self.open[depth..].reverse();
        for row in &self.open[depth..] {
            self.builder.start_element(name_of(source, *row))?;
            for (prefix, uri) in source.declarations(*row) {
                self.builder.namespace(prefix, uri)?;
            }
        }
        Ok(())
    }
}

impl TreeProjector {
    /// A projector that keeps these parts, their ancestors and their namespace declarations.
    #[must_use]
    pub const fn new(parts: Arc<Parts>) -> Self {
        Self { parts, name_tables: Vec::new() }
    }

    /// The projection of a document, with its URI and its facts.
    pub fn project(&mut self, tree: &Arc<Tree>) -> Arc<Tree> {
        let Some(mut projected) = self.copy(tree).expect("a part of a tree is within the bounds of a tree") else {
            return tree.clone();
        };
        let is_same = |table: &&Arc<NameTable>| table.has_same_names(projected.names());
        match self.name_tables.iter().find(is_same) {
            Some(table) => Arc::get_mut(&mut projected).expect("the tree is new").share_names(table),
            None if self.name_tables.len() < PROJECTED_NAME_TABLES_MAX => {
                self.name_tables.push(projected.name_table().clone());
            }
            None => {}
        }
        projected
    }

    /// `None` if the query reads the content of the root element.
    fn copy(&self, source: &Tree) -> Result<Option<Arc<Tree>>, SinkError> {
        let ids = |names: &[QName]| Vec::from_iter(names.iter().filter_map(|name| source.names().find(name)));
        let places = ids(&self.parts.places);
        let contents = ids(&self.parts.contents_of(source.is_json()));
        let attributes = ids(&self.parts.attributes);
        let mut builder = TreeBuilder::new(source.document_uri().cloned()).with_base_uri(source.base_uri().cloned());
        if let Some(facts) = source.facts() {
            builder = builder.with_facts(Arc::new(facts.clone()));
        }
        let mut copying = Copying { source, builder: builder.with_json(source.is_json()), open: Vec::new() };
        copying.builder.start_document()?;
        let mut row = 1;
        while row < source.len() {
            let name = source.names().expanded(source.name_id(row));
            let parent = source.parent(row).unwrap_or(0);
            match source.kind(row) {
                NodeKind::Element if contents.contains(&name) => {
                    if parent == 0 {
                        return Ok(None);
                    }
                    copying.enter(parent, row)?;
                    copying.builder.copy_rows(source, row, row + source.size(row))?;
                    row += source.size(row);
                }
                NodeKind::Element if places.contains(&name) => copying.enter(row, row)?,
                NodeKind::Attribute if attributes.contains(&name) => {
                    copying.enter(parent, row)?;
                    copying.builder.attribute(name_of(source, row), source.string_value(row), source.is_id(row))?;
                }
                NodeKind::Document
                | NodeKind::Element
                | NodeKind::Attribute
                | NodeKind::Text
                | NodeKind::Comment
                | NodeKind::ProcessingInstruction => {}
            }
            row += 1;
        }
        copying.enter(0, source.len())?;
        copying.builder.end_document()?;
        Ok(Some(copying.builder.finish()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::serialize::xml::to_xml;
    use phoenixmldb_xdm::{Node, ParseOptions, parse_xml};

    fn projector() -> TreeProjector {
        let names = |local: &str| vec![QName::local(local)];
        TreeProjector::new(Arc::new(Parts {
            places: names("p"),
            contents: names("v"),
            attributes: names("k"),
            ..Parts::default()
        }))
    }

    fn parsed(text: &str) -> Arc<Tree> {
        parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap()
    }

    #[test]
    fn kept_nodes_come_with_their_ancestors_and_declarations() {
        for (text, expected) in [
            ("<r>a<s><v u='1'>7<!--c--><b/></v>b</s><t/></r>", r#"<r><s><v u="1">7<!--c--><b/></v></s></r>"#),
            ("<r><p j='1'>text<q k='2'>text</q></p><v/></r>", r#"<r><p><q k="2"/></p><v/></r>"#),
            ("<r k='1'><a><p/></a><a><b><p k='2'/></b></a></r>", r#"<r k="1"><a><p/></a><a><b><p k="2"/></b></a></r>"#),
            ("<r xmlns:x='u'><x:v><v/></x:v><x:p/></r>", r#"<r xmlns:x="u"><x:v><v/></x:v></r>"#),
            ("<r><?v data?><k>an element</k></r>", ""),
            ("<v><a/>text</v>", "<v><a/>text</v>"),
        ] {
            assert_eq!(to_xml(&Node::root_of(&projector().project(&parsed(text)))), expected);
        }
    }

    #[test]
    fn projections_share_their_names_although_the_documents_differ() {
        let mut projector = projector();
        let one = projector.project(&parsed("<r><a/><v>1</v></r>"));
        let other = projector.project(&parsed("<r><v>2</v><b/></r>"));
        assert!(Arc::ptr_eq(one.name_table(), other.name_table()));
    }
}
