//! Detects that the JSON functions set one value twice.
//!
//! The Update Facility would accept two insertions of a missing member, and reject only two replacements of an existing
//! one. This check makes both the same error. It recognizes the primitives of these functions by their content, because
//! no other expression inserts a tree that is marked as JSON.

use super::targets::{name_of, path_of};
use hashbrown::HashSet;
use phoenixmldb_xdm::Item;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json::ITEM;
use phoenixmldb_xdm::update::{Primitive, Update};

/// Error: XUDY0017.
pub(crate) fn check_conflicts(primitives: &[Primitive]) -> Result<()> {
    let mut assigned = HashSet::new();
    for Primitive { target, update } in primitives {
        let (Update::ReplaceNode(content) | Update::InsertIntoAsLast(content)) = update else { continue };
        if !content.tree().is_json() {
            continue;
        }
        let added = matches!(update, Update::InsertIntoAsLast(_)).then(|| name_of(content.tree(), 1));
        if added != Some(ITEM) && !assigned.insert((target.tree.serial(), target.pre, added)) {
            let path = path_of(target) + &added.map(|name| format!("/{name}")).unwrap_or_default();
            let message = format!(
                "{path} is set more than once; the updates of a query do not see each other, so compute its final \
                 value and set it in one call"
            );
            return Err(fail("XUDY0017", message).about(&Item::Node(target.clone())));
        }
    }
    Ok(())
}
