//! Brings expressions over collections into one form, in which the collection is the innermost first operand.
//!
//! ```text
//!  let $all := collection('c')/o return $all[@id = 1]    ─►  collection('c')/o[@id = 1]
//!  (let $k := … return collection('c')/o[@id = $k])/a    ─►  let $k := … return collection('c')/o[@id = $k]/a
//!  some $o in collection('c')/o satisfies …              ─►  exists(for $o in collection('c')/o where … return 1)
//! ```
//!
//! Soundness: a variable is replaced only by an expression that has no effects and does not use the focus, and only
//! outside of `try`. An expression that constructs nodes is moved only to a place that is evaluated at most once. A
//! binding moves outwards only from an operand that is always evaluated, under the same focus.

use super::aggregates::Aggregate;
use super::distributive::Yields;
use super::ranking::has_search;
use super::state::{Planner, Site};
use super::static_types::is_nodes;
use crate::compile::expressions::{
    are_conditions, each_plan_mut, first_operand, flwor, integer, is_pinned, size, take, uses_focus, uses_position,
};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot, Step};
use crate::compile::{Scope, children, children_mut, dependencies, reads};
use crate::stack::deeper;
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::types::{ItemType, SequenceType};

pub(super) fn is_read_under_try(plan: &Plan, slot: Slot) -> bool {
    let mut found = false;
    children(&plan.op, &mut |child, scope| {
        found = found
            || if scope == Scope::Caught {
                reads(child, slot).0 > 0
            } else {
                deeper(|| is_read_under_try(child, slot))
            };
    });
    found
}

/// Turns the first clause of a FLWOR expression into a binding around it, if it is a `let` that is not grouped.
fn lift_leading_let(plan: &mut Plan) {
    let Op::Flwor(clauses, result) = &mut plan.op else { return };
    let Some(Clause::Let { slot, .. }) = clauses.first() else { return };
    if clauses.iter().any(|clause| matches!(clause, Clause::GroupBy { others, .. } if others.contains(slot))) {
        return;
    }
    let Clause::Let { slot, declared_type, value } = clauses.remove(0) else { unreachable!("matched above") };
    for clause in clauses.iter_mut() {
        if let Clause::OrderBy { bound, .. } = clause {
            bound.retain(|bound| *bound != slot);
        }
    }
    let rest = Plan { span: plan.span, ..flwor(std::mem::take(clauses), take(result)) };
    plan.op = Op::Let(slot, declared_type, Box::new(value), Box::new(rest));
}

impl Planner {
    pub(super) fn normalize(&mut self, plan: &mut Plan) {
        lift_leading_let(plan);
        match &mut plan.op {
            Op::Let(slot, declared, value, body) => {
                deeper(|| self.normalize(value));
                *plan = self.bind(*slot, declared.take(), take(value), take(body));
                return;
            }
            Op::Flwor(clauses, result) => self.substitute_clauses(clauses, result),
            _ => {}
        }
        children_mut(&mut plan.op, &mut |child, _| deeper(|| self.normalize(child)));
        self.normalize_operation(plan);
    }

    /// `let $slot := value return body`, in which only the value has been normalized.
    fn bind(&mut self, slot: Slot, declared: Option<SequenceType>, mut value: Plan, mut body: Plan) -> Plan {
        if let Op::Let(_, _, _, inner) = &mut value.op {
            **inner = deeper(|| self.bind(slot, declared, take(inner), body));
            return value;
        }
        // Each branch of a conditional search then gets the operators of a single collection.
        if matches!(value.op, Op::If(..))
            && has_search(&value)
            && self.is_movable(slot, &value, &body)
            && self.afford(size(&body))
            && let Op::If(_, then, otherwise) = &mut value.op
        {
            let binding =
                Plan::from(Op::Let(slot, declared.clone(), Box::new(take(otherwise)), Box::new(body.clone())));
            let Op::Let(copy, _, other_value, other_body) = self.renamed(binding).op else {
                unreachable!("built above")
            };
            **otherwise = deeper(|| self.bind(copy, declared.clone(), *other_value, *other_body));
            **then = deeper(|| self.bind(slot, declared, take(then), body));
            return value;
        }
        let declared = declared.filter(|declared| !self.type_of(&value).is_subtype_of(declared));
        let is_substituted = declared.is_none() && self.substitute_collection(slot, &value, &mut body);
        deeper(|| self.normalize(&mut body));
        if is_substituted { body } else { Plan::from(Op::Let(slot, declared, Box::new(value), Box::new(body))) }
    }

    /// Whether the value of a variable could be evaluated wherever the variable is read.
    pub(super) fn is_movable(&self, slot: Slot, value: &Plan, body: &Plan) -> bool {
        let traits = self.declarations.traits(value);
        traits.reads_collections
            && (self.is_planned_sequence(value) || self.is_union(value))
            && !(traits.has_effects || traits.updates || uses_focus(value))
            && !(is_pinned(body, slot) || is_read_under_try(body, slot))
    }

    /// Replaces a variable that only names a collection, or that is read in one place.
    fn substitute_collection(&mut self, slot: Slot, value: &Plan, body: &mut Plan) -> bool {
        if !self.is_movable(slot, value, body) {
            return false;
        }
        let (count, is_once) = reads(body, slot);
        let may_repeat = || self.is_planned_sequence(value) && dependencies(value).pure;
        // Indexes answer each use without documents, whereas the variable would hold every hit.
        let is_searched_union = || is_once && self.searched_containers(value).is_some() && dependencies(value).pure;
        let is_wanted = count > 0 && (self.is_whole_collection(value) || is_searched_union())
            || count == 1 && (is_once || may_repeat());
        is_wanted && self.substitute(body, slot, value)
    }

    /// Whether clauses of the coordinator loop, but not over a collection, which would make a lookup a join.
    fn loops_over_values(&self, clauses: &[Clause]) -> bool {
        let mut inputs = clauses
            .iter()
            .filter_map(|clause| if let Clause::For { input, .. } = clause { Some(input) } else { None })
            .peekable();
        self.site != Site::Shard
            && inputs.peek().is_some()
            && inputs.all(|input| !self.is_driven(input) && !is_nodes(&self.type_of(input)))
    }

    /// Whether a variable is used, and only as the input of aggregates that shards can compute for many keys at once.
    fn is_only_aggregated(&self, slot: Slot, body: &mut Plan) -> bool {
        let input = |plan: &Plan| matches!(plan.op, Op::Local(read) if read == slot).then_some(Yields::OwnNodes);
        let mut aggregates = 0;
        each_plan_mut(body, &mut |plan| {
            if let Some((aggregate, operand)) = Aggregate::of(&mut plan.op)
                && aggregate != Aggregate::Distinct
                && self.distributes(operand, &input).is_some()
                && dependencies(operand).free.len() == 1
            {
                aggregates += 1;
            }
        });
        aggregates > 0 && aggregates == reads(body, slot).0
    }

    /// Replaces the variables of `let` clauses within a FLWOR expression.
    fn substitute_clauses(&mut self, clauses: &mut Vec<Clause>, result: &mut Plan) {
        let mut at = 0;
        while at < clauses.len() {
            at += 1;
            let Clause::Let { slot, declared_type: None, value } = &clauses[at - 1] else { continue };
            // Grouping changes the values of the variables that the expression reads.
            let is_regrouped = || clauses[at..].iter().any(|clause| matches!(clause, Clause::GroupBy { .. }));
            let is_whole = self.is_whole_collection(value);
            // As in a facet: the shards can then aggregate for all keys of the loop, and send no documents.
            let may_be_aggregated =
                || self.is_driven(value) && dependencies(value).pure && self.loops_over_values(&clauses[..at]);
            if !is_whole && !may_be_aggregated() || !dependencies(value).free.is_empty() && is_regrouped() {
                continue;
            }
            let (slot, value) = (*slot, value.clone());
            let mut rest = Plan::from(Op::Flwor(clauses.split_off(at), Box::new(take(result))));
            let is_substituted = match is_whole {
                true => self.substitute_collection(slot, &value, &mut rest),
                false => {
                    self.is_movable(slot, &value, &rest)
                        && self.is_only_aggregated(slot, &mut rest)
                        && self.substitute(&mut rest, slot, &value)
                }
            };
            if is_substituted {
                clauses.pop();
                at -= 1;
            }
            let Op::Flwor(behind, last) = rest.op else { unreachable!("built above") };
            clauses.extend(behind);
            *result = *last;
        }
    }

    /// Normalizes an operation whose operands have been normalized.
    pub(super) fn normalize_operation(&mut self, plan: &mut Plan) {
        if let Some(first) = first_operand(&mut plan.op)
            && matches!(first.op, Op::Let(..))
            && self.declarations.traits(first).reads_collections
        {
            let mut binding = take(first);
            let Op::Let(_, _, _, body) = &mut binding.op else { unreachable!("matched above") };
            *first = take(body);
            deeper(|| self.normalize_operation(plan));
            **body = take(plan);
            *plan = binding;
            return;
        }
        match &mut plan.op {
            Op::Path(base, steps) => {
                for step in steps.iter_mut() {
                    if let Step::Axis { predicates, .. } = step {
                        self.classify(predicates);
                    }
                }
                if let Some(Plan { op: Op::Path(inner_base, inner_steps), .. }) = base.as_deref_mut()
                    && matches!(inner_steps.last(), Some(Step::Axis { .. }))
                {
                    steps.splice(..0, std::mem::take(inner_steps));
                    *base = inner_base.take();
                }
            }
            Op::Filter(base, predicates) => {
                self.classify(predicates);
                // Conditions can be checked document by document, but positions count over all documents.
                let conditions =
                    predicates.iter().take_while(|first| are_conditions(std::slice::from_ref(first))).count();
                if conditions > 0 && conditions < predicates.len() {
                    let conditions = predicates.drain(..conditions).collect();
                    **base = Plan { span: base.span, op: Op::Filter(Box::new(take(base)), conditions) };
                    self.push_into_union(base);
                    self.push_into_sorted(base);
                }
            }
            Op::Quantified(every, clauses, condition) => {
                if matches!(clauses.first(), Some(Clause::For { input, .. }) if self.is_driven(input)) {
                    let condition =
                        if *every { Plan::from(Op::Not(Box::new(take(condition)))) } else { take(condition) };
                    clauses.push(Clause::Where(condition));
                    plan.op = Op::Exists(Box::new(flwor(std::mem::take(clauses), integer(1))), !*every);
                }
            }
            Op::Not(condition) | Op::Boolean(condition) | Op::If(condition, ..) => self.test_existence(condition),
            Op::And(conditions) | Op::Or(conditions) => {
                conditions.iter_mut().for_each(|each| self.test_existence(each))
            }
            _ => {}
        }
        Self::convert_vectors(plan);
        self.push_into_union(plan);
        self.push_into_sorted(plan);
    }

    /// Marks the predicates that are known to be conditions now that functions are inlined.
    fn classify(&self, predicates: &mut [Predicate]) {
        for predicate in predicates {
            if let Predicate::General(plan) = predicate {
                let known = self.type_of(plan);
                let is_no_number = is_nodes(&known) || known.item == ItemType::Atomic(AtomicType::Boolean);
                if is_no_number && !uses_position(plan) {
                    *predicate = Predicate::Condition(take(plan));
                }
            }
        }
    }

    /// Turns nodes in place of a condition into a test for existence, which the shards can answer.
    fn test_existence(&mut self, condition: &mut Plan) {
        if (self.is_driven(condition) || self.is_union(condition)) && is_nodes(&self.type_of(condition)) {
            let mut nodes = self.true_nodes(take(condition));
            self.push_into_union(&mut nodes);
            *condition = Plan { span: nodes.span, op: Op::Exists(Box::new(nodes), true) };
        }
    }
}
