//! Splits `group by` into partial groups, which hold aggregates instead of tuples, and their combination.
//!
//! ```text
//!  for $o in collection('c')/o group by $k := $o/@k return count($o)
//!  ─►  for $t in scan(for $o in … group by $k := $o/@k return [$k, count($o)]) group by $k := $t?1 return sum($t?2)
//! ```
//!
//! Soundness: the tuples distribute over the collection, and after the grouping their variables are used only as the
//! input of an aggregate's distributive operand, which reads no other variable of the expression, or as `group_values`
//! allows. Partial groups are in
//! document order, so groups keep the order in which they first appear. A partial aggregate may fail for a group that the
//! query would have skipped, so after an error the original expression is evaluated.

use super::aggregates::Aggregate;
use super::distributive::input_of;
use super::extract::{Use, uses_of};
use super::group_values::Aggregates;
use super::shipment::Shipment;
use super::state::Planner;
use super::static_types::may_be_json;
use super::static_types::{is_atomic, is_nodes};
use crate::compile::expressions::simple_map;
use crate::compile::expressions::{
    bound_slots, call, first_operand, flwor, for_clause, is_call_of, is_streaming, local, member, take,
};
use crate::compile::operators::{Choice, Mode, Test};
use crate::compile::plan::{Clause, GroupKey, Op, Plan, Slot, Step};
use crate::compile::{children_mut, reads};
use crate::context::CODEPOINT_COLLATION;
use crate::shards::{Column, Shape};
use crate::stack::deeper;
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::types::ItemType;
use phoenixmldb_xdm::types::{Occurrence, SequenceType};

impl Planner {
    pub(super) fn plan_groups(&mut self, plan: &mut Plan) -> bool {
        let Op::Flwor(clauses, _) = &plan.op else { return false };
        let is_grouped = self.blocking_clause(clauses).is_some_and(|at| matches!(clauses[at], Clause::GroupBy { .. }));
        let split = if is_grouped { self.split_groups(plan) } else { self.split_facet(plan) };
        let Some((test, then)) = split else { return false };
        let Op::Flwor(clauses, result) = &mut plan.op else { unreachable!("matched above") };
        self.plan_clauses(clauses, result);
        plan.op = Op::Choose(Box::new(Choice { test, then, otherwise: take(plan) }));
        true
    }

    /// Splits the groups of the hits in several containers. Members of the same type have partial groups of the same form.
    fn split_facet(&mut self, original: &Plan) -> Option<(Test, Plan)> {
        let Op::Flwor(clauses, result) = &original.op else { return None };
        let Clause::For { input, position: None, allowing_empty: false, .. } = clauses.first()? else { return None };
        let Clause::GroupBy { .. } = clauses.iter().find(|clause| !is_streaming(clause))? else { return None };
        let members = self.searched_containers(input)?;
        let mut splits = Vec::new();
        for member in members {
            let mut clauses = clauses.clone();
            let Clause::For { input, .. } = &mut clauses[0] else { return None };
            *input = member.clone();
            let (Test::Succeeds(all, scan), rest) =
                self.split_groups(&Plan { op: Op::Flwor(clauses, result.clone()), span: original.span })?
            else {
                return None;
            };
            splits.push((scan, (all, rest)));
        }
        let (scans, mut rests): (Vec<Plan>, Vec<(Slot, Plan)>) = splits.into_iter().unzip();
        // Partial groups that have been spilled cannot be concatenated, so they fail the test.
        let in_memory = SequenceType::new(ItemType::AnyArray, Occurrence::Any);
        let partial = Plan::from(Op::TreatAs(Box::new(Plan::from(Op::Sequence(scans))), in_memory));
        rests.pop().map(|(all, rest)| (Test::Succeeds(all, partial), rest))
    }

    /// Turns `for $v in $nodes/f()` into `for $n in $nodes for $v in $n ! f()`, because a shard orders its groups by a node of
    /// their first document.
    fn begin_with_nodes(&mut self, clauses: &mut Vec<Clause>) -> Option<()> {
        let Clause::For { input, .. } = clauses.first_mut()? else { return None };
        if self.yields_stored_nodes(input) {
            return Some(());
        }
        let mut nodes = input;
        while !self.yields_stored_nodes(nodes) {
            if let Op::Path(Some(base), steps) = &mut nodes.op {
                let Step::Each(each) = steps.pop()? else { return None };
                let before = if steps.is_empty() { take(base) } else { take(nodes) };
                nodes.op = Op::SimpleMap(Box::new(before), Box::new(each));
            }
            nodes = first_operand(&mut nodes.op)?;
        }
        let slot = self.new_slot();
        let nodes = std::mem::replace(nodes, local(slot));
        self.record_type(slot, SequenceType::new(self.type_of(&nodes).item, Occurrence::One));
        clauses.insert(0, for_clause(slot, nodes));
        Some(())
    }

    /// The computation of the partial groups, and the rest of the expression.
    fn split_groups(&mut self, original: &Plan) -> Option<(Test, Plan)> {
        let mut plan = self.copy(original).filter(|plan| !self.declarations.traits(plan).updates)?;
        let bound = bound_slots(&mut plan).into_iter().collect();
        let Op::Flwor(mut before, result) = plan.op else { return None };
        self.begin_with_nodes(&mut before)?;
        let at = self.blocking_clause(&before)?;
        let own = self.own_variables(&before[..at], &self.collection_input())?;
        let behind = before.split_off(at + 1);
        let Clause::GroupBy { keys, others: grouped } = before.pop()? else { return None };
        let Clause::For { slot: first, .. } = before[0] else { return None };
        if keys.iter().any(|key| key.shadowed) {
            return None;
        }

        let column =
            |key: &GroupKey| (if key.collation.is_some() { Column::CollatedKey } else { Column::Key }, local(key.slot));
        let columns = keys.iter().map(column).collect();
        let looped = |clause: &Clause| match clause {
            Clause::For { slot, allowing_empty: false, .. } => Some(*slot),
            _ => None,
        };
        let single = before.iter().filter_map(looped).collect();
        let parts = self.new_slot();
        let mut aggregates = Aggregates { grouped, own, single, bound, parts, columns, is_ordered: false };
        aggregates.bound.insert(parts);
        let mut rest = Plan::from(Op::Flwor(behind, result));
        self.replace_in_operands(&mut rest, &mut aggregates, Use::Items);
        let Aggregates { mut grouped, columns, is_ordered, .. } = aggregates;
        if grouped.iter().any(|slot| reads(&rest, *slot).0 > 0) {
            return None;
        }

        let regrouped = |(index, key): (usize, &GroupKey)| GroupKey {
            value: member(local(parts), index),
            declared_type: None,
            ..key.clone()
        };
        let regrouped = Clause::GroupBy { keys: keys.iter().enumerate().map(regrouped).collect(), others: vec![parts] };
        let (shape, members): (Vec<Column>, Vec<Plan>) = columns.into_iter().unzip();
        grouped.retain(|slot| *slot != first);
        before.push(Clause::GroupBy { keys, others: [vec![first], grouped].concat() });
        // The keys are bound again by the second grouping.
        let partial = self.renamed(flwor(before, Plan::from(Op::SquareArray(members))));
        let detached = self.detach(partial, None);
        let mut shipped = detached.body.clone();
        if let Op::Flwor(clauses, result) = &mut shipped.op
            && let (Clause::For { slot, .. }, Op::SquareArray(members)) = (&clauses[0], &mut result.op)
        {
            // Tells the shard in which document the group first appears.
            members.push(call("head", vec![local(*slot)], &self.declarations.context));
        }
        let shape = if is_ordered {
            let document = self.new_slot();
            input_of(&mut shipped).op = Op::Local(document);
            shipped = flwor(vec![for_clause(document, local(detached.documents))], shipped);
            Shape::Rows(shape.len())
        } else {
            Shape::Columns(shape)
        };
        let shipment = Shipment::computing(detached.documents, Some("merge"));
        let remote = self.remote(&shipped, shipment);
        let scan = self.scan(detached, Mode::Partial(shape, remote));

        let Op::Flwor(mut behind, mut result) = rest.op else { unreachable!("built above") };
        for clause in &mut behind {
            if let Clause::OrderBy { bound, .. } = clause {
                bound.push(parts);
            }
        }
        let all = self.new_slot();
        behind.splice(..0, [for_clause(parts, local(all)), regrouped]);
        self.plan_clauses(&mut behind, &mut result);
        Some((Test::Succeeds(all, scan), Plan { op: Op::Flwor(behind, result), span: original.span }))
    }

    /// `is_counted` says that only the number of items of the expression matters.
    fn replace_aggregates(&mut self, plan: &mut Plan, found: &mut Aggregates, used: Use, is_counted: bool) {
        if used == Use::Truth && is_nodes(&self.type_of(plan)) && self.is_per_tuple(plan, found) {
            *plan = Plan { span: plan.span, op: Op::Exists(Box::new(self.true_nodes(take(plan))), true) };
        }
        let context = self.context_of(plan);
        let span = plan.span;
        if let Some((aggregate, operand)) = Aggregate::of(&mut plan.op)
            && self.is_per_tuple(operand, found)
        {
            let column = match aggregate {
                Aggregate::Count | Aggregate::Sum => Column::Sum,
                Aggregate::Min if context.default_collation == CODEPOINT_COLLATION => Column::Min,
                Aggregate::Max if context.default_collation == CODEPOINT_COLLATION => Column::Max,
                _ => Column::Listed,
            };
            // The order of distinct values depends on how the documents of the shards interleave.
            if aggregate != Aggregate::Distinct || is_counted {
                let partial = Plan { span, ..self.partial(aggregate, take(operand), &context) };
                self.combine(plan, member(local(found.parts), found.columns.len()));
                found.columns.push((column, partial));
                return;
            }
        }
        let is_replaced =
            (used == Use::TypedValue || is_atomic(&self.type_of(plan))) && self.replace_values(plan, found);
        if !is_replaced {
            self.replace_in_operands(plan, found, used);
        }
    }

    /// Whether a call of `sort` or `reverse` may take the values of its nodes instead, as it may if each has at most one. A JSON
    /// array with more is made to fail the partial groups, after which the original expression is evaluated.
    fn reorders_values(&self, plan: &mut Plan, found: &Aggregates) -> bool {
        let reorders = is_call_of(plan, "sort") || is_call_of(plan, "reverse");
        let Op::CallBuiltin(_, arguments, _) = &mut plan.op else { return false };
        let ([items], true) = (&mut arguments[..], reorders) else { return false };
        let known = self.type_of(items);
        if !may_be_json(&known) {
            return is_nodes(&known);
        }
        if !self.is_per_tuple(items, found) {
            return false;
        }
        let single = SequenceType::new(ItemType::Atomic(AtomicType::AnyAtomic), Occurrence::Optional);
        *items = simple_map(take(items), Plan::from(Op::Convert(Box::new(Plan::from(Op::ContextItem)), single)));
        true
    }

    fn replace_in_operands(&mut self, plan: &mut Plan, found: &mut Aggregates, used: Use) {
        if let Op::Flwor(clauses, _) = &mut plan.op {
            // A later grouping would have to carry the partial groups along.
            if clauses.iter().any(|clause| matches!(clause, Clause::GroupBy { .. })) {
                return;
            }
            let mut replace = |plan: &mut Plan, used| deeper(|| self.replace_aggregates(plan, found, used, false));
            for clause in clauses {
                if let Clause::OrderBy { keys, .. } = clause {
                    keys.iter_mut().for_each(|key| replace(&mut key.key, Use::TypedValue));
                } else if let Clause::Where(condition) = clause
                    && matches!(condition.op, Op::Path(..) | Op::Filter(..))
                {
                    replace(condition, Use::Truth);
                }
            }
        }
        let counts = matches!(plan.op, Op::Count(_));
        let reorders = used == Use::TypedValue && self.reorders_values(plan, found);
        let uses = uses_of(&plan.op, used);
        let mut index = 0;
        children_mut(&mut plan.op, &mut |child, _| {
            let used = if reorders { used } else { uses(index) };
            index += 1;
            deeper(|| self.replace_aggregates(child, found, used, counts));
        });
    }
}
