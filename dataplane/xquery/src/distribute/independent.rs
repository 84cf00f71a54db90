//! Expressions of a fragment that do not depend on the document, so that they can be evaluated before any is read.
//!
//! Soundness: the results of [`Independent::evaluate`] include every value that the expression has anywhere in an
//! evaluation of the fragment. The expression is evaluated inside the `let` and `for` clauses that it depends on, and
//! without the `where` clauses between them.

use super::nodes::reads_focus;
use super::variables::holds_documents;
use crate::compile::plan::{FocusUse, Op, Plan, Program, Slot};
use crate::compile::{Scope, children, dependencies};
use crate::eval::{Binding, Runner};
use crate::limits::CONDITION_VARIABLES_MAX;
use crate::stack::for_tree;
use phoenixmldb_xdm::Sequence;
use std::collections::{BTreeSet, HashMap};

/// Identifies an expression in [`Independent`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ValueId(usize);

#[derive(Debug)]
struct Expression {
    plan: Plan,
    /// The variables that it reads, directly or not. Each depends only on those with lower slots.
    slots: BTreeSet<Slot>,
}

#[derive(Debug)]
pub(super) struct Independent {
    expressions: Vec<Expression>,
    /// The independent variables: their values, and whether they loop over them.
    variables: HashMap<Slot, (ValueId, bool)>,
    /// For each global variable, whether it may depend on stored documents.
    dependent_globals: Vec<bool>,
    /// Whether a declared function or variable reads stored documents.
    prolog_reads_documents: bool,
}

impl Drop for Independent {
    fn drop(&mut self) {
        let expressions = std::mem::take(&mut self.expressions);
        for_tree(|| drop(expressions));
    }
}

/// Whether a test holds for any operation of a plan, including those in inline functions. The test is also told whether
/// the operation has the focus of the whole plan.
fn any_operation(plan: &Plan, has_focus: bool, test: &dyn Fn(&Op, bool) -> bool) -> bool {
    let mut found = test(&plan.op, has_focus);
    if let Op::Closure(function, _) = &plan.op {
        found = found || function.body.iter().any(|body| any_operation(body, false, test));
    }
    children(&plan.op, &mut |child, scope| {
        found = found || any_operation(child, has_focus && scope != Scope::Focus, test);
    });
    found
}

impl Independent {
    pub(super) fn new(program: &Program) -> Self {
        let is_stored = |op: &Op, _| matches!(op, Op::Global(index) if holds_documents(&program.globals[*index].name));
        let values = program.globals.iter().filter_map(|global| global.value.as_ref());
        let values = values.chain(program.context_item.iter().filter_map(|item| item.value.as_ref()));
        let bodies = program.functions.iter().filter_map(|function| function.body.as_ref());
        let mut prolog = values.map(|(value, _)| value).chain(bodies);
        let prolog_reads_documents = prolog.any(|plan| any_operation(plan, false, &is_stored));
        let dependent_globals = (program.globals.iter())
            .map(|global| holds_documents(&global.name) || prolog_reads_documents && global.value.is_some())
            .collect();
        Self { expressions: Vec::new(), variables: HashMap::new(), dependent_globals, prolog_reads_documents }
    }

    /// Registers an expression. `None`: it may depend on a document.
    pub(super) fn add(&mut self, plan: &Plan) -> Option<ValueId> {
        let used = dependencies(plan);
        let mut slots = used.free.clone();
        for slot in &used.free {
            let (value, _) = self.variables.get(slot)?;
            slots.extend(&self.expressions[value.0].slots);
        }
        // A missing document is an error, which `try` could turn into a wrong value.
        let is_dependent = |op: &Op, has_focus: bool| match op {
            Op::Global(index) => self.dependent_globals[*index],
            Op::CallUser(..) | Op::FunctionRef(_) => self.prolog_reads_documents,
            Op::CallBuiltin(builtin, args, _) => {
                has_focus && reads_focus(builtin, args.len()) || builtin.entry.local == "function-lookup"
            }
            _ => false,
        };
        if used.focus != FocusUse::No
            || slots.len() > CONDITION_VARIABLES_MAX
            || any_operation(plan, true, &is_dependent)
        {
            return None;
        }
        self.expressions.push(Expression { plan: plan.clone(), slots });
        Some(ValueId(self.expressions.len() - 1))
    }

    /// Registers a variable if its value is independent, and returns whether it is.
    pub(super) fn bind(&mut self, slot: Slot, value: &Plan, is_loop: bool) -> bool {
        let value = self.add(value);
        self.variables.extend(value.map(|value| (slot, (value, is_loop))));
        value.is_some()
    }

    /// The value of an expression for each tuple of its loops. `None`: it fails, or exceeds the runner's budget.
    pub(super) fn evaluate(&self, value: ValueId, runner: &mut Runner) -> Option<Vec<Sequence>> {
        let expression = &self.expressions[value.0];
        let binding = |slot: &Slot| {
            let (value, is_loop) = self.variables[slot];
            Binding { slot: *slot, is_loop, value: &self.expressions[value.0].plan }
        };
        let bindings: Vec<Binding<'_>> = expression.slots.iter().map(binding).collect();
        runner.evaluate(&bindings, &expression.plan).ok()
    }
}
