//! Plans expressions that combine several collections, so that each gets its own operator and filter.
//!
//! ```text
//!  (collection('a'), collection('b'))/o[@id = 1]   ─►  collection('a')/o[@id = 1] | collection('b')/o[@id = 1]
//!  count(collection('a')/o | collection('b')/o)    ─►  sum((count(collection('a')/o), count(collection('b')/o)))
//!  for $o in (A, B) where $o/@id = 1               ─►  for $o in (scan of A, scan of B) where $o/@id = 1
//! ```
//!
//! A *union* here is a sequence, a `|`, a conditional or a loop, of which at least one *member* distributes over a
//! collection. Every item of a union is an item of a member.
//!
//! Soundness:
//!
//! - A step or a condition handles each item on its own and has its own focus, so it can move into the members. A path
//!   also sorts its nodes and removes duplicates, which `|` then does in its place.
//! - A member may leave out a document whose items contribute nothing to the loop that consumes the union.
//! - An aggregate is split only if no item is counted twice, which for `|` takes different containers. Distinct values
//!   then come container by container as written; F&O 3.1 §14.1.2 leaves their order to the implementation.

use super::aggregates::Aggregate;
use super::distributive::{Yields, input_of, keeps_own_nodes};
use super::ranking::has_search;
use super::scans::Consumer;
use super::state::Planner;
use super::static_types::is_nodes;
use crate::compile::expressions::{
    are_conditions, empty, flwor, is_call_of, is_empty, literal_argument, size, take, uses_focus,
};
use crate::compile::operators::Mode;
use crate::compile::plan::{Op, Plan, SetOp};
use crate::limits::CONTAINER_NAME_BYTES_MAX;
use crate::stack::deeper;
use phoenixmldb_xdm::types::Occurrence;
use std::collections::HashSet;

/// The members that have the focus and the variables of the union itself.
fn members(op: &Op) -> Vec<&Plan> {
    match op {
        Op::Sequence(parts) | Op::Set(SetOp::Union, parts) => parts.iter().collect(),
        Op::If(_, then, otherwise) => vec![&**then, &**otherwise],
        Op::Switch(_, cases, default, _) => cases.iter().map(|(_, result)| result).chain([&**default]).collect(),
        _ => Vec::new(),
    }
}

fn members_mut(op: &mut Op) -> Vec<&mut Plan> {
    match op {
        Op::Sequence(parts) | Op::Set(SetOp::Union, parts) => parts.iter_mut().collect(),
        Op::If(_, then, otherwise) => vec![&mut **then, &mut **otherwise],
        Op::Switch(_, cases, default, _) => {
            cases.iter_mut().map(|(_, result)| result).chain([&mut **default]).collect()
        }
        _ => Vec::new(),
    }
}

/// Puts the nodes of a union into document order and removes duplicates, if its members already are that way.
fn in_document_order(mut union: Plan) -> Plan {
    let parts = match &mut union.op {
        Op::If(..) | Op::Switch(..) => return union,
        Op::Sequence(parts) | Op::Set(SetOp::Union, parts) => std::mem::take(parts),
        _ => return Plan { span: union.span, op: Op::Set(SetOp::Union, vec![union, empty()]) },
    };
    let flattened = |part: Plan| match part.op {
        Op::Set(SetOp::Union, inner) if !inner.iter().any(is_empty) => inner,
        _ => vec![part],
    };
    Plan { span: union.span, op: Op::Set(SetOp::Union, parts.into_iter().flat_map(flattened).collect()) }
}

/// The container whose nodes an expression selects, each at most once. `None` also for a folder or a URI, which may
/// overlap with another collection.
fn container_of(mut plan: &Plan) -> Option<String> {
    while let Op::Path(Some(base), _) | Op::Filter(base, _) | Op::Convert(base, _) = &plan.op {
        plan = base;
    }
    let is_container = |name: &String| {
        name.len() <= CONTAINER_NAME_BYTES_MAX
            && name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
    };
    literal_argument(plan).filter(is_container).filter(|_| is_call_of(plan, "collection"))
}

impl Planner {
    pub(super) fn is_union(&self, plan: &Plan) -> bool {
        let has_collection = |member: &Plan| self.is_driven(member) || deeper(|| self.is_union(member));
        match &plan.op {
            Op::SimpleMap(_, body) | Op::Flwor(_, body) => !self.is_planned_sequence(plan) && has_collection(body),
            Op::Let(_, _, _, body) => has_collection(body),
            op => members(op).into_iter().any(has_collection),
        }
    }

    /// Moves the steps, the conditions or the type check that follow a union into its members.
    pub(super) fn push_into_union(&mut self, plan: &mut Plan) {
        let span = plan.span;
        let hole = || Box::new(empty());
        match &mut plan.op {
            Op::Path(Some(union), steps) if self.is_union(union) => {
                let moved = steps.iter().take_while(|step| keeps_own_nodes(step, &[])).count();
                let operation = Plan { op: Op::Path(Some(hole()), steps[..moved].to_vec()), span };
                if moved == 0 || !self.apply_to_members(union, &operation) {
                    return;
                }
                steps.drain(..moved);
                **union = in_document_order(take(union));
                if steps.is_empty() {
                    *plan = take(union);
                }
            }
            Op::Filter(union, predicates) if are_conditions(predicates) && self.is_union(union) => {
                let operation = Plan { op: Op::Filter(hole(), predicates.clone()), span };
                if self.apply_to_members(union, &operation) {
                    *plan = take(union);
                }
            }
            Op::Convert(union, declared)
                if declared.occurrence == Occurrence::Any && is_nodes(declared) && self.is_union(union) =>
            {
                let operation = Plan { op: Op::Convert(hole(), declared.clone()), span };
                if self.apply_to_members(union, &operation) {
                    *plan = take(union);
                }
            }
            _ => {}
        }
    }

    /// Makes each member the input of a copy of `operation`. Returns false, with nothing changed, if that is too much.
    fn apply_to_members(&mut self, union: &mut Plan, operation: &Plan) -> bool {
        let members = match &mut union.op {
            Op::SimpleMap(_, body) | Op::Flwor(_, body) | Op::Let(_, _, _, body) => vec![&mut **body],
            op => members_mut(op),
        };
        if !self.afford(members.len().saturating_mul(size(operation))) {
            return false;
        }
        for member in members.into_iter().filter(|member| !is_empty(member)) {
            *member = self.applied(operation, take(member));
            deeper(|| self.normalize_operation(member));
        }
        true
    }

    /// A copy of an expression whose input has been taken, with another input.
    fn applied(&mut self, expression: &Plan, input: Plan) -> Plan {
        let mut copy = self.renamed(expression.clone());
        *input_of(&mut copy) = input;
        copy
    }

    /// Replaces the members that distribute over a collection with scans, which also get the conditions of the loop
    /// that consumes the union. Everything else remains to be planned.
    pub(super) fn scan_members(&mut self, union: &mut Plan, consumer: &Consumer) {
        if self.is_driven(union) {
            let detached = self.detach(take(union), self.may_copy().then(|| consumer.clone()));
            *union = self.scan(detached, Mode::Items);
            return;
        }
        let loops_over_names = self.is_whole_collection(union);
        match &mut union.op {
            Op::SimpleMap(_, body) | Op::Flwor(_, body) if loops_over_names => {
                // The parameters of a filter are computed where its scan is, and a loop may change the focus.
                let (_, clauses, result) = consumer;
                if self.may_copy() && !uses_focus(&flwor(clauses.clone(), result.clone())) {
                    self.repeatedly(|this| deeper(|| this.scan_members(body, consumer)));
                }
            }
            op => members_mut(op).into_iter().for_each(|member| deeper(|| self.scan_members(member, consumer))),
        }
    }

    fn are_separate(&self, members: &[Plan]) -> bool {
        let mut containers = HashSet::new();
        members.iter().all(|member| {
            self.distributes(member, &self.collection_input()) == Some(Yields::OwnNodes)
                && container_of(member).is_some_and(|name| containers.insert(name))
        })
    }

    /// The members of a union with a search, if they select nodes of the same type from different containers.
    pub(super) fn searched_containers<'p>(&self, plan: &'p Plan) -> Option<&'p [Plan]> {
        let (Op::Sequence(members) | Op::Set(SetOp::Union, members)) = &plan.op else { return None };
        let is_alike = |pair: &[Plan]| self.type_of(&pair[0]) == self.type_of(&pair[1]);
        (has_search(plan) && self.are_separate(members) && members.windows(2).all(is_alike)).then_some(members)
    }

    /// Recognises a union whose members can be aggregated one by one.
    fn separable_union(&self, plan: &Plan) -> Option<Yields> {
        match &plan.op {
            Op::Sequence(_) => self.is_union(plan).then_some(Yields::Anything),
            // Only one member is evaluated.
            Op::If(..) | Op::Switch(..) => self.is_union(plan).then_some(Yields::OwnNodes),
            Op::Set(SetOp::Union, parts) => self.are_separate(parts).then_some(Yields::OwnNodes),
            _ => None,
        }
    }

    /// Takes an expression that distributes over a union, and returns the concatenated results of `partial` for its members.
    pub(super) fn split_union(
        &mut self,
        operand: &mut Plan,
        partial: &mut dyn FnMut(&mut Self, Plan) -> Plan,
    ) -> Option<Plan> {
        self.distributes(operand, &|input| self.separable_union(input))?;
        let copies = members(&input_of(operand).op).len();
        if self.declarations.traits(operand).updates || !self.afford(copies.saturating_mul(size(operand))) {
            return None;
        }
        let mut union = take(input_of(operand));
        let expression = take(operand);
        for member in members_mut(&mut union.op) {
            let items = self.applied(&expression, take(member));
            *member = partial(self, items);
        }
        if let Op::Set(_, parts) = &mut union.op {
            union.op = Op::Sequence(std::mem::take(parts));
        }
        self.scans(&mut union, false);
        Some(union)
    }

    /// Whether an expression yields only nodes of the members of a union, and no two members have the same document.
    pub(super) fn has_disjoint_members(&self, plan: &Plan) -> bool {
        let disjoint = |input: &Plan| match &input.op {
            Op::Sequence(parts) => self.are_separate(parts).then_some(Yields::OwnNodes),
            _ => self.separable_union(input),
        };
        self.distributes(plan, &disjoint) == Some(Yields::OwnNodes)
    }

    /// Splits an aggregate over a union into partial aggregates of its members.
    pub(super) fn plan_union_aggregate(&mut self, plan: &mut Plan) -> bool {
        let context = self.context_of(plan);
        let span = plan.span;
        let Some((aggregate, operand)) = Aggregate::of(&mut plan.op) else { return false };
        let mut partial = |this: &mut Self, items: Plan| match this.is_driven(&items) {
            true => this.partial_scan(aggregate, items, &context, span),
            false => Plan { span, ..this.partial(aggregate, items, &context) },
        };
        let Some(union) = self.split_union(operand, &mut partial) else { return false };
        self.finish_aggregate(plan, union);
        true
    }
}
