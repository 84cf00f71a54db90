//! Finds the expressions that distribute over their input: evaluating one on all documents gives the same as evaluating
//! it on one batch after the other and concatenating the results.
//!
//! Soundness: every operation on the way from the input handles each item on its own, without its position. A path also
//! sorts its nodes and removes duplicates, so it distributes only if they stay within the documents of the batch.

use super::state::Planner;
use super::static_types::is_nodes;
use crate::compile::expressions::{are_conditions, first_operand, is_call_of, is_streaming, uses_position};
use crate::compile::plan::{Clause, Op, Plan, Slot, Step};
use crate::context::FN_NAMESPACE;
use crate::stack::deeper;
use phoenixmldb_xdm::types::{ItemType, Occurrence};

/// What a distributive expression yields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Yields {
    /// Only nodes of the documents in the batch.
    OwnNodes,
    Anything,
}

/// The functions that return some of the items of their first argument.
const SELECTING_FUNCTIONS: [&str; 9] =
    ["exactly-one", "head", "innermost", "one-or-more", "outermost", "reverse", "subsequence", "tail", "zero-or-one"];

/// Recognises the input of an expression.
pub(super) type Input<'a> = &'a dyn Fn(&Plan) -> Option<Yields>;

/// The innermost first operand of a distributive expression, or of a FLWOR expression that starts with one.
pub(super) fn input_of(plan: &mut Plan) -> &mut Plan {
    let has_operand = match &plan.op {
        Op::Flwor(clauses, _) => matches!(clauses.first(), Some(Clause::For { .. })),
        op => {
            matches!(op, Op::Path(Some(_), _) | Op::Filter(..) | Op::SimpleMap(..) | Op::Convert(..))
                || is_call_of(plan, "data")
        }
    };
    if !has_operand {
        return plan;
    }
    let operand = first_operand(&mut plan.op).expect("checked above");
    deeper(|| input_of(operand))
}

/// Whether an expression yields only nodes of the same documents as the context item, if `focus_is_own`, or as the
/// variables in `own`.
fn yields_own_nodes(plan: &Plan, focus_is_own: bool, own: &[Slot]) -> bool {
    let same = |plan: &Plan| deeper(|| yields_own_nodes(plan, focus_is_own, own));
    match &plan.op {
        Op::ContextItem | Op::Root => focus_is_own,
        Op::Local(slot) => own.contains(slot),
        Op::Const(value) => value.is_empty(),
        Op::Path(base, steps) => {
            base.as_deref().map_or(focus_is_own, same) && steps.iter().all(|step| keeps_own_nodes(step, own))
        }
        Op::Filter(base, _) => same(base),
        Op::Convert(operand, declared) => is_nodes(declared) && same(operand),
        Op::Sequence(parts) | Op::Set(_, parts) => parts.iter().all(same),
        Op::If(_, then, otherwise) => same(then) && same(otherwise),
        Op::SimpleMap(first, each) => {
            let is_own = same(first);
            deeper(|| yields_own_nodes(each, is_own, own))
        }
        Op::Let(slot, _, value, body) if same(value) => {
            deeper(|| yields_own_nodes(body, focus_is_own, &[own, &[*slot]].concat()))
        }
        Op::Let(_, _, _, body) => same(body),
        Op::CallBuiltin(builtin, arguments, _) if builtin.entry.namespace == FN_NAMESPACE => {
            match (builtin.entry.local, &arguments[..]) {
                ("root", []) | ("id" | "element-with-id" | "idref", [_]) => focus_is_own,
                ("root", [node]) | ("id" | "element-with-id" | "idref", [_, node]) => same(node),
                (name, [nodes, ..]) => SELECTING_FUNCTIONS.contains(&name) && same(nodes),
                _ => false,
            }
        }
        _ => false,
    }
}

pub(super) fn keeps_own_nodes(step: &Step, own: &[Slot]) -> bool {
    match step {
        Step::Each(each) => !uses_position(each) && deeper(|| yields_own_nodes(each, true, own)),
        Step::Axis { .. } | Step::Route(..) => true,
    }
}

impl Planner {
    /// `None`: the expression does not distribute over an input that `input` recognises.
    pub(super) fn distributes(&self, plan: &Plan, input: Input<'_>) -> Option<Yields> {
        let operand = |plan: &Plan| deeper(|| self.distributes(plan, input));
        let yields = |is_own: bool| if is_own { Yields::OwnNodes } else { Yields::Anything };
        if let Some(found) = input(plan) {
            return Some(found);
        }
        match &plan.op {
            Op::Path(Some(base), steps) => {
                let (last, before) = steps.split_last()?;
                if operand(base)? != Yields::OwnNodes || !before.iter().all(|step| keeps_own_nodes(step, &[])) {
                    return None;
                }
                match last {
                    _ if keeps_own_nodes(last, &[]) => Some(Yields::OwnNodes),
                    Step::Each(each) if !uses_position(each) => {
                        // New nodes are in the order in which they are constructed.
                        let is_unsorted = matches!(each.op, Op::Construct(..))
                            || !matches!(self.type_of(each).item, ItemType::Item | ItemType::Kind(_));
                        is_unsorted.then_some(Yields::Anything)
                    }
                    _ => None,
                }
            }
            Op::Filter(base, predicates) if are_conditions(predicates) => operand(base),
            Op::SimpleMap(first, each) if !uses_position(each) => {
                Some(yields(operand(first)? == Yields::OwnNodes && yields_own_nodes(each, true, &[])))
            }
            Op::Convert(first, declared) if declared.occurrence == Occurrence::Any => {
                Some(yields(operand(first)? == Yields::OwnNodes && is_nodes(declared)))
            }
            Op::CallBuiltin(_, arguments, _) if is_call_of(plan, "data") => {
                operand(arguments.first()?).map(|_| Yields::Anything)
            }
            Op::Flwor(clauses, result) => {
                Some(yields(yields_own_nodes(result, false, &self.own_variables(clauses, input)?)))
            }
            _ => None,
        }
    }

    /// If the tuples of these clauses distribute over the input: the variables that hold nodes of its documents.
    pub(super) fn own_variables(&self, clauses: &[Clause], input: Input<'_>) -> Option<Vec<Slot>> {
        let (Clause::For { slot, allowing_empty: false, position: None, input: first, .. }, rest) =
            clauses.split_first()?
        else {
            return None;
        };
        if !rest.iter().all(is_streaming) {
            return None;
        }
        let mut own = Vec::from_iter((deeper(|| self.distributes(first, input))? == Yields::OwnNodes).then_some(*slot));
        for clause in rest {
            if let Clause::For { slot, input: value, .. } | Clause::Let { slot, value, .. } = clause
                && yields_own_nodes(value, false, &own)
            {
                own.push(*slot);
            }
        }
        Some(own)
    }

    /// Recognises a collection as the input.
    pub(super) fn collection_input(&self) -> impl Fn(&Plan) -> Option<Yields> + '_ {
        |plan| self.declarations.is_collection(plan).then_some(Yields::OwnNodes)
    }

    /// Whether an expression distributes over a collection.
    pub(super) fn is_driven(&self, plan: &Plan) -> bool {
        self.distributes(plan, &self.collection_input()).is_some()
    }

    /// The index of the first clause that needs all tuples, if those before it distribute over a collection.
    pub(super) fn blocking_clause(&self, clauses: &[Clause]) -> Option<usize> {
        let at = clauses.iter().position(|clause| !is_streaming(clause))?;
        self.own_variables(&clauses[..at], &self.collection_input()).map(|_| at)
    }

    /// Whether an expression yields only nodes of its collection, sorted or not. Evaluating it again gives the same nodes.
    pub(super) fn yields_stored_nodes(&self, plan: &Plan) -> bool {
        let input = self.collection_input();
        match (&plan.op, self.sorting_clause(plan)) {
            (Op::Flwor(clauses, result), Some(at)) => {
                self.own_variables(&clauses[..at], &input).is_some_and(|own| yields_own_nodes(result, false, &own))
            }
            _ => self.distributes(plan, &input) == Some(Yields::OwnNodes),
        }
    }

    /// Whether an expression distributes over a collection, perhaps apart from sorting or grouping.
    pub(super) fn is_planned_sequence(&self, plan: &Plan) -> bool {
        self.is_driven(plan) || matches!(&plan.op, Op::Flwor(clauses, _) if self.blocking_clause(clauses).is_some())
    }
}
