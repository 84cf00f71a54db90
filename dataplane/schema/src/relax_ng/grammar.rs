//! A compiled schema. It finds the leaves that match a name or a text, and describes those that would have.

use super::datatypes::Datatype;
use super::names::{NameClass, described};
use super::table::{Id, Leaves, NOT_ALLOWED, Operation, Pattern, TEXT, Table, deeper, has};
use crate::findings::in_namespace;
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::Prefixes;
use phoenixmldb_xdm::{AtomicType, QName, Str};
use std::collections::BTreeSet;

pub(super) const NEXT_TEXTS: Leaves = Leaves::Next(has::TEXT | has::VALUE);

/// What one step reads of a text, in bytes.
const STEP_BYTES: usize = 64;

pub(super) struct Grammar {
    pub(super) table: Table,
    pub(super) table_bytes: usize,
    pub(super) start: Id,
    pub(super) names: Vec<NameClass>,
    /// The content of each element, by the number of its name class.
    pub(super) contents: Vec<Id>,
    pub(super) datatypes: Vec<Datatype>,
    /// Numbers the representatives of all name classes.
    pub(super) vocabulary: HashMap<QName, u32>,
}

#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) text: &'a str,
    pub(super) prefixes: Prefixes<'a>,
}

const fn kept(leaf: Id, is_kept: bool) -> Id {
    if is_kept { leaf } else { NOT_ALLOWED }
}

// Validation adds no leaves, so the grammar's own table has them all.
impl Grammar {
    pub(super) fn names_of(&self, leaf: Id) -> Option<&NameClass> {
        let (Pattern::Element { names } | Pattern::Attribute { names, .. }) = self.table.get(leaf) else { return None };
        Some(&self.names[names as usize])
    }

    pub(super) fn value_of(&self, attribute: Id) -> Id {
        if let Pattern::Attribute { value, .. } = self.table.get(attribute) { value } else { NOT_ALLOWED }
    }

    /// The type of an attribute whose value is a single datatype.
    pub(super) fn type_of(&self, attribute: Id) -> Option<AtomicType> {
        let Pattern::Data { datatype, .. } = self.table.get(self.value_of(attribute)) else { return None };
        Some(self.datatypes[datatype as usize].item_type)
    }

    /// Names that no name class tells apart share a number.
    fn number(&self, name: &QName) -> u32 {
        let of_namespace = || self.vocabulary.get(&QName::new(Str::new(), name.uri.clone(), Str::new()));
        self.vocabulary.get(name).or_else(of_namespace).copied().unwrap_or(u32::MAX)
    }

    /// The first state of a child element.
    pub(super) fn enter(&self, table: &mut Table, state: Id, name: &QName) -> Id {
        let next = table.leaves(state, Leaves::Next(has::ELEMENT));
        table.remembered(Operation::Enter(self.number(name)), next, |table| {
            table.each(next, |table, element| match table.get(element) {
                Pattern::Element { names } if self.names[names as usize].contains(name, &mut table.steps) => {
                    table.add(Pattern::Open { element, rest: self.contents[names as usize] })
                }
                _ => NOT_ALLOWED,
            })
        })
    }

    pub(super) fn attributes_named(&self, table: &mut Table, state: Id, name: &QName) -> Id {
        table.remembered(Operation::Attributes(self.number(name)), state, |table| {
            let all = table.leaves(state, Leaves::All(has::ATTRIBUTE));
            table.each(all, |table, leaf| {
                kept(leaf, self.names_of(leaf).is_some_and(|names| names.contains(name, &mut table.steps)))
            })
        })
    }

    pub(super) fn attributes_accepting(&self, table: &mut Table, attributes: Id, value: Value<'_>) -> Id {
        table.each(attributes, |table, leaf| {
            let pattern = self.value_of(leaf);
            let is_blank = table.is_nullable(pattern) && value.text.trim_ascii().is_empty();
            let rest = if pattern == TEXT || is_blank { pattern } else { self.after_text(table, pattern, value) };
            kept(leaf, table.is_nullable(rest))
        })
    }

    pub(super) fn after_text(&self, table: &mut Table, state: Id, value: Value<'_>) -> Id {
        let next = table.leaves(state, NEXT_TEXTS);
        let matched = table.each(next, |table, leaf| kept(leaf, self.accepts(table, leaf, value)));
        table.derive(state, matched)
    }

    fn accepts(&self, table: &mut Table, leaf: Id, value: Value<'_>) -> bool {
        match table.get(leaf) {
            Pattern::Data { datatype, except } => {
                let datatype = &self.datatypes[datatype as usize];
                table.steps += (datatype.passes() * (1 + value.text.len() / STEP_BYTES)) as u64;
                !table.is_exhausted()
                    && datatype.accepts(value.text, value.prefixes)
                    && (except == NOT_ALLOWED || deeper(|| self.after_text(table, except, value)) == NOT_ALLOWED)
            }
            Pattern::List(items) => {
                table.steps += (value.text.len() / STEP_BYTES) as u64;
                let after = |state: Id, text: &str| {
                    Some(self.after_text(table, state, Value { text, ..value })).filter(|rest| *rest != NOT_ALLOWED)
                };
                let rest = value.text.split_ascii_whitespace().try_fold(items, after);
                rest.is_some_and(|rest| table.is_nullable(rest))
            }
            _ => leaf == TEXT,
        }
    }

    /// Describes some leaves of a state. The names that begin most like `found` come first.
    pub(super) fn alternatives(
        &self,
        table: &mut Table,
        state: Id,
        wanted: Leaves,
        found: Option<&QName>,
    ) -> Vec<String> {
        let leaves = table.leaves(state, wanted);
        let mut all = BTreeSet::new();
        let of_name = |name: &QName| match found {
            Some(found) if found.local == name.local => (0, format!("{} {}", described(name), in_namespace(&name.uri))),
            Some(found) => {
                let shared = found
                    .local
                    .bytes()
                    .zip(name.local.bytes())
                    .take_while(|(one, other)| one.eq_ignore_ascii_case(other));
                (usize::MAX - shared.count(), described(name))
            }
            None => (usize::MAX, described(name)),
        };
        let items = table.each(leaves, |table, leaf| match table.get(leaf) {
            Pattern::List(items) => table.leaves(items, Leaves::All(has::DATA)),
            _ => NOT_ALLOWED,
        });
        for (set, prefix) in [(leaves, ""), (items, "a list with ")] {
            for &leaf in table.members(&set) {
                all.extend(self.names_of(leaf).into_iter().flat_map(NameClass::members).map(of_name));
                all.extend((leaf == TEXT).then(|| (usize::MAX, "text".to_owned())));
                if let Pattern::Data { datatype, except } = table.get(leaf) {
                    let suffix = if except == NOT_ALLOWED { "" } else { " that the schema does not exclude" };
                    all.insert((
                        usize::MAX,
                        format!("{prefix}{}{suffix}", self.datatypes[datatype as usize].description),
                    ));
                }
            }
        }
        all.into_iter().map(|(_, description)| description).collect()
    }
}
