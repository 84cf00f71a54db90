//! Translates fragments that give arrays of keys and items: the tuples of a sorted result, or values for the coordinator.

use super::expression::Expression;
use super::translate::Translator;
use crate::compile::expressions::is_empty;
use crate::compile::plan::{Clause, Op, Plan};
use phoenixmldb_xdm::types::Occurrence;

impl Translator<'_> {
    /// A row for each array. `None` if the fragment has another form.
    pub(super) fn tuples(&mut self, body: &Plan) -> Option<Expression> {
        let (Op::Flwor(_, result) | Op::SimpleMap(_, result)) = &body.op else { return None };
        let Op::SquareArray(members) = &result.op else { return None };
        let (items, keys) = members.split_last().filter(|(_, keys)| !keys.is_empty())?;
        let key =
            |value: Expression| Expression::Checked(Expression::Data(value.into()).into(), Occurrence::Optional, None);
        let rows = match (&body.op, keys) {
            (Op::SimpleMap(values, _), [Plan { op: Op::ContextItem, .. }]) if is_empty(items) => {
                let value = self.variable(true);
                let row = Expression::row([key(Expression::Variable(value)), Expression::EMPTY]);
                Expression::Map(self.boxed(values), value, row.into())
            }
            (Op::Flwor(clauses, _), _) => {
                let unsorted = match clauses.split_last()? {
                    // The coordinator sorts the tuples of all documents by the same keys, and that is stable too.
                    (Clause::OrderBy { keys: order, .. }, before) if order.len() == keys.len() => before,
                    _ if is_empty(items) => &clauses[..],
                    _ => return None,
                };
                self.clauses(unsorted, &mut |this| {
                    let keys: Vec<Expression> = keys.iter().map(|value| key(this.expression(value))).collect();
                    Expression::row(keys.into_iter().chain([this.expression(items)]))
                })
            }
            _ => return None,
        };
        self.tuple_keys = keys.len();
        Some(rows)
    }
}
