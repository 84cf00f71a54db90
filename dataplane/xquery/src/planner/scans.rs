//! Chooses an operator for each use of a collection, from the outside in.
//!
//! The general operator is the scan: the largest expression that distributes over the collection is evaluated batch by
//! batch, over the documents that its filter selects. The rules in the other files recognise what consumes such an
//! expression, and let the shards do more.
//!
//! Soundness: a document that the filter rules out contributes no item and no update. An error that only such a document
//! would raise goes unreported, as XQuery 3.1 §2.3.4 allows.

use super::distributive::input_of;
use super::extract::{Use, uses_of};
use super::state::{Planner, Site};
use super::static_types::is_atomic;
use crate::compile::expressions::{
    call, count_where, flwor, for_clause, integer, is_streaming, local, member, simple_map, size, take, uses_focus,
    uses_position,
};
use crate::compile::operators::{Access, Mode, Scan};
use crate::compile::plan::{Clause, Op, Plan, Slot, SortKey, Step};
use crate::compile::{Scope, children_mut, clause_children_mut};
use crate::limits::INLINED_OPERATIONS_MAX;
use crate::stack::deeper;
use phoenixmldb_xdm::types::SequenceType;

/// An expression whose collection has been replaced with a slot.
pub(super) struct Detached {
    pub(super) body: Plan,
    pub(super) documents: Slot,
    pub(super) access: Access,
}

/// The variable that goes through an expression, with the later clauses and the result of its FLWOR expression.
pub(super) type Consumer = (Slot, Vec<Clause>, Plan);

impl Planner {
    /// `is_result` says that the value of the expression is the result of the query.
    pub(super) fn scans(&mut self, plan: &mut Plan, is_result: bool) {
        if self.declarations.traits(plan).reads_collections {
            deeper(|| self.choose_operator(plan, is_result, Use::Items));
        }
    }

    /// As [`Self::scans`], for an expression of which only the typed value is used.
    pub(super) fn scans_of_values(&mut self, plan: &mut Plan) {
        if self.declarations.traits(plan).reads_collections {
            deeper(|| self.choose_operator(plan, false, Use::TypedValue));
        }
    }

    fn choose_operator(&mut self, plan: &mut Plan, is_result: bool, used: Use) {
        let is_planned = self.site != Site::Shard
            && (is_result && self.plan_delivery(plan)
                || self.plan_page(plan, is_result)
                || self.plan_aggregate(plan)
                || self.plan_union_aggregate(plan)
                || self.plan_statistics(plan)
                || self.plan_groups(plan)
                || self.plan_sharing(plan, is_result)
                || self.plan_sorted_values(plan));
        if is_planned {
            return;
        }
        if self.is_driven(plan) {
            let mut detached = self.detach(take(plan), None);
            // Values do not keep their documents in memory.
            if used == Use::TypedValue && !is_atomic(&self.type_of(&detached.body)) {
                detached.body = call("data", vec![detached.body], &self.declarations.context);
            }
            let mode = self.mode_for_values(&detached);
            *plan = self.scan(detached, mode);
            return;
        }
        match &mut plan.op {
            // These have been planned already.
            Op::Scan(_) | Op::Deliver(_) | Op::Choose(_) => {}
            Op::Let(slot, _, value, body) => {
                // Searching the body at every level would take quadratic time in a chain of bindings.
                let is_in_body = !self.declarations.traits(value).reads_collections;
                self.plan_binding(*slot, value);
                if is_in_body || self.declarations.traits(body).reads_collections {
                    deeper(|| self.choose_operator(body, is_result, Use::Items));
                }
            }
            Op::If(condition, then, otherwise) => {
                self.scans(condition, false);
                self.scans(then, is_result);
                self.scans(otherwise, is_result);
            }
            Op::Flwor(clauses, result) => self.plan_clauses(clauses, result),
            Op::Quantified(false, clauses, condition) => {
                clauses.push(Clause::Where(take(condition)));
                self.plan_clauses(clauses, &mut integer(1));
                let Some(Clause::Where(planned)) = clauses.pop() else { unreachable!("pushed above") };
                **condition = planned;
            }
            Op::Path(Some(base), steps) if self.is_driven(base) && matches!(steps.first(), Some(Step::Axis { .. })) => {
                // The axis steps distribute, although a later step does not.
                let axes = steps.iter().take_while(|step| matches!(step, Step::Axis { .. })).count();
                let mut prefix =
                    Plan { span: base.span, op: Op::Path(Some(Box::new(take(base))), steps.drain(..axes).collect()) };
                if self.is_driven(&prefix) || steps.is_empty() {
                    **base = prefix;
                } else if let Op::Path(Some(inner), leading) = &mut prefix.op {
                    **base = take(inner);
                    steps.splice(..0, std::mem::take(leading));
                }
                if steps.is_empty() {
                    *plan = take(base);
                }
                self.plan_operands(plan, used);
            }
            Op::SimpleMap(union, each) if self.is_union(union) && !uses_position(each) => {
                let item = self.new_slot();
                self.scan_members(union, &(item, Vec::new(), simple_map(local(item), Plan::clone(each))));
                self.plan_operands(plan, used);
            }
            _ => self.plan_operands(plan, used),
        }
    }

    fn plan_operands(&mut self, plan: &mut Plan, used: Use) {
        let uses = uses_of(&plan.op, used);
        let mut index = 0;
        children_mut(&mut plan.op, &mut |child, scope| {
            let used = uses(index);
            index += 1;
            if self.declarations.traits(child).reads_collections {
                let outer = self.frame.repeats;
                self.frame.repeats |= matches!(scope, Scope::Repeated | Scope::Focus);
                deeper(|| self.choose_operator(child, false, used));
                self.frame.repeats = outer;
            }
        });
    }

    /// Plans the value of a variable, and records what later fragments may assume about it.
    pub(super) fn plan_binding(&mut self, slot: Slot, value: &mut Plan) {
        if !self.varies(value, &|_| false) {
            self.frame.invariant.insert(slot);
        }
        let is_portable = !self.declarations.traits(value).reads_documents && !uses_focus(value);
        if is_portable && !is_atomic(&self.type_of(value)) && self.afford(size(value).min(INLINED_OPERATIONS_MAX)) {
            self.frame.definitions.insert(slot, value.clone());
        }
        self.scans(value, false);
    }

    /// Plans the clauses of a FLWOR expression. A loop over a collection gets the conditions of all later clauses.
    pub(super) fn plan_clauses(&mut self, clauses: &mut [Clause], result: &mut Plan) {
        let outer = self.frame.repeats;
        for at in 0..clauses.len() {
            let (clause, later) = clauses[at..].split_first_mut().expect("the index is in range");
            match &mut *clause {
                Clause::For { slot, allowing_empty: false, position: None, input, .. }
                    if self.is_driven(input) || self.is_union(input) =>
                {
                    // Bindings and conditions are enough, and a constructor can be large.
                    let may_filter =
                        matches!(result.op, Op::If(..) | Op::Path(..) | Op::Filter(..) | Op::Flwor(..) | Op::Let(..));
                    let consumer = (*slot, later.to_vec(), if may_filter { result.clone() } else { integer(1) });
                    self.scan_members(input, &consumer);
                    self.scans(input, false);
                }
                Clause::Let { slot, value, .. } => self.plan_binding(*slot, value),
                Clause::GroupBy { keys, others } => {
                    keys.iter_mut().for_each(|key| self.scans(&mut key.value, false));
                    for slot in others {
                        self.frame.invariant.remove(slot);
                    }
                    // Definitions may read the variables whose values change here.
                    self.frame.definitions.clear();
                }
                other => clause_children_mut(other, Scope::Once, &mut |child, scope| match scope {
                    Scope::Once => self.scans(child, false),
                    _ => self.repeatedly(|this| this.scans(child, false)),
                }),
            }
            self.frame.repeats |= !matches!(clause, Clause::Let { .. } | Clause::Where(_));
        }
        self.scans(result, false);
        self.frame.repeats = outer;
    }

    /// Takes the collection out of an expression, and derives its access.
    pub(super) fn detach(&mut self, mut body: Plan, consumer: Option<Consumer>) -> Detached {
        let documents = self.new_slot();
        let input = input_of(&mut body);
        self.record_type(documents, self.type_of(input));
        let collection = std::mem::replace(input, Plan { op: Op::Local(documents), span: input.span });
        let uses = match consumer {
            Some((slot, mut clauses, result)) => {
                clauses.insert(0, for_clause(slot, body.clone()));
                self.copy(&flwor(clauses, result))
            }
            None => self.copy(&body),
        };
        let mut access = self.access(collection, documents, uses);
        if !self.has_one_inner_collection(&body) {
            access.key_joins.clear();
        }
        Detached { body, documents, access }
    }

    /// Whether the only other collection in a FLWOR expression is the input of a loop. If its documents are restricted
    /// to those that can be joined, the result stays the same.
    fn has_one_inner_collection(&self, body: &Plan) -> bool {
        let Op::Flwor(clauses, _) = &body.op else { return false };
        let is_loop = |clause: &Clause| matches!(clause, Clause::For { allowing_empty: false, position: None, input, .. } if self.is_driven(input));
        count_where(body, &|plan| self.declarations.is_collection(plan)) == 1
            && clauses.iter().take_while(|clause| is_streaming(clause)).any(is_loop)
    }

    /// The scan for a detached expression, whose other collections are planned now.
    pub(super) fn scan(&mut self, Detached { mut body, documents, access }: Detached, mode: Mode) -> Plan {
        self.repeatedly(|this| this.scans(&mut body, false));
        Plan { span: body.span, op: Op::Scan(Box::new(Scan { access, slot: documents, body, mode })) }
    }

    /// `for … order by … return V` with atomic values sorts the values and their keys instead of the tuples, which would
    /// keep all documents in memory.
    fn plan_sorted_values(&mut self, plan: &mut Plan) -> bool {
        let Op::Flwor(clauses, result) = &mut plan.op else { return false };
        let is_last = self.blocking_clause(clauses).is_some_and(|at| at + 1 == clauses.len());
        let traits = self.declarations.traits(result);
        let is_wanted = is_last && is_atomic(&self.type_of(result)) && !traits.has_effects && !traits.updates;
        let Some(Clause::OrderBy { mut keys, .. }) =
            clauses.pop_if(|last| is_wanted && matches!(last, Clause::OrderBy { .. }))
        else {
            return false;
        };
        let tuple = self.new_slot();
        self.record_type(tuple, SequenceType::ANY);
        let context = self.declarations.context.clone();
        let split = |(index, key): (usize, &mut SortKey)| {
            let lookup = Plan { span: key.key.span, ..member(local(tuple), index) };
            call("data", vec![std::mem::replace(&mut key.key, lookup)], &context)
        };
        let is_single = !self.type_of(result).occurrence.accepts_many();
        let members = keys.iter_mut().enumerate().map(split).chain([take(result)]).collect();
        let detached = self.detach(flwor(std::mem::take(clauses), Plan::from(Op::SquareArray(members))), None);
        let values = member(local(tuple), keys.len());
        let mode = if is_single { self.mode_for_rows(&detached) } else { Mode::Items };
        let tuples = for_clause(tuple, self.scan(detached, mode));
        plan.op = flwor(vec![tuples, Clause::OrderBy { keys, bound: vec![tuple] }], values).op;
        true
    }
}
