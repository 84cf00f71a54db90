//! The steps of [value directories](phoenixmldb_types::value_directory).

use crate::migrations::IndexRules;
use phoenixmldb_types::value_directory::DirectoryStep;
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
        }
    }
}

pub(crate) fn create(container: &mut MapContainer, definition: &IndexDefinition, rules: IndexRules, now_ms: u64) {
    if definition.scope() != IndexScope::Local {
        let directory = ValueDirectory::new(definition.clone(), fence(container, now_ms));
        container.index_changes.directories.push(ValueDirectory { format: rules.directory_format(), ..directory });
    }
}

/// Builds the directory of one index again, or all of them.
pub(crate) fn rebuild(container: &mut MapContainer, index: Option<&str>, rules: IndexRules, now_ms: u64) {
    let is_chosen = |directory: &ValueDirectory| {
        directory.is_listed() && index.is_none_or(|name| name == directory.definition.name())
    };
    for directory in container.index_changes.directories.iter_mut().filter(|directory| is_chosen(directory)) {
        let is_enforced = directory.is_unique() && matches!(directory.state, DirectoryState::Complete(_));
        directory.stays_enforced |= is_enforced && rules.tracks_rebuilds();
    }
    change(container, now_ms, |directory| is_chosen(directory).then_some(DirectoryState::Building));
}

pub(crate) fn retire(container: &mut MapContainer, index: &str, now_ms: u64) {
    change(container, now_ms, |directory| {
        let next = if directory.is_maintained() { DirectoryState::Retiring } else { DirectoryState::Sweeping };
        (directory.is_listed() && directory.definition.name() == index).then_some(next)
    });
}

/// Returns the event that tells of the step; `None` if the report is outdated, or only one of progress.
pub(crate) fn advance(container: &mut MapContainer, step: &DirectoryStep, now_ms: u64) -> Option<String> {
    let is_reported =
        |known: &ValueDirectory| known.number == step.number && known.revision == step.revision && known.is_pending();
    let position = container.index_changes.directories.iter().position(is_reported)?;
    let name = container.index_changes.directories[position].definition.name();
    let subject = format!("the value directory of index {name} of {}", container.name);
    let what = match &step.next {
        Some(DirectoryState::Building) => {
            container.index_changes.directories[position].documents_done = step.documents_done;
            return None;
        }
        Some(DirectoryState::Complete(_)) => "is complete".to_owned(),
        Some(DirectoryState::Failed(failure)) => format!("cannot be built: it rejects {} documents", failure.documents),
        Some(_) => "is no longer used".to_owned(),
        None => "is deleted".to_owned(),
    };
    if matches!(step.next, Some(DirectoryState::Complete(_) | DirectoryState::Failed(_))) {
        let format = container.format_after_build(&container.index_changes.directories[position]);
        container.index_changes.directories[position].format = format;
    }
    match &step.next {
        Some(state @ DirectoryState::Complete(_)) => {
            let directory = &mut container.index_changes.directories[position];
            (directory.state, directory.stays_enforced) = (state.clone(), false);
        }
        Some(state) => change(container, now_ms, |known| is_reported(known).then(|| state.clone())),
        None => drop(container.index_changes.directories.remove(position)),
    }
    Some(format!("{subject} {what}"))
}
