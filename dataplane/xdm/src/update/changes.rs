//! The changes that a pending update list makes to one tree, by row.
//!
//! The order of application that the specification prescribes is part of the form of the changes:
//!
//! ```text
//!  before…  (replacement | nothing when deleted | the node, renamed, with its value)  after…
//!                                                          └─ first…  children  into…  last…   or one text instead
//! ```

use super::{Attribute, Content, Update, stays_id};
use crate::Str;
use crate::error::{Result, fail};
use crate::names::QName;
use crate::node::Node;
use crate::tree::{NodeKind, Tree};
use hashbrown::{HashMap, HashSet};
use std::sync::Arc;

/// All changes to one row.
#[derive(Default)]
pub(super) struct Changes<'a> {
    pub(super) before: Vec<&'a Content>,
    pub(super) after: Vec<&'a Content>,
    pub(super) first: Vec<&'a Content>,
    pub(super) into: Vec<&'a Content>,
    pub(super) last: Vec<&'a Content>,
    pub(super) attributes: Vec<&'a Attribute>,
    pub(super) replacement: Option<&'a Content>,
    pub(super) replaced_by: Option<&'a [Attribute]>,
    pub(super) value: Option<&'a Str>,
    pub(super) content: Option<&'a Str>,
    /// Whether `content` is a number.
    pub(super) is_number: bool,
    pub(super) json_value: Option<&'a Content>,
    pub(super) name: Option<&'a QName>,
    pub(super) delete: bool,
}

/// All changes to one tree.
pub(super) struct TreeChanges<'a> {
    pub(super) tree: &'a Arc<Tree>,
    pub(super) by_row: HashMap<u32, Changes<'a>>,
    /// The keys of `by_row`, ascending.
    pub(super) rows: Vec<u32>,
}

/// An attribute as it is after the updates.
pub(super) struct Final<'a> {
    pub(super) name: &'a QName,
    pub(super) value: &'a str,
    pub(super) is_id: bool,
}

impl<'a> TreeChanges<'a> {
    pub(super) fn add(&mut self, target: &Node, update: &'a Update) {
        // A node without a parent cannot be removed from it. Deleting a stored document is up to the database.
        if matches!(update, Update::Put(_)) || matches!(update, Update::Delete) && target.parent().is_none() {
            return;
        }
        let changes = self.by_row.entry(target.pre).or_default();
        match update {
            Update::InsertBefore(content) => changes.before.push(content),
            Update::InsertAfter(content) => changes.after.push(content),
            Update::InsertInto(content) => changes.into.push(content),
            Update::InsertIntoAsFirst(content) => changes.first.push(content),
            Update::InsertIntoAsLast(content) => changes.last.push(content),
            Update::InsertAttributes(attributes) => changes.attributes.extend(attributes),
            Update::Delete => changes.delete = true,
            Update::ReplaceNode(content) => changes.replacement = Some(content),
            Update::ReplaceAttribute(attributes) => changes.replaced_by = Some(attributes),
            Update::ReplaceValue(value) => changes.value = Some(value),
            Update::ReplaceElementContent { text, is_number } => {
                (changes.content, changes.is_number) = (Some(text), *is_number);
            }
            Update::ReplaceJsonValue(value) => changes.json_value = Some(value),
            Update::Rename(name) => changes.name = Some(name),
            Update::Put(_) => {}
        }
    }

    /// The first row with changes in `first..=last`.
    pub(super) fn next_in(&self, first: u32, last: u32) -> Option<u32> {
        let at = self.rows.partition_point(|row| *row < first);
        self.rows.get(at).copied().filter(|row| *row <= last)
    }

    /// The attributes that an element has after the updates.
    pub(super) fn attributes(&self, element: u32) -> Vec<Final<'_>> {
        let tree = self.tree;
        let end = element + tree.size(element);
        let mut found = Vec::new();
        for row in (element + 1..=end).take_while(|row| tree.kind(*row) == NodeKind::Attribute) {
            let (name, value) = (name_of(tree, row), tree.string_value(row));
            let Some(changes) = self.by_row.get(&row) else {
                found.push(Final { name, value, is_id: tree.is_id(row) });
                continue;
            };
            if let Some(others) = changes.replaced_by {
                found.extend(others.iter().map(Final::of));
            } else if !changes.delete {
                let name = changes.name.unwrap_or(name);
                let untouched = changes.name.is_none() && changes.value.is_none();
                let is_id = untouched && tree.is_id(row) || stays_id(name);
                found.push(Final { name, value: changes.value.map_or(value, |value| value.as_str()), is_id });
            }
        }
        if let Some(changes) = self.by_row.get(&element) {
            found.extend(changes.attributes.iter().map(|attribute| Final::of(attribute)));
        }
        found
    }

    /// Checks that no element gets two attributes of one name, not even a deleted element. Error: XUDY0021.
    pub(super) fn check_attributes(&self) -> Result<()> {
        let mut elements: HashSet<u32> = HashSet::new();
        for (row, changes) in &self.by_row {
            match self.tree.kind(*row) {
                NodeKind::Attribute => elements.extend(self.tree.parent(*row)),
                NodeKind::Element if !changes.attributes.is_empty() => drop(elements.insert(*row)),
                NodeKind::Element
                | NodeKind::Document
                | NodeKind::Text
                | NodeKind::Comment
                | NodeKind::ProcessingInstruction => {}
            }
        }
        let mut elements: Vec<u32> = elements.into_iter().collect();
        elements.sort_unstable();
        for element in elements {
            let mut names: HashSet<&QName> = HashSet::new();
            if let Some(twice) = self.attributes(element).iter().find(|attribute| !names.insert(attribute.name)) {
                let owner = name_of(self.tree, element);
                return Err(fail(
                    "XUDY0021",
                    format!("element {owner} would have a duplicate attribute {}", twice.name),
                ));
            }
        }
        Ok(())
    }
}

impl<'a> Final<'a> {
    fn of(attribute: &'a Attribute) -> Self {
        Self { name: &attribute.name, value: &attribute.value, is_id: stays_id(&attribute.name) }
    }
}

pub(super) fn name_of(tree: &Tree, row: u32) -> &QName {
    tree.names().get(tree.name_id(row)).expect("elements, attributes and processing instructions have names")
}
