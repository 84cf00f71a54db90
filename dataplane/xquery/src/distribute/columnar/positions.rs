//! Translates the predicates that compute or compare positions.

use super::expression::{Expression, Focus};
use super::translate::{Translator, is_constant};
use crate::compile::expressions::uses_position;
use crate::compile::plan::{Op, Plan, Predicate};
use crate::distribute::nodes::is_position;
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};

/// Whether a predicate is translated with the positions of its items. Any other leaves a document undecided if it is a number.
pub(super) fn counts_positions(predicate: &Predicate) -> bool {
    let may_count =
        |plan: &Plan| uses_position(plan) || is_constant(plan) || matches!(plan.op, Op::Arithmetic(..) | Op::Count(_));
    is_position(predicate) || matches!(predicate, Predicate::General(plan) if may_count(plan))
}

impl Translator<'_> {
    pub(super) fn new_focus(&mut self) -> Focus {
        Focus { item: self.variable(true), position: self.variable(true), size: self.variable(true) }
    }

    pub(super) fn filtered_by_position(&mut self, items: Expression, predicate: &Plan, is_reverse: bool) -> Expression {
        let focus = self.new_focus();
        let value = self.under(focus.item, Some(focus), predicate);
        let variable = self.variable(false);
        let read = || Expression::Variable(variable);
        let number = SequenceType::new(ItemType::Atomic(AtomicType::Numeric), Occurrence::One);
        let is_number = self.call(Plan::from(Op::InstanceOf(Box::new(self.parameter(0)), number)), vec![read()]);
        let equality =
            Op::ValueCompare(compare::Op::Eq, Box::new(self.parameter(0)), Box::new(self.parameter(1)), None);
        let is_here = self.call(Plan::from(equality), vec![read(), Expression::Variable(focus.position)]);
        let holds = is_number.choose(is_here, Expression::NotPositional(read().into()));
        let kept = holds.choose(Expression::Variable(focus.item), Expression::EMPTY);
        let each = Expression::Let(value.into(), variable, kept.into()).into();
        Expression::Numbered { items: items.into(), focus, is_reverse, each }
    }
}
