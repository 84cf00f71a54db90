//! Follows the hits of a search from where they are scored to where they are found.
//!
//! ```text
//!  declare variable $hits := C/article[body contains text 'x'];
//!  ft:statistics($hits/title, …)   ─►   ft:statistics(C/article/title, …)
//! ```
//!
//! Among the hits alone, the words would count as common, and all scores would be nearly zero. Variables of the same frame are
//! followed while it is compiled. Declared variables and functions are followed afterwards, because they may come later in the text.

use super::expressions::{bound_slots, count_where, each_plan_mut, each_slot, is_call_of, take, uses_focus};
use super::plan::{Clause, FunctionPlan, Global, Op, Plan, Program, SetOp, Slot, shifted};
use super::{Compiler, children_mut, clause_children_mut, dependencies};
use crate::context::FULL_TEXT_NAMESPACE;
use crate::functions::ranking::{STATISTICS, arguments_of};
use crate::limits::INLINED_CALLS_MAX;
use crate::stack::deeper;
use crate::syntax::{SELECT, SELECT_WITHOUT};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::SequenceType;
use std::collections::HashSet;
use std::sync::Arc;

/// The functions whose result consists of items of their first argument.
const SELECTING_FUNCTIONS: [&str; 5] = ["subsequence", "head", "tail", "reverse", "sort"];

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Declaration {
    Function(usize),
    Variable(usize),
}

impl Declaration {
    fn used_by(plan: &Plan) -> Option<Self> {
        match plan.op {
            Op::CallUser(index, _) => Some(Self::Function(index)),
            Op::Global(index) => Some(Self::Variable(index)),
            _ => None,
        }
    }
}

/// The declarations of a program. It is empty until all of them are compiled.
#[derive(Default)]
pub(super) struct Sources {
    functions: Vec<Arc<FunctionPlan>>,
    globals: Vec<Global>,
    span_shifts: Vec<u32>,
    /// Those that search, directly or through others.
    searching: HashSet<Declaration>,
    /// Those that compute scores, directly or through others.
    scoring: HashSet<Declaration>,
    /// Those that are being followed.
    entered: Vec<Declaration>,
}

fn is_search(plan: &Plan) -> bool {
    matches!(&plan.op, Op::CallBuiltin(builtin, ..) if builtin.entry.namespace == FULL_TEXT_NAMESPACE
        && matches!(builtin.entry.local, SELECT | SELECT_WITHOUT | "contains"))
}

fn is_among(plan: &Plan, declarations: &HashSet<Declaration>) -> bool {
    Declaration::used_by(plan).is_some_and(|used| declarations.contains(&used))
}

fn converted(plan: Plan, declared: Option<&SequenceType>) -> Plan {
    let Some(declared) = declared else { return plan };
    Plan { span: plan.span, op: Op::Convert(Box::new(plan), declared.clone()) }
}

impl Sources {
    fn of(program: &Program) -> Self {
        let (functions, globals) = (program.functions.clone(), program.globals.clone());
        let sources = Self { functions, globals, span_shifts: program.span_shifts(), ..Self::default() };
        let searching = sources.reaching(&is_search);
        let scoring = sources.reaching(&|plan| arguments_of(plan, STATISTICS).is_some());
        Self { searching, scoring, ..sources }
    }

    /// The expression of a declaration, with the number of its slots and its module.
    fn body(&self, declaration: Declaration) -> Option<(&Plan, usize, usize)> {
        match declaration {
            Declaration::Function(index) => {
                let function = self.functions.get(index).filter(|function| !function.updating)?;
                Some((function.body.as_ref()?, function.slots, function.module))
            }
            Declaration::Variable(index) => {
                let global = self.globals.get(index).filter(|global| !global.external)?;
                global.value.as_ref().map(|(value, slots)| (value, *slots, global.module))
            }
        }
    }

    /// The declarations from which such an operation is within the number of calls that are followed.
    fn reaching(&self, is_wanted: &dyn Fn(&Plan) -> bool) -> HashSet<Declaration> {
        let functions = (0..self.functions.len()).map(Declaration::Function);
        let all = functions.chain((0..self.globals.len()).map(Declaration::Variable));
        (0..INLINED_CALLS_MAX).fold(HashSet::new(), |known, _| {
            let reaches = |body: &Plan| count_where(body, &|plan| is_wanted(plan) || is_among(plan, &known)) > 0;
            all.clone().filter(|each| self.body(*each).is_some_and(|(body, ..)| reaches(body))).collect()
        })
    }
}

impl Compiler {
    /// Keeps the value of a `let` variable for the score variables of inner FLWOR expressions, if it selects hits.
    pub(super) fn remember_hits(&mut self, slot: Slot, value: &Plan) {
        if self.holds_hits(value) && !uses_focus(value) {
            self.scopes.hits().insert(slot, value.clone());
        }
    }

    pub(super) fn hits_of(&mut self, slot: Slot) -> Result<Option<Plan>> {
        let value = self.scopes.hits().get(&slot).cloned();
        value.iter().try_for_each(|value| self.charge_copy(value))?;
        Ok(value)
    }

    fn holds_hits(&mut self, value: &Plan) -> bool {
        let is_selection = match value.op {
            Op::Path(..) | Op::Filter(..) | Op::If(..) | Op::Sequence(_) | Op::Set(SetOp::Union, _) => true,
            Op::Local(_) | Op::Global(_) | Op::CallUser(..) | Op::Flwor(..) | Op::Let(..) | Op::Convert(..) => true,
            _ => SELECTING_FUNCTIONS.iter().any(|name| is_call_of(value, name)),
        };
        let (hits, searching) = (&*self.scopes.hits(), &self.hit_sources.searching);
        let finds_hits = |plan: &Plan| match &plan.op {
            Op::Local(read) => hits.contains_key(read),
            _ => is_search(plan) || is_among(plan, searching),
        };
        is_selection && count_where(value, &finds_hits) > 0
    }

    /// The population of an expression that passes on hits, if it can be evaluated apart from that expression.
    pub(super) fn population_of_hits(&mut self, plan: &Plan, clauses: &[Clause]) -> Result<Option<Plan>> {
        if !self.holds_hits(plan) {
            return Ok(None);
        }
        let found = match &plan.op {
            Op::Convert(operand, _) => deeper(|| self.population(operand, clauses))?,
            Op::CallBuiltin(_, arguments, _) => deeper(|| self.population(&arguments[0], clauses))?,
            Op::Let(slot, declared, value, body) => {
                self.remember_hits(*slot, value);
                let body = deeper(|| self.population(body, clauses))?;
                if !dependencies(&body).free.contains(slot) {
                    return Ok(Some(body));
                }
                return Ok(Some(Plan::from(Op::Let(*slot, declared.clone(), value.clone(), Box::new(body)))));
            }
            Op::Flwor(own, result) => deeper(|| self.population(result, own))?,
            _ => {
                let mut expanded = plan.clone();
                let found = self.expand(&mut expanded, |this, body| this.population(body, clauses))?;
                return Ok(found.filter(|found| dependencies(found).pure));
            }
        };
        let (inner, used) = (bound_slots(&mut plan.clone()), dependencies(&found));
        Ok((used.pure && used.free.iter().all(|slot| !inner.contains(slot))).then_some(found))
    }

    /// Replaces a call or a declared variable by its expression, and visits that. `None`: it has been left as it is.
    fn expand<T>(
        &mut self,
        plan: &mut Plan,
        visit: impl FnOnce(&mut Self, &mut Plan) -> Result<T>,
    ) -> Result<Option<T>> {
        let Sources { entered, span_shifts, .. } = &self.hit_sources;
        let used = Declaration::used_by(plan).filter(|it| entered.len() < INLINED_CALLS_MAX && !entered.contains(it));
        let Some((used, (body, slots, module))) = used.and_then(|used| Some((used, self.hit_sources.body(used)?)))
        else {
            return Ok(None);
        };
        if uses_focus(body) || count_where(body, &|plan| matches!(plan.op, Op::TailCall(_))) > 0 {
            return Ok(None);
        }
        let (mut body, shift) = (body.clone(), span_shifts[module]);
        self.charge_copy(&body)?;
        let first_slot = self.scopes.slots(slots);
        move_to_frame(&mut body, first_slot, shift);
        if let Op::CallUser(index, arguments) = &mut plan.op {
            let function = &self.hit_sources.functions[*index];
            body = converted(body, function.result.as_ref());
            for (at, (argument, declared)) in arguments.iter_mut().zip(&function.params).enumerate().rev() {
                let value = converted(take(argument), declared.as_ref());
                body = Plan::from(Op::Let(first_slot + at, None, Box::new(value), Box::new(body)));
            }
        }
        *plan = body;
        self.hit_sources.entered.push(used);
        let visited = deeper(|| visit(self, plan));
        self.hit_sources.entered.pop();
        visited.map(Some)
    }

    /// Completes the populations of all score variables of a program.
    pub(super) fn follow_hits(&mut self, program: &mut Program) -> Result<()> {
        if self.scored_operations == 0 {
            return Ok(());
        }
        self.hit_sources = Sources::of(program);
        for function in &mut program.functions {
            self.follow_in_function(function)?;
        }
        for (value, slots) in program.globals.iter_mut().filter_map(|global| global.value.as_mut()) {
            self.follow_in_frame(value, slots)?;
        }
        self.follow_in_frame(&mut program.body, &mut program.slots)
    }

    fn follow_in_function(&mut self, function: &mut Arc<FunctionPlan>) -> Result<()> {
        let FunctionPlan { body, slots, .. } = Arc::make_mut(function);
        body.as_mut().map_or(Ok(()), |body| self.follow_in_frame(body, slots))
    }

    fn follow_in_frame(&mut self, plan: &mut Plan, slots: &mut usize) -> Result<()> {
        self.scopes.resume_frame(*slots);
        let followed = self.follow(plan);
        *slots = self.scopes.pop_frame().1;
        followed
    }

    fn follow(&mut self, plan: &mut Plan) -> Result<()> {
        let mut followed = Ok(());
        let mut follow = |this: &mut Self, child: &mut Plan| {
            if followed.is_ok() {
                followed = deeper(|| this.follow(child));
            }
        };
        if arguments_of(plan, STATISTICS).is_some()
            && let Op::CallBuiltin(_, arguments, _) = &mut plan.op
        {
            let population = self.population(&arguments[0], &[])?;
            arguments[0] = self.copy_of(population)?;
            return Ok(());
        }
        let is_scoring = is_among(plan, &self.hit_sources.scoring);
        match &mut plan.op {
            Op::Closure(function, _) => return self.follow_in_function(function),
            Op::Let(slot, _, value, body) => {
                follow(self, value);
                self.remember_hits(*slot, value);
                follow(self, body);
            }
            Op::Flwor(clauses, result) => {
                for clause in clauses {
                    clause_children_mut(clause, super::Scope::Once, &mut |child, _| follow(self, child));
                    match clause {
                        Clause::Let { slot, value, .. } => self.remember_hits(*slot, value),
                        Clause::GroupBy { others, .. } => {
                            self.scopes.hits().retain(|slot, _| !others.contains(slot));
                        }
                        _ => {}
                    }
                }
                follow(self, result);
            }
            Op::CallUser(_, arguments) if is_scoring => {
                let gets_hits = arguments.iter().any(|argument| self.holds_hits(argument));
                if !gets_hits || self.expand(plan, Self::follow)?.is_none() {
                    children_mut(&mut plan.op, &mut |child, _| follow(self, child));
                }
            }
            op => children_mut(op, &mut |child, _| follow(self, child)),
        }
        followed
    }
}

/// Adjusts the slots and the spans of an expression from another frame.
pub(crate) fn move_to_frame(plan: &mut Plan, first_slot: Slot, span_shift: u32) {
    each_plan_mut(plan, &mut |plan| {
        plan.span = shifted(plan.span, span_shift);
        each_slot(&mut plan.op, &mut |slot, _| *slot += first_slot);
    });
}
