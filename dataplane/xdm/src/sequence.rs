//! A sequence of items: immutable and cheap to clone (XDM 3.1 §2.1).
//!
//! Ranges of integers and nodes of one tree have compact forms, so that `count(1 to 1000000)` and paths need no item
//! for each member.

use crate::Str;
use crate::atomic::Atomic;
use crate::budget::Limit;
use crate::error::{Result, fail};
use crate::function::Function;
use crate::item::{Item, atomize_node};
use crate::limits;
use crate::node::Node;
use crate::tree::Tree;
use std::ops::Deref;
use std::sync::Arc;

/// A sequence of items.
#[derive(Clone, Debug, Default)]
pub enum Sequence {
    /// The empty sequence, which XQuery writes `()`.
    #[default]
    Empty,
    /// The empty sequence where it stands for a JSON `null`: the literal `()`, or a `null` of parsed JSON. Queries cannot tell it
    /// from [`Self::Empty`], and it survives only being passed on. An update stores it, whereas it rejects an empty result.
    Null,
    /// A single item, which is the same as the item itself in XQuery.
    One(Item),
    /// Items of any kinds.
    Many(Items),
    /// The integers from the first number to the last, which is not smaller.
    Range(i64, i64),
    /// Nodes of one tree, by their rows, which are ascending and distinct.
    Nodes(Arc<Tree>, Arc<[u32]>),
}

/// A slice of shared storage for items. A function that takes one item off a sequence at a time copies nothing.
#[derive(Clone, Debug)]
pub struct Items {
    all: Arc<Vec<Item>>,
    from: u32,
    to: u32,
}

impl Items {
    /// Whether the shared storage holds more items than this slice.
    #[must_use]
    pub fn is_part(&self) -> bool {
        self.len() < self.all.len()
    }

    /// The slice from index `from` up to `to`, exclusive. A slice that is the smaller part of the storage is copied, so
    /// that it does not keep the whole storage alive.
    fn part(&self, from: usize, to: usize) -> Self {
        if to - from < self.all.len() / 2 {
            return Self::from(self[from..to].to_vec());
        }
        let place = |index: usize| self.from + place_number(index);
        Self { all: self.all.clone(), from: place(from), to: place(to) }
    }

    /// Appends the items of other sequences. When nobody else shares the storage it grows in place, so that a function
    /// that appends to a list again and again does not copy it each time.
    fn extended(mut self, by: &[Sequence]) -> Self {
        let count = by.iter().map(Sequence::len).sum();
        if let Some(items) = Arc::get_mut(&mut self.all) {
            items.truncate(self.to as usize);
            items.reserve(count);
            by.iter().for_each(|part| part.append_to(items));
            self.to = place_number(items.len());
            return self;
        }
        let mut items = Vec::with_capacity(self.len() + count);
        items.extend_from_slice(&self);
        by.iter().for_each(|part| part.append_to(&mut items));
        Self::from(items)
    }

    fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.all, &other.all) && (self.from, self.to) == (other.from, other.to)
    }
}

impl Deref for Items {
    type Target = [Item];

    fn deref(&self) -> &[Item] {
        &self.all[self.from as usize..self.to as usize]
    }
}

impl From<Vec<Item>> for Items {
    fn from(mut items: Vec<Item>) -> Self {
        if items.capacity() / 3 > items.len() / 2 {
            items.shrink_to_fit();
        }
        let to = place_number(items.len());
        Self { all: Arc::new(items), from: 0, to }
    }
}

fn place_number(index: usize) -> u32 {
    u32::try_from(index).expect("fewer than 2^32 items, of 32 bytes each, fit into memory")
}

/// Number of nodes from which on taking a part of them turns them into items first. Parts of items share their storage,
/// parts of rows are copied; below this number copying is cheaper.
const ITEMS_FROM_ROWS: usize = 4_096;

impl Sequence {
    /// A sequence of one `xs:string`.
    pub fn string(text: impl Into<Str>) -> Self {
        Self::One(Item::string(text))
    }

    /// Number of items.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Self::Empty | Self::Null => 0,
            Self::One(_) => 1,
            Self::Many(items) => items.len(),
            Self::Range(first, last) => usize::try_from(last - first + 1).expect("a range does not descend"),
            Self::Nodes(_, rows) => rows.len(),
        }
    }

    /// Whether there is no item.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether both sequences are known to be the same without comparing every item: they are the same nodes, equal
    /// simple values, or share their storage. `false` means that it is not known.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Empty, Self::Empty) | (Self::Null, Self::Null) => true,
            (Self::One(Item::Node(a)), Self::One(Item::Node(b))) => a == b,
            (Self::One(Item::Atomic(a)), Self::One(Item::Atomic(b))) => match (a, b) {
                (Atomic::Untyped(a), Atomic::Untyped(b)) | (Atomic::JsonNumber(a), Atomic::JsonNumber(b)) => a == b,
                (Atomic::String(a, t), Atomic::String(b, u)) => t == u && a == b,
                (Atomic::Integer(a, t), Atomic::Integer(b, u)) => t == u && a == b,
                (Atomic::Boolean(a), Atomic::Boolean(b)) => a == b,
                (Atomic::Double(a), Atomic::Double(b)) => a.to_bits() == b.to_bits(),
                (Atomic::Decimal(a), Atomic::Decimal(b)) => a == b && a.json_zeros() == b.json_zeros(),
                (Atomic::Date(a), Atomic::Date(b)) => a == b,
                (Atomic::DateTime(a, t), Atomic::DateTime(b, u)) => t == u && a == b,
                (Atomic::Base64Binary(_) | Atomic::HexBinary(_), _) => false,
                _ => std::mem::discriminant(a) == std::mem::discriminant(b) && a.identity() == b.identity(),
            },
            (Self::One(Item::Function(a)), Self::One(Item::Function(b))) => match (a, b) {
                (Function::Map(a), Function::Map(b)) => Arc::ptr_eq(a, b),
                (Function::Array(a), Function::Array(b)) => Arc::ptr_eq(a, b),
                (Function::Callable(a), Function::Callable(b)) => Arc::ptr_eq(a, b),
                (Function::Map(_) | Function::Array(_) | Function::Callable(_), _) => false,
            },
            (Self::Many(a), Self::Many(b)) => a.is_same(b),
            (Self::Range(a, b), Self::Range(c, d)) => a == c && b == d,
            (Self::Nodes(t, a), Self::Nodes(u, b)) => Arc::ptr_eq(t, u) && Arc::ptr_eq(a, b),
            _ => false,
        }
    }

    /// The item at `index`, which counts from 0.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<Item> {
        match self {
            Self::Empty | Self::Null => None,
            Self::One(item) => (index == 0).then(|| item.clone()),
            Self::Many(items) => items.get(index).cloned(),
            Self::Range(first, _) if index < self.len() => {
                Some(Item::integer(first + i64::try_from(index).expect("an index within the range")))
            }
            Self::Range(..) => None,
            Self::Nodes(tree, rows) => rows.get(index).map(|&pre| Item::Node(Node { tree: tree.clone(), pre })),
        }
    }

    /// The first item; `None` for the empty sequence.
    #[must_use]
    #[inline]
    pub fn first(&self) -> Option<Item> {
        self.get(0)
    }

    /// The only item; `None` when the sequence is empty or has several items.
    #[must_use]
    pub fn single(&self) -> Option<Item> {
        if self.len() == 1 { self.get(0) } else { None }
    }

    /// Iterates over the items in their order.
    #[must_use]
    #[inline]
    pub fn iter(&self) -> Iter<'_> {
        Iter { sequence: self, next: 0, end: self.len() }
    }

    /// The items from index `from` up to `to`, exclusive.
    #[must_use]
    pub fn slice(&self, from: usize, to: usize) -> Self {
        let to = to.min(self.len());
        if from >= to {
            return Self::Empty;
        }
        if from == 0 && to == self.len() {
            return self.clone();
        }
        match self {
            Self::Empty | Self::Null | Self::One(_) => self.clone(),
            Self::Many(items) if to - from == 1 => Self::One(items[from].clone()),
            Self::Many(items) => Self::Many(items.part(from, to)),
            Self::Range(first, _) => {
                let offset = |index: usize| i64::try_from(index).expect("an index within the range");
                Self::Range(first + offset(from), first + offset(to) - 1)
            }
            Self::Nodes(_, rows) if to - from >= ITEMS_FROM_ROWS.max(rows.len() / 2) => {
                Self::from((from..to).filter_map(|index| self.get(index)).collect::<Vec<_>>())
            }
            Self::Nodes(tree, rows) => Self::nodes(tree, &rows[from..to]),
        }
    }

    /// Makes a sequence of nodes of one tree. `rows` are in document order.
    #[must_use]
    pub fn nodes(tree: &Arc<Tree>, rows: &[u32]) -> Self {
        debug_assert!(rows.is_sorted_by(|one, next| one < next), "rows are ascending and distinct");
        match rows {
            [] => Self::Empty,
            [pre] => Self::One(Item::Node(Node { tree: tree.clone(), pre: *pre })),
            rows => Self::Nodes(tree.clone(), Arc::from(rows)),
        }
    }

    /// The items of several sequences one after the other.
    #[must_use]
    pub fn concat(mut parts: Vec<Self>) -> Self {
        // A lookup of a single null is still that null.
        if parts.len() > 1 {
            parts.retain(|part| !part.is_empty());
        }
        if parts.len() <= 1 {
            return parts.pop().unwrap_or_default();
        }
        if let Self::Many(first) = &mut parts[0] {
            let first = std::mem::replace(first, Items::from(Vec::new()));
            return Self::Many(first.extended(&parts[1..]));
        }
        let mut items = Vec::with_capacity(parts.iter().map(Self::len).sum());
        for part in &parts {
            part.append_to(&mut items);
        }
        Self::from(items)
    }

    /// Appends the items of the sequence to a list.
    pub fn append_to(&self, items: &mut Vec<Item>) {
        match self {
            Self::Empty | Self::Null => {}
            Self::One(item) => items.push(item.clone()),
            Self::Many(many) => items.extend_from_slice(many),
            Self::Range(..) | Self::Nodes(..) => items.extend(self.iter()),
        }
    }

    /// `fn:data`: the typed values. Errors: those of [`Item::atomize`]; [`Limit::Memory`] for a range
    /// that is longer than [`limits::RANGE_ITEMS_MAX`].
    pub fn atomize(&self) -> Result<Vec<Atomic>> {
        if matches!(self, Self::Range(..)) && self.len() > limits::RANGE_ITEMS_MAX {
            let message = format!("a range of {} integers is too large to materialize in memory", self.len());
            return Err(Limit::Memory.exceeded(message));
        }
        let mut values = Vec::with_capacity(self.len());
        match self {
            Self::Nodes(tree, rows) => {
                rows.iter().try_for_each(|&pre| atomize_node(&Node { tree: tree.clone(), pre }, &mut values))?;
            }
            Self::One(item) => item.atomize(&mut values)?,
            Self::Many(items) => {
                for item in items.iter() {
                    item.atomize(&mut values)?;
                }
            }
            Self::Empty | Self::Null | Self::Range(..) => {
                for item in self.iter() {
                    item.atomize(&mut values)?;
                }
            }
        }
        Ok(values)
    }

    /// The effective boolean value (XPath 3.1 §2.4.3). Nodes that are a JSON `false` or `null` do not count. Error: FORG0006.
    pub fn effective_boolean_value(&self) -> Result<bool> {
        let is_true = |item: &Item| item.as_node().is_none_or(|node| node.tree.has_true(&[node.pre]));
        match self {
            Self::Empty | Self::Null => Ok(false),
            Self::Nodes(tree, rows) => Ok(tree.has_true(rows)),
            Self::One(item @ Item::Node(_)) => Ok(is_true(item)),
            Self::One(Item::Atomic(atomic)) => atomic.effective_boolean_value(),
            Self::Many(items) if matches!(items[0], Item::Node(_)) => Ok(items.iter().any(is_true)),
            Self::Range(first, last) if first == last => Ok(*first != 0),
            Self::One(Item::Function(_)) => {
                Err(fail("FORG0006", "effective boolean value is not defined for a function item"))
            }
            Self::Many(_) | Self::Range(..) => Err(fail(
                "FORG0006",
                "effective boolean value is not defined for a sequence of two or more items whose first item \
                 is not a node",
            )),
        }
    }
}

/// The iterator of [`Sequence::iter`].
pub struct Iter<'a> {
    sequence: &'a Sequence,
    next: usize,
    end: usize,
}

impl Iterator for Iter<'_> {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        if self.next >= self.end {
            return None;
        }
        self.next += 1;
        self.sequence.get(self.next - 1)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.end - self.next, Some(self.end - self.next))
    }
}

impl DoubleEndedIterator for Iter<'_> {
    fn next_back(&mut self) -> Option<Item> {
        if self.next >= self.end {
            return None;
        }
        self.end -= 1;
        self.sequence.get(self.end)
    }
}

impl ExactSizeIterator for Iter<'_> {}

impl<'a> IntoIterator for &'a Sequence {
    type Item = Item;
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

impl From<Vec<Item>> for Sequence {
    fn from(mut items: Vec<Item>) -> Self {
        match items.len() {
            0 => Self::Empty,
            1 => Self::One(items.pop().expect("there is one")),
            _ => Self::Many(Items::from(items)),
        }
    }
}

impl FromIterator<Item> for Sequence {
    fn from_iter<T: IntoIterator<Item = Item>>(items: T) -> Self {
        Self::from(items.into_iter().collect::<Vec<_>>())
    }
}

impl<T: Into<Item>> From<T> for Sequence {
    fn from(item: T) -> Self {
        Self::One(item.into())
    }
}

impl<T: Into<Item>> From<Option<T>> for Sequence {
    fn from(item: Option<T>) -> Self {
        item.map_or(Self::Empty, |item| Self::One(item.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(range: std::ops::Range<i64>) -> Sequence {
        range.map(Item::integer).collect()
    }

    fn texts(sequence: &Sequence) -> Vec<String> {
        sequence.iter().map(|item| item.string_value().unwrap().to_string()).collect()
    }

    #[test]
    fn slices_of_slices_have_the_right_items() {
        let all = texts(&numbers(0..50));
        let whole = numbers(0..50);
        for (from, to) in [(0, 50), (1, 50), (3, 40), (20, 22), (20, 21), (20, 20), (49, 90)] {
            let part = whole.slice(from, to);
            assert_eq!(texts(&part), all[from..to.min(50)]);
            for (inner, end) in [(0, 1), (1, 30), (2, 90)] {
                let expected: Vec<&String> = all[from..to.min(50)].iter().take(end).skip(inner).collect();
                assert_eq!(texts(&part.slice(inner, end)).iter().collect::<Vec<_>>(), expected);
            }
        }
    }

    #[test]
    fn appending_does_not_change_shared_sequences() {
        let first = numbers(0..10);
        let part = first.slice(0, 9);
        let longer = Sequence::concat(vec![part.clone(), numbers(20..22)]);
        assert_eq!((first.len(), part.len(), longer.len()), (10, 9, 11));
        drop((first, part));
        let (middle, more) = (longer.slice(1, 10), numbers(30..33));
        drop(longer);
        let appended = Sequence::concat(vec![middle, more]);
        let expected = ["1", "2", "3", "4", "5", "6", "7", "8", "20", "30", "31", "32"];
        assert_eq!(texts(&appended), expected);
    }
}
