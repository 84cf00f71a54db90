//! Applies a pending update list: one pass over each tree that has targets (XQuery Update Facility 3.0 §8.2.3).
//!
//! `changes.rs` collects the changes of each tree, `build.rs` builds the new trees. Changes to nodes that the same list
//! deletes are checked, but not built.

use super::build::build;
use super::changes::TreeChanges;
use super::{PendingUpdates, Primitive, Update};
use crate::Str;
use crate::error::Result;
use crate::node::Node;
use crate::tree::Tree;
use hashbrown::HashMap;
use std::sync::Arc;

/// The result of applying a list.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// Each changed tree with the new tree that replaces it, in the order of the first primitives for them.
    pub trees: Vec<(Arc<Tree>, Arc<Tree>)>,
    /// Nodes that `fn:put` stores, with all updates applied.
    pub stored: Vec<Stored>,
}

/// A node that `fn:put` stores.
#[derive(Clone, Debug)]
pub struct Stored {
    /// A document or an element that is the root of its tree.
    pub node: Node,
    /// The node that was passed to `fn:put`.
    pub original: Node,
    /// The absolute URI to store the node at.
    pub uri: Str,
}

impl Applied {
    /// The tree that replaces `old`, or `old` itself if nothing in it has changed.
    #[must_use]
    pub fn tree(&self, old: &Arc<Tree>) -> Arc<Tree> {
        let found = self.trees.iter().find(|(before, _)| Arc::ptr_eq(before, old));
        found.map_or_else(|| old.clone(), |(_, after)| after.clone())
    }
}

pub(super) fn apply(list: &PendingUpdates, inherit: bool) -> Result<Applied> {
    let mut trees: Vec<TreeChanges<'_>> = Vec::new();
    let mut numbers: HashMap<u64, usize> = HashMap::new();
    for Primitive { target, update } in &list.primitives {
        let number = *numbers.entry(target.tree.serial()).or_insert_with(|| {
            trees.push(TreeChanges { tree: &target.tree, by_row: HashMap::new(), rows: Vec::new() });
            trees.len() - 1
        });
        trees[number].add(target, update);
    }
    let mut applied = Applied::default();
    for changes in &mut trees {
        changes.rows = changes.by_row.keys().copied().collect();
        changes.rows.sort_unstable();
        changes.check_attributes()?;
        if !changes.rows.is_empty() {
            applied.trees.push((changes.tree.clone(), build(changes, 0, inherit)?));
        }
    }
    for Primitive { target, update } in &list.primitives {
        if let Update::Put(uri) = update {
            let tree = match target.pre {
                0 => applied.tree(&target.tree),
                row => build(&trees[numbers[&target.tree.serial()]], row, inherit)?,
            };
            applied.stored.push(Stored { node: Node::root_of(&tree), original: target.clone(), uri: uri.clone() });
        }
    }
    Ok(applied)
}
