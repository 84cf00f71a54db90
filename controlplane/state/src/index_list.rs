//! Adds indexes to a container and removes them.

use crate::migrations::Rules;
use phoenixmldb_types::{DeclaredIndex, IndexDefinition, IndexKey, MapContainer};

pub(crate) fn remove(container: &mut MapContainer, index: &DeclaredIndex) {
    container.index_changes.added.retain(|known| known.key != index.key);
    if index.since == 0
        && let Some(first) = index.definition.only_path()
        && container.indexes.remove(first)
    {
        container.index_changes.dropped.push(index.key);
    }
}

/// Adds an index under a new version and a key that no other index of the container has had.
pub(crate) fn add(container: &mut MapContainer, definition: IndexDefinition, rules: Rules) -> &mut DeclaredIndex {
    let first: Vec<IndexKey> = container.indexes.iter().map(|index| index.first_key()).collect();
    let changes = &mut container.index_changes;
    let key = loop {
        changes.version += 1;
        let key = IndexKey(changes.version as u32);
        if !first.contains(&key) && !changes.dropped.contains(&key) {
            break key;
        }
    };
    let format = rules.index_format(&definition);
    changes.added.push(DeclaredIndex { format, ..DeclaredIndex::new(definition, key, changes.version) });
    changes.added.last_mut().expect("an index was just added")
}
