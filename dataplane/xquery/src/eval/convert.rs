//! The function conversion rules (XQuery 3.1 §3.1.5.2), and casts.

use super::context::Env;
use super::operators::array_advice;
use super::{Evaluator, function};
use crate::compile::plan::Plan;
use crate::context::StaticContext;
use phoenixmldb_xdm::atomic::parse_number;
use phoenixmldb_xdm::error::{Result, fail};

use phoenixmldb_xdm::types::{ItemType, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Function, Item, NodeKind, Sequence, Str};
use std::sync::Arc;

impl Evaluator {
    /// Checks the value of a variable against its declared type. Error:
    /// XPTY0004.
    pub(super) fn bound(&mut self, value: Sequence, declared: Option<&SequenceType>) -> Result<Sequence> {
        match declared {
            None => Ok(value),
            Some(wanted) if wanted.matches(&value) => match needs_promotion(&value, wanted) {
                true => convert(value, wanted),
                false => Ok(value),
            },
            Some(wanted) => Err(mismatch(&value, wanted)),
        }
    }

    pub(super) fn cast(
        &mut self,
        operand: &Plan,
        target: AtomicType,
        optional: bool,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Sequence> {
        let value = if optional { self.optional_atomic(operand, env)? } else { self.required_atomic(operand, env)? };
        match value {
            Some(value) => Ok(Sequence::from(value.cast_as(target, &|prefix| context.namespace(prefix))?)),
            None if optional => Ok(Sequence::Empty),
            None => Err(fail("XPTY0004", format!("the empty sequence cannot be cast to {target}"))),
        }
    }
}

/// What stands in for a JSON `null` where the empty sequence would be a type error: its string value.
pub(super) fn required_null() -> Atomic {
    Atomic::Untyped(Str::default())
}

/// Casts to a list type. Errors: XPTY0004, FORG0001.
pub(super) fn cast_list(value: &Sequence, item: AtomicType, optional: bool) -> Result<Sequence> {
    let values = value.atomize()?;
    let text = match &values[..] {
        [] if optional => return Ok(Sequence::Empty),
        [Atomic::Untyped(text) | Atomic::JsonNumber(text) | Atomic::String(text, _)] => text.clone(),
        _ => return Err(fail("XPTY0004", "a cast to a list type requires a single string")),
    };
    let mut items = Vec::new();
    for word in text.split_ascii_whitespace() {
        items.push(Item::Atomic(Atomic::string(word).cast_as(item, &|_| None)?));
    }
    if items.is_empty() {
        return Err(fail("FORG0001", format!("a list of {item} must have at least one item")));
    }
    Ok(Sequence::from(items))
}

/// Whether a value that matches a type does so only because the numbers of JSON variables are accepted as doubles.
fn needs_promotion(value: &Sequence, wanted: &SequenceType) -> bool {
    matches!(wanted.item, ItemType::Atomic(AtomicType::Double))
        && value.iter().any(|item| item.as_atomic().is_some_and(Atomic::is_typed_json_number))
}

/// Converts an argument or a result to the declared type. Errors: XPTY0004, FORG0001, FOTY0013.
pub(crate) fn convert(value: Sequence, wanted: &SequenceType) -> Result<Sequence> {
    if wanted.matches(&value) && !needs_promotion(&value, wanted) {
        return function::coerce_all(value, wanted);
    }
    if let (ItemType::Atomic(target), Sequence::One(item @ Item::Node(node))) = (&wanted.item, &value)
        && wanted.occurrence.accepts(1)
        && !node.tree.has_structured(&[node.pre])
    {
        // Reads numbers directly from the node, without making a text first.
        let is_untyped = !matches!(node.kind(), NodeKind::Comment | NodeKind::ProcessingInstruction);
        if is_untyped
            && !node.is_namespace()
            && let Some(number) = parse_number(node.string_value(), *target)
        {
            return Ok(Sequence::from(number));
        }
        let value = match value.atomize()?.pop() {
            Some(value) => value,
            None if wanted.occurrence.accepts(0) => return Ok(Sequence::Empty),
            None => required_null(),
        };
        let converted = convert_atomic(value, *target, wanted);
        return Ok(Sequence::from(converted.map_err(|error| error.about(item))?));
    }
    match &wanted.item {
        ItemType::Atomic(target) => {
            // A range may be too long for memory. All its items have one type, so the first one shows whether a
            // conversion is needed.
            if let (Sequence::Range(..), Some(Item::Atomic(first))) = (&value, value.first()) {
                convert_atomic(first, *target, wanted)?;
                if !wanted.occurrence.accepts(value.len()) {
                    return Err(mismatch(&value, wanted));
                }
            }
            let values = value.atomize()?;
            let mut items = Vec::with_capacity(values.len());
            for atomic in values {
                items.push(Item::Atomic(convert_atomic(atomic, *target, wanted)?));
            }
            if !wanted.occurrence.accepts(items.len()) {
                let length = items.len();
                let usual = "; select one item with [1], or process each with for";
                let advice = if length > 1 { array_advice(&value).unwrap_or(usual) } else { "" };
                return Err(fail(
                    "XPTY0004",
                    format!("expected {wanted}, found a sequence of length {length}{advice}"),
                ));
            }
            Ok(Sequence::from(items))
        }
        ItemType::Function(_) | ItemType::Updating { .. } if wanted.occurrence.accepts(value.len()) => {
            function::coerce_all(value, wanted)
        }
        ItemType::Function(_)
        | ItemType::Updating { .. }
        | ItemType::Item
        | ItemType::Kind(_)
        | ItemType::AnyFunction
        | ItemType::AnyMap
        | ItemType::Map(..)
        | ItemType::AnyArray
        | ItemType::Array(_) => Err(mismatch(&value, wanted)),
    }
}

fn convert_atomic(atomic: Atomic, target: AtomicType, wanted: &SequenceType) -> Result<Atomic> {
    let found = atomic.type_of();
    if found.derives_from(target) {
        return Ok(atomic);
    }
    let promoted = match (&atomic, target) {
        (Atomic::Untyped(_), AtomicType::Numeric) => Some(AtomicType::Double),
        (Atomic::Untyped(_) | Atomic::JsonNumber(_), AtomicType::QName | AtomicType::Notation) => {
            return Err(fail("XPTY0117", format!("an untyped value cannot be converted to {target}")));
        }
        (Atomic::Untyped(_) | Atomic::JsonNumber(_), target) => Some(target),
        (Atomic::Integer(..) | Atomic::Decimal(_), AtomicType::Float | AtomicType::Double)
        | (Atomic::Float(_), AtomicType::Double)
        | (Atomic::AnyUri(_) | Atomic::JsonBoolean(_), AtomicType::String) => Some(target),
        _ => None,
    };
    match promoted {
        Some(target) => atomic.cast_as(target, &|_| None),
        None => Err(fail("XPTY0004", format!("expected {wanted}, found {found}"))),
    }
}

/// The error for a value of the wrong type, which says what was found: XPTY0004.
pub(crate) fn mismatch(value: &Sequence, wanted: &SequenceType) -> Box<phoenixmldb_xdm::Error> {
    let found = match (value.len(), value.first()) {
        (1, Some(Item::Atomic(atomic))) => atomic.type_of().to_string(),
        (1, Some(Item::Node(_))) => "a node".to_owned(),
        (1, Some(Item::Function(Function::Map(_)))) => "a map".to_owned(),
        (1, Some(Item::Function(Function::Array(_)))) => "an array".to_owned(),
        (1, Some(Item::Function(Function::Callable(_)))) => "a function".to_owned(),
        (0, _) => "the empty sequence".to_owned(),
        (count, _) => format!("{count} items"),
    };
    fail("XPTY0004", format!("expected {wanted}, found {found}"))
}
