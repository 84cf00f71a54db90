//! Keeps the JSON type of lists and objects that an update empties, and adapts it where a value of another type takes
//! their place.
//!
//! The content of an element shows what it stands for in JSON: items make a list, members an object, and an element
//! without either is a string. An element that loses all its content therefore gets the attribute `type`, as if the
//! list or object had been written empty. The same happens to an empty element that replaces a list or object of its
//! name, unless it has a `type` already.
//!
//! A list, an object or `null` that gets a single value takes the type of that value. Numbers, booleans and texts keep
//! theirs, because the value that replaces them usually comes as a text.

use super::Content;
use super::changes::{Changes, Final, TreeChanges, name_of};
use crate::json::ITEM;
use crate::json_escapes::ESCAPED;
use crate::json_values::TYPE;
use crate::names::QName;
use crate::tree::{NodeKind, Tree};

/// The JSON type that the content of an element shows: `array` or `map`. `None` for single values and for elements that
/// are empty.
fn kind(tree: &Tree, element: u32) -> Option<&'static str> {
    if !tree.is_json() || tree.kind(element) != NodeKind::Element {
        return None;
    }
    let first = children(tree, element).find(|row| tree.kind(*row) == NodeKind::Element)?;
    Some(if name_of(tree, first).local == ITEM { "array" } else { "map" })
}

fn children(tree: &Tree, element: u32) -> impl Iterator<Item = u32> {
    let (first, last) = (element + 1, element + tree.size(element));
    let next = move |row: &u32| Some(row + tree.size(*row) + 1).filter(|next| *next <= last);
    let all = std::iter::successors(Some(first).filter(|first| *first <= last), next);
    all.filter(|row| tree.kind(*row) != NodeKind::Attribute)
}

fn has_any(contents: &[&Content]) -> bool {
    contents.iter().any(|content| !content.is_empty())
}

impl TreeChanges<'_> {
    /// Gives an element of a JSON document the attributes that tell the type of its new content.
    pub(super) fn adapt_json_type(&self, element: u32, attributes: &mut Vec<Final<'_>>) {
        if !self.tree.is_json() {
            return;
        }
        if let Some(Changes { content: Some(text), is_number, .. }) = self.by_row.get(&element) {
            // The old text may have had escapes. The new one has none.
            attributes.retain(|attribute| attribute.name.local != ESCAPED);
            let before = attributes.len();
            let is_single = |value: &str| !matches!(value, "map" | "array" | "null");
            attributes.retain(|attribute| text.is_empty() || *attribute.name != *TYPE || is_single(attribute.value));
            let was_single = attributes.len() == before && kind(self.tree, element).is_none();
            if !was_single && !text.is_empty() {
                keep(is_number.then_some("number"), attributes);
            }
        }
        keep(self.emptied(element), attributes);
    }

    /// The JSON type to keep for an element that the changes leave empty.
    fn emptied(&self, element: u32) -> Option<&'static str> {
        let kind = kind(self.tree, element)?;
        match self.by_row.get(&element) {
            // The content was replaced: by nothing, or by a text, which makes the element a string.
            Some(Changes { content: Some(text), .. }) => return text.is_empty().then_some(kind),
            Some(changes) if [&changes.first, &changes.into, &changes.last].into_iter().any(|all| has_any(all)) => {
                return None;
            }
            _ => {}
        }
        let is_left = |row: u32| {
            let Some(changes) = self.by_row.get(&row) else { return true };
            let is_gone = changes.delete || changes.replacement.is_some();
            !is_gone || has_any(&changes.before) || has_any(changes.replacement.as_slice()) || has_any(&changes.after)
        };
        (!children(self.tree, element).any(is_left)).then_some(kind)
    }

    /// Name and JSON type of a list or object that is being replaced.
    pub(super) fn replaced(&self, element: u32) -> Option<(&QName, &'static str)> {
        // Asked first, because a replaced node that is no element may have no name.
        let kind = kind(self.tree, element)?;
        Some((name_of(self.tree, element), kind))
    }
}

/// Adds the attribute `type` with the JSON type to keep, unless there is one already.
pub(super) fn keep(kind: Option<&'static str>, attributes: &mut Vec<Final<'_>>) {
    if let Some(value) = kind
        && !attributes.iter().any(|attribute| *attribute.name == *TYPE)
    {
        attributes.push(Final { name: &TYPE, value, is_id: false });
    }
}
