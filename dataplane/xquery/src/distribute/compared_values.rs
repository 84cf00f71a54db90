//! The values that conditions compare nodes with, and the ranges in which an index looks for them.

use super::Source;
use super::typed_values::{ComparedAs, ZONE_SECONDS_MAX, number_of, typed_number};
use crate::context::FN_NAMESPACE;
use crate::syntax::ast::{Argument, BinaryOp, Expr, ExprKind};
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xdm::atomic::{Atomic, SCHEMA_NAMESPACE};

#[derive(Clone)]
pub(super) enum Value {
    Number(f64),
    Text(String),
    /// A date, a time or a boolean, as a number.
    Typed(ComparedAs, f64),
}

impl Value {
    /// The value of a literal, of `true()` or `false()`, or of a date that is made of a literal.
    pub(super) fn of_literal(source: &Source<'_>, expr: &Expr) -> Option<Self> {
        match &expr.kind {
            ExprKind::String(text) => Some(Self::Text(text.to_string())),
            ExprKind::Integer(digits) | ExprKind::Decimal(digits) | ExprKind::Double(digits) => {
                digits.parse().ok().map(Self::Number)
            }
            ExprKind::Call { name, args } => {
                let function = source.function(name)?;
                match (&*function.uri, &*function.local, args.as_slice()) {
                    (FN_NAMESPACE, "true", []) => Some(Self::Typed(ComparedAs::Boolean, 1.0)),
                    (FN_NAMESPACE, "false", []) => Some(Self::Typed(ComparedAs::Boolean, 0.0)),
                    (SCHEMA_NAMESPACE, wanted @ ("date" | "dateTime"), [Argument::Expr(text)]) => {
                        let ExprKind::String(text) = &text.kind else { return None };
                        let compared_as = if wanted == "date" { ComparedAs::Date } else { ComparedAs::DateTime };
                        number_of(text, compared_as).map(|number| Self::Typed(compared_as, number))
                    }
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// The value of an external variable. If that `is_typed`, an untyped value takes the declared type, which may be a number.
    pub(super) fn of_atomic(value: &Atomic, is_typed: bool) -> Option<Self> {
        match value {
            Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) => {
                value.to_str().parse().ok().map(Self::Number)
            }
            Atomic::Date(_) | Atomic::DateTime(..) | Atomic::Boolean(_) => {
                typed_number(value).map(|(compared_as, number)| Self::Typed(compared_as, number))
            }
            Atomic::String(..) => Some(Self::Text(value.to_str().to_string())),
            Atomic::Untyped(_) if !is_typed => Some(Self::Text(value.to_str().to_string())),
            _ => None,
        }
    }

    /// The values `v` for which `v op self` holds, or a few more, and what they are compared as.
    pub(super) fn range(self, op: BinaryOp) -> (ComparedAs, ValueRange) {
        // Only general comparisons get here; what is left is equality.
        let (from, to) = match op {
            BinaryOp::GeneralGt | BinaryOp::GeneralGe => (true, false),
            BinaryOp::GeneralLt | BinaryOp::GeneralLe => (false, true),
            _ => (true, true),
        };
        let numbers = |low: f64, high: f64| {
            ValueRange::Numbers(if from { low } else { f64::NEG_INFINITY }, if to { high } else { f64::INFINITY })
        };
        match self {
            Self::Number(number) => (ComparedAs::Untyped, numbers(number.next_down(), number.next_up())),
            Self::Typed(ComparedAs::Boolean, number) => (ComparedAs::Boolean, numbers(number, number)),
            Self::Typed(compared_as, number) => {
                // A second more, because doubles do not have all fractions.
                let around = ZONE_SECONDS_MAX + 1.0;
                (compared_as, numbers(number - around, number + around))
            }
            Self::Text(text) => {
                (ComparedAs::Untyped, ValueRange::Texts(from.then(|| text.clone()), to.then_some(text)))
            }
        }
    }
}
