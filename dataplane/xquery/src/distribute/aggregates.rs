//! Aggregates that shards compute in parts, wherever they stand in a query.
//!
//! ```text
//!  <r>{avg(collection('orders')//total)}</r>
//!  on the shards       [(how many, their sum)], a few documents at a time
//!  on the coordinator  the query itself, with the sum of the sums divided by the sum of the numbers in place of avg(…)
//! ```
//!
//! A part of a query can only be taken out if it means the same alone: it uses no variable that is bound around it.

use super::locality::inner;
use super::{Source, parts_variable};
use crate::syntax::ast::{Argument, AttributePart, Clause, ContentPart, Expr, ExprKind, Name, Span};
use phoenixmldb_xdm::Str;

/// An aggregate function whose result can be made of partial results.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Aggregate {
    Count,
    Sum,
    Min,
    Max,
    Average,
    Exists,
    Empty,
    Distinct,
}

impl Aggregate {
    fn of(function: &str) -> Option<Self> {
        Some(match function {
            "count" => Self::Count,
            "sum" => Self::Sum,
            "min" => Self::Min,
            "max" => Self::Max,
            "avg" => Self::Average,
            "exists" => Self::Exists,
            "empty" => Self::Empty,
            "distinct-values" => Self::Distinct,
            _ => return None,
        })
    }

    /// The text before and after the operand of the expression that gives a partial result.
    pub(super) const fn around(self) -> (&'static str, &'static str) {
        match self {
            Self::Count => ("count((", "))"),
            // The 0 of a part without items could not be added to durations.
            Self::Sum => ("sum((", "), ())"),
            Self::Min => ("min((", "))"),
            Self::Max => ("max((", "))"),
            Self::Average => ("let $v := data((", ")) return (count($v), sum($v))"),
            Self::Exists => ("exists((", "))"),
            Self::Empty => ("empty((", "))"),
            Self::Distinct => ("distinct-values((", "))"),
        }
    }

    /// The expression that makes the result of the partial ones: those in column `column` of the arrays in `parts`.
    pub(super) fn whole(self, parts: &str, column: usize) -> String {
        let all = format!("{parts} ! .({column})");
        match self {
            Self::Count | Self::Sum => format!("sum({all})"),
            Self::Min => format!("min({all})"),
            Self::Max => format!("max({all})"),
            // Pairs of a count and a sum. The 0 of a part without items could not be added to durations.
            Self::Average => format!(
                "(let $p := {all} let $n := sum($p[position() mod 2 = 1]) return if ($n = 0) then () else \
                 sum(for $i in 1 to count($p) idiv 2 where $p[2 * $i - 1] > 0 return $p[2 * $i]) div $n)"
            ),
            Self::Exists => format!("exists(({all})[.])"),
            Self::Empty => format!("empty(({all})[not(.)])"),
            Self::Distinct => format!("distinct-values({all})"),
        }
    }
}

/// A part of a query that the shards compute.
pub(super) struct Part {
    pub(super) container: String,
    /// The call of `collection`.
    pub(super) collection: Span,
    /// The whole part.
    pub(super) span: Span,
    /// The text in the fragment: this, then the text of the query at `copied`, then `after`.
    pub(super) before: String,
    pub(super) copied: Span,
    pub(super) after: String,
    /// What stands for the part on the coordinator.
    pub(super) whole: String,
    /// Number of columns in the arrays that the fragment gives.
    pub(super) columns: usize,
    /// Of equal arrays, the coordinator needs only the first.
    pub(super) is_distinct: bool,
    /// See [`super::Finish::group_keys`].
    pub(super) group_keys: usize,
}

impl Source<'_> {
    /// Recognises a call of an aggregate function with one argument, which is returned.
    pub(super) fn aggregate_call<'e>(&self, expr: &'e Expr) -> Option<(Aggregate, &'e Expr)> {
        let ExprKind::Call { name, args } = &expr.kind else { return None };
        let [Argument::Expr(over)] = args.as_slice() else { return None };
        let name = self.function(name).filter(|name| *name.uri == *crate::context::FN_NAMESPACE)?;
        Some((Aggregate::of(&name.local)?, over))
    }

    /// The first part of an expression that the shards can compute. `bound` has the variables that are bound around the
    /// expression.
    pub(super) fn part(&self, expr: &Expr, bound: &mut Vec<Str>) -> Option<Part> {
        if let Some(part) = self.aggregate_part(expr).or_else(|| self.groups(expr)) {
            return (!mentions(self.text_of(expr.span), bound)).then_some(part);
        }
        let mut first = |parts: &[&Expr]| parts.iter().find_map(|part| self.part(part, bound));
        match &expr.kind {
            ExprKind::Ordered(inside)
            | ExprKind::Unordered(inside)
            | ExprKind::Unary(_, inside)
            | ExprKind::InstanceOf(inside, _)
            | ExprKind::CastAs(inside, _)
            | ExprKind::CastableAs(inside, _)
            | ExprKind::CurlyArray(inside)
            | ExprKind::ComputedText(inside)
            | ExprKind::ComputedElement { content: inside, .. }
            | ExprKind::ComputedAttribute { content: inside, .. } => self.part(inside, bound),
            ExprKind::Sequence(parts)
            | ExprKind::Concat(parts)
            | ExprKind::And(parts)
            | ExprKind::Or(parts)
            | ExprKind::SquareArray(parts)
            | ExprKind::SimpleMap(parts) => first(&parts.iter().collect::<Vec<_>>()),
            ExprKind::Binary(_, left, right) => first(&[left, right]),
            ExprKind::If { condition, then, otherwise } => first(&[condition, then, otherwise]),
            ExprKind::Map(entries) => first(&entries.iter().flat_map(|(key, value)| [key, value]).collect::<Vec<_>>()),
            ExprKind::Call { args, .. } => first(&args.iter().filter_map(expression).collect::<Vec<_>>()),
            ExprKind::Filter { base, predicates } => {
                first(&[&**base].into_iter().chain(predicates).collect::<Vec<_>>())
            }
            ExprKind::DirectElement(element) => first(&enclosed(element)),
            ExprKind::Flwor { clauses, result } => {
                let outside = bound.len();
                let found = clauses.iter().find_map(|clause| self.part_of_clause(clause, bound));
                let found = found.or_else(|| self.part(result, bound));
                bound.truncate(outside);
                found
            }
            // Nothing is looked for in other expressions: those that bind variables in other ways, for example.
            _ => None,
        }
    }

    fn part_of_clause(&self, clause: &Clause, bound: &mut Vec<Str>) -> Option<Part> {
        let (found, variables): (_, Vec<&Name>) = match clause {
            Clause::For(binding) => {
                (self.part(&binding.input, bound), [&binding.variable].into_iter().chain(&binding.position).collect())
            }
            Clause::Let(binding) => (self.part(&binding.value, bound), vec![&binding.variable]),
            Clause::Where(condition) => (self.part(condition, bound), Vec::new()),
            Clause::OrderBy { specs, .. } => (specs.iter().find_map(|spec| self.part(&spec.key, bound)), Vec::new()),
            Clause::GroupBy(specs) => (None, specs.iter().map(|spec| &spec.variable).collect()),
            Clause::Count(variable) => (None, vec![variable]),
            Clause::Window(window) => {
                let conditions = [Some(&window.start), window.end.as_ref()].into_iter().flatten();
                let others = conditions.flat_map(|at| [&at.current, &at.position, &at.previous, &at.next]);
                (None, [&window.variable].into_iter().chain(others.flatten()).collect())
            }
        };
        bound.extend(variables.into_iter().map(|variable| variable.local.clone()));
        found
    }

    fn aggregate_part(&self, expr: &Expr) -> Option<Part> {
        let (aggregate, over) = self.aggregate_call(expr)?;
        let (container, collection) = self.local(over)?;
        let ((open, close), whole) = (aggregate.around(), aggregate.whole(&parts_variable(), 1));
        // The order of different values is that of the documents, so each value has to come with its document.
        let (before, after) = match aggregate {
            Aggregate::Distinct => (super::reduction::opening("distinct") + open, format!("{close} ! [., ()] }}")),
            _ => (super::reduction::opening("merge") + "[(" + open, format!("{close}), ()] }}")),
        };
        let copied = inner(over).span;
        let is_distinct = aggregate == Aggregate::Distinct;
        Some(Part {
            container,
            collection,
            span: expr.span,
            before,
            copied,
            after,
            whole,
            columns: 1,
            is_distinct,
            group_keys: 0,
        })
    }
}

fn expression(argument: &Argument) -> Option<&Expr> {
    match argument {
        Argument::Expr(expr) => Some(expr),
        Argument::Placeholder(_) => None,
    }
}

/// The expressions in an element constructor.
pub(super) fn enclosed(element: &crate::syntax::ast::DirectElement) -> Vec<&Expr> {
    let values = element.attributes.iter().flat_map(|attribute| &attribute.value).filter_map(|part| match part {
        AttributePart::Expr(expr) => Some(expr),
        AttributePart::Text(_) => None,
    });
    let content = element.content.iter().filter_map(|part| match part {
        ContentPart::Enclosed(expr) | ContentPart::Direct(expr) => Some(expr),
        ContentPart::Text { .. } => None,
    });
    values.chain(content).collect()
}

/// Whether a text may mention one of these variables. Compares local names, and looks into strings and comments as well:
/// a query may run in one place without need, but never gives a wrong answer.
pub(super) fn mentions(text: &str, variables: &[Str]) -> bool {
    text.split('$').skip(1).any(|rest| {
        let rest = rest.trim_start();
        let rest = rest.strip_prefix("Q{").and_then(|rest| rest.split_once('}')).map_or(rest, |(_, local)| local);
        let end = rest.find(|c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.' | ':' | '\u{B7}'));
        let name = rest[..end.unwrap_or(rest.len())].trim_end_matches([':', '.']);
        let local = name.rsplit_once(':').map_or(name, |(_, local)| local);
        variables.iter().any(|variable| *variable == local)
    })
}
