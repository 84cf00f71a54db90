//! Lets a path that begins with `/`, where the query has no context item, start from the default container.

use phoenixmldb_xquery::syntax::ast::{DeclarationKind, Expr, ExprKind};
use phoenixmldb_xquery::syntax::parse_module;
use std::collections::BTreeSet;

/// The operands that have the same focus as their expression.
fn with_same_focus(expr: &Expr) -> Vec<&Expr> {
    match &expr.kind {
        ExprKind::Path(path) if path.absolute => Vec::new(),
        ExprKind::Step(_) => Vec::new(),
        ExprKind::Path(_) | ExprKind::Filter { .. } | ExprKind::SimpleMap(_) | ExprKind::TransformWith { .. } => {
            expr.operands().into_iter().take(1).collect()
        }
        _ => expr.operands(),
    }
}

/// The query with `collection()` before each such path; `None` if it has none. Line ends must be `\n`.
pub(super) fn anchored(text: &str) -> Option<String> {
    let module = parse_module(text, None).ok()?;
    let mut waiting: Vec<&Expr> = module.body().into_iter().collect();
    for declaration in &module.prolog {
        match &declaration.kind {
            DeclarationKind::ContextItem(_) => return None,
            DeclarationKind::Variable(variable) => waiting.extend(&variable.value),
            DeclarationKind::Function(function) => waiting.extend(&function.body),
            _ => {}
        }
    }
    let mut starts = BTreeSet::new();
    while let Some(expr) = waiting.pop() {
        if matches!(&expr.kind, ExprKind::Path(path) if path.absolute && !path.steps.is_empty()) {
            starts.insert(expr.span.start as usize);
        }
        waiting.extend(with_same_focus(expr));
    }
    let mut whole = String::new();
    let mut copied = 0;
    for start in starts {
        // The parser may have made the path from other syntax.
        if text.get(start..)?.starts_with('/') {
            whole.push_str(&text[copied..start]);
            let is_separate = whole.chars().next_back().is_none_or(|last| " \t\n([{".contains(last));
            whole.push_str(if is_separate { "collection()" } else { " collection()" });
            copied = start;
        }
    }
    (!whole.is_empty()).then(|| whole + &text[copied..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_without_a_context_item_start_from_the_container() {
        for (query, expected) in [
            ("count(//planet)", "count(collection()//planet)"),
            ("'é', /a[//b]/c, (//d)[1]", "'é', collection()/a[//b]/c, (collection()//d)[1]"),
            ("for $a in//a return <b>{//c}</b>", "for $a in collection()//a return <b>{collection()//c}</b>"),
            ("declare variable $a := //a; $a", "declare variable $a := collection()//a; $a"),
            ("//a ! //b", "collection()//a ! //b"),
            ("(//a)/(//b)", "(collection()//a)/(//b)"),
            ("delete nodes //a", "delete nodes collection()//a"),
        ] {
            assert_eq!(anchored(query).as_deref(), Some(expected));
        }
    }

    #[test]
    fn other_queries_are_left_alone() {
        let declared = "declare context item := doc('a/b'); //a";
        for query in ["doc('a/b')//a[/b]", "$a[//b]", "'//a' (: //b :)", "count(a)", "/", "//", "", declared] {
            assert_eq!(anchored(query), None, "{query}");
        }
    }
}
