//! Removes variables from `group by` and `order by` that nothing reads afterwards.
//!
//! Grouping concatenates the values that each variable has in the tuples of a group. For a variable that is bound to a
//! long sequence outside of the loop, that takes quadratic time and memory. Sorting would hold the documents of such a
//! variable, or read them again.

use super::bottom_up;
use super::dependencies::{dependencies, reads};
use crate::compile::plan::{Clause, Op, Plan};

pub(crate) fn prune_groups(plan: &mut Plan) {
    bottom_up(plan, &mut |plan| {
        let Op::Flwor(clauses, result) = &mut plan.op else { return };
        // From the last one, because a later grouping reads the variables that it keeps.
        for at in (0..clauses.len()).rev() {
            if !matches!(clauses[at], Clause::GroupBy { .. }) {
                continue;
            }
            let last = std::mem::replace(result, Box::new(Plan::from(Op::Position)));
            let rest = Plan::from(Op::Flwor(clauses.split_off(at + 1), last));
            if let Clause::GroupBy { others, .. } = &mut clauses[at] {
                others.retain(|slot| reads(&rest, *slot).0 > 0);
            }
            let Op::Flwor(behind, last) = rest.op else { unreachable!("built above") };
            clauses.extend(behind);
            *result = last;
        }
    });
}

/// Must follow the planner, which moves the keys of an `order by` behind it.
pub(super) fn prune_sorted_variables(plan: &mut Plan) {
    bottom_up(plan, &mut |plan| {
        let Op::Flwor(clauses, result) = &mut plan.op else { return };
        let Some(at) = clauses.iter().rposition(|clause| matches!(clause, Clause::OrderBy { .. })) else { return };
        let last = std::mem::replace(result, Box::new(Plan::from(Op::Position)));
        let rest = Plan::from(Op::Flwor(clauses.split_off(at + 1), last));
        if let Clause::OrderBy { bound, .. } = &mut clauses[at] {
            let read = dependencies(&rest).free;
            bound.retain(|slot| read.contains(slot));
        }
        let Op::Flwor(behind, last) = rest.op else { unreachable!("built above") };
        clauses.extend(behind);
        *result = last;
    });
}
