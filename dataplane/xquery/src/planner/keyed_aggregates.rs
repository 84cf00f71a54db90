//! Derives, from the fragment of an aggregate in a loop, one that computes the aggregate for many keys at once.
//!
//! ```text
//!  count($D/place[@type = $p]/name)
//!  ─►  for $item in $D/place for $at in 1 to count($keys) where $item/@type = subsequence($keys, $at, 1)
//!      group by $key := $at return [$key, count($item/name), ()]
//! ```
//!
//! The shards evaluate the comparison as a hash join, so the work does not grow with the number of keys.
//!
//! Soundness: the parameter is read only by a comparison that selects items on the way from the documents to the
//! aggregate. The group of a key holds exactly the items that the comparison selects for it, in their order, and a key
//! without a group selects none. The comparison now also sees items that other conditions would have rejected first, so
//! the evaluator discards an error of this fragment and computes the aggregates itself.

use super::chain::token_equality;
use super::print::{FragmentParts, Variable, print};
use super::shipment::Shipment;
use super::state::{Planner, Site};
use crate::compile::dependencies;
use crate::compile::expressions::{
    are_conditions, bind_focus, call, count_where, each_plan_mut, each_slot, empty, flwor, for_clause, integer, local,
    take, uses_focus,
};
use crate::compile::operators::{KeyedAggregate, Parameter};
use crate::compile::plan::{Clause, GroupKey, Op, Plan, Predicate, Slot, Step};
use crate::stack::deeper;
use phoenixmldb_xdm::atomic::compare;
use std::sync::Arc;

/// The items that are compared with the key.
struct Selection {
    items: Plan,
    /// Reads one of them from [`Splitting::item`].
    comparison: Plan,
}

#[derive(Clone, Copy)]
struct Splitting {
    /// The variable of the fragment that holds the key.
    key: usize,
    /// Holds one item in the comparison, and all items of a key in the aggregate.
    item: Slot,
}

impl Splitting {
    fn is_key(self, plan: &Plan) -> bool {
        matches!(plan.op, Op::Global(index) if index == self.key)
    }

    /// Takes an equality out of a condition that requires it. `is_own` has to accept what the key is compared with.
    fn take_comparison(self, condition: &mut Plan, is_own: &dyn Fn(&Plan) -> bool) -> Option<Plan> {
        if matches!(&condition.op, Op::CallBuiltin(_, arguments, _) if matches!(&arguments[..], [lists, token] if self.is_key(token) && is_own(lists)))
        {
            return token_equality(condition).inspect(|_| *condition = Plan::from(Op::Const(true.into())));
        }
        let is_wanted = match &mut condition.op {
            Op::And(parts) => return parts.iter_mut().find_map(|part| deeper(|| self.take_comparison(part, is_own))),
            Op::GeneralCompare(compare::Op::Eq, left, right, None)
            | Op::ValueCompare(compare::Op::Eq, left, right, None) => {
                self.is_key(left) && is_own(right) || self.is_key(right) && is_own(left)
            }
            _ => false,
        };
        is_wanted.then(|| std::mem::replace(condition, Plan::from(Op::Const(true.into()))))
    }

    fn take_from_predicates(self, predicates: &mut Vec<Predicate>) -> Option<Plan> {
        are_conditions(predicates).then_some(())?;
        let (at, mut comparison) = predicates.iter_mut().enumerate().find_map(|(at, predicate)| {
            let Predicate::Condition(condition) = predicate else { return None };
            Some((at, self.take_comparison(condition, &|own| dependencies(own).free.is_empty())?))
        })?;
        if matches!(predicates[at], Predicate::Condition(Plan { op: Op::Const(_), .. })) {
            predicates.remove(at);
        }
        bind_focus(&mut comparison, self.item);
        Some(comparison)
    }

    /// Takes the comparison of the loop variable out of the clauses that follow its `for`.
    fn take_from_clauses(self, clauses: &mut [Clause], variable: Slot) -> Option<Plan> {
        let is_own = |own: &Plan| dependencies(own).free.iter().eq([&variable]) && !uses_focus(own);
        let mut comparison = clauses.iter_mut().find_map(|clause| match clause {
            Clause::Where(condition) => self.take_comparison(condition, &is_own),
            _ => None,
        })?;
        each_plan_mut(&mut comparison, &mut |plan| {
            each_slot(&mut plan.op, &mut |slot, _| {
                if *slot == variable {
                    *slot = self.item;
                }
            });
        });
        Some(comparison)
    }

    /// Makes a partial aggregate read the selected items from [`Self::item`].
    fn take_selection(self, plan: &mut Plan) -> Option<Selection> {
        let operand = match &mut plan.op {
            Op::Filter(base, predicates) => match self.take_from_predicates(predicates) {
                Some(comparison) => {
                    return Some(Selection { items: std::mem::replace(plan, local(self.item)), comparison });
                }
                None => &mut **base,
            },
            Op::Path(Some(base), steps) => {
                let found = steps.iter_mut().enumerate().find_map(|(at, step)| match step {
                    Step::Axis { predicates, .. } => Some((at, self.take_from_predicates(predicates)?)),
                    _ => None,
                });
                if let Some((at, comparison)) = found {
                    let rest = steps.split_off(at + 1);
                    let items = std::mem::replace(plan, local(self.item));
                    if !rest.is_empty() {
                        plan.op = Op::Path(Some(Box::new(local(self.item))), rest);
                    }
                    return Some(Selection { items, comparison });
                }
                &mut **base
            }
            Op::Flwor(clauses, _) => {
                let (Clause::For { slot, input, .. }, rest) = clauses.split_first_mut()? else { return None };
                if let Some(comparison) = self.take_from_clauses(rest, *slot) {
                    return Some(Selection { items: std::mem::replace(input, local(self.item)), comparison });
                }
                input
            }
            Op::Count(first)
            | Op::Exists(first, _)
            | Op::SimpleMap(first, _)
            | Op::Convert(first, _)
            | Op::Let(_, _, first, _) => &mut **first,
            Op::CallBuiltin(_, arguments, _) => arguments.first_mut()?,
            _ => return None,
        };
        deeper(|| self.take_selection(operand))
    }
}

impl Planner {
    /// `parts` is the fragment of a partial aggregate. `None`: the aggregate does not depend on exactly one key.
    pub(super) fn keyed_aggregate(
        &mut self,
        mut parts: FragmentParts,
        parameters: &[Parameter],
        shipment: Shipment<'_>,
    ) -> Option<KeyedAggregate> {
        let Site::Coordinator { without_indexes } = self.site else { return None };
        let column = shipment.keyed_column.filter(|_| parts.joined.is_empty())?;
        let varying: Vec<usize> =
            (0..parameters.len()).filter(|at| self.varies(&parameters[*at].value, &|_| false)).collect();
        let [parameter] = varying[..] else { return None };
        let key = (0..parts.variables.len())
            .filter(|at| matches!(parts.variables[*at], Variable::Parameter))
            .nth(parameter)?;
        let [item, keys, position, group] = [(); 4].map(|()| self.new_slot());
        let splitting = Splitting { key, item };

        let mut partial = parts.body.take()?;
        // The count and the sum of an average are already the column of a row.
        if let Op::SquareArray(columns) = &mut partial.op {
            partial = take(columns.first_mut()?);
        }
        let definitions = parts.variables.iter().filter_map(|variable| match variable {
            Variable::Computed(definition) => definition.as_ref(),
            _ => None,
        });
        let reads: usize =
            definitions.chain([&partial]).map(|plan| count_where(plan, &|plan| splitting.is_key(plan))).sum();
        if reads != 1 {
            return None;
        }
        let Selection { items, mut comparison } = splitting.take_selection(&mut partial)?;
        let is_token = matches!(&comparison.op, Op::GeneralCompare(_, left, right, _) if !splitting.is_key(left) && !splitting.is_key(right));
        each_plan_mut(&mut comparison, &mut |plan| {
            if splitting.is_key(plan) {
                *plan = call("subsequence", vec![local(keys), local(position), integer(1)], &self.declarations.context);
            }
        });

        // Keys that are equal may still select different items, so they are grouped by their positions.
        let count = Plan::from(Op::Count(Box::new(local(keys))));
        let by_position = GroupKey {
            slot: group,
            shadowed: false,
            value: local(position),
            declared_type: None,
            collation: None,
            collation_uri: None,
        };
        let clauses = vec![
            for_clause(item, items),
            for_clause(position, Plan::from(Op::Range(Box::new(integer(1)), Box::new(count)))),
            Clause::Where(comparison),
            Clause::GroupBy { keys: vec![by_position], others: vec![item] },
        ];
        parts.body = Some(flwor(clauses, Plan::from(Op::SquareArray(vec![local(group), partial, empty()]))));
        let shipment = Shipment { probes: &[keys], reduction: Some("merge"), ..Shipment::of(shipment.documents) };
        let fragment = Arc::new(print(&parts, &self.declarations, shipment, without_indexes)?);
        Some(KeyedAggregate { fragment, parameter, column, is_token })
    }
}
