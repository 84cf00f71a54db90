//! Stores each distinct pattern once, in simplified form, and remembers what has been computed from it.
//!
//! Patterns also serve as the states of a validation. A choice of leaves serves as a set.

use crate::limits::{FREE_STACK_BYTES, GRAMMAR_BYTES_MAX, GRAMMAR_CACHE_BYTES_MAX, GRAMMAR_STEPS_MAX};
use hashbrown::HashMap;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Id(pub(super) u32);

pub(super) const NOT_ALLOWED: Id = Id(0);
pub(super) const EMPTY: Id = Id(1);
pub(super) const TEXT: Id = Id(2);

/// What a pattern and a remembered result take in tables that are half full.
const PATTERN_BYTES: usize = 128;
const RESULT_BYTES: usize = 32;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Pattern {
    NotAllowed,
    Empty,
    Text,
    /// At least two, in ascending order, none of which is a choice.
    Choice(Arc<[Id]>),
    Group(Id, Id),
    Interleave(Id, Id),
    OneOrMore(Id),
    List(Id),
    Data {
        datatype: u32,
        except: Id,
    },
    Attribute {
        names: u32,
        value: Id,
    },
    /// Its name class is its own, and so also identifies its content.
    Element {
        names: u32,
    },
    /// One interpretation of an open element: its pattern, and what that still expects.
    Open {
        element: Id,
        rest: Id,
    },
}

/// What occurs in a pattern, apart from the contents of its elements, attributes, lists and exceptions.
pub(super) mod has {
    pub(crate) const EMPTY: u16 = 1;
    pub(crate) const TEXT: u16 = 1 << 1;
    pub(crate) const GROUP: u16 = 1 << 2;
    pub(crate) const INTERLEAVE: u16 = 1 << 3;
    pub(crate) const REPETITION: u16 = 1 << 4;
    pub(crate) const LIST: u16 = 1 << 5;
    pub(crate) const DATA: u16 = 1 << 6;
    pub(crate) const ATTRIBUTE: u16 = 1 << 7;
    pub(crate) const ELEMENT: u16 = 1 << 8;
    /// An attribute within a group or an interleave.
    pub(crate) const GROUPED_ATTRIBUTE: u16 = 1 << 9;
    pub(crate) const VALUE: u16 = LIST | DATA;
    pub(crate) const CONTENT: u16 = VALUE | TEXT | ELEMENT;
}

/// Identifies a remembered result.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Operation {
    Leaves(Leaves),
    Derive(Id),
    /// With what replaces the remaining attributes.
    EndAttributes(Id),
    /// With the number of a name.
    Attributes(u32),
    Enter(u32),
    Copy,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Leaves {
    /// Those of these [kinds](has) that may come next.
    Next(u16),
    /// Those of these kinds anywhere.
    All(u16),
    /// The attributes without which the start tag cannot end.
    Required,
}

#[derive(Clone)]
struct Entry {
    pattern: Pattern,
    parts: u16,
    is_nullable: bool,
}

#[derive(Clone, Default)]
pub(super) struct Table {
    entries: Vec<Entry>,
    ids: HashMap<Pattern, Id>,
    results: HashMap<(Operation, Id), Id>,
    /// The estimated memory of what has been added since the owner last reset it.
    pub(super) bytes: usize,
    /// The work since the owner last reset it.
    pub(super) steps: u64,
}

/// Runs one level of a recursion whose depth only the size of the table bounds.
pub(super) fn deeper<T>(level: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(FREE_STACK_BYTES / 4, 2 * FREE_STACK_BYTES, level)
}

impl Table {
    pub(super) fn new() -> Self {
        let mut table = Self::default();
        for pattern in [Pattern::NotAllowed, Pattern::Empty, Pattern::Text] {
            table.add(pattern);
        }
        table
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn get(&self, id: Id) -> Pattern {
        self.entries[id.0 as usize].pattern.clone()
    }

    fn parts(&self, id: Id) -> u16 {
        self.entries[id.0 as usize].parts
    }

    pub(super) fn has(&self, id: Id, any_of: u16) -> bool {
        self.parts(id) & any_of != 0
    }

    pub(super) fn is_nullable(&self, id: Id) -> bool {
        self.entries[id.0 as usize].is_nullable
    }

    pub(super) fn members<'a>(&'a self, set: &'a Id) -> &'a [Id] {
        match &self.entries[set.0 as usize].pattern {
            Pattern::NotAllowed => &[],
            Pattern::Choice(members) => members,
            _ => std::slice::from_ref(set),
        }
    }

    /// From then on, all results are meaningless.
    pub(super) const fn is_exhausted(&self) -> bool {
        self.bytes > GRAMMAR_BYTES_MAX || self.steps > GRAMMAR_STEPS_MAX
    }

    pub(super) const fn is_crowded(&self) -> bool {
        self.bytes > GRAMMAR_CACHE_BYTES_MAX
    }

    /// Applies sections 4.20 and 4.21. A choice has to come from [`Self::choice`].
    pub(super) fn add(&mut self, pattern: Pattern) -> Id {
        use Pattern::{
            Attribute, Choice, Data, Element, Empty, Group, Interleave, List, NotAllowed, OneOrMore, Open, Text,
        };
        let (parts, is_nullable) = match pattern {
            Group(one, other) | Interleave(one, other) => match (one, other) {
                (NOT_ALLOWED, _) | (_, NOT_ALLOWED) => return NOT_ALLOWED,
                (EMPTY, only) | (only, EMPTY) => return only,
                _ => {
                    let own = if matches!(pattern, Group(..)) { has::GROUP } else { has::INTERLEAVE };
                    let parts = self.parts(one) | self.parts(other) | own;
                    let grouped = if parts & has::ATTRIBUTE == 0 { 0 } else { has::GROUPED_ATTRIBUTE };
                    (parts | grouped, self.is_nullable(one) && self.is_nullable(other))
                }
            },
            List(NOT_ALLOWED) | Attribute { value: NOT_ALLOWED, .. } | Open { rest: NOT_ALLOWED, .. } => {
                return NOT_ALLOWED;
            }
            OneOrMore(only @ (NOT_ALLOWED | EMPTY)) => return only,
            OneOrMore(inner) => (self.parts(inner) | has::REPETITION, self.is_nullable(inner)),
            Open { rest, .. } => (self.parts(rest), self.is_nullable(rest)),
            Choice(ref all) => {
                (all.iter().fold(0, |parts, id| parts | self.parts(*id)), all.iter().any(|id| self.is_nullable(*id)))
            }
            NotAllowed => (0, false),
            Empty => (has::EMPTY, true),
            Text => (has::TEXT, true),
            List(_) => (has::LIST, false),
            Data { .. } => (has::DATA, false),
            Attribute { .. } => (has::ATTRIBUTE, false),
            Element { .. } => (has::ELEMENT, false),
        };
        *self.ids.entry(pattern).or_insert_with_key(|pattern| {
            self.bytes += PATTERN_BYTES + if let Choice(members) = pattern { size_of_val(&**members) } else { 0 };
            self.entries.push(Entry { pattern: pattern.clone(), parts, is_nullable });
            Id(self.entries.len() as u32 - 1)
        })
    }

    pub(super) fn choice(&mut self, alternatives: &[Id]) -> Id {
        if let [only] | [only, NOT_ALLOWED] | [NOT_ALLOWED, only] = alternatives {
            return *only;
        }
        let mut distinct = alternatives.to_vec();
        distinct.sort_unstable();
        distinct.dedup();
        let mut members = Vec::from_iter(distinct.iter().flat_map(|each| self.members(each)).copied());
        self.steps += members.len() as u64;
        members.sort_unstable();
        members.dedup();
        match members[..] {
            [] => NOT_ALLOWED,
            [only] => only,
            _ => self.add(Pattern::Choice(members.into())),
        }
    }

    /// The choice of the results for the members of a set.
    pub(super) fn each(&mut self, set: Id, mut result: impl FnMut(&mut Self, Id) -> Id) -> Id {
        let Pattern::Choice(members) = self.get(set) else {
            return if set == NOT_ALLOWED { set } else { result(self, set) };
        };
        self.steps += members.len() as u64;
        let results = members.iter().map_while(|member| (!self.is_exhausted()).then(|| result(self, *member)));
        let results = Vec::from_iter(results.filter(|id| *id != NOT_ALLOWED));
        self.choice(&results)
    }

    pub(super) fn remembered(&mut self, operation: Operation, id: Id, compute: impl FnOnce(&mut Self) -> Id) -> Id {
        self.steps += 1;
        if let Some(known) = self.results.get(&(operation, id)) {
            return *known;
        }
        if self.is_exhausted() {
            return NOT_ALLOWED;
        }
        let result = deeper(|| compute(self));
        self.results.insert((operation, id), result);
        self.bytes += RESULT_BYTES;
        result
    }

    /// Rebuilds a pattern, which may be from another table, with other operands. A leaf stays as it is.
    pub(super) fn with_operands(&mut self, pattern: Pattern, mut replace: impl FnMut(&mut Self, Id) -> Id) -> Id {
        let mut replace = |id: Id| replace(self, id);
        let rebuilt = match pattern {
            Pattern::Choice(members) => {
                let members = Vec::from_iter(members.iter().copied().map(replace));
                return self.choice(&members);
            }
            Pattern::Group(one, other) => Pattern::Group(replace(one), replace(other)),
            Pattern::Interleave(one, other) => Pattern::Interleave(replace(one), replace(other)),
            Pattern::OneOrMore(inner) => Pattern::OneOrMore(replace(inner)),
            Pattern::Open { element, rest } => Pattern::Open { element, rest: replace(rest) },
            leaf => leaf,
        };
        self.add(rebuilt)
    }

    /// Starts again from the table of the grammar, and keeps only these states.
    pub(super) fn retain<'a>(&mut self, base: &Self, states: impl Iterator<Item = &'a mut Id>) {
        let former = std::mem::replace(self, base.clone());
        states.for_each(|state| *state = self.copy(&former, *state, base.len()));
    }

    fn copy(&mut self, former: &Self, id: Id, shared: usize) -> Id {
        if (id.0 as usize) < shared {
            return id;
        }
        self.remembered(Operation::Copy, id, |table| {
            table.with_operands(former.get(id), |table, operand| table.copy(former, operand, shared))
        })
    }
}
