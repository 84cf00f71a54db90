//! Rebuilds the indexes of earlier releases, one after the other: text indexes, those that may lack entries, and the others in
//! containers that are large enough to need covers. Meanwhile, queries use an old index only where it is known to be complete.
//!
//! Every data node checks. A request names the index by its key, so only the first one has an effect.

use crate::limits::{COVERED_SHARD_BYTES_MIN, INDEX_REPORT_MS_MAX};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::ControlPlane;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_store::tally;
use phoenixmldb_types::ContainerChange;
use phoenixmldb_types::{DeclaredIndex, Feature, IndexChange, IndexType, MapContainer, ShardId};
use phoenixmldb_xquery::fulltext::WORDS_VERSION;
use std::sync::Arc;
use std::time::Duration;

/// The next rebuild in a container. It waits for a running build, and does not resume one that an operator has canceled.
fn next_rebuild(container: &MapContainer, wants_covers: bool) -> Option<IndexChange> {
    if container.index_changes.is_building() || container.index_changes.is_cancelled {
        return None;
    }
    let needs_rebuild = |index: &DeclaredIndex| match index.definition.value_type() {
        // One that was created during the upgrade has no words for the documents that older nodes indexed.
        IndexType::Text { .. } => index.words_version < WORDS_VERSION || !index.is_exhaustive,
        _ => index.may_lack_metadata() || index.may_lack_unfit_values() || wants_covers && index.is_outdated(),
    };
    // Backwards, because an index that the container was created with moves behind the others of its kind.
    let outdated = container.all_indexes().into_iter().rev().filter(needs_rebuild);
    // Those that still answer some queries come last.
    let index = outdated.min_by_key(DeclaredIndex::may_lack_unfit_values)?;
    let name = Some(index.definition.name().to_owned());
    Some(IndexChange::Rebuild { name, words_version: WORDS_VERSION, converts: Some(index.key) })
}

/// Judges by the shards that this node leads.
fn is_worth_covering(replicas: &Replicas, container: &MapContainer) -> bool {
    let has_work = container.all_indexes().iter().any(DeclaredIndex::is_outdated);
    let is_large = |shard: ShardId| {
        let tally = tally::newest(&*replicas.kv().snapshot(), shard, container.id).ok().flatten();
        tally.is_some_and(|tally| tally.parsed.1 >= COVERED_SHARD_BYTES_MIN)
    };
    has_work && replicas.led().into_iter().any(is_large)
}

pub(crate) struct IndexUpgrade {
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) control: Arc<dyn ControlPlane>,
}

#[phoenixmldb_types::boxed]
impl Job for IndexUpgrade {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { replicas, control } = &*self;
        let mut outcome = Ok(Next::Later);
        let containers = replicas.map().map_or(0, |map| map.containers.len());
        for at in 0..containers {
            // Read anew for each container, because other nodes make the same requests meanwhile. Until the control leader
            // has raised the generation of old data, a rebuilt index would be no better.
            let Some(map) = replicas.map().filter(|map| map.supports(Feature::ExhaustiveIndexes)) else { break };
            let Some(container) = map.containers.get(at).filter(|_| !replicas.is_disk_full()) else { break };
            let Some(change) = next_rebuild(container, is_worth_covering(replicas, container)) else { continue };
            let limit = Duration::from_millis(INDEX_REPORT_MS_MAX);
            let call = control.change_container(&container.name, ContainerChange::Indexes(change), None);
            if !matches!(tokio::time::timeout(limit, call).await, Ok(Ok(_))) {
                outcome =
                    Err(format!("an index rebuild of container {} could not be requested", container.name).into());
            }
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{ContainerId, ContainerName, IndexChanges, IndexDefinition, IndexKey};

    fn container(definition: &str, words_version: u32) -> MapContainer {
        let index = DeclaredIndex::new(IndexDefinition::parse(definition).unwrap(), IndexKey(1), 1);
        let added = vec![DeclaredIndex { words_version, ..index }];
        MapContainer {
            name: ContainerName::parse("c").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [].into(),
            index_changes: IndexChanges { version: 1, built: 1, added, ..IndexChanges::default() },
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            retention: Default::default(),
            rules: Default::default(),
        }
    }

    #[test]
    fn only_outdated_indexes_of_idle_containers_are_rebuilt() {
        let name = Some("notes".to_owned());
        let rebuild = IndexChange::Rebuild { name, words_version: WORDS_VERSION, converts: Some(IndexKey(1)) };
        assert_eq!(next_rebuild(&container("notes: n as text", 1), false), Some(rebuild));
        for (definition, is_extended, expected) in [
            ("n as text", true, [true, true]),
            ("n as string", true, [false, true]),
            ("n", false, [false, true]),
            ("n", true, [true, true]),
            ("n as date", true, [true, true]),
            ("metadata(n) as string", false, [true, true]),
            ("metadata(n) as text", false, [true, true]),
        ] {
            let mut container = container(definition, WORDS_VERSION);
            container.index_changes.added[0].is_extended = is_extended;
            assert_eq!(
                [false, true].map(|covers| next_rebuild(&container, covers).is_some()),
                expected,
                "{definition}"
            );
            container.index_changes.added[0].is_covering = true;
            container.index_changes.added[0].is_exhaustive = true;
            assert_eq!(next_rebuild(&container, true), None, "{definition}");
        }
        let mut busy = container("n as text", 1);
        busy.index_changes.is_cancelled = true;
        assert_eq!(next_rebuild(&busy, true), None);
        busy.index_changes = IndexChanges { is_cancelled: false, built: 0, ..busy.index_changes };
        assert_eq!(next_rebuild(&busy, true), None);
    }
}
