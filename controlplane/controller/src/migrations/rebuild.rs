//! The operation that lasts from the end of an upgrade until the nodes have rebuilt all outdated indexes, columns and tallies. Pure.

use crate::heartbeats::Heartbeats;
use phoenixmldb_proto::admin::{OperationStep, OperationView};
use phoenixmldb_proto::states::OperationKind;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::declared_index::BUILD_CANCELED;
use phoenixmldb_types::{GENERATION, GroupId, MapContainer, ValueDirectory};
use std::collections::BTreeSet;

fn has_outdated_indexes(container: &MapContainer) -> bool {
    let changes = &container.index_changes;
    // A directory that is converted stays until its successor is built, and is then removed.
    let is_converting = |known: &ValueDirectory| !known.is_current();
    changes.built < changes.converted
        || changes.directories.iter().any(is_converting)
        || container.all_indexes().iter().any(|index| !index.is_current())
}

/// The operation, and a step for each container that is left.
pub(crate) fn view(state: &ClusterState, heartbeats: &Heartbeats) -> Option<(OperationView, Vec<OperationStep>)> {
    if state.cluster_generation() < GENERATION {
        return None;
    }
    // Followers report too, so that an election does not end the operation.
    let mut reported = BTreeSet::<u64>::new();
    for shard in &state.shards.shards {
        let reports = shard
            .replicas
            .iter()
            .filter_map(|replica| heartbeats.get(&replica.node)?.groups.get(&GroupId::shard(shard.id).0));
        let newest = reports.max_by_key(|report| report.applied);
        reported.extend(newest.into_iter().flat_map(|report| &report.outdated_containers));
    }
    let step = |container: &MapContainer| {
        let name = &container.name;
        let has_indexes = has_outdated_indexes(container);
        let waits_for = if has_indexes && container.all_indexes().iter().any(|index| container.is_build_canceled(index))
        {
            format!("{BUILD_CANCELED}; to resume it: phoenixmldb-cluster index rebuild {name}")
        } else {
            String::new()
        };
        let step = OperationStep { group: format!("container {name}"), waits_for, ..OperationStep::default() };
        (has_indexes || reported.contains(&container.id.0)).then_some(step)
    };
    let steps = Vec::from_iter(state.containers.values().filter_map(step));
    let count = |containers: usize| u32::try_from(containers).unwrap_or(u32::MAX);
    let operation = OperationView {
        id: OperationKind::Migrate.to_string(),
        kind: OperationKind::Migrate.to_string(),
        done: count(state.containers.len() - steps.len()),
        all: count(state.containers.len()),
        warning: "queries read documents until outdated indexes and columns are rebuilt".to_owned(),
        ..OperationView::default()
    };
    (!steps.is_empty()).then_some((operation, steps))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;
    use crate::heartbeats::Heartbeat;
    use crate::operations::with_steps;
    use phoenixmldb_proto::internal::GroupReport;
    use phoenixmldb_state::{Command, CompleteIndexes, apply};
    use phoenixmldb_types::{ContainerName, Index, IndexChange};
    use std::time::Duration;

    #[test]
    fn the_operation_lasts_until_indexes_and_columns_are_rebuilt() {
        let mut state = cluster();
        let name = ContainerName::parse("orders").unwrap();
        let create = Command::CreateContainer {
            name: name.clone(),
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [Index::parse("total").unwrap()].into(),
            placement: Default::default(),
            if_not_exists: false,
            call_id: None,
            now_ms: 1,
        };
        apply(&mut state, &Command::raise_generation(GENERATION - 1, 1));
        apply(&mut state, &create);
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        let after = |state: &mut ClusterState, command: Command| {
            apply(state, &command);
            view(state, &Heartbeats::since(Duration::ZERO)).map(|(operation, steps)| with_steps(operation, steps).state)
        };
        let change = |change| Command::ChangeIndexes { container: name.clone(), change, call_id: None, now_ms: 3 };
        assert_eq!(view(&state, &heartbeats), None, "the upgrade is not finalized");
        assert_eq!(after(&mut state, Command::raise_generation(GENERATION, 2)).as_deref(), Some("running"));
        let conversion = IndexChange::conversion(&state.containers[&name].all_indexes()[0]);
        assert_eq!(after(&mut state, change(conversion)).as_deref(), Some("running"));
        assert_eq!(after(&mut state, change(IndexChange::Cancel)).as_deref(), Some("waiting"));
        let MapContainer { id, index_changes, .. } = state.containers[&name].clone();
        let all = vec![CompleteIndexes { container: id, version: index_changes.version }];
        assert_eq!(after(&mut state, Command::CompleteIndexes { all, known_by_all: 0, now_ms: 4 }), None);

        let shard = &state.shards.shards[0];
        let report = GroupReport { outdated_containers: vec![id.0], ..GroupReport::default() };
        let groups = [(GroupId::shard(shard.id).0, report)].into();
        heartbeats.record(shard.replicas[0].node.clone(), Heartbeat { groups, ..Heartbeat::default() });
        assert_eq!(view(&state, &heartbeats).unwrap().1[0].group, "container orders");
    }
}
