//! Inlines the functions and global variables that hide a collection or a condition from the other passes.
//!
//! Soundness: a call equals its body with the converted arguments bound to variables, provided that the body does not
//! use the focus, which it would not have had. A global variable that holds a path through a collection equals that
//! path, because collections are stable.

use super::expressions::{
    count_where, each_plan_mut, each_slot, flwor, for_clause, is_call_of, is_empty, is_pinned, local, size, take,
    uses_focus,
};
use super::state::Planner;
use crate::compile::children_mut;
use crate::compile::plan::{Calling, Clause, Op, Plan, SetOp, Slot, Step, shifted};
use crate::limits::{INLINED_CALLS_MAX, INLINED_OPERATIONS_MAX, INLINED_SMALL_OPERATIONS_MAX};
use crate::stack::deeper;
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::types::{ItemType, KindTest, Occurrence, SequenceType};

/// The types to which converting a node is the same as casting it.
const CAST_TARGETS: [AtomicType; 7] = [
    AtomicType::String,
    AtomicType::Boolean,
    AtomicType::Integer,
    AtomicType::Decimal,
    AtomicType::Double,
    AtomicType::Date,
    AtomicType::DateTime,
];

/// Whether an operation builds a value that a call could extend in place.
fn accumulates(plan: &Plan) -> bool {
    match &plan.op {
        Op::CallBuiltin(builtin, ..) => builtin.calling == Calling::FirstLast,
        op => matches!(op, Op::Construct(..)),
    }
}

impl Planner {
    /// `calls` has the functions whose bodies surround the plan.
    pub(super) fn inline(&mut self, plan: &mut Plan, calls: &mut Vec<usize>) {
        children_mut(&mut plan.op, &mut |child, _| deeper(|| self.inline(child, calls)));
        match &mut plan.op {
            Op::CallUser(index, arguments) if calls.len() < INLINED_CALLS_MAX && !calls.contains(index) => {
                let index = *index;
                if let Some(body) = self.inlined_call(index, arguments, calls) {
                    *plan = body;
                }
            }
            Op::Global(index) => {
                let index = *index;
                if let Some(value) = self.inlined_variable(index, calls) {
                    *plan = value;
                }
            }
            Op::CallBuiltin(..) => {
                if let Some(inlined) = self.inlined_loop(plan, calls) {
                    *plan = inlined;
                }
            }
            _ => {}
        }
    }

    /// The FLWOR expression for `filter` or `for-each` over a collection with an inline function.
    fn inlined_loop(&mut self, plan: &mut Plan, calls: &mut Vec<usize>) -> Option<Plan> {
        let is_filter = is_call_of(plan, "filter");
        (is_filter || is_call_of(plan, "for-each")).then_some(())?;
        let Op::CallBuiltin(_, arguments, _) = &mut plan.op else { return None };
        let [input, Plan { op: Op::Closure(function, captures), .. }] = &mut arguments[..] else { return None };
        let ([declared], Some(body), false) = (&function.params[..], &function.body, function.updating) else {
            return None;
        };
        if !self.declarations.traits(input).mentions_collections || size(body) > INLINED_OPERATIONS_MAX {
            return None;
        }
        let (mut body, parameter) = self.moved_here(body, function.slots, function.module)?;
        let captured =
            |slot: Slot| captures.iter().find(|(_, inner)| parameter + inner == slot).map(|(outer, _)| *outer);
        each_plan_mut(&mut body, &mut |plan| {
            each_slot(&mut plan.op, &mut |slot, _| *slot = captured(*slot).unwrap_or(*slot))
        });
        let item = self.new_slot();
        self.record_type(item, SequenceType::new(self.type_of(input).item, Occurrence::One));
        let argument = self.converted(local(item), declared.as_ref());
        self.record_type(parameter, self.type_of(&argument));
        self.infer_types(&body);
        self.inline(&mut body, calls);
        let body = self.converted(body, function.result.as_ref());
        let mut clauses = vec![for_clause(item, take(input))];
        let bound = |body: Plan| Plan::from(Op::Let(parameter, None, Box::new(argument), Box::new(body)));
        if !is_filter {
            return Some(flwor(clauses, bound(body)));
        }
        let boolean = SequenceType::new(ItemType::Atomic(AtomicType::Boolean), Occurrence::One);
        clauses.push(Clause::Where(bound(self.converted(body, Some(&boolean)))));
        Some(flwor(clauses, local(item)))
    }

    /// A copy of a plan from another frame, and the slot of this frame that its first slot has become.
    fn moved_here(&mut self, plan: &Plan, slots: usize, module: usize) -> Option<(Plan, Slot)> {
        if uses_focus(plan) || !self.afford(size(plan)) {
            return None;
        }
        let first_slot = self.frame.slots;
        self.frame.slots += slots;
        let shift = self.declarations.span_shifts[module];
        let mut moved = plan.clone();
        each_plan_mut(&mut moved, &mut |plan| {
            plan.span = shifted(plan.span, shift);
            each_slot(&mut plan.op, &mut |slot, _| *slot += first_slot);
        });
        Some((moved, first_slot))
    }

    fn inlined_call(&mut self, index: usize, arguments: &mut [Plan], calls: &mut Vec<usize>) -> Option<Plan> {
        let function = self.declarations.functions[index].clone();
        let body = function.body.as_ref()?;
        let has_collection = |plan: &Plan| self.declarations.traits(plan).mentions_collections;
        let operations = size(body);
        let is_wanted = match has_collection(body) || arguments.iter().any(has_collection) {
            true => operations <= INLINED_OPERATIONS_MAX,
            false => operations <= INLINED_SMALL_OPERATIONS_MAX && count_where(body, &accumulates) == 0,
        };
        let recurses = |plan: &Plan| {
            matches!(plan.op, Op::TailCall(_)) || matches!(plan.op, Op::CallUser(called, _) if called == index)
        };
        if !is_wanted || count_where(body, &recurses) > 0 {
            return None;
        }
        let (mut body, first_slot) = self.moved_here(body, function.slots, function.module)?;
        let mut bindings = Vec::new();
        for ((slot, argument), declared) in (first_slot..).zip(arguments).zip(&function.params) {
            let argument = self.converted(take(argument), declared.as_ref());
            self.record_type(slot, self.type_of(&argument));
            let is_trivial = matches!(argument.op, Op::Local(_) | Op::Const(_)) && !is_pinned(&body, slot);
            if !(is_trivial && self.substitute(&mut body, slot, &argument)) {
                bindings.push((slot, argument));
            }
        }
        self.infer_types(&body);
        calls.push(index);
        self.inline(&mut body, calls);
        calls.pop();
        let bind =
            |body: Plan, (slot, value): (Slot, Plan)| Plan::from(Op::Let(slot, None, Box::new(value), Box::new(body)));
        let body = self.converted(body, function.result.as_ref());
        Some(bindings.into_iter().rev().fold(body, bind))
    }

    fn inlined_variable(&mut self, index: usize, calls: &mut Vec<usize>) -> Option<Plan> {
        // Variables share the list of calls, behind the functions, because they can refer to each other in a circle.
        let marker = self.declarations.functions.len() + index;
        let global = &self.declarations.globals[index];
        let (value, slots) = global.value.as_ref().filter(|_| !global.external)?;
        let is_path =
            |plan: &Plan| matches!(plan.op, Op::Global(_) | Op::CallUser(..)) || self.declarations.is_collection(plan);
        let may_be_path = is_unfiltered(value, &is_path) && self.declarations.traits(value).mentions_collections;
        if !may_be_path || calls.len() >= INLINED_CALLS_MAX || calls.contains(&marker) {
            return None;
        }
        let (value, slots, module, declared) = (value.clone(), *slots, global.module, global.declared_type.clone());
        let (mut value, _) = self.moved_here(&value, slots, module)?;
        calls.push(marker);
        self.inline(&mut value, calls);
        calls.pop();
        let fits = declared.is_none_or(|declared| self.type_of(&value).is_subtype_of(&declared));
        (fits && self.is_whole_collection(&value)).then_some(value)
    }

    /// Whether an expression is a path through one or more collections without any predicate. Evaluating it in
    /// several places lets each place add its own conditions.
    pub(super) fn is_whole_collection(&self, plan: &Plan) -> bool {
        is_unfiltered(plan, &|head| match &head.op {
            Op::CallBuiltin(_, arguments, _) if !arguments.iter().all(is_named) => false,
            _ => self.declarations.is_collection(head),
        })
    }

    /// Applies the function conversion rules, unless the static type shows that they change nothing.
    fn converted(&self, plan: Plan, declared: Option<&SequenceType>) -> Plan {
        let known = self.type_of(&plan);
        let Some(declared) =
            declared.filter(|declared| declared.item.signature().is_some() || !known.is_subtype_of(declared))
        else {
            return plan;
        };
        let is_untyped =
            matches!(known.item, ItemType::Kind(KindTest::Element(..) | KindTest::Attribute(..) | KindTest::Text));
        let span = plan.span;
        let op = match declared.item {
            ItemType::Atomic(target)
                if is_untyped && CAST_TARGETS.contains(&target) && !declared.occurrence.accepts_many() =>
            {
                let is_optional = declared.occurrence == Occurrence::Optional;
                Op::Cast(Box::new(plan), target, is_optional, self.declarations.context.clone())
            }
            _ => Op::Convert(Box::new(plan), declared.clone()),
        };
        Plan { op, span }
    }
}

/// Whether an expression that names collections costs next to nothing.
fn is_named(names: &Plan) -> bool {
    let is_simple = |plan: &Plan| {
        matches!(
            plan.op,
            Op::Const(_) | Op::Global(_) | Op::Local(_) | Op::ContextItem | Op::Concat(_) | Op::Sequence(_)
        )
    };
    count_where(names, &is_simple) == size(names)
}

/// Whether an expression follows axis steps without predicates from one or more things that `is_head` accepts.
fn is_unfiltered(mut plan: &Plan, is_head: &dyn Fn(&Plan) -> bool) -> bool {
    let is_plain = |step: &Step| matches!(step, Step::Axis { predicates, .. } if predicates.is_empty());
    loop {
        plan = match &plan.op {
            Op::Path(Some(base), steps) if steps.iter().all(is_plain) => base,
            Op::Convert(operand, declared) if declared.occurrence == Occurrence::Any => operand,
            Op::SimpleMap(names, each) if is_named(names) => each,
            Op::Flwor(clauses, result) if matches!(&clauses[..], [Clause::For { input, .. }] if is_named(input)) => {
                result
            }
            Op::Sequence(parts) | Op::Set(SetOp::Union, parts) => {
                return parts.iter().all(|part| is_empty(part) || deeper(|| is_unfiltered(part, is_head)));
            }
            _ => return is_head(plan),
        };
    }
}
