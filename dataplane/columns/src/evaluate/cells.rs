//! Items that refer to columns instead of owning their values, and the remembered results of the engine.

use crate::limits::{BATCH_MEMO_BYTES_MAX, CALL_ITEMS_MAX};
use crate::paths::ROOT;
use crate::segment::Segment;
use crate::values::ValueKind;
use hashbrown::HashMap;
use phoenixmldb_xdm::{Atomic, AtomicType, Function, Item, Sequence, Str, size};
use phoenixmldb_xquery::distribute::Runner;
use phoenixmldb_xquery::distribute::columnar::NamePart;
use std::hash::{Hash, Hasher};
use std::ops::Range;

/// What a small map or array takes, in bytes.
const STRUCTURE_BYTES: usize = 256;

/// A row of a path, or an entry of its dictionary. It is one word, so that a cell is passed in two registers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Address(u64);

impl Address {
    #[inline]
    pub(super) const fn new(path: u32, index: u32) -> Self {
        Self((path as u64) << 32 | index as u64)
    }

    #[inline]
    pub(super) const fn path(self) -> u32 {
        (self.0 >> 32) as u32
    }

    #[inline]
    pub(super) const fn index(self) -> u32 {
        self.0 as u32
    }

    /// Whether both are rows of one path, and this is the earlier one.
    #[inline]
    pub(super) const fn precedes(self, other: Self) -> bool {
        self.path() == other.path() && self.0 < other.0
    }
}

/// Equal cells are identical items. Different ones may still be equal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cell {
    /// Ends a member of a row, or an argument.
    End,
    Node(Address),
    /// The only child of the element in this row.
    Text(Address),
    Untyped(Address),
    JsonNumber(Address),
    JsonBoolean(bool),
    String(Address),
    /// As bits, so that cells can be hashed.
    Double(u64),
    Integer(i64),
    True,
    False,
    /// An index into the pool of values.
    Pooled(u64),
    /// An index into the maps and arrays. Only the engine looks inside them.
    Structure(u64),
}

impl Hash for Cell {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        match *self {
            Self::Node(at) | Self::Text(at) | Self::Untyped(at) | Self::JsonNumber(at) | Self::String(at) => {
                state.write_u64(at.0)
            }
            Self::Double(bits) | Self::Pooled(bits) | Self::Structure(bits) => state.write_u64(bits),
            Self::Integer(number) => state.write_i64(number),
            Self::True | Self::False => state.write_u8(u8::from(*self == Self::True)),
            Self::JsonBoolean(value) => state.write_u8(u8::from(value)),
            Self::End => {}
        }
    }
}

impl From<bool> for Cell {
    #[inline]
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// The lists that [`Cell::End`] terminates.
pub(super) fn members(cells: &[Cell]) -> impl Iterator<Item = &[Cell]> {
    cells.split_inclusive(|cell| matches!(cell, Cell::End)).map(|member| &member[..member.len() - 1])
}

/// Splits off the first members, with their ends.
#[inline]
pub(super) fn take_members<'c>(cells: &mut &'c [Cell], mut count: usize) -> &'c [Cell] {
    let mut length = 0;
    while count > 0 {
        count -= usize::from(matches!(cells[length], Cell::End));
        length += 1;
    }
    let (taken, rest) = cells.split_at(length);
    *cells = rest;
    taken
}

/// Splits off the first member, and drops its end.
#[inline]
pub(super) fn take_member<'c>(cells: &mut &'c [Cell]) -> &'c [Cell] {
    let member = take_members(cells, 1);
    &member[..member.len() - 1]
}

/// For the arguments of one call, where its result is. `None`: it has failed.
type Memo = HashMap<Box<[Cell]>, Option<Range<usize>>>;

/// Gives cells their meaning during one batch. Every `None` leaves a document undecided.
pub(super) struct Cells<'s> {
    pub(super) segment: &'s Segment<'s>,
    runner: &'s mut Runner,
    /// Enough documents are evaluated that converting whole dictionaries pays.
    is_dense: bool,
    pool: Vec<Atomic>,
    structures: Vec<Item>,
    strings: HashMap<Str, u64>,
    names: HashMap<(u32, NamePart), Cell>,
    memos: Vec<Memo>,
    results: Vec<Cell>,
    pub(super) bytes: usize,
    /// The last path on which a value was missing.
    pub(super) lacking: std::cell::Cell<Option<u32>>,
}

impl<'s> Cells<'s> {
    pub(super) fn new(segment: &'s Segment<'s>, runner: &'s mut Runner, is_dense: bool) -> Self {
        Self {
            segment,
            runner,
            is_dense,
            pool: Vec::new(),
            structures: Vec::new(),
            strings: HashMap::new(),
            names: HashMap::new(),
            memos: Vec::new(),
            results: Vec::new(),
            bytes: 0,
            lacking: None.into(),
        }
    }

    #[inline]
    fn stored_entry(&self, row: Address) -> Option<(Address, ValueKind)> {
        let values = self.segment.values(row.path())?;
        let entry = values.entry(row.index())?;
        Some((Address::new(row.path(), entry), values.dictionary.kinds[entry as usize]))
    }

    /// The dictionary entry that is the whole value of a row.
    #[inline]
    pub(super) fn entry(&self, row: Address) -> Option<(Address, ValueKind)> {
        let found = self.stored_entry(row).filter(|(_, kind)| !matches!(kind, ValueKind::Long | ValueKind::JsonArray));
        if found.is_none() {
            self.lacking.set(Some(row.path()));
        }
        found
    }

    /// What the column has of a node with a long value.
    pub(super) fn summary(&self, item: Cell) -> Option<&'s str> {
        let Cell::Node(row) = item else { return None };
        self.text(self.stored_entry(row).filter(|(_, kind)| *kind == ValueKind::Long)?.0)
    }

    #[inline]
    pub(super) fn text(&self, entry: Address) -> Option<&'s str> {
        Some(self.segment.values(entry.path())?.dictionary.text(entry.index()))
    }

    #[inline]
    pub(super) fn number(&self, entry: Address) -> Option<f64> {
        let values = self.segment.values(entry.path())?;
        Some(if self.is_dense { values.numbers()[entry.index() as usize] } else { values.number(entry.index()) })
    }

    /// The typed value of an item other than a JSON array. It is empty for a JSON `null`.
    #[inline]
    pub(super) fn atomized(&self, cell: Cell) -> Option<Option<Cell>> {
        let (Cell::Node(row) | Cell::Text(row)) = cell else {
            return (!matches!(cell, Cell::Structure(_))).then_some(Some(cell));
        };
        Some(match self.entry(row)? {
            (entry, ValueKind::Text | ValueKind::Mixed) => Some(Cell::Untyped(entry)),
            (entry, ValueKind::JsonNumber) => Some(Cell::JsonNumber(entry)),
            (_, ValueKind::JsonNull) => None,
            (entry, ValueKind::JsonBoolean) => Some(Cell::JsonBoolean(self.text(entry)? == "true")),
            (_, ValueKind::Long | ValueKind::JsonArray) => return None,
        })
    }

    /// The row of an item that is a JSON array.
    pub(super) fn array(&self, item: Cell) -> Option<Address> {
        let Cell::Node(row) = item else { return None };
        self.stored_entry(row).filter(|(_, kind)| *kind == ValueKind::JsonArray).map(|_| row)
    }

    /// Whether an item of a JSON document is `false` or `null`.
    pub(super) fn is_false(&self, item: Cell) -> Option<bool> {
        let (Cell::Node(row) | Cell::Text(row)) = item else { return Some(false) };
        if self.segment.path(row.path()).has_values {
            // A damaged column must not pass for one without values.
            self.segment.values(row.path())?;
        }
        Some(match self.stored_entry(row) {
            Some((entry, ValueKind::JsonBoolean)) => self.text(entry)? == "false",
            stored => stored.is_some_and(|(_, kind)| kind == ValueKind::JsonNull),
        })
    }

    /// A value with the same words as an item. Markup and the escapes of JSON divide words differently.
    pub(super) fn searched_text(&self, item: Cell) -> Option<Cell> {
        let (Cell::Node(row) | Cell::Text(row)) = item else { return Some(item) };
        let (entry, kind) = self.entry(row)?;
        (kind != ValueKind::Mixed && !self.text(entry)?.contains('\\')).then_some(Cell::String(entry))
    }

    pub(super) fn name(&mut self, node: Option<Cell>, part: NamePart) -> Option<Cell> {
        let path = match node {
            Some(Cell::Node(row)) if self.segment.path(row.path()).is_wildcard() => return self.own_name(row, part),
            Some(Cell::Node(row)) => row.path(),
            Some(Cell::Text(_)) | None => ROOT,
            Some(_) => return None,
        };
        if let Some(known) = self.names.get(&(path, part)) {
            return Some(*known);
        }
        let name = &self.segment.path(path).name;
        let cell = self.cell(match part {
            NamePart::Lexical => Atomic::string(name.lexical()),
            NamePart::Local => Atomic::string(name.local.clone()),
        })?;
        self.names.insert((path, part), cell);
        Some(cell)
    }

    /// The name of a row of a wildcard.
    fn own_name(&mut self, row: Address, part: NamePart) -> Option<Cell> {
        let segment = self.segment;
        let local = segment.names(row.path())?.text_of(row.index())?;
        let prefix = &segment.path(row.path()).name.prefix;
        let is_prefixed = part == NamePart::Lexical && !prefix.is_empty();
        self.cell(if is_prefixed { Atomic::string(format!("{prefix}:{local}")) } else { Atomic::string(local) })
    }

    pub(super) fn pooled(&self, index: u64) -> &Atomic {
        &self.pool[index as usize]
    }

    /// `None` for a node, a map or an array.
    pub(super) fn value(&self, cell: Cell) -> Option<Atomic> {
        Some(match cell {
            Cell::End | Cell::Node(_) | Cell::Text(_) | Cell::Structure(_) => return None,
            Cell::Untyped(entry) => Atomic::Untyped(self.text(entry)?.into()),
            Cell::JsonNumber(entry) => Atomic::JsonNumber(self.text(entry)?.into()),
            Cell::JsonBoolean(value) => Atomic::JsonBoolean(value),
            Cell::String(entry) => Atomic::string(self.text(entry)?),
            Cell::Double(bits) => Atomic::Double(f64::from_bits(bits)),
            Cell::Integer(number) => Atomic::integer(number),
            Cell::True | Cell::False => Atomic::Boolean(cell == Cell::True),
            Cell::Pooled(index) => self.pooled(index).clone(),
        })
    }

    pub(super) fn values(&self, cells: &[Cell]) -> Option<Vec<Atomic>> {
        cells.iter().map(|cell| self.value(*cell)).collect()
    }

    /// `None` for a name, which a shard cannot send.
    pub(super) fn cell(&mut self, value: Atomic) -> Option<Cell> {
        let next = self.pool.len() as u64;
        match &value {
            Atomic::QName(_) | Atomic::Notation(_) => return None,
            Atomic::Boolean(value) => return Some((*value).into()),
            Atomic::JsonBoolean(value) => return Some(Cell::JsonBoolean(*value)),
            Atomic::Double(value) => return Some(Cell::Double(value.to_bits())),
            Atomic::Integer(number, AtomicType::Integer) if number.to_i64().is_some() => {
                return number.to_i64().map(Cell::Integer);
            }
            // Equal strings share a cell, and thereby a group.
            Atomic::String(text, AtomicType::String) => {
                let known = *self.strings.entry(text.clone()).or_insert(next);
                if known != next {
                    return Some(Cell::Pooled(known));
                }
            }
            _ => {}
        }
        self.bytes += size_of::<Atomic>() + size::of_atomic(&value) as usize;
        self.pool.push(value);
        Some(Cell::Pooled(next))
    }

    fn item(&self, cell: Cell) -> Option<Item> {
        match cell {
            Cell::Structure(index) => Some(self.structures[index as usize].clone()),
            cell => self.value(cell).map(Item::Atomic),
        }
    }

    /// `None` if there is a node.
    pub(super) fn sequence(&self, cells: &[Cell]) -> Option<Sequence> {
        match cells {
            [only] => self.item(*only).map(Sequence::from),
            _ => cells.iter().map(|cell| self.item(*cell)).collect(),
        }
    }

    /// The result of a call with one argument. It is not remembered.
    pub(super) fn aggregate(&mut self, call: usize, operand: &[Cell]) -> Option<Vec<Atomic>> {
        let operand = self.sequence(operand)?;
        self.runner.call(call, [operand]).ok()?.atomize().ok()
    }

    /// The result of a call, whose arguments are the members of a row.
    pub(super) fn call(&mut self, call: usize, arguments: &[Cell]) -> Option<&[Cell]> {
        if self.memos.len() <= call {
            self.memos.resize_with(call + 1, Memo::default);
        }
        if let Some(known) = self.memos[call].get(arguments) {
            return Some(&self.results[known.clone()?]);
        }
        if self.bytes > 2 * BATCH_MEMO_BYTES_MAX {
            return None;
        }
        let values: Vec<Sequence> =
            members(arguments).map(|argument| self.sequence(argument)).collect::<Option<_>>()?;
        let result = self.compute(call, values);
        self.bytes += size_of_val(arguments) + size_of::<(Box<[Cell]>, Option<Range<usize>>)>();
        self.memos[call].insert(arguments.into(), result.clone());
        Some(&self.results[result?])
    }

    fn compute(&mut self, call: usize, arguments: Vec<Sequence>) -> Option<Range<usize>> {
        let items = self.runner.call(call, arguments).ok().filter(|items| items.len() <= CALL_ITEMS_MAX)?;
        if items.iter().any(|item| matches!(item, Item::Function(_))) {
            // A map may share its contents with others, so only what this call has built is counted.
            self.bytes += STRUCTURE_BYTES + self.runner.held_bytes() as usize;
        }
        let start = self.results.len();
        for item in items.iter() {
            let cell = match item {
                Item::Atomic(value) => self.cell(value)?,
                Item::Function(Function::Map(_) | Function::Array(_)) => {
                    self.structures.push(item);
                    Cell::Structure(self.structures.len() as u64 - 1)
                }
                Item::Node(_) | Item::Function(Function::Callable(_)) => return None,
            };
            self.results.push(cell);
            self.bytes += size_of::<Cell>();
        }
        Some(start..self.results.len())
    }
}
