//! Aggregates that shards compute in parts, wherever they stand in a query.
//!
//! ```text
//!  <r>{avg(collection('orders')//total)}</r>
//!  on the shards       [(how many, their sum)], a few documents at a time
//!  on the coordinator  the query itself, with the sum of the sums divided by the sum of the numbers in place of avg(…)
//! ```
//!
//! A part of a query can only be taken out if it means the same alone: it uses no variable, context item or namespace that is bound
//! around it.

use super::locality::inner;
use super::{Source, parts_variable};
use crate::syntax::ast::{
    Argument, ArrowTarget, Axis, Clause, DeclarationKind, DirectNamespace, Expr, ExprKind, Name, NameTest, NodeTest,
    Qualifier, Span,
};
use crate::syntax::parse_module;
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
    /// `None`: the part makes groups.
    pub(super) aggregate: Option<Aggregate>,
    /// See [`super::Finish::group_keys`].
    pub(super) group_keys: usize,
}

/// What is bound around a place in the query.
pub(super) struct Around<'e> {
    variables: Vec<Str>,
    namespaces: Vec<&'e DirectNamespace>,
    /// A part that uses the context item fails on the shards, so that the query then runs in one place. Finding that out reads the
    /// whole text, and every path asks.
    fails_without_focus: bool,
}

impl Around<'_> {
    /// At the body of a query.
    pub(super) fn body(source: &Source<'_>) -> Self {
        let declares = source.module.prolog.iter().any(|known| matches!(known.kind, DeclarationKind::ContextItem(_)));
        let fails_without_focus = !declares && !source.text.contains("catch");
        Self { variables: Vec::new(), namespaces: Vec::new(), fails_without_focus }
    }
}

impl Source<'_> {
    /// Recognises a call of an aggregate function with one argument, which is returned.
    pub(super) fn aggregate_call<'e>(&self, expr: &'e Expr) -> Option<(Aggregate, &'e Expr)> {
        let ExprKind::Call { name, args } = &expr.kind else { return None };
        let [Argument::Expr(over)] = args.as_slice() else { return None };
        Some((self.aggregate_named(name)?, over))
    }

    fn aggregate_named(&self, name: &Name) -> Option<Aggregate> {
        Aggregate::of(&self.function(name).filter(|name| *name.uri == *crate::context::FN_NAMESPACE)?.local)
    }

    /// Finds the parts of an expression that the shards can compute.
    pub(super) fn find_parts<'e>(&self, expr: &'e Expr, around: &mut Around<'e>, found: &mut Vec<Part>) {
        if let Some(part) = self.aggregate_part(expr).or_else(|| self.groups(expr)) {
            if !mentions(self.text_of(expr.span), &around.variables) && !self.needs_namespaces(&part, around) {
                found.push(part);
            }
            return;
        }
        let outside = (around.variables.len(), around.namespaces.len());
        let mut operands = expr.operands();
        match &expr.kind {
            ExprKind::Flwor { clauses, result } => {
                for clause in clauses {
                    // These see variables of their own clause.
                    let is_searched = !matches!(clause, Clause::Window(_) | Clause::GroupBy(_));
                    let operands = clause.operands().into_iter().filter(|_| is_searched);
                    operands.for_each(|operand| self.find_parts(operand, around, found));
                    around.variables.extend(clause.variables().into_iter().map(|name| name.local.clone()));
                }
                operands = vec![result];
            }
            ExprKind::DirectElement(element) => around.namespaces.extend(&element.namespaces),
            // The variables that describe an error are bound without being named.
            ExprKind::TryCatch { .. } => operands.truncate(1),
            ExprKind::SimpleMap(_)
            | ExprKind::Filter { .. }
            | ExprKind::Path(_)
            | ExprKind::Step(_)
            | ExprKind::TransformWith { .. }
            | ExprKind::InlineFunction(_)
                if !around.fails_without_focus =>
            {
                operands.clear();
            }
            _ => around.variables.extend(expr.variables().into_iter().map(|name| name.local.clone())),
        }
        operands.into_iter().for_each(|operand| self.find_parts(operand, around, found));
        around.variables.truncate(outside.0);
        around.namespaces.truncate(outside.1);
    }

    fn needs_namespaces(&self, part: &Part, around: &Around<'_>) -> bool {
        if around.namespaces.is_empty() {
            return false;
        }
        let text = [&part.before, self.text_of(part.copied), &part.after].concat();
        let Ok(module) = parse_module(&text, None) else { return true };
        module.body().is_none_or(|body| depends_on(&around.namespaces, &text, body))
    }

    fn aggregate_part(&self, expr: &Expr) -> Option<Part> {
        let (aggregate, over) = match &expr.kind {
            ExprKind::Arrow { input, target: ArrowTarget::Name(name), args } if args.is_empty() => {
                (self.aggregate_named(name)?, &**input)
            }
            _ => self.aggregate_call(expr)?,
        };
        let (container, collection) = self.local(over)?;
        let ((open, close), whole) = (aggregate.around(), aggregate.whole(&parts_variable(), 1));
        // The order of different values is that of the documents, so each value has to come with its document.
        let (before, after) = match aggregate {
            Aggregate::Distinct => (super::reduction::opening("distinct") + open, format!("{close} ! [., ()] }}")),
            _ => (super::reduction::opening("merge") + "[(" + open, format!("{close}), ()] }}")),
        };
        let (span, copied, aggregate) = (expr.span, inner(over).span, Some(aggregate));
        Some(Part { container, collection, span, before, copied, after, whole, columns: 1, aggregate, group_keys: 0 })
    }
}

/// Whether an expression with this text may mean something else without the namespace declarations of constructors around it.
pub(super) fn depends_on(namespaces: &[&DirectNamespace], text: &str, expr: &Expr) -> bool {
    let has_no_prefix = |expr: &Expr| match &expr.kind {
        ExprKind::Step(step) if step.axis != Axis::Attribute => {
            matches!(&step.test, NodeTest::Name(NameTest::Name(name)) if name.qualifier == Qualifier::None)
        }
        _ => false,
    };
    // Names that are made at run time, tests for kinds of elements, and new elements.
    let takes_any = || {
        ["QName", "element"].iter().any(|word| text.contains(word))
            || expr.find(|inside| matches!(inside.kind, ExprKind::DirectElement(_))).is_some()
    };
    namespaces.iter().any(|declared| match &declared.prefix {
        Some(prefix) => text.contains(&format!("{prefix}:")) || takes_any(),
        None => expr.find(has_no_prefix).is_some() || takes_any(),
    })
}

/// Whether a text may mention one of these variables. Compares local names, and looks into strings and comments as well:
/// a query may run in one place without need, but never gives a wrong answer.
pub(super) fn mentions(text: &str, variables: &[Str]) -> bool {
    text.split('$').skip(1).any(|rest| {
        let rest = rest.trim_start();
        // A comment hides the name.
        if rest.starts_with("(:") {
            return !variables.is_empty();
        }
        let rest = rest.strip_prefix("Q{").and_then(|rest| rest.split_once('}')).map_or(rest, |(_, local)| local);
        let end = rest.find(|c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.' | ':' | '\u{B7}'));
        let name = rest[..end.unwrap_or(rest.len())].trim_end_matches([':', '.']);
        let local = name.rsplit_once(':').map_or(name, |(_, local)| local);
        variables.iter().any(|variable| *variable == local)
    })
}
