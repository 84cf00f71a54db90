//! The restrictions on a simplified schema (section 7).

use super::grammar::Grammar;
use super::names::{NameClass, described};
use super::table::{Id, Leaves, Pattern, Table, has};
use crate::element::Element;
use crate::error::SchemaError;
use hashbrown::HashSet;

/// A pattern, and what surrounds it within its element.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Place {
    id: Id,
    is_in_list: bool,
    is_repeated: bool,
}

impl Place {
    const fn outermost(id: Id) -> Self {
        Self { id, is_in_list: false, is_repeated: false }
    }
}

struct Checker<'g> {
    grammar: &'g Grammar,
    table: Table,
    waiting: Vec<Place>,
}

pub(super) fn too_complex(at: &Element) -> SchemaError {
    at.error(SchemaError::LIMIT, "the patterns are too complex; reduce the size of choices and interleaves")
}

/// `origins` has an element for each pattern.
pub(super) fn check(grammar: &Grammar, origins: &[&Element]) -> Result<(), SchemaError> {
    if grammar.table.has(grammar.start, !has::ELEMENT) {
        return Err(origins[grammar.start.0 as usize]
            .invalid("the start of a schema must be one element, or a choice of elements"));
    }
    let mut checker = Checker { grammar, table: grammar.table.clone(), waiting: vec![Place::outermost(grammar.start)] };
    let mut seen = HashSet::new();
    while let Some(place) = checker.waiting.pop() {
        let at = origins[place.id.0 as usize];
        if seen.insert(place) {
            checker.check(place).map_err(|message| at.invalid(message))?;
        }
        if checker.table.is_exhausted() {
            return Err(too_complex(at));
        }
    }
    Ok(())
}

fn forbid(is_violated: bool, rule: &str) -> Result<(), String> {
    if is_violated { Err(rule.to_owned()) } else { Ok(()) }
}

impl Checker<'_> {
    fn check(&mut self, place: Place) -> Result<(), String> {
        let Self { grammar, table, waiting } = self;
        match table.get(place.id) {
            Pattern::Element { names } => waiting.push(Place::outermost(grammar.contents[names as usize])),
            Pattern::Choice(members) => waiting.extend(members.iter().map(|&id| Place { id, ..place })),
            Pattern::Attribute { names, value } => {
                forbid(
                    table.has(value, has::ELEMENT | has::ATTRIBUTE),
                    "an attribute cannot contain elements or attributes",
                )?;
                forbid(
                    !place.is_repeated && grammar.names[names as usize].has_wildcard(),
                    "an attribute with a wildcard must be repeated",
                )?;
                waiting.push(Place::outermost(value));
            }
            Pattern::List(id) => {
                let excluded = has::LIST | has::ELEMENT | has::ATTRIBUTE | has::TEXT | has::INTERLEAVE;
                forbid(
                    table.has(id, excluded),
                    "a list cannot contain lists, elements, attributes, text or interleaves",
                )?;
                waiting.push(Place { id, is_in_list: true, ..place });
            }
            Pattern::Data { except, .. } => {
                forbid(table.has(except, !has::DATA), "the exceptions of a datatype must be values or datatypes")?;
                waiting.push(Place { id: except, ..place });
            }
            Pattern::OneOrMore(id) => {
                forbid(
                    table.has(id, has::GROUPED_ATTRIBUTE),
                    "a repeated group or interleave cannot contain attributes",
                )?;
                forbid(!place.is_in_list && table.has(id, has::VALUE), "a value can be repeated only within a list")?;
                waiting.push(Place { id, is_repeated: true, ..place });
            }
            pattern @ (Pattern::Group(one, other) | Pattern::Interleave(one, other)) => {
                let both_have = |parts: u16| table.has(one, parts) && table.has(other, parts);
                let is_mixed = !place.is_in_list && table.has(place.id, has::VALUE) && both_have(has::CONTENT);
                forbid(is_mixed, "a value cannot be combined with other content; use text or a list")?;
                waiting.extend([one, other].map(|id| Place { id, ..place }));
                if matches!(pattern, Pattern::Interleave(..)) {
                    forbid(both_have(has::TEXT), "only one operand of an interleave may contain text")?;
                    if let Some(name) = self.shared_name([one, other], has::ELEMENT) {
                        return Err(format!("two operands of an interleave allow the same element: {name}"));
                    }
                }
                if let Some(name) = self.shared_name([one, other], has::ATTRIBUTE) {
                    return Err(format!("the same attribute is allowed twice: {name}"));
                }
            }
            Pattern::NotAllowed | Pattern::Empty | Pattern::Text | Pattern::Open { .. } => {}
        }
        Ok(())
    }

    /// A name that elements or attributes in both operands accept.
    fn shared_name(&mut self, operands: [Id; 2], kind: u16) -> Option<String> {
        let Self { grammar, table, .. } = self;
        if !operands.iter().all(|id| table.has(*id, kind)) {
            return None;
        }
        let sides: [Vec<&NameClass>; 2] = operands.map(|id| {
            let leaves = table.leaves(id, Leaves::All(kind));
            table.members(&leaves).iter().filter_map(|leaf| grammar.names_of(*leaf)).collect()
        });
        for (own, other) in [(&sides[0], &sides[1]), (&sides[1], &sides[0])] {
            for name in own.iter().flat_map(|class| class.representatives()) {
                if [other, own].iter().all(|side| side.iter().any(|class| class.contains(name, &mut table.steps))) {
                    return Some(described(name));
                }
                if table.is_exhausted() {
                    return None;
                }
            }
        }
        None
    }
}
