//! Small questions about plans, and small changes to them.

use super::operators::{Access, Scan, Test};
use super::plan::{Clause, FunctionRef, Key, Op, Plan, Predicate, Program, Slot, Step, Update};
use super::{Scope, builtins, children, children_mut};
use crate::context::{FN_NAMESPACE, StaticContext};
use crate::functions::signature::FunctionEntry;
use crate::stack::deeper;
use phoenixmldb_xdm::{Atomic, QName, Sequence};
use std::sync::Arc;

pub(crate) fn take(plan: &mut Plan) -> Plan {
    std::mem::replace(plan, Plan::from(Op::Const(Sequence::Empty)))
}

pub(crate) fn local(slot: Slot) -> Plan {
    Plan::from(Op::Local(slot))
}

pub(crate) fn integer(value: i64) -> Plan {
    Plan::from(Op::Const(Atomic::integer(value).into()))
}

pub(crate) fn empty() -> Plan {
    Plan::from(Op::Const(Sequence::Empty))
}

pub(crate) const fn is_empty(plan: &Plan) -> bool {
    matches!(plan.op, Op::Const(Sequence::Empty | Sequence::Null))
}

pub(crate) const fn for_clause(slot: Slot, input: Plan) -> Clause {
    Clause::For { slot, declared_type: None, allowing_empty: false, position: None, input }
}

pub(crate) fn flwor(clauses: Vec<Clause>, result: Plan) -> Plan {
    if clauses.is_empty() { result } else { Plan::from(Op::Flwor(clauses, Box::new(result))) }
}

pub(crate) fn simple_map(input: Plan, each: Plan) -> Plan {
    Plan::from(Op::SimpleMap(Box::new(input), Box::new(each)))
}

/// A member of each of some arrays; `index` counts from 0.
pub(crate) fn member(arrays: Plan, index: usize) -> Plan {
    let position = Plan::from(Op::Const(Atomic::count(index + 1).into()));
    Plan::from(Op::Lookup(Box::new(arrays), Key::Values(Box::new(position))))
}

/// A call of a function in the namespace `fn`.
pub(crate) fn call(name: &str, arguments: Vec<Plan>, context: &Arc<StaticContext>) -> Plan {
    let builtin = builtins::find(&QName::new("", FN_NAMESPACE, name), arguments.len());
    Plan::from(Op::CallBuiltin(builtin.expect("the planner calls standard functions"), arguments, context.clone()))
}

pub(crate) fn is_call_of(plan: &Plan, name: &str) -> bool {
    matches!(&plan.op, Op::CallBuiltin(builtin, ..) if builtin.entry.local == name && builtin.entry.namespace == FN_NAMESPACE)
}

/// The argument of a call, if it has just one and that is a literal.
pub(crate) fn literal_argument(plan: &Plan) -> Option<String> {
    let Op::CallBuiltin(_, arguments, _) = &plan.op else { return None };
    let [Plan { op: Op::Const(value), .. }] = &arguments[..] else { return None };
    Some(value.atomize().ok()?.first()?.as_text()?.to_string())
}

/// Visits a plan and everything in it, including the bodies of inline functions.
pub(crate) fn each_plan(plan: &Plan, visit: &mut dyn FnMut(&Plan)) {
    visit(plan);
    if let Op::Closure(function, _) = &plan.op {
        function.body.iter().for_each(|body| deeper(|| each_plan(body, visit)));
    }
    children(&plan.op, &mut |child, _| deeper(|| each_plan(child, visit)));
}

/// Visits the calls of built-in functions in all parts of a program, each with its first argument, and the references to them.
pub(crate) fn each_builtin(program: &Program, visit: &mut dyn FnMut(&FunctionEntry, Option<&Plan>)) {
    let functions = program.functions.iter().filter_map(|function| function.body.as_ref());
    let globals = program.globals.iter().filter_map(|global| global.value.as_ref());
    let values = globals.chain(program.context_item.iter().filter_map(|item| item.value.as_ref()));
    for body in functions.chain(values.map(|(value, _)| value)).chain([&program.body]) {
        each_plan(body, &mut |plan| match &plan.op {
            Op::CallBuiltin(builtin, arguments, _) => visit(builtin.entry, arguments.first()),
            Op::FunctionRef(FunctionRef::Builtin(builtin, ..)) => visit(builtin.entry, None),
            _ => {}
        });
    }
}

/// Visits a plan and everything in it that is in the same frame, operands first.
pub(crate) fn each_plan_mut(plan: &mut Plan, visit: &mut dyn FnMut(&mut Plan)) {
    children_mut(&mut plan.op, &mut |child, _| deeper(|| each_plan_mut(child, visit)));
    visit(plan);
}

pub(crate) fn count_where(plan: &Plan, holds: &dyn Fn(&Plan) -> bool) -> usize {
    let mut count = 0;
    each_plan(plan, &mut |plan| count += usize::from(holds(plan)));
    count
}

pub(crate) fn size(plan: &Plan) -> usize {
    count_where(plan, &|_| true)
}

/// The first scan in a plan, in the order of evaluation.
pub(crate) fn first_scan(plan: &Plan) -> Option<Scan> {
    let mut found = None;
    each_plan(plan, &mut |plan| {
        if let (Op::Scan(scan), None) = (&plan.op, &found) {
            found = Some(Scan::clone(scan));
        }
    });
    found
}

/// Whether an operation itself reads the focus, whatever its operands do.
pub(crate) fn reads_focus(op: &Op) -> bool {
    match op {
        Op::ContextItem | Op::Position | Op::Last | Op::Root | Op::Path(None, _) => true,
        Op::CallBuiltin(builtin, arguments, _) => builtin.reads_focus(arguments.len()),
        Op::FunctionRef(FunctionRef::Builtin(builtin, arity, _)) => builtin.reads_focus(*arity),
        _ => false,
    }
}

fn any_under_own_focus(plan: &Plan, holds: &dyn Fn(&Op) -> bool) -> bool {
    let mut found = holds(&plan.op);
    children(&plan.op, &mut |child, scope| {
        found = found || scope != Scope::Focus && deeper(|| any_under_own_focus(child, holds));
    });
    found
}

pub(crate) fn uses_focus(plan: &Plan) -> bool {
    any_under_own_focus(plan, &reads_focus)
}

/// Whether an expression may depend on the position or the size of its focus.
pub(crate) fn uses_position(plan: &Plan) -> bool {
    any_under_own_focus(plan, &|op| match op {
        Op::CallBuiltin(builtin, ..) | Op::FunctionRef(FunctionRef::Builtin(builtin, ..)) => {
            matches!(builtin.entry.local, "position" | "last" | "function-lookup")
        }
        op => matches!(op, Op::Position | Op::Last),
    })
}

/// Whether a call takes the context item in place of a last argument that selects the document.
pub(crate) fn omits_node_argument(op: &Op) -> bool {
    matches!(op, Op::CallBuiltin(builtin, arguments, _) if builtin.entry.namespace == FN_NAMESPACE
        && matches!((builtin.entry.local, arguments.len()), ("root", 0) | ("id" | "element-with-id", 1)))
}

/// The two arguments of a call that finds elements by their IDs: the IDs, and a node of the document.
pub(crate) fn id_arguments(plan: &Plan) -> Option<[&Plan; 2]> {
    let Op::CallBuiltin(_, arguments, _) = &plan.op else { return None };
    let [ids, node] = &arguments[..] else { return None };
    (is_call_of(plan, "id") || is_call_of(plan, "element-with-id")).then_some([ids, node])
}

/// The whitespace-separated tokens of each of some values.
pub(crate) fn tokens_of(values: Plan, context: &Arc<StaticContext>) -> Plan {
    simple_map(call("data", vec![values], context), call("tokenize", vec![Plan::from(Op::ContextItem)], context))
}

/// Makes an expression read its context item from a slot. It must not use the position.
pub(crate) fn bind_focus(plan: &mut Plan, slot: Slot) {
    children_mut(&mut plan.op, &mut |child, scope| {
        if scope != Scope::Focus {
            deeper(|| bind_focus(child, slot));
        }
    });
    let omits_node = omits_node_argument(&plan.op);
    match &mut plan.op {
        Op::ContextItem => plan.op = Op::Local(slot),
        Op::CallBuiltin(_, arguments, _) if omits_node => arguments.push(local(slot)),
        Op::Path(base @ None, _) => *base = Some(Box::new(local(slot))),
        op if reads_focus(op) => *plan = simple_map(local(slot), take(plan)),
        _ => {}
    }
}

pub(crate) fn are_conditions(predicates: &[Predicate]) -> bool {
    predicates.iter().all(|predicate| matches!(predicate, Predicate::Condition(_)))
}

/// Appends a step to an expression.
pub(crate) fn with_step(mut base: Plan, step: Step) -> Plan {
    if let Op::Path(_, steps) = &mut base.op
        && matches!(steps.last(), Some(Step::Axis { .. }))
    {
        steps.push(step);
        return base;
    }
    let span = base.span;
    Plan { op: Op::Path(Some(Box::new(base)), vec![step]), span }
}

/// Whether a clause sees one tuple at a time.
pub(crate) const fn is_streaming(clause: &Clause) -> bool {
    matches!(clause, Clause::For { .. } | Clause::Let { .. } | Clause::Where(_))
}

/// Whether a slot is read by a closure or by `group by`, where no expression can take its place.
pub(crate) fn is_pinned(plan: &Plan, slot: Slot) -> bool {
    let groups = |clause: &Clause| matches!(clause, Clause::GroupBy { others, .. } if others.contains(&slot));
    let mut found = match &plan.op {
        Op::Closure(_, captures) => captures.iter().any(|(outer, _)| *outer == slot),
        Op::Flwor(clauses, _) => clauses.iter().any(groups),
        _ => false,
    };
    children(&plan.op, &mut |child, _| found = found || deeper(|| is_pinned(child, slot)));
    found
}

/// How an operation uses a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mention {
    Binds,
    Reads,
}

/// Visits the slots that an operation itself mentions.
pub(crate) fn each_slot(op: &mut Op, visit: &mut dyn FnMut(&mut Slot, Mention)) {
    use Mention::{Binds, Reads};
    match op {
        Op::Local(slot) | Op::Take(slot) => visit(slot, Reads),
        Op::Closure(_, captures) => captures.iter_mut().for_each(|(outer, _)| visit(outer, Reads)),
        Op::Let(slot, ..) => visit(slot, Binds),
        Op::Flwor(clauses, _) | Op::Quantified(_, clauses, _) => {
            clauses.iter_mut().for_each(|clause| each_slot_of_clause(clause, visit));
        }
        Op::Typeswitch(_, cases, default, _) => {
            cases.iter_mut().map(|(_, slot, _)| slot).chain([default]).flatten().for_each(|slot| visit(slot, Binds));
        }
        Op::Try(_, catches) => {
            catches.iter_mut().flat_map(|catch| &mut catch.variables).for_each(|slot| visit(slot, Binds))
        }
        Op::Update(update, _) => {
            if let Update::CopyModify(copies, ..) = &mut **update {
                copies.iter_mut().for_each(|(slot, _)| visit(slot, Binds));
            }
        }
        Op::Scan(scan) => [&mut scan.slot, &mut scan.access.slot].into_iter().for_each(|slot| visit(slot, Binds)),
        Op::Prefetch(prefetch) => {
            visit(&mut prefetch.slot, Binds);
            prefetch.lookups.iter_mut().for_each(|lookup| visit(&mut lookup.access.slot, Binds));
        }
        Op::Deliver(delivery) => visit(&mut delivery.access.slot, Binds),
        Op::Choose(choice) => match &mut choice.test {
            Test::Few(Access { slot, .. }) | Test::Succeeds(slot, _) => visit(slot, Binds),
            Test::Smaller(..) => {}
        },
        _ => {}
    }
}

pub(crate) fn each_slot_of_clause(clause: &mut Clause, visit: &mut dyn FnMut(&mut Slot, Mention)) {
    use Mention::{Binds, Reads};
    match clause {
        Clause::For { slot, position, .. } => [slot].into_iter().chain(position).for_each(|slot| visit(slot, Binds)),
        Clause::Let { slot, .. } | Clause::Count(slot) => visit(slot, Binds),
        Clause::Where(_) => {}
        Clause::OrderBy { bound, .. } => bound.iter_mut().for_each(|slot| visit(slot, Reads)),
        Clause::GroupBy { keys, others } => {
            keys.iter_mut().for_each(|key| visit(&mut key.slot, Binds));
            others.iter_mut().for_each(|slot| visit(slot, Reads));
        }
        Clause::Window(window) => {
            visit(&mut window.slot, Binds);
            for condition in [&mut window.start].into_iter().chain(&mut window.end) {
                let slots =
                    [&mut condition.current, &mut condition.position, &mut condition.previous, &mut condition.next];
                slots.into_iter().flatten().for_each(|slot| visit(slot, Binds));
            }
        }
        Clause::Join(join) => visit(&mut join.slot, Binds),
    }
}

/// The slots that are bound anywhere in a plan.
pub(crate) fn bound_slots(plan: &mut Plan) -> Vec<Slot> {
    let mut bound = Vec::new();
    each_plan_mut(plan, &mut |plan| {
        each_slot(&mut plan.op, &mut |slot, mention| bound.extend((mention == Mention::Binds).then_some(*slot)));
    });
    bound
}

/// The functions for whose first argument there is an operator.
const PLANNED_FUNCTIONS: [&str; 8] = ["avg", "data", "distinct-values", "head", "max", "min", "subsequence", "sum"];

/// The operand that an operation evaluates first, if the planner looks for a collection there.
pub(crate) fn first_operand(op: &mut Op) -> Option<&mut Plan> {
    match op {
        Op::Path(Some(first), _)
        | Op::Filter(first, _)
        | Op::SimpleMap(first, _)
        | Op::Convert(first, _)
        | Op::Count(first)
        | Op::Exists(first, _) => Some(first),
        Op::CallBuiltin(builtin, arguments, _)
            if builtin.entry.namespace == FN_NAMESPACE && PLANNED_FUNCTIONS.contains(&builtin.entry.local) =>
        {
            arguments.first_mut()
        }
        Op::Flwor(clauses, _) | Op::Quantified(_, clauses, _) => match clauses.first_mut()? {
            Clause::For { input, .. } => Some(input),
            _ => None,
        },
        _ => None,
    }
}
