//! The path by which a fragment enters its documents.
//!
//! ```text
//!  for $o in $documents//order/lines[line] return …    //order/lines
//!  count($documents/order/@id)                         /order/@id, and the number of its nodes is the result
//! ```
//!
//! Soundness: a document without a node on the path adds nothing to the result. With [`LeadingPath::counting`], the
//! nodes on the path are exactly those that the fragment counts.

use super::combine::Combine;
use super::document_query::Compiled;
use super::needs::Counting;
use super::nodes::{expanded, name_test, standard_call};
use crate::compile::plan::{Clause, Op, Plan, Step, StepTest};
use crate::limits::SUMMARY_STEPS_MAX;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::{KindTest, NameTest};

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

/// With `is_partial` the body gives partial aggregates.
pub(super) fn leading_path(compiled: &Compiled, is_partial: bool) -> Option<LeadingPath> {
    let body = &compiled.program.body;
    let operand = if is_partial { aggregated(body) } else { body };
    let mut written = Vec::new();
    let mut is_exact = true;
    let mut at = operand;
    while !matches!(at.op, Op::Local(slot) if slot == compiled.documents) {
        if let Op::Path(Some(base), steps) = &at.op {
            written.push(steps);
            at = base;
        } else {
            written.clear();
            is_exact = false;
            at = driving_operand(at)?;
        }
    }
    let mut steps = Vec::new();
    let mut descends = false;
    for step in written.into_iter().rev().flatten() {
        let Step::Axis { axis, test, predicates } = step else {
            is_exact = false;
            break;
        };
        if matches!((axis, test), (Axis::DescendantOrSelf, StepTest::Kind(KindTest::Node))) && predicates.is_empty() {
            descends = true;
            continue;
        }
        let found = name_step(*axis, test, std::mem::take(&mut descends)).filter(|_| steps.len() < SUMMARY_STEPS_MAX);
        // The path ends at a predicate, so that an error in it is still raised where later steps find nothing.
        let is_last = found.is_none() || !predicates.is_empty();
        steps.extend(found);
        if is_last {
            is_exact = false;
            break;
        }
    }
    let counting = Counting::of_fragment(compiled).filter(|_| is_exact && !descends).map(|(counting, _)| counting);
    (!steps.is_empty()).then_some(LeadingPath { steps, counting })
}

/// The operand of a partial aggregate, which may be the only column of an array.
fn aggregated(body: &Plan) -> &Plan {
    let column = match &body.op {
        Op::SquareArray(columns) if columns.len() == 2 => &columns[0],
        _ => body,
    };
    Combine::of(column).map_or(column, |(_, operand)| operand)
}

/// The operand without whose items an expression has none.
fn driving_operand(plan: &Plan) -> Option<&Plan> {
    match (&plan.op, standard_call(plan)) {
        (Op::SimpleMap(input, _) | Op::Filter(input, _), _) => Some(input),
        (Op::Let(slot, _, input, body), _) if matches!(body.op, Op::Local(read) if read == *slot) => Some(input),
        (Op::Flwor(clauses, _), _) => match clauses.first()? {
            Clause::For { allowing_empty: false, input, .. } => Some(input),
            _ => None,
        },
        (_, Some(("distinct-values" | "data", [input]))) => Some(input),
        _ => None,
    }
}

fn name_step(axis: Axis, test: &StepTest, descends: bool) -> Option<NameStep> {
    let name = match name_test(axis, test)? {
        NameTest::Any => None,
        NameTest::Name(name) => Some(expanded(name)),
        NameTest::Namespace(_) | NameTest::Local(_) => return None,
    };
    let step = NameStep { descends: descends || axis == Axis::Descendant, is_attribute: axis == Axis::Attribute, name };
    matches!(axis, Axis::Child | Axis::Descendant | Axis::Attribute).then_some(step)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(query: &str) -> String {
        let Some(path) = super::super::analyzed(query).leading_path else { return String::new() };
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
            ("declare context item := error(); count($D/a)", "/a"),
            ("declare variable $x external; count(($D/a)/b)", "/a/b Count"),
            ("count(($D/a)[b]/c)", "/a"),
            ("count($D/a/descendant-or-self::node())", "/a"),
            ("$D//a[1]", "//a"),
            ("count(let $checked as element()* := $D/a return $checked)", "/a"),
            ("sum($D/a, ())", "/a"),
            ("(#merge #) { [(count(($D/a))), ()] }", "/a"),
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
