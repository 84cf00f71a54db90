//! The rules for indexes in each generation.

use super::{RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, Rules};
use phoenixmldb_types::migrations::{FIRST_RECORDED_FORMAT, IndexFormat};
use phoenixmldb_types::{DeclaredIndex, Feature, IndexChange, IndexDefinition, IndexType, MapContainer};

const fn is_text(definition: &IndexDefinition) -> bool {
    matches!(definition.value_type(), IndexType::Text { .. })
}

impl Rules {
    pub(crate) fn for_change(self, change: &IndexChange) -> Self {
        match *change {
            IndexChange::Create { words_version, .. } | IndexChange::Rebuild { words_version, .. } => {
                Self { words_version, ..self }
            }
            // Automatic indexes have always been extended.
            IndexChange::Observe { words_version, .. } => {
                Self { generation: self.generation.max(RELEASE_0_3), words_version }
            }
            IndexChange::Drop { .. } | IndexChange::Cancel | IndexChange::Age | IndexChange::Advance(_) => self,
        }
    }

    /// Whether automatic rebuilds are tracked as an operation, and a constraint outlasts a rebuild that fails.
    pub(crate) const fn tracks_rebuilds(self) -> bool {
        self.generation >= FIRST_RECORDED_FORMAT
    }

    /// Whether canceling a build changes the state of its value directories.
    pub(crate) const fn cancels_directories(self) -> bool {
        self.has(Feature::DirectoryBuilds)
    }

    /// Whether a rebuilt index keeps its place in the list.
    pub(crate) const fn keeps_order(self) -> bool {
        self.generation >= RELEASE_0_5
    }

    /// The format of the indexes that a container is created with.
    pub(crate) fn first_format(self) -> IndexFormat {
        if self.generation >= FIRST_RECORDED_FORMAT {
            return IndexFormat::recorded(self.generation);
        }
        IndexFormat {
            is_extended: self.generation >= RELEASE_0_3,
            is_covering: self.generation >= RELEASE_0_4,
            is_exhaustive: self.generation >= RELEASE_0_5,
            ..IndexFormat::default()
        }
    }

    pub(crate) fn index_format(self, definition: &IndexDefinition) -> IndexFormat {
        if self.generation >= FIRST_RECORDED_FORMAT {
            return self.first_format();
        }
        IndexFormat {
            words_version: if is_text(definition) { self.words_version } else { 0 },
            is_segmented: self.generation >= RELEASE_0_4 && definition.has_word_positions(),
            ..self.first_format()
        }
    }

    pub(crate) const fn directory_format(self) -> IndexFormat {
        IndexFormat::recorded(self.generation)
    }

    /// Whether a user's index may take over the entries of an automatic one with the same definition.
    pub(crate) const fn may_take_over(self, index: &DeclaredIndex) -> bool {
        !is_text(&index.definition) || index.format.generation > 0 || index.format.words_version == self.words_version
    }

    /// After a rebuild has removed some of the `complete` indexes, keeps those that earlier releases go on reading meanwhile.
    pub(crate) fn keep_replaced(self, container: &mut MapContainer, mut complete: Vec<DeclaredIndex>) {
        if self.generation < RELEASE_0_4 || self.generation >= FIRST_RECORDED_FORMAT {
            return;
        }
        let stored = container.stored_indexes();
        complete.retain(|DeclaredIndex { definition, format, key, .. }| {
            let is_converted = if definition.has_word_positions() {
                !format.is_segmented && format.words_version == self.words_version
            } else {
                let casts = !is_text(definition) && definition.value_type() != IndexType::String;
                let lacks_unfit_values = casts && format.is_extended && !format.is_exhaustive;
                !definition.is_of_metadata()
                    && (!format.is_covering || self.generation >= RELEASE_0_5 && lacks_unfit_values)
            };
            is_converted && stored.iter().all(|index| index.key != *key)
        });
        container.index_changes.replaced.extend(complete);
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::indexes::tests::{done, orders};

    #[test]
    fn earlier_generations_keep_an_index_until_its_successor_is_built() {
        let keys = |indexes: Vec<DeclaredIndex>| Vec::from_iter(indexes.iter().map(|index| index.key));
        let mut container = orders();
        let old = container.complete_indexes();
        assert!(done(&mut container, &IndexChange::Rebuild { name: None, words_version: 0, converts: None }));
        Rules::from(RELEASE_0_4).keep_replaced(&mut container, old.clone());
        release_replaced(&mut container);
        let new = keys(container.all_indexes());
        assert_eq!(
            (container.complete_indexes(), keys(container.stored_indexes())),
            (old.clone(), vec![new[0], old[0].key])
        );

        let mut dropped = container.clone();
        assert!(done(&mut dropped, &IndexChange::Drop { name: "total".to_owned(), if_exists: false }));
        release_replaced(&mut dropped);
        assert!(dropped.stored_indexes().is_empty() && !dropped.index_changes.is_building());

        let version = container.index_changes.version;
        container.index_changes.built = version;
        release_replaced(&mut container);
        assert_eq!([container.complete_indexes(), container.stored_indexes()].map(keys), [new.clone(), new]);
        assert!(container.index_changes.version > version && !container.index_changes.is_building());
    }
}
