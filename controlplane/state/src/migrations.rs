//! The rules for indexes that depend on the cluster generation. A log may hold entries of any release that were never applied, and
//! controllers of two releases must reach the same state, so the effect of a command in a past generation never changes.

use phoenixmldb_types::generation::FIRST_PUBLISHED_GENERATION;
use phoenixmldb_types::migrations::{FIRST_RECORDED_FORMAT, IndexFormat};
use phoenixmldb_types::{DeclaredIndex, Feature, IndexChange, IndexDefinition, IndexType, MapContainer};

/// The rules under which one command is applied.
#[derive(Clone, Copy)]
pub(crate) struct IndexRules {
    generation: u32,
    words_version: u32,
}

const fn is_text(definition: &IndexDefinition) -> bool {
    matches!(definition.value_type(), IndexType::Text { .. })
}

impl IndexRules {
    pub(crate) const fn new(generation: u32) -> Self {
        Self { generation, words_version: 0 }
    }

    pub(crate) fn of_change(generation: u32, change: &IndexChange) -> Self {
        match *change {
            IndexChange::Create { words_version, .. } | IndexChange::Rebuild { words_version, .. } => {
                Self { generation, words_version }
            }
            // Automatic indexes have always been extended.
            IndexChange::Observe { words_version, .. } => {
                Self { generation: generation.max(FIRST_PUBLISHED_GENERATION), words_version }
            }
            IndexChange::Drop { .. } | IndexChange::Cancel | IndexChange::Age | IndexChange::Advance(_) => {
                Self::new(generation)
            }
        }
    }

    const fn has(self, feature: Feature) -> bool {
        self.generation >= feature.generation()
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
        self.has(Feature::ExhaustiveIndexes)
    }

    /// The format of the indexes that a container is created with.
    pub(crate) fn first_format(self) -> IndexFormat {
        if self.generation >= FIRST_RECORDED_FORMAT {
            return IndexFormat::recorded(self.generation);
        }
        IndexFormat {
            is_extended: self.generation >= FIRST_PUBLISHED_GENERATION,
            is_covering: self.has(Feature::CoveringIndexes),
            is_exhaustive: self.has(Feature::ExhaustiveIndexes),
            ..IndexFormat::default()
        }
    }

    pub(crate) fn index_format(self, definition: &IndexDefinition) -> IndexFormat {
        if self.generation >= FIRST_RECORDED_FORMAT {
            return self.first_format();
        }
        IndexFormat {
            words_version: if is_text(definition) { self.words_version } else { 0 },
            is_segmented: self.has(Feature::TextSegments) && definition.has_word_positions(),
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
        if !self.has(Feature::CoveringIndexes) || self.generation >= FIRST_RECORDED_FORMAT {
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
                    && (!format.is_covering || self.has(Feature::ExhaustiveIndexes) && lacks_unfit_values)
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
