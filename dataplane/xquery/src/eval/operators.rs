//! Comparisons, logic, arithmetic and ranges (XQuery 3.1 §3.4 to §3.8).

use super::Evaluator;
use super::context::Env;
use super::convert::required_null;
use super::text_sets::TextSet;
use crate::compile::plan::{NodeOp, Op, Plan, SharedCollation};
use crate::xslt::plan::Operation;
use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::atomic::{Integer, arithmetic};
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Node, Sequence, size};

/// Number of values from which on the sides of a comparison are compared with a hash set instead of pair by pair.
const HASHED_FROM: usize = 8;

/// Levels of a calculation that are searched for small integers before anything is evaluated. If another value is found
/// at the bottom, each level searches again.
const SMALL_LEVELS_MAX: usize = 8;

/// The value of a calculation on constants and variables that are small integers; `None` when another value takes part
/// or the result is not small. Most calculations in loops are of this kind, and this is faster than moving values of
/// any type around.
pub(super) fn small(plan: &Plan, env: &Env) -> Option<i64> {
    small_within(plan, env, SMALL_LEVELS_MAX)
}

fn small_within(plan: &Plan, env: &Env, levels: usize) -> Option<i64> {
    let value = match &plan.op {
        Op::Const(value) => value,
        Op::Local(slot) => &env.slots[*slot],
        Op::Arithmetic(op, left, right) => {
            let levels = levels.checked_sub(1)?;
            return whole(*op, small_within(left, env, levels)?, small_within(right, env, levels)?);
        }
        _ => return None,
    };
    match value {
        Sequence::One(Item::Atomic(Atomic::Integer(value, _))) => value.to_i64(),
        _ => None,
    }
}

/// The result of an operation if it is a small integer.
fn whole(op: arithmetic::Op, a: i64, b: i64) -> Option<i64> {
    match op {
        arithmetic::Op::Add => a.checked_add(b),
        arithmetic::Op::Subtract => a.checked_sub(b),
        arithmetic::Op::Multiply => a.checked_mul(b),
        arithmetic::Op::IDiv => a.checked_div(b),
        arithmetic::Op::Mod => a.checked_rem(b),
        arithmetic::Op::Div => None,
    }
}

/// Makes the error for an operand that has this many values instead of at most one.
pub(super) type Several = fn(&Sequence, usize) -> Box<Error>;

/// What to do about an operand that is a JSON array, for which the usual `[1]` and `for` make no difference.
pub(super) fn array_advice(operand: &Sequence) -> Option<&'static str> {
    let is_array =
        matches!(operand.first(), Some(Item::Node(node)) if node.tree.json_value(node.pre) == Some(JsonValue::Array));
    is_array.then_some(
        "; the operand is a JSON array, so select one item with a/_[1], or process each with for $item in a/_",
    )
}

fn several_values(operand: &Sequence, count: usize) -> Box<Error> {
    fail("XPTY0004", format!("expected at most one value, found {count}{}", array_advice(operand).unwrap_or_default()))
}

/// An operator and its operands.
type Calculation<'p> = (arithmetic::Op, &'p Plan, &'p Plan);

impl Evaluator {
    pub(crate) fn comparison(&self, collation: &SharedCollation) -> Comparison {
        Comparison { implicit_zone: self.dynamic.implicit_zone(), collation: collation.clone() }
    }

    /// The effective boolean value of an expression.
    pub(crate) fn truth(&mut self, plan: &Plan, env: &mut Env) -> Result<bool> {
        let result = match &plan.op {
            Op::Or(_)
            | Op::And(_)
            | Op::Not(_)
            | Op::Boolean(_)
            | Op::Exists(..)
            | Op::GeneralCompare(..)
            | Op::InstanceOf(..)
            | Op::TextTest(..)
            | Op::Xslt(Operation::Compare(..), _)
            | Op::Castable(..) => {
                let held = self.dynamic.budget.held_bytes();
                let result = self.on_stack(|this| {
                    this.charge(1)?;
                    this.truth_of(&plan.op, env)
                });
                self.dynamic.budget.shrink_to(held);
                result
            }
            _ => {
                if let Some(view) = self.view(plan, env) {
                    return Ok(view.tree.has_true(&self.routes[view.id].rows[view.range]));
                }
                return self.eval(plan, env)?.effective_boolean_value();
            }
        };
        result.map_err(|error| super::at_plan(error, plan))
    }

    /// Evaluates operations whose result is a boolean.
    pub(super) fn truth_of(&mut self, op: &Op, env: &mut Env) -> Result<bool> {
        match op {
            Op::Or(parts) => {
                for part in parts {
                    if self.truth(part, env)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Op::And(parts) => {
                for part in parts {
                    if !self.truth(part, env)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Op::Not(operand) => Ok(!self.truth(operand, env)?),
            Op::Boolean(operand) => self.truth(operand, env),
            Op::Exists(operand, exists) => Ok(self.exists(operand, env)? == *exists),
            Op::TextTest(test, text, part) => self.text_test(*test, text, part, env),
            Op::GeneralCompare(op, left, right, collation) => {
                if let Some(holds) = self.compare_view(*op, left, right, collation, env)? {
                    return Ok(holds);
                }
                let left = self.eval(left, env)?;
                if left.is_empty() {
                    // The other side need not be evaluated (§2.3.4).
                    return Ok(false);
                }
                if let Some(holds) = self.compare_with_view(*op, &left, right, collation, env)? {
                    return Ok(holds);
                }
                let right = self.eval(right, env)?;
                self.general_compare(*op, &left, &right, collation)
            }
            Op::Xslt(Operation::Compare(op, collation), operands) => {
                self.compare_loosely(*op, operands, collation, env)
            }
            Op::InstanceOf(operand, target) => Ok(target.matches(&self.eval(operand, env)?)),
            Op::Castable(operand, target, optional, context) => {
                let values = match self.eval(operand, env)?.atomize() {
                    Ok(values) => values,
                    Err(_) => return Ok(false),
                };
                Ok(match &values[..] {
                    [] => *optional,
                    [value] => value.castable_as(*target, &|prefix| context.namespace(prefix)),
                    _ => false,
                })
            }
            _ => unreachable!("called for expressions that are booleans"),
        }
    }

    pub(crate) fn general_compare(
        &mut self,
        op: compare::Op,
        left: &Sequence,
        right: &Sequence,
        collation: &SharedCollation,
    ) -> Result<bool> {
        if let (Sequence::One(Item::Node(node)), Sequence::One(Item::Atomic(Atomic::String(text, _))), None) =
            (left, right, collation)
            && !node.tree.has_json()
        {
            return Ok(op.holds(Some(node.string_value().cmp(text))));
        }
        let how = self.comparison(collation);
        // Comparisons such as `position() = 1 to 3` need no list of integers.
        if let (Sequence::One(Item::Atomic(Atomic::Integer(value, _))), Sequence::Range(first, last), compare::Op::Eq) =
            (left, right, op)
        {
            return Ok(value.to_i64().is_some_and(|value| (*first..=*last).contains(&value)));
        }
        let (short, long) = if left.len() <= right.len() { (left, right) } else { (right, left) };
        if short.len() < HASHED_FROM
            && let Some(texts) = self.text_sets.of(op, long, collation)
        {
            let values = short.atomize()?;
            if values.iter().all(|value| value.as_text().is_some()) {
                return Ok(values.iter().any(|value| texts.has_value(value)));
            }
        }
        if let Some(holds) = self.compare_by_index(op, short, long, collation) {
            self.charge(short.len())?;
            return Ok(holds);
        }
        for side in [left, right] {
            if matches!(side, Sequence::Range(..)) {
                self.hold(size::places(side.len()))?;
            }
        }
        let left = left.atomize()?;
        let right = right.atomize()?;
        if left.len() >= HASHED_FROM
            && right.len() >= HASHED_FROM
            && op == compare::Op::Eq
            && how.collation.is_none()
            && right.iter().all(|value| value.as_text().is_some())
            && let Some(known) = TextSet::of(&left)
        {
            self.charge(right.len())?;
            return Ok(right.iter().any(|value| known.has_value(value)));
        }
        for a in &left {
            self.charge(right.len())?;
            for b in &right {
                if compare::general_compare(op, a, b, &how)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The value of an operand that has at most one. Error: XPTY0004 for several values.
    pub(super) fn optional_atomic(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Atomic>> {
        self.atomic_unless(plan, env, several_values)
    }

    /// As [`Self::optional_atomic`] for a key of `order by` or `group by`, at which its errors point.
    pub(super) fn key_value(&mut self, plan: &Plan, env: &mut Env, several: Several) -> Result<Option<Atomic>> {
        self.atomic_unless(plan, env, several).map_err(|error| super::at_plan(error, plan))
    }

    fn atomic_unless(&mut self, plan: &Plan, env: &mut Env, several: Several) -> Result<Option<Atomic>> {
        let at_hand = match &plan.op {
            Op::Const(Sequence::One(Item::Atomic(value))) => Some(value.clone()),
            Op::Local(slot) => match &env.slots[*slot] {
                Sequence::One(Item::Atomic(value)) => Some(value.clone()),
                _ => None,
            },
            Op::Arithmetic(op, left, right) => match self.calculated(plan, (*op, left, right), env)? {
                None => return Ok(None),
                value => value,
            },
            _ => None,
        };
        if let Some(value) = at_hand {
            self.charge_number(&value)?;
            return Ok(Some(value));
        }
        let value = self.eval(plan, env)?;
        self.at_most_one(value, several)
    }

    fn at_most_one(&mut self, value: Sequence, several: Several) -> Result<Option<Atomic>> {
        match value {
            Sequence::Empty | Sequence::Null => Ok(None),
            Sequence::One(Item::Atomic(value)) => {
                self.charge_number(&value)?;
                Ok(Some(value))
            }
            other => {
                if let Sequence::Range(first, last) = &other
                    && first < last
                {
                    return Err(several(&other, other.len()));
                }
                let mut values = other.atomize()?;
                if values.len() > 1 { Err(several(&other, values.len())) } else { Ok(values.pop()) }
            }
        }
    }

    /// The value of an operand that has exactly one. Error: XPTY0004.
    pub(crate) fn single_atomic(&mut self, plan: &Plan, env: &mut Env, what: &str) -> Result<Atomic> {
        let value = self.required_atomic(plan, env)?;
        value.ok_or_else(|| fail("XPTY0004", format!("{what} must not be empty")))
    }

    /// As [`Self::optional_atomic`] for an operand that must not be empty, where a JSON `null` counts as its text.
    pub(super) fn required_atomic(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Atomic>> {
        let value = self.eval(plan, env)?;
        if matches!(&value, Sequence::One(Item::Node(node)) if node.tree.json_value(node.pre) == Some(JsonValue::Null))
        {
            return Ok(Some(required_null()));
        }
        self.at_most_one(value, several_values)
    }

    pub(super) fn value_compare(
        &mut self,
        op: compare::Op,
        left: &Plan,
        right: &Plan,
        collation: &SharedCollation,
        env: &mut Env,
    ) -> Result<Sequence> {
        let Some(left) = self.optional_atomic(left, env)? else { return Ok(Sequence::Empty) };
        let Some(right) = self.optional_atomic(right, env)? else { return Ok(Sequence::Empty) };
        Ok(compare::value_compare(op, &left, &right, &self.comparison(collation))?.into())
    }

    fn optional_node(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Node>> {
        let value = self.eval(plan, env)?;
        match (value.len(), value.first()) {
            (0, _) => Ok(None),
            (1, Some(Item::Node(node))) => Ok(Some(node)),
            _ => Err(fail("XPTY0004", "each operand of a node comparison must be a single node")),
        }
    }

    pub(super) fn node_compare(&mut self, op: NodeOp, left: &Plan, right: &Plan, env: &mut Env) -> Result<Sequence> {
        let Some(left) = self.optional_node(left, env)? else { return Ok(Sequence::Empty) };
        let Some(right) = self.optional_node(right, env)? else { return Ok(Sequence::Empty) };
        let holds = match op {
            NodeOp::Is => left == right,
            NodeOp::Precedes => left.document_order(&right).is_lt(),
            NodeOp::Follows => left.document_order(&right).is_gt(),
        };
        Ok(holds.into())
    }

    fn optional_integer(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Integer>> {
        let Some(value) = self.optional_atomic(plan, env)? else { return Ok(None) };
        let value = match value {
            Atomic::Untyped(_) | Atomic::JsonNumber(_) => value.cast_as(AtomicType::Integer, &|_| None)?,
            other => other,
        };
        match value {
            Atomic::Integer(value, _) => Ok(Some(value)),
            other => Err(fail(
                "XPTY0004",
                format!("the operands of a range expression must be integers, not {}", other.type_of()),
            )),
        }
    }

    pub(super) fn range(&mut self, left: &Plan, right: &Plan, env: &mut Env) -> Result<Sequence> {
        let Some(first) = self.optional_integer(left, env)? else { return Ok(Sequence::Empty) };
        let Some(last) = self.optional_integer(right, env)? else { return Ok(Sequence::Empty) };
        let integer = |value: Integer| Item::Atomic(Atomic::Integer(value, AtomicType::Integer));
        if first > last {
            return Ok(Sequence::Empty);
        }
        let length = last.checked_sub(&first).and_then(|length| length.to_i64()).filter(|length| *length < i64::MAX);
        let length = length.ok_or_else(|| fail("FOAR0002", "the range is too long"))?;
        match (first.to_i64(), last.to_i64()) {
            _ if length == 0 => Ok(Sequence::from(integer(first))),
            (Some(first), Some(last)) => Ok(Sequence::Range(first, last)),
            _ => {
                let number_bytes = last.held_bytes().max(first.held_bytes());
                let count = length.unsigned_abs() + 1;
                self.hold(count.saturating_mul(size::ITEM_BYTES + number_bytes))?;
                let member = |offset: i64| first.checked_add(&Integer::from(offset)).map(integer);
                let members = (0..=length).map(member).collect::<Option<Vec<Item>>>();
                members.map(Sequence::from).ok_or_else(|| fail("FOAR0002", "an integer is too large"))
            }
        }
    }

    /// The value of a calculation that is itself an operand. Does the same as [`Self::eval`], but makes no sequence.
    fn calculated(&mut self, plan: &Plan, parts: Calculation<'_>, env: &mut Env) -> Result<Option<Atomic>> {
        let held = self.dynamic.budget.held_bytes();
        let result = self.on_stack(|this| {
            this.charge(1)?;
            this.arithmetic(parts, env)
        });
        let budget = &self.dynamic.budget;
        if let Ok(value) = &result
            && budget.held_bytes() > held
        {
            budget.shrink_to(held.saturating_add(value.as_ref().map_or(0, size::of_number)));
        }
        result.map_err(|error| super::at_plan(error, plan))
    }

    pub(super) fn arithmetic(&mut self, parts: Calculation<'_>, env: &mut Env) -> Result<Option<Atomic>> {
        let (op, left, right) = parts;
        if let Some(value) = small(left, env).and_then(|left| whole(op, left, small(right, env)?)) {
            return Ok(Some(Atomic::integer(value)));
        }
        let Some(left) = self.operand(left, env)? else { return Ok(None) };
        let Some(right) = self.operand(right, env)? else { return Ok(None) };
        if let (Atomic::Integer(a, _), Atomic::Integer(b, _)) = (&left, &right)
            && let (Some(a), Some(b)) = (a.to_i64(), b.to_i64())
            && let Some(value) = whole(op, a, b)
        {
            return Ok(Some(Atomic::integer(value)));
        }
        let result = arithmetic::apply(op, &left, &right, self.dynamic.implicit_zone())?;
        self.hold_number(&result)?;
        Ok(Some(result))
    }

    /// The operand of a calculation. Untyped values become doubles, here or in the calculation.
    fn operand(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Atomic>> {
        let is_number = matches!(plan.op, Op::Const(_) | Op::Arithmetic(..));
        match if is_number { None } else { self.number(plan, env) } {
            Some(number) => Ok(Some(number)),
            None => self.optional_atomic(plan, env),
        }
    }

    pub(super) fn sign(&mut self, minus: bool, operand: &Plan, env: &mut Env) -> Result<Sequence> {
        let Some(value) = self.optional_atomic(operand, env)? else { return Ok(Sequence::Empty) };
        let negated = arithmetic::negate(&value)?;
        // Unary plus checks and converts its operand as minus does, so it is minus applied twice.
        Ok(Sequence::from(if minus { negated } else { arithmetic::negate(&negated)? }))
    }
}
