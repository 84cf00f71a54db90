//! Compiles score variables (XQuery and XPath Full Text 3.0, §2.3) into `let` clauses.
//!
//! ```text
//!  for $a score $s in C/article[@year = 2026][body contains text 'x']
//!  ─►  let $statistics := ft:statistics(C/article/body, '{0}', 'x')
//!      for $a in C/article[@year = 2026][body contains text 'x']
//!      let $s := ft:relevance($a/body, $statistics, '{0}', 'x')
//! ```
//!
//! The statistics cover the *population*: the searched expression without its predicates, over all iterations of the
//! loops in the same FLWOR expression. [`super::hits`] follows it to the expressions that hold hits elsewhere in the query. No later
//! stage has to know about score variables.

use super::expressions::{
    Mention, bound_slots, each_plan_mut, each_slot, each_slot_of_clause, is_call_of, size, uses_focus,
};
use super::plan::{Clause, Op, Plan, Predicate, SetOp, Slot, Step, StepTest};
use super::{Compiler, builtins, dependencies};
use crate::context::{FN_NAMESPACE, FULL_TEXT_NAMESPACE};
use crate::functions::ranking::{RELEVANCE, STATISTICS, TEXT_WITHOUT};
use crate::limits::SCORED_OPERATIONS_MAX;
use crate::stack::deeper;
use crate::syntax::ast::Span;
use crate::syntax::{SELECT, SELECT_WITHOUT};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::types::KindTest;
use phoenixmldb_xdm::{QName, Sequence};
use std::collections::HashMap;

/// A `contains text` expression, or a call of `ft:contains`.
pub(crate) struct SearchCall {
    pub(crate) searched: Plan,
    /// The selection and its texts, or the empty sequence and a search string.
    pub(crate) search: Vec<Plan>,
}

impl SearchCall {
    pub(crate) fn of(plan: &Plan) -> Option<Self> {
        let Op::CallBuiltin(builtin, arguments, context) = &plan.op else { return None };
        let (searched, rest) = arguments.split_first()?;
        let search = match (builtin.entry.namespace, builtin.entry.local) {
            (FULL_TEXT_NAMESPACE, SELECT) => rest.to_vec(),
            (FULL_TEXT_NAMESPACE, "contains") => [&[Plan::from(Op::Const(Sequence::Empty))][..], rest].concat(),
            (FULL_TEXT_NAMESPACE, SELECT_WITHOUT) => {
                let (parts, search) = arguments.split_at_checked(2)?;
                let texts = builtins::find(&QName::new("", FULL_TEXT_NAMESPACE, TEXT_WITHOUT), 2)?;
                let searched = Plan { op: Op::CallBuiltin(texts, parts.to_vec(), context.clone()), span: plan.span };
                return Some(Self { searched, search: search.to_vec() });
            }
            _ => return None,
        };
        Some(Self { searched: searched.clone(), search })
    }
}

/// A search in a predicate.
struct Site {
    /// The expression up to and including the predicate.
    filtered: Plan,
    /// It is evaluated with each of those items as the focus.
    call: SearchCall,
    /// The parent steps from an item of the whole expression back to the filtered item. `None`: there is no such way.
    levels: Option<usize>,
}

/// A search that contributes to a score.
struct Term {
    /// It is evaluated for the current tuple.
    call: SearchCall,
    population: Plan,
}

/// The plan for `relative` with each item of `base` as the focus.
fn under(base: Plan, relative: Plan) -> Plan {
    let span = relative.span;
    let op = match relative.op {
        Op::ContextItem => return base,
        Op::Path(start, steps) if start.as_ref().is_none_or(|start| matches!(start.op, Op::ContextItem)) => {
            Op::Path(Some(Box::new(base)), steps)
        }
        op => Op::SimpleMap(Box::new(base), Box::new(Plan { op, span })),
    };
    Plan { op, span }
}

fn conditions(predicates: &[Predicate]) -> impl Iterator<Item = &Plan> {
    predicates.iter().filter_map(|predicate| match predicate {
        Predicate::Condition(plan) | Predicate::General(plan) => Some(plan),
        _ => None,
    })
}

fn renumber(plan: &mut Plan, new_slots: &HashMap<Slot, Slot>) {
    each_plan_mut(plan, &mut |plan| {
        each_slot(&mut plan.op, &mut |slot, _| *slot = new_slots.get(&*slot).copied().unwrap_or(*slot));
    });
}

fn is_filtered_path(plan: &Plan) -> bool {
    matches!(&plan.op, Op::Path(_, steps) if matches!(steps.last(), Some(Step::Axis { predicates, .. }) if !predicates.is_empty()))
}

/// The clause that binds a variable, unless grouping has changed its value since.
fn binding(clauses: &[Clause], wanted: Slot) -> Option<&Clause> {
    let mut ungrouped = clauses.iter().rev().take_while(|clause| !matches!(clause, Clause::GroupBy { .. }));
    ungrouped.find(|clause| matches!(clause, Clause::For { slot, .. } | Clause::Let { slot, .. } if *slot == wanted))
}

/// The expression from which a variable takes its items, if that may have predicates or more items.
fn source(clauses: &[Clause], slot: Slot) -> Option<&Plan> {
    match binding(clauses, slot)? {
        Clause::For { input, .. } => Some(input),
        Clause::Let { value, .. } if matches!(value.op, Op::Path(..) | Op::Filter(..) | Op::Local(_)) => Some(value),
        Clause::Let { value, .. } => innermost_loop(value, clauses).map(|_| value),
        _ => None,
    }
}

/// The last `for` variable among the clauses that an expression reads.
fn innermost_loop(plan: &Plan, clauses: &[Clause]) -> Option<Slot> {
    dependencies(plan).free.into_iter().rfind(|slot| matches!(binding(clauses, *slot), Some(Clause::For { .. })))
}

/// Where statistics are bound: outside of every loop that they do not depend on, but after the conditions that guard
/// their variables.
fn place_of(statistics: &Plan, clauses: &mut [Clause]) -> usize {
    let free = dependencies(statistics).free;
    let mut place = 0;
    for (at, clause) in clauses.iter_mut().enumerate() {
        let mut is_needed = matches!(clause, Clause::GroupBy { .. });
        each_slot_of_clause(clause, &mut |slot, mention| {
            is_needed |= mention == Mention::Binds && free.contains(&*slot);
        });
        if is_needed || at == place && matches!(clause, Clause::Let { .. } | Clause::Where(_)) {
            place = at + 1;
        }
    }
    place
}

impl Compiler {
    /// The score of the variable that the last clause, a `for`, binds.
    pub(super) fn score_of_loop(
        &mut self,
        clauses: &mut Vec<Clause>,
        bound: &mut Vec<(QName, Slot)>,
        span: Span,
    ) -> Result<Plan> {
        let Some(Clause::For { slot, input, .. }) = clauses.last() else { unreachable!("the caller has added it") };
        let mut sites = Vec::new();
        self.sites(input, Some(0), clauses, &mut sites)?;
        if !sites.is_empty() && sites.iter().all(|site| site.levels.is_none()) {
            let message = "only child and attribute steps may follow a scored search; bind the searched items to the \
                           variable, and continue the path in a later clause";
            return Err(fail("XPST0003", message).at(span.start, span.end));
        }
        let mut terms = Vec::new();
        for Site { filtered, call, levels } in sites {
            let Some(levels) = levels else { continue };
            let parent =
                Step::Axis { axis: Axis::Parent, test: StepTest::Kind(KindTest::Node), predicates: Vec::new() };
            let mut item = Plan::from(Op::Local(*slot));
            if levels > 0 {
                item = Plan::from(Op::Path(Some(Box::new(item)), vec![parent; levels]));
            }
            let population = self.population(&under(filtered, call.searched.clone()), clauses)?;
            terms.push(Term { call: SearchCall { searched: under(item, call.searched), ..call }, population });
        }
        self.score(terms, clauses, bound, span)
    }

    /// The value of `let score $s := condition`.
    pub(super) fn score_of_condition(
        &mut self,
        condition: &Plan,
        clauses: &mut Vec<Clause>,
        bound: &mut Vec<(QName, Slot)>,
    ) -> Result<Plan> {
        let mut calls = Vec::new();
        self.searches(condition, &mut calls)?;
        let mut terms = Vec::new();
        for call in calls {
            terms.push(Term { population: self.population(&call.searched, clauses)?, call });
        }
        self.score(terms, clauses, bound, condition.span)
    }

    /// Counts a copy. Nested score variables would otherwise multiply the size of the query at each level.
    pub(super) fn charge_copy(&mut self, plan: &Plan) -> Result<()> {
        self.scored_operations = self.scored_operations.saturating_add(size(plan));
        if self.scored_operations > SCORED_OPERATIONS_MAX {
            let message = format!(
                "the expressions of the score variables have more than {SCORED_OPERATIONS_MAX} operations; bind their \
                 inputs to variables first"
            );
            return Err(fail("XPDY0130", message));
        }
        Ok(())
    }

    /// Adds the searches that can make a condition true.
    fn searches(&mut self, condition: &Plan, found: &mut Vec<SearchCall>) -> Result<()> {
        match &condition.op {
            Op::And(parts) | Op::Or(parts) => parts.iter().try_for_each(|part| deeper(|| self.searches(part, found))),
            Op::Boolean(operand) | Op::Exists(operand, true) => deeper(|| self.searches(operand, found)),
            Op::Path(..) | Op::Filter(..) => {
                let mut sites = Vec::new();
                deeper(|| self.sites(condition, None, &[], &mut sites))?;
                for Site { filtered, call, .. } in sites {
                    found.push(SearchCall { searched: under(filtered, call.searched), ..call });
                }
                Ok(())
            }
            _ => {
                found.extend(SearchCall::of(condition));
                Ok(())
            }
        }
    }

    /// Adds the searches in the predicates of a path or filter, and of the `let` variable that it starts from.
    fn sites(
        &mut self,
        plan: &Plan,
        mut levels: Option<usize>,
        clauses: &[Clause],
        found: &mut Vec<Site>,
    ) -> Result<()> {
        let outer;
        let base = match &plan.op {
            Op::Local(slot) => match binding(clauses, *slot) {
                Some(Clause::Let { value, .. }) => Some(value),
                Some(_) => None,
                // Its search counts only if the loop has none of its own.
                None => {
                    outer = if found.is_empty() && levels.is_some() { self.hits_of(*slot)? } else { None };
                    outer.as_ref()
                }
            },
            Op::Filter(base, predicates) => {
                self.add_sites(predicates, &|| plan.clone(), levels, found)?;
                Some(&**base)
            }
            Op::Path(base, steps) => {
                for (at, step) in steps.iter().enumerate().rev() {
                    let Step::Axis { axis, predicates, .. } = step else {
                        levels = None;
                        continue;
                    };
                    let filtered = || Plan { op: Op::Path(base.clone(), steps[..=at].to_vec()), span: plan.span };
                    self.add_sites(predicates, &filtered, levels, found)?;
                    levels = match axis {
                        Axis::Child | Axis::Attribute => levels.map(|levels| levels + 1),
                        Axis::SelfNode => levels,
                        _ => None,
                    };
                }
                base.as_deref()
            }
            _ => None,
        };
        base.map_or(Ok(()), |base| deeper(|| self.sites(base, levels, clauses, found)))
    }

    fn add_sites(
        &mut self,
        predicates: &[Predicate],
        filtered: &dyn Fn() -> Plan,
        levels: Option<usize>,
        found: &mut Vec<Site>,
    ) -> Result<()> {
        let mut calls = Vec::new();
        for condition in conditions(predicates) {
            self.searches(condition, &mut calls)?;
        }
        // A search that differs from item to item has no statistics.
        for call in calls.into_iter().filter(|call| !call.search.iter().any(uses_focus)) {
            let filtered = filtered();
            self.charge_copy(&filtered)?;
            found.push(Site { filtered, call, levels });
        }
        Ok(())
    }

    /// All items that an expression could yield without its predicates, in any iteration of the loops in `clauses`.
    pub(super) fn population(&mut self, plan: &Plan, clauses: &[Clause]) -> Result<Plan> {
        let op = match &plan.op {
            Op::Local(slot) => match source(clauses, *slot) {
                Some(source) => return deeper(|| self.population(source, clauses)),
                None => match self.hits_of(*slot)? {
                    Some(value) => return deeper(|| self.population(&value, clauses)),
                    None => Op::Local(*slot),
                },
            },
            Op::If(condition, then, otherwise) if innermost_loop(plan, clauses).is_none() => {
                let mut of = |member: &Plan| deeper(|| self.population(member, clauses)).map(Box::new);
                Op::If(condition.clone(), of(then)?, of(otherwise)?)
            }
            // A union, because several members may select from the same nodes.
            Op::Sequence(parts) | Op::Set(SetOp::Union, parts)
                if parts.len() > 1 && parts.iter().all(is_filtered_path) && innermost_loop(plan, clauses).is_none() =>
            {
                let parts = parts.iter().map(|part| deeper(|| self.population(part, clauses)));
                Op::Set(SetOp::Union, parts.collect::<Result<_>>()?)
            }
            Op::Filter(base, _) => return deeper(|| self.population(base, clauses)),
            Op::SimpleMap(first, each) => {
                Op::SimpleMap(Box::new(deeper(|| self.population(first, clauses))?), each.clone())
            }
            Op::Path(base, steps) => {
                let base = base.as_deref().map(|base| deeper(|| self.population(base, clauses))).transpose()?;
                let unfiltered = |step: &Step| match step {
                    Step::Axis { axis, test, .. } => {
                        Step::Axis { axis: *axis, test: test.clone(), predicates: Vec::new() }
                    }
                    other => other.clone(),
                };
                Op::Path(base.map(Box::new), steps.iter().map(unfiltered).collect())
            }
            _ if is_call_of(plan, "collection") => plan.op.clone(),
            _ if innermost_loop(plan, clauses).is_none() => {
                return Ok(self.population_of_hits(plan, clauses)?.unwrap_or_else(|| plan.clone()));
            }
            _ => return self.over_loop(plan, clauses),
        };
        Ok(Plan { op, span: plan.span })
    }

    /// The values of an expression for the whole population of the innermost loop whose variable it reads.
    fn over_loop(&mut self, plan: &Plan, clauses: &[Clause]) -> Result<Plan> {
        let mut result = plan.clone();
        let Some(variable) = innermost_loop(plan, clauses) else { return Ok(result) };
        let input = deeper(|| self.population(&Plan::from(Op::Local(variable)), clauses))?;
        let slot = self.scopes.slot();
        renumber(&mut result, &HashMap::from([(variable, slot)]));
        let each = Clause::For { slot, declared_type: None, allowing_empty: false, position: None, input };
        Ok(Plan { op: Op::Flwor(vec![each], Box::new(result)), span: plan.span })
    }

    /// A copy with slots of its own. The planner requires that no slot is bound in two places.
    pub(super) fn copy_of(&mut self, mut plan: Plan) -> Result<Plan> {
        self.charge_copy(&plan)?;
        let new_slots: HashMap<Slot, Slot> =
            bound_slots(&mut plan).into_iter().map(|old| (old, self.scopes.slot())).collect();
        renumber(&mut plan, &new_slots);
        Ok(plan)
    }

    fn call_with_copies(&mut self, local: &str, arguments: Vec<Plan>, span: Span) -> Result<Plan> {
        let arguments: Vec<Plan> = arguments.into_iter().map(|each| self.copy_of(each)).collect::<Result<_>>()?;
        let builtin = builtins::find(&QName::new("", FULL_TEXT_NAMESPACE, local), arguments.len());
        Ok(Plan { op: Op::CallBuiltin(builtin.expect("the ranking functions exist"), arguments, self.context()), span })
    }

    /// Adds a clause for the statistics of each search, and returns the average of their scores.
    fn score(
        &mut self,
        terms: Vec<Term>,
        clauses: &mut Vec<Clause>,
        bound: &mut Vec<(QName, Slot)>,
        span: Span,
    ) -> Result<Plan> {
        let mut scores = Vec::new();
        for Term { call, population } in terms {
            let arguments = [population].into_iter().chain(call.search.iter().cloned()).collect();
            let value = self.call_with_copies(STATISTICS, arguments, span)?;
            let slot = self.scopes.slot();
            let place = place_of(&value, clauses);
            // Before the first loop the value is the same for all tuples, so sorting and grouping need not keep it.
            if clauses[..place].iter().any(|clause| !matches!(clause, Clause::Let { .. } | Clause::Where(_))) {
                bound.push((QName::default(), slot));
                for clause in &mut clauses[place..] {
                    if let Clause::OrderBy { bound: sorted, .. } = clause {
                        sorted.push(slot);
                    }
                }
            }
            clauses.insert(place, Clause::Let { slot, declared_type: None, value });
            let arguments = [call.searched, Plan::from(Op::Local(slot))].into_iter().chain(call.search).collect();
            scores.push(self.call_with_copies(RELEVANCE, arguments, span)?);
        }
        match scores.len() {
            0 => {
                let message = "this expression has no full-text search to score; write \"for $x score $s in \
                               $items[. contains text 'word']\" or \"let score $s := $x contains text 'word'\"";
                Err(fail("XPST0003", message).at(span.start, span.end))
            }
            1 => Ok(scores.remove(0)),
            _ => {
                let average = builtins::find(&QName::new("", FN_NAMESPACE, "avg"), 1).expect("fn:avg exists");
                Ok(Plan { op: Op::CallBuiltin(average, vec![Plan::from(Op::Sequence(scores))], self.context()), span })
            }
        }
    }
}
