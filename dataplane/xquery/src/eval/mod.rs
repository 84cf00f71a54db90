//! Evaluates compiled expressions.
//!
//! ```text
//!  mod.rs (one branch for each operation) ─┬─ operators.rs  path.rs  flwor.rs  maps_and_arrays.rs  errors.rs (try)
//!                                          ├─ construct.rs (trees)              stream.rs (output while evaluating)
//!                                          ├─ function.rs (calls, closures)     convert.rs (function conversion, casts)
//!                                          ├─ update.rs (pending updates)       modules.rs (modules loaded while running)
//!                                          ├─ for the planner's operators: scan.rs  pushdown.rs  access.rs  key_table.rs
//!                                          ├─ sorting and grouping: order_by.rs  tuple_store.rs  document_table.rs
//!                                          └─ for what compile/rewrite made faster: path_summary.rs  shortcuts.rs
//!                                             joins.rs  join_index.rs  loop_invariants.rs  search_indexes.rs
//!                                             keyed_predicates.rs
//! ```
//!
//! Every expression gives a whole sequence. Loops run over slices and rows; no iterator is boxed. The tuples of a FLWOR
//! expression pass through its clauses one at a time, so that only sorting and grouping store them.

mod access;
mod builder;
mod construct;
mod context;
mod convert;
mod document_table;
mod errors;
mod flwor;
mod function;
mod group_partitions;
mod join_index;
mod joins;
mod key_table;
mod keyed_aggregates;
mod keyed_predicates;
mod loop_invariants;
mod maps_and_arrays;
mod merge_sort;
mod modules;
mod operators;
mod order_by;
mod page_winners;
mod path;
mod path_summary;
mod positions;
mod pushdown;
mod runner;
mod scan;
mod search_indexes;
mod shortcuts;
mod single_step;
pub(crate) mod sorting;
mod stream;
mod text;
mod text_sets;
mod tuple_store;
mod update;
mod variables;

#[cfg(test)]
mod eval_test;
#[cfg(test)]
mod optimize_test;

pub(crate) use context::{CallContext, Env, Evaluator, Focus};
pub(crate) use convert::convert;
pub(crate) use merge_sort::merge_sort;
pub(crate) use modules::ModuleRequest;
pub(crate) use path::sorted as sorted_nodes;
pub(crate) use runner::Binding;
pub use runner::Runner;
pub(crate) use search_indexes::RowsByText;
pub(crate) use single_step::step_accepts;
pub(crate) use stream::{produce, serialize};

use crate::compile::plan::{Op, Plan, Predicate, Program};
use crate::context::DynamicContext;
use crate::functions::json_updates::check_conflicts;
use crate::limits;
use context::no_context_item;
use errors::{about_focus, at_plan, with_document_in_message};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::function::Array;
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{Atomic, Item, Sequence, size};
use std::sync::Arc;

/// Runs a program. Returns its value and its pending updates, which are compatible with each other.
pub(crate) fn run(program: &Arc<Program>, dynamic: &DynamicContext) -> Result<(Sequence, PendingUpdates)> {
    let mut evaluator = Evaluator::new(Arc::new(dynamic.clone()), program.clone());
    let result = evaluator.run_body(program);
    let value = result.map_err(|error| with_document_in_message(evaluator.placed(error, 0)))?;
    check_conflicts(evaluator.pending.primitives()).map_err(with_document_in_message)?;
    evaluator.pending.check(0)?;
    Ok((value, evaluator.pending))
}

impl Evaluator {
    fn run_body(&mut self, program: &Program) -> Result<Sequence> {
        self.set_context_item(program)?;
        let mut env = Env::new(program.slots, self.initial.clone());
        let value = self.eval(&program.body, &mut env)?;
        self.flush()?;
        Ok(value)
    }

    /// Evaluates an expression, and gives back the memory that its result does not need.
    pub(crate) fn eval(&mut self, plan: &Plan, env: &mut Env) -> Result<Sequence> {
        match &plan.op {
            Op::Const(value) => return Ok(value.clone()),
            Op::Local(slot) => return Ok(env.slots[*slot].clone()),
            Op::Take(slot) => return Ok(std::mem::take(&mut env.slots[*slot])),
            Op::Global(_) if let Some(value) = self.at_hand(plan, env) => return Ok(value.clone()),
            Op::ContextItem if let Some(focus) = &env.focus => return Ok(Sequence::One(focus.item.clone())),
            Op::Path(..) if let Some(result) = self.plain_path(plan, env) => return result,
            _ => {}
        }
        let held = self.dynamic.budget.held_bytes();
        let result = self.on_stack(|this| {
            this.charge(1)?;
            this.op(&plan.op, env)
        });
        if let Ok(value) = &result {
            self.keep(held, value);
        }
        result.map_err(|error| at_plan(error, plan))
    }

    /// The value of an expression that needs no evaluation.
    #[inline]
    pub(crate) fn at_hand<'a>(&'a self, plan: &'a Plan, env: &'a Env) -> Option<&'a Sequence> {
        match &plan.op {
            Op::Const(value) => Some(value),
            Op::Local(slot) => Some(&env.slots[*slot]),
            Op::Global(index) => {
                if let context::GlobalState::Set(value) = &self.globals[*index] {
                    Some(value)
                } else {
                    None
                }
            }
            _ => None,
        }
    }

    /// Gives back all memory taken since `held` was measured, except that of `value`.
    #[inline]
    pub(crate) fn keep(&self, held: u64, value: &Sequence) {
        let budget = &self.dynamic.budget;
        if budget.held_bytes() > held {
            budget.shrink_to(held.saturating_add(size::of_sequence(value)));
        }
    }

    /// Charges steps of work. The shared budget is charged for about a thousand at a time.
    #[inline]
    pub(crate) fn charge(&self, steps: usize) -> Result<()> {
        let waiting = self.uncharged.get().saturating_add(steps);
        self.uncharged.set(waiting);
        if waiting < limits::CHARGE_STEPS_MAX { Ok(()) } else { self.flush() }
    }

    /// Charges the budget for all steps so far.
    fn flush(&self) -> Result<()> {
        self.dynamic.budget.charge(self.uncharged.take() as u64)
    }

    fn op(&mut self, op: &Op, env: &mut Env) -> Result<Sequence> {
        Ok(match op {
            Op::Const(value) => value.clone(),
            Op::Local(slot) => env.slots[*slot].clone(),
            Op::Take(slot) => std::mem::take(&mut env.slots[*slot]),
            Op::Global(index) => self.global(*index)?,
            Op::ContextItem => Sequence::One(env.focus.as_ref().ok_or_else(no_context_item)?.item.clone()),
            Op::Position => Sequence::from(Atomic::count(env.focus.as_ref().ok_or_else(no_context_item)?.position)),
            Op::Last => Sequence::from(Atomic::count(env.focus.as_ref().ok_or_else(no_context_item)?.size)),
            Op::Sequence(parts) => {
                let values = parts.iter().map(|part| self.eval(part, env)).collect::<Result<Vec<_>>>()?;
                if let [Plan { op: Op::Take(_), .. }, ..] = &parts[..] {
                    self.forget_memos_of(&values[0]);
                }
                self.concat(values)?
            }
            Op::Let(slot, declared, value, body) => {
                let value = self.eval(value, env)?;
                env.slots[*slot] = self.bound(value, declared.as_ref())?;
                let result = self.eval(body, env);
                env.slots[*slot] = Sequence::Empty;
                return result;
            }
            Op::Flwor(clauses, result) => self.flwor(clauses, result, env)?,
            Op::Quantified(every, clauses, condition) => self.quantified(*every, clauses, condition, env)?.into(),
            Op::If(condition, then, otherwise) => {
                let branch = if self.truth(condition, env)? { then } else { otherwise };
                return self.eval(branch, env);
            }
            Op::Switch(operand, cases, default, collation) => {
                let value = self.optional_atomic(operand, env)?;
                let how = self.comparison(collation);
                for (operands, result) in cases {
                    for case in operands {
                        let case = self.optional_atomic(case, env)?;
                        let same = match (&value, &case) {
                            (None, None) => true,
                            (Some(a), Some(b)) => phoenixmldb_xdm::atomic::compare::deep_equal(a, b, &how),
                            _ => false,
                        };
                        if same {
                            return self.eval(result, env);
                        }
                    }
                }
                return self.eval(default, env);
            }
            Op::Typeswitch(operand, cases, slot, default) => {
                let value = self.eval(operand, env)?;
                for (types, slot, result) in cases {
                    if types.iter().any(|wanted| wanted.matches(&value)) {
                        if let Some(slot) = slot {
                            env.slots[*slot] = value;
                        }
                        return self.eval(result, env);
                    }
                }
                if let Some(slot) = slot {
                    env.slots[*slot] = value;
                }
                return self.eval(default, env);
            }
            Op::Try(body, catches) => self.try_catch(body, catches, env)?,
            Op::Or(_)
            | Op::And(_)
            | Op::Not(_)
            | Op::Boolean(_)
            | Op::Exists(..)
            | Op::GeneralCompare(..)
            | Op::InstanceOf(..)
            | Op::TextTest(..)
            | Op::Castable(..) => self.truth_of(op, env)?.into(),
            Op::Count(operand) => Sequence::from(Atomic::count(self.count(operand, env)?)),
            Op::Memo(memo, slots, focus, plan) => return self.memo(*memo, slots, *focus, plan, env),
            Op::ValueCompare(op, left, right, collation) => self.value_compare(*op, left, right, collation, env)?,
            Op::NodeCompare(op, left, right) => self.node_compare(*op, left, right, env)?,
            Op::Range(left, right) => self.range(left, right, env)?,
            Op::Arithmetic(op, left, right) => Sequence::from(self.arithmetic((*op, left, right), env)?),
            Op::Sign(minus, operand) => self.sign(*minus, operand, env)?,
            Op::Concat(parts) => {
                let mut text = String::new();
                for part in parts {
                    if let Some(value) = self.optional_atomic(part, env)? {
                        let before = text.len();
                        self.dynamic.budget.write_text(&value, &mut text)?;
                        self.hold_written((text.len() - before) as u64)?;
                    }
                }
                Sequence::string(text)
            }
            Op::Join(parts) => {
                let mut text = String::new();
                for part in parts {
                    let value = self.eval(part, env)?;
                    let before = text.len();
                    self.join_into(&value, &mut text)?;
                    self.hold_written((text.len() - before) as u64)?;
                }
                Sequence::string(text)
            }
            Op::Set(op, parts) => self.node_set(*op, parts, env)?,
            Op::SimpleMap(left, right) => {
                let input = self.eval(left, env)?;
                let mut parts = Vec::new();
                self.for_each_focus(&input, env, |this, env| {
                    this.hold(size::ITEM_BYTES)?;
                    parts.push(this.eval(right, env)?);
                    Ok(())
                })?;
                self.concat(parts)?
            }
            Op::Filter(base, predicates) => {
                if let (Op::Sequence(parts), [Predicate::Position(position)]) = (&base.op, &predicates[..]) {
                    return self.nth(parts, *position, env);
                }
                let base = self.eval(base, env)?;
                self.filter(base, predicates, env)?
            }
            Op::Root => {
                let focus = env.focus.as_ref().ok_or_else(no_context_item)?;
                let Item::Node(node) = &focus.item else {
                    return Err(fail("XPTY0020", "the context item is not a node, so it has no root"));
                };
                let root = node.root();
                if root.kind() != phoenixmldb_xdm::NodeKind::Document {
                    return Err(fail("XPDY0050", "the root of the tree is not a document node"));
                }
                Sequence::from(root)
            }
            Op::Path(base, steps) => self.path(base.as_deref(), steps, env)?,
            Op::TreatAs(operand, target) => {
                let value = self.eval(operand, env)?;
                if !target.matches(&value) {
                    return Err(fail("XPDY0050", format!("the value does not match the type {target}")));
                }
                value
            }
            Op::Cast(operand, target, optional, context) => self.cast(operand, *target, *optional, context, env)?,
            Op::CastList(operand, item, optional, only_test) => {
                let cast = self.eval(operand, env).and_then(|value| convert::cast_list(&value, *item, *optional));
                match (cast, only_test) {
                    (cast, true) => cast.is_ok().into(),
                    (cast, false) => cast?,
                }
            }
            Op::CallBuiltin(builtin, args, context) => self.call_builtin(builtin, args, context, env)?,
            Op::CallUser(index, args) => {
                let plan = self.program.functions[*index].clone();
                let mut values = Vec::with_capacity(plan.slots);
                for arg in args {
                    values.push(self.eval(arg, env)?);
                }
                self.call_plan(&plan, values, &[])?
            }
            Op::TailCall(args) => {
                let args = args.iter().map(|arg| self.eval(arg, env)).collect::<Result<Vec<_>>>()?;
                self.tail = Some(args);
                Sequence::Empty
            }
            Op::CallDynamic(function, args) => self.call_dynamic(function, args, env)?,
            Op::FunctionRef(reference) => self.function_item(reference, env),
            Op::Closure(plan, captures) => function::closure(plan, captures, self.home, env),
            Op::Update(update, context) => {
                self.effects.others += 1;
                self.update(update, context, env)?
            }
            Op::Map(entries) => self.map(entries, env)?,
            Op::SquareArray(members) => {
                let members = members.iter().map(|member| self.eval(member, env)).collect::<Result<Vec<_>>>()?;
                let array = Array::new(members);
                self.hold(array.held_bytes())?;
                Sequence::from(Item::Function(array.into()))
            }
            Op::CurlyArray(content) => {
                let content = self.eval(content, env)?;
                self.hold(size::places(2 * content.len()))?;
                let members = content.iter().map(Sequence::One).collect();
                let array = Array::new(members);
                self.hold(array.held_bytes())?;
                Sequence::from(Item::Function(array.into()))
            }
            Op::Lookup(base, key) => self.lookup(base, key, env)?,
            Op::Construct(construct, context) => {
                self.effects.constructions += 1;
                self.construct(construct, context, env)?
            }
            Op::Convert(operand, wanted) => {
                let value = self.eval(operand, env)?;
                self.converted_argument(value, wanted)?
            }
            Op::Scan(scan) => self.scan(scan, env)?,
            Op::Prefetch(prefetch) => self.prefetch(prefetch, env)?,
            Op::Deliver(delivery) if self.deliver(delivery, env)? => Sequence::Empty,
            Op::Deliver(delivery) => return self.eval(&delivery.otherwise, env),
            Op::Choose(choice) => {
                let chosen = self.choose(choice, env)?;
                return self.eval(chosen, env);
            }
            Op::Xslt(operation, operands) => {
                self.effects.others += u64::from(!operation.is_pure());
                return self.xslt_operation(operation, operands, env);
            }
            Op::Fail(code, message) => return Err(fail(code, message.clone())),
        })
    }

    /// The item at a position of a list of expressions. Expressions behind it are not evaluated (§2.3.4).
    fn nth(&mut self, parts: &[Plan], position: i64, env: &mut Env) -> Result<Sequence> {
        let Some(mut left) = path::place_of(position) else { return Ok(Sequence::Empty) };
        for part in parts {
            let value = self.eval(part, env)?;
            match left.checked_sub(value.len()) {
                None => return Ok(value.slice(left, left + 1)),
                Some(behind) => left = behind,
            }
        }
        Ok(Sequence::Empty)
    }

    /// Runs `f` for each item, with the item as the focus.
    pub(crate) fn for_each_focus(
        &mut self,
        input: &Sequence,
        env: &mut Env,
        mut f: impl FnMut(&mut Self, &mut Env) -> Result<()>,
    ) -> Result<()> {
        let outer = env.focus.take();
        let size = input.len();
        let mut result = Ok(());
        for (index, item) in input.iter().enumerate() {
            result = result.and_then(|()| self.charge(1));
            if result.is_err() {
                break;
            }
            env.focus = Some(Focus { item, position: index + 1, size });
            result = f(self, env).map_err(|error| about_focus(error, env));
        }
        env.focus = outer;
        result
    }
}
