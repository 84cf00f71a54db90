//! Indexes over sequences and nodes that a query searches again and again. Each is built at the second search, so that a single
//! search costs no more than before.

use super::Evaluator;
use super::loop_invariants::fingerprint;
use crate::compile::plan::SharedCollation;
use crate::limits::{
    HASHED_ITEMS_MIN, HASHED_SEQUENCES_MAX, INDEXED_ITEM_BYTES, INDEXED_NODES_MIN, INDEXED_SUBTREES_MAX,
};
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::{compare, parse_double};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::{ItemType, SequenceType};
use phoenixmldb_xdm::{Atomic, Node, QueryBudget, Sequence, Str, Tree};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

enum Entry<V> {
    SeenOnce,
    /// `None`: the data cannot be indexed.
    Built(Option<Arc<V>>),
}

/// The data that was searched most recently, the latest first.
pub(super) struct Recent<K, V>(VecDeque<(K, Entry<V>)>);

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K, V> Recent<K, V> {
    /// The index of the data that `is_wanted` accepts. `None` at its first use, which adds `key`.
    pub(super) fn get(
        &mut self,
        entries_max: usize,
        is_wanted: impl Fn(&K) -> bool,
        key: impl FnOnce() -> K,
        build: impl FnOnce() -> Option<V>,
    ) -> Option<Arc<V>> {
        let Some(at) = self.0.iter().position(|(known, _)| is_wanted(known)) else {
            self.0.truncate(entries_max - 1);
            self.0.push_front((key(), Entry::SeenOnce));
            return None;
        };
        let (key, entry) = self.0.remove(at)?;
        let index = match entry {
            Entry::SeenOnce => build().map(Arc::new),
            Entry::Built(index) => index,
        };
        self.0.push_front((key, Entry::Built(index.clone())));
        index
    }
}

impl<V> Recent<Sequence, V> {
    /// The index of a long sequence.
    pub(super) fn of_sequence(&mut self, values: &Sequence, build: impl FnOnce() -> Option<V>) -> Option<Arc<V>> {
        if !is_long(values) {
            return None;
        }
        self.get(HASHED_SEQUENCES_MAX, |known| known.is_same(values), || values.clone(), build)
    }
}

/// Indexes over the subtrees of nodes. They do not keep a tree in memory.
pub(crate) struct NodeIndexes<V>(Recent<(Weak<Tree>, u32), V>);

impl<V> Default for NodeIndexes<V> {
    fn default() -> Self {
        Self(Recent::default())
    }
}

impl<V> NodeIndexes<V> {
    /// The index of a large subtree.
    pub(crate) fn of(&mut self, node: &Node, build: impl FnOnce() -> V) -> Option<Arc<V>> {
        if node.tree.size(node.pre) < INDEXED_NODES_MIN {
            return None;
        }
        self.0.0.retain(|((tree, _), _)| tree.strong_count() > 0);
        let is_wanted = |(tree, pre): &(Weak<Tree>, u32)| *pre == node.pre && tree.as_ptr() == Arc::as_ptr(&node.tree);
        self.0.get(INDEXED_SUBTREES_MAX, is_wanted, || (Arc::downgrade(&node.tree), node.pre), || Some(build()))
    }
}

/// Rows of a tree in ascending order, by a text.
pub(crate) type RowsByText = HashMap<Str, Vec<u32>>;

#[derive(Default)]
pub(crate) struct SearchIndexes {
    /// The members of JSON objects, by key.
    pub(crate) members: NodeIndexes<RowsByText>,
    /// The references to IDs in a document, by ID.
    pub(crate) references: NodeIndexes<RowsByText>,
    /// For each child of a node, the number of its preceding siblings with the same kind and name.
    pub(crate) siblings: NodeIndexes<HashMap<u32, usize>>,
    values: Recent<Sequence, ValueIndex>,
    /// Arguments before and after their conversion to a type, by fingerprint.
    conversions: Recent<(u64, SequenceType), (Sequence, Sequence)>,
}

fn is_long(values: &Sequence) -> bool {
    matches!(values, Sequence::Many(_) | Sequence::Nodes(..)) && values.len() >= HASHED_ITEMS_MIN
}

/// An index is optional, so a query that is short of memory does without it.
pub(super) fn has_room_for_index(budget: &QueryBudget, items: &Sequence) -> bool {
    budget.has_room((items.len() as u64).saturating_mul(INDEXED_ITEM_BYTES))
}

/// Is equal for all numbers and texts that any comparison by codepoints finds equal.
#[derive(PartialEq, Eq, Hash)]
enum Bucket {
    Number(u64),
    Text(Str),
}

/// Comparing a number with a value that cannot become one is an error.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Number,
    UntypedNumber,
    Text,
}

/// `None` for other types. Floats are among them: decimals are compared with them as floats.
fn bucket(value: &Atomic) -> Option<(Bucket, Class)> {
    // Adding zero turns -0.0 into 0.0.
    let of_number = |number: f64| Bucket::Number((number + 0.0).to_bits());
    let of_text = |text: &Str, if_number: Class| match parse_double(text) {
        Some(number) => (of_number(number), if_number),
        None => (Bucket::Text(text.clone()), Class::Text),
    };
    match value {
        Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) => {
            Some((of_number(value.to_double()?), Class::Number))
        }
        Atomic::Untyped(text) | Atomic::JsonNumber(text) => Some(of_text(text, Class::UntypedNumber)),
        Atomic::String(text, _) => Some(of_text(text, Class::Text)),
        _ => None,
    }
}

/// Finds the values of a sequence that may equal a given one.
pub(crate) struct ValueIndex {
    values: Vec<Atomic>,
    places: HashMap<Bucket, Vec<usize>>,
    has_numbers: bool,
    has_only_numbers: bool,
    has_texts: bool,
}

impl ValueIndex {
    pub(super) fn new(values: Vec<Atomic>) -> Option<Self> {
        let mut places: HashMap<Bucket, Vec<usize>> = HashMap::new();
        let (mut has_numbers, mut has_only_numbers, mut has_texts) = (false, true, false);
        for (place, value) in values.iter().enumerate() {
            let (bucket, class) = bucket(value)?;
            has_numbers |= class == Class::Number;
            has_only_numbers &= class == Class::Number;
            has_texts |= class == Class::Text;
            places.entry(bucket).or_default().push(place);
        }
        Some(Self { values, places, has_numbers, has_only_numbers, has_texts })
    }

    /// Whether `eq`, which casts no text to a number, can compare all values with `probe`.
    pub(super) fn has_only_type_of(&self, probe: &Atomic) -> bool {
        if probe.as_text().is_some() { !self.has_numbers } else { self.has_only_numbers }
    }

    /// The values that have to be compared with `probe`, with their places from 0. `None`: all of them.
    pub(crate) fn candidates(&self, probe: &Atomic) -> Option<impl Iterator<Item = (usize, &Atomic)> + use<'_>> {
        let (bucket, class) = bucket(probe)?;
        let may_fail = class == Class::Number && self.has_texts || class == Class::Text && self.has_numbers;
        let places = self.places.get(&bucket).into_iter().flatten();
        (!may_fail).then(|| places.map(|place| (*place, &self.values[*place])))
    }
}

impl Evaluator {
    /// The index of a long sequence that has been searched before.
    pub(crate) fn value_index(&mut self, values: &Sequence) -> Option<Arc<ValueIndex>> {
        let budget = &self.dynamic.budget;
        let build = || has_room_for_index(budget, values).then(|| ValueIndex::new(values.atomize().ok()?)).flatten();
        self.search_indexes.values.of_sequence(values, build)
    }

    /// Evaluates a general comparison by the index of its long side. `None`: the values have to be compared in pairs.
    pub(super) fn compare_by_index(
        &mut self,
        op: compare::Op,
        short: &Sequence,
        long: &Sequence,
        collation: &SharedCollation,
    ) -> Option<bool> {
        if op != compare::Op::Eq || collation.is_some() || matches!(short, Sequence::Range(..)) {
            return None;
        }
        let (index, how) = (self.value_index(long)?, self.comparison(collation));
        for probe in short.atomize().ok()? {
            for (_, value) in index.candidates(&probe)? {
                if compare::general_compare(op, &probe, value, &how).ok()? {
                    return Some(true);
                }
            }
        }
        Some(false)
    }

    /// As [`Self::converted`] for an argument. A long one that is passed repeatedly is checked and converted only twice.
    pub(super) fn converted_argument(&mut self, value: Sequence, wanted: &SequenceType) -> Result<Sequence> {
        if is_long(&value) && !matches!(wanted.item, ItemType::Item) {
            let print = fingerprint(&value);
            let known = self.search_indexes.conversions.get(
                HASHED_SEQUENCES_MAX,
                |(known, its_type)| *known == print && its_type == wanted,
                || (print, wanted.clone()),
                || Some((value.clone(), super::convert(value.clone(), wanted).ok()?)),
            );
            if let Some((_, converted)) = known.as_deref().filter(|(given, _)| given.is_same(&value)) {
                return Ok(converted.clone());
            }
            self.charge(value.len())?;
        }
        self.converted(value, wanted)
    }
}
