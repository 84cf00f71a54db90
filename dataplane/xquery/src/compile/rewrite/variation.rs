//! Finds out, in one walk, with which loops and arguments each expression of a frame changes, and what it costs.
//!
//! ```text
//!  for $r in … group by $site      loop 1
//!  for $x in $r/value              loop 2
//!  return $x div sum($r/value)     the division changes with loops 1 and 2, the sum only with loop 1
//! ```
//!
//! The findings only guide `loop_invariants.rs`. A cached value is checked against its actual inputs before it is used.

use super::dependencies::{bound_by, dependencies, own_dependencies};
use super::visit::{Scope, children, clause_children};
use crate::compile::plan::{Clause, FocusUse, Key, Op, Plan, Predicate, Slot, Step};
use crate::context::{ARRAY_NAMESPACE, FN_NAMESPACE, MAP_NAMESPACE};
use crate::limits::HASHED_ITEMS_MIN;
use crate::stack::deeper;
use hashbrown::HashMap;
use phoenixmldb_xdm::axes::Axis;
use std::collections::BTreeSet;

/// What a plan is the body of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Frame {
    /// A query or a variable of its prolog.
    Query,
    /// `index` is that of a declared function.
    Function { parameters: usize, index: Option<usize> },
    /// An expression of a stylesheet. It is evaluated many times, each time with another focus and other local variables.
    Template,
}

/// Deeper loops count as the one of this depth, because each has a bit in [`Inputs::loops`].
const DEPTH_MAX: u32 = u64::BITS - 1;

/// The bit of [`Inputs::others`] for the root of the context item's tree. Those below it stand for slots, and the one above
/// it for nothing, so that no expression has all of them.
const ROOT_BIT: usize = 62;

/// The bit of [`Inputs::others`] for a parameter or a captured variable.
pub(super) const fn slot_bit(slot: Slot) -> u64 {
    1 << (slot % ROOT_BIT)
}

/// What the value of an expression changes with.
#[derive(Clone, Copy, Default)]
pub(super) struct Inputs {
    /// One bit for the depth of each loop.
    loops: u64,
    /// Parameters, captured variables and the current document, which may be the same each time.
    pub(super) others: u64,
}

impl Inputs {
    const fn of_loop(depth: u32) -> Self {
        Self { loops: 1 << depth, others: 0 }
    }

    /// The depth of the innermost of the loops; 0 without any.
    pub(super) const fn depth(self) -> u32 {
        (self.loops | 1).ilog2()
    }

    const fn add(&mut self, other: Self) {
        self.loops |= other.loops;
        self.others |= other.others;
    }
}

/// Where an expression stands.
#[derive(Clone, Copy, Default)]
pub(super) struct Place {
    /// The number of loops around it. Each `for` clause is a loop of its own.
    pub(super) depth: u32,
    /// The depth of the expression that the innermost loop belongs to.
    pub(super) outer_depth: u32,
    /// The depths of the first and the last loop whose tuples the nearest `order by` before it has sorted.
    pub(super) sorted: (u32, u32),
    /// The depth of the loop that sets the focus.
    focus_depth: u32,
}

impl Place {
    fn inside(self, outer_depth: u32) -> Self {
        Self { depth: DEPTH_MAX.min(self.depth + 1), outer_depth, ..self }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cost {
    /// No more than that of checking a cached value.
    #[default]
    Constant,
    /// Usually small, but it grows with the length of a variable.
    Light,
    Heavy,
}

/// What is known about an expression, including its operands.
#[derive(Clone, Copy, Default)]
pub(super) struct Facts {
    pub(super) place: Place,
    pub(super) inputs: Inputs,
    pub(super) cost: Cost,
    /// Without the operands.
    pub(super) own_cost: Cost,
    pub(super) is_impure: bool,
    pub(super) is_fixed: bool,
    /// It reads a variable with an impure value, which may be a new one each time.
    pub(super) reads_impure: bool,
    pub(super) constructs: bool,
    pub(super) reads_shards: bool,
    pub(super) is_recursive: bool,
}

impl Facts {
    fn add(&mut self, operand: &Self) {
        self.inputs.add(operand.inputs);
        self.cost = self.cost.max(operand.cost);
        self.is_impure |= operand.is_impure;
        self.is_fixed |= operand.is_fixed;
        self.reads_impure |= operand.reads_impure;
        self.constructs |= operand.constructs;
        self.reads_shards |= operand.reads_shards;
        self.is_recursive |= operand.is_recursive;
    }
}

#[derive(Clone, Copy, Default)]
struct Variable {
    inputs: Inputs,
    is_impure: bool,
    /// It has at most one item.
    is_single: bool,
}

impl Variable {
    const fn of_value(value: &Facts) -> Self {
        Self { inputs: value.inputs, is_impure: value.is_impure || value.reads_impure, is_single: false }
    }

    const fn of_loop(depth: u32, is_single: bool) -> Self {
        Self { inputs: Inputs::of_loop(depth), is_impure: false, is_single }
    }
}

struct Survey {
    frame: Frame,
    variables: HashMap<Slot, Variable>,
    facts: Vec<Facts>,
}

/// The facts of all expressions of a frame, each before those of its operands, in the order of [`children`].
pub(super) fn survey(body: &Plan, frame: Frame) -> Vec<Facts> {
    let given = |slot: Slot| match frame {
        Frame::Query => Variable::default(),
        Frame::Function { .. } => {
            Variable { inputs: Inputs { loops: 0, others: slot_bit(slot) }, ..Variable::default() }
        }
        Frame::Template => Variable::of_loop(1, false),
    };
    let variables = dependencies(body).free.into_iter().map(|slot| (slot, given(slot))).collect();
    let depth = u32::from(frame == Frame::Template);
    let mut survey = Survey { frame, variables, facts: Vec::new() };
    survey.expression(body, Place { depth, focus_depth: depth, ..Place::default() });
    survey.facts
}

impl Survey {
    fn bind(&mut self, slots: &BTreeSet<Slot>, variable: Variable) {
        self.variables.extend(slots.iter().map(|slot| (*slot, variable)));
    }

    fn expression(&mut self, plan: &Plan, place: Place) -> Facts {
        let at = self.facts.len();
        self.facts.push(Facts::default());
        let (own, bound) = own_dependencies(plan);
        let own_cost = self.own_cost(&plan.op);
        let mut facts = Facts {
            place,
            cost: own_cost,
            own_cost,
            is_impure: !own.pure,
            // An evaluation that has failed is never remembered.
            is_fixed: own.fixed && !matches!(&plan.op, Op::CallBuiltin(builtin, ..) if builtin.entry.local == "error"),
            constructs: matches!(plan.op, Op::Construct(..)),
            reads_shards: matches!(plan.op, Op::Scan(_) | Op::Prefetch(_) | Op::Choose(_) | Op::Deliver(_)),
            is_recursive: matches!((&plan.op, self.frame), (Op::CallUser(called, _), Frame::Function { index, .. })
                if index == Some(*called)),
            ..Facts::default()
        };
        for variable in own.free.iter().filter_map(|slot| self.variables.get(slot)) {
            facts.inputs.add(variable.inputs);
            facts.reads_impure |= variable.is_impure;
        }
        match own.focus {
            FocusUse::No => {}
            FocusUse::Root => facts.inputs.others |= 1 << ROOT_BIT,
            FocusUse::Item => facts.inputs.add(Inputs::of_loop(place.focus_depth)),
        }
        deeper(|| match &plan.op {
            // It has been rewritten before.
            Op::Memo(..) => facts.is_fixed = true,
            Op::Flwor(clauses, result) | Op::Quantified(_, clauses, result) => {
                self.clauses(clauses, result, &mut facts)
            }
            op => self.operands(op, &bound, &mut facts),
        });
        if matches!(plan.op, Op::Count(_) | Op::Exists(..)) && facts.cost > Cost::Constant {
            (facts.cost, facts.own_cost) = (Cost::Heavy, Cost::Heavy);
        }
        self.facts[at] = facts;
        facts
    }

    fn operands(&mut self, op: &Op, bound: &BTreeSet<Slot>, facts: &mut Facts) {
        let place = facts.place;
        let inner = place.inside(place.depth);
        // The planner's operators bind documents one after the other. All others bind what their first operand gives.
        let binds_documents = match op {
            Op::Choose(choice) => !matches!(choice.test, crate::compile::operators::Test::Succeeds(..)),
            _ => facts.reads_shards,
        };
        if binds_documents {
            self.bind(bound, Variable::of_loop(inner.depth, false));
        }
        let (mut is_bound, mut is_loop) = (binds_documents, binds_documents);
        children(op, &mut |child, scope| {
            let mut operand = match scope {
                Scope::Once | Scope::Caught => self.expression(child, place),
                Scope::Repeated => self.expression(child, inner),
                Scope::Focus => self.expression(child, Place { focus_depth: inner.depth, ..inner }),
            };
            if scope == Scope::Focus {
                operand.inputs.others &= !(1 << ROOT_BIT);
                is_loop = true;
            }
            if !std::mem::replace(&mut is_bound, true) {
                self.bind(bound, Variable::of_value(&operand));
            }
            facts.add(&operand);
        });
        if is_loop {
            leave_loops(facts);
        }
    }

    fn clauses(&mut self, clauses: &[Clause], result: &Plan, facts: &mut Facts) {
        let outer = facts.place;
        let mut place = outer;
        for clause in clauses {
            let next = match clause {
                Clause::For { .. } | Clause::Join(_) | Clause::Window(_) => place.inside(outer.depth),
                Clause::GroupBy { .. } => outer.inside(outer.depth),
                Clause::OrderBy { .. } => Place { sorted: (outer.depth + 1, place.depth), ..place },
                Clause::Let { .. } | Clause::Where(_) | Clause::Count(_) => place,
            };
            let mut slots = BTreeSet::new();
            bound_by(std::slice::from_ref(clause), &mut slots);
            let is_single = !matches!(clause, Clause::Window(_));
            self.bind(&slots, Variable::of_loop(place.depth.max(next.depth), is_single));
            let mut value = Facts::default();
            clause_children(clause, Scope::Once, &mut |child, scope| {
                value = self.expression(child, if scope == Scope::Once { place } else { next });
                facts.add(&value);
            });
            if let Clause::Let { .. } = clause {
                self.bind(&slots, Variable::of_value(&value));
            } else if let Clause::GroupBy { others, .. } = clause {
                slots.extend(others);
                self.bind(&slots, Variable::of_loop(next.depth, false));
            }
            place = next;
        }
        facts.add(&self.expression(result, place));
        leave_loops(facts);
    }

    fn may_be_long(&self, plan: &Plan) -> bool {
        match &plan.op {
            Op::Local(slot) => !self.variables.get(slot).is_some_and(|variable| variable.is_single),
            op => matches!(op, Op::Global(_)),
        }
    }

    fn own_cost(&self, op: &Op) -> Cost {
        let cost_if = |holds: bool, cost: Cost| if holds { cost } else { Cost::Constant };
        match op {
            Op::Path(base, steps) => {
                let is_plain = |step: &Step| match step {
                    Step::Route(_, predicates) | Step::Axis { predicates, .. } => predicates.is_empty(),
                    Step::Each(_) => false,
                };
                let is_attribute = match &steps[..] {
                    [Step::Route(route, _)] => matches!(route.steps[..], [(Axis::Attribute, _)]),
                    steps => matches!(steps, [Step::Axis { axis: Axis::Attribute, .. }]),
                };
                match base.as_deref() {
                    _ if !steps.iter().all(is_plain) => Cost::Heavy,
                    Some(base) if !matches!(base.op, Op::Root | Op::Local(_) | Op::ContextItem) => Cost::Heavy,
                    base => cost_if(!is_attribute || base.is_some_and(|base| self.may_be_long(base)), Cost::Light),
                }
            }
            Op::Filter(_, predicates) => {
                let is_direct = |predicate: &Predicate| matches!(predicate, Predicate::Position(_) | Predicate::Last);
                cost_if(!predicates.iter().all(is_direct), Cost::Heavy)
            }
            Op::Flwor(..) | Op::Quantified(..) | Op::SimpleMap(..) | Op::Set(..) | Op::Scan(_) => Cost::Heavy,
            Op::CallUser(..) | Op::Lookup(_, Key::Wildcard) => Cost::Heavy,
            Op::CallBuiltin(builtin, args, _) => {
                let has_input = args.iter().any(|arg| !matches!(arg.op, Op::Const(_)));
                cost_if(has_input && !takes_constant_time(builtin.entry.namespace, builtin.entry.local), Cost::Heavy)
            }
            Op::CallDynamic(..) | Op::Map(_) | Op::SquareArray(_) | Op::CurlyArray(_) => Cost::Light,
            Op::Sequence(parts) if parts.len() >= HASHED_ITEMS_MIN => Cost::Light,
            Op::Sequence(_) | Op::GeneralCompare(..) | Op::TextTest(..) | Op::Join(_) | Op::Lookup(..) => {
                cost_if(self.has_long_operand(op), Cost::Light)
            }
            Op::InstanceOf(..) | Op::TreatAs(..) | Op::Convert(..) => cost_if(self.has_long_operand(op), Cost::Light),
            // The time of the others does not depend on the size of a variable.
            _ => Cost::Constant,
        }
    }

    fn has_long_operand(&self, op: &Op) -> bool {
        let mut found = false;
        children(op, &mut |child, _| found |= self.may_be_long(child));
        found
    }
}

/// An expression does not change with its own loops.
const fn leave_loops(facts: &mut Facts) {
    facts.inputs.loops &= u64::MAX >> (DEPTH_MAX - facts.place.depth);
}

fn takes_constant_time(namespace: &str, local: &str) -> bool {
    match namespace {
        FN_NAMESPACE => matches!(
            local,
            "abs"
                | "ceiling"
                | "count"
                | "empty"
                | "exactly-one"
                | "exists"
                | "floor"
                | "head"
                | "local-name"
                | "name"
                | "node-name"
                | "one-or-more"
                | "root"
                | "round"
                | "tail"
                | "zero-or-one"
        ),
        MAP_NAMESPACE => matches!(local, "contains" | "entry" | "get" | "size"),
        ARRAY_NAMESPACE => matches!(local, "get" | "head" | "size"),
        _ => false,
    }
}
