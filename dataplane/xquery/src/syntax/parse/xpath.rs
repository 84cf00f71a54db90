//! Parses XPath 3.1, as stylesheets contain it: XQuery without its own expressions and its character references, but
//! with the namespace axis.

use crate::limits::QUERY_BYTES_MAX;
use crate::syntax::ast::{Clause, Expr, ExprKind, Span};
use crate::syntax::cursor::Cursor;
use phoenixmldb_xdm::error::{Result, fail};

/// Parses an expression, all of whose parts get the same span.
pub(crate) fn parse_xpath(text: &str, span: Span) -> Result<Expr> {
    only_xpath(whole(text, span)?)
}

/// Parses XPath that may also contain the expressions of XQuery, other than updates.
pub fn parse_extended_xpath(text: &str, span: Span) -> Result<Expr> {
    use ExprKind as K;
    let expr = whole(text, span)?;
    let is_update = |part: &Expr| {
        matches!(
            part.kind,
            K::Insert { .. }
                | K::Delete(_)
                | K::ReplaceNode { .. }
                | K::ReplaceValue { .. }
                | K::Rename { .. }
                | K::InvokeUpdating { .. }
        )
    };
    match expr.find(is_update) {
        Some(_) => Err(fail("XUST0001", "the expression cannot update nodes; remove the update")),
        None => Ok(expr),
    }
}

fn whole(text: &str, span: Span) -> Result<Expr> {
    let mut cursor = cursor(text, span)?;
    let expr = cursor.expr()?;
    cursor.space()?;
    if cursor.at_end() { Ok(expr) } else { Err(cursor.expected("the end of the expression")) }
}

/// Parses what follows the opening brace of a value template. Also returns the text after the closing brace.
pub(crate) fn parse_enclosed_xpath(text: &str, span: Span) -> Result<(Expr, &str)> {
    let mut cursor = cursor(text, span)?;
    let expr = if cursor.sees("}")? { Expr::empty(span) } else { cursor.expr()? };
    cursor.expect("}")?;
    Ok((only_xpath(expr)?, cursor.rest()))
}

fn cursor(text: &str, span: Span) -> Result<Cursor<'_>> {
    if text.len() > QUERY_BYTES_MAX {
        return Err(fail("XPST0003", format!("the expression exceeds the limit of {QUERY_BYTES_MAX} bytes")));
    }
    let mut cursor = Cursor::new(text);
    cursor.xpath_span = Some(span);
    Ok(cursor)
}

fn only_xpath(expr: Expr) -> Result<Expr> {
    match expr.find(|part| !is_xpath(&part.kind)) {
        Some(_) => {
            Err(fail("XPST0003", "the expression uses XQuery syntax that XPath does not have; use XSLT instructions"))
        }
        None => Ok(expr),
    }
}

fn is_xpath(kind: &ExprKind) -> bool {
    use ExprKind as K;
    match kind {
        K::Flwor { clauses, .. } => {
            clauses.iter().all(|clause| matches!(clause, Clause::For(binding) if binding.declared_type.is_none() && binding.position.is_none() && !binding.allowing_empty))
                || clauses.iter().all(|clause| matches!(clause, Clause::Let(binding) if binding.declared_type.is_none()))
        }
        K::InlineFunction(function) => function.annotations.is_empty(),
        K::Integer(_) | K::Decimal(_) | K::Double(_) | K::String(_) | K::Variable(_) | K::ContextItem => true,
        K::Sequence(_) | K::Call { .. } | K::DynamicCall { .. } | K::FunctionRef { .. } | K::Arrow { .. } => true,
        K::Filter { .. } | K::Lookup { .. } | K::UnaryLookup(_) | K::Path(_) | K::Step(_) | K::SimpleMap(_) => true,
        K::Or(_) | K::And(_) | K::Concat(_) | K::Union(_) | K::Binary(..) | K::Unary(..) => true,
        K::InstanceOf(..) | K::TreatAs(..) | K::CastableAs(..) | K::CastAs(..) => true,
        K::Quantified { bindings, .. } => bindings.iter().all(|binding| binding.declared_type.is_none()),
 K::If { .. } | K::Map(_) | K::SquareArray(_) | K::CurlyArray(_) => true,
        _ => false,
    }
}
