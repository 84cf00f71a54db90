//! Inlines the functions and global variables that hide a collection or a condition from the other passes.
//!
//! Soundness: a call equals its body with the converted arguments bound to variables, provided that the body does not
//! use the focus, which it would not have had. A global variable that holds a path through a collection equals that
//! path, because collections are stable. `filter`, `for-each` and `sort` equal loops, because `order by` is stable too.

use super::ranking::has_search;
use super::state::Planner;
use super::static_types::{is_atomic, is_nodes};
use crate::compile::expressions::{
    count_where, each_plan_mut, each_slot, flwor, for_clause, is_call_of, is_empty, is_pinned, local, size, take,
    uses_focus,
};
use crate::compile::plan::{Calling, Clause, FunctionPlan, FunctionRef, Op, Plan, SetOp, Slot, SortKey, Step};
use crate::compile::{Scope, children_mut, dependencies, move_to_frame, reads};
use crate::context::CODEPOINT_COLLATION;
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

/// A function of one parameter that is applied to the variable of a loop.
struct Application {
    item: Slot,
    /// The parameter and its value, if the body does not read the item itself.
    parameter: Option<(Slot, Plan)>,
    body: Plan,
}

impl Planner {
    /// `calls` has the functions whose bodies surround the plan.
    pub(super) fn inline(&mut self, plan: &mut Plan, calls: &mut Vec<usize>) {
        self.record_bindings(&plan.op);
        children_mut(&mut plan.op, &mut |child, _| deeper(|| self.inline(child, calls)));
        match &mut plan.op {
            Op::CallUser(index, arguments) if calls.len() < INLINED_CALLS_MAX && !calls.contains(index) => {
                let index = *index;
                let function = self.declarations.functions[index].clone();
                if let Some(body) = self.inlined_call(&function, Some(index), arguments, calls) {
                    *plan = body;
                }
            }
            Op::CallDynamic(function, arguments) => {
                if let Some(body) = self.inlined_dynamic_call(function, arguments, calls) {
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
                if let Some(inlined) = self.inlined_loop(plan, calls).or_else(|| self.inlined_sort(plan, calls)) {
                    *plan = inlined;
                }
            }
            _ => {}
        }
    }

    /// Whether an expression reads a collection, directly or through variables.
    fn has_collection(&self, plan: &Plan) -> bool {
        self.declarations.traits(plan).mentions_collections
            || !self.frame.selections.is_empty()
                && dependencies(plan).free.iter().any(|slot| self.frame.selections.contains(slot))
    }

    fn record_selection(&mut self, slot: Slot, value: &Plan) {
        if self.has_collection(value) && !is_atomic(&self.type_of(value)) {
            self.frame.selections.insert(slot);
        }
    }

    /// Records the selections and the inline functions among the variables that an operation binds.
    fn record_bindings(&mut self, op: &Op) {
        let mut record = |slot: Slot, value: &Plan, is_unchanged: bool| match &value.op {
            Op::Closure(function, captures) if is_unchanged && captures.is_empty() && !function.updating => {
                self.frame.functions.insert(slot, function.clone());
            }
            _ => self.record_selection(slot, value),
        };
        match op {
            Op::Let(slot, declared, value, _) => record(*slot, value, declared.is_none()),
            Op::Flwor(clauses, _) => {
                let is_grouped = clauses.iter().any(|clause| matches!(clause, Clause::GroupBy { .. }));
                for clause in clauses {
                    if let Clause::Let { slot, declared_type, value } = clause {
                        record(*slot, value, declared_type.is_none() && !is_grouped);
                    }
                }
            }
            _ => {}
        }
    }

    /// Applies an inline or named function to each item of `input`.
    fn applied_to_each(&mut self, input: &Plan, function: &Plan, calls: &mut Vec<usize>) -> Option<Application> {
        let item = self.new_slot();
        self.record_type(item, SequenceType::new(self.type_of(input).item, Occurrence::One));
        let (function, captures) = match &function.op {
            Op::Closure(function, captures) => (function, captures),
            Op::FunctionRef(FunctionRef::User(index)) => {
                let called = &self.declarations.functions[*index];
                (called.params.len() == 1 && !called.updating).then_some(())?;
                let mut body = Plan { op: Op::CallUser(*index, vec![local(item)]), span: function.span };
                self.inline(&mut body, calls);
                return Some(Application { item, parameter: None, body });
            }
            _ => return None,
        };
        let ([declared], Some(body), false) = (&function.params[..], &function.body, function.updating) else {
            return None;
        };
        if size(body) > INLINED_OPERATIONS_MAX {
            return None;
        }
        let (mut body, parameter) = self.moved_here(body, function.slots, function.module)?;
        let captured =
            |slot: Slot| captures.iter().find(|(_, inner)| parameter + inner == slot).map(|(outer, _)| *outer);
        each_plan_mut(&mut body, &mut |plan| {
            each_slot(&mut plan.op, &mut |slot, _| *slot = captured(*slot).unwrap_or(*slot))
        });
        let argument = self.converted(local(item), declared.as_ref());
        self.record_type(parameter, self.type_of(&argument));
        self.infer_types(&body);
        self.inline(&mut body, calls);
        let body = self.converted(body, function.result.as_ref());
        Some(Application { item, parameter: Some((parameter, argument)), body })
    }

    /// The FLWOR expression for `filter` or `for-each` over a collection.
    fn inlined_loop(&mut self, plan: &mut Plan, calls: &mut Vec<usize>) -> Option<Plan> {
        let is_filter = is_call_of(plan, "filter");
        (is_filter || is_call_of(plan, "for-each")).then_some(())?;
        let Op::CallBuiltin(_, arguments, _) = &mut plan.op else { return None };
        let [input, function] = &mut arguments[..] else { return None };
        self.has_collection(input).then_some(())?;
        let Application { item, parameter, body } = self.applied_to_each(input, function, calls)?;
        let mut clauses = vec![for_clause(item, take(input))];
        let bound = |body: Plan| match parameter {
            Some((slot, argument)) => Plan::from(Op::Let(slot, None, Box::new(argument), Box::new(body))),
            None => body,
        };
        if !is_filter {
            return Some(flwor(clauses, bound(body)));
        }
        let boolean = SequenceType::new(ItemType::Atomic(AtomicType::Boolean), Occurrence::One);
        clauses.push(Clause::Where(bound(self.converted(body, Some(&boolean)))));
        Some(flwor(clauses, local(item)))
    }

    /// The FLWOR expression for `sort` over the nodes of a collection, by codepoints.
    fn inlined_sort(&mut self, plan: &mut Plan, calls: &mut Vec<usize>) -> Option<Plan> {
        is_call_of(plan, "sort").then_some(())?;
        let Op::CallBuiltin(_, arguments, context) = &mut plan.op else { return None };
        let (input, rest) = arguments.split_first_mut()?;
        let has_codepoints = context.default_collation == CODEPOINT_COLLATION && rest.first().is_none_or(is_empty);
        (has_codepoints && is_nodes(&self.type_of(input)) && self.has_collection(input)).then_some(())?;
        let Application { item, parameter, body } = match rest.get(1) {
            Some(function) => self.applied_to_each(input, function, calls)?,
            None => {
                let item = self.new_slot();
                Application { item, parameter: None, body: local(item) }
            }
        };
        let mut bound = vec![item];
        let mut clauses = vec![for_clause(item, take(input))];
        if let Some((slot, value)) = parameter {
            bound.push(slot);
            clauses.push(Clause::Let { slot, declared_type: None, value });
        }
        clauses.push(Clause::OrderBy { keys: self.sort_keys(body), bound });
        Some(Plan { span: plan.span, ..flwor(clauses, local(item)) })
    }

    /// The keys that order tuples as `sort` orders the values of an expression. Shards can compare only single values.
    fn sort_keys(&self, values: Plan) -> Vec<SortKey> {
        let key = |key: Plan, is_list: bool| SortKey {
            key,
            descending: false,
            empty_greatest: false,
            collation: None,
            collation_uri: None,
            is_list,
        };
        let is_single = |part: &Plan| {
            let known = self.type_of(part);
            known.occurrence == Occurrence::One
                && matches!(known.item, ItemType::Atomic(AtomicType::String | AtomicType::Integer | AtomicType::Double))
        };
        match values.op {
            Op::Sequence(parts) if !parts.is_empty() && parts.iter().all(is_single) => {
                parts.into_iter().map(|part| key(part, false)).collect()
            }
            _ => {
                let is_list = !is_single(&values);
                vec![key(values, is_list)]
            }
        }
    }

    /// A copy of a plan from another frame, and the slot of this frame that its first slot has become.
    fn moved_here(&mut self, plan: &Plan, slots: usize, module: usize) -> Option<(Plan, Slot)> {
        if uses_focus(plan) || !self.afford(size(plan)) {
            return None;
        }
        let first_slot = self.frame.slots;
        self.frame.slots += slots;
        let mut moved = plan.clone();
        move_to_frame(&mut moved, first_slot, self.declarations.span_shifts[module]);
        Some((moved, first_slot))
    }

    /// The body for a call of a variable that is bound to an inline function, if it receives a collection.
    fn inlined_dynamic_call(
        &mut self,
        called: &Plan,
        arguments: &[Option<Plan>],
        calls: &mut Vec<usize>,
    ) -> Option<Plan> {
        let Op::Local(slot) = called.op else { return None };
        let function = self.frame.functions.get(&slot).filter(|known| known.params.len() == arguments.len())?.clone();
        arguments.iter().flatten().any(|argument| self.has_collection(argument)).then_some(())?;
        let mut arguments: Vec<Plan> = arguments.iter().cloned().collect::<Option<_>>()?;
        self.inlined_call(&function, None, &mut arguments, calls)
    }

    /// `index` is that of a declared function.
    fn inlined_call(
        &mut self,
        function: &FunctionPlan,
        index: Option<usize>,
        arguments: &mut [Plan],
        calls: &mut Vec<usize>,
    ) -> Option<Plan> {
        let body = function.body.as_ref()?;
        let operations = size(body);
        let has_collection = self.declarations.traits(body).mentions_collections
            || arguments.iter().any(|argument| self.has_collection(argument));
        let is_wanted = match has_collection {
            true => operations <= INLINED_OPERATIONS_MAX,
            false => operations <= INLINED_SMALL_OPERATIONS_MAX && count_where(body, &accumulates) == 0,
        };
        let recurses = |plan: &Plan| {
            matches!(plan.op, Op::TailCall(_)) || matches!(plan.op, Op::CallUser(called, _) if Some(called) == index)
        };
        if !is_wanted || count_where(body, &recurses) > 0 {
            return None;
        }
        let (mut body, first_slot) = self.moved_here(body, function.slots, function.module)?;
        let mut bindings = Vec::new();
        for ((slot, argument), declared) in (first_slot..).zip(arguments).zip(&function.params) {
            let argument = self.converted(take(argument), declared.as_ref());
            self.record_type(slot, self.type_of(&argument));
            self.record_selection(slot, &argument);
            let is_trivial = matches!(argument.op, Op::Local(_) | Op::Const(_)) && !is_pinned(&body, slot);
            if !(is_trivial && self.substitute(&mut body, slot, &argument)) {
                bindings.push((slot, argument));
            }
        }
        self.infer_types(&body);
        let depth = calls.len();
        calls.extend(index);
        self.inline(&mut body, calls);
        calls.truncate(depth);
        let bind =
            |body: Plan, (slot, value): (Slot, Plan)| Plan::from(Op::Let(slot, None, Box::new(value), Box::new(body)));
        let body = self.converted(body, function.result.as_ref());
        Some(bindings.into_iter().rev().fold(body, bind))
    }

    /// Turns the declared variables that hold hits into local ones, so that each use can get an operator instead of all hits.
    pub(super) fn bind_hits(&mut self, body: &mut Plan) {
        // A variable mostly refers to those before it, which must be bound further outside.
        for index in (0..self.declarations.globals.len()).rev() {
            let global = &self.declarations.globals[index];
            let Some((value, slots)) = global.value.as_ref().filter(|_| !global.external) else { continue };
            let traits = self.declarations.traits(value);
            let is_read = |plan: &Plan| matches!(plan.op, Op::Global(read) if read == index);
            if !traits.mentions_collections || traits.has_effects || count_where(body, &is_read) == 0 {
                continue;
            }
            let (value, slots, module, declared) = (value.clone(), *slots, global.module, global.declared_type.clone());
            let Some((mut value, _)) = self.moved_here(&value, slots, module) else { continue };
            self.infer_types(&value);
            self.inline(&mut value, &mut Vec::new());
            if !has_search(&value) || !is_nodes(&self.type_of(&value)) || !dependencies(&value).pure {
                continue;
            }
            let slot = self.new_slot();
            each_plan_mut(body, &mut |plan| {
                if is_read(plan) {
                    plan.op = Op::Local(slot);
                }
            });
            let declared = declared.filter(|declared| !self.type_of(&value).is_subtype_of(declared));
            let uses = reads(body, slot).0;
            if uses > 0 {
                bind_innermost(body, uses, slot, &mut Some((declared, value)));
                self.infer_types(body);
            }
        }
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

/// Binds a variable around the smallest part that has all its uses and is evaluated at most once. A declared variable is not
/// evaluated unless it is needed.
fn bind_innermost(plan: &mut Plan, uses: usize, slot: Slot, binding: &mut Option<(Option<SequenceType>, Plan)>) {
    if matches!(plan.op, Op::If(..) | Op::Let(..) | Op::Switch(..) | Op::Construct(..) | Op::Sequence(_)) {
        children_mut(&mut plan.op, &mut |child, scope| {
            if scope == Scope::Once && reads(child, slot).0 == uses {
                deeper(|| bind_innermost(child, uses, slot, binding));
            }
        });
    }
    if let Some((declared, value)) = binding.take() {
        *plan = Plan::from(Op::Let(slot, declared, Box::new(value), Box::new(take(plan))));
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
