//! The container that one expression names, and the prefixes that it tests or constructs.

use phoenixmldb_protocol::uris::path_of;
use phoenixmldb_xdm::Str;
use phoenixmldb_xquery::syntax::ast::{
    ArrowTarget, Axis, AxisStep, ComputedName, Expr, ExprKind, ItemType, KindTest, Name, NameTest, NodeTest, Qualifier,
    SequenceType,
};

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
pub(super) fn computed_prefix(value: &Expr) -> Option<Str> {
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
