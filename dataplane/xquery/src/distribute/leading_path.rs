//! The path by which a fragment goes into its documents. Where no document has it, the fragment finds nothing.
//!
//! ```text
//!  for $o in $documents//order/lines[line] return …    //order/lines
//!  count($documents/order/@id)                         /order/@id, and the number of its nodes is the result
//! ```

use super::locality::inner;
use super::needs::Counting;
use super::pragmas::is_without_indexes;
use super::prolog::Prolog;
use super::{Source, is_documents};
use crate::limits::SUMMARY_STEPS_MAX;
use crate::syntax::ast::{Axis, Clause, DeclarationKind, Expr, ExprKind, NameTest, NodeTest, PathStep};
use crate::syntax::parse_module;
use phoenixmldb_xdm::{QName, Str};

/// Steps down from the documents, at least one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeadingPath {
    /// From the document node on.
    pub steps: Vec<NameStep>,
    /// Set if the fragment asks only how many nodes the path has.
    pub counting: Option<Counting>,
}

/// A step to the elements or attributes of a name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NameStep {
    /// Any elements may be in between.
    pub descends: bool,
    /// Whether it leads to attributes; otherwise to elements.
    pub is_attribute: bool,
    /// `None` stands for any name.
    pub name: Option<QName>,
}

/// `None`: the fragment begins otherwise, or has the comment that turns indexes off.
#[must_use]
pub fn leading_path(fragment: &str) -> Option<LeadingPath> {
    crate::stack::for_tree(|| find_leading_path(fragment))
}

fn find_leading_path(fragment: &str) -> Option<LeadingPath> {
    let module = parse_module(fragment, None).ok().filter(|_| !is_without_indexes(fragment))?;
    let source = Source { text: fragment, module: &module, default_container: "" };
    let (prolog, mut body) = (Prolog::of(&source)?, inner(module.body()?));
    // Partial results for the coordinator. Without any node they add nothing to its result.
    let is_partial = matches!(&body.kind, ExprKind::SquareArray(columns) if columns.len() == 2);
    if let (ExprKind::SquareArray(columns), true) = (&body.kind, is_partial) {
        body = &columns[0];
    }
    let operand = source.aggregate(body).map_or(body, |(_, over, _)| inner(over));
    let ExprKind::Path(path) = &first_operand(&source, operand)?.kind else { return None };
    let (first, rest) = path.steps.split_first().filter(|_| !path.absolute)?;
    if !matches!(&first.expr.kind, ExprKind::Variable(name) if is_documents(name)) {
        return None;
    }
    let (mut steps, mut has_predicate) = (Vec::new(), false);
    for step in rest.iter().take(SUMMARY_STEPS_MAX) {
        let Some((step, is_filtered)) = name_step(&prolog, step).filter(|_| !has_predicate) else { break };
        steps.push(step);
        // A predicate may fail, also where nothing follows.
        has_predicate = is_filtered;
    }
    // Other declarations can fail, which takes running them.
    let is_harmless = |kind: &DeclarationKind| {
        matches!(kind, DeclarationKind::Namespace { .. } | DeclarationKind::DefaultElementNamespace(_))
    };
    let is_all =
        matches!(operand.kind, ExprKind::Path(_)) && steps.len() == rest.len() && !has_predicate && !is_partial;
    let counting =
        source.counting(body).filter(|_| is_all && module.prolog.iter().all(|declared| is_harmless(&declared.kind)));
    (!steps.is_empty()).then_some(LeadingPath { steps, counting })
}

/// The innermost expression without whose items this one has none.
fn first_operand<'e>(source: &Source<'_>, mut expr: &'e Expr) -> Option<&'e Expr> {
    loop {
        expr = inner(match &expr.kind {
            ExprKind::SimpleMap(parts) => parts.first()?,
            ExprKind::Flwor { clauses, .. } => match clauses.first()? {
                Clause::For(first) if !first.allowing_empty => &first.input,
                _ => return None,
            },
            ExprKind::Call { .. } => match source.aggregate_call(expr)? {
                (super::aggregates::Aggregate::Distinct, over) => over,
                _ => return None,
            },
            _ => return Some(expr),
        });
    }
}

/// The step, and whether it has predicates.
pub(super) fn name_step(prolog: &Prolog<'_>, step: &PathStep) -> Option<(NameStep, bool)> {
    let ExprKind::Step(axis_step) = &step.expr.kind else { return None };
    let (descends, is_attribute) = match axis_step.axis {
        Axis::Child => (step.descend, false),
        Axis::Descendant => (true, false),
        Axis::Attribute => (step.descend, true),
        _ => return None,
    };
    let name = match &axis_step.test {
        NodeTest::Name(NameTest::Any) => None,
        NodeTest::Name(NameTest::Name(name)) => {
            let uri = prolog.uri(name, if is_attribute { "" } else { prolog.default_element() })?;
            Some(QName::new("", Str::from(uri), name.local.clone()))
        }
        NodeTest::Name(_) | NodeTest::Kind(_) => return None,
    };
    Some((NameStep { descends, is_attribute, name }, !axis_step.predicates.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(query: &str) -> String {
        let Some(path) = leading_path(&query.replace("$D", &super::super::documents())) else { return String::new() };
        let step = |step: &NameStep| {
            let name = step.name.as_ref().map_or("*".to_owned(), QName::to_string);
            format!("{}{}{name}", if step.descends { "//" } else { "/" }, if step.is_attribute { "@" } else { "" })
        };
        path.steps.iter().map(step).chain(path.counting.map(|counting| format!(" {counting:?}"))).collect()
    }

    #[test]
    fn a_path_leads_as_far_as_it_goes_down_by_names() {
        for (query, expected) in [
            ("count($D//a/*/@b)", "//a/*/@b Count"),
            ("declare default element namespace 'u'; exists($D/a//@b)", "/Q{u}a//@b Exists"),
            ("empty($D/descendant::a)", "//a Empty"),
            ("count($D//a[b]/c)", "//a"),
            ("count($D//a/text())", "//a"),
            ("count($D//a/../b)", "//a"),
            ("count($D//a ! (b, c))", "//a"),
            ("count(for $a in $D/a return (1, 2))", "/a"),
            ("declare variable $x := error(); count($D/a)", "/a"),
            ("sum($D/a, ())", "/a"),
            ("[(count(($D/a))), ()]", "/a"),
            ("distinct-values(($D//a)) ! [., ()]", "//a"),
            ("count($D)", ""),
            ("$D ! a", ""),
            ("$D/(a | b)", ""),
            ("for $a allowing empty in $D/a return 1", ""),
            ("count($D/a) (: pragma no-index :)", ""),
        ] {
            assert_eq!(of(query), expected, "{query}");
        }
    }
}
