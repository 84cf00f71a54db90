//! Adds indexes to a container and removes them.

use phoenixmldb_types::{DeclaredIndex, IndexDefinition, IndexKey, IndexType, MapContainer};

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
pub(crate) fn add(container: &mut MapContainer, definition: IndexDefinition, words_version: u32) -> &mut DeclaredIndex {
    let first: Vec<IndexKey> = container.indexes.iter().map(|index| index.first_key()).collect();
    let changes = &mut container.index_changes;
    let key = loop {
        changes.version += 1;
        let key = IndexKey(changes.version as u32);
        if !first.contains(&key) && !changes.dropped.contains(&key) {
            break key;
        }
    };
    let is_text = matches!(definition.value_type(), IndexType::Text { .. });
    let words_version = if is_text { words_version } else { 0 };
    changes.added.push(DeclaredIndex { words_version, ..DeclaredIndex::new(definition, key, changes.version) });
    changes.added.last_mut().expect("an index was just added")
}

/// After a rebuild has removed some of the `complete` indexes, keeps those in service that it only converts to a newer form.
/// `repairs` says that the successors are exhaustive; until then, the outcome has to be that of earlier releases.
pub(crate) fn keep_replaced(
    container: &mut MapContainer,
    mut complete: Vec<DeclaredIndex>,
    words_version: u32,
    repairs: bool,
) {
    let stored = container.stored_indexes();
    complete.retain(|old| {
        let has_usable_words = !old.definition.has_word_positions() || old.words_version == words_version;
        let is_converted = old.is_outdated() || repairs && old.may_lack_unfit_values();
        is_converted && has_usable_words && stored.iter().all(|index| index.key != old.key)
    });
    container.index_changes.replaced.extend(complete);
}

/// Drops the replaced indexes whose successors are complete or gone.
pub(crate) fn release_replaced(container: &mut MapContainer) {
    let changes = &mut container.index_changes;
    let count = changes.replaced.len();
    let unfinished = || changes.added.iter().filter(|index| index.since > changes.built);
    changes.replaced.retain(|old| unfinished().any(|index| index.definition.has_same_entries(&old.definition)));
    if changes.replaced.len() < count {
        // The shards remove the entries when they hear of the new version, for which they have nothing to build.
        changes.built += u64::from(!changes.is_building());
        changes.version += 1;
    }
}
