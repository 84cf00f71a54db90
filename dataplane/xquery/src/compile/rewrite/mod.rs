//! Rewrites compiled plans, so that they give the same results sooner.
//!
//! ```text
//!  constant_folding ─► unused_groups ─► inline_variables ─► joins ─► path_summary ─► loop_invariants ─► last_use
//! ```
//!
//! `visit.rs` walks plans, `dependencies.rs` says what a plan depends on, and `variation.rs` with which loops it changes.
//!
//! A rewrite may remove an error where XQuery 3.1 §2.3.4 allows that, and never adds one. A special form of evaluation
//! keeps the plan as it was written, and falls back to it when it cannot answer. `explain` prints every rewrite that
//! was applied.

mod constant_folding;
mod dependencies;
mod inline_variables;
mod joins;
mod last_use;
mod loop_invariants;
mod path_summary;
mod unused_groups;
mod variation;
mod visit;

pub(crate) use dependencies::{dependencies, reads};
pub(crate) use path_summary::is_worth_routing;
pub(crate) use unused_groups::prune_groups;
pub(crate) use visit::{Scope, access_children_mut, children, children_mut, clause_children, clause_children_mut};

use super::plan::{FunctionPlan, Op, Optimized, Plan, Program};
use std::sync::Arc;
use variation::Frame;

/// The rewrites of one program.
struct Rewriter {
    /// Any call may read or change a session, so variables are evaluated where they are written.
    keeps_bindings: bool,
    done: Optimized,
}

/// Rewrites all expressions of a program.
pub(crate) fn optimize(program: &mut Program) {
    let mut rewriter = Rewriter { done: Optimized::default(), keeps_bindings: program.context.is_basex };
    rewriter.frame(&mut program.body, Frame::Query);
    for global in &mut program.globals {
        if let Some((value, _)) = &mut global.value {
            rewriter.frame(value, Frame::Query);
        }
    }
    if let Some((value, _)) = program.context_item.as_mut().and_then(|item| item.value.as_mut()) {
        rewriter.frame(value, Frame::Query);
    }
    for (index, function) in program.functions.iter_mut().enumerate() {
        rewriter.function(function, Some(index));
    }
    program.optimized = rewriter.done;
}

/// Rewrites one expression of a stylesheet. `done` numbers the states of all its expressions.
pub(crate) fn optimize_expression(plan: &mut Plan, done: &mut Optimized) {
    let mut rewriter = Rewriter { done: std::mem::take(done), keeps_bindings: false };
    rewriter.closures(plan);
    rewriter.fold_constants(plan);
    rewriter.inline_variables(plan);
    rewriter.route_searches(plan);
    rewriter.remember_invariants(plan, Frame::Template);
    *done = Optimized { rewrites: Vec::new(), ..rewriter.done };
}

impl Rewriter {
    fn note(&mut self, what: impl Into<String>) {
        self.done.rewrites.push(what.into());
    }

    /// Rewrites the plan of one frame. Slots have the same meaning throughout.
    fn frame(&mut self, plan: &mut Plan, frame: Frame) {
        self.closures(plan);
        self.fold_constants(plan);
        prune_groups(plan);
        unused_groups::prune_sorted_variables(plan);
        if !self.keeps_bindings {
            self.inline_variables(plan);
        }
        self.joins(plan);
        self.use_path_summary(plan);
        self.remember_invariants(plan, frame);
    }

    /// `index` is that of a declared function.
    fn function(&mut self, function: &mut Arc<FunctionPlan>, index: Option<usize>) {
        let frame = Frame::Function { parameters: function.params.len(), index };
        if let Some(body) = &mut Arc::make_mut(function).body {
            self.frame(body, frame);
            last_use::mark(body);
        }
    }

    /// Rewrites inline functions, which have frames of their own.
    fn closures(&mut self, plan: &mut Plan) {
        if let Op::Closure(function, _) = &mut plan.op {
            self.function(function, None);
        }
        visit::children_mut(&mut plan.op, &mut |child, _| self.closures(child));
    }
}

/// Applies `f` to a plan and everything below it, the innermost plans first.
fn bottom_up(plan: &mut Plan, f: &mut dyn FnMut(&mut Plan)) {
    let (red, segment) = (crate::limits::STACK_RED_ZONE_BYTES, crate::limits::STACK_SEGMENT_BYTES);
    stacker::maybe_grow(red, segment, || {
        visit::children_mut(&mut plan.op, &mut |child, _| bottom_up(child, f));
        f(plan);
    });
}
