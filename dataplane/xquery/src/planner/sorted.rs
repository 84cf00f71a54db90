//! Moves what consumes a sorted sequence into the expression that sorts, so that the sequence is never held as a whole.
//!
//! ```text
//!  (for $o in O order by $o/@at return $o) ! f(.)   ─►  for $o in O order by $o/@at return $o ! f(.)
//!  (for $o in O order by $o/@at return $o)/line     ─►  (for $o in O return $o)/line
//! ```
//!
//! Soundness: the consumer handles each item on its own, without its position. An axis step puts its nodes into document
//! order, which for stored nodes does not depend on the order of the tuples.

use super::state::Planner;
use crate::compile::expressions::{are_conditions, is_streaming, take, uses_position};
use crate::compile::plan::{Clause, Op, Plan, Step};
use phoenixmldb_xdm::types::Occurrence;

/// The operand of an operation that handles each of its items separately.
fn mapped_operand(op: &mut Op) -> Option<&mut Plan> {
    match op {
        Op::SimpleMap(items, each) if !uses_position(each) => Some(items),
        Op::Filter(items, predicates) if are_conditions(predicates) => Some(items),
        Op::Convert(items, declared) if declared.occurrence == Occurrence::Any => Some(items),
        Op::Flwor(clauses, _) if clauses.iter().all(is_streaming) => match clauses.first_mut()? {
            Clause::For { allowing_empty: false, position: None, input, .. } => Some(input),
            _ => None,
        },
        _ => None,
    }
}

impl Planner {
    /// The index of the `order by` in a loop over a collection, if no other clause needs several tuples.
    pub(super) fn sorting_clause(&self, plan: &Plan) -> Option<usize> {
        let Op::Flwor(clauses, _) = &plan.op else { return None };
        self.blocking_clause(clauses)
            .filter(|at| matches!(clauses[*at], Clause::OrderBy { .. }) && clauses[at + 1..].iter().all(is_streaming))
    }

    pub(super) fn push_into_sorted(&self, plan: &mut Plan) {
        if let Op::Path(Some(nodes), steps) = &mut plan.op
            && matches!(steps.first(), Some(Step::Axis { .. }))
            && let Some(at) = self.sorting_clause(nodes)
            && self.yields_stored_nodes(nodes)
            && !self.declarations.traits(nodes).has_effects
            && let Op::Flwor(clauses, _) = &mut nodes.op
        {
            clauses.remove(at);
            return;
        }
        if mapped_operand(&mut plan.op).is_none_or(|operand| self.sorting_clause(operand).is_none()) {
            return;
        }
        let traits = self.declarations.traits(plan);
        let Some(operand) = mapped_operand(&mut plan.op).filter(|_| !traits.updates && !traits.has_effects) else {
            return;
        };
        let mut sorted = take(operand);
        let Op::Flwor(_, result) = &mut sorted.op else { unreachable!("only a FLWOR expression sorts") };
        *operand = take(result);
        **result = take(plan);
        *plan = sorted;
    }
}
