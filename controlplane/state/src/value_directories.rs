//! The steps of [value directories](phoenixmldb_types::value_directory).

use crate::migrations::Rules;
use phoenixmldb_types::value_directory::{BuildPart, DirectoryStep};
use phoenixmldb_types::{DirectoryState, IndexDefinition, IndexScope, MapContainer, Timestamp, ValueDirectory};
use std::sync::Arc;

/// Makes the shards reject nodes that have an earlier map. Returns the new schema revision.
fn fence(container: &mut MapContainer, now_ms: u64) -> u64 {
    let rules = Arc::make_mut(&mut container.rules);
    rules.revision += 1;
    // A counter could fall behind the shards when the control plane is recovered from an older map.
    rules.schema_revision = Timestamp::from_ms(now_ms).0.max(rules.schema_revision.saturating_add(1));
    rules.schema_revision
}

/// Moves each directory for which `next` returns a state.
fn change(container: &mut MapContainer, now_ms: u64, next: impl Fn(&ValueDirectory) -> Option<DirectoryState>) {
    for position in 0..container.index_changes.directories.len() {
        if let Some(state) = next(&container.index_changes.directories[position]) {
            let revision = fence(container, now_ms);
            let directory = &mut container.index_changes.directories[position];
            directory.state = state;
            directory.revision = revision;
            directory.documents_done = 0;
            directory.parts.clear();
        }
    }
}

pub(crate) fn create(container: &mut MapContainer, definition: &IndexDefinition, rules: Rules, now_ms: u64) {
    if definition.scope() != IndexScope::Local {
        let directory = ValueDirectory::new(definition.clone(), fence(container, now_ms));
        container.index_changes.directories.push(ValueDirectory { format: rules.directory_format(), ..directory });
    }
}

/// Builds the chosen directories again. One in an earlier format gets a successor, because its entries have other names.
pub(crate) fn rebuild(
    container: &mut MapContainer,
    is_chosen: impl Fn(&ValueDirectory) -> bool,
    rules: Rules,
    now_ms: u64,
) {
    let is_chosen = |directory: &ValueDirectory| directory.is_primary() && is_chosen(directory);
    let is_outdated =
        |directory: &ValueDirectory| rules.tracks_rebuilds() && directory.format != rules.directory_format();
    let mut successors = Vec::new();
    for directory in container.index_changes.directories.iter_mut().filter(|directory| is_chosen(directory)) {
        let is_enforced = directory.is_unique() && matches!(directory.state, DirectoryState::Complete(_));
        directory.stays_enforced |= is_enforced && rules.tracks_rebuilds();
        successors.extend(is_outdated(directory).then(|| (directory.definition.clone(), directory.stays_enforced)));
    }
    change(container, now_ms, |directory| {
        is_chosen(directory).then(|| match (is_outdated(directory), directory.stays_enforced) {
            (false, _) => DirectoryState::Building,
            (true, true) => DirectoryState::Replaced,
            (true, false) => dropped(directory),
        })
    });
    for (definition, stays_enforced) in successors {
        let directory = ValueDirectory::new(definition, fence(container, now_ms));
        let format = rules.directory_format();
        container.index_changes.directories.push(ValueDirectory { format, stays_enforced, ..directory });
    }
}

pub(crate) fn is_canceled(directory: &ValueDirectory) -> bool {
    directory.state == DirectoryState::Canceled
}

/// Returns whether any directory was being built.
pub(crate) fn cancel(container: &mut MapContainer, now_ms: u64) -> bool {
    let is_building = |directory: &ValueDirectory| directory.state == DirectoryState::Building;
    let was_building = container.index_changes.directories.iter().any(is_building);
    change(container, now_ms, |directory| is_building(directory).then_some(DirectoryState::Canceled));
    was_building
}

/// The first step toward the removal of a directory.
const fn dropped(directory: &ValueDirectory) -> DirectoryState {
    if directory.is_maintained() { DirectoryState::Retiring } else { DirectoryState::Sweeping }
}

pub(crate) fn retire(container: &mut MapContainer, index: &str, now_ms: u64) {
    change(container, now_ms, |directory| {
        (directory.is_listed() && directory.definition.name() == index).then(|| dropped(directory))
    });
}

/// Records the progress of some parts, and returns the state that follows from all of them.
fn record_parts(directory: &mut ValueDirectory, reported: &[BuildPart]) -> DirectoryState {
    if directory.parts.is_empty() {
        directory.parts = reported.to_vec();
    }
    for part in reported {
        let is_open = |known: &&mut BuildPart| known.range == part.range && known.finished_at.is_none();
        let Some(known) = directory.parts.iter_mut().find(is_open) else { continue };
        // The report of a former leader can arrive late.
        if part.finished_at.is_some() || part.documents >= known.documents {
            known.clone_from(part);
        }
        known.waits_for.clone_from(&part.waits_for);
    }
    directory.documents_done = directory.parts.iter().map(|part| part.documents).sum();
    BuildPart::outcome(&directory.parts)
}

/// Returns the event that tells of the step; `None` if the report is outdated, or only one of progress.
pub(crate) fn advance(container: &mut MapContainer, step: &DirectoryStep, now_ms: u64) -> Option<String> {
    let is_reported =
        |known: &ValueDirectory| known.number == step.number && known.revision == step.revision && known.is_pending();
    let position = container.index_changes.directories.iter().position(is_reported)?;
    let directory = &mut container.index_changes.directories[position];
    let name = directory.definition.name().to_owned();
    let next = if step.parts.is_empty() { step.next.clone() } else { Some(record_parts(directory, &step.parts)) };
    let what = match &next {
        Some(DirectoryState::Building) => {
            if directory.parts.is_empty() {
                directory.documents_done = step.documents_done;
            }
            return None;
        }
        Some(DirectoryState::Complete(_)) => "is complete".to_owned(),
        Some(DirectoryState::Failed(failure)) => format!("cannot be built: it rejects {} documents", failure.documents),
        Some(DirectoryState::Canceled) => "is no longer being built".to_owned(),
        Some(DirectoryState::Replaced | DirectoryState::Retiring | DirectoryState::Sweeping) => {
            "is no longer used".to_owned()
        }
        None => "is deleted".to_owned(),
    };
    match &next {
        Some(state @ DirectoryState::Complete(_)) => {
            (directory.state, directory.stays_enforced) = (state.clone(), false);
            directory.parts.clear();
        }
        Some(state) => change(container, now_ms, |known| is_reported(known).then(|| state.clone())),
        None => drop(container.index_changes.directories.remove(position)),
    }
    // Even a build that has failed has entered every value once, so the directory that it replaces is not needed.
    if matches!(next, Some(DirectoryState::Complete(_) | DirectoryState::Failed(_))) {
        change(container, now_ms, |known| {
            let is_replaced = known.state == DirectoryState::Replaced && known.definition.name() == name;
            is_replaced.then_some(DirectoryState::Retiring)
        });
    }
    Some(format!("the value directory of index {name} of {} {what}", container.name))
}
