//! Reads source documents, and strips their white space as `xsl:strip-space` asks (XSLT 3.0 §4.4, §20.1).

use super::output::Output;
use super::tree_writer::sink;
use super::{Transformer, alone};
use crate::context::{Dialect, StaticContext};
use crate::eval::{Env, Evaluator, sorted_nodes};
use crate::functions::nodes::base_of;
use crate::functions::parsing::tree_bytes;
use crate::functions::uri::is_reference;
use crate::xslt::catalogs::Unreadable;
use crate::xslt::lexical::{self, is_blank};
use crate::xslt::plan::{SourceDocument, SpaceRule};
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::names::{XML_NAMESPACE, is_ncname};
use phoenixmldb_xdm::{
    ErrorCode, EventSink, Item, Node, NodeKind, ParseOptions, QName, Sequence, Str, Tree, TreeBuilder, parse_xml,
};
use std::sync::Arc;

pub(super) struct Stripped {
    /// `None` if nothing had to be removed.
    tree: Option<Arc<Tree>>,
    removed_rows: Vec<u32>,
}

fn bad_fragment(href: &str) -> Box<Error> {
    fail("XTDE1160", format!("the fragment of {} must be the ID of an element", quoted(href)))
}

fn strippable_rows(tree: &Tree, rules: &[SpaceRule]) -> Vec<u32> {
    let is_stripped = |name| rules.iter().find(|rule| rule.test.accepts(name)).is_some_and(|rule| rule.strips);
    let strips: Vec<bool> = tree.names().all().iter().map(is_stripped).collect();
    let xml_space = tree.names().find(&QName::new("xml", XML_NAMESPACE, "space"));
    // The last row and the value of each `xml:space` in scope.
    let mut scopes: Vec<(u32, bool)> = Vec::new();
    let mut rows = Vec::new();
    for (pre, parent) in (0..tree.len()).filter_map(|pre| Some((pre, tree.parent(pre)?))) {
        while scopes.pop_if(|(last, _)| *last < pre).is_some() {}
        if tree.kind(pre) == NodeKind::Attribute && Some(tree.name_id(pre)) == xml_space {
            scopes.push((parent + tree.size(parent), tree.string_value(pre).trim_ascii() == "preserve"));
        } else if tree.kind(pre) == NodeKind::Text
            && strips.get(tree.name_id(parent).0 as usize) == Some(&true)
            && is_blank(tree.string_value(pre))
            && !scopes.last().is_some_and(|(_, preserves)| *preserves)
            && !tree.is_json_row(pre)
        {
            rows.push(pre);
        }
    }
    rows
}

fn without_rows(tree: &Tree, removed: &[u32]) -> Result<Arc<Tree>> {
    let mut builder = TreeBuilder::new(tree.document_uri().cloned()).with_base_uri(tree.base_uri().cloned());
    if let Some(facts) = tree.facts() {
        builder = builder.with_facts(Arc::new(facts.clone()));
    }
    tree.doctype().map_or(Ok(()), |doctype| sink(builder.doctype(doctype)))?;
    sink(phoenixmldb_xdm::node::send_rows_except(tree, 0, removed, &mut builder))?;
    Ok(builder.finish().handle(Some(tree.rank()), None))
}

impl Evaluator {
    /// Identifies a tree for `generate-id`. A transformation numbers its own, so that its result is reproducible.
    pub(crate) fn tree_number(&mut self, tree: &Arc<Tree>) -> u64 {
        if self.program.stylesheet.is_some() { self.xslt_state().of_tree(tree).number } else { tree.serial() }
    }

    /// The document at an absolute URI, which the module at `base` refers to. Stylesheets are written for files, so they can
    /// also read XML that is stored as a binary document, as HTML templates are, and catalogs apply to them.
    pub(crate) fn read_document(&mut self, uri: &str, base: Option<&str>) -> Result<Node> {
        let Some(declared) = self.program.stylesheet.clone() else { return self.dynamic.resolver.document(uri) };
        let error = match self.read_file(uri) {
            Err(error) if error.is(ErrorCode("FODC0002")) && !declared.defers_errors => error,
            document => return document,
        };
        let principal = declared.locations.first().and_then(|location| location.module.as_deref());
        let unreadable =
            Unreadable { uri, refusal: &error.message, referrers: base.into_iter().chain(principal).collect() };
        let catalogs = &mut self.xslt.get_or_insert_default().catalogs;
        match unreadable.copy(catalogs, &*self.dynamic.resolver, &mut Vec::new())? {
            Some(copy) => self.read_file(&copy),
            None => Err(error),
        }
    }

    fn read_file(&mut self, uri: &str) -> Result<Node> {
        if let Some(known) = self.xslt.as_ref().and_then(|state| state.parsed_binaries.get(&Str::from(uri))) {
            return Ok(known.clone());
        }
        match self.dynamic.resolver.document(uri) {
            Err(error) if error.is(ErrorCode("FODC0002")) => {
                let Ok(bytes) = self.dynamic.resolver.binary(uri) else { return Err(error) };
                Transformer::with(self, |transformer| transformer.parse_binary(uri, &bytes))
            }
            document => document,
        }
    }

    /// The documents that were read, as the current program sees them.
    pub(crate) fn as_source(&mut self, value: Sequence) -> Result<Sequence> {
        if self.program.stylesheet.is_none() {
            return Ok(value);
        }
        Transformer::with(self, |transformer| transformer.strip_all(value))
    }
}

impl Transformer<'_> {
    fn parse_binary(&mut self, uri: &str, bytes: &[u8]) -> Result<Node> {
        self.evaluator.fits(tree_bytes(&String::from_utf8_lossy(bytes)))?;
        let options = ParseOptions { document_uri: Some(uri.into()), ..ParseOptions::default() };
        let tree = parse_xml(bytes, &options).map_err(|error| {
            fail("FODC0002", format!("{uri} is not well-formed XML: {error}; correct it, or use unparsed-text()"))
        })?;
        self.retain(None, tree.bytes() as u64)?;
        let root = Node::root_of(&tree);
        self.state().parsed_binaries.insert(uri.into(), root.clone());
        Ok(root)
    }

    pub(super) fn strip_all(&mut self, value: Sequence) -> Result<Sequence> {
        if self.declared.space_rules.is_empty() || matches!(value, Sequence::Range(..)) {
            return Ok(value);
        }
        let strip = |item| match item {
            Item::Node(node) => self.strip(node).map(|node| node.map(Item::Node)).transpose(),
            other => Some(Ok(other)),
        };
        value.iter().filter_map(strip).collect()
    }

    /// `None` if the node itself is stripped.
    fn strip(&mut self, node: Node) -> Result<Option<Node>> {
        if self.declared.space_rules.is_empty() {
            return Ok(Some(node));
        }
        if self.state().of_tree(&node.tree).stripped.is_none() {
            self.evaluator.charge(node.tree.len() as usize)?;
            let removed_rows = strippable_rows(&node.tree, &self.declared.space_rules);
            self.retain(None, if removed_rows.is_empty() { 0 } else { node.tree.bytes() as u64 })?;
            let tree = (!removed_rows.is_empty()).then(|| without_rows(&node.tree, &removed_rows)).transpose()?;
            self.state().of_tree(&node.tree).stripped = Some(Stripped { tree, removed_rows });
        }
        let Some(Stripped { tree: Some(tree), removed_rows }) = &self.state().of_tree(&node.tree).stripped else {
            return Ok(Some(node));
        };
        let removed_before = removed_rows.binary_search(&node.pre).err().and_then(|count| u32::try_from(count).ok());
        Ok(removed_before.map(|count| Node { tree: tree.clone(), pre: node.pre - count }))
    }

    pub(in crate::xslt) fn documents(
        &mut self,
        references: &Sequence,
        base_node: Option<&Node>,
        context: &StaticContext,
    ) -> Result<Sequence> {
        let mut found = Vec::new();
        for item in references {
            let href = item.string_value()?;
            let base = match base_node.or(item.as_node()) {
                Some(node) => match base_of(node, None) {
                    None if context.is_schematron => context.base_uri.clone(),
                    None if !href.contains(':') => {
                        return Err(fail(
                            "XTDE1162",
                            format!("{} is relative, but its node has no base URI; pass it as a string", quoted(&href)),
                        ));
                    }
                    base => base,
                },
                None if item.as_atomic().is_some_and(|value| value.as_text().is_none()) => {
                    return Err(fail("XPTY0004", "the first argument of document() must consist of nodes and strings"));
                }
                None => context.base_uri.clone(),
            };
            match self.document(href, base) {
                // XSLT 1.0 has no other way to test whether a document exists.
                Err(error)
                    if context.dialect == Dialect::Xslt1
                        && !context.is_schematron
                        && error.is(ErrorCode("FODC0002")) =>
                {
                    self.warn(error.message)?
                }
                document => found.extend(document?.map(Item::Node)),
            }
        }
        if found.len() == 1 { Ok(found.into()) } else { sorted_nodes(&found.into(), "XPTY0004") }
    }

    /// `None` if no element has the ID that the fragment names.
    fn document(&mut self, href: Str, base: Option<Str>) -> Result<Option<Node>> {
        let key = (href, base);
        if let Some(known) = self.state().documents.get(&key) {
            return Ok(Some(known.clone()));
        }
        let (href, base) = &key;
        let (reference, fragment) = href.split_once('#').map_or((href.as_str(), None), |(uri, id)| (uri, Some(id)));
        if fragment.is_some_and(|id| !is_ncname(id)) {
            return Err(bad_fragment(href));
        }
        let uri = lexical::absolute(reference, base.as_deref());
        let document = match self.declared.modules.get(&uri) {
            Some(module) => module.clone(),
            None if is_reference(&uri) => self.evaluator.read_document(&uri, base.as_deref())?,
            None => return Err(fail("FODC0005", format!("{} is not a valid URI", quoted(href)))),
        };
        let mut node = self.strip(document)?.expect("a root is never stripped");
        if let Some(id) = fragment {
            let Some(element) = node.tree.element_with_id(id) else { return Ok(None) };
            node.pre = element;
        }
        self.retain(None, phoenixmldb_xdm::size::ITEM_BYTES + (href.len() + uri.len()) as u64)?;
        self.state().documents.insert(key, node.clone());
        Ok(Some(node))
    }

    /// Reads a document to which only some accumulators apply.
    pub(super) fn source(&mut self, href: Str, base: Option<Str>, accumulators: &[usize]) -> Result<Node> {
        let mut node = self.document(href.clone(), base)?.ok_or_else(|| bad_fragment(&href))?;
        if !self.declared.accumulators.is_empty() {
            node.tree = node.tree.handle(Some(node.tree.rank()), None);
            self.state().of_tree(&node.tree).applicable_accumulators = Some(accumulators.to_vec());
        }
        Ok(node)
    }

    #[inline(never)]
    pub(super) fn source_document(&mut self, source: &SourceDocument, env: &mut Env, out: &mut Output) -> Result<()> {
        let href = self.string(&source.href, env)?;
        let document = self.source(href, source.base_uri.clone(), &source.accumulators)?;
        self.refocused(env, |this, env| {
            env.focus = alone(document.into());
            this.run(&source.body, env, out)
        })
    }
}
