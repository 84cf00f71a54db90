//! What the text of a main module says about its containers, and about the namespaces that it leaves to them.

use crate::query::namespaces::flow::{Reader, exposed_prefixes};
use phoenixmldb_protocol::uris::path_of;
use phoenixmldb_xdm::Str;
use phoenixmldb_xquery::syntax::ast::{
    Argument, ArrowTarget, Axis, AxisStep, ComputedName, DeclarationKind, Expr, ExprKind, ItemType, KindTest,
    ModuleImport, Name, NameTest, NodeTest, Qualifier, SequenceType,
};
use phoenixmldb_xquery::syntax::parse_module;
use std::collections::BTreeSet;

#[derive(Default, Debug)]
pub(crate) struct Mentions {
    pub(super) containers: BTreeSet<String>,
    pub(super) may_read_default: bool,
    /// The undeclared prefixes in node tests. Here and below, the empty prefix is that of unprefixed element names.
    pub(super) tested: BTreeSet<Str>,
    /// The undeclared prefixes with which it may test the nodes that it reads through a computed name.
    pub(super) exposed: BTreeSet<Str>,
    /// The undeclared prefixes of the nodes and QNames that it may construct.
    pub(super) constructed: BTreeSet<Str>,
    /// The undeclared prefixes of the names that it may give to existing nodes.
    pub(super) renamed: BTreeSet<Str>,
}

/// The literal with which a URI begins, and whether that is all of it.
fn leading_literal(uri: &Expr) -> Option<(&str, bool)> {
    let first = match &uri.kind {
        ExprKind::String(text) => return Some((text, true)),
        ExprKind::Concat(_) => *uri.operands().first()?,
        ExprKind::Call { name, .. } if name.local == "concat" => *uri.operands().first()?,
        _ => return None,
    };
    if let ExprKind::String(text) = &first.kind { Some((text, false)) } else { None }
}

/// The container that the literal start of a URI names.
pub(super) fn named_container(uri: &Expr, is_collection: bool) -> Option<String> {
    let (text, is_whole) = leading_literal(uri)?;
    let path = path_of(text)?;
    let container = path.split_once('/').map(|(container, _)| container);
    container.or((is_collection && is_whole).then_some(&path)).map(str::to_owned)
}

/// The prefix that determines the namespace of a name.
fn prefix_of(name: &Name, is_element: bool) -> Option<Str> {
    match &name.qualifier {
        Qualifier::None => is_element.then(Str::default),
        Qualifier::Prefix(prefix) => Some(prefix.clone()),
        Qualifier::Uri(_) => None,
    }
}

/// The prefix of a value that is converted to an element name. An unknown string is assumed to have none.
fn computed_prefix(value: &Expr) -> Option<Str> {
    if matches!(&value.kind, ExprKind::Call { name, .. } if matches!(name.local.as_str(), "QName" | "node-name" | "resolve-QName"))
    {
        return None;
    }
    let text = leading_literal(value).map_or("", |(text, _)| text.trim());
    (!text.starts_with("Q{")).then(|| Str::from(text.split_once(':').map_or("", |(prefix, _)| prefix)))
}

fn kind_prefix(test: &KindTest) -> Option<Str> {
    match test {
        KindTest::Document(Some(element)) => kind_prefix(element),
        KindTest::Element(test) => prefix_of(test.name.as_ref()?, true),
        KindTest::Attribute(test) => prefix_of(test.name.as_ref()?, false),
        _ => None,
    }
}

fn type_prefix(tested: &SequenceType) -> Option<Str> {
    match tested.item.as_ref()? {
        ItemType::Kind(test) => kind_prefix(test),
        ItemType::Array(member) | ItemType::Map { value: member, .. } => type_prefix(member),
        _ => None,
    }
}

/// Type declarations are ignored, because a node in another namespace makes them raise an error.
pub(super) fn tested_prefixes(expr: &Expr) -> Vec<Str> {
    match &expr.kind {
        ExprKind::Step(AxisStep { axis, test, .. }) => Vec::from_iter(match test {
            NodeTest::Name(NameTest::Name(name)) => prefix_of(name, *axis != Axis::Attribute),
            NodeTest::Name(NameTest::AnyInPrefix(prefix, _)) => Some(prefix.clone()),
            NodeTest::Name(_) => None,
            NodeTest::Kind(test) => kind_prefix(test),
        }),
        ExprKind::InstanceOf(_, tested) => Vec::from_iter(type_prefix(tested)),
        ExprKind::Typeswitch { cases, .. } => {
            cases.iter().flat_map(|case| &case.types).filter_map(type_prefix).collect()
        }
        _ => Vec::new(),
    }
}

pub(super) fn constructed_prefix(expr: &Expr) -> Option<Str> {
    let is_qname = |name: &Name| name.local == "QName" && name.prefix().is_some_and(|prefix| prefix.as_str() == "xs");
    match &expr.kind {
        ExprKind::DirectElement(element) => prefix_of(&element.name, true),
        ExprKind::ComputedElement { name: ComputedName::Name(name), .. } => prefix_of(name, true),
        ExprKind::ComputedElement { name: ComputedName::Expr(name), .. } => computed_prefix(name),
        ExprKind::CastAs(value, target) if is_qname(&target.name) => computed_prefix(value),
        ExprKind::Call { name, .. } | ExprKind::Arrow { target: ArrowTarget::Name(name), .. } if is_qname(name) => {
            expr.operands().into_iter().next().and_then(computed_prefix)
        }
        _ => None,
    }
}

impl Mentions {
    pub(super) fn of(text: &str) -> phoenixmldb_xdm::error::Result<Self> {
        let module = parse_module(text, None)?;
        let mut roots = Vec::from_iter(module.body());
        let mut declared = Declared::default();
        for declaration in &module.prolog {
            match &declaration.kind {
                DeclarationKind::Variable(variable) => roots.extend(variable.value.as_ref()),
                DeclarationKind::Function(function) => roots.extend(function.body.as_ref()),
                DeclarationKind::ContextItem(item) => roots.extend(item.value.as_ref()),
                DeclarationKind::DefaultElementNamespace(_) => declared.add(Str::default()),
                DeclarationKind::Namespace { prefix, .. } => declared.add(prefix.clone()),
                DeclarationKind::ImportModule(ModuleImport { prefix: Some(prefix), .. }) => {
                    declared.add(prefix.clone())
                }
                _ => {}
            }
        }
        let mut pending = Vec::from_iter(roots.into_iter().map(|root| (root, declared.order.len())));
        let mut found = Self::default();
        while let Some((expr, in_scope)) = pending.pop() {
            declared.truncate(in_scope);
            match &expr.kind {
                ExprKind::Call { name, args } => match args.first() {
                    Some(Argument::Expr(uri)) => found.add_call(name, Some(uri)),
                    Some(Argument::Placeholder(_)) | None => found.add_call(name, None),
                },
                ExprKind::Arrow { input, target: ArrowTarget::Name(name), .. } => found.add_call(name, Some(input)),
                ExprKind::DirectElement(element) => {
                    element.namespaces.iter().for_each(|it| declared.add(it.prefix.clone().unwrap_or_default()));
                }
                ExprKind::Rename { name, .. } => {
                    found.renamed.extend(computed_prefix(name).filter(|it| declared.lacks(it)))
                }
                _ => {}
            }
            found.tested.extend(tested_prefixes(expr).into_iter().filter(|it| declared.lacks(it)));
            found.constructed.extend(constructed_prefix(expr).filter(|it| declared.lacks(it)));
            pending.extend(expr.operands().into_iter().map(|operand| (operand, declared.order.len())));
        }
        found.may_read_default |= found.containers.is_empty();
        found.exposed = found.undeclared(exposed_prefixes(&[module], Reader::MainModule));
        Ok(found)
    }

    /// Those of some prefixes that the query uses without declaring them.
    pub(super) fn undeclared(&self, mut prefixes: BTreeSet<Str>) -> BTreeSet<Str> {
        prefixes.retain(|prefix| self.tested.contains(prefix) || self.constructed.contains(prefix));
        prefixes
    }

    /// Whether the meaning of the query depends on any binding that it does not declare.
    pub(super) fn uses_defaults(&self) -> bool {
        !(self.tested.is_empty() && self.constructed.is_empty() && self.renamed.is_empty())
    }

    fn add_call(&mut self, function: &Name, uri: Option<&Expr>) {
        let is_collection = match (function.prefix().map_or("fn", Str::as_str), function.local.as_str()) {
            ("fn", "collection" | "uri-collection") => true,
            ("fn", "doc") | ("dbxml", "doc-at") => false,
            _ => return,
        };
        let named = uri.and_then(|uri| named_container(uri, is_collection));
        self.may_read_default |= named.is_none();
        self.containers.extend(named);
    }
}

/// The prefixes that the prolog and the enclosing constructors declare.
#[derive(Default)]
struct Declared {
    prefixes: BTreeSet<Str>,
    /// The same prefixes, the outermost first.
    order: Vec<Str>,
}

impl Declared {
    fn add(&mut self, prefix: Str) {
        if self.prefixes.insert(prefix.clone()) {
            self.order.push(prefix);
        }
    }

    fn truncate(&mut self, count: usize) {
        for prefix in self.order.drain(count..) {
            self.prefixes.remove(&prefix);
        }
    }

    fn lacks(&self, prefix: &Str) -> bool {
        !self.prefixes.contains(prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_decides_which_containers_count() {
        for (query, containers, may_read_default, has_unprefixed_steps) in [
            ("collection('a')/x, fn:doc('phoenixmldb:///b/1.xml')", "a b", false, true),
            ("declare function local:f() { collection('a/2026') }; local:f()/t:x/@y", "a", false, false),
            ("doc('a/' || $n), doc(concat('b/', $n)), 'c' => collection()", "a b c", false, false),
            ("collection('a' || $n), doc('1.xml'), local:doc('b/1.xml'), 'c'", "", true, false),
            ("declare default element namespace ''; collection()/x, <y>{collection('a')}</y>", "a", true, false),
        ] {
            let found = Mentions::of(query).unwrap();
            assert_eq!(Vec::from_iter(found.containers).join(" "), containers, "{query}");
            assert_eq!((found.may_read_default, found.tested.contains("")), (may_read_default, has_unprefixed_steps));
        }
    }
}
