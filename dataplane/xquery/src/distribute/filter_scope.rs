//! Which variables and expressions of a query a document filter can take along to the shards.

use super::Source;
use super::aggregates::mentions;
use super::locality::asks_for_position;
use crate::compile::builtins;
use crate::functions::signature::Depends;
use crate::syntax::ast::{ArrowTarget, BinaryOp, Expr, ExprKind, Name, Qualifier};
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::types::ItemType;
use std::slice::from_ref;

/// What a filter knows of a variable.
#[derive(Clone)]
pub(super) enum Meaning<'a> {
    /// The filter has it in its prolog, or binds it itself.
    Shared,
    /// It has the value of this expression, which the filter can repeat.
    Constant(&'a Expr),
    /// It has one item of this expression. In the filter it has all, which is right only beside a general comparison.
    OneOf(&'a Expr),
    /// It holds nodes of all documents of a container, at this path from them.
    Documents { container: String, path: String },
    /// Nothing.
    Unknown,
}

/// The variables at a place in a query, the innermost last.
pub(super) struct Scope<'a> {
    pub(super) source: &'a Source<'a>,
    pub(super) variables: Vec<(&'a Name, Meaning<'a>)>,
}

/// Names with a prefix or a namespace can be written in several ways, so nothing is known of such variables.
pub(super) fn is_plain(name: &Name) -> bool {
    name.qualifier == Qualifier::None
}

impl<'a> Scope<'a> {
    /// The innermost variable with this local name.
    pub(super) fn find(&self, name: &Name) -> Option<&Meaning<'a>> {
        self.variables.iter().rev().find(|(known, _)| known.local == name.local).map(|(_, meaning)| meaning)
    }

    /// Whether an expression gives the same on a shard, or fails there; and whether it is cheap enough to run for each document.
    pub(super) fn can_ship(&self, expr: &Expr) -> bool {
        expr.find(|part| !self.can_ship_alone(part)).is_none()
    }

    /// As [`Self::can_ship`], whatever the operands are.
    pub(super) fn can_ship_alone(&self, expr: &Expr) -> bool {
        match &expr.kind {
            // A variable that is not in the scope is bound inside the expression.
            ExprKind::Variable(name) => self
                .find(name)
                .is_none_or(|meaning| is_plain(name) && matches!(meaning, Meaning::Shared | Meaning::Constant(_))),
            ExprKind::Call { name, args } => self.is_pure(name, args.len()),
            ExprKind::Arrow { target: ArrowTarget::Name(name), args, .. } => self.is_pure(name, args.len() + 1),
            // A range can be long, and `catch` would hide that a shard lacks the context item.
            ExprKind::Binary(BinaryOp::Range, ..) | ExprKind::TryCatch { .. } | ExprKind::FunctionRef { .. } => false,
            _ => true,
        }
    }

    fn is_pure(&self, function: &Name, arity: usize) -> bool {
        let Some(name) = self.source.function(function) else { return false };
        let entry = builtins::find(&name, arity).map(|builtin| builtin.entry);
        *name.uri == *SCHEMA_NAMESPACE
            || entry.is_some_and(|entry| !entry.depends_on(Depends::Documents) && !entry.depends_on(Depends::Outside))
    }

    /// Whether an expression is made of literals and of variables that the shards have.
    pub(super) fn is_constant(&self, expr: &Expr) -> bool {
        let is_constant = |part: &Expr| match &part.kind {
            ExprKind::Variable(name) => self.find(name).is_some() && self.can_ship_alone(part),
            ExprKind::Integer(_)
            | ExprKind::Decimal(_)
            | ExprKind::Double(_)
            | ExprKind::String(_)
            | ExprKind::Sequence(_)
            | ExprKind::Concat(_)
            | ExprKind::Binary(..)
            | ExprKind::Unary(..)
            | ExprKind::CastAs(..)
            | ExprKind::If { .. }
            | ExprKind::Call { .. } => self.can_ship_alone(part),
            _ => false,
        };
        expr.find(|part| !is_constant(part)).is_none()
    }

    /// Whether a predicate is true or false for an item wherever that stands in its sequence.
    pub(super) fn is_condition(&self, expr: &Expr) -> bool {
        let is_no_number = match &expr.kind {
            ExprKind::Or(_)
            | ExprKind::And(_)
            | ExprKind::Quantified { .. }
            | ExprKind::InstanceOf(..)
            | ExprKind::CastableAs(..)
            | ExprKind::Step(_) => true,
            ExprKind::Binary(op, ..) => is_general(*op) || is_value_comparison(*op),
            ExprKind::Path(path) => path.steps.last().is_some_and(|last| matches!(last.expr.kind, ExprKind::Step(_))),
            ExprKind::Call { name, args } => {
                let builtin = self.source.function(name).and_then(|name| builtins::find(&name, args.len()));
                builtin.is_some_and(|builtin| matches!(builtin.result.item, ItemType::Atomic(AtomicType::Boolean)))
            }
            _ => false,
        };
        is_no_number && !asks_for_position(self.source.text, expr)
    }

    /// The texts of conditions that the shards can check, and that hold whenever this one does.
    pub(super) fn conditions(&self, expr: &Expr) -> Vec<&'a str> {
        let is_one_of = |side: &Expr| match &side.kind {
            ExprKind::Variable(name) => is_plain(name) && matches!(self.find(name), Some(Meaning::OneOf(_))),
            _ => false,
        };
        let can_ship = match &expr.kind {
            ExprKind::And(parts) => return parts.iter().flat_map(|part| self.conditions(part)).collect(),
            ExprKind::Binary(op, left, right) if is_general(*op) => {
                [left, right].into_iter().all(|side| is_one_of(side) || self.can_ship(side))
            }
            _ => self.can_ship(expr),
        };
        if can_ship && self.is_condition(expr) { vec![self.source.text_of(expr.span).trim_end()] } else { Vec::new() }
    }

    /// The `let` clause that gives a variable of the query its value in a filter; `None` if it needs none, or there is none.
    pub(super) fn clause(&self, name: &Name, meaning: &Meaning<'_>) -> Option<String> {
        let (Meaning::Constant(value) | Meaning::OneOf(value)) = meaning else { return None };
        Some(format!("let ${name} := ({}) ", self.source.text_of(value.span).trim_end()))
    }

    /// The clauses for the variables that a text uses.
    pub(super) fn clauses_for(&self, text: &str) -> String {
        self.variables.iter().rev().fold(String::new(), |later, (name, meaning)| {
            let is_used = || [text, &later].into_iter().any(|text| mentions(text, from_ref(&name.local)));
            match self.clause(name, meaning).filter(|_| is_used()) {
                Some(clause) => clause + &later,
                None => later,
            }
        })
    }
}

const fn is_general(op: BinaryOp) -> bool {
    use BinaryOp::{GeneralEq, GeneralGe, GeneralGt, GeneralLe, GeneralLt, GeneralNe};
    matches!(op, GeneralEq | GeneralNe | GeneralLt | GeneralLe | GeneralGt | GeneralGe)
}

const fn is_value_comparison(op: BinaryOp) -> bool {
    use BinaryOp::{ValueEq, ValueGe, ValueGt, ValueLe, ValueLt, ValueNe};
    matches!(op, ValueEq | ValueNe | ValueLt | ValueLe | ValueGt | ValueGe)
}
