//! Batches the lookups of a loop: before the loop starts, the keys of all its passes are computed and fetched with one
//! request. That makes an index nested-loop join of any correlated lookup, however it is written.
//!
//! ```text
//!  for $o in orders let $c := lookup(customers, $o/@customer)
//!  ─►  for $o in prefetch(orders, customers by $item/@customer) let $c := lookup(customers, $o/@customer)
//! ```
//!
//! Soundness: a prefetch yields its input unchanged. A lookup uses prefetched documents only after checking that its own
//! keys and parameters were among those fetched, so a wrong guess here costs a request and never a result.

use super::state::Planner;
use crate::compile::expressions::{
    are_conditions, count_where, flwor, for_clause, local, simple_map, take, uses_focus, with_step,
};
use crate::compile::operators::{Access, BatchedLookup, Mode, Prefetch, Scan};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot, Step};
use crate::compile::{Scope, access_children_mut, children_mut, clause_children_mut, reads};
use crate::stack::deeper;

fn is_lookup(plan: &Plan) -> bool {
    matches!(&plan.op, Op::Scan(scan) if !scan.access.keys.is_empty())
}

fn has_lookup(plan: &Plan) -> bool {
    count_where(plan, &is_lookup) > 0
}

/// Whether the probes of an access depend on something, and whether its other parts do.
fn depends(access: &mut Access, on: &dyn Fn(&Plan) -> bool) -> (bool, bool) {
    let probes = access.keys.iter().filter(|key| on(&key.probe)).count();
    let mut all = 0;
    access_children_mut(access, &mut |plan, _| all += usize::from(on(plan)));
    (probes > 0, all > probes)
}

/// Makes the context items of the first step with a lookup an operand, which can be prefetched.
fn split_at_lookup(plan: &mut Plan) {
    let Op::Path(base, steps) = &mut plan.op else { return };
    let looks_up = |step: &Step| match step {
        Step::Each(each) => has_lookup(each),
        Step::Axis { predicates, .. } => {
            are_conditions(predicates)
                && predicates.iter().any(|each| matches!(each, Predicate::Condition(each) if has_lookup(each)))
        }
        Step::Route(..) => false,
    };
    let Some(at) = steps.iter().rposition(looks_up) else { return };
    let mut behind = steps.split_off(at);
    let items = match (base.take(), std::mem::take(steps)) {
        (base, before) if !before.is_empty() => Plan { op: Op::Path(base, before), span: plan.span },
        (Some(base), _) => *base,
        (None, _) => Plan::from(Op::ContextItem),
    };
    let Step::Axis { axis, test, predicates } = &mut behind[0] else {
        plan.op = Op::Path(Some(Box::new(items)), behind);
        return;
    };
    let step = Step::Axis { axis: *axis, test: test.clone(), predicates: Vec::new() };
    let filtered = Op::Filter(Box::new(with_step(items, step)), std::mem::take(predicates));
    behind.remove(0);
    plan.op = if behind.is_empty() {
        filtered
    } else {
        Op::Path(Some(Box::new(Plan { op: filtered, span: plan.span })), behind)
    };
}

/// What a loop binds in each pass.
#[derive(Clone, Copy)]
enum Pass {
    Variable(Slot),
    Focus,
}

impl Planner {
    /// Returns the lookups in a plan that a loop around it could batch, with probes that are valid in its place.
    pub(super) fn batch_lookups(&mut self, plan: &mut Plan) -> Vec<BatchedLookup> {
        // Searching at every level would take quadratic time in a chain of bindings.
        if !matches!(plan.op, Op::Let(..)) && !has_lookup(plan) {
            return Vec::new();
        }
        split_at_lookup(plan);
        deeper(|| match &mut plan.op {
            Op::Let(slot, _, value, body) => {
                let lookups = self.batch_lookups(body);
                let lookups = self.out_of_binding(lookups, *slot, value);
                [self.batch_lookups(value), lookups].concat()
            }
            Op::Flwor(clauses, result) | Op::Quantified(_, clauses, result) => {
                let mut lookups = self.batch_lookups(result);
                for clause in clauses.iter_mut().rev() {
                    lookups = self.batch_in_clause(clause, lookups);
                }
                lookups
            }
            Op::Scan(scan) => self.batch_in_scan(scan),
            op => {
                let (mut lookups, mut per_item) = (Vec::new(), Vec::new());
                let has_input = matches!(op, Op::SimpleMap(..) | Op::Filter(..) | Op::Path(Some(_), _));
                children_mut(op, &mut |child, scope| match scope {
                    Scope::Focus => per_item.extend(self.batch_lookups(child)),
                    _ => lookups.extend(self.batch_lookups(child)),
                });
                if let (Op::SimpleMap(input, _) | Op::Filter(input, _) | Op::Path(Some(input), _), true) =
                    (op, has_input)
                {
                    lookups.extend(self.out_of_loop(per_item, Pass::Focus, input));
                }
                lookups
            }
        })
    }

    fn batch_in_clause(&mut self, clause: &mut Clause, later: Vec<BatchedLookup>) -> Vec<BatchedLookup> {
        let mut own = Vec::new();
        clause_children_mut(clause, Scope::Once, &mut |child, _| own.extend(self.batch_lookups(child)));
        let later = match clause {
            Clause::For { slot, position, input, .. } => {
                let later = without(later, position.as_slice());
                self.out_of_loop(later, Pass::Variable(*slot), input)
            }
            Clause::Let { slot, value, .. } => self.out_of_binding(later, *slot, value),
            Clause::Where(_) | Clause::OrderBy { .. } => later,
            // The keys of the groups are those that the tuples have.
            Clause::GroupBy { keys, .. } => {
                keys.iter().rev().fold(later, |later, key| self.out_of_binding(later, key.slot, &key.value))
            }
            Clause::Count(slot) => without(later, &[*slot]),
            Clause::Window(_) | Clause::Join(_) => return Vec::new(),
        };
        [own, later].concat()
    }

    fn batch_in_scan(&mut self, scan: &mut Scan) -> Vec<BatchedLookup> {
        access_children_mut(&mut scan.access, &mut |plan, _| drop(self.batch_lookups(plan)));
        let inner = self.batch_lookups(&mut scan.body);
        let Some(access) = (!scan.access.keys.is_empty()).then(|| self.copy_access(scan.access.clone())).flatten()
        else {
            return without(inner, &[scan.slot]);
        };
        let is_aggregated = matches!(&scan.mode, Mode::Partial(_, Some(_)))
            || matches!(&scan.mode, Mode::Page(page) if page.remote.is_some() && !page.order.is_empty());
        let is_keyed =
            access.keys.len() == 1 && matches!(&scan.mode, Mode::Partial(_, Some(remote)) if remote.keyed.is_some());
        let mut lookups = vec![BatchedLookup { access, is_aggregated, is_keyed }];
        // A chain of lookups: the keys of the next one are in the documents that this one has prefetched.
        let (slot, access) = (scan.slot, scan.access.clone());
        let over_documents =
            |body: Plan| Plan::from(Op::Scan(Box::new(Scan { access: access.clone(), slot, body, mode: Mode::Items })));
        lookups.extend(self.wrapped(inner, &|plan| reads(plan, slot).0 > 0, Some(&over_documents)));
        lookups
    }

    /// Whether an expression can be evaluated a second time at little cost.
    fn is_repeatable(&self, plan: &Plan) -> bool {
        let traits = self.declarations.traits(plan);
        let is_costly = |plan: &Plan| match &plan.op {
            Op::Scan(scan) => scan.access.keys.is_empty() || !scan.mode.yields_items(),
            Op::CallUser(..) => self.declarations.traits(plan).reads_documents,
            _ => false,
        };
        !traits.updates && count_where(plan, &is_costly) == 0
    }

    /// Wraps the probes that depend on something. A lookup that cannot be wrapped, or whose other parts depend on it
    /// too, is dropped.
    fn wrapped(
        &mut self,
        lookups: Vec<BatchedLookup>,
        on: &dyn Fn(&Plan) -> bool,
        wrap: Option<&dyn Fn(Plan) -> Plan>,
    ) -> Vec<BatchedLookup> {
        let mut wrap_all = |mut lookup: BatchedLookup| {
            if depends(&mut lookup.access, on).1 {
                return None;
            }
            for key in lookup.access.keys.iter_mut().filter(|key| on(&key.probe)) {
                key.probe = self.copy(&wrap?(take(&mut key.probe)))?;
            }
            Some(lookup)
        };
        lookups.into_iter().filter_map(&mut wrap_all).collect()
    }

    fn out_of_binding(&mut self, lookups: Vec<BatchedLookup>, slot: Slot, value: &Plan) -> Vec<BatchedLookup> {
        let is_repeatable = !lookups.is_empty() && self.is_repeatable(value);
        let mut bind = |mut lookup: BatchedLookup| {
            let mut is_bound = true;
            access_children_mut(&mut lookup.access, &mut |plan, _| {
                if is_bound && reads(plan, slot).0 > 0 {
                    let binding = is_repeatable
                        .then(|| Plan::from(Op::Let(slot, None, Box::new(value.clone()), Box::new(take(plan)))));
                    is_bound = binding.and_then(|binding| self.copy(&binding)).map(|binding| *plan = binding).is_some();
                }
            });
            is_bound.then_some(lookup)
        };
        lookups.into_iter().filter_map(&mut bind).collect()
    }

    /// Makes a loop prefetch for the lookups that depend on its pass, and returns the lookups for the loops around it.
    fn out_of_loop(&mut self, lookups: Vec<BatchedLookup>, pass: Pass, input: &mut Plan) -> Vec<BatchedLookup> {
        let on = |plan: &Plan| match pass {
            Pass::Variable(slot) => reads(plan, slot).0 > 0,
            Pass::Focus => uses_focus(plan),
        };
        let over = |items: &Plan, probe: Plan| match pass {
            Pass::Variable(slot) => flwor(vec![for_clause(slot, items.clone())], probe),
            Pass::Focus => simple_map(items.clone(), probe),
        };
        let mut dependent = lookups.clone();
        dependent.retain_mut(|lookup| depends(&mut lookup.access, &on).0);
        if dependent.is_empty() {
            return self.wrapped(lookups, &on, None);
        }
        let over_input = |probe: Plan| over(input, probe);
        let outer = self.wrapped(lookups, &on, self.is_repeatable(input).then_some(&over_input));
        let slot = self.new_slot();
        let lookups = self.wrapped(dependent, &on, Some(&|probe| over(&local(slot), probe)));
        let lookups = lookups
            .into_iter()
            .filter_map(|lookup| Some(BatchedLookup { access: self.copy_access(lookup.access)?, ..lookup }))
            .collect();
        // A loop takes the items of a scan batch by batch.
        let input = match (&mut input.op, pass) {
            (Op::Scan(scan), Pass::Variable(_)) if scan.mode.yields_items() => &mut scan.body,
            _ => input,
        };
        input.op = Op::Prefetch(Box::new(Prefetch { input: take(input), slot, lookups }));
        outer
    }
}

/// The lookups that read none of these slots.
fn without(mut lookups: Vec<BatchedLookup>, slots: &[Slot]) -> Vec<BatchedLookup> {
    lookups.retain_mut(|lookup| {
        depends(&mut lookup.access, &|plan| slots.iter().any(|slot| reads(plan, *slot).0 > 0)) == (false, false)
    });
    lookups
}
