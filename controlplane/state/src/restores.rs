//! Marks the containers of an unfinished restore, so that it is visible and only those containers can be resumed.

use crate::cluster::ClusterState;
use crate::limits::CONTAINERS_MAX;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::{ContainerName, Timestamp, UnfinishedRestore};

fn has_mark(state: &ClusterState, name: &ContainerName, restore: &UnfinishedRestore) -> bool {
    state.restores.get(name).is_some_and(|mark| mark.has_same_backup(restore))
}

pub(crate) fn begin(
    state: &mut ClusterState,
    containers: &[ContainerName],
    restore: &UnfinishedRestore,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let unmarked: Vec<&ContainerName> = containers.iter().filter(|name| !has_mark(state, name, restore)).collect();
    if let Some(name) = unmarked.iter().find(|name| state.containers.contains_key(**name)) {
        return Err(Refusal::ContainerExists(name.to_string()));
    }
    if state.restores.len() + unmarked.len() > CONTAINERS_MAX {
        return Err(Refusal::TooMany { what: "containers".to_owned(), max: CONTAINERS_MAX });
    }
    state.restores.extend(unmarked.iter().map(|name| ((*name).clone(), restore.clone())));
    record(state, &unmarked, restore, "started", now_ms);
    Ok(Outcome::Done)
}

pub(crate) fn end(
    state: &mut ClusterState,
    containers: &[ContainerName],
    restore: &UnfinishedRestore,
    restored_at: Option<Timestamp>,
    now_ms: u64,
) -> Outcome {
    let marked: Vec<&ContainerName> = containers.iter().filter(|name| has_mark(state, name, restore)).collect();
    for name in &marked {
        let was_atomic = state.restores.remove(*name).is_some_and(|mark| mark.is_atomic);
        if let Some(container) = state.containers.get_mut(*name).filter(|_| was_atomic) {
            container.restored_at = restored_at;
        }
    }
    record(state, &marked, restore, "finished", now_ms);
    Outcome::Done
}

/// Publishes a change of the marks, if there is one.
fn record(state: &mut ClusterState, changed: &[&ContainerName], restore: &UnfinishedRestore, how: &str, now_ms: u64) {
    if changed.is_empty() {
        return;
    }
    let names: Vec<&str> = changed.iter().map(|name| name.as_str()).collect();
    let text = format!("restore of the backup of {} {how}: {}", restore.backup_time, names.join(", "));
    state.version += 1;
    state.record(now_ms, Level::Info, "backup", &text, "operator");
}
