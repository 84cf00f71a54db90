//! The distributed query planner: replaces calls of `fn:collection` with operators that leave the work to the shards.
//!
//! It rewrites the compiled plan, in which names are resolved, so the spelling of a query makes no difference. Each pass
//! states its soundness rule at the top of its file.
//!
//! | pass | what it does |
//! |---|---|
//! | `inline` | replaces calls and global variables that hide a collection or a condition |
//! | `normalize` | substitutes variables that name a collection, moves other bindings out of the way, and moves steps into `unions` and `sorted` sequences |
//! | `scans` | chooses an operator for each use of a collection: `delivery`, `pages`, `union_pages`, `aggregates`, `keyed_aggregates`, `groups`, `group_values`, `ranking`, `sharing`, `values` |
//! | `lookups` | batches the lookups of a loop, which turns nested loops into index nested-loop joins |
//!
//! The operators rest on three analyses. `distributive` finds the expression that can be evaluated batch by batch,
//! `chain` and `filters` find what a document needs in order to contribute to it, and `extract` and `print` turn an
//! expression into a fragment with parameters.

mod aggregates;
mod chain;
pub(crate) mod declarations;
mod delivery;
mod distributive;
mod extract;
mod filters;
mod group_values;
mod groups;
mod inline;
mod keyed_aggregates;
mod lookups;
mod normalize;
mod pages;
mod print;
mod ranking;
mod scans;
mod sharing;
mod shipment;
mod sorted;
mod state;
mod static_types;
mod union_pages;
mod unions;
mod values;

use crate::compile::plan::{FunctionPlan, Op, Plan, Program, SortKey};
use crate::compile::{children_mut, prune_groups};
use crate::stack::deeper;
use declarations::Declarations;
use state::{Frame, Planner, Site};
use std::collections::HashMap;
use std::sync::Arc;

/// Plans a main module for the coordinator. Returns the sort order of each delivered result, by its operator.
pub(crate) fn plan(
    program: &mut Program,
    declarations: Declarations,
    without_indexes: bool,
) -> HashMap<usize, Vec<SortKey>> {
    let mut planner = Planner::new(declarations, Site::Coordinator { without_indexes });
    planner.plan_program(program);
    planner.delivered_orders
}

/// Plans a fragment for a shard: lookups in the documents that it has been given for a join get hash tables.
pub(crate) fn plan_joined(program: &mut Program) {
    let declarations = Declarations::of(program);
    if declarations.traits(&program.body).reads_collections {
        Planner::new(declarations, Site::Shard).plan_program(program);
    }
}

impl Planner {
    fn plan_program(&mut self, program: &mut Program) {
        self.plan_frame(&mut program.body, &mut program.slots, Frame::of_body());
        let mut reached = self.declarations.reach(&program.body, Default::default());
        // Planning inlines calls, so what a declaration still refers to is known only afterwards.
        while let Some(declaration) = reached.pending.pop() {
            let body = match declaration {
                declarations::Declaration::Function(index) => {
                    self.plan_function(&mut program.functions[index]);
                    program.functions[index].body.as_ref()
                }
                declarations::Declaration::Variable(index) => {
                    let global = &mut program.globals[index];
                    if let Some((value, slots)) = &mut global.value {
                        self.plan_frame(value, slots, Frame::of_variable(global.module));
                    }
                    global.value.as_ref().map(|(value, _)| value)
                }
            };
            if let Some(body) = body {
                reached = self.declarations.reach(body, reached);
            }
        }
    }

    fn plan_function(&mut self, function: &mut Arc<FunctionPlan>) {
        if !function.body.as_ref().is_some_and(|body| self.declarations.traits(body).mentions_collections) {
            return;
        }
        let frame = Frame::of_function(function);
        let FunctionPlan { body: Some(body), slots, .. } = Arc::make_mut(function) else { return };
        self.plan_frame(body, slots, frame);
    }

    /// Applies the passes to the plan of one frame, which may get more slots.
    fn plan_frame(&mut self, plan: &mut Plan, slots: &mut usize, frame: Frame) {
        if !self.declarations.traits(plan).mentions_collections {
            return;
        }
        let outer = std::mem::replace(&mut self.frame, Frame { slots: *slots, ..frame });
        prune_groups(plan);
        self.infer_types(plan);
        self.inline(plan, &mut Vec::new());
        if self.frame.is_body {
            self.bind_hits(plan);
        }
        self.plan_closures(plan);
        self.score_items(plan);
        self.normalize(plan);
        self.infer_types(plan);
        self.scans(plan, self.frame.is_body);
        if self.site != Site::Shard {
            self.batch_lookups(plan);
        }
        *slots = std::mem::replace(&mut self.frame, outer).slots;
    }

    fn plan_closures(&mut self, plan: &mut Plan) {
        if let Op::Closure(function, _) = &mut plan.op {
            self.plan_function(function);
        }
        children_mut(&mut plan.op, &mut |child, _| deeper(|| self.plan_closures(child)));
    }
}
