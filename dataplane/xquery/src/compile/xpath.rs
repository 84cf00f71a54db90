//! Compiles the XPath expressions of a stylesheet, one at a time, with the additions that XSLT makes to XPath.

use super::plan::{Op, Optimized, Plan, Predicate, SetOp, Slot, Step};
use super::scope::Scopes;
use super::{Compiler, Declared, children_mut, rewrite};
use crate::context::{Dialect, FN_NAMESPACE, StaticContext};
use crate::syntax::ast::{AxisStep, Expr, ExprKind};
use crate::xslt::exslt::DYNAMIC_NAMESPACE;
use crate::xslt::functions::operation;
use crate::xslt::numbers::first_without_exponent;
use crate::xslt::plan::{DynamicScope, Operation};
use crate::xslt::schematron::{plain_number, summands, undeferred};
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::{ItemType, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, QName, Sequence};
use std::sync::Arc;

pub(crate) struct XPathCompiler {
    compiler: Compiler,
    optimized: Optimized,
}

/// The variable that `current()` reads. No expression can spell its name.
fn current_variable() -> QName {
    QName::local("current()")
}

impl XPathCompiler {
    pub(crate) fn new(context: &Arc<StaticContext>) -> Self {
        Self { compiler: Compiler::new(context.clone(), vec![Vec::new()], 0), optimized: Optimized::default() }
    }

    pub(crate) const fn scopes(&mut self) -> &mut Scopes {
        &mut self.compiler.scopes
    }

    pub(crate) fn declare_function(&mut self, name: QName, arity: usize, index: usize) {
        let updating = &mut self.compiler.updating_functions;
        updating.resize(updating.len().max(index + 1), false);
        self.compiler.functions.insert((name, arity), vec![Declared { index, module: 0, private: false }]);
    }

    /// Without an index, the variable goes out of scope.
    pub(crate) fn declare_global(&mut self, name: &QName, index: Option<usize>) {
        self.compiler.variables.insert(
            name.clone(),
            index.map(|index| Declared { index, module: 0, private: false }).into_iter().collect(),
        );
    }

    /// Declares the variable for `current()`, if the expression needs it.
    pub(crate) fn bind_current(&mut self, expr: &Expr) -> Option<Slot> {
        expr.find(
            |expr| matches!(&expr.kind, ExprKind::Call { name, args } if name.local == "current" && args.is_empty()),
        )?;
        Some(self.scopes().bind(current_variable()))
    }

    pub(crate) fn compile(&mut self, expr: &Expr, context: &Arc<StaticContext>) -> Result<Plan> {
        let mark = self.scopes().mark();
        let current = self.bind_current(expr);
        let plan = self.compile_part(expr, context)?;
        self.scopes().release(mark);
        let Some(slot) = current.filter(|slot| !self.scopes().readers(*slot).is_empty()) else { return Ok(plan) };
        let item = Op::Xslt(Operation::Current, vec![Op::ContextItem.into()]);
        Ok(Plan { span: plan.span, op: Op::Let(slot, None, Box::new(item.into()), Box::new(plan)) })
    }

    /// Compiles a part of a pattern, in which `current()` is already bound.
    pub(crate) fn compile_part(&mut self, expr: &Expr, context: &Arc<StaticContext>) -> Result<Plan> {
        self.compiler.context = context.clone();
        self.scopes().reader = Some(expr.span.start);
        self.compiler.expr(expr)
    }

    pub(crate) fn compile_step(&mut self, step: &AxisStep, context: &Arc<StaticContext>) -> Result<Step> {
        self.compiler.context = context.clone();
        self.compiler.axis_step(step)
    }

    pub(crate) fn optimize(&mut self, plan: &mut Plan) {
        stop_early(plan);
        rewrite::optimize_expression(plan, &mut self.optimized);
    }

    pub(crate) fn finish(self) -> Optimized {
        self.optimized
    }
}

impl Compiler {
    /// Adapts an operation, whose operands are already compiled, to the dialect of a stylesheet.
    pub(super) fn in_stylesheet(&mut self, mut op: Op) -> Op {
        if self.context.is_schematron && matches!(op, Op::Local(slot) if self.scopes.is_fallible(slot)) {
            return Op::Xslt(Operation::Apply(undeferred), vec![op.into()]);
        }
        if self.context.dialect == Dialect::Xslt1 {
            if self.context.is_schematron {
                exact_numbers(&mut op);
            }
            op = compatible(op);
        }
        let Op::CallBuiltin(builtin, args, _) = &mut op else { return op };
        if builtin.entry.namespace == DYNAMIC_NAMESPACE {
            let variables = self.scopes.names();
            args.push(Op::ContextItem.into());
            args.extend(
                variables.iter().filter_map(|name| self.scopes.find(name)).map(|slot| Plan::from(Op::Local(slot))),
            );
            return Op::Xslt(
                Operation::Evaluate(Arc::new(DynamicScope { variables, context: self.context() })),
                std::mem::take(args),
            );
        }
        if builtin.entry.namespace != FN_NAMESPACE {
            return op;
        }
        if builtin.entry.local == "current"
            && let Some(slot) = self.scopes.find(&current_variable())
        {
            return Op::Local(slot);
        }
        let Some(operation) = operation(builtin.entry.local).filter(|_| !self.scopes.is_in_inline_function()) else {
            return op;
        };
        let converted = |(arg, wanted): (Plan, &SequenceType)| Op::Convert(Box::new(arg), wanted.clone()).into();
        Op::Xslt(operation, args.drain(..).zip(&builtin.params).map(converted).collect())
    }
}

fn wrap(plan: &mut Plan, operation: Operation) {
    let operand = Plan { op: std::mem::replace(&mut plan.op, Op::Root), span: plan.span };
    plan.op = Op::Xslt(operation, vec![operand]);
}

/// Whether an expression always gives exactly one value of a type.
fn is_one(plan: &Plan, wanted: AtomicType) -> bool {
    match &plan.op {
        Op::Const(Sequence::One(Item::Atomic(value))) => value.type_of() == wanted,
        Op::CallBuiltin(builtin, ..) => {
            builtin.result == SequenceType::new(ItemType::Atomic(wanted), phoenixmldb_xdm::types::Occurrence::One)
        }
        _ => false,
    }
}

fn is_nodes(plan: &Plan) -> bool {
    matches!(&plan.op, Op::Path(_, steps) if matches!(steps.last(), Some(Step::Axis { .. })))
}

pub(crate) fn first_item(plan: &mut Plan) {
    let is_single = match &plan.op {
        Op::Const(value) => value.len() <= 1,
        Op::CallBuiltin(builtin, ..) => !builtin.result.occurrence.accepts_many(),
        op => matches!(op, Op::ContextItem | Op::Position | Op::Last | Op::Count(_) | Op::Arithmetic(..)),
    };
    if !is_single {
        only_first(plan);
        wrap(plan, Operation::First);
    }
}

pub(crate) fn first_string(plan: &mut Plan) {
    if !is_one(plan, AtomicType::String) {
        only_first(plan);
        wrap(plan, Operation::String);
    }
}

fn first_number(plan: &mut Plan, operation: Operation) {
    if let Op::Const(Sequence::One(Item::Atomic(value @ (Atomic::Integer(..) | Atomic::Decimal(_))))) = &mut plan.op {
        *value = Atomic::Double(value.to_double().unwrap_or(f64::NAN));
    } else if !is_one(plan, AtomicType::Double) {
        only_first(plan);
        wrap(plan, operation);
    }
}

/// Like [`first_item`], for a value that becomes a string in which a number has no exponent.
pub(crate) fn first_written(plan: &mut Plan) {
    if is_nodes(plan) || is_one(plan, AtomicType::String) || matches!(plan.op, Op::ContextItem) {
        return first_item(plan);
    }
    wrap(plan, Operation::Apply(|value| Ok(first_without_exponent(value).into())));
}

/// Like [`first_written`], but also spells infinities and negative zero as XPath 1.0 does.
pub(crate) fn first_plain(plan: &mut Plan) {
    if !is_nodes(plan) && !is_one(plan, AtomicType::String) {
        wrap(plan, Operation::Apply(plain_number));
    }
    first_item(plan);
}

/// Adds the conversions of numbers in which XPath 1.0 differs from the compatibility mode of later versions.
fn exact_numbers(op: &mut Op) {
    let Op::CallBuiltin(builtin, args, _) = op else { return };
    for (index, arg) in args.iter_mut().enumerate() {
        let wanted = builtin.param(index);
        let is_string =
            matches!(wanted.item, ItemType::Atomic(AtomicType::String)) && !wanted.occurrence.accepts_many();
        match (builtin.entry.namespace, builtin.entry.local) {
            (FN_NAMESPACE, "sum") if index == 0 => wrap(arg, Operation::Apply(summands)),
            (FN_NAMESPACE, "string" | "concat") => first_plain(arg),
            _ if is_string => first_plain(arg),
            _ => {}
        }
    }
}

/// Adds the implicit conversions of XPath 1.0.
fn compatible(mut op: Op) -> Op {
    let is_text = |plan: &Plan| is_nodes(plan) || is_one(plan, AtomicType::String);
    match &mut op {
        Op::Arithmetic(_, left, right) => {
            [left, right].into_iter().for_each(|side| first_number(side, Operation::ArithmeticOperand))
        }
        Op::Sign(_, operand) => first_number(operand, Operation::ArithmeticOperand),
        Op::Range(left, right) => [left, right].into_iter().for_each(|side| first_item(side)),
        Op::Cast(operand, _, true, _) => first_item(operand),
        Op::CallBuiltin(builtin, args, _) => {
            for (index, arg) in args.iter_mut().enumerate() {
                match builtin.param(index) {
                    wanted if wanted.occurrence.accepts_many() => {}
                    SequenceType { item: ItemType::Atomic(AtomicType::String), .. } => first_string(arg),
                    SequenceType { item: ItemType::Atomic(AtomicType::Double | AtomicType::Numeric), .. } => {
                        first_number(arg, Operation::Number)
                    }
                    _ if matches!(builtin.entry.local, "string" | "concat") => first_written(arg),
                    _ => first_item(arg),
                }
            }
        }
        // Texts are equal by the same rules in all versions, and the usual operation can be answered by a lookup.
        Op::GeneralCompare(compare::Op::Eq | compare::Op::Ne, left, right, _) if is_text(left) && is_text(right) => {
            return op;
        }
        _ => {}
    }
    match op {
        Op::GeneralCompare(operator, left, right, collation) => {
            Op::Xslt(Operation::Compare(operator, collation), vec![*left, *right])
        }
        other => other,
    }
}

fn only_first(plan: &mut Plan) {
    if matches!(&plan.op, Op::Path(_, steps) if matches!(steps.last(), Some(Step::Axis { axis, .. }) if !axis.is_reverse()))
    {
        only_existence(plan);
    }
}

/// Lets a path whose nodes are only tested for existence stop at the first one.
pub(crate) fn only_existence(plan: &mut Plan) {
    match &mut plan.op {
        Op::Path(_, steps) if !rewrite::is_worth_routing(steps) => {
            if let Some(Step::Axis { predicates, .. }) = steps.last_mut()
                && predicates.iter().all(|predicate| matches!(predicate, Predicate::Condition(_)))
            {
                predicates.push(Predicate::Position(1));
            }
        }
        Op::Set(SetOp::Union, parts) if parts.iter().all(is_nodes) => parts.iter_mut().for_each(only_existence),
        _ => {}
    }
}

fn stop_early(plan: &mut Plan) {
    match &mut plan.op {
        Op::Filter(base, predicates) if matches!(predicates[..], [Predicate::Position(1), ..]) => only_first(base),
        Op::And(parts) | Op::Or(parts) => parts.iter_mut().for_each(only_existence),
        Op::Not(operand) | Op::Boolean(operand) | Op::Exists(operand, _) | Op::If(operand, ..) => {
            only_existence(operand)
        }
        Op::Path(_, steps) => {
            let predicates = steps
                .iter_mut()
                .filter_map(|step| if let Step::Axis { predicates, .. } = step { Some(predicates) } else { None });
            for predicate in predicates.flatten() {
                if let Predicate::Condition(condition) = predicate {
                    only_existence(condition);
                }
            }
        }
        _ => {}
    }
    children_mut(&mut plan.op, &mut |child, _| stop_early(child));
}
