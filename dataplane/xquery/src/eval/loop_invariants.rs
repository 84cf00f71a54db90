//! Remembers the values of expressions that stay the same in a loop; `compile/rewrite/loop_invariants.rs` finds them.

use super::Evaluator;
use super::context::{Env, Focus};
use crate::compile::plan::{Builtin, FocusUse, Memo, Plan, Reuse, Slot};
use crate::functions::signature::Depends;
use crate::limits::{HASHED_ITEMS_MIN, INDEXED_NODES_MIN, MEMO_CALLS_MAX, SORTED_MEMO_BYTES_MAX};
use hashbrown::HashMap;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Function, Item, Sequence, size};
use std::sync::Arc;

/// A remembered value, with everything that it depends on.
#[derive(Clone)]
pub(super) struct Remembered {
    slots: Vec<Sequence>,
    focus: Option<Focus>,
    /// The address of the dynamic context: code that runs without a role must not get what was read with it.
    context: usize,
    value: Sequence,
    /// Bytes taken from the budget for the value.
    retained_bytes: u64,
}

/// The state of one [`Memo`].
#[derive(Clone, Default)]
pub(crate) struct MemoState {
    latest: Option<Remembered>,
    /// For [`Reuse::NextCall`]: the fingerprints of the last inputs, the oldest first. Those that have come twice have a value.
    calls: Vec<(u64, Option<Remembered>)>,
}

impl MemoState {
    pub(super) fn retained_bytes(&self) -> u64 {
        let values = self.calls.iter().filter_map(|(_, known)| known.as_ref()).chain(&self.latest);
        values.map(|known| known.retained_bytes).sum()
    }

    fn call(&mut self, inputs: u64) -> Option<&mut Option<Remembered>> {
        self.calls.iter_mut().find(|(known, _)| *known == inputs).map(|(_, known)| known)
    }
}

/// The values for [`Reuse::SortedPass`] during one sort, by program, memo and fingerprint of the inputs.
pub(super) type SortedMemos = HashMap<(usize, usize, u64), Remembered>;

/// Counts the operations that make an evaluation differ from another one with the same inputs.
#[derive(Clone, Copy, Default)]
pub(super) struct Effects {
    /// Those that make new nodes, which matter only if the result contains them.
    pub(super) constructions: u64,
    pub(super) others: u64,
}

impl Effects {
    pub(super) fn count_call(&mut self, builtin: &Builtin) {
        let entry = builtin.entry;
        if entry.depends_on(Depends::Outside) || entry.local == "generate-id" {
            self.others += 1;
        } else if entry.depends_on(Depends::Call) {
            // A higher-order function has only the effects of the function that it is given.
            self.constructions += u64::from(builtin.params.iter().all(|param| param.item.signature().is_none()));
        }
    }

    /// Whether a value that was computed since `before` can stand for the next evaluation.
    fn allow_reuse(self, before: Self, value: &Sequence) -> bool {
        let is_atomic =
            || matches!(value, Sequence::Range(..)) || value.iter().all(|item| matches!(item, Item::Atomic(_)));
        self.others == before.others && (self.constructions == before.constructions || is_atomic())
    }
}

fn mix(hash: u64, part: u64) -> u64 {
    (hash.rotate_left(26) ^ part).wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

/// A number that is equal for values that are [the same](Sequence::is_same), and usually differs otherwise. It takes
/// constant time.
pub(super) fn fingerprint(value: &Sequence) -> u64 {
    match value {
        Sequence::Empty | Sequence::Null => 0,
        Sequence::One(item) => item_fingerprint(item),
        // New storage often gets the address of some that has been freed.
        Sequence::Many(items) => {
            mix(located(items.as_ptr().addr(), items.len()), items.first().map_or(0, item_fingerprint))
        }
        Sequence::Nodes(tree, rows) => {
            let first = rows.first().copied().unwrap_or(0);
            mix(mix(located(rows.as_ptr().addr(), rows.len()), tree.serial()), first.into())
        }
        Sequence::Range(first, _) => mix(mix(0, first.cast_unsigned()), value.len() as u64),
    }
}

fn located(address: usize, length: usize) -> u64 {
    mix(mix(0, address as u64), length as u64)
}

fn item_fingerprint(item: &Item) -> u64 {
    match item {
        Item::Node(node) => mix(mix(0, node.tree.serial()), node.pre.into()),
        Item::Function(Function::Map(map)) => located(Arc::as_ptr(map).addr(), map.len()),
        Item::Function(Function::Array(array)) => located(Arc::as_ptr(array).addr(), array.len()),
        Item::Function(Function::Callable(callable)) => located(Arc::as_ptr(callable).addr(), 0),
        Item::Atomic(Atomic::Integer(number, _)) => number.to_i64().unwrap_or(0).cast_unsigned(),
        Item::Atomic(Atomic::Double(number)) => number.to_bits(),
        Item::Atomic(other) => other.as_text().map_or(0, |text| {
            text.bytes().rev().take(size_of::<u64>()).fold(text.len() as u64, |hash, byte| mix(hash, byte.into()))
        }),
    }
}

fn same_focus(known: Option<&Focus>, now: Option<&Focus>, used: FocusUse) -> bool {
    match (used, known, now) {
        (FocusUse::No, ..) | (_, None, None) => true,
        (FocusUse::Root, Some(known), Some(now)) => match (&known.item, &now.item) {
            (Item::Node(known), Item::Node(now)) => Arc::ptr_eq(&known.tree, &now.tree),
            _ => false,
        },
        (FocusUse::Item, Some(known), Some(now)) => {
            known.position == now.position
                && known.size == now.size
                && Sequence::One(known.item.clone()).is_same(&Sequence::One(now.item.clone()))
        }
        _ => false,
    }
}

/// Whether a value is worth keeping beside those for other inputs, which the tuples of the sort hold anyway.
fn outlasts_its_pass(known: &Remembered) -> bool {
    known.slots.iter().any(|input| match input {
        Sequence::One(Item::Node(node)) => {
            node.tree.size(node.pre) >= INDEXED_NODES_MIN && known.retained_bytes <= SORTED_MEMO_BYTES_MAX
        }
        input => input.len() >= HASHED_ITEMS_MIN,
    })
}

impl Evaluator {
    /// Returns the remembered value if everything that it depends on is the same. Otherwise evaluates the expression.
    pub(super) fn memo(
        &mut self,
        memo: Memo,
        slots: &[Slot],
        focus: FocusUse,
        plan: &Plan,
        env: &mut Env,
    ) -> Result<Sequence> {
        let context = Arc::as_ptr(&self.dynamic).addr();
        let is_valid = |known: &&Remembered| {
            known.slots.iter().zip(slots).all(|(value, slot)| value.is_same(&env.slots[*slot]))
                && same_focus(known.focus.as_ref(), env.focus.as_ref(), focus)
                && known.context == context
        };
        if let Some(known) = self.memos[memo.id].latest.as_ref().filter(is_valid) {
            return Ok(known.value.clone());
        }
        let inputs = slots.iter().fold(0, |hash, slot| mix(hash, fingerprint(&env.slots[*slot])));
        let sorted_key = (self.home, memo.id, inputs);
        if memo.reuse == Reuse::SortedPass
            && let Some(Some(sorted)) = self.sorted_memos.last()
            && let Some(known) = sorted.get(&sorted_key).filter(is_valid)
        {
            return Ok(known.value.clone());
        }
        let state = &mut self.memos[memo.id];
        let outdated = match state.call(inputs) {
            Some(known) if known.as_ref().is_some_and(|known| is_valid(&known)) => {
                return Ok(known.as_ref().map(|known| known.value.clone()).unwrap_or_default());
            }
            Some(known) => known.take(),
            None if memo.reuse == Reuse::NextCall => {
                let oldest = (state.calls.len() == MEMO_CALLS_MAX).then(|| state.calls.remove(0));
                state.calls.push((inputs, None));
                self.forget(oldest.and_then(|(_, known)| known));
                return self.eval(plan, env);
            }
            None => state.latest.take(),
        };
        self.forget(outdated);
        let (held, effects) = (self.dynamic.budget.held_bytes(), self.effects);
        let value = self.eval(plan, env)?;
        // The value outlives the tuple that it was made for. Without room for that, it is computed again.
        let made_bytes = self.dynamic.budget.held_bytes().saturating_sub(held);
        let retained_bytes = made_bytes.min(size::of_sequence(&value));
        if memo.is_checked && !self.effects.allow_reuse(effects, &value)
            || self.dynamic.budget.retain(retained_bytes).is_err()
        {
            return Ok(value);
        }
        let slots = slots.iter().map(|slot| env.slots[*slot].clone()).collect();
        let focus = env.focus.as_ref().filter(|_| focus != FocusUse::No).cloned();
        let known = Remembered { slots, focus, context, value: value.clone(), retained_bytes };
        let replaced = match self.sorted_memos.last_mut() {
            Some(Some(sorted)) if memo.reuse == Reuse::SortedPass && outlasts_its_pass(&known) => {
                sorted.insert(sorted_key, known)
            }
            Some(_) | None => match self.memos[memo.id].call(inputs) {
                Some(place) => place.replace(known),
                None => self.memos[memo.id].latest.replace(known),
            },
        };
        self.forget(replaced);
        Ok(value)
    }

    /// Forgets what was computed from a sequence that is about to be extended, which would otherwise have to be copied.
    pub(super) fn forget_memos_of(&mut self, items: &Sequence) {
        // A sequence this short is copied as fast.
        if items.len() < self.memos.len().max(HASHED_ITEMS_MIN) {
            return;
        }
        let places = self
            .memos
            .iter_mut()
            .flat_map(|state| state.calls.iter_mut().map(|(_, known)| known).chain([&mut state.latest]));
        let holding =
            places.filter_map(|place| place.take_if(|known| known.slots.iter().any(|input| input.is_same(items))));
        self.dynamic.budget.release(holding.map(|known| known.retained_bytes).sum());
    }

    fn forget(&self, known: Option<Remembered>) {
        if let Some(known) = known {
            self.dynamic.budget.release(known.retained_bytes);
        }
    }

    /// Runs the passes over sorted tuples. `holds_inputs` is false if the sort has released documents, which remembered
    /// values must not keep in memory.
    pub(super) fn with_sorted_memos<T>(&mut self, holds_inputs: bool, passes: impl FnOnce(&mut Self) -> T) -> T {
        self.sorted_memos.push(holds_inputs.then(SortedMemos::new));
        let result = passes(self);
        let sorted = self.sorted_memos.pop().flatten().unwrap_or_default();
        sorted.into_values().for_each(|known| self.forget(Some(known)));
        result
    }
}
