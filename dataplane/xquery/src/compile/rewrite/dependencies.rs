//! Analyses plans: what an expression depends on, and whether it may be moved, repeated or dropped.

use super::visit::{Scope, children};
use crate::compile::operators::Test;
use crate::compile::plan::{Clause, FocusUse, FunctionRef, Op, Plan, Slot, Update, Window};
use crate::functions::signature::Depends;
use std::collections::BTreeSet;

/// What a plan depends on, and what may be done with it.
#[derive(Debug)]
pub(crate) struct Dependencies {
    /// Slots that are set outside of the plan and read inside.
    pub(crate) free: BTreeSet<Slot>,
    /// The part of the focus that the plan reads.
    pub(crate) focus: FocusUse,
    /// Whether evaluating the plan once or twice makes no difference: it makes no new nodes, calls no unknown functions
    /// and traces nothing.
    pub(crate) pure: bool,
    /// Whether the plan has to stay where it is: it traces, raises an error on purpose, ends in a tail call, or makes
    /// nodes under unusual modes for copying namespaces.
    pub(crate) fixed: bool,
}

/// Analyses a plan with everything below it.
pub(crate) fn dependencies(plan: &Plan) -> Dependencies {
    let mut found = Dependencies { free: BTreeSet::new(), focus: FocusUse::No, pure: true, fixed: false };
    let mut bound = BTreeSet::new();
    collect(plan, true, &mut found, &mut bound);
    found.free = found.free.difference(&bound).copied().collect();
    found
}

/// Counts how often a plan reads a slot. Also returns whether each read happens at most once per evaluation, under the
/// same focus and outside of `try`.
pub(crate) fn reads(plan: &Plan, slot: Slot) -> (usize, bool) {
    let mut count = 0;
    let mut once = true;
    count_reads(plan, slot, true, &mut count, &mut once);
    (count, once)
}

fn count_reads(plan: &Plan, slot: Slot, is_once: bool, count: &mut usize, once: &mut bool) {
    let mut read = |at: Slot, once_here: bool| {
        if at == slot {
            *count += 1;
            *once &= once_here;
        }
    };
    if let Op::Local(at) | Op::Take(at) = &plan.op {
        read(*at, is_once);
    }
    implicit_reads(&plan.op, &mut |at| read(at, false));
    children(&plan.op, &mut |child, scope| {
        count_reads(child, slot, is_once && scope == Scope::Once, count, once);
    });
}

/// Visits the slots that an operation reads without a variable reference.
pub(super) fn implicit_reads(op: &Op, read: &mut dyn FnMut(Slot)) {
    match op {
        Op::Closure(_, captures) => captures.iter().for_each(|(from, _)| read(*from)),
        Op::Memo(_, slots, ..) => slots.iter().for_each(|at| read(*at)),
        Op::Flwor(clauses, _) | Op::Quantified(_, clauses, _) => {
            for clause in clauses {
                if let Clause::GroupBy { others, .. } = clause {
                    others.iter().for_each(|at| read(*at));
                }
            }
        }
        // Everything else reads slots only through its operands.
        _ => {}
    }
}

/// Analyses an operation without its operands. Also returns the slots that it sets.
pub(super) fn own_dependencies(plan: &Plan) -> (Dependencies, BTreeSet<Slot>) {
    let mut found = Dependencies { free: BTreeSet::new(), focus: FocusUse::No, pure: true, fixed: false };
    let mut bound = BTreeSet::new();
    collect_own(plan, true, &mut found, &mut bound);
    (found, bound)
}

fn collect(plan: &Plan, own_focus: bool, found: &mut Dependencies, bound: &mut BTreeSet<Slot>) {
    collect_own(plan, own_focus, found, bound);
    let (red, segment) = (crate::limits::STACK_RED_ZONE_BYTES, crate::limits::STACK_SEGMENT_BYTES);
    children(&plan.op, &mut |child, scope| {
        let own = own_focus && scope != Scope::Focus;
        stacker::maybe_grow(red, segment, || collect(child, own, found, bound));
    });
}

fn collect_own(plan: &Plan, own_focus: bool, found: &mut Dependencies, bound: &mut BTreeSet<Slot>) {
    let mut focus = |used: FocusUse| {
        if own_focus {
            found.focus = found.focus.max(used);
        }
    };
    match &plan.op {
        Op::Local(slot) | Op::Take(slot) => {
            found.free.insert(*slot);
        }
        Op::ContextItem | Op::Position | Op::Last => focus(FocusUse::Item),
        Op::Root => focus(FocusUse::Root),
        Op::Path(None, _) => focus(FocusUse::Item),
        Op::FunctionRef(reference) => {
            if matches!(reference, FunctionRef::Builtin(builtin, arity, _) if builtin.reads_focus(*arity)) {
                focus(FocusUse::Item);
            }
            found.pure = false;
        }
        Op::Closure(_, captures) => {
            found.free.extend(captures.iter().map(|(from, _)| *from));
            found.pure = false;
        }
        Op::CallBuiltin(builtin, args, _) => {
            let depends_on = |on| builtin.entry.depends_on(on);
            if builtin.reads_focus(args.len()) {
                focus(FocusUse::Item);
            }
            found.pure &= !depends_on(Depends::Call) && !depends_on(Depends::Outside);
            found.fixed |= depends_on(Depends::Outside);
        }
        Op::TailCall(_) => {
            found.pure = false;
            found.fixed = true;
        }
        Op::Construct(_, context) => {
            found.pure = false;
            // These modes apply to content that comes from a variable, because that is copied, but not to content in
            // place.
            found.fixed |= context.copy_namespaces != (true, true);
        }
        Op::CallUser(..) | Op::CallDynamic(..) => found.pure = false,
        Op::Xslt(operation, _) => found.pure &= operation.is_pure(),
        Op::Update(update, _) => {
            found.pure = false;
            found.fixed = true;
            if let Update::CopyModify(copies, ..) = &**update {
                bound.extend(copies.iter().map(|(slot, _)| *slot));
            }
        }
        Op::Let(slot, ..) => {
            bound.insert(*slot);
        }
        Op::Flwor(clauses, _) | Op::Quantified(_, clauses, _) => bound_by(clauses, bound),
        Op::Typeswitch(_, cases, slot, _) => {
            bound.extend(cases.iter().filter_map(|(_, slot, _)| *slot).chain(*slot));
        }
        Op::Try(_, catches) => bound.extend(catches.iter().flat_map(|clause| clause.variables)),
        Op::Scan(scan) => bound.extend([scan.slot, scan.access.slot]),
        Op::Prefetch(prefetch) => {
            bound.extend(prefetch.lookups.iter().map(|lookup| lookup.access.slot).chain([prefetch.slot]));
        }
        Op::Deliver(delivery) => {
            bound.insert(delivery.access.slot);
            found.pure = false;
            found.fixed = true;
        }
        Op::Choose(choice) => match &choice.test {
            Test::Few(access) => bound.extend([access.slot]),
            Test::Succeeds(slot, _) => bound.extend([*slot]),
            Test::Smaller(..) => {}
        },
        // These depend on nothing but their operands. A new operation has to be thought about, so there is no default.
        Op::Const(_) | Op::Global(_) | Op::Fail(..) | Op::Memo(..) => {}
        Op::Sequence(_) | Op::If(..) | Op::Switch(..) | Op::Or(_) | Op::And(_) | Op::Not(_) | Op::Boolean(_) => {}
        Op::Exists(..) | Op::Count(_) | Op::ValueCompare(..) | Op::GeneralCompare(..) | Op::NodeCompare(..) => {}
        Op::Range(..) | Op::Arithmetic(..) | Op::Sign(..) | Op::Concat(_) | Op::Join(_) | Op::TextTest(..) => {}
        Op::Set(..) | Op::SimpleMap(..) | Op::Filter(..) | Op::Path(Some(_), _) => {}
        Op::InstanceOf(..) | Op::TreatAs(..) | Op::Cast(..) | Op::Castable(..) | Op::CastList(..) => {}
        Op::Map(_) | Op::SquareArray(_) | Op::CurlyArray(_) | Op::Lookup(..) | Op::Convert(..) => {}
    }
}

/// Collects the slots that clauses set.
pub(super) fn bound_by(clauses: &[Clause], bound: &mut BTreeSet<Slot>) {
    for clause in clauses {
        match clause {
            Clause::For { slot, position, .. } => bound.extend([Some(*slot), *position].into_iter().flatten()),
            Clause::Let { slot, .. } | Clause::Count(slot) => {
                bound.insert(*slot);
            }
            Clause::GroupBy { keys, .. } => bound.extend(keys.iter().map(|key| key.slot)),
            Clause::Window(window) => bound.extend(window_slots(window)),
            Clause::Join(join) => {
                bound.insert(join.slot);
            }
            Clause::Where(_) | Clause::OrderBy { .. } => {}
        }
    }
}

fn window_slots(window: &Window) -> Vec<Slot> {
    let of = |condition: &crate::compile::plan::WindowCondition| {
        [condition.current, condition.position, condition.previous, condition.next]
    };
    let end = window.end.as_ref().map(of).unwrap_or_default();
    of(&window.start).into_iter().chain(end).flatten().chain([window.slot]).collect()
}
