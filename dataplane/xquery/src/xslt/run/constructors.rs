//! Creates and copies nodes, and builds maps (XSLT 3.0 §11, §21).

use super::output::Output;
use super::tree_writer::{TreeWriter, sink};
use super::{Transformer, alone};
use crate::compile::plan::Plan;
use crate::context::is_response_name;
use crate::eval::Env;
use crate::functions::nodes::base_of;
use crate::functions::parsing::attribute;
use crate::web::is_own_response;
use crate::xslt::lexical;
use crate::xslt::plan::{Block, DeepCopy, Element, Name, ShallowCopy, SimpleContent, ValueTemplate};
use phoenixmldb_xdm::axes::{Axis, walk};
use phoenixmldb_xdm::builder::namespace_node;
use phoenixmldb_xdm::copy::copy_node;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::names::{XML_NAMESPACE, XMLNS_NAMESPACE, is_ncname};
use phoenixmldb_xdm::{EventSink, Function, Item, Map, Node, NodeKind, QName, QueryBudget, Sequence, Str};
use std::sync::Arc;

/// Separates hyphens that would end a comment.
pub(super) fn comment_text(text: &str) -> String {
    text.replace("--", "- -").replace("--", "- -") + if text.ends_with('-') { " " } else { "" }
}

fn start_document(writer: &mut TreeWriter, original: &Node) -> Result<()> {
    sink(writer.builder.start_document())?;
    original.tree.doctype().map_or(Ok(()), |doctype| sink(writer.builder.doctype(doctype)))
}

/// Copies a node into a tree of its own. A relative `xml:base` is resolved against `base_uri`.
fn detached(node: &Node, copies_namespaces: bool, base_uri: Option<Str>) -> Result<Node> {
    let mut writer =
        TreeWriter::new(if attribute(node, "xml:base").is_some() { base_uri } else { base_of(node, None) });
    match node.kind() {
        NodeKind::Document => {
            start_document(&mut writer, node)?;
            writer.copy(node, copies_namespaces)?;
            sink(writer.builder.end_document())?;
        }
        NodeKind::Element => writer.copy(node, copies_namespaces)?,
        NodeKind::Attribute | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction => {
            return Ok(Node { tree: copy_node(node, true, None).expect("one node is within the bounds"), pre: 0 });
        }
    }
    Ok(writer.finish())
}

pub(in crate::xslt) fn copy_of(node: &Node) -> Result<Node> {
    detached(node, true, base_of(&node.parent().unwrap_or_else(|| node.clone()), None))
}

/// Copies a node together with its ancestors and their attributes.
pub(in crate::xslt) fn snapshot(node: &Node) -> Result<Node> {
    let tree = &node.tree;
    if node.is_namespace()
        && let Some(parent) = node.parent()
    {
        return Ok(namespace_node(
            &snapshot(&parent)?,
            &node.name().expect("namespace nodes have names").local,
            node.string_value(),
        ));
    }
    let Some(parent) = tree.parent(node.pre) else { return copy_of(node) };
    let ancestors: Vec<u32> = walk(tree, node.pre, Axis::Ancestor).collect();
    let mut writer = TreeWriter::new(tree.base_uri().cloned());
    let mut parent_copy = 0;
    for ancestor in ancestors.iter().rev().map(|pre| node.at(*pre)) {
        parent_copy = writer.content()?.rows();
        match ancestor.name() {
            Some(name) => writer.start_element(name.clone(), &tree.namespaces_in_scope(ancestor.pre), true)?,
            None => start_document(&mut writer, node)?,
        }
        walk(tree, ancestor.pre, Axis::Attribute).try_for_each(|pre| writer.copy(&node.at(pre), true))?;
    }
    let mut pre = writer.content()?.rows();
    if node.kind() == NodeKind::Attribute {
        pre = parent_copy + node.pre - parent;
    } else {
        writer.copy(node, true)?;
    }
    for ancestor in ancestors {
        if tree.kind(ancestor) == NodeKind::Element {
            writer.end_element()
        } else {
            sink(writer.builder.end_document())
        }?;
    }
    Ok(writer.finish().at(pre))
}

pub(super) fn deep_copy(node: &Node, out: &mut Output, budget: &Arc<QueryBudget>) -> Result<()> {
    if out.is_in_tree() { out.copy(node, true) } else { out.new_tree(&copy_of(node)?, budget) }
}

impl Transformer<'_> {
    pub(super) fn node_name(&mut self, name: &Name, is_element: bool, env: &mut Env) -> Result<QName> {
        match name {
            Name::Fixed(name) => Ok(name.clone()),
            Name::Computed { name, namespace, context } => {
                lexical::node_name(&self.expand(name, env)?, self.optional_string(namespace, env)?, is_element, context)
            }
        }
    }

    pub(super) fn element(&mut self, element: &Element, env: &mut Env, out: &mut Output) -> Result<()> {
        let name = self.node_name(&element.name, true, env)?;
        out.start_element(name, &element.namespaces, element.inherits_namespaces, || element.base_uri.clone())?;
        // A computed name may come from data.
        if matches!(&element.name, Name::Fixed(name) if is_response_name(name)) {
            out.tree()?.mark_response();
        }
        self.run(&element.content, env, out)?;
        out.end_element(self.budget())
    }

    #[inline(never)]
    pub(super) fn document_node(
        &mut self,
        content: &Block,
        base_uri: Option<Str>,
        env: &mut Env,
        out: &mut Output,
    ) -> Result<()> {
        self.new_document(base_uri, out, |this, inner| this.run(content, env, inner))
    }

    fn new_document(
        &mut self,
        base_uri: Option<Str>,
        out: &mut Output,
        content: impl FnOnce(&mut Self, &mut Output) -> Result<()>,
    ) -> Result<()> {
        let mut inner = Output::document(base_uri);
        inner.is_serialized = out.is_serialized;
        content(self, &mut inner)?;
        self.append(out, |this| inner.finish(this.budget()))
    }

    #[inline(never)]
    pub(super) fn processing_instruction(
        &mut self,
        target: &ValueTemplate,
        content: &SimpleContent,
        env: &mut Env,
        out: &mut Output,
    ) -> Result<()> {
        let target = self.string(target, env)?;
        let target = target.trim_ascii();
        if !is_ncname(target) || target.eq_ignore_ascii_case("xml") {
            return Err(fail(
                "XTDE0890",
                format!("{} is not a valid name for a processing instruction", quoted(target)),
            ));
        }
        let data = self.simple_content(content, env)?.trim_ascii_start().replace("?>", "? >");
        out.leaf(|builder| builder.processing_instruction(target, &data))
    }

    #[inline(never)]
    pub(super) fn namespace(
        &mut self,
        prefix: &ValueTemplate,
        content: &SimpleContent,
        env: &mut Env,
        out: &mut Output,
    ) -> Result<()> {
        let prefix = self.string(prefix, env)?;
        let prefix = prefix.trim_ascii();
        let uri = self.simple_content(content, env)?;
        let code = match &*uri {
            _ if prefix == "xmlns" || !prefix.is_empty() && !is_ncname(prefix) => "XTDE0920",
            uri if (prefix == "xml") != (uri == XML_NAMESPACE) => "XTDE0925",
            "" => "XTDE0930",
            uri if uri == XMLNS_NAMESPACE || uri.matches('#').count() > 1 => "XTDE0905",
            uri => return out.namespace(prefix, uri),
        };
        Err(fail(code, format!("prefix {} cannot be bound to {}", quoted(prefix), quoted(&uri))))
    }

    /// Copies a node without its content. Without an instruction, namespaces are copied and inherited.
    pub(super) fn shallow_copy(
        &mut self,
        node: &Node,
        copy: Option<&ShallowCopy>,
        out: &mut Output,
        content: impl FnOnce(&mut Self, &mut Output) -> Result<()>,
    ) -> Result<()> {
        match (node.kind(), node.name()) {
            (NodeKind::Element, Some(name)) => {
                let has_namespaces = copy.is_none_or(|copy| copy.copies_namespaces) && !node.tree.declares_nothing();
                let namespaces = if has_namespaces { node.tree.namespaces_in_scope(node.pre) } else { Vec::new() };
                out.start_element(name.clone(), &namespaces, copy.is_none_or(|copy| copy.inherits_namespaces), || {
                    base_of(node, None)
                })?;
                if is_own_response(node) {
                    out.tree()?.mark_response();
                }
                content(self, out)?;
                out.end_element(self.budget())
            }
            (NodeKind::Document, _) => self.new_document(base_of(node, None), out, content),
            _ => deep_copy(node, out, self.budget()),
        }
    }

    #[inline(never)]
    pub(super) fn copy(&mut self, copy: &ShallowCopy, env: &mut Env, out: &mut Output) -> Result<()> {
        let Some(select) = &copy.select else { return self.copy_context_item(copy, env, out) };
        let selected = self.eval(select, env)?;
        if selected.len() > 1 {
            return Err(fail("XTTE3180", "xsl:copy selects more than one item; put it inside xsl:for-each"));
        }
        let Some(item) = selected.first() else { return Ok(()) };
        self.refocused(env, |this, env| {
            env.focus = alone(item);
            this.copy_context_item(copy, env, out)
        })
    }

    fn copy_context_item(&mut self, copy: &ShallowCopy, env: &mut Env, out: &mut Output) -> Result<()> {
        match env.focus.as_ref().map(|focus| focus.item.clone()) {
            None => Err(fail("XTTE0945", "there is no context item; give xsl:copy a select attribute")),
            Some(Item::Node(node)) => self.shallow_copy(&node, Some(copy), out, |this, out| {
                if node.kind() == NodeKind::Element {
                    this.run(&copy.attribute_sets, env, out)?;
                }
                this.run(&copy.content, env, out)
            }),
            Some(other) => out.sequence(&other.into(), self.budget()),
        }
    }

    #[inline(never)]
    pub(super) fn copy_of(&mut self, copy: &DeepCopy, env: &mut Env, out: &mut Output) -> Result<()> {
        let detach = |node: &Node| detached(node, copy.copies_namespaces, copy.base_uri.clone());
        for item in &self.eval(&copy.select, env)? {
            self.evaluator.charge(1)?;
            match item {
                Item::Node(node) if out.is_in_tree() => out.copy(&node, copy.copies_namespaces)?,
                Item::Node(_) if copy.copies_accumulators => {
                    self.append(out, |this| this.copies_with_accumulators(&item.into(), &detach))?
                }
                Item::Node(node) => out.new_tree(&detach(&node)?, self.budget())?,
                Item::Atomic(_) | Item::Function(_) => {
                    out.adopt(phoenixmldb_xdm::size::of_item(&item));
                    out.sequence(&item.into(), self.budget())?;
                }
            }
            out.account(self.budget())?;
        }
        Ok(())
    }

    #[inline(never)]
    pub(super) fn map(&mut self, content: &Block, env: &mut Env) -> Result<Sequence> {
        let mut merged = Map::new();
        for item in &self.items(content, env)? {
            let Item::Function(Function::Map(map)) = item else {
                return Err(fail("XTTE3375", "the content of xsl:map must be maps; use xsl:map-entry"));
            };
            self.evaluator.charge(map.len())?;
            for (key, value) in map.iter() {
                if merged.get(key).is_some() {
                    return Err(fail("XTDE3365", format!("the key {} occurs twice in xsl:map", quoted(&key.to_str()))));
                }
                merged.put(key.clone(), value.clone());
            }
        }
        self.evaluator.hold(merged.held_bytes())?;
        Ok(Function::from(merged).into())
    }

    #[inline(never)]
    pub(super) fn map_entry(&mut self, key: &Plan, content: &Block, env: &mut Env) -> Result<Sequence> {
        let key = self.evaluator.single_atomic(key, env, "the key of xsl:map-entry")?;
        let map = Map::from_iter([(key, self.items(content, env)?)]);
        self.evaluator.hold(map.held_bytes())?;
        Ok(Function::from(map).into())
    }
}
