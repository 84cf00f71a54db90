//! Joins by a table of keys; `compile/rewrite/joins.rs` finds the clauses that can be joined.
//!
//! ```text
//!  keys of all items ─► all text      ─► hash table of texts    ◄─ text probe
//!                    ─► all numbers   ─► hash table of doubles  ◄─ number probe, each hit compared exactly
//!                    ─► for < and >   ─► sorted doubles         ◄─ number probe, one binary search
//! ```
//!
//! Keys and probes are compared as general comparisons do it: untyped with untyped or string as text, untyped with a
//! number as double, NaN with nothing (XQuery 3.1 §3.7.2). For any other pair of types, and after any error, the items
//! are compared one by one, which raises the errors that it has to. A table is built when the same items are joined for
//! the second time. If the keys are all nodes on one path of a document, their texts are looked up in the document's
//! own index (`join_index.rs`).

use super::Evaluator;
use super::context::Env;
use super::join_index::{KeptKeys, Probes};
use crate::compile::plan::Join;
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, AtomicType, Limit, Sequence, Str, size};
use std::sync::{Arc, OnceLock};

/// Number of items from which on a table is worth building.
const JOINED_FROM: usize = 8;

/// Bytes of a key in the table: in its list, and in the index over the list.
const KEY_BYTES: u64 = 2 * size_of::<(u32, Atomic)>() as u64 + size_of::<(Str, Vec<u32>)>() as u64;

/// Up to this number all integers are exact as doubles.
const EXACT_MAX: u64 = 1 << 53;

/// The state of one join clause.
#[derive(Clone, Default)]
pub(crate) struct JoinState {
    input: Option<Sequence>,
    /// `None` until the input comes for the second time; then `Some(None)` when the document has no index of the keys.
    kept: Option<Option<Arc<KeptKeys>>>,
    pub(super) probes: Probes,
    /// `None` until a table is needed; then `Some(None)` when the input cannot be joined by one.
    table: Option<Option<Arc<Table>>>,
    /// Bytes taken from the budget for all of this.
    pub(super) retained_bytes: u64,
}

/// The keys of all items, each with the place of its item.
pub(crate) struct Table {
    keys: Vec<(u32, Atomic)>,
    class: Class,
    index: Index,
    /// Beside an index of texts: places of the items with JSON numbers, by their canonical spelling.
    json_numbers: HashMap<Str, Vec<u32>>,
    /// The same for untyped numbers, which only a JSON number is compared with as a number.
    untyped_numbers: OnceLock<HashMap<Str, Vec<u32>>>,
    /// Whether every item has at most one key.
    is_single: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Untyped,
    /// Strings, URIs and untyped values.
    Text,
    Number,
}

enum Index {
    Text(HashMap<Str, Vec<u32>>),
    /// Places in `keys`, by the bits of the double.
    Number(HashMap<u64, Vec<u32>>),
    /// For untyped keys, which are compared as text or as numbers depending on the probe. The second index exists only
    /// if all keys are numbers.
    Both(HashMap<Str, Vec<u32>>, Option<HashMap<u64, Vec<u32>>>),
    /// Keys with the places of their items, ascending. Without NaN.
    Sorted(Vec<(f64, u32)>),
}

/// The matching items, by place.
pub(super) enum Matches {
    Places(Vec<u32>),
    /// A range of sorted keys. The places are all different, but in no order.
    Unordered(Arc<Table>, std::ops::Range<usize>),
    /// All items with one value, by the document's index.
    Kept(Arc<KeptKeys>, u32),
}

impl Matches {
    pub(super) fn count(&self) -> usize {
        match self {
            Self::Places(places) => places.len(),
            Self::Unordered(_, range) => range.len(),
            Self::Kept(keys, value) => keys.count(*value),
        }
    }

    /// Puts the places in the order of the items.
    pub(super) fn in_order(self) -> Self {
        match self {
            Self::Unordered(table, range) => {
                let Index::Sorted(keys) = &table.index else { return Self::Places(Vec::new()) };
                let mut places: Vec<u32> = keys[range].iter().map(|(_, place)| *place).collect();
                places.sort_unstable();
                Self::Places(places)
            }
            ordered => ordered,
        }
    }

    pub(super) fn places(&self) -> impl Iterator<Item = usize> + '_ {
        let (listed, kept) = match self {
            Self::Places(places) => (&places[..], None),
            Self::Unordered(..) => (&[][..], None),
            Self::Kept(keys, value) => (&[][..], Some(keys.places(*value))),
        };
        listed.iter().map(|place| *place as usize).chain(kept.into_iter().flatten())
    }
}

fn bits(value: f64) -> u64 {
    // Positive and negative zero are equal.
    if value == 0.0 { 0 } else { value.to_bits() }
}

/// The double of a number, if it gives the same result in every comparison with other numbers of this kind. `None` for
/// NaN.
fn exact_double(value: &Atomic) -> Option<f64> {
    match value {
        Atomic::Double(value) => Some(*value),
        Atomic::Integer(value, _) => {
            value.to_i64().filter(|value| value.unsigned_abs() < EXACT_MAX).map(|value| value as f64)
        }
        _ => None,
    }
}

fn untyped_double(value: &Atomic) -> Option<Atomic> {
    value.cast_as(AtomicType::Double, &|_| None).ok()
}

/// The double by which an untyped value is ordered among numbers; `None` if rounding could change a comparison.
fn ordered_double(value: &Atomic) -> Option<f64> {
    let is_exact = value.as_json_number().is_none_or(|text| json_number::compares_as_double(text));
    exact_double(&untyped_double(value)?).filter(|_| is_exact)
}

fn class_of(value: &Atomic) -> Option<Class> {
    match value {
        Atomic::Untyped(_) | Atomic::JsonNumber(_) => Some(Class::Untyped),
        Atomic::String(..) | Atomic::AnyUri(_) => Some(Class::Text),
        // Floats are excluded: they are compared with decimals as floats, which doubles cannot reproduce.
        Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) => Some(Class::Number),
        _ => None,
    }
}

fn by_text(keys: &[(u32, Atomic)]) -> HashMap<Str, Vec<u32>> {
    let mut index: HashMap<Str, Vec<u32>> = HashMap::with_capacity(keys.len());
    for (place, key) in keys {
        let Some(text) = key.as_text() else { continue };
        let places = index.entry(text.clone()).or_default();
        if places.last() != Some(place) {
            places.push(*place);
        }
    }
    index
}

/// The places of the keys that are JSON numbers, or else of those that are untyped numbers, by their canonical spelling.
fn by_spelling(keys: &[(u32, Atomic)], is_json: bool) -> HashMap<Str, Vec<u32>> {
    let mut index: HashMap<Str, Vec<u32>> = HashMap::new();
    for (place, key) in keys.iter().filter(|(_, key)| key.as_json_number().is_some() == is_json) {
        if let Some(number) = key.canonical_number() {
            index.entry(number).or_default().push(*place);
        }
    }
    index
}

fn by_number<'k>(keys: impl Iterator<Item = &'k Atomic>) -> Option<HashMap<u64, Vec<u32>>> {
    let mut index: HashMap<u64, Vec<u32>> = HashMap::new();
    for (at, key) in keys.enumerate() {
        let double = key.to_double()?;
        index.entry(bits(double)).or_default().push(u32::try_from(at).ok()?);
    }
    Some(index)
}

impl Table {
    fn new(keys: Vec<(u32, Atomic)>, join: &Join) -> Option<Self> {
        let is_single = keys.windows(2).all(|pair| pair[0].0 != pair[1].0);
        if !is_single && !join.general {
            return None;
        }
        let mut class: Option<Class> = None;
        for (_, key) in &keys {
            let this = class_of(key)?;
            class = Some(match (class, this) {
                (None, this) => this,
                (Some(Class::Number), Class::Number) => Class::Number,
                (Some(Class::Number), _) | (Some(_), Class::Number) => return None,
                (Some(Class::Untyped), Class::Untyped) => Class::Untyped,
                _ => Class::Text,
            });
        }
        let class = class.unwrap_or(Class::Untyped);
        let index = if join.op != compare::Op::Eq {
            let mut sorted = Vec::with_capacity(keys.len());
            for (place, key) in &keys {
                let double = match class {
                    Class::Number => exact_double(key)?,
                    Class::Untyped if join.general => ordered_double(key)?,
                    Class::Untyped | Class::Text => return None,
                };
                if !double.is_nan() {
                    sorted.push((double, *place));
                }
            }
            sorted.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
            Index::Sorted(sorted)
        } else {
            match class {
                Class::Text => Index::Text(by_text(&keys)),
                Class::Number => Index::Number(by_number(keys.iter().map(|(_, key)| key))?),
                Class::Untyped if !join.general => Index::Text(by_text(&keys)),
                Class::Untyped => {
                    let doubles: Option<Vec<Atomic>> = keys.iter().map(|(_, key)| untyped_double(key)).collect();
                    let numbers = doubles.as_ref().and_then(|doubles| by_number(doubles.iter()));
                    Index::Both(by_text(&keys), numbers)
                }
            }
        };
        let json_numbers = if join.op == compare::Op::Eq { by_spelling(&keys, true) } else { HashMap::new() };
        Some(Self { keys, class, index, json_numbers, untyped_numbers: OnceLock::new(), is_single })
    }

    /// The items that match one of the probes; `None` when they have to be compared one by one.
    fn find(self: &Arc<Self>, probes: &[Atomic], join: &Join, how: &Comparison) -> Option<Matches> {
        if probes.len() > 1 && !join.general {
            return None;
        }
        if let Index::Sorted(keys) = &self.index {
            return self.find_sorted(keys, probes, join);
        }
        let mut places = Vec::new();
        let mut may_repeat = probes.len() > 1 || !self.is_single;
        for probe in probes {
            let class = class_of(probe)?;
            match (&self.index, class) {
                (Index::Text(index) | Index::Both(index, _), Class::Untyped | Class::Text) => {
                    places.extend(index.get(probe.as_text()?).into_iter().flatten());
                    let is_json = probe.as_json_number().is_some();
                    if (is_json || !self.json_numbers.is_empty())
                        && let Some(number) = probe.canonical_number()
                    {
                        let untyped =
                            is_json.then(|| self.untyped_numbers.get_or_init(|| by_spelling(&self.keys, false)));
                        let indexes = untyped.into_iter().chain([&self.json_numbers]);
                        places.extend(indexes.filter_map(|index| index.get(&number)).flatten());
                        may_repeat = true;
                    }
                }
                (Index::Both(_, Some(index)), Class::Number) | (Index::Number(index), Class::Number) => {
                    self.compared(index, probe, join, how, &mut places)?;
                }
                (Index::Number(index), Class::Untyped) if join.general => {
                    self.compared(index, &probe.cast_as(AtomicType::Numeric, &|_| None).ok()?, join, how, &mut places)?;
                }
                _ => return None,
            }
        }
        if may_repeat {
            places.sort_unstable();
            places.dedup();
        }
        Some(Matches::Places(places))
    }

    /// Adds the items whose double equals that of the probe and whose key passes the comparison itself.
    fn compared(
        &self,
        index: &HashMap<u64, Vec<u32>>,
        probe: &Atomic,
        join: &Join,
        how: &Comparison,
        places: &mut Vec<u32>,
    ) -> Option<()> {
        let double = probe.to_double()?;
        for at in index.get(&bits(double)).into_iter().flatten() {
            let (place, key) = &self.keys[*at as usize];
            if compare::general_compare(join.op, probe, key, how).ok()? {
                places.push(*place);
            }
        }
        Some(())
    }

    fn find_sorted(self: &Arc<Self>, keys: &[(f64, u32)], probes: &[Atomic], join: &Join) -> Option<Matches> {
        let mut range: Option<std::ops::Range<usize>> = None;
        for probe in probes {
            let double = match (class_of(probe)?, self.class) {
                (Class::Number, _) => exact_double(probe)?,
                (Class::Untyped, Class::Number) if join.general => ordered_double(probe)?,
                _ => return None,
            };
            if double.is_nan() {
                continue;
            }
            let below = keys.partition_point(|(key, _)| *key < double);
            let upto = keys.partition_point(|(key, _)| *key <= double);
            let this = match join.op {
                compare::Op::Gt => 0..below,
                compare::Op::Ge => 0..upto,
                compare::Op::Lt => upto..keys.len(),
                compare::Op::Le => below..keys.len(),
                compare::Op::Eq | compare::Op::Ne => return None,
            };
            range = Some(match range {
                Some(known) => known.start.min(this.start)..known.end.max(this.end),
                None => this,
            });
        }
        let range = range.unwrap_or(0..0);
        let matches = Matches::Unordered(self.clone(), range);
        if self.is_single {
            return Some(matches);
        }
        let mut places: Vec<u32> = Vec::new();
        if let Matches::Places(ordered) = matches.in_order() {
            places = ordered;
            places.dedup();
        }
        Some(Matches::Places(places))
    }
}

impl Evaluator {
    /// Evaluates the input of a join and finds the items that match the current tuple; `None` when they have to be
    /// compared one by one.
    pub(super) fn join_matches(&mut self, join: &Join, env: &mut Env) -> Result<(Sequence, Option<Matches>)> {
        let held = self.dynamic.budget.held_bytes();
        let input = match self.same_input(join, env) {
            Some(known) => known,
            None => self.eval(&join.input, env)?,
        };
        let made_bytes = self.dynamic.budget.held_bytes().saturating_sub(held);
        let matches = self.matches_in(join, &input, made_bytes, env)?;
        Ok((input, matches))
    }

    /// The input of the last tuple, if the route to it shows that it is still the same.
    fn same_input(&mut self, join: &Join, env: &Env) -> Option<Sequence> {
        let view = self.view(&join.input, env)?;
        let Some(Sequence::Nodes(tree, known)) = &self.joins[join.id].input else { return None };
        let rows = &self.routes[view.id].rows;
        let is_same = Arc::ptr_eq(tree, view.tree) && Arc::ptr_eq(known, rows) && view.range == (0..rows.len());
        is_same.then(|| Sequence::Nodes(tree.clone(), known.clone()))
    }

    fn matches_in(&mut self, join: &Join, input: &Sequence, made_bytes: u64, env: &mut Env) -> Result<Option<Matches>> {
        if input.len() < JOINED_FROM {
            return Ok(None);
        }
        let state = &mut self.joins[join.id];
        if !state.input.as_ref().is_some_and(|known| known.is_same(input)) {
            let budget = &self.dynamic.budget;
            budget.release(std::mem::take(&mut state.retained_bytes));
            *state = JoinState::default();
            // The items outlive the tuple that they were made for.
            let bytes = made_bytes.min(size::of_sequence(input));
            budget.retain(bytes)?;
            *state = JoinState { input: Some(input.clone()), retained_bytes: bytes, ..JoinState::default() };
            let Some(kept) = self.kept_keys(join, input, true) else { return Ok(None) };
            self.joins[join.id].kept = Some(Some(Arc::new(kept)));
        }
        let kept = match self.joins[join.id].kept.clone() {
            Some(kept) => kept,
            None => {
                let kept = self.kept_keys(join, input, false).map(Arc::new);
                self.joins[join.id].kept = Some(kept.clone());
                kept
            }
        };
        if let Some(kept) = kept
            && let Some(matches) = self.find_kept(&kept, join, env)
        {
            self.charge(matches.count() + 1)?;
            return Ok(Some(matches));
        }
        let table = match self.joins[join.id].table.clone() {
            Some(table) => table,
            None => {
                self.charge(input.len())?;
                let bytes = (input.len() as u64).saturating_mul(KEY_BYTES);
                self.dynamic.budget.retain(bytes)?;
                self.joins[join.id].retained_bytes += bytes;
                let (built, bytes) = self.build(join, input, env)?;
                self.joins[join.id].retained_bytes += bytes;
                self.joins[join.id].table = Some(built.clone());
                built
            }
        };
        let Some(table) = table else { return Ok(None) };
        // Looks the text of a single node up without copying it.
        if let Index::Text(index) | Index::Both(index, _) = &table.index
            && table.json_numbers.is_empty()
            && let Some(node) = self.only_node(&join.probe, env)
            && node.tree.json_value(node.pre).is_none()
        {
            let places = index.get(self.text_of(&node)).cloned().unwrap_or_default();
            self.charge(places.len() + 1)?;
            return Ok(Some(Matches::Places(places)));
        }
        let probes = self.eval(&join.probe, env).ok().and_then(|value| value.atomize().ok());
        let how = self.comparison(&None);
        let matches = probes.and_then(|probes| table.find(&probes, join, &how));
        if let Some(matches) = &matches {
            self.charge(matches.count() + 1)?;
        }
        Ok(matches)
    }

    /// Builds the table of an input; `None` when its items cannot be joined by one. Also returns the bytes taken for
    /// texts of keys. Error: [`Limit::Memory`](phoenixmldb_xdm::Limit::Memory).
    fn build(&mut self, join: &Join, input: &Sequence, env: &mut Env) -> Result<(Option<Arc<Table>>, u64)> {
        let mut keys = Vec::with_capacity(input.len());
        let mut texts = 0;
        for (place, item) in input.iter().enumerate() {
            let Ok(place) = u32::try_from(place) else { return Ok((None, texts)) };
            env.slots[join.slot] = Sequence::One(item);
            let held = self.dynamic.budget.held_bytes();
            let values = self.eval(&join.key, env).and_then(|value| value.atomize());
            self.dynamic.budget.shrink_to(held);
            let values = match values {
                Ok(values) => values,
                Err(error) if Limit::of(&error).is_some() => return Err(error),
                Err(_) => return Ok((None, texts)),
            };
            for key in values {
                let bytes = size::of_atomic(&key);
                self.dynamic.budget.retain(bytes)?;
                texts += bytes;
                keys.push((place, key));
            }
        }
        Ok((Table::new(keys, join).map(Arc::new), texts))
    }
}
