//! Finds the nodes that the contexts of rules could match, so that each pattern need not visit the whole document.

use phoenixmldb_xquery::syntax::ast::{Axis, Expr, ExprKind, NameTest, NodeTest};
use std::collections::BTreeSet;

pub(super) const ALL_NODES: &str = "/descendant-or-self::node() | //@*";

/// Adds paths that together select at least the nodes that match a pattern.
pub(super) fn add_candidates(pattern: &Expr, paths: &mut BTreeSet<String>) {
    let path = match &pattern.kind {
        ExprKind::Union(parts) => return parts.iter().for_each(|part| add_candidates(part, paths)),
        // The only binary operators in a pattern are `intersect` and `except`.
        ExprKind::Filter { base, .. } | ExprKind::Binary(_, base, _) => return add_candidates(base, paths),
        ExprKind::Path(path) => match path.steps.last() {
            Some(last) => return add_candidates(&last.expr, paths),
            None => "(/)".to_owned(),
        },
        ExprKind::Step(step) => match (step.axis, &step.test) {
            (Axis::Namespace, _) => "//namespace::*".to_owned(),
            (Axis::Attribute, NodeTest::Name(NameTest::Name(name))) => format!("//@{name}"),
            (Axis::Attribute, _) => "//@*".to_owned(),
            (_, NodeTest::Name(NameTest::Name(name))) => format!("//{name}"),
            (_, NodeTest::Name(NameTest::AnyWithLocal(local))) => format!("//*:{local}"),
            (_, NodeTest::Name(_)) => "//*".to_owned(),
            (_, NodeTest::Kind(_)) => ALL_NODES.to_owned(),
        },
        _ => ALL_NODES.to_owned(),
    };
    paths.insert(path);
}
