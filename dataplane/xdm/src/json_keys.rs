//! Finds the duplicate keys that an update would add to a JSON document.

use crate::axes::{Axis, NodeTest, step};
use crate::json::{ITEM, key_of};
use crate::tree::{NodeKind, Tree};
use hashbrown::{HashMap, HashSet};
use std::borrow::Cow;
use std::sync::Arc;

/// The keys that repeat an earlier key of their object, each with the row of that object.
fn repeated(tree: &Arc<Tree>) -> Vec<(Cow<'_, str>, u32)> {
    let mut found = Vec::new();
    let mut children = Vec::new();
    for object in (0..tree.len()).filter(|row| tree.kind(*row) == NodeKind::Element && tree.size(*row) > 1) {
        children.clear();
        step(tree, object, Axis::Child, NodeTest::Any, &mut children);
        let mut seen = HashSet::new();
        let elements = children.iter().filter(|row| tree.kind(**row) == NodeKind::Element);
        for name in elements.filter_map(|row| tree.names().get(tree.name_id(*row))).filter(|name| name.local != ITEM) {
            if let Some(key) = seen.replace(key_of(&name.local)) {
                found.push((key, object));
            }
        }
    }
    found
}

/// A key that occurs twice in one object.
#[derive(PartialEq, Eq, Debug)]
pub struct DuplicateKey {
    /// The path of the object, such as `/map/size`.
    pub path: String,
    /// The key as JSON has it.
    pub key: String,
}

/// A key that is repeated more often in `after` than in `before`. Documents may be stored with duplicate keys, and
/// those must not prevent other updates.
#[must_use]
pub fn added_duplicate(before: Option<&Arc<Tree>>, after: &Arc<Tree>) -> Option<DuplicateKey> {
    duplicate_beyond(|| before.map(repeated_keys).unwrap_or_default(), after)
}

/// As [`added_duplicate`] for a tree that is stored as another document. `original` is that tree before the pending updates:
/// a stored document, a copy of one, or a tree that the query has built.
#[must_use]
pub fn added_to_copy(original: &Arc<Tree>, after: &Arc<Tree>) -> Option<DuplicateKey> {
    duplicate_beyond(|| stored_repetitions(original, original), after)
}

/// Marks a copy whose source was stored with duplicate keys.
struct InheritedKeys {
    keys: Vec<String>,
    /// The tree before it was marked, whose owner may account for its memory.
    _unmarked: Arc<Tree>,
}

fn repeated_keys(tree: &Arc<Tree>) -> Vec<String> {
    repeated(tree).into_iter().map(|(key, _)| key.into_owned()).collect()
}

fn inherited_keys(tree: &Tree) -> Vec<String> {
    let inherited = tree.owner().and_then(|owner| owner.downcast_ref::<InheritedKeys>());
    inherited.map(|inherited| inherited.keys.clone()).unwrap_or_default()
}

/// The repeated keys that come from a stored document. `part` is `source`, or an unchanged copy of some of it.
fn stored_repetitions(source: &Tree, part: &Arc<Tree>) -> Vec<String> {
    if source.facts().is_some_and(|facts| facts.is_json) { repeated_keys(part) } else { inherited_keys(source) }
}

fn with_keys(tree: Arc<Tree>, keys: Vec<String>) -> Arc<Tree> {
    if keys.is_empty() {
        tree
    } else {
        tree.handle(None, Some(Arc::new(InheritedKeys { keys, _unmarked: tree.clone() })))
    }
}

/// Lets a new copy of a node of `source` keep the duplicate keys with which that was stored.
#[must_use]
pub fn with_keys_of_source(copy: Arc<Tree>, source: &Tree) -> Arc<Tree> {
    let keys = stored_repetitions(source, &copy);
    with_keys(copy, keys)
}

/// Passes what [`with_keys_of_source`] has allowed a copy on to the result of modifying it.
#[must_use]
pub fn with_keys_of_copy(modified: Arc<Tree>, copy: &Arc<Tree>) -> Arc<Tree> {
    if Arc::ptr_eq(&modified, copy) { modified } else { with_keys(modified, inherited_keys(copy)) }
}

fn duplicate_beyond(known: impl FnOnce() -> Vec<String>, after: &Arc<Tree>) -> Option<DuplicateKey> {
    let now = repeated(after);
    if now.is_empty() {
        return None;
    }
    let mut allowed: HashMap<String, usize> = HashMap::new();
    for key in known() {
        *allowed.entry(key).or_default() += 1;
    }
    for (key, object) in now {
        match allowed.get_mut(&*key) {
            Some(left) if *left > 0 => *left -= 1,
            Some(_) | None => return Some(DuplicateKey { path: path_of(after, object), key: key.into_owned() }),
        }
    }
    None
}

fn path_of(tree: &Tree, element: u32) -> String {
    let rows = std::iter::successors(Some(element), |row| tree.parent(*row));
    let names = rows.filter_map(|row| tree.names().get(tree.name_id(row)));
    let mut steps: Vec<String> = names.map(|name| format!("/{}", name.local)).collect();
    steps.reverse();
    steps.concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::parse_document;
    use crate::parse::ParseOptions;

    fn added(before: &str, after: &str) -> Option<String> {
        let tree = |text: &str| parse_document(text.as_bytes(), &ParseOptions::default()).unwrap();
        added_duplicate(Some(&tree(before)), &tree(after)).map(|found| format!("{} {}", found.path, found.key))
    }

    #[test]
    fn only_new_duplicates_are_reported() {
        assert_eq!(added("{}", r#"{"a":{"b c":1,"d":2,"b c":3}}"#).as_deref(), Some("/map/a b c"));
        assert_eq!(added("{}", "<map><a/><_x0061_/></map>").as_deref(), Some("/map a"));
        assert_eq!(added("{}", r#"{"a":[{"a":1},{"a":1}],"b":{"a":1}}"#), None);
        assert_eq!(added(r#"{"a":1,"a":2}"#, r#"{"a":1,"a":3,"b":4}"#), None);
        assert_eq!(added(r#"{"a":1,"a":2}"#, r#"{"a":1,"a":2,"a":3}"#).as_deref(), Some("/map a"));
    }
}
