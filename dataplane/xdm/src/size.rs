//! Estimates how many bytes values hold, for the memory budget of a query.
//!
//! Containers remember the size of their members. Of a long sequence only some items are measured. A shared value
//! counts in every place that refers to it; the budget makes up for that, as it never counts more than was made.

use crate::atomic::{Atomic, Decimal, Integer};
use crate::function::Function;
use crate::item::Item;
use crate::sequence::Sequence;

/// Number of items up to which every item of a sequence is measured. Of a longer sequence as many are measured.
const LOOKED_AT_ITEMS: usize = 1_024;

/// Bytes that each item of a sequence takes by itself.
pub const ITEM_BYTES: u64 = size_of::<Item>() as u64;

// Dates are the largest atomic values and determine the size of an item; numbers are half as large.
const _: () = assert!(ITEM_BYTES <= 32 && size_of::<Integer>() == 16 && size_of::<Decimal>() == 16);

/// Bytes of `count` items of a sequence, without the data that the items refer to.
#[must_use]
pub fn places(count: usize) -> u64 {
    (count as u64).saturating_mul(ITEM_BYTES)
}

/// Bytes that an atomic value refers to.
#[must_use]
pub fn of_atomic(value: &Atomic) -> u64 {
    value.as_text().map_or_else(|| of_number(value), |text| text.len() as u64)
}

/// Bytes that a number refers to: none unless it is long.
#[inline]
#[must_use]
pub fn of_number(value: &Atomic) -> u64 {
    match value {
        Atomic::Integer(value, _) => value.held_bytes(),
        Atomic::Decimal(value) => value.held_bytes(),
        _ => 0,
    }
}

/// Bytes that an item refers to. The root of a tree counts for the whole tree.
#[must_use]
pub fn of_item(item: &Item) -> u64 {
    match item {
        Item::Atomic(value) => of_atomic(value),
        Item::Node(node) if node.pre == 0 => node.tree.bytes() as u64,
        Item::Node(_) => 0,
        Item::Function(Function::Map(map)) => map.held_bytes(),
        Item::Function(Function::Array(array)) => array.held_bytes(),
        Item::Function(Function::Callable(callable)) => callable.held_bytes(),
    }
}

/// Bytes that a sequence refers to.
#[must_use]
pub fn of_sequence(sequence: &Sequence) -> u64 {
    match sequence {
        Sequence::Empty | Sequence::Null | Sequence::Range(..) => 0,
        Sequence::One(item) => of_item(item),
        Sequence::Nodes(_, rows) => 4 * rows.len() as u64,
        Sequence::Many(items) => {
            let stride = items.len().div_ceil(LOOKED_AT_ITEMS);
            let looked_at: u64 = items.iter().step_by(stride).map(of_item).fold(0, u64::saturating_add);
            places(items.len()).saturating_add(looked_at.saturating_mul(stride as u64))
        }
    }
}

/// Bytes that a sequence takes as a member of a container. A range counts as if its integers were stored, because code
/// that takes a container apart stores them without asking a budget.
pub(crate) fn of_member(sequence: &Sequence) -> u64 {
    let held = match sequence {
        Sequence::Range(..) => places(sequence.len()),
        other => of_sequence(other),
    };
    ITEM_BYTES.saturating_add(held)
}
