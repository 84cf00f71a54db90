//! A path through a collection, without what the shards cannot evaluate. It finds something in every document in which the path of the
//! query does.
//!
//! ```text
//!  collection('orders')/order[@status = 'new' and customer = $found/@id]/line/local:price(.)
//!  $documents/order[@status = 'new']/line
//! ```

use super::documents;
use super::filter_scope::{Meaning, Scope, is_plain};
use crate::syntax::ast::{AxisStep, Expr, ExprKind};

pub(super) struct FilteredPath<'a> {
    /// What the path begins with: the call of `collection`, or a variable that holds its nodes.
    pub(super) root: &'a Expr,
    pub(super) container: String,
    pub(super) text: String,
    /// It has a predicate, and so may rule out documents.
    pub(super) is_filtered: bool,
    /// It goes as far as the path of the query, and so gives all nodes that that gives.
    pub(super) is_whole: bool,
}

impl FilteredPath<'_> {
    fn add_predicates<'t>(&mut self, predicates: impl IntoIterator<Item = &'t str>) {
        for predicate in predicates {
            self.text.push_str(&format!("[{predicate}]"));
            self.is_filtered = true;
        }
    }
}

impl<'a> Scope<'a> {
    /// `None`: the expression is no path through a collection.
    pub(super) fn filtered_path(&self, expr: &'a Expr) -> Option<FilteredPath<'a>> {
        let begin =
            |container, text, is_whole| FilteredPath { root: expr, container, text, is_filtered: false, is_whole };
        match &expr.kind {
            ExprKind::Call { .. } => Some(begin(self.source.collection(expr)?.0, documents(), true)),
            ExprKind::Variable(name) => {
                let Meaning::Documents { container, path } = self.find(name)? else { return None };
                Some(begin(container.clone(), path.clone(), is_plain(name)))
            }
            ExprKind::Filter { base, predicates } => {
                let mut path = self.filtered_path(base)?;
                path.text = format!("({})", path.text);
                for predicate in predicates {
                    // Positions count over all documents, so behind them no document may be left out.
                    path.is_whole &= self.is_condition(predicate);
                    if path.is_whole {
                        path.add_predicates(self.conditions(predicate));
                    }
                }
                Some(path)
            }
            ExprKind::Path(steps) if !steps.absolute => {
                let (first, rest) = steps.steps.split_first()?;
                let mut path = self.filtered_path(&first.expr)?;
                for step in rest {
                    match &step.expr.kind {
                        ExprKind::Step(axis_step) if path.is_whole => {
                            path.text.push_str(if step.descend { "//" } else { "/" });
                            self.add_step(&mut path, &step.expr, axis_step);
                        }
                        _ => path.is_whole = false,
                    }
                }
                Some(path)
            }
            _ => None,
        }
    }

    fn add_step(&self, path: &mut FilteredPath<'_>, expr: &Expr, step: &AxisStep) {
        let text = self.source.text_of(expr.span);
        // A bracket in a comment or a namespace cuts the step elsewhere. The filter then does not compile, and is not used.
        path.text.push_str(text.split('[').next().unwrap_or_default().trim_end());
        // Positions are those of the query until a predicate is left out.
        let mut is_exact = true;
        for predicate in &step.predicates {
            is_exact &= self.can_ship(predicate);
            if is_exact {
                path.add_predicates([self.source.text_of(predicate.span)]);
            } else {
                path.add_predicates(self.conditions(predicate));
            }
        }
    }
}
