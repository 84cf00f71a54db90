//! Conversions and comparisons in XPath 1.0 compatibility mode (XPath 3.1 §3.1.5.2, §3.5, §3.7.2).

use crate::compile::plan::{Plan, SharedCollation};
use crate::eval::{Env, Evaluator};
use crate::xslt::numbers::first_without_exponent;
use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Sequence, Str, size};

pub(super) fn first(value: Sequence) -> Option<Item> {
    if let Sequence::One(item) = value { Some(item) } else { value.first() }
}

pub(super) fn string(value: Sequence) -> Result<Sequence> {
    Ok(match first_without_exponent(value) {
        Some(item @ Item::Atomic(Atomic::String(..))) => Sequence::One(item),
        Some(item) => Sequence::string(item.string_value()?),
        None => Sequence::string(Str::new()),
    })
}

fn number_in(text: &str) -> f64 {
    parse_double(text.trim_ascii()).unwrap_or(f64::NAN)
}

/// What `fn:number` returns for a value.
pub(super) fn number_of(value: &Atomic) -> f64 {
    match value {
        Atomic::Untyped(text) | Atomic::String(text, _) => number_in(text),
        other => other
            .to_double()
            .or_else(|| other.cast_as(AtomicType::Double, &|_| None).ok()?.to_double())
            .unwrap_or(f64::NAN),
    }
}

fn item_number(item: &Item) -> Result<f64> {
    Ok(match item {
        Item::Node(node) => number_in(node.string_value()),
        Item::Atomic(value) => number_of(value),
        Item::Function(_) => Sequence::One(item.clone()).atomize()?.first().map_or(f64::NAN, number_of),
    })
}

pub(super) fn number(value: Sequence) -> Result<Sequence> {
    Ok(Atomic::Double(first(value).map_or(Ok(f64::NAN), |item| item_number(&item))?).into())
}

const fn is_numeric(value: &Atomic) -> bool {
    matches!(value, Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) | Atomic::Float(_))
}

/// Whether XPath 1.0 has a type for the value, unlike dates and durations.
fn is_basic(value: &Atomic) -> bool {
    is_numeric(value) || value.as_text().is_some() || value.as_boolean().is_some()
}

pub(super) fn arithmetic_operand(value: Sequence) -> Result<Sequence> {
    match first(value) {
        Some(Item::Atomic(value)) if !is_basic(&value) => Ok(value.into()),
        item => number(item.into()),
    }
}

fn text_of(item: &Item) -> Option<&str> {
    match item {
        Item::Node(node) => Some(node.string_value()),
        Item::Atomic(value) => value.as_text().map(Str::as_str),
        Item::Function(_) => None,
    }
}

const fn is_equality(op: compare::Op) -> bool {
    matches!(op, compare::Op::Eq | compare::Op::Ne)
}

/// Decides the usual comparisons, those of at most one item on each side, without atomizing.
fn compare_items(op: compare::Op, left: &Sequence, right: &Sequence) -> Option<bool> {
    let is_plain = |item: &Item| text_of(item).is_some() || item.as_atomic().is_some_and(is_numeric);
    match (left, right) {
        (Sequence::One(a), Sequence::One(b)) => match text_of(a).zip(text_of(b)) {
            Some((a, b)) if is_equality(op) => Some((a == b) == (op == compare::Op::Eq)),
            _ if is_plain(a) && is_plain(b) => Some(op.holds(item_number(a).ok()?.partial_cmp(&item_number(b).ok()?))),
            _ => None,
        },
        (Sequence::Empty, Sequence::One(item)) | (Sequence::One(item), Sequence::Empty) if is_plain(item) => {
            Some(false)
        }
        _ => None,
    }
}

fn compare_values(op: compare::Op, a: &Atomic, b: &Atomic, how: &Comparison) -> Result<bool> {
    if is_numeric(a) || is_numeric(b) || !is_equality(op) && is_basic(a) && is_basic(b) {
        return Ok(op.holds(number_of(a).partial_cmp(&number_of(b))));
    }
    if matches!(a, Atomic::String(..)) || matches!(b, Atomic::String(..)) {
        return compare::value_compare(op, &Atomic::string(a.to_str()), &Atomic::string(b.to_str()), how);
    }
    compare::general_compare(op, a, b, how)
}

impl Evaluator {
    pub(crate) fn compare_loosely(
        &mut self,
        op: compare::Op,
        operands: &[Plan],
        collation: &SharedCollation,
        env: &mut Env,
    ) -> Result<bool> {
        let mut computed = [Sequence::Empty, Sequence::Empty];
        for (operand, value) in operands.iter().zip(&mut computed) {
            if self.at_hand(operand, env).is_none() {
                *value = self.eval(operand, env)?;
            }
        }
        let left = self.at_hand(&operands[0], env).unwrap_or(&computed[0]);
        let right = self.at_hand(&operands[1], env).unwrap_or(&computed[1]);
        if collation.is_none()
            && let Some(holds) = compare_items(op, left, right)
        {
            return Ok(holds);
        }
        if [left, right]
            .iter()
            .any(|side| matches!(side, Sequence::One(Item::Atomic(Atomic::Boolean(_) | Atomic::JsonBoolean(_)))))
        {
            return Ok(op.holds(Some(left.effective_boolean_value()?.cmp(&right.effective_boolean_value()?))));
        }
        if is_equality(op)
            && [left, right]
                .iter()
                .all(|side| matches!(side, Sequence::Nodes(..)) || side.iter().all(|item| text_of(&item).is_some()))
        {
            return self.general_compare(op, &left.clone(), &right.clone(), collation);
        }
        self.hold(size::places(left.len().saturating_add(right.len())))?;
        let how = self.comparison(collation);
        let right = right.atomize()?;
        for a in &left.atomize()? {
            self.charge(right.len())?;
            for b in &right {
                if compare_values(op, a, b, &how)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
