//! The state that the passes share.
//!
//! Within a frame, every slot is bound in exactly one place. That lets a pass move an expression without capturing a
//! variable, and every copy of an expression gets new slots to keep it so.

use super::declarations::Declarations;
use crate::compile::dependencies;
use crate::compile::expressions::{bound_slots, each_plan_mut, each_slot, size, uses_focus};
use crate::compile::plan::{FunctionPlan, Op, Plan, Slot, SortKey};
use crate::limits::PLANNER_COPIED_OPERATIONS_MAX;
use phoenixmldb_xdm::types::SequenceType;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Where the plan will run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Site {
    Coordinator { without_indexes: bool },
    Shard,
}

/// What is known about the frame that is being planned.
#[derive(Default)]
pub(super) struct Frame {
    pub(super) slots: usize,
    pub(super) module: usize,
    /// Whether the frame's value is the result of the query.
    pub(super) is_body: bool,
    /// Whether the current expression may be evaluated more than once.
    pub(super) repeats: bool,
    pub(super) types: HashMap<Slot, SequenceType>,
    /// The variables that have the same value throughout the query.
    pub(super) invariant: HashSet<Slot>,
    /// The variables that are bound to a sequence from a collection.
    pub(super) selections: HashSet<Slot>,
    /// The variables that are bound to an inline function which captures no variable.
    pub(super) functions: HashMap<Slot, Arc<FunctionPlan>>,
    /// The values of variables that a fragment can compute for itself.
    pub(super) definitions: HashMap<Slot, Plan>,
}

impl Frame {
    pub(super) fn of_body() -> Self {
        Self { is_body: true, ..Self::default() }
    }

    pub(super) fn of_variable(module: usize) -> Self {
        Self { module, ..Self::default() }
    }

    pub(super) fn of_function(function: &FunctionPlan) -> Self {
        let types = function.params.iter().enumerate().filter_map(|(slot, declared)| Some((slot, declared.clone()?)));
        Self { module: function.module, repeats: true, types: types.collect(), ..Self::default() }
    }
}

pub(super) struct Planner {
    pub(super) declarations: Declarations,
    pub(super) site: Site,
    pub(super) frame: Frame,
    /// The number of accesses so far.
    pub(super) accesses: usize,
    pub(super) delivered_orders: HashMap<usize, Vec<SortKey>>,
    copied_operations: usize,
}

impl Planner {
    pub(super) fn new(declarations: Declarations, site: Site) -> Self {
        Self {
            declarations,
            site,
            frame: Frame::default(),
            accesses: 0,
            delivered_orders: HashMap::new(),
            copied_operations: 0,
        }
    }

    pub(super) const fn new_slot(&mut self) -> Slot {
        self.frame.slots += 1;
        self.frame.slots - 1
    }

    /// Whether so many more operations may be copied.
    pub(super) const fn afford(&mut self, operations: usize) -> bool {
        self.copied_operations = self.copied_operations.saturating_add(operations);
        self.copied_operations <= PLANNER_COPIED_OPERATIONS_MAX
    }

    /// Whether the planner may still copy anything.
    pub(super) const fn may_copy(&self) -> bool {
        self.copied_operations <= PLANNER_COPIED_OPERATIONS_MAX
    }

    /// A copy with slots of its own. `None`: the planner has copied too much, and the caller does without.
    pub(super) fn copy(&mut self, plan: &Plan) -> Option<Plan> {
        (self.afford(0) && self.afford(size(plan))).then(|| self.renamed(plan.clone()))
    }

    /// Gives the variables that a plan binds new slots.
    pub(super) fn renamed(&mut self, mut plan: Plan) -> Plan {
        let mut new_slots = HashMap::new();
        for old in bound_slots(&mut plan) {
            let new = self.new_slot();
            new_slots.insert(old, new);
            if let Some(known) = self.frame.types.get(&old).cloned() {
                self.frame.types.insert(new, known);
            }
        }
        each_plan_mut(&mut plan, &mut |plan| {
            each_slot(&mut plan.op, &mut |slot, _| *slot = new_slots.get(slot).copied().unwrap_or(*slot));
        });
        plan
    }

    /// Replaces the reads of a slot with copies of a value. Returns false, with nothing changed, if that is too much.
    pub(super) fn substitute(&mut self, plan: &mut Plan, slot: Slot, value: &Plan) -> bool {
        let (reads, _) = crate::compile::reads(plan, slot);
        if !self.afford(reads.saturating_mul(size(value))) {
            return false;
        }
        each_plan_mut(plan, &mut |plan| {
            if matches!(plan.op, Op::Local(read) if read == slot) {
                *plan = self.renamed(value.clone());
            }
        });
        true
    }

    /// Whether the value of an expression may differ between evaluations, apart from the slots that `is_own` accepts.
    pub(super) fn varies(&self, plan: &Plan, is_own: &dyn Fn(Slot) -> bool) -> bool {
        let varies = |slot: &Slot| !is_own(*slot) && !self.frame.invariant.contains(slot);
        self.frame.repeats && (uses_focus(plan) || dependencies(plan).free.iter().any(varies))
    }

    /// Runs `plan` for expressions that may be evaluated more than once.
    pub(super) fn repeatedly<T>(&mut self, plan: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.frame.repeats, true);
        let result = plan(self);
        self.frame.repeats = outer;
        result
    }
}
