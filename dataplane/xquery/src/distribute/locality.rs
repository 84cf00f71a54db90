//! Which expressions look at each document alone, so that they can run where the documents are.
//!
//! Decided by the shape of the expression and by the function table, which says what the result of each function
//! depends on.

use super::Source;
use super::combine::Combine;
use super::fragment::Splice;
use crate::compile::builtins;
use crate::context::{FN_NAMESPACE, Options, StaticContext};
use crate::functions::signature::{Depends, FUNCTIONS};
use crate::syntax::ast::{
    Argument, BinaryOp, Clause, DeclarationKind, Expr, ExprKind, Name, PathExpr, PathStep, Qualifier, Span,
};
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::types::ItemType;
use phoenixmldb_xdm::{QName, Str};

/// Without `ordered { }`, `unordered { }` and pragmas, none of which change the result.
pub(super) fn inner(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Ordered(inside) | ExprKind::Unordered(inside) => inner(inside),
        ExprKind::Extension { operand: Some(inside), .. } => inner(inside),
        _ => expr,
    }
}

/// What a step of a path may give.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gives {
    /// Only nodes of the document that the context item is in.
    OwnNodes,
    /// Only values that are not nodes.
    Values,
}

impl<'a> Source<'a> {
    pub(super) fn text_of(&self, span: Span) -> &'a str {
        self.text.get(span.start as usize..span.end as usize).unwrap_or_default()
    }

    /// The expanded name of a function; `None` when its prefix is not bound.
    pub(super) fn function(&self, name: &Name) -> Option<QName> {
        let uri = match &name.qualifier {
            // `split` refuses queries that declare another default namespace for functions.
            Qualifier::None => Str::from(FN_NAMESPACE),
            Qualifier::Uri(uri) => uri.clone(),
            Qualifier::Prefix(prefix) => {
                let declared = self.module.prolog.iter().find_map(|declared| match &declared.kind {
                    DeclarationKind::Namespace { prefix: known, uri } if known == prefix => Some(uri.clone()),
                    _ => None,
                });
                declared.or_else(|| StaticContext::new(&Options::default()).namespace(prefix))?
            }
        };
        Some(QName::new("", uri, name.local.clone()))
    }

    /// Recognises a call of an aggregate function: how its partial results are combined, and its operand. For `sum`
    /// also a change to the text that makes a shard without items give the empty sequence: its 0 could not be added to
    /// durations.
    pub(super) fn aggregate<'e>(&self, expr: &'e Expr) -> Option<(Combine, &'e Expr, Option<Splice>)> {
        let ExprKind::Call { name, args } = &expr.kind else { return None };
        let name = self.function(name).filter(|name| *name.uri == *FN_NAMESPACE)?;
        let combine = Combine::of(&name.local)?;
        match args.as_slice() {
            [Argument::Expr(over)] if name.local == "sum" => {
                let end = expr.span.end.checked_sub(1)?;
                Some((combine, over, Some((Span::new(end, end), ", ()".to_owned()))))
            }
            [Argument::Expr(over)] => Some((combine, over, None)),
            [Argument::Expr(over), Argument::Expr(zero)] if name.local == "sum" => {
                Some((combine, over, Some((zero.span, "()".to_owned()))))
            }
            _ => None,
        }
    }

    /// The container that an expression reads and the place of its call of `collection`, when its result is the same
    /// whether it runs over all documents at once or over one after the other.
    pub(super) fn local(&self, expr: &Expr) -> Option<(String, Span)> {
        let expr = inner(expr);
        match &expr.kind {
            ExprKind::Call { .. } => self.collection(expr),
            ExprKind::Path(path) if !path.absolute => {
                let (first, rest) = path.steps.split_first()?;
                if first.descend || !self.steps_are_local(rest) { None } else { self.collection(&first.expr) }
            }
            ExprKind::SimpleMap(parts) => {
                let (first, rest) = parts.split_first()?;
                if rest.iter().any(|part| asks_for_position(self.text, part)) { None } else { self.local(first) }
            }
            ExprKind::Flwor { clauses, .. } => self.flwor(clauses),
            // Not proven to look at each document alone.
            _ => None,
        }
    }

    /// Whether the steps of a path that begins at nodes of documents give the same document by document.
    ///
    /// A path sorts its nodes over all documents and removes duplicates. Running it document by document gives the same
    /// only if no step gives nodes of other trees, or nodes and values mixed. Steps that are not axis steps must not ask
    /// for the position either, which counts over all documents.
    pub(super) fn steps_are_local(&self, steps: &[PathStep]) -> bool {
        let Some((last, before)) = steps.split_last() else { return false };
        let is_local = |step: &Expr, gives| {
            matches!(step.kind, ExprKind::Step(_)) || !asks_for_position(self.text, step) && self.gives(step, gives)
        };
        before.iter().all(|step| is_local(&step.expr, Gives::OwnNodes))
            && (is_local(&last.expr, Gives::OwnNodes) || is_local(&last.expr, Gives::Values))
    }

    /// The same as [`Self::local`] for the clauses of a FLWOR expression before `return`.
    pub(super) fn flwor(&self, clauses: &[Clause]) -> Option<(String, Span)> {
        let (Clause::For(first), rest) = clauses.split_first()? else { return None };
        let needs_all_tuples = |clause: &Clause| {
            matches!(clause, Clause::GroupBy(_) | Clause::OrderBy { .. } | Clause::Count(_) | Clause::Window(_))
        };
        if first.position.is_some() || first.allowing_empty || rest.iter().any(needs_all_tuples) {
            return None;
        }
        self.local(&first.input)
    }

    /// Whether an expression is known to give nothing but `only`.
    fn gives(&self, expr: &Expr, only: Gives) -> bool {
        match &expr.kind {
            ExprKind::Step(_) | ExprKind::ContextItem => only == Gives::OwnNodes,
            ExprKind::Sequence(parts) | ExprKind::Union(parts) => parts.iter().all(|part| self.gives(part, only)),
            ExprKind::If { then, otherwise, .. } => self.gives(then, only) && self.gives(otherwise, only),
            ExprKind::Filter { base, .. } => self.gives(base, only),
            ExprKind::Path(PathExpr { steps, .. }) => match (only, steps.split_last()) {
                (Gives::OwnNodes, _) => steps.iter().all(|step| self.gives(&step.expr, only)),
                (Gives::Values, last) => last.is_some_and(|(last, _)| self.gives(&last.expr, only)),
            },
            ExprKind::Binary(BinaryOp::Intersect | BinaryOp::Except, left, _) => self.gives(left, only),
            ExprKind::Call { name, args } => only == Gives::Values && self.calls_for_values(name, args.len()),
            ExprKind::Integer(_)
            | ExprKind::Decimal(_)
            | ExprKind::Double(_)
            | ExprKind::String(_)
            | ExprKind::Or(_)
            | ExprKind::And(_)
            | ExprKind::Concat(_)
            | ExprKind::Binary(..)
            | ExprKind::Unary(..)
            | ExprKind::InstanceOf(..)
            | ExprKind::CastableAs(..)
            | ExprKind::CastAs(..)
            | ExprKind::Quantified { .. }
            | ExprKind::Map(_)
            | ExprKind::SquareArray(_)
            | ExprKind::CurlyArray(_)
            | ExprKind::StringConstructor(_) => only == Gives::Values,
            // Not proven to give only nodes or only values.
            _ => false,
        }
    }

    /// Whether a function never gives nodes: its result type in the function table says so, or it constructs an atomic
    /// value.
    fn calls_for_values(&self, name: &Name, arity: usize) -> bool {
        let Some(name) = self.function(name) else { return false };
        let gives_values = || {
            let found = builtins::find(&name, arity);
            found.is_some_and(|builtin| !matches!(builtin.result.item, ItemType::Item | ItemType::Kind(_)))
        };
        *name.uri == *SCHEMA_NAMESPACE || gives_values()
    }

    /// The container of a call of `collection('name')` or `collection()`, and the place of the call.
    pub(super) fn collection(&self, expr: &Expr) -> Option<(String, Span)> {
        let ExprKind::Call { name, args } = &expr.kind else { return None };
        let name = self.function(name)?;
        if *name.uri != *FN_NAMESPACE || name.local != "collection" {
            return None;
        }
        let container = match args.as_slice() {
            [] if !self.default_container.is_empty() => self.default_container,
            [Argument::Expr(Expr { kind: ExprKind::String(container), .. })] => container,
            _ => return None,
        };
        Some((container.to_owned(), expr.span))
    }
}

/// Whether an expression may call `position()` or `last()`.
pub(super) fn asks_for_position(text: &str, expr: &Expr) -> bool {
    text.get(expr.span.start as usize..expr.span.end as usize)
        .is_none_or(|part| calls(part, "position") || calls(part, "last"))
}

/// Whether a text may call a function whose result depends on other documents than those in its arguments.
pub(super) fn reads_other_documents(text: &str) -> bool {
    reading_calls(text).next().is_some()
}

/// For each place that [`reads_other_documents`] finds: the name of the function, and the text behind it.
pub(super) fn reading_calls(text: &str) -> impl Iterator<Item = (&'static str, &str)> {
    let reading =
        FUNCTIONS.iter().flat_map(|chapter| chapter.iter()).filter(|entry| entry.depends_on(Depends::Documents));
    reading.flat_map(move |entry| after_calls(text, entry.local).map(|after| (entry.local, after)))
}

/// Whether a text may call a function of this name, or refer to it. Looks at words, so it also finds them in strings
/// and comments. That makes a query run in one place without need, but never gives a wrong answer.
fn calls(text: &str, function: &str) -> bool {
    after_calls(text, function).next().is_some()
}

/// For each place that [`calls`] finds: the text behind the name.
pub(super) fn after_calls<'a>(text: &'a str, function: &'a str) -> impl Iterator<Item = &'a str> {
    text.match_indices(function).filter_map(move |(at, _)| {
        let after = text[at + function.len()..].trim_start();
        (after.starts_with(['(', '#']) && !ends_within_name(&text[..at])).then_some(after)
    })
}

/// Whether letters that follow this text belong to a variable or to a longer name. A name cannot start with a digit, a
/// dot or a hyphen, so `10-` and `.-` end in an operator.
fn ends_within_name(text: &str) -> bool {
    let before = text.trim_end_matches(|c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.'));
    before.ends_with('$') || text[before.len()..].starts_with(|c: char| c.is_alphabetic() || c == '_')
}
