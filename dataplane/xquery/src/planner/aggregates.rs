//! Splits an aggregate over a collection into partial aggregates and their combination.
//!
//! ```text
//!  count(E)  ─►  sum(scan(count(E)))          avg(E)  ─►  the sum of scan([count(E), sum(E)]), divided
//! ```
//!
//! Soundness: the operand distributes over the collection, and the aggregate is associative. Sums of floating-point
//! numbers may differ in their last digits, as F&O 3.1 §14.4 allows. Except for `distinct-values`, order does not matter,
//! so sorting is dropped and the loops of a join may be exchanged.

use super::distributive::input_of;
use super::shipment::Shipment;
use super::state::Planner;
use crate::compile::dependencies;
use crate::compile::expressions::{
    call, empty, flwor, integer, is_streaming, literal_argument, local, member, simple_map, take,
};
use crate::compile::operators::{Choice, Mode, Test};
use crate::compile::plan::{Clause, Op, Plan};
use crate::context::{FN_NAMESPACE, StaticContext};
use crate::shards::{Column, Shape};
use crate::syntax::ast::Span;
use phoenixmldb_xdm::atomic::{arithmetic, compare};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Aggregate {
    Count,
    /// `exists` and `empty`.
    Exists(bool),
    Sum,
    Min,
    Max,
    Average,
    Distinct,
}

impl Aggregate {
    /// The aggregate that an operation computes, and its operand.
    pub(super) fn of(op: &mut Op) -> Option<(Self, &mut Plan)> {
        match op {
            Op::Count(operand) => Some((Self::Count, operand)),
            Op::Exists(operand, exists) => Some((Self::Exists(*exists), operand)),
            Op::CallBuiltin(builtin, arguments, _) if builtin.entry.namespace == FN_NAMESPACE => {
                let aggregate = match (builtin.entry.local, arguments.len()) {
                    ("sum", _) => Self::Sum,
                    ("min", 1) => Self::Min,
                    ("max", 1) => Self::Max,
                    ("avg", 1) => Self::Average,
                    ("distinct-values", 1) => Self::Distinct,
                    _ => return None,
                };
                Some((aggregate, arguments.first_mut()?))
            }
            _ => None,
        }
    }
}

fn compared(op: compare::Op, left: Plan, right: Plan) -> Plan {
    Plan::from(Op::GeneralCompare(op, Box::new(left), Box::new(right), None))
}

fn calculated(op: arithmetic::Op, left: Plan, right: Plan) -> Plan {
    Plan::from(Op::Arithmetic(op, Box::new(left), Box::new(right)))
}

/// The name of the collection that a clause loops over, if the loop can change places with another.
fn exchangeable_collection(clause: &mut Clause) -> Option<String> {
    let Clause::For { allowing_empty: false, position: None, input, .. } = clause else { return None };
    literal_argument(input_of(input))
}

impl Planner {
    /// The static context in which an aggregate compares values.
    pub(super) fn context_of(&self, aggregate: &Plan) -> Arc<StaticContext> {
        match &aggregate.op {
            Op::CallBuiltin(_, _, context) => context.clone(),
            _ => self.declarations.context.clone(),
        }
    }

    /// The partial aggregate of some items.
    pub(super) fn partial(&mut self, aggregate: Aggregate, operand: Plan, context: &Arc<StaticContext>) -> Plan {
        match aggregate {
            Aggregate::Count => Plan::from(Op::Count(Box::new(operand))),
            Aggregate::Exists(_) => Plan::from(Op::Exists(Box::new(operand), true)),
            // The zero of a part without items could not be added to durations.
            Aggregate::Sum => call("sum", vec![operand, empty()], context),
            Aggregate::Min => call("min", vec![operand], context),
            Aggregate::Max => call("max", vec![operand], context),
            Aggregate::Distinct => call("distinct-values", vec![operand], context),
            Aggregate::Average => {
                let values = self.new_slot();
                let pair =
                    vec![Plan::from(Op::Count(Box::new(local(values)))), call("sum", vec![local(values)], context)];
                let data = call("data", vec![operand], context);
                Plan::from(Op::Let(values, None, Box::new(data), Box::new(Plan::from(Op::Sequence(pair)))))
            }
        }
    }

    /// Makes an aggregate, whose operand has been taken, combine partial results instead.
    pub(super) fn combine(&mut self, plan: &mut Plan, partial: Plan) {
        let context = self.context_of(plan);
        let Some((aggregate, operand)) = Aggregate::of(&mut plan.op) else { return };
        plan.op = match aggregate {
            Aggregate::Sum | Aggregate::Min | Aggregate::Max | Aggregate::Distinct => return *operand = partial,
            Aggregate::Count => call("sum", vec![partial], &context).op,
            Aggregate::Exists(exists) => {
                let any = compared(compare::Op::Eq, partial, Plan::from(Op::Const(true.into())));
                if exists { any.op } else { Op::Not(Box::new(any)) }
            }
            Aggregate::Average => self.average(partial, &context).op,
        };
    }

    /// The average, from a sequence in which each count is followed by its sum.
    fn average(&mut self, partial: Plan, context: &Arc<StaticContext>) -> Plan {
        let [pairs, count, position] = [(); 3].map(|()| self.new_slot());
        let is_odd =
            || compared(compare::Op::Eq, calculated(arithmetic::Op::Mod, local(position), integer(2)), integer(1));
        let each_count = |result: Plan| {
            let each = Clause::For {
                slot: count,
                declared_type: None,
                allowing_empty: false,
                position: Some(position),
                input: local(pairs),
            };
            let is_used = Plan::from(Op::And(vec![is_odd(), compared(compare::Op::Gt, local(count), integer(0))]));
            call("sum", vec![flwor(vec![each, Clause::Where(is_used)], result), empty()], context)
        };
        let next = vec![local(pairs), calculated(arithmetic::Op::Add, local(position), integer(1)), integer(1)];
        let sum = self.renamed(each_count(call("subsequence", next, context)));
        // Without items, both sides are empty, and so is the quotient.
        let quotient = calculated(arithmetic::Op::Div, sum, each_count(local(count)));
        Plan::from(Op::Let(pairs, None, Box::new(partial), Box::new(quotient)))
    }

    pub(super) fn plan_aggregate(&mut self, plan: &mut Plan) -> bool {
        let Some((aggregate, operand)) = Aggregate::of(&mut plan.op) else { return false };
        if let Op::Flwor(clauses, _) = &mut operand.op
            && aggregate != Aggregate::Distinct
            && let Some(at) = self.blocking_clause(clauses)
            && matches!(clauses[at], Clause::OrderBy { .. })
            && clauses[at + 1..].iter().all(is_streaming)
        {
            clauses.remove(at);
        }
        if !self.is_driven(operand) || self.declarations.traits(operand).updates {
            return false;
        }
        let exchanged = self.exchanged(plan);
        self.split_aggregate(plan);
        if let Some((test, mut then)) = exchanged {
            self.split_aggregate(&mut then);
            plan.op = Op::Choose(Box::new(Choice { test, then, otherwise: take(plan) }));
        }
        true
    }

    /// The aggregate with the two collections of a join exchanged, for the case that the first is the smaller one.
    fn exchanged(&mut self, plan: &mut Plan) -> Option<(Test, Plan)> {
        let (aggregate, Plan { op: Op::Flwor(clauses, _), .. }) = Aggregate::of(&mut plan.op)? else { return None };
        let [first, second, ..] = &mut clauses[..] else { return None };
        let names = (exchangeable_collection(first)?, exchangeable_collection(second)?);
        let (Clause::For { slot, .. }, Clause::For { input, .. }) = (first, second) else { return None };
        if aggregate == Aggregate::Distinct
            || names.0 == names.1
            || !self.is_driven(input)
            || dependencies(input).free.contains(slot)
        {
            return None;
        }
        let mut copy = self.copy(plan)?;
        let (_, Plan { op: Op::Flwor(clauses, _), .. }) = Aggregate::of(&mut copy.op)? else { return None };
        clauses.swap(0, 1);
        Some((Test::Smaller(names.0, names.1), copy))
    }

    fn split_aggregate(&mut self, plan: &mut Plan) {
        let (context, span) = (self.context_of(plan), plan.span);
        let Some((aggregate, operand)) = Aggregate::of(&mut plan.op) else { return };
        let partial = self.partial_scan(aggregate, take(operand), &context, span);
        self.finish_aggregate(plan, partial);
    }

    /// Makes an aggregate combine partial results that have been planned, and plans its other arguments.
    pub(super) fn finish_aggregate(&mut self, plan: &mut Plan, partial: Plan) {
        self.combine(plan, partial);
        if let Op::CallBuiltin(_, arguments, _) = &mut plan.op {
            arguments.iter_mut().skip(1).for_each(|zero| self.scans(zero, false));
        }
    }

    /// The partial aggregates of an operand that distributes over a collection.
    pub(super) fn partial_scan(
        &mut self,
        aggregate: Aggregate,
        operand: Plan,
        context: &Arc<StaticContext>,
        span: Span,
    ) -> Plan {
        let mut detached = self.detach(operand, None);
        detached.body = Plan { span, ..self.partial(aggregate, detached.body, context) };
        let row = |value: Plan| Plan::from(Op::SquareArray(vec![value, empty()]));
        let (shape, reduction, shipped) = match aggregate {
            Aggregate::Distinct => {
                (Shape::Distinct, Some("distinct"), simple_map(detached.body.clone(), row(Plan::from(Op::ContextItem))))
            }
            Aggregate::Average => {
                detached.body = row(detached.body);
                (Shape::Columns(vec![Column::Listed]), Some("merge"), detached.body.clone())
            }
            Aggregate::Exists(_) => (Shape::Exists, None, detached.body.clone()),
            _ => (Shape::Aggregate, None, detached.body.clone()),
        };
        // Shards combine the minimums of their batches by codepoints.
        let is_collated = matches!(aggregate, Aggregate::Min | Aggregate::Max)
            && context.default_collation != crate::context::CODEPOINT_COLLATION;
        let keyed_column = match aggregate {
            Aggregate::Count | Aggregate::Sum => Some(Column::Sum),
            Aggregate::Min => Some(Column::Min),
            Aggregate::Max => Some(Column::Max),
            Aggregate::Exists(_) | Aggregate::Average => Some(Column::Listed),
            // The order of distinct values depends on how the documents of the shards interleave.
            Aggregate::Distinct => None,
        };
        let shipment = Shipment { keyed_column, ..Shipment::computing(detached.documents, reduction) };
        let remote = if is_collated { None } else { self.remote(&shipped, shipment) };
        let scan = self.scan(detached, Mode::Partial(shape, remote));
        if aggregate == Aggregate::Average { member(scan, 0) } else { scan }
    }
}
