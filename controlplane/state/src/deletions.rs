//! Deletes containers, brings them back, and erases them for good.
//!
//! ```text
//!  listed ── delete ─► retained ── purge, the end of its retention, or a lack of space ─► gone
//!     ▲─── undelete ──────┘
//! ```

use crate::cluster::ClusterState;
use crate::limits::{CONTAINERS_MAX, DELETED_CONTAINERS_MAX};
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::renames;
use phoenixmldb_access::holders;
use phoenixmldb_types::{ContainerId, ContainerName, DeletedContainer, MapContainer, Timestamp};

/// Returns the number of the container, if there was one.
pub(crate) fn delete(
    state: &mut ClusterState,
    name: &ContainerName,
    at: Option<Timestamp>,
    now_ms: u64,
) -> Option<ContainerId> {
    let container = state.containers.remove(name)?;
    let id = container.id;
    // Half of a restore is of no use, and its backup still exists.
    let is_whole = state.restores.remove(name).is_none();
    state.version += 1;
    state.record(now_ms, Level::Info, "control", &format!("container {name} deleted"), "operator");
    let Some(deleted_at) = at else { return Some(id) };
    renames::vacate(state, &container, deleted_at);
    if is_whole {
        make_room(state, now_ms);
        let map_version = state.version;
        state.deleted.revision = map_version;
        let holders = holders::of(&state.access, &container);
        state.deleted.containers.push(DeletedContainer {
            container,
            deleted_at,
            deleted_ms: now_ms,
            map_version,
            holders,
        });
    }
    Some(id)
}

fn make_room(state: &mut ClusterState, now_ms: u64) {
    let retained = &state.deleted.containers;
    let first =
        retained.iter().min_by_key(|deleted| deleted.deleted_at.plus_ms(deleted.container.retention.history_ms));
    if let Some(first) = first.filter(|_| retained.len() >= DELETED_CONTAINERS_MAX).map(|first| first.map_version) {
        purge(state, &[first], Some("too many deleted containers are retained"), now_ms);
    }
}

pub(crate) fn undelete(
    state: &mut ClusterState,
    id: ContainerId,
    name: &ContainerName,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    match state.containers.get(name) {
        Some(listed) if listed.id == id => return Ok(Outcome::Done),
        Some(_) => return Err(Refusal::ContainerExists(name.to_string())),
        None if state.restores.contains_key(name) => return Err(Refusal::RestoreUnfinished(name.to_string())),
        None => renames::check_released(state, name, Some(id))?,
    }
    if state.containers.len() >= CONTAINERS_MAX {
        return Err(Refusal::TooMany { what: "containers".to_owned(), max: CONTAINERS_MAX });
    }
    let at = state.deleted.containers.iter().position(|deleted| deleted.container.id == id);
    let DeletedContainer { container, deleted_at, .. } =
        state.deleted.containers.remove(at.ok_or_else(|| Refusal::ContainerNotFound(name.to_string()))?);
    // The repair after a loss of data skips deleted containers.
    if let Some(loss) = state.shards.losses.last_mut() {
        loss.is_repaired = false;
    }
    let renamed = if container.name == *name { String::new() } else { format!(" as {name}") };
    let text = format!("container {} undeleted{renamed}", container.name);
    let held = (container.name == *name).then(|| container.name_vacated_at.unwrap_or_default()..deleted_at);
    let listed = renames::list_as(state, container, name);
    if listed.name_vacated_at > Some(deleted_at) {
        state.containers.insert(name.clone(), MapContainer { name_held_during: held, ..listed });
    }
    state.version += 1;
    state.deleted.revision = state.version;
    state.record(now_ms, Level::Info, "control", &text, "operator");
    Ok(Outcome::Done)
}

/// `early` says why the cluster cannot keep the containers for their retention.
pub(crate) fn purge(state: &mut ClusterState, deletions: &[u64], early: Option<&str>, now_ms: u64) {
    let purged: Vec<_> =
        state.deleted.containers.extract_if(.., |deleted| deletions.contains(&deleted.map_version)).collect();
    for DeletedContainer { container, .. } in purged {
        state.version += 1;
        state.deleted.revision = state.version;
        let level = if early.is_some() { Level::Warn } else { Level::Info };
        let reason = early.map(|reason| format!(" early: {reason}")).unwrap_or_default();
        state.record(
            now_ms,
            level,
            "control",
            &format!("deleted container {} purged{reason}", container.name),
            "control",
        );
    }
}
