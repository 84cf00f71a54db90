//! Renames containers.
//!
//! Shards know containers only by number, so they cannot tell that a node has resolved a name with an outdated map. If
//! the previous name of a container were reused at once, such a node would read and write the wrong container. The name
//! therefore stays reserved until every data node has stored a map with the rename.

use crate::cluster::{ClusterState, FormerName, VacatedName};
use crate::limits::{CONTAINERS_MAX, FORMER_NAMES_MAX};
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::{ContainerId, ContainerName, MapContainer, Timestamp};

/// Fails if a node may still take the name for that of another container than `taker`.
pub(crate) fn check_released(
    state: &ClusterState,
    name: &ContainerName,
    taker: Option<ContainerId>,
) -> Result<(), Refusal> {
    match state.vacated_names.get(name) {
        Some(vacated) if Some(vacated.container) != taker => Err(Refusal::NameReserved(name.to_string())),
        Some(_) | None => Ok(()),
    }
}

/// Remembers that a container gives up its name.
pub(crate) fn vacate(state: &mut ClusterState, container: &MapContainer, until: Timestamp) {
    let MapContainer { name, id, name_vacated_at, .. } = container;
    state.former_names.retain(|former| former.name != *name);
    state.former_names.push_back(FormerName { name: name.clone(), container: *id, since: *name_vacated_at, until });
    if state.former_names.len() > FORMER_NAMES_MAX {
        state.former_names.pop_front();
    }
}

/// Gives a container a free name, and lists it. Its documents stay where they are.
pub(crate) fn list_as(state: &mut ClusterState, mut container: MapContainer, name: &ContainerName) -> MapContainer {
    let former = state.former_names.iter().position(|former| former.name == *name);
    let former = former.and_then(|at| state.former_names.remove(at));
    container.name_vacated_at =
        former.and_then(|former| if former.container == container.id { former.since } else { Some(former.until) });
    container.name_held_during = None;
    let original = container.original_name.take().unwrap_or_else(|| container.name.clone());
    container.original_name = Some(original).filter(|original| original != name);
    container.name = name.clone();
    state.containers.insert(name.clone(), container.clone());
    state.vacated_names.remove(name);
    container
}

pub(crate) fn rename(
    state: &mut ClusterState,
    name: &ContainerName,
    new_name: &ContainerName,
    at: Option<Timestamp>,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let Some(container) = state.containers.get(name).cloned() else {
        return Err(Refusal::ContainerNotFound(name.to_string()));
    };
    if state.containers.contains_key(new_name) {
        return Err(Refusal::ContainerExists(new_name.to_string()));
    }
    // A restore finds its containers by name.
    if let Some(marked) = [name, new_name].into_iter().find(|name| state.restores.contains_key(*name)) {
        return Err(Refusal::RestoreUnfinished(marked.to_string()));
    }
    check_released(state, new_name, Some(container.id))?;
    if state.vacated_names.len() >= CONTAINERS_MAX {
        let what = "renames that a data node has not confirmed".to_owned();
        return Err(Refusal::TooMany { what, max: CONTAINERS_MAX });
    }
    if let Some(at) = at {
        vacate(state, &container, at);
    }
    state.version += 1;
    state.containers.remove(name);
    let container = list_as(state, container, new_name);
    state.vacated_names.insert(name.clone(), VacatedName { container: container.id, map_version: state.version });
    state.record(now_ms, Level::Info, "control", &format!("container {name} renamed to {new_name}"), "operator");
    Ok(Outcome::Container(container, true))
}

pub(crate) fn release(state: &mut ClusterState, map_version: u64) -> Outcome {
    state.vacated_names.retain(|_, vacated| vacated.map_version > map_version);
    Outcome::Done
}
