//! Function items and calls: built-in, declared and inline functions, partial application, coercion.

use super::Evaluator;
use super::context::{CallContext, Env, Focus};
use super::convert::{cast_list, convert, mismatch};
use crate::compile::builtins;
use crate::compile::plan::{Builtin, Calling, FunctionPlan, FunctionRef, Op, OpenArgs, Plan, Slot};
use crate::context::StaticContext;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::function::{Array, Callable, Signature, drop_all};
use phoenixmldb_xdm::types::{ItemType, KindTest, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Function, Item, QName, Sequence, size};
use std::any::Any;
use std::sync::Arc;

/// Functions that atomize their first argument themselves, so that their errors can name the document of a wrong value.
const TAKE_NODES: [&str; 4] = ["avg", "max", "min", "sum"];

/// Functions that handle ranges without making their integers. For all other functions the memory for the integers is
/// taken first.
const TAKES_RANGES: [&str; 20] = [
    "apply",
    "boolean",
    "codepoints-to-string",
    "count",
    "data",
    "empty",
    "error",
    "exactly-one",
    "exists",
    "filter",
    "fold-left",
    "fold-right",
    "for-each",
    "for-each-pair",
    "head",
    "not",
    "subsequence",
    "sum",
    "tail",
    "zero-or-one",
];

/// Most steps that a call of a built-in function is charged for its arguments. A range may have any length, but costs
/// no more.
const CHARGED_PER_CALL_MAX: usize = 1 << 20;

/// Recognizes the usual arguments that need no conversion.
fn is_converted(value: &Sequence, wanted: &SequenceType) -> bool {
    matches!(
        (value, &wanted.item),
        (Sequence::One(Item::Atomic(Atomic::String(..))), ItemType::Atomic(AtomicType::String | AtomicType::AnyAtomic))
            | (
                Sequence::One(Item::Atomic(Atomic::Double(_))),
                ItemType::Atomic(AtomicType::Double | AtomicType::Numeric)
            )
            | (Sequence::One(Item::Node(_)), ItemType::Kind(KindTest::Node))
            | (Sequence::One(_), ItemType::Item)
    )
}

/// The evaluator that [`Callable::call`] is given as `Any`.
fn evaluator(ctx: &mut dyn Any) -> &mut Evaluator {
    ctx.downcast_mut::<Evaluator>().expect("function items are called by the evaluator that made them")
}

/// A built-in function as a value, with the focus it was made with.
#[derive(Debug)]
struct BuiltinItem {
    builtin: Arc<Builtin>,
    arity: usize,
    context: Arc<StaticContext>,
    focus: Option<Focus>,
    name: QName,
    /// Unapproved code has made it, so it must not gain a role by being handed to approved code.
    is_confined: bool,
}

impl Callable for BuiltinItem {
    fn name(&self) -> Option<&QName> {
        Some(&self.name)
    }
    fn arity(&self) -> usize {
        self.arity
    }
    fn signature(&self) -> Signature {
        let params = (0..self.arity).map(|index| self.builtin.param(index).clone()).collect();
        Signature { params, result: self.builtin.result.clone() }
    }
    fn is_updating(&self) -> bool {
        self.builtin.entry.updating
    }
    fn call(&self, args: Vec<Sequence>, ctx: &mut dyn Any) -> Result<Sequence> {
        let run =
            |evaluator: &mut Evaluator| evaluator.run_builtin(&self.builtin, args, &self.context, self.focus.as_ref());
        if self.is_confined { evaluator(ctx).without_role(run) } else { run(evaluator(ctx)) }
    }
    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// A declared function, or an inline one with its captured values.
#[derive(Debug)]
struct PlanItem {
    plan: Arc<FunctionPlan>,
    captured: Vec<(Slot, Sequence)>,
    /// Bytes of the captured values. Stored, because closures can capture closures in a chain of any length.
    held_bytes: u64,
    /// Index of the program that the function belongs to.
    home: usize,
}

impl Drop for PlanItem {
    fn drop(&mut self) {
        drop_all(self.captured.drain(..).map(|(_, value)| value));
    }
}

impl Callable for PlanItem {
    fn name(&self) -> Option<&QName> {
        self.plan.name.as_ref()
    }
    fn arity(&self) -> usize {
        self.plan.params.len()
    }
    fn signature(&self) -> Signature {
        self.plan.signature()
    }
    fn is_updating(&self) -> bool {
        self.plan.updating
    }
    fn call(&self, args: Vec<Sequence>, ctx: &mut dyn Any) -> Result<Sequence> {
        evaluator(ctx).at_home(self.home, |evaluator| evaluator.call_plan(&self.plan, args, &self.captured))
    }
    fn held_bytes(&self) -> u64 {
        self.held_bytes
    }
    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// The constructor function of an atomic type.
#[derive(Debug)]
struct ConstructorItem {
    target: AtomicType,
    context: Arc<StaticContext>,
    name: QName,
}

impl Callable for ConstructorItem {
    fn name(&self) -> Option<&QName> {
        Some(&self.name)
    }
    fn arity(&self) -> usize {
        1
    }
    fn signature(&self) -> Signature {
        let optional = |t| SequenceType::new(ItemType::Atomic(t), Occurrence::Optional);
        Signature { params: vec![optional(AtomicType::AnyAtomic)], result: optional(self.target) }
    }
    fn call(&self, mut args: Vec<Sequence>, _: &mut dyn Any) -> Result<Sequence> {
        let wanted = SequenceType::new(ItemType::Atomic(AtomicType::AnyAtomic), Occurrence::Optional);
        let value = convert(args.pop().unwrap_or_default(), &wanted)?;
        match value.atomize()?.pop() {
            None => Ok(Sequence::Empty),
            Some(value) => Ok(Sequence::from(value.cast_as(self.target, &|prefix| self.context.namespace(prefix))?)),
        }
    }
    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// The constructor function of a list type.
#[derive(Debug)]
struct ListConstructorItem {
    item: AtomicType,
    name: QName,
}

impl Callable for ListConstructorItem {
    fn name(&self) -> Option<&QName> {
        Some(&self.name)
    }
    fn arity(&self) -> usize {
        1
    }
    fn signature(&self) -> Signature {
        let of = |t, occurrence| SequenceType::new(ItemType::Atomic(t), occurrence);
        let params = vec![of(AtomicType::AnyAtomic, Occurrence::Optional)];
        Signature { params, result: of(self.item, Occurrence::Any) }
    }
    fn call(&self, mut args: Vec<Sequence>, _: &mut dyn Any) -> Result<Sequence> {
        cast_list(&args.pop().unwrap_or_default(), self.item, true)
    }
    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// A partial application: some arguments are given.
#[derive(Debug)]
struct PartialItem {
    function: Function,
    signature: Signature,
    args: Vec<Option<Sequence>>,
}

impl Drop for PartialItem {
    fn drop(&mut self) {
        drop_all(self.args.drain(..).flatten().chain([taken(&mut self.function)]));
    }
}

/// Takes a function out of its place, and leaves one that holds nothing.
fn taken(function: &mut Function) -> Sequence {
    Sequence::One(Item::Function(std::mem::replace(function, Function::from(Array::default()))))
}

impl Callable for PartialItem {
    fn name(&self) -> Option<&QName> {
        None
    }
    fn arity(&self) -> usize {
        self.args.iter().filter(|arg| arg.is_none()).count()
    }
    fn signature(&self) -> Signature {
        let open = self.signature.params.iter().zip(&self.args).filter(|(_, arg)| arg.is_none());
        Signature { params: open.map(|(param, _)| param.clone()).collect(), result: self.signature.result.clone() }
    }
    fn is_updating(&self) -> bool {
        self.function.is_updating()
    }
    fn call(&self, args: Vec<Sequence>, ctx: &mut dyn Any) -> Result<Sequence> {
        let mut open = args.into_iter();
        let args = self.args.iter().map(|arg| arg.clone().or_else(|| open.next()).unwrap_or_default()).collect();
        evaluator(ctx).call(&self.function, args)
    }
    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// A function with the signature that a parameter requires (§3.1.5.3).
#[derive(Debug)]
struct CoercedItem {
    function: Function,
    signature: Arc<Signature>,
}

impl Drop for CoercedItem {
    fn drop(&mut self) {
        drop_all(std::iter::once(taken(&mut self.function)));
    }
}

impl Callable for CoercedItem {
    fn name(&self) -> Option<&QName> {
        match &self.function {
            Function::Callable(callable) => callable.name(),
            Function::Map(_) | Function::Array(_) => None,
        }
    }
    fn arity(&self) -> usize {
        self.signature.params.len()
    }
    fn signature(&self) -> Signature {
        Signature::clone(&self.signature)
    }
    fn is_updating(&self) -> bool {
        self.function.is_updating()
    }
    fn call(&self, args: Vec<Sequence>, ctx: &mut dyn Any) -> Result<Sequence> {
        let pairs = args.into_iter().zip(&self.signature.params);
        let args = pairs.map(|(arg, param)| convert(arg, param)).collect::<Result<Vec<_>>>()?;
        convert(evaluator(ctx).call(&self.function, args)?, &self.signature.result)
    }
    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// Coerces the functions in a value to the required function type. Other items stay.
pub(super) fn coerce_all(value: Sequence, wanted: &SequenceType) -> Result<Sequence> {
    let Some(signature) = wanted.item.signature() else { return Ok(value) };
    let mut items = Vec::new();
    for item in &value {
        let Item::Function(function) = item else { return Err(mismatch(&value, wanted)) };
        let fits = match wanted.item {
            ItemType::Updating { required, .. } => !required || function.is_updating(),
            _ => !function.is_updating(),
        };
        if !fits {
            let what = if function.is_updating() { "an updating function" } else { "a non-updating function" };
            return Err(fail("XPTY0004", format!("expected {wanted}, found {what}")));
        }
        if function.arity() != signature.params.len() {
            let (has, needs) = (function.arity(), signature.params.len());
            let message = format!("expected a function of arity {needs}, found one of arity {has}");
            return Err(fail("XPTY0004", message));
        }
        let coerced = CoercedItem { function, signature: signature.clone() };
        items.push(Item::Function(Function::Callable(Arc::new(coerced))));
    }
    Ok(Sequence::from(items))
}

/// Makes an inline function with the values that it captures.
pub(super) fn closure(plan: &Arc<FunctionPlan>, captures: &[(Slot, Slot)], home: usize, env: &Env) -> Sequence {
    let captured: Vec<(Slot, Sequence)> = captures.iter().map(|(from, to)| (*to, env.slots[*from].clone())).collect();
    let held = captured.iter().map(|(_, value)| size::ITEM_BYTES.saturating_add(size::of_sequence(value)));
    let held_bytes = held.fold(0, u64::saturating_add);
    let item = PlanItem { plan: plan.clone(), captured, held_bytes, home };
    Sequence::from(Item::Function(Function::Callable(Arc::new(item))))
}

fn make(reference: &FunctionRef, evaluator: &Evaluator, focus: Option<&Focus>) -> Function {
    match reference {
        FunctionRef::Builtin(builtin, arity, context) => {
            let prefix = match builtin.entry.namespace {
                crate::context::FN_NAMESPACE => "fn",
                crate::context::MATH_NAMESPACE => "math",
                crate::context::MAP_NAMESPACE => "map",
                crate::context::ARRAY_NAMESPACE => "array",
                crate::context::DATABASE_NAMESPACE => "dbxml",
                _ => "",
            };
            let name = QName::new(prefix, builtin.entry.namespace, builtin.entry.local);
            let (builtin, context, focus) = (builtin.clone(), context.clone(), focus.cloned());
            let is_confined = evaluator.dynamic.resolver.confinement().is_some();
            Function::Callable(Arc::new(BuiltinItem { builtin, arity: *arity, context, focus, name, is_confined }))
        }
        FunctionRef::User(index) => {
            let (plan, home) = (evaluator.program.functions[*index].clone(), evaluator.home);
            Function::Callable(Arc::new(PlanItem { plan, captured: Vec::new(), held_bytes: 0, home }))
        }
        FunctionRef::ListConstructor(name, item) => {
            Function::Callable(Arc::new(ListConstructorItem { item: *item, name: name.clone() }))
        }
        FunctionRef::Constructor(target, context) => {
            let name = QName::new("xs", phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE, target.local_name());
            let item = ConstructorItem { target: *target, context: context.clone(), name };
            Function::Callable(Arc::new(item))
        }
    }
}

/// `fn:function-lookup`.
pub(super) fn lookup(ctx: &CallContext<'_>, name: &QName, arity: usize) -> Option<Function> {
    let context = ctx.static_context.clone();
    let functions = &ctx.evaluator.program.functions;
    let declared = functions.iter().position(|f| f.name.as_ref() == Some(name) && f.params.len() == arity);
    let reference = if let Some(index) = declared {
        FunctionRef::User(index)
    } else if let Some(builtin) = builtins::find_in(context.dialect, name, arity) {
        FunctionRef::Builtin(builtin, arity, context)
    } else if let (Some(item), 1) = (crate::compile::types::list_type(name), arity) {
        FunctionRef::ListConstructor(name.clone(), item)
    } else if name.uri == phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE && arity == 1 {
        let target = AtomicType::from_local_name(&name.local)?;
        if matches!(target, AtomicType::AnyAtomic | AtomicType::Notation) {
            return None;
        }
        FunctionRef::Constructor(target, context)
    } else {
        return None;
    };
    Some(make(&reference, ctx.evaluator, ctx.focus))
}

impl Evaluator {
    pub(super) fn function_item(&mut self, reference: &FunctionRef, env: &Env) -> Sequence {
        Sequence::from(Item::Function(self.function_value(reference, env.focus.as_ref())))
    }

    pub(super) fn function_value(&self, reference: &FunctionRef, focus: Option<&Focus>) -> Function {
        make(reference, self, focus)
    }

    pub(super) fn call_builtin(
        &mut self,
        builtin: &Arc<Builtin>,
        args: &[Plan],
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Sequence> {
        let mut values = Vec::with_capacity(args.len());
        match (builtin.calling, args) {
            (Calling::FirstLast, [first, rest @ ..]) if !rest.is_empty() => {
                values.push(Sequence::Empty);
                for arg in rest {
                    values.push(self.eval(arg, env)?);
                }
                values[0] = self.eval(first, env)?;
            }
            (Calling::PassesOn, [arg]) => {
                let value = self.eval(arg, env)?;
                if builtin.result.occurrence.accepts(value.len()) {
                    return Ok(value);
                }
                values.push(value);
            }
            (Calling::Sums, [Plan { op: Op::Flwor(clauses, result), .. }, rest @ ..]) => {
                values.push(self.summands(clauses, result, env)?);
                for arg in rest {
                    values.push(self.eval(arg, env)?);
                }
            }
            _ => {
                for arg in args {
                    values.push(self.eval(arg, env)?);
                }
            }
        }
        self.run_builtin(builtin, values, context, env.focus.as_ref())
    }

    fn run_builtin(
        &mut self,
        builtin: &Builtin,
        mut args: Vec<Sequence>,
        context: &Arc<StaticContext>,
        focus: Option<&Focus>,
    ) -> Result<Sequence> {
        self.effects.count_call(builtin);
        // It reads its first argument only until that has an index, and charges for it then.
        let searched = usize::from(builtin.entry.local == "index-of");
        let first = usize::from(TAKE_NODES.contains(&builtin.entry.local)).max(searched);
        for (index, arg) in args.iter_mut().enumerate().skip(first) {
            if is_converted(arg, builtin.param(index)) {
                continue;
            }
            let value = std::mem::take(arg);
            *arg = convert(value, builtin.param(index)).map_err(|mut error| {
                if error.is(phoenixmldb_xdm::ErrorCode("XPTY0004")) {
                    error.message = format!("argument {} of {}: {}", index + 1, builtin.entry.local, error.message);
                }
                error
            })?;
        }
        for arg in &args {
            if matches!(arg, Sequence::Range(..)) && !TAKES_RANGES.contains(&builtin.entry.local) {
                self.hold(size::places(arg.len()))?;
            }
        }
        for arg in &args {
            if let Sequence::One(Item::Atomic(value)) = arg {
                self.charge_number(value)?;
            }
        }
        let steps = args.iter().skip(searched).map(Sequence::len).fold(1, usize::saturating_add);
        self.charge(steps.min(CHARGED_PER_CALL_MAX))?;
        let mut call = CallContext { static_context: context, focus, evaluator: self };
        let result = (builtin.entry.run)(&mut call, args)?;
        self.hold_result(builtin, &result)?;
        Ok(result)
    }

    /// Takes bytes for the result of a built-in function: texts, sequences, maps and arrays. Trees are not counted
    /// here, because functions that return nodes rarely make them; those that do use [`CallContext::new_tree`].
    fn hold_result(&self, builtin: &Builtin, result: &Sequence) -> Result<()> {
        let makes_texts =
            matches!(builtin.result.item, ItemType::Atomic(AtomicType::String)) || builtin.entry.local == "data";
        match result {
            Sequence::One(Item::Atomic(value)) if makes_texts => self.hold_written(size::of_atomic(value)),
            Sequence::One(Item::Atomic(value)) => self.hold_number(value),
            Sequence::One(item @ Item::Function(Function::Map(_) | Function::Array(_))) => {
                self.hold(size::of_item(item))
            }
            // The result is a part of a sequence that is counted already.
            Sequence::Many(items) if items.is_part() => Ok(()),
            Sequence::Many(items) => {
                let texts: u64 = if makes_texts { items.iter().map(size::of_item).sum() } else { 0 };
                self.hold(size::places(items.len()) + texts)
            }
            Sequence::Nodes(_, rows) => self.hold(4 * rows.len() as u64),
            Sequence::Empty | Sequence::Null | Sequence::One(_) | Sequence::Range(..) => Ok(()),
        }
    }

    /// Calls a declared or inline function. A tail call returns here and continues the loop.
    pub(crate) fn call_plan(
        &mut self,
        plan: &Arc<FunctionPlan>,
        args: Vec<Sequence>,
        captured: &[(Slot, Sequence)],
    ) -> Result<Sequence> {
        let Some(body) = &plan.body else {
            return Err(fail("XPDY0002", "an external function has no implementation"));
        };
        // Arguments are in the first slots, so the list of arguments becomes the frame.
        let mut env = Env { slots: args, focus: None };
        env.slots.resize(plan.slots, Sequence::Empty);
        let result = loop {
            match self.enter(plan, captured, &mut env).and_then(|()| self.eval(body, &mut env)) {
                Ok(value) => match self.tail.take() {
                    Some(next) => env.slots.iter_mut().zip(next).for_each(|(slot, value)| *slot = value),
                    None => break Ok(value),
                },
                Err(error) => break Err(error),
            }
        };
        let result = result.and_then(|value| match &plan.result {
            Some(wanted) => self.converted(value, wanted),
            None => Ok(value),
        });
        result.map_err(|error| self.placed(error, plan.module))
    }

    /// Does the same as [`convert`], but takes memory first. Only a range can get larger by its conversion.
    pub(crate) fn converted(&self, value: Sequence, wanted: &SequenceType) -> Result<Sequence> {
        if matches!(value, Sequence::Range(..)) && !wanted.matches(&value) {
            self.hold(size::places(value.len()))?;
        }
        convert(value, wanted)
    }

    /// Converts the arguments to their declared types, and puts captured values into their slots.
    fn enter(&mut self, plan: &FunctionPlan, captured: &[(Slot, Sequence)], env: &mut Env) -> Result<()> {
        self.charge(1)?;
        for (slot, wanted) in env.slots.iter_mut().zip(&plan.params) {
            if let Some(wanted) = wanted {
                *slot = self.converted_argument(std::mem::take(slot), wanted)?;
            }
        }
        for (slot, value) in captured {
            env.slots[*slot] = value.clone();
        }
        Ok(())
    }

    pub(super) fn call_dynamic(&mut self, function: &Plan, args: &OpenArgs, env: &mut Env) -> Result<Sequence> {
        let function = match self.eval(function, env)?.single() {
            Some(Item::Function(function)) => function,
            _ => return Err(fail("XPTY0004", "the target of a dynamic function call must be a single function item")),
        };
        if let (Function::Map(map), [Some(key)]) = (&function, &args[..]) {
            let key = self.single_atomic(key, env, "the key in a map call")?;
            return Ok(map.get(&key).cloned().unwrap_or_default());
        }
        let mut values = Vec::with_capacity(args.len());
        for arg in args {
            values.push(match arg {
                Some(arg) => Some(self.eval(arg, env)?),
                None => None,
            });
        }
        if values.iter().all(Option::is_some) {
            if function.is_updating() {
                return Err(fail("XUDY0038", "an updating function must be called with \"invoke updating\""));
            }
            return self.call(&function, values.into_iter().flatten().collect());
        }
        if function.arity() != values.len() {
            let (has, given) = (function.arity(), values.len());
            return Err(fail(
                "XPTY0004",
                format!("wrong number of arguments in a function call: expected {has}, found {given}"),
            ));
        }
        let signature = match &function {
            Function::Callable(callable) => callable.signature(),
            Function::Map(_) | Function::Array(_) => {
                Signature { params: vec![SequenceType::ANY], result: SequenceType::ANY }
            }
        };
        // Arguments of a partial application are converted when they are given, not when the function is called.
        for (value, wanted) in values.iter_mut().zip(&signature.params) {
            if let Some(given) = value.take() {
                *value = Some(convert(given, wanted)?);
            }
        }
        let item = PartialItem { function, signature, args: values };
        Ok(Sequence::from(Item::Function(Function::Callable(Arc::new(item)))))
    }
}
