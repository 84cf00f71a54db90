//! Rebuilds the text indexes of earlier releases: those that another tokenizer has filled, and those without the positions of
//! their words. Searches scan while an index is being built, so they are only slower meanwhile.
//!
//! Every data node checks. If two ask at once, the second request restarts a build that has hardly begun.

use crate::limits::{INDEX_REPORT_MS_MAX, TEXT_INDEX_CHECK_INTERVAL_MS};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::ControlPlane;
use phoenixmldb_types::{DeclaredIndex, Feature, IndexChange, IndexChanges, IndexType};
use phoenixmldb_xquery::fulltext::WORDS_VERSION;
use std::sync::Arc;
use std::time::Duration;

/// The next rebuild in a container. It waits for a running build, and does not resume one that an operator has canceled.
fn next_rebuild(changes: &IndexChanges, has_segments: bool) -> Option<IndexChange> {
    if changes.is_building() || changes.is_cancelled {
        return None;
    }
    let is_outdated = |index: &&DeclaredIndex| {
        matches!(index.definition.value_type(), IndexType::Text { .. }) && index.words_version < WORDS_VERSION
            || has_segments && index.definition.has_word_positions() && !index.is_segmented
    };
    let name = changes.added.iter().find(is_outdated)?.definition.name().to_owned();
    Some(IndexChange::Rebuild { name: Some(name), words_version: WORDS_VERSION })
}

/// Runs until the node stops.
pub(crate) async fn run(replicas: Arc<Replicas>, control: Arc<dyn ControlPlane>) {
    loop {
        tokio::time::sleep(Duration::from_millis(TEXT_INDEX_CHECK_INTERVAL_MS)).await;
        let containers = replicas.map().map_or(0, |map| map.containers.len());
        for at in 0..containers {
            // Read anew for each container, because other nodes make the same requests meanwhile. A node of an earlier
            // release could not fill the index.
            let Some(map) = replicas.map().filter(|map| map.supports(Feature::WordsVersion2)) else { break };
            let Some(container) = map.containers.get(at).filter(|_| !replicas.is_disk_full()) else { break };
            let Some(change) = next_rebuild(&container.index_changes, map.supports(Feature::TextSegments)) else {
                continue;
            };
            let limit = Duration::from_millis(INDEX_REPORT_MS_MAX);
            let requested = tokio::time::timeout(limit, control.change_indexes(&container.name, &change, None)).await;
            if !matches!(requested, Ok(Ok(_))) {
                tracing::debug!(container = %container.name, "requesting a text index rebuild failed; will retry");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{IndexDefinition, IndexKey};

    #[test]
    fn only_outdated_text_indexes_of_idle_containers_are_rebuilt() {
        let changes = |definition: &str, words_version: u32| {
            let index = DeclaredIndex::new(IndexDefinition::parse(definition).unwrap(), IndexKey(1), 1);
            let added = vec![DeclaredIndex { words_version, ..index }];
            IndexChanges { version: 1, built: 1, added, ..IndexChanges::default() }
        };
        let with_segments = |changes: &IndexChanges| next_rebuild(changes, true).is_some();
        let mut current = changes("n as text", WORDS_VERSION);
        assert!(with_segments(&current) && !with_segments(&changes("metadata(n) as text", WORDS_VERSION)));
        current.added[0].is_segmented = true;
        assert!(!with_segments(&current));
        let next_rebuild = |changes: &IndexChanges| next_rebuild(changes, false);
        let rebuild = IndexChange::Rebuild { name: Some("notes".to_owned()), words_version: WORDS_VERSION };
        assert_eq!(next_rebuild(&changes("notes: n as text", 1)), Some(rebuild));
        assert_eq!(next_rebuild(&changes("n as text", WORDS_VERSION)), None);
        assert_eq!(next_rebuild(&changes("n as string", 0)), None);
        assert_eq!(next_rebuild(&IndexChanges { built: 0, ..changes("n as text", 1) }), None);
        assert_eq!(next_rebuild(&IndexChanges { is_cancelled: true, ..changes("n as text", 1) }), None);
    }
}
