//! Indexes of existing containers: which ones all shards have completed, and how far the others are.
//!
//! The leader of each shard builds, and says in its heartbeats how far it is.

use crate::heartbeats::Heartbeats;
use phoenixmldb_proto::admin::{OperationStep, OperationView};
use phoenixmldb_proto::internal::{GroupReport, IndexBuildReport};
use phoenixmldb_proto::states::OperationKind;
use phoenixmldb_state::{ClusterState, CompleteIndexes};
use phoenixmldb_types::declared_index::BUILD_CANCELED;
use phoenixmldb_types::{DirectoryState, Feature, ValueDirectory};
use phoenixmldb_types::{GroupId, MapContainer};
use std::time::Duration;

/// What the leader of a shard says about the indexes of a container.
fn report_of<'a>(leader: &'a GroupReport, container: &MapContainer) -> Option<&'a IndexBuildReport> {
    let is_about = |report: &&IndexBuildReport| {
        report.container == container.id.0 && report.version == container.index_changes.version
    };
    leader.index_builds.iter().find(is_about)
}

/// Containers whose indexes are complete on all shards, and were not before.
pub(crate) fn complete(state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> Vec<CompleteIndexes> {
    let is_complete = |container: &&MapContainer| {
        state.shards.is_formed()
            && state.shards.shards.iter().all(|shard| {
                let leader = heartbeats.leader(GroupId::shard(shard.id), now);
                leader.and_then(|(_, report)| report_of(report, container)).is_some_and(|report| report.complete)
            })
    };
    let building = state.containers.values().filter(|container| container.index_changes.is_building());
    let complete = |container: &MapContainer| CompleteIndexes {
        container: container.id,
        version: container.index_changes.version,
    };
    building.filter(is_complete).map(complete).collect()
}

/// One operation for each container whose declared indexes are being built or removed, with its steps. A cancelled one says by itself why it waits.
pub(crate) fn views(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    now: Duration,
) -> Vec<(OperationView, Vec<OperationStep>)> {
    let building = state.containers.values().filter(|container| {
        let is_unfinished = |known: &ValueDirectory| known.is_pending() || known.state == DirectoryState::Canceled;
        container.index_changes.is_building_declared() || container.index_changes.directories.iter().any(is_unfinished)
    });
    building.map(|container| view(state, heartbeats, now, container)).collect()
}

fn building_directories(container: &MapContainer) -> impl Iterator<Item = &ValueDirectory> {
    container.maintained_directories().filter(|directory| directory.state == DirectoryState::Building)
}

fn view(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    now: Duration,
    container: &MapContainer,
) -> (OperationView, Vec<OperationStep>) {
    let (mut done, mut all, mut steps) = (0, 0, Vec::new());
    for shard in &state.shards.shards {
        let group = format!("shard {}", shard.id);
        let Some((_, report)) = heartbeats.leader(GroupId::shard(shard.id), now) else {
            let waits_for = "it has no leader".to_owned();
            steps.push(OperationStep { group, waits_for, ..OperationStep::default() });
            continue;
        };
        let counted = report.containers.iter().find(|counted| counted.id == container.id.0);
        let documents = counted.map_or(0, |counted| counted.documents);
        all += documents;
        match report_of(report, container) {
            _ if !container.index_changes.is_building_declared() => done += documents,
            Some(build) if build.complete => done += documents,
            build => {
                done += build.map_or(0, |build| build.documents.min(documents));
                let waits_for = build.map(|build| build.failure.clone()).unwrap_or_default();
                steps.push(OperationStep { group, waits_for, ..OperationStep::default() });
            }
        }
    }
    let changes = &container.index_changes;
    let unbuilt = changes
        .directories
        .iter()
        .filter(|one| matches!(one.state, DirectoryState::Building | DirectoryState::Canceled));
    let lacks_directory = |name: &str| unbuilt.clone().any(|one| one.definition.name() == name);
    let new = container.declared_indexes().into_iter();
    let new =
        Vec::from_iter(new.filter(|index| index.since > changes.built || lacks_directory(index.definition.name())));
    let (canceled, running): (Vec<_>, Vec<_>) = new.iter().partition(|index| container.is_build_canceled(index));
    let is_canceled = running.is_empty() && !canceled.is_empty();
    // The local part of a global index passes every document, and then its directory does. Each counts for half.
    let counted = unbuilt.clone().filter(|directory| is_canceled || directory.state == DirectoryState::Building);
    done =
        counted.map(|directory| directory.documents_done.min(all)).min().map_or(done, |entered| done.midpoint(entered));
    for part in building_directories(container).flat_map(|one| &one.parts).filter(|part| part.finished_at.is_none()) {
        let Some(shard) = state.shards.locate(part.range.first) else { continue };
        let group = format!("shard {}", shard.id);
        match steps.iter_mut().find(|step| step.group == group) {
            Some(step) if step.waits_for.is_empty() => step.waits_for.clone_from(&part.waits_for),
            Some(_) => {}
            None => steps.push(OperationStep { group, waits_for: part.waits_for.clone(), ..OperationStep::default() }),
        }
    }
    let names =
        Vec::from_iter(if is_canceled { &canceled } else { &running }.iter().map(|index| index.definition.name()));
    let mut notes = Vec::from_iter((!names.is_empty()).then(|| format!("queries will use {}", names.join(", "))));
    let removal = if state.cluster_generation() < Feature::DirectoryBuilds.generation() {
        "will be removed once the upgrade is finalized"
    } else {
        "are being removed"
    };
    let dropped = changes.directories.iter().filter(|directory| !directory.is_listed());
    notes.extend(dropped.map(|directory| format!("unused entries of {} {removal}", directory.definition.name())));
    let waits_for = match is_canceled {
        true => format!("{BUILD_CANCELED}; to resume it: phoenixmldb-cluster index rebuild {}", container.name),
        false => String::new(),
    };
    let count = |documents: u64| u32::try_from(documents).unwrap_or(u32::MAX);
    let operation = OperationView {
        id: format!("index-{}", container.name),
        kind: OperationKind::Index.to_string(),
        since_ms: changes.since_ms,
        done: count(done),
        all: count(all),
        warning: notes.join("; "),
        waits_for,
        ..OperationView::default()
    };
    (operation, steps)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, control};
    use crate::heartbeats::Heartbeat;
    use crate::operations::{Operations, operations};
    use crate::stalls::Stalls;
    use phoenixmldb_proto::internal::ContainerCount;
    use phoenixmldb_state::{Command, Outcome, apply};
    use phoenixmldb_types::{ContainerName, IndexChange, IndexDefinition};

    /// A cluster with a container that gets an index.
    fn building() -> ClusterState {
        let mut state = cluster();
        let name = ContainerName::parse("orders").unwrap();
        let create = Command::CreateContainer {
            name: name.clone(),
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [].into(),
            placement: Default::default(),
            if_not_exists: false,
            call_id: None,
            now_ms: 1,
        };
        let definition = IndexDefinition::parse("total").unwrap();
        let change = IndexChange::Create { definition, if_not_exists: false, words_version: 0 };
        for command in [create, Command::ChangeIndexes { container: name, change, call_id: None, now_ms: 5 }] {
            assert!(matches!(apply(&mut state, &command), Outcome::Container(_, true)));
        }
        state
    }

    /// Heartbeats of one node that leads all shards, with 10 documents in each, of which so many are looked at. The last
    /// shard is complete or not.
    fn heard(state: &ClusterState, looked_at: u64, last_is_complete: bool) -> Heartbeats {
        heard_with_failure(state, looked_at, last_is_complete, "")
    }

    fn heard_with_failure(state: &ClusterState, looked_at: u64, last_is_complete: bool, failure: &str) -> Heartbeats {
        let container = state.containers.values().next().unwrap();
        let (id, version) = (container.id.0, container.index_changes.version);
        let last = state.shards.shards.last().unwrap().id;
        let report = |shard: &phoenixmldb_types::Shard| {
            let complete = shard.id != last || last_is_complete;
            let build = IndexBuildReport {
                container: id,
                version,
                complete,
                documents: looked_at,
                failure: failure.to_owned(),
            };
            let group = GroupId::shard(shard.id).0;
            let report = GroupReport {
                group,
                term: 1,
                role: "leader".to_owned(),
                containers: vec![ContainerCount { id, documents: 10, bytes: 0 }],
                index_builds: vec![build],
                ..GroupReport::default()
            };
            (group, report)
        };
        let groups = state.shards.shards.iter().map(report).collect();
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        let node = state.data_nodes().next().unwrap().name.clone();
        heartbeats.record(node, Heartbeat { groups, ..Heartbeat::default() });
        heartbeats
    }

    #[test]
    fn an_index_is_complete_when_the_last_shard_has_it() {
        let mut state = building();
        assert_eq!(complete(&state, &heard(&state, 10, false), Duration::ZERO), []);
        let all = complete(&state, &heard(&state, 10, true), Duration::ZERO);
        assert_eq!(all.len(), 1);
        apply(&mut state, &Command::CompleteIndexes { all, known_by_all: 0, now_ms: 9 });
        assert!(!state.containers.values().next().unwrap().index_changes.is_building());
    }

    #[test]
    fn a_build_says_how_many_documents_are_looked_at() {
        let mut state = building();
        let seen = |state: &ClusterState| {
            let (heartbeats, stalls, balance) =
                (heard(state, 4, false), Stalls::default(), crate::balancing::Balance::default());
            let known = Operations {
                state,
                heartbeats: &heartbeats,
                stalls: &stalls,
                control: &control(),
                balance: &balance,
                now: Duration::ZERO,
            };
            operations(&known).into_iter().find(|one| one.kind == "index").unwrap()
        };
        let one = seen(&state);
        let all = 10 * state.shards.shards.len() as u32;
        assert_eq!((one.id.as_str(), one.state.as_str(), one.done, one.all), ("index-orders", "running", all - 6, all));
        let container = ContainerName::parse("orders").unwrap();
        apply(&mut state, &Command::ChangeIndexes { container, change: IndexChange::Cancel, call_id: None, now_ms: 6 });
        let cancelled = seen(&state);
        assert!(cancelled.state == "waiting" && cancelled.waits_for.contains("index rebuild orders"), "{cancelled:?}");
    }

    #[test]
    fn a_failed_build_waits_and_says_why() {
        let state = building();
        let heartbeats = heard_with_failure(&state, 4, false, "the disk is full");
        let (operation, steps) = views(&state, &heartbeats, Duration::ZERO).remove(0);
        let operation = crate::operations::with_steps(operation, steps);
        assert_eq!(operation.state, "waiting");
        assert!(operation.waits_for.ends_with(": the disk is full"), "{operation:?}");
    }
}
