//! Translates `switch`. The engine compares the values, and the branches stay expressions, so they may yield nodes.

use super::expression::Expression;
use super::translate::Translator;
use crate::compile::plan::{Op, Plan, SharedCollation};

impl Translator<'_> {
    pub(super) fn switch(
        &mut self,
        operand: &Plan,
        cases: &[(Vec<Plan>, Plan)],
        default: &Plan,
        collation: &SharedCollation,
    ) -> Expression {
        let value = Expression::Data(self.boxed(operand));
        let variable = self.variable(false);
        let truth = |value: bool| Plan::from(Op::Const(value.into()));
        let mut branches = Vec::new();
        for (labels, result) in cases {
            let mut arguments = vec![Expression::Variable(variable)];
            let labels = labels.iter().map(|label| self.typed_operand(label, &mut arguments)).collect();
            let operand = Box::new(self.parameter(0));
            let test = Op::Switch(operand, vec![(labels, truth(true))], Box::new(truth(false)), collation.clone());
            branches.push((self.call(Plan::from(test), arguments), self.expression(result)));
        }
        let default = self.expression(default);
        let chain = branches.into_iter().rfold(default, |otherwise, (test, then)| test.choose(then, otherwise));
        Expression::Let(value.into(), variable, chain.into())
    }
}
