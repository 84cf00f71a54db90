//! Drops values that contain other values iteratively, so that no depth of nesting exhausts the stack.
//!
//! While something is being dropped on a thread, whatever else would be dropped on that thread waits in a list:
//!
//! ```text
//!  drop of the outermost map ─► its storage ─► drop of a map in it: its storage is put aside ─┐
//!           ▲                                                                              │
//!           └──────────────── one storage after the other, until none is left ◄────────────┘
//! ```

use super::array::Members;
use super::map::Entries;
use crate::item::Item;
use crate::sequence::Sequence;
use std::cell::RefCell;

/// The contents of a value that is being dropped.
pub(super) enum Storage {
    #[allow(dead_code, reason = "held to be dropped")]
    Map(Entries),
    #[allow(dead_code, reason = "held to be dropped")]
    Array(Members),
    /// The values that a function item has captured.
    #[allow(dead_code, reason = "held to be dropped")]
    Values(Vec<Sequence>),
}

thread_local! {
    /// Contents that wait to be dropped; `None` while nothing is being dropped on this thread.
    static WAITING: RefCell<Option<Vec<Storage>>> = const { RefCell::new(None) };
}

/// Drops contents now, or later if something is being dropped already.
pub(super) fn drop_in_turn(storage: Storage) {
    let mut storage = Some(storage);
    let begun = WAITING.try_with(|waiting| {
        let mut waiting = waiting.borrow_mut();
        match &mut *waiting {
            Some(waiting) => {
                waiting.extend(storage.take());
                false
            }
            None => {
                *waiting = Some(Vec::new());
                true
            }
        }
    });
    drop(storage);
    // While a thread ends its list is gone. The contents have then just been dropped recursively.
    if begun == Ok(true) {
        while let Some(next) = next() {
            drop(next);
        }
    }
}

/// Takes the next waiting contents. Without any, the drop that was under way ends.
fn next() -> Option<Storage> {
    WAITING.with(|waiting| {
        let mut waiting = waiting.borrow_mut();
        let next = waiting.as_mut().and_then(Vec::pop);
        if next.is_none() {
            *waiting = None;
        }
        next
    })
}

/// Whether a value may contain functions, maps or arrays, whose drop has to be iterative.
pub(super) fn may_hold_functions(value: &Sequence) -> bool {
    match value {
        Sequence::One(item) => matches!(item, Item::Function(_)),
        Sequence::Many(_) => true,
        Sequence::Empty | Sequence::Null | Sequence::Range(..) | Sequence::Nodes(..) => false,
    }
}

/// Drops values without recursion, however deep they nest.
pub fn drop_all(values: impl Iterator<Item = Sequence>) {
    let values: Vec<Sequence> = values.filter(may_hold_functions).collect();
    if !values.is_empty() {
        drop_in_turn(Storage::Values(values));
    }
}

#[cfg(test)]
mod tests {
    use crate::atomic::Atomic;
    use crate::function::{Array, Function, Map};
    use crate::limits::FLAT_MEMBERS_MAX;
    use crate::sequence::Sequence;

    /// Deeper than the stack of a test, which has 2 MiB, could drop recursively.
    const DEEP: usize = 100_000;

    #[test]
    fn deeply_nested_values_are_dropped() {
        let mut value = Sequence::Empty;
        for level in 0..DEEP {
            let large = if level % 50 == 0 { FLAT_MEMBERS_MAX + 1 } else { 1 };
            let function = match level % 4 {
                0 => Function::from(Array::new(vec![value; large])),
                1 => Function::from(Map::from_iter([(Atomic::count(1), value)])),
                2 => Function::from((0..large).map(|key| (Atomic::count(key), value.clone())).collect::<Map>()),
                _ => Function::from(Array::new(vec![Sequence::concat(vec![value, Sequence::string("x")])])),
            };
            value = Sequence::from(function);
        }
        drop(value);
    }
}
