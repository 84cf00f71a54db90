//! Evaluates constructors (XQuery 3.1 §3.9) into the events of one tree.
//!
//! A nested constructor sends its events to the same builder, so that nesting copies nothing. Nodes that come from
//! other expressions are copied row by row by `builder.rs`, which takes care of their namespaces.

use super::Evaluator;
use super::builder::{Builder, Open, Reason, collapse, sink};
use super::context::Env;
use crate::compile::plan::{Construct, Global, Naming, Op, Plan};
use crate::compile::{check_attribute_name, children};
use crate::context::{StaticContext, is_response_name};
use crate::stack::deeper;
use crate::web::marked;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::names::{XML_NAMESPACE, XMLNS_NAMESPACE, is_ncname};
use phoenixmldb_xdm::update::{Attribute, Content};
use phoenixmldb_xdm::{Atomic, EventSink, Flattened, Item, Node, NodeKind, QName, Sequence, Str, TreeBuilder};
use std::sync::Arc;

/// Whether the expression for a computed name, or one of these variables in it, spells the local name `response`. If
/// not, that name has come from data, as in `element { node-name($stored) }`.
fn spells_response(name: &Plan, globals: &[Global]) -> bool {
    match &name.op {
        Op::Const(Sequence::One(Item::Atomic(value))) => {
            value.to_str().trim().rsplit([':', '}']).next() == Some("response")
        }
        // Variables can refer to each other in a cycle, so only one level counts.
        Op::Global(index) => globals
            .get(*index)
            .and_then(|global| global.value.as_ref())
            .is_some_and(|(value, _)| spells_response(value, &[])),
        op => {
            let mut is_spelled = false;
            children(op, &mut |child, _| is_spelled |= deeper(|| spells_response(child, globals)));
            is_spelled
        }
    }
}

/// Whether a constructor makes an element inside an enclosed expression. Its copy becomes content.
fn is_enclosed_element(construct: &Construct) -> bool {
    matches!(construct, Construct::Element { is_nested: false, .. })
}

/// Whether a part of an element's content may give namespace nodes.
fn may_give_namespaces(part: &Plan) -> bool {
    match &part.op {
        Op::Construct(construct, _) => matches!(**construct, Construct::Namespace(..)),
        _ => true,
    }
}

/// The nodes to insert into an existing element (XQuery 3.1 §3.9.1.3, rule 1e).
pub(super) struct Insertion {
    /// The attributes at the beginning.
    pub(super) attributes: Vec<Attribute>,
    /// Copies of the other nodes.
    pub(super) content: Content,
    /// The first attribute that came after another node, which is an error in some places.
    pub(super) late: Option<QName>,
}

impl Evaluator {
    /// Evaluates the source of an insertion. Error: XQTY0105 for functions.
    pub(super) fn insertion(
        &mut self,
        source: &Plan,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Insertion> {
        let sink_of = TreeBuilder::new(None).with_base_uri(context.base_uri.clone());
        let mut builder = Builder::over(sink_of, context);
        sink(builder.sink.start_document())?;
        builder.open.push(Open::document());
        let (mut attributes, mut late) = (Vec::new(), None);
        match &source.op {
            // Builds the element directly in the content, which saves a copy.
            Op::Construct(construct, _) if matches!(**construct, Construct::Element { .. }) => {
                self.content(source, &mut builder, env)?;
            }
            _ => {
                let value = self.eval(source, env)?;
                for item in Flattened::new(value) {
                    match item {
                        Item::Node(node) if node.kind() == NodeKind::Attribute => {
                            let name = node.name().expect("attributes have names").clone();
                            if node.is_namespace() {
                                return Err(fail("XUTY0004", "a namespace node cannot be inserted"));
                            }
                            if builder.open.iter().any(|open| open.has_content) {
                                late.get_or_insert_with(|| name.clone());
                            }
                            builder.after_atomic = false;
                            self.hold((size_of::<Attribute>() + node.string_value().len()) as u64)?;
                            attributes.push(Attribute { name, value: Str::from(node.string_value()) });
                        }
                        item => {
                            if let Item::Node(node) = &item {
                                self.charge(node.tree.size(node.pre) as usize)?;
                            }
                            builder.item(&item, &self.dynamic.budget)?;
                            self.hold_written(builder.grown_bytes())?;
                        }
                    }
                }
            }
        }
        builder.open.pop();
        sink(builder.sink.end_document())?;
        Ok(Insertion { attributes, content: Content::new(builder.finish().finish()), late })
    }

    pub(super) fn construct(
        &mut self,
        construct: &Construct,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Sequence> {
        if let Construct::Text(content) = construct {
            // An empty sequence gives no text node, but an empty string gives an empty one.
            let value = self.eval(content, env)?;
            let values = value.atomize()?;
            if values.is_empty() {
                return Ok(Sequence::Empty);
            }
            let text = self.joined(&value)?;
            let tree = phoenixmldb_xdm::builder::text_tree(&text);
            self.hold(tree.bytes() as u64)?;
            return Ok(Sequence::from(Node::root_of(&tree)));
        }
        if let Construct::Namespace(prefix, content) = construct {
            let (prefix, uri) = self.namespace_binding(prefix, content, env)?;
            return Ok(Sequence::from(Node::root_of(&phoenixmldb_xdm::builder::namespace_tree(&prefix, &uri))));
        }
        let held = self.dynamic.budget.held_bytes();
        let tree = TreeBuilder::new(None).with_base_uri(context.base_uri.clone());
        let mut builder = Builder::over(tree, context);
        self.emit(construct, context, &mut builder, env)?;
        let is_own_response = builder.has_own_response;
        let tree = marked(builder.finish().finish(), is_own_response);
        self.dynamic.budget.shrink_to(held);
        self.hold(tree.bytes() as u64)?;
        Ok(Sequence::from(Node::root_of(&tree)))
    }

    /// Sends the events of a constructor, and charges the budget for the growth of the sink.
    pub(super) fn emit<S: EventSink>(
        &mut self,
        construct: &Construct,
        context: &Arc<StaticContext>,
        builder: &mut Builder<S>,
        env: &mut Env,
    ) -> Result<()> {
        self.charge(1)?;
        self.events(construct, context, builder, env)?;
        self.hold_written(builder.grown_bytes())
    }

    fn events<S: EventSink>(
        &mut self,
        construct: &Construct,
        context: &Arc<StaticContext>,
        builder: &mut Builder<S>,
        env: &mut Env,
    ) -> Result<()> {
        match construct {
            Construct::Element { name, namespaces, around, attributes, content, is_nested } => {
                if builder.is_outermost() {
                    builder.has_own_response = construct.is_response();
                }
                match name {
                    Naming::Fixed(name) if name.prefix.is_empty() && name.uri.is_empty() && around.is_empty() => {
                        builder.start_element(name)?;
                    }
                    naming => {
                        let name = self.element_name(naming, context, env)?;
                        if let Naming::Computed(plan) = naming
                            && builder.is_outermost()
                            && is_response_name(&name)
                        {
                            builder.has_own_response = spells_response(plan, &self.program.globals);
                        }
                        let names_may_change = !name.uri.is_empty() || !around.is_empty();
                        if names_may_change && content.iter().any(may_give_namespaces) {
                            builder.hold_element(name)?;
                        } else {
                            builder.start_element(&name)?;
                        }
                    }
                }
                if *is_nested {
                    builder.nest();
                }
                for (prefix, uri) in namespaces {
                    builder.bind(prefix, uri, Reason::Written)?;
                }
                for (prefix, uri) in around {
                    // The element's own name takes precedence over the surroundings.
                    if !builder.is_named_otherwise(prefix, uri) {
                        builder.bind(prefix, uri, Reason::Around)?;
                    }
                }
                builder.declare_own_name()?;
                for (name, value) in attributes {
                    self.with_joined_text(value, env, |text| builder.attribute(name, text))?;
                }
                for part in content {
                    self.content(part, builder, env)?;
                    // The values of neighbouring enclosed expressions are not separated by a space.
                    builder.after_atomic = false;
                }
                builder.end_element()
            }
            Construct::Literal(text) => {
                builder.after_atomic = false;
                builder.text(text)?;
                builder.after_atomic = false;
                Ok(())
            }
            Construct::Text(content) => {
                let text = self.joined_text(content, env)?;
                builder.after_atomic = false;
                builder.text(&text)?;
                builder.after_atomic = false;
                Ok(())
            }
            Construct::Attribute(name, content) => {
                let name = self.attribute_name(name, context, env)?;
                let value = self.joined_text(content, env)?;
                builder.attribute(&name, &value)
            }
            Construct::Comment(content) => {
                let text = self.joined_text(content, env)?;
                if text.contains("--") || text.ends_with('-') {
                    return Err(fail("XQDY0072", "a comment must not contain \"--\" or end with \"-\""));
                }
                builder.content()?;
                sink(builder.sink.comment(&text))
            }
            Construct::Pi(target, content) => {
                let target = self.ncname(target, env, "XQDY0041", "the target of a processing instruction")?;
                if target.eq_ignore_ascii_case("xml") {
                    return Err(fail("XQDY0064", "the target of a processing instruction must not be \"xml\""));
                }
                let text = self.joined_text(content, env)?;
                let text = text.trim_start_matches([' ', '\t', '\n', '\r']);
                if text.contains("?>") {
                    return Err(fail("XQDY0026", "a processing instruction must not contain \"?>\""));
                }
                builder.content()?;
                sink(builder.sink.processing_instruction(&target, text))
            }
            Construct::Namespace(prefix, content) => {
                let (prefix, uri) = self.namespace_binding(prefix, content, env)?;
                builder.namespace_node(&prefix, &uri)
            }
            Construct::Document(content) => {
                builder.content()?;
                // Inside other content, a document is replaced by its children.
                let nested = !builder.open.is_empty();
                if nested {
                    let value = self.construct(construct, context, env)?;
                    return builder.items(&value, &self.dynamic.budget);
                }
                sink(builder.sink.start_document())?;
                builder.open.push(Open::document());
                self.content(content, builder, env)?;
                builder.open.pop();
                sink(builder.sink.end_document())
            }
        }
    }

    /// Prefix and URI of a namespace node. Errors: XPTY0004, XQDY0074, XQDY0101.
    fn namespace_binding(&mut self, prefix: &Naming, content: &Plan, env: &mut Env) -> Result<(Str, Str)> {
        let prefix = match prefix {
            Naming::Computed(plan) if self.joined_text(plan, env)?.is_empty() => Str::default(),
            prefix => self.ncname(prefix, env, "XQDY0074", "a prefix")?,
        };
        let uri = self.joined_text(content, env)?;
        let misused = prefix == "xmlns"
            || uri == XMLNS_NAMESPACE
            || uri.is_empty()
            || (prefix == "xml") != (uri == XML_NAMESPACE);
        if misused {
            return Err(fail("XQDY0101", format!("prefix {} cannot be bound to {}", quoted(&prefix), quoted(&uri))));
        }
        Ok((prefix, uri))
    }

    /// Adds a part of an element's content: nested constructors send events, other values are copied.
    fn content<S: EventSink>(&mut self, part: &Plan, builder: &mut Builder<S>, env: &mut Env) -> Result<()> {
        match &part.op {
            // Under other modes for copying namespaces, elements of enclosed expressions have to be copied.
            Op::Construct(construct, context) if builder.keeps_namespaces() || !is_enclosed_element(construct) => {
                let emitted = self.on_stack(|this| this.emit(construct, context, builder, env));
                emitted.map_err(|error| super::at_plan(error, part))
            }
            Op::Sequence(parts) => {
                for part in parts {
                    self.content(part, builder, env)?;
                }
                Ok(())
            }
            Op::Scan(scan) if scan.mode.yields_items() && builder.keeps_namespaces() => {
                let mut add = |this: &mut Self, env: &mut Env| this.content(&scan.body, builder, env).map(|()| true);
                self.each_batch(scan, usize::MAX, env, &mut add).map(drop).map_err(|error| super::at_plan(error, part))
            }
            Op::Flwor(clauses, result) if builder.keeps_namespaces() => {
                let outer = std::mem::take(&mut self.kept_bytes);
                let done = self.tuples(clauses, env, &mut |this, env| {
                    let held = this.dynamic.budget.held_bytes();
                    this.content(result, builder, env)?;
                    let kept = this.dynamic.budget.held_bytes().saturating_sub(held);
                    this.kept_bytes = this.kept_bytes.saturating_add(kept);
                    Ok(true)
                });
                self.kept_bytes = outer;
                done.map(|_| ())
            }
            _ => {
                let held = self.dynamic.budget.held_bytes();
                if let Some(view) = self.view(part, env) {
                    self.charge(view.range.len() + 1)?;
                    if self.leads_to_texts(view.id) {
                        for place in view.range {
                            self.will_read(view.id, view.tree);
                            builder.after_atomic = false;
                            builder.text(self.text_at(view.id, view.tree, place))?;
                        }
                    } else {
                        for pre in &self.routes[view.id].rows[view.range] {
                            builder.node(&Node { tree: view.tree.clone(), pre: *pre })?;
                        }
                    }
                    return self.hold_written(builder.grown_bytes());
                }
                let value = self.eval(part, env)?;
                self.has_room(&value)?;
                builder.items(&value, &self.dynamic.budget)?;
                // The value is dropped after it has been copied.
                self.dynamic.budget.shrink_to(held);
                self.hold_written(builder.grown_bytes())
            }
        }
    }

    /// Checks that there is memory for copies of the nodes in a value. Error:
    /// [`Limit::Memory`](phoenixmldb_xdm::Limit::Memory).
    fn has_room(&self, value: &Sequence) -> Result<()> {
        let below = |node: &Node| u64::from(node.tree.size(node.pre)) + 1;
        let rows: u64 = match value {
            Sequence::Nodes(tree, rows) => rows.iter().map(|&pre| u64::from(tree.size(pre)) + 1).sum(),
            Sequence::Many(items) => items.iter().filter_map(Item::as_node).map(below).sum(),
            Sequence::One(item) => item.as_node().map_or(0, below),
            Sequence::Range(..) => value.len() as u64,
            Sequence::Empty | Sequence::Null => 0,
        };
        let held = self.dynamic.budget.held_bytes();
        self.hold(rows.saturating_mul(phoenixmldb_xdm::tree::ROW_BYTES as u64))?;
        self.dynamic.budget.shrink_to(held);
        Ok(())
    }

    pub(super) fn ncname(&mut self, name: &Naming, env: &mut Env, code: &'static str, what: &str) -> Result<Str> {
        match name {
            Naming::Fixed(name) => Ok(name.local.clone()),
            Naming::Computed(plan) => match self.single_atomic(plan, env, what)? {
                Atomic::Untyped(text) | Atomic::JsonNumber(text) | Atomic::String(text, _) => {
                    let text = collapse(&text);
                    if is_ncname(&text) {
                        Ok(Str::from(text))
                    } else {
                        Err(fail(code, format!("{} is not a valid NCName", quoted(&text))))
                    }
                }
                other => Err(fail("XPTY0004", format!("{what} must be a string, not {}", other.type_of()))),
            },
        }
    }

    /// Evaluates a computed name. Errors: XPTY0004, XQDY0074.
    fn qname(&mut self, plan: &Plan, default: &str, context: &StaticContext, env: &mut Env) -> Result<QName> {
        let text = match self.single_atomic(plan, env, "the name of a constructor")? {
            Atomic::QName(name) => return Ok(QName::clone(&name)),
            Atomic::Untyped(text) | Atomic::JsonNumber(text) | Atomic::String(text, _) => collapse(&text),
            other => {
                return Err(fail(
                    "XPTY0004",
                    format!("a name must be an xs:QName or a string, not {}", other.type_of()),
                ));
            }
        };
        let bad = || fail("XQDY0074", format!("{} is not a valid QName with a declared prefix", quoted(&text)));
        if let Some(rest) = text.strip_prefix("Q{") {
            let (uri, local) = rest.split_once('}').ok_or_else(bad)?;
            return if is_ncname(local) && !uri.contains('{') {
                Ok(QName::new("", collapse(uri), local))
            } else {
                Err(bad())
            };
        }
        match text.split_once(':') {
            None if is_ncname(&text) => Ok(QName::new("", default, text)),
            Some((prefix, local)) if is_ncname(prefix) && is_ncname(local) => {
                let uri = context.namespace(prefix).ok_or_else(bad)?;
                Ok(QName::new(prefix, uri, local))
            }
            _ => Err(bad()),
        }
    }

    pub(super) fn element_name(&mut self, name: &Naming, context: &StaticContext, env: &mut Env) -> Result<QName> {
        let name = match name {
            Naming::Fixed(name) => name.clone(),
            Naming::Computed(plan) => self.qname(plan, &context.default_element_namespace, context, env)?,
        };
        let reserved = name.uri == XMLNS_NAMESPACE
            || name.prefix == "xmlns"
            || (name.prefix == "xml") && name.uri != XML_NAMESPACE
            || !name.prefix.is_empty() && name.prefix != "xml" && name.uri == XML_NAMESPACE;
        if reserved {
            return Err(fail("XQDY0096", format!("{name} is not allowed as an element name")));
        }
        if name.uri == XML_NAMESPACE && name.prefix.is_empty() {
            return Ok(QName::new("xml", name.uri, name.local));
        }
        Ok(name)
    }

    pub(super) fn attribute_name(&mut self, name: &Naming, context: &StaticContext, env: &mut Env) -> Result<QName> {
        let name = match name {
            Naming::Fixed(name) => name.clone(),
            Naming::Computed(plan) => self.qname(plan, "", context, env)?,
        };
        check_attribute_name(&name)?;
        if name.uri == XML_NAMESPACE && name.prefix.is_empty() {
            return Ok(QName::new("xml", name.uri, name.local));
        }
        Ok(name)
    }
}
