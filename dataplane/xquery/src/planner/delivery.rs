//! Lets the shards compute and serialize the result of the whole query.
//!
//! Soundness: the expression distributes over its collection, so merging the results of the shards by document name
//! gives its result. A final `order by` is applied to the merged tuples, and is stable.

use super::scans::Detached;
use super::shipment::Shipment;
use super::state::Planner;
use crate::compile::expressions::{first_scan, flwor, take};
use crate::compile::operators::Delivery;
use crate::compile::plan::{Clause, Op, Plan, SortKey};
use crate::functions::parsing::has_parameter_document;

/// Makes a FLWOR expression whose `order by` is at `at` yield arrays: the sort keys of each tuple, then `last`. `let`
/// clauses may follow the `order by`. Returns the keys.
pub(super) fn with_sort_keys(plan: &mut Plan, at: usize, last: impl FnOnce(Plan) -> Plan) -> Option<Vec<SortKey>> {
    let Op::Flwor(clauses, result) = &mut plan.op else { return None };
    let Clause::OrderBy { keys, .. } = &clauses[at] else { return None };
    if !clauses[at + 1..].iter().all(|clause| matches!(clause, Clause::Let { .. })) {
        return None;
    }
    let keys = keys.clone();
    clauses[at..].rotate_left(1);
    let members = keys.iter().map(|key| key.key.clone()).chain([last(take(result))]).collect();
    plan.op = flwor(std::mem::take(clauses), Plan::from(Op::SquareArray(members))).op;
    Some(keys)
}

impl Planner {
    pub(super) fn plan_delivery(&mut self, plan: &mut Plan) -> bool {
        if !self.is_planned_sequence(plan)
            || self.declarations.traits(plan).updates
            || has_parameter_document(&self.declarations.context)
        {
            return false;
        }
        let Some(mut shipped) = self.copy(plan) else { return false };
        let sorted_at = if let Op::Flwor(clauses, _) = &shipped.op { self.blocking_clause(clauses) } else { None };
        let Some(order) = sorted_at.map_or(Some(Vec::new()), |at| with_sort_keys(&mut shipped, at, |items| items))
        else {
            return false;
        };
        let documents = self.new_slot();
        let input = super::distributive::input_of(&mut shipped);
        input.op = Op::Local(documents);
        let shipment = Shipment { is_serialized: true, ..Shipment::computing(documents, None) };
        let Some(remote) = self.remote(&shipped, shipment) else { return false };
        let key_joins = match remote.fragment.joined().is_empty() {
            true => Vec::new(),
            false => self
                .copy(plan)
                .map(|copy| self.detach(copy, None))
                .map(|Detached { access, .. }| access.key_joins)
                .unwrap_or_default(),
        };
        self.scans(plan, false);
        let Some(mut access) = first_scan(plan).and_then(|scan| self.copy_access(scan.access)) else { return true };
        access.key_joins = key_joins;
        let sort_keys = order.len();
        self.delivered_orders.insert(access.id, order);
        plan.op = Op::Deliver(Box::new(Delivery { access, remote, sort_keys, otherwise: take(plan) }));
        true
    }
}
