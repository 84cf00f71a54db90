//! Lets partial groups carry the values of their first or last item, or those of all their tuples.
//!
//! ```text
//!  string($o[1]/name)     ─►  partial:  for $f in head($o) let $v := string($f/name) return (count($v), $v)
//!  string-join($o/name)   ─►  partial:  data($o/name)
//! ```
//!
//! Soundness: the operand distributes over a grouped variable, and only its typed value is used. The first tuple of a group is in
//! the partial group with the first document. Everything else depends on how the documents of partial groups interleave, so each
//! then covers one document, and none are combined before the query sees them.

use super::distributive::{Yields, input_of};
use super::state::Planner;
use crate::compile::expressions::{
    call, each_plan_mut, empty, flwor, for_clause, integer, is_call_of, local, member, size, take, uses_focus,
};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot};
use crate::compile::{dependencies, reads};
use crate::shards::Column;
use phoenixmldb_xdm::atomic::arithmetic;
use std::collections::HashSet;

/// Collects the aggregates that follow a grouping.
pub(super) struct Aggregates {
    /// The variables that hold the values of all tuples of a group.
    pub(super) grouped: Vec<Slot>,
    /// The variables that hold nodes of the documents.
    pub(super) own: Vec<Slot>,
    /// The variables that have one item in each tuple.
    pub(super) single: Vec<Slot>,
    /// All variables of the FLWOR expression.
    pub(super) bound: HashSet<Slot>,
    /// Holds the partial groups of a group.
    pub(super) parts: Slot,
    pub(super) columns: Vec<(Column, Plan)>,
    /// A column needs the partial groups of each document separately.
    pub(super) is_ordered: bool,
}

impl Aggregates {
    /// Adds a column, and returns its values for all partial groups.
    fn list(&mut self, partial: Plan) -> Plan {
        self.columns.push((Column::Listed, partial));
        member(local(self.parts), self.columns.len() - 1)
    }
}

/// The first or last of some items.
struct Pick {
    items: Plan,
    is_last: bool,
}

/// The operand of an expression that takes one end of it, and whether that is the last item.
fn picked(plan: &mut Plan) -> Option<(&mut Plan, bool)> {
    let is_head = is_call_of(plan, "head");
    match &mut plan.op {
        Op::CallBuiltin(_, arguments, _) if is_head => Some((arguments.first_mut()?, false)),
        Op::Filter(items, predicates) => match predicates[..] {
            [Predicate::Position(1)] => Some((items, false)),
            [Predicate::Last] => Some((items, true)),
            _ => None,
        },
        _ => None,
    }
}

fn last_of(items: Plan) -> Plan {
    Plan::from(Op::Filter(Box::new(items), vec![Predicate::Last]))
}

fn count_of(slot: Slot) -> Plan {
    Plan::from(Op::Count(Box::new(local(slot))))
}

fn bound_to(slot: Slot, value: Plan, body: Plan) -> Plan {
    Plan::from(Op::Let(slot, None, Box::new(value), Box::new(body)))
}

impl Planner {
    /// Whether an operand distributes over one grouped variable, and means the same before the grouping.
    pub(super) fn is_per_tuple(&self, operand: &mut Plan, found: &Aggregates) -> bool {
        let input = |plan: &Plan| match plan.op {
            Op::Local(slot) if found.grouped.contains(&slot) => {
                Some(if found.own.contains(&slot) { Yields::OwnNodes } else { Yields::Anything })
            }
            _ => None,
        };
        if self.distributes(operand, &input).is_none() || uses_focus(operand) {
            return false;
        }
        let Op::Local(slot) = input_of(operand).op else { return false };
        reads(operand, slot).0 == 1
            && dependencies(operand).free.iter().all(|free| *free == slot || !found.bound.contains(free))
    }

    /// Replaces an expression of which only the typed value is used. Returns whether it could.
    pub(super) fn replace_values(&mut self, plan: &mut Plan, found: &mut Aggregates) -> bool {
        let uses = dependencies(plan);
        let mut variables = uses.free.iter().filter(|slot| found.bound.contains(slot));
        let (Some(&slot), None) = (variables.next(), variables.next()) else { return false };
        if !found.grouped.contains(&slot) || !uses.pure || uses.fixed || uses_focus(plan) || reads(plan, slot).0 != 1 {
            return false;
        }
        let traits = self.declarations.traits(plan);
        if traits.reads_documents || traits.mentions_collections || traits.has_effects || traits.generates_ids {
            return false;
        }
        if self.is_per_tuple(plan, found) {
            found.is_ordered = true;
            *plan = found.list(call("data", vec![take(plan)], &self.declarations.context));
            return true;
        }
        let item = self.new_slot();
        let mut pick = None;
        each_plan_mut(plan, &mut |part| {
            if let Some((items, is_last)) = picked(part)
                && self.is_per_tuple(items, found)
            {
                pick = Some(Pick { items: take(items), is_last });
                part.op = Op::Local(item);
            }
        });
        let Some(pick) = pick else { return false };
        self.afford(size(plan));
        *plan = self.values_of_pick(pick, item, take(plan), found);
        true
    }

    /// The values of `each`, which reads the picked item from a slot. Each partial result tells its length at the end that counts.
    fn values_of_pick(
        &mut self,
        Pick { items, is_last }: Pick,
        item: Slot,
        each: Plan,
        found: &mut Aggregates,
    ) -> Plan {
        found.is_ordered |= is_last || !matches!(items.op, Op::Local(slot) if found.single.contains(&slot));
        let context = self.declarations.context.clone();
        let without_item = self.renamed(bound_to(item, empty(), each.clone()));
        let values = self.new_slot();
        let all = self.new_slot();
        let (end, delimited, range) = if is_last {
            let start =
                Op::Arithmetic(arithmetic::Op::Subtract, Box::new(count_of(all)), Box::new(last_of(local(all))));
            (last_of(items), vec![local(values), count_of(values)], [Plan::from(start), last_of(local(all))])
        } else {
            let length = call("head", vec![local(all)], &context);
            (call("head", vec![items], &context), vec![count_of(values), local(values)], [integer(2), length])
        };
        let bound = Clause::Let { slot: values, declared_type: None, value: call("data", vec![each], &context) };
        let listed = found.list(flwor(vec![for_clause(item, end), bound], Plan::from(Op::Sequence(delimited))));
        let taken = call("subsequence", [local(all)].into_iter().chain(range).collect(), &context);
        bound_to(all, listed, Plan::from(Op::If(Box::new(count_of(all)), Box::new(taken), Box::new(without_item))))
    }
}
