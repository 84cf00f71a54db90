//! Finds expressions that change less often than they are evaluated, in loops and in functions, and has their values remembered.
//!
//! A remembered value is valid as long as everything that it was made of stays the same: the slots that it reads and,
//! if it uses the focus, the context item or the root of its tree. A wrong guess about a loop therefore costs a
//! comparison, but never gives a wrong result. Expressions stay in their place, so one that is never reached raises no
//! error. New nodes are not remembered, because every evaluation has to make its own.

use super::dependencies::dependencies;
use super::variation::{Cost, Facts, Frame, slot_bit, survey};
use super::visit::children_mut;
use super::{Rewriter, bottom_up};
use crate::compile::plan::{Calling, Memo, Op, Plan, Predicate, Reuse};
use crate::limits::MEMO_LEVELS_MAX;
use crate::stack::deeper;
use phoenixmldb_xdm::types::ItemType;

/// What makes an expression be evaluated again, given the values that are remembered around it.
#[derive(Clone, Copy)]
struct Repetition {
    /// The depth of the innermost such loop; 0 without any.
    depth: u32,
    /// Without a loop, a change of these inputs; see [`super::variation::Inputs::others`].
    others: u64,
    /// The number of remembered expressions around it.
    levels: usize,
    /// It is the operand of a remembered expression that takes the items of a loop one by one, and may stop early.
    is_streamed: bool,
}

struct Marker<'r> {
    rewriter: &'r mut Rewriter,
    frame: Frame,
    facts: std::vec::IntoIter<Facts>,
}

impl Rewriter {
    pub(super) fn remember_invariants(&mut self, body: &mut Plan, frame: Frame) {
        bottom_up(body, &mut separate_position);
        let facts = survey(body, frame).into_iter();
        let others = if matches!(frame, Frame::Function { .. }) { u64::MAX } else { 0 };
        let around = Repetition { depth: 0, others, levels: 0, is_streamed: false };
        Marker { rewriter: self, frame, facts }.mark(body, 0, around);
    }
}

/// Rewrites `$items[condition][$n]` as `($items[condition])[$n]`, whose first part can be remembered by itself.
fn separate_position(plan: &mut Plan) {
    if let Op::Filter(base, predicates) = &mut plan.op
        && let [_, .., Predicate::General(_)] = &predicates[..]
    {
        let first = predicates.drain(..predicates.len() - 1).collect();
        let items = std::mem::replace(&mut **base, Plan::from(Op::Position));
        **base = Plan { op: Op::Filter(Box::new(items), first), span: plan.span };
    }
}

impl Marker<'_> {
    fn mark(&mut self, plan: &mut Plan, parent_depth: u32, mut around: Repetition) {
        let facts = self.facts.next().expect("the survey has visited the same expressions");
        if matches!(plan.op, Op::Memo(..)) {
            return;
        }
        if facts.place.depth > parent_depth {
            (around.depth, around.is_streamed) = (facts.place.depth, false);
        }
        let reuse = self.reuse(&plan.op, &facts, around);
        if reuse.is_some() {
            around.levels += 1;
            // The parts of a value that may turn out to be new each time need their own.
            if !is_uncertain(&facts) {
                (around.depth, around.others) = (facts.inputs.depth(), facts.inputs.others);
            }
        }
        around.is_streamed = match &plan.op {
            Op::Count(_) | Op::Exists(..) => reuse.is_some(),
            Op::CallBuiltin(builtin, ..) => reuse.is_some() && builtin.calling == Calling::Sums,
            op => around.is_streamed && matches!(op, Op::Sequence(_) | Op::Flwor(..)),
        };
        deeper(|| children_mut(&mut plan.op, &mut |child, _| self.mark(child, facts.place.depth, around)));
        let Some(reuse) = reuse else { return };
        let memo = Memo { id: self.rewriter.done.memos, reuse, is_checked: facts.is_impure };
        self.rewriter.done.memos += 1;
        if reuse != Reuse::NextCall {
            self.rewriter.note("a loop-invariant expression is cached");
        }
        let found = dependencies(plan);
        let inner = Plan { op: std::mem::replace(&mut plan.op, Op::Position), span: plan.span };
        plan.op = Op::Memo(memo, found.free.into_iter().collect(), found.focus, Box::new(inner));
    }

    /// When the value of an expression is needed again; `None` if it is not to be remembered.
    fn reuse(&self, op: &Op, facts: &Facts, around: Repetition) -> Option<Reuse> {
        // The evaluator has to see these operations themselves.
        let is_structure = matches!(op, Op::Prefetch(_) | Op::Choose(_) | Op::Xslt(..));
        if facts.cost == Cost::Constant || facts.is_fixed || is_structure || around.levels == MEMO_LEVELS_MAX {
            return None;
        }
        // A scan that is not remembered holds only one batch of documents at a time.
        let holds_documents = facts.reads_shards && !is_atomic(op);
        if is_uncertain(facts) {
            let gives_new_nodes = facts.constructs && !is_atomic(op);
            let is_candidate = facts.own_cost > Cost::Constant && !matches!(op, Op::Sequence(_));
            if !is_candidate
                || gives_new_nodes
                || holds_documents
                || around.is_streamed && matches!(op, Op::Flwor(..))
                || self.frame == Frame::Template
            {
                return None;
            }
        }
        let depth = facts.inputs.depth();
        if depth < around.depth {
            let (first, last) = facts.place.sorted;
            let is_mixed = (first..last).contains(&depth) && !facts.reads_impure;
            let reuse = if is_mixed { Reuse::SortedPass } else { Reuse::NextPass };
            return (!holds_documents || depth <= facts.place.outer_depth).then_some(reuse);
        }
        let others = facts.inputs.others;
        let has_fewer_inputs = depth == 0 && others != around.others && others & !around.others == 0;
        (has_fewer_inputs && !holds_documents && self.suits_calls(op, facts)).then_some(Reuse::NextCall)
    }

    /// Whether remembering a value between calls costs little if their arguments always differ.
    fn suits_calls(&self, op: &Op, facts: &Facts) -> bool {
        // `last_use.rs` lets these extend an argument in place.
        let passes_arguments = match op {
            Op::CallBuiltin(builtin, ..) => builtin.calling == Calling::FirstLast,
            op => matches!(op, Op::Sequence(_) | Op::CallUser(..) | Op::If(..) | Op::Let(..)),
        };
        let reads_parameter = matches!(self.frame, Frame::Function { parameters, .. }
            if (0..parameters).any(|slot| facts.inputs.others & slot_bit(slot) != 0));
        !passes_arguments && !facts.is_recursive && (facts.cost == Cost::Heavy || !reads_parameter)
    }
}

/// Whether the same inputs may give another value, or the inputs may be new ones each time.
const fn is_uncertain(facts: &Facts) -> bool {
    facts.is_impure || facts.reads_impure
}

/// Whether an operation is known to give only atomic values.
fn is_atomic(op: &Op) -> bool {
    match op {
        Op::CallBuiltin(builtin, ..) => matches!(builtin.result.item, ItemType::Atomic(_)),
        op => matches!(
            op,
            Op::Count(_) | Op::Exists(..) | Op::Quantified(..) | Op::Arithmetic(..) | Op::GeneralCompare(..)
        ),
    }
}
